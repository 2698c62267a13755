"""Migrations of a table that is rebuilt online give the results that they give for a small one."""

import http.client
import json

import postgres_ddl
import shared_schema
from postgres_frames import execute
from support import Failure, Workspace, check, check_equal

ROWS = 10_001
FILL = f"WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < {ROWS})"


def test_postgres(workspace: Workspace) -> None:
    """Defaults that vary, backfills, identities and conversions, as migration tools send them."""
    _, port = postgres_ddl.start(workspace, "node", [])
    execute(port, f"CREATE TABLE t (id int PRIMARY KEY, cents int); INSERT INTO t SELECT i, i FROM generate_series(1, {ROWS}) AS i")
    for migration, question, answer in [
        ("ALTER TABLE t ADD made timestamptz DEFAULT now()", "count(made)", ROWS),
        ("ALTER TABLE t ADD token uuid NOT NULL DEFAULT gen_random_uuid()", "count(DISTINCT token)", ROWS),
        ("BEGIN; ALTER TABLE t ADD y int; UPDATE t SET y = 1; ALTER TABLE t ALTER y SET NOT NULL; COMMIT", "sum(y)", ROWS),
        ("BEGIN; ALTER TABLE t ALTER y SET DEFAULT 2; UPDATE t SET y = DEFAULT; COMMIT", "sum(y)", 2 * ROWS),
        ("ALTER TABLE t ADD n bigserial", "count(DISTINCT n)", ROWS),
        ("ALTER TABLE t ALTER cents TYPE numeric(12, 4) USING cents / 100.0", "max(cents)", "100.0100"),
    ]:
        execute(port, migration)
        check_equal(execute(port, f"SELECT {question} FROM t"), [[str(answer)]], migration)


def test_http(workspace: Workspace) -> None:
    """A later statement sees the new type and is told that writes waited. An index that a row does not fit is refused."""
    agents = first, _ = shared_schema.cluster(workspace, 2)
    first.client().execute("CREATE TABLE big (v TEXT, doc TEXT)", "CREATE TABLE out (v)", f"{FILL} INSERT INTO big SELECT i, 'text' FROM s")
    migration = ["ALTER TABLE big ALTER v TYPE INTEGER", "INSERT INTO out SELECT max(v) FROM big"]
    answer = first.client().request("POST", "/v1/transactions", json.dumps(migration))
    check("had to wait" in str(answer.json["results"][1].get("notices")), answer.text)
    refusal = first.cli("exec", "CREATE INDEX a ON big (json_extract(doc, '$.a'))", expect=1).stderr
    check("does not fit" in refusal, refusal)
    shared_schema.wait_for_content(agents, "the converted table")
    check_equal(shared_schema.content(first)["out"][1], [f"({ROWS},)"], "the maximum")


def test_replaced_table_ends_updates(workspace: Workspace) -> None:
    """A stream of a table's updates ends with an error on every host when another table takes its name."""
    agents = first, _ = shared_schema.cluster(workspace, 2, schema=shared_schema.NOTES)
    first.client().execute("INSERT INTO notes VALUES (1, 'old')", "CREATE TABLE other (id INTEGER PRIMARY KEY)")
    for replacement in [
        ["ALTER TABLE notes RENAME TO aside", "ALTER TABLE other RENAME TO notes", "ALTER TABLE aside RENAME TO other"],
        ["DROP TABLE notes", "CREATE TABLE notes (id INTEGER PRIMARY KEY, again)"],
    ]:
        shared_schema.wait_for_content(agents, "the tables")
        streams = []
        for agent in agents:
            connection = http.client.HTTPConnection("127.0.0.1", agent.api_port, timeout=30)
            connection.request("POST", "/v1/updates/notes")
            streams.append(connection.getresponse())
        first.client().execute(*replacement)
        for stream in streams:
            if not any(b'"error"' in line for line in iter(stream.readline, b"")):
                raise Failure(f"a stream ended without an error after {replacement}")


def test_replaced_table_keeps_counting(workspace: Workspace) -> None:
    """A table that is created and renamed in one transaction keeps its identity, and the sequence that it owns."""
    _, port = postgres_ddl.start(workspace, "a", [])
    execute(port, "CREATE SEQUENCE tickets")
    for table in ("first", "second"):
        execute(port, f"""
            CREATE TABLE tmp (id serial CONSTRAINT {table}_key PRIMARY KEY, ticket bigint); INSERT INTO tmp (ticket) VALUES (0), (0);
            ALTER SEQUENCE tickets OWNED BY tmp.ticket; ALTER TABLE tmp RENAME TO {table}""")
        check_equal(execute(port, f"INSERT INTO {table} (ticket) VALUES (0) RETURNING id::text"), [["3"]], "the next key")
        check_equal(execute(port, f"SELECT pg_get_serial_sequence('{table}', 'ticket')"), [["public.tickets"]], "the owned sequence")
