"""Views, checks, indexes and generated columns on the PostgreSQL port: over schema changes, in dumps, and in a cluster."""

from harness import Workspace, check, check_equal, run, wait_until
from postgres_ddl import VECTORS, answer, start
from postgres_frames import execute
from postgres_random import reference_server
from postgres_server import session

SQLITE_SCHEMA = [
    """CREATE TABLE things (id INTEGER PRIMARY KEY, user TEXT DEFAULT "none" CHECK (user LIKE 'N%'), made INTEGER DEFAULT (unixepoch()),
        seen TEXT DEFAULT CURRENT_TIMESTAMP, salt BLOB DEFAULT (randomblob(4)), live BOOLEAN DEFAULT 1 CHECK (live IN (0, 1)),
        doc TEXT CHECK (json_valid(doc)), kind TEXT AS (json_extract(doc, '$.kind')), CHECK (user NOT GLOB '*/*'))""",
    "CREATE INDEX things_size ON things (json_extract(doc, '$.size')) WHERE typeof(doc) = 'text'",
    """INSERT INTO things (id, doc) VALUES (1, '{"kind": "box"}')""",
]


def address(port: int) -> str:
    return f"host=127.0.0.1 port={port} user=app dbname=shop"


def create_database(port: int) -> None:
    commands = ["-c", "CREATE ROLE app LOGIN SUPERUSER", "-c", "CREATE DATABASE shop"]
    run(["psql", "-X", *commands, f"host=127.0.0.1 port={port} user=postgres"])


def error_code(port: int, sql: str) -> str | None:
    try:
        execute(port, sql)
    except RuntimeError as error:
        return str(error)[:5]
    return None


def contents(port: int) -> dict[str, list[str]]:
    """The rows of all tables and views, with the names of their columns."""
    names = execute(port, "SELECT table_name FROM information_schema.tables WHERE table_schema = 'public'")
    query = "SET TimeZone = 'UTC'; SELECT to_jsonb(one) FROM {} one"
    return {str(name): sorted(map(str, execute(port, query.format(name)))) for (name,) in names if not str(name).startswith("__")}


def copy(workspace: Workspace, source: int, target: int, *options: str) -> str:
    """Restores a dump, compares the rows, and returns the dump."""
    file = workspace.directory / "dump.sql"
    run(["pg_dump", "--no-owner", "--no-acl", *options, "-f", file, address(source)])
    run(["psql", "-X", "-v", "ON_ERROR_STOP=1", "-f", file, address(target)])
    check_equal(contents(target), contents(source), "the restored rows")
    return file.read_text()


def compare_and_restore(workspace: Workspace, script: str) -> None:
    (_, port), (_, empty) = start(workspace, "source", []), start(workspace, "target", [])
    with reference_server() as reference:
        create_database(reference)
        connections = [session(each, user="app", database="shop", TimeZone="UTC")[0] for each in (reference, port)]
        differences = []
        for sql in (VECTORS / script).read_text().splitlines():
            expected, found = (answer(connection, sql) for connection in connections)
            if expected != found:
                differences.append(f"{sql}\n  expected {expected}\n  found    {found}")
        check(not differences, "\n".join(differences))
        execute(reference, "DROP SCHEMA public CASCADE; CREATE SCHEMA public")
        for target in (reference, empty):
            copy(workspace, port, target)


def test_definitions_keep_their_meaning(workspace: Workspace) -> None:
    """Views, defaults, checks and indexes follow changes of their tables as in PostgreSQL, and their dump restores."""
    compare_and_restore(workspace, "views.sql")


def test_stored_expressions_use_the_functions_of_queries(workspace: Workspace) -> None:
    """Checks, indexes and generated columns have PostgreSQL's results and errors, and their dump restores."""
    compare_and_restore(workspace, "expressions.sql")


def test_tables_in_sqlites_dialect_restore(workspace: Workspace) -> None:
    """A dump translates the common expressions of SQLite, marks the others, and keeps every value."""
    (agent, port), (_, empty), (twin, same) = (start(workspace, name, []) for name in ("source", "target", "twin"))
    for sql in SQLITE_SCHEMA:
        agent.client().execute(sql)
    twin.client().execute(SQLITE_SCHEMA[0])
    copy(workspace, port, same, "--data-only")
    with reference_server() as reference:
        create_database(reference)
        for target in (reference, empty):
            check_equal(copy(workspace, port, target).count("not translated"), 5, "the number of marked expressions")
            insert = "INSERT INTO things (id) VALUES (2) RETURNING \"user\", made > 1700000000, length(seen), live"
            check_equal(execute(target, insert), [["none", "t", "19", "t"]], "the defaults")
            check_equal(error_code(target, "UPDATE things SET doc = '{'"), "22P02", "the check of the document")


