"""Migrations of a table that is rebuilt online give the results that they give for a small one."""

import concurrent.futures
import http.client
import json
from collections.abc import Callable

import postgres_clients
import postgres_ddl
import shared_schema
from postgres_frames import execute
from support import Failure, Workspace, check, check_equal, wait_until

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


def test_next_migration_sees_the_conversion(workspace: Workspace) -> None:
    """Two hosts send the same two migrations, and go on when a number is taken. The second compares numbers, and not texts."""
    agents = first, _ = shared_schema.cluster(workspace, 2)
    first.client().execute("CREATE TABLE migrations (number INTEGER PRIMARY KEY)", "CREATE TABLE scores (id INTEGER PRIMARY KEY, v TEXT)")
    first.client().execute(f"{FILL} INSERT INTO scores SELECT i, i FROM s")
    shared_schema.wait_for_content(agents, "the scores")
    migrations = [
        ["INSERT INTO migrations VALUES (7)", "ALTER TABLE scores ALTER v TYPE INTEGER"],
        ["INSERT INTO migrations VALUES (8)", "CREATE TABLE low (id INTEGER PRIMARY KEY)",
         "INSERT INTO low SELECT id FROM scores WHERE v < 500", "DELETE FROM scores WHERE v < 500"]]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(lambda agent: [agent.client(60).transact(migration) for migration in migrations], agents))
    shared_schema.wait_for_content(agents, "the migrated tables")
    check_equal(first.client().query("SELECT count(*), (SELECT count(*) FROM low) FROM scores"), [[ROWS - 499, 499]], "the rows")


def test_statements_wait_for_a_peers_rebuild(workspace: Workspace) -> None:
    """Once a host shows a migration's number, statements on both front ends see its definitions, although the rebuild takes longer."""
    hosts = postgres_clients.Pair(workspace)
    (first, second), port = hosts.agents, hosts.ports[1]
    hosts.psql(
        "CREATE TABLE migrations (number int PRIMARY KEY)", "CREATE TABLE u (id int PRIMARY KEY, secret text, email text, score text)",
        f"INSERT INTO u SELECT i, 'secret', 'user ' || i, i FROM generate_series(1, {3 * ROWS}) AS i")
    shared_schema.wait_for_content(hosts.agents, "the rows")

    def outcome(sql: str) -> object:
        try:
            return execute(port, sql)
        except RuntimeError as error:
            return str(error)[:5]

    def subscribed_columns() -> object:
        connection = second.client(60).connection
        connection.request("POST", "/v1/subscriptions", json.dumps("SELECT * FROM u WHERE id = 1"), {"content-type": "application/json"})
        return json.loads(connection.getresponse().readline()).get("columns")

    def check_after(number: int, change: str, *probes: tuple[str | Callable[[], object], object]) -> None:
        with concurrent.futures.ThreadPoolExecutor(len(probes) + 1) as pool:
            migration = pool.submit(first.client(120).execute, f"INSERT INTO migrations VALUES ({number})", change)
            client = second.client()
            wait_until(lambda: client.scalar("SELECT max(number) FROM migrations") == number, 60, "the migration's number", 0.001)
            found = list(pool.map(lambda probe: outcome(probe[0]) if isinstance(probe[0], str) else probe[0](), probes))
            migration.result()
        check_equal(found, [expected for _, expected in probes], f"the answers after {change}")

    row = [["1", "user 1", "1"]]
    check_after(
        1, "ALTER TABLE u DROP COLUMN secret",
        ("SELECT * FROM u WHERE id = 1", row), ("INSERT INTO u VALUES (0, 'new', '0') RETURNING email", [["new"]]),
        (lambda: second.client(60).query("SELECT * FROM u WHERE id = 1"), [[1, "user 1", "1"]]),
        (lambda: second.client(60).execute("INSERT INTO u VALUES (-1, 'too', '0') RETURNING email")["results"][0]["rows"], [["too"]]),
        (subscribed_columns, ["id", "email", "score"]))
    check_after(
        2, "CREATE UNIQUE INDEX one_email ON u (email)",
        ("INSERT INTO u VALUES (-2, 'user 1')", "23505"), ("BEGIN; INSERT INTO u VALUES (-3, 'user 1'); COMMIT", "23505"),
        ("INSERT INTO u VALUES (-4, 'user 2') ON CONFLICT (email) DO UPDATE SET score = u.score RETURNING id", [["2"]]),
        (lambda: "UNIQUE" in second.client(60).transact(["INSERT INTO u (id, email) VALUES (-5, 'user 1')"]).text, True))
    count = "SELECT count(*) FROM u WHERE score < 500 AND id > 0"
    check_after(
        3, "ALTER TABLE u ALTER score TYPE INTEGER",
        (count, [["499"]]), (f"BEGIN ISOLATION LEVEL REPEATABLE READ; {count}; COMMIT", [["499"]]),
        (lambda: second.client(60).scalar(count), 499))
    check_after(4, "ALTER TABLE u DROP COLUMN score", ("CREATE TABLE copy AS SELECT * FROM u WHERE id = 1; TABLE copy", [row[0][:2]]))
    shared_schema.wait_for_content(hosts.agents, "the tables")
    check_equal([agent.cli("schema", "unseen").stdout for agent in hosts.agents], ["", ""], "the unseen writes")


