"""Schema changes on tables that have rows: what a table shows is what replicates, and a change that fails does not stop an agent."""

import json
import subprocess
import threading

from harness import SCHEMA, Agent, Workspace, check, check_equal, run, wait_until
from schemas import Rows, rows_of, wait_for_rows


def write_schema(agent: Agent, schema: str) -> None:
    (agent.directory / "schema.sql").write_text(SCHEMA + schema)


def migrate(agent: Agent, schema: str) -> None:
    write_schema(agent, schema)
    agent.cli("reload")


def schema_problems(agent: Agent) -> list[str]:
    return [text for text in agent.client().request("GET", "/v1/status").json["problems"] if "schema files are not applied" in text]


def check_migration(workspace: Workspace, schemas: list[str], insert: str, query: str, rows: Rows) -> None:
    """Writes under the first schema and applies the others. The agent, and one that joins with the last schema, must show `rows`."""
    first = workspace.cluster(1, schema=SCHEMA + schemas[0])[0]
    first.client().execute(insert)
    for schema in schemas[1:]:
        migrate(first, schema)
    check_equal(rows_of(first, query), rows, "the rows after the change")
    late = Agent(workspace, "late", [first], schema=SCHEMA + schemas[-1]).start()
    wait_for_rows(late, query, rows)
    late.client().execute("DELETE FROM t")
    wait_for_rows(first, query, [])