def test_sqlites_meaning_is_not_lost(workspace: Workspace) -> None:
    """Expressions that PostgreSQL reads differently are dumped as values, and the placeholders of a dump never enter the schema."""
    (agent, port), (_, empty) = start(workspace, "source", []), start(workspace, "target", [])
    agent.client().execute(
        """CREATE TABLE t (id INTEGER PRIMARY KEY, s TEXT, r REAL, salt TEXT DEFAULT (hex(randomblob(2))), tail TEXT AS (substr(s, -2)),
            head TEXT AS (substr(s, 1, 2)), whole INT AS (CAST(r AS INTEGER)), inverse INT AS (10 / id), half INT AS (id / 2))""")
    execute(port, "INSERT INTO t VALUES (0, 'abcd', 1.7)")
    check_equal(copy(workspace, port, empty).count("GENERATED"), 2, "the number of generated columns")
    check_equal(error_code(port, "SET search_path = ''; ALTER TABLE public.t ALTER salt TYPE varchar"), "0A000", "the type change")


def test_unbound_views(workspace: Workspace) -> None:
    """A view in the form of release 0.5.0 is bound before its table changes. One that cannot be bound prevents the change."""
    agent, port = start(workspace, "node", [])
    execute(port, "CREATE TABLE t (id bigint PRIMARY KEY); INSERT INTO t VALUES (2)")
    annotations = "ANNOTATE 'pg.kind' 'view' ANNOTATE 'pg.query' 'SELECT t.*, id * 10 FROM public.t' ANNOTATE 'pg.list' '\"t\"'"
    agent.client().execute(f"CREATE TABLE pg_view_v (id BIGINT, total BIGINT) {annotations}")
    check_equal(execute(port, "TABLE v; ALTER TABLE t ADD secret int DEFAULT 4; TABLE v"), [["2", "20"]] * 2, "the view")
    execute(port, "CREATE VIEW documents AS SELECT to_jsonb(whole) FROM t whole")
    check_equal(error_code(port, "ALTER TABLE t ADD whole int"), "0A000", "a column with the name of the row")
    check_equal(execute(port, "CREATE VIEW fields AS SELECT (t).* FROM t; TABLE fields"), [["2", "4"]], "a view by position")
    check_equal(error_code(port, "ALTER TABLE t ADD more int"), "0A000", "a new column")


def test_choice_of_stored_text(workspace: Workspace) -> None:
    """Exact expressions stay plain SQLite, those on which hosts could disagree are refused, and an expression index serves equality."""
    agent, port = start(workspace, "node", [])
    execute(port, "CREATE TABLE t (a int CHECK (a % 2 = 0), s text CHECK (s LIKE 'a%'), n numeric(5,2) CHECK (n > 0.5), at timestamptz)")
    check("patina_expression" not in agent.cli("schema", "show").stdout, "the checks are plain SQLite")
    for condition in ("at < now()", "a < random()", "at::date > '2020-01-01'", "at AT TIME ZONE 'Asia/Tokyo' > '2020-01-01'", "s = user"):
        check_equal(error_code(port, f"ALTER TABLE t ADD CHECK ({condition})"), "0A000", condition)
    execute(port, "CREATE TYPE mood AS ENUM ('ok')")
    check_equal(error_code(port, "ALTER TABLE t ADD CHECK (s::mood = 'ok')"), "0A000", "a cast to an enumeration")
    huge = ",".join(["1e16000"] * 20)
    check_equal(error_code(port, f"ALTER TABLE t ADD CHECK (n + 1 < ALL ('{{{huge}}}'))"), "0A000", "long constants")
    direct = f"SELECT patina_expression_or_null('numeric -> key: c1 < ALL (''{{{huge}}}'')', 1) IS NULL"
    check_equal(agent.psql(direct, "options=--patina.dialect=sqlite"), "1", "whether a client's own call is limited")
    execute(port, "CREATE TABLE days (at timestamp); CREATE UNIQUE INDEX ON days (date(at))")
    duplicate = agent.psql("INSERT INTO days VALUES ('2020-01-01'), ('2020-01-01')", expect=1)
    check("Key (date(at))=(2020-01-01) already" in duplicate, duplicate)
    execute(port, "CREATE INDEX folded ON t (lower(s)); ALTER TABLE t ALTER s TYPE varchar")
    plan = execute(port, "EXPLAIN SELECT a FROM t WHERE lower(s) = 'a'")
    check("folded" in str(plan), f"the plan is {plan}")
    copies = ", ".join(["repeat(s, a)"] * 12)
    execute(port, f"CREATE INDEX costly ON t (length(greatest({copies})))")
    check(error_code(port, "INSERT INTO t VALUES (150000, repeat('a', 100))") in ("54000", "53200"), "the memory of a row is limited")