def test_outdated_expression(workspace: Workspace) -> None:
    """A check and a generated column that are concurrent with a type change are refused on both front ends, and reported."""
    hosts = postgres_clients.Pair(workspace)
    first, second = hosts.agents
    hosts.psql("CREATE TABLE q (id int PRIMARY KEY, a int)", "INSERT INTO q VALUES (1, 7), (2, 8)")
    shared_schema.wait_for_content(hosts.agents, "the table")
    second.terminate()
    hosts.psql("ALTER TABLE q ALTER a TYPE numeric")
    first.terminate()
    second.configure("gossip", "strict_readiness = false")
    second.start()
    changes = "ALTER TABLE q ADD CONSTRAINT low CHECK (a <= 50), ADD big boolean GENERATED ALWAYS AS (a > 50) STORED"
    wait_until(lambda: second.client().request("GET", "/v1/ready").status == 200, 60, "the host is ready", 0.2)
    hosts.psql(changes, node=1)
    first.start()

    def is_reported() -> list[bool]:
        return ["another type of a column" in agent.client().request("GET", "/v1/status").text for agent in hosts.agents]

    wait_until(lambda: all(is_reported()), 60, "both hosts report the expressions", 0.2)
    first.cli("status", "--check", expect=3)
    client = first.client()
    refused = [client.transact([sql]) for sql in ("INSERT INTO q (id, a) VALUES (3, 100)", "UPDATE q SET a = 6")]
    refused += [client.request("POST", "/v1/queries", json.dumps(f"SELECT {columns} FROM q")) for columns in ("*", "big")]
    check(all(answer.status != 200 and "another type" in answer.text for answer in refused), str([answer.text for answer in refused]))
    check("another type" in hosts.run("psql", "-Xc", "UPDATE q SET a = 6", expect=1).stderr, "the port's refusal")
    client.execute("DELETE FROM q WHERE id = 2")
    check_equal(client.query("SELECT id, a FROM q"), [[1, "7"]], "the other columns")
    client.execute("ALTER TABLE q DROP CONSTRAINT low", "ALTER TABLE q DROP COLUMN big", "UPDATE q SET a = 6")
    wait_until(lambda: not any(is_reported()), 60, "the problem is gone", 0.2)

    hosts.psql("CREATE TABLE checked (id int PRIMARY KEY, n int CHECK (n > 0))")
    refusal = client.transact(["ALTER TABLE checked ALTER n TYPE REAL"])
    check(refusal.status != 200 and "on the PostgreSQL port" in refusal.text, refusal.text)
    client.execute("INSERT INTO checked VALUES (1, 1)")
