#!/usr/bin/env python3
"""DDL, the catalogue and identities on the PostgreSQL port.

`python3 scripts/e2e/postgres_ddl.py PORT USER DATABASE` records the answers of a real PostgreSQL with an empty database to ddl.sql.
"""

import json
import pathlib
import re
import sys
from typing import Any

from harness import Agent, Workspace, check, check_equal, wait_until
from postgres_frames import Connection, execute
from postgres_server import Server

VECTORS = pathlib.Path(__file__).with_name("vectors") / "postgres"
STATEMENTS = (VECTORS / "ddl.sql").read_text().splitlines()
KEYS = "CREATE TABLE small (id serial PRIMARY KEY, a int); CREATE TABLE big (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, a int)"


def answer(connection: Connection, sql: str) -> list[Any]:
    connection.send({"t": "Query", "sql": sql})
    messages = [message for message in connection.take_until_ready() if message["t"] in ("DataRow", "CommandComplete", "ErrorResponse")]
    return [message["fields"]["C"] if "fields" in message else message.get("tag") or message["values"] for message in messages]


def answers(port: int, user: str = "app", database: str = "shop") -> list[list[Any]]:
    """The rows, tags and SQLSTATEs that each line of ddl.sql produces."""
    connection = Connection(port)
    connection.send({"t": "StartupMessage", "version": "3.0", "params": {"user": user, "database": database, "TimeZone": "UTC"}})
    connection.take_until_ready()
    results = [answer(connection, sql) for sql in STATEMENTS]
    connection.close()
    return results


def start(workspace: Workspace, name: str, peers: list[Agent], shared: bool = True, pg: str = "") -> tuple[Server, int]:
    agent = Server(workspace, name, *peers, pg=f'lease_timeout = "60s"\n{pg}', shared=shared)
    agent.configuration.write_text(agent.configuration.read_text().replace('"shared"', '"shared"\nconstraints = "local"'))
    return agent.start(), agent.port


def insert(port: int, table: str, count: int = 1) -> list[int]:
    return [int(str(row[0])) for row in execute(port, f"INSERT INTO {table} (a) SELECT generate_series(1, {count}) RETURNING id")]


def test_answers_match_postgres(workspace: Workspace) -> None:
    """DDL, its errors and the catalogue afterwards are those of PostgreSQL 15."""
    _, port = start(workspace, "node", [])
    expected = [json.loads(line) for line in (VECTORS / "ddl.jsonl").read_text().splitlines()]
    problems = []
    for sql, recorded, found in zip(STATEMENTS, expected, answers(port), strict=True):
        pairs = [(a, b) for a, b in zip(recorded + [None], found + [None], strict=False) if a != b]
        problems += [f"{sql[:120]}\n  expected {a}\n  found    {b}" for a, b in pairs[:3]]
    check(not problems, "\n".join(problems))


def test_schema_files_refuse_ddl(workspace: Workspace) -> None:
    """With schema files, DDL is refused with advice."""
    _, port = start(workspace, "node", [], shared=False)
    try:
        execute(port, "CREATE TABLE t (id int PRIMARY KEY)")
        refusal = "none"
    except RuntimeError as error:
        refusal = str(error)
    check(refusal.startswith("0A000") and "schema files" in refusal, f"the refusal is: {refusal}")


def test_type_changes_are_not_reverted(workspace: Workspace) -> None:
    """A revert would leave values of the new type under the old one, also those that were written after the change."""
    agent, port = start(workspace, "node", [])

    def change_and_revert(table: str, change: str, then: str = "SELECT") -> str:
        execute(port, f"ALTER TABLE {table} ALTER {change}")
        execute(port, then)
        history = json.loads(agent.cli("schema", "history", "--json").stdout)["changes"]
        entry = [each["id"] for each in history if " TYPE " in each["statement"]][-1]
        return agent.cli("schema", "revert", entry, expect=None).stderr

    execute(port, "CREATE TABLE items (id int PRIMARY KEY, price numeric(10,2)); INSERT INTO items VALUES (1, 19.99)")
    execute(port, "CREATE TABLE events (id int PRIMARY KEY, at timestamp, n int)")
    refusal = change_and_revert("items", "price TYPE integer USING price * 100")
    check("items.price has values of the new type" in refusal and "USING" in refusal, refusal)
    check_equal(execute(port, "SELECT price FROM items"), [["1999"]], "the converted price")
    refusal = change_and_revert("events", "at TYPE bigint USING extract(epoch FROM at)", "INSERT INTO events VALUES (1, 5)")
    check("events.at has values of the new type" in refusal, refusal)
    check_equal(change_and_revert("events", "n TYPE bigint"), "", "the revert of a column without values")
    check_equal(execute(port, "SELECT at, pg_typeof(n) FROM events"), [["5", "integer"]], "the row")