def test_failing_expressions_do_not_stop_merges(workspace: Workspace) -> None:
    """Concurrent writes make a row for which the expressions fail. All hosts store it, back it up, report it and can repair it."""
    first, port = start(workspace, "first", [])
    execute(port, "CREATE TABLE t (id int PRIMARY KEY, a int, b int, product int NOT NULL GENERATED ALWAYS AS (a * b) STORED)")
    execute(port, "ALTER TABLE t ADD CHECK (a * b >= 0); INSERT INTO t VALUES (1, 1, 1)")
    second, other = start(workspace, "second", [first])

    def has(place: int, rows: list[list[str | None]]) -> bool:
        return error_code(place, "TABLE t") is None and execute(place, "TABLE t ORDER BY id") == rows

    wait_until(lambda: has(other, [["1"] * 4]), 60, "the row reaches the second host")
    second.terminate(60)
    execute(port, "UPDATE t SET a = 100000")
    wait_until(lambda: error_code(port, "CREATE INDEX ratio ON t ((a / b))") is None, 60, "the first host accepts DDL")
    first.terminate(60)
    second.start()
    wait_until(lambda: error_code(other, "UPDATE t SET b = 100000; INSERT INTO t VALUES (2, 1, 0)") is None, 60, "the second host writes")
    first.start()
    third, last = start(workspace, "third", [first])
    merged: list[list[str | None]] = [["1", "100000", "100000", None], ["2", "1", "0", "0"]]
    wait_until(lambda: all(has(place, merged) for place in (port, other, last)), 60, "all hosts have the same rows")
    wait_until(lambda: error_code(other, "BEGIN; INSERT INTO t VALUES (3, 1, 0)") == "22012", 60, "the second host builds the index")
    backup = workspace.directory / "backup.db"
    second.cli("backup", backup)
    second.cli("db", "check", backup)
    violations = second.cli("db", "violations", backup, expect=None).stdout
    check("22003" in violations and "22012" in violations, f"the violations are: {violations}")
    third.terminate(60)
    third.cli("restore", backup)
    third.start()
    execute(other, "UPDATE t SET b = 2 WHERE id = 1; DELETE FROM t WHERE id = 2")
    wait_until(lambda: all(has(place, [["1", "100000", "2", "200000"]]) for place in (port, last)), 60, "the repair replicates")


def test_definitions_concurrent_with_a_type_change(workspace: Workspace) -> None:
    """Definitions that were translated for a column's old type are refused until they are dropped. The other columns stay readable."""
    first, port = start(workspace, "first", [])
    execute(port, "CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 10)")
    second, other = start(workspace, "second", [first])

    def await_code(place: int, sql: str, code: str | None = None) -> None:
        wait_until(lambda: error_code(place, sql) == code, 60, f"{sql} gives {code or 'no error'}")

    await_code(other, "SELECT 1 / count(*) FROM t")
    # The row can arrive before the first sync ends, and a host that has never synced refuses DDL.
    await_code(other, "CREATE TABLE synced (id int PRIMARY KEY)")
    await_code(port, "TABLE synced")
    second.terminate(60)
    await_code(port, "ALTER TABLE t ALTER v TYPE numeric USING v + 0.5")
    first.terminate(60)
    second.start()
    await_code(
        other,
        """ALTER TABLE t ADD CONSTRAINT large CHECK (v > 5), ADD is_large bool GENERATED ALWAYS AS (v > 5) STORED;
        CREATE UNIQUE INDEX one ON t (v) WHERE v > 5; CREATE VIEW seen AS SELECT v FROM t""")
    first.start()
    for place in (port, other):
        for sql in ("SELECT is_large FROM t", "TABLE seen", "UPDATE t SET v = 20 WHERE id = 0"):
            await_code(place, sql, "0A000")
        check_equal(execute(place, "SELECT v FROM t"), [["10.5"]], "the converted value")
    drops = ["ALTER TABLE t DROP is_large", "DROP INDEX one", "ALTER TABLE t DROP CONSTRAINT large"]
    for kept in drops:
        await_code(port, "; ".join(["BEGIN", *(sql for sql in drops if sql != kept), "INSERT INTO t VALUES (2, 20)"]), "0A000")
    await_code(port, "; ".join([*drops, "ALTER TABLE t ADD CHECK (v > 5)"]))
    check_equal([error_code(port, f"INSERT INTO t VALUES (2, {value})") for value in (4, 20)], ["23514", None], "the new check")


def test_http_upsert_names_an_expression(workspace: Workspace) -> None:
    """A conflict target in SQLite's dialect selects a unique index that calls the port's functions."""
    agent, port = start(workspace, "node", [])
    execute(port, "CREATE TABLE t (id int PRIMARY KEY, old varchar(20), n int); CREATE UNIQUE INDEX ON t (lower(old))")
    execute(port, "INSERT INTO t VALUES (1, 'é', 0); ALTER TABLE t RENAME old TO name")
    upsert = "INSERT INTO t VALUES (2, 'É', 5) ON CONFLICT ({}) DO {}"
    for action in ("NOTHING", "UPDATE SET n = excluded.n"):
        agent.client().execute(upsert.format("lower(name)", action))
    check_equal(execute(port, "TABLE t"), [["1", "é", "5"]], "the rows")
    check(agent.client().transact([upsert.format("upper(name)", "NOTHING")]).status != 200, "another expression selects no index")