def test_copied_rows_keep_added_defaults(workspace: Workspace) -> None:
    """INSERT … SELECT * sends peers and the change feed the default of a column that was added after the row was written."""
    tables = "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v TEXT{0}); CREATE TABLE archive (id TEXT NOT NULL PRIMARY KEY, v TEXT{0});"
    first, second = workspace.cluster(2, schema=SCHEMA + tables.format(""))
    first.client().execute("INSERT INTO t VALUES ('1', 'a')")
    for agent in (first, second):
        migrate(agent, tables.format(", state TEXT DEFAULT 'new'"))
    feed = workspace.spawn([workspace.patina, "--config", first.configuration, "feed"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    lines: list[str] = []
    threading.Thread(target=lambda: lines.extend(feed.stdout), daemon=True).start()
    wait_until(lambda: lines, 20, "the feed begins")
    first.client().execute("INSERT INTO archive SELECT * FROM t")
    wait_until(lambda: rows_of(second, "SELECT * FROM archive"), 20, "the copied row arrives")
    check_equal(rows_of(second, "SELECT * FROM archive"), [["1", "a", "new"]], "the copied row at the peer")
    first.client().execute("UPDATE archive SET state = NULL")
    wait_for_rows(second, "SELECT * FROM archive", [["1", "a", None]])
    wait_until(lambda: len(lines) >= 3, 20, f"the feed has two changes: {lines}")
    inserted, updated = (json.loads(line)["change"] for line in lines[1:3])
    check_equal((inserted["new"]["state"], updated["old"]["state"], updated["new"]["state"]), ("new", "new", None), "the feed")


def test_generated_column_under_an_index(workspace: Workspace) -> None:
    """An index follows the new type of its generated column."""
    table = "CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT, g {} AS (v ->> 'n')); CREATE INDEX i ON t (g);"
    schemas = [table.format("TEXT"), table.format("INTEGER")]
    check_migration(workspace, schemas, """INSERT INTO t (id, v) VALUES (1, '{"n":5}')""", "SELECT id FROM t WHERE g = 5", [[1]])


def test_stored_column_of_a_changed_column(workspace: Workspace) -> None:
    """A stored generated column is computed again when the column that it depends on changes."""
    table = "CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER, a AS (v * {}), b AS (a + 1) STORED);"
    schemas = [table.format(10), table.format(100)]
    check_migration(workspace, schemas, "INSERT INTO t (id, v) VALUES (1, 1)", "SELECT a, b FROM t", [[100, 101]])


def test_default_that_becomes_an_expression(workspace: Workspace) -> None:
    """Rows from before a column keep its value when the default changes from a literal to an expression."""
    table = "CREATE TABLE t (id INTEGER PRIMARY KEY{});"
    schemas = [table.format(text) for text in ("", ", at INTEGER NOT NULL DEFAULT 0", ", at INTEGER NOT NULL DEFAULT (unixepoch())")]
    check_migration(workspace, schemas, "INSERT INTO t VALUES (1)", "SELECT at FROM t", [[0]])


def test_uncommon_literal_as_a_default(workspace: Workspace) -> None:
    """An added column has the same value in old rows as at a node that joins later."""
    schemas = ["CREATE TABLE t (id INTEGER PRIMARY KEY);", "CREATE TABLE t (id INTEGER PRIMARY KEY, n TEXT DEFAULT 0.00);"]
    check_migration(workspace, schemas, "INSERT INTO t VALUES (1)", "SELECT n FROM t", [["0.0"]])


def test_check_that_names_its_table(workspace: Workspace) -> None:
    """A table whose CHECK names the table can be rebuilt."""
    table = "CREATE TABLE t (id INTEGER PRIMARY KEY, v INT {} CHECK (t.v > 0));"
    schemas = [table.format(""), table.format("NOT NULL DEFAULT 1")]
    check_migration(workspace, schemas, "INSERT INTO t VALUES (1, 2)", "SELECT v FROM t", [[2]])


def test_autoincrement_after_a_rebuild(workspace: Workspace) -> None:
    """A rebuilt table does not reuse the key of a deleted row."""
    table = "CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, v INT {});"
    agent = Agent(workspace, "one", schema=SCHEMA + table.format(""))
    agent.configuration.write_text(agent.configuration.read_text().replace("[db]\n", '[db]\nlocal_keys = ["t"]\n'))
    agent.start().client().execute("INSERT INTO t (v) VALUES (1), (2), (3)", "DELETE FROM t WHERE id = 3")
    migrate(agent, table.format("NOT NULL DEFAULT 0"))
    agent.client().execute("INSERT INTO t (v) VALUES (4)")
    check_equal(rows_of(agent, "SELECT id FROM t ORDER BY id"), [[1], [2], [4]], "the keys")


def test_schema_that_cannot_be_applied(workspace: Workspace) -> None:
    """An agent starts with the tables that it has when valid files cannot be applied, and reports that until a reload succeeds."""
    table = "CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT);"
    agent = workspace.cluster(1, schema=SCHEMA + table)[0]
    agent.client().execute("INSERT INTO t VALUES (7, 'not JSON')")
    agent.terminate()
    write_schema(agent, table + "CREATE INDEX i ON t (v ->> 'n');")
    agent.start()
    log = agent.log_text()
    check("could not execute schema" in log and "= 7" in log, f"the log reports the failure and the row: {agent.log_end()}")
    problems = schema_problems(agent)
    check(len(problems) == 1 and "schema.sql:" in problems[0] and "= 7" not in problems[0], f"the file, and no row: {problems}")
    agent.client().execute("UPDATE t SET v = '{}'")
    check("created indexes: i" in agent.cli("reload").stdout, "the reload applies the files")
    check_equal(schema_problems(agent), [], "problems after the reload")

    write_schema(agent, "CREATE TABLE t (id INTEGER PRIMARY KEY);")
    check("won't remove column" in agent.cli("reload", expect=1).stderr, "the reload names the reason")
    check("schema.sql:" in "".join(schema_problems(agent)), "a failed reload is a problem too")
    agent.terminate()
    # Earlier releases accepted this file.
    write_schema(agent, table + "CREATE TABLE pasted (id INTEGER PRIMARY KEY,\u00a0title TEXT);")
    check("U+00A0" in "".join(schema_problems(agent.start())), "the look-alike character is a problem")
    agent.terminate()
    write_schema(agent, "CREATE TABL t;")
    check("syntax error" in agent.cli("agent", expect=1).stderr, "an invalid file still stops the start")


def refusal(workspace: Workspace, text: str) -> str:
    path = workspace.directory / "bad.sql"
    path.write_text(text)
    done = run(["prlimit", f"--data={1 << 30}", workspace.patina, "schema", "check", path], expect=1)
    return done.stdout + done.stderr


def test_pasted_schema(workspace: Workspace) -> None:
    """No-break spaces and curly quotes are refused with file, line and code point."""
    said = refusal(workspace, "CREATE TABLE notes (\n\u00a0\u00a0id INTEGER PRIMARY KEY,\n  state TEXT DEFAULT \u2018none\u2019\n);")
    check("bad.sql:2: " in said and "U+00A0" in said and "bad.sql:3: " in said and "U+2018" in said, said)


def test_huge_default(workspace: Workspace) -> None:
    """A default of 400 MB is refused with file, line and limit."""
    said = refusal(workspace, "CREATE TABLE t (id INTEGER PRIMARY KEY,\n  v DEFAULT (hex(zeroblob(200000000))));")
    check("bad.sql:2: " in said and "1 MiB" in said, said)


def test_endless_schema_file(workspace: Workspace) -> None:
    """A file without an end is refused with the limit."""
    said = run([workspace.patina, "schema", "check", "/dev/zero"], expect=1, timeout=20).stderr
    check("/dev/zero" in said and "16 MiB" in said, said)