def test_catalogue_follows_changes(workspace: Workspace) -> None:
    """Sessions share the catalogue's rows and tables, but each sees its own settings and the current definitions."""
    _, port = start(workspace, "node", [])
    execute(port, "CREATE TYPE mood AS ENUM ('ok'); CREATE TABLE t (id serial PRIMARY KEY, m mood)")
    default = "SELECT column_default FROM information_schema.columns WHERE table_name = 't' AND column_name = 'id'"
    for path, name in (("public", "t_id_seq"), ("pg_catalog", "public.t_id_seq"), ("public", "t_id_seq")):
        check_equal(execute(port, f"SET search_path = {path}; {default}"), [[f"nextval('{name}'::regclass)"]], f"the default with {path}")
    columns = "SELECT string_agg(attname, ' ') FROM pg_attribute WHERE attrelid = 't'::regclass AND attnum > 0"
    rows = execute(port, f"{columns}; COMMIT; BEGIN; ALTER TABLE t ADD a int; {columns}; ROLLBACK; {columns}")
    check_equal(rows, [["id m"], ["id m a"], ["id m"]], "the columns around a rollback")
    execute(port, "ALTER TYPE mood ADD VALUE 'glad'")
    check_equal(execute(port, "INSERT INTO t (m) VALUES ('glad') RETURNING m"), [["glad"]], "a new label")


def test_http_writers_get_defaults(workspace: Workspace) -> None:
    """A row that is written over HTTP gets the defaults of PostgreSQL's DDL."""
    agent, port = start(workspace, "node", [])
    columns = "id uuid PRIMARY KEY DEFAULT gen_random_uuid(), at timestamptz DEFAULT now(), n numeric(5,2) DEFAULT 1, a int"
    execute(port, f"CREATE TABLE t ({columns})")
    agent.client().execute("INSERT INTO t (a) VALUES (1), (2)")
    rows = execute(port, "SELECT id, n, at BETWEEN now() - interval '1 hour' AND now() FROM t")
    check_equal([row[1:] for row in rows], [["1.00", "t"]] * 2, "the defaults")
    check(all(re.fullmatch(r"\w{8}-\w{4}-4\w{3}-[89ab]\w{3}-\w{12}", str(row[0])) for row in rows), f"the keys are {rows}")


def test_identities_are_unique_across_nodes_and_restarts(workspace: Workspace) -> None:
    """Identities do not repeat on other nodes or after a restart."""
    first, port = start(workspace, "first", [])
    execute(port, KEYS)
    check_equal(insert(port, "small", 2) + insert(port, "big", 2), [1, 2, 1, 2], "the keys on a node that is alone")
    second, other = start(workspace, "second", [first])
    wait_until(lambda: execute(other, "SELECT to_regclass('big')") == [["big"]], 20, "the tables reach the second node")
    keys = {table: insert(port, table, 50) + insert(other, table, 50) for table in ("small", "big")}
    ranges = "SELECT count(*), bool_or(is_overlapping) FROM patina_identity_ranges"
    wait_until(lambda: execute(port, ranges) == [["4", "f"]], 20, "the first node knows all ranges")

    execute(other, f"DELETE FROM big WHERE id = {keys['big'][-1]}")
    second.kill()
    second.start()
    (after_crash,) = insert(other, "big")
    check(keys["big"][-1] < after_crash < keys["big"][-1] + 5000 < 2**53, f"{after_crash} follows {keys['big'][-1]}")
    second.terminate()
    pathlib.Path(f"{second.database}-identities").unlink()
    second.start()
    check_equal(insert(other, "small"), [keys["small"][-1] + 1], "the key after the counters were lost")
    counts = "SELECT (SELECT count(*) FROM small), (SELECT count(*) FROM big)"
    wait_until(lambda: execute(port, counts) == [["103", "102"]], 20, "every row reaches the first node")


def test_overlapping_ranges_are_reported(workspace: Workspace) -> None:
    """Two nodes that began as clusters of their own both count from 1."""
    nodes = [start(workspace, name, []) for name in ("first", "second")]
    for _, port in nodes:
        execute(port, KEYS)
        check_equal(insert(port, "small"), [1], "the first key")
    (first, _), (second, _) = nodes
    second.terminate()
    bootstrap = f'bootstrap = ["127.0.0.1:{first.gossip_port}"]'
    second.configuration.write_text(second.configuration.read_text().replace("bootstrap = []", bootstrap))
    second.start()
    for agent, _ in nodes:
        wait_until(lambda agent=agent: "ranges overlap" in agent.client().request("GET", "/v1/status").text, 20, f"{agent.name} reports it")
    check_equal(len({insert(port, "small")[0] >> 21 for _, port in nodes}), 2, "the number of ranges in use afterwards")


if __name__ == "__main__":
    (VECTORS / "ddl.jsonl").write_text("".join(json.dumps(entry) + "\n" for entry in answers(int(sys.argv[1]), sys.argv[2], sys.argv[3])))
