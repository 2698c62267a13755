"""Indexes that another SQLite built: they are rebuilt at the start and on import, and a corrupt one does not end the agent."""

import contextlib
import json
import pathlib
import re
import sqlite3

import crsqlite_files
from harness import Agent, Workspace, check, check_equal, wait_until

TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY, price REAL, doc TEXT);"
BY_PRICE = "CREATE INDEX by_price ON t (round(price, 2));"
BY_DOC = "CREATE INDEX by_doc ON t (json_extract(doc, '$.a'));"


def run_with_other_sqlite(database: pathlib.Path, script: str) -> None:
    """Plays a SQLite whose `round` and `json_extract` always answer 7, and which may write Patina's tables."""
    with contextlib.closing(sqlite3.connect(database)) as connection:
        for name in ("round", "json_extract"):
            connection.create_function(name, 2, lambda *_: 7, deterministic=True)
        connection.create_function("this_table_is_replicated_and_written_only_through_patina", 0, lambda: 0, deterministic=True)
        connection.executescript(script)


# What an agent with another SQLite leaves behind.
OTHER_STAMP = "UPDATE __patina_meta SET value = 'SQLite 9' WHERE key = 'derived-by';"


def problems(agent: Agent) -> list[str]:
    return [text for text in agent.client().request("GET", "/v1/status").json["problems"] if "index" in text]


def test_another_sqlite(workspace: Workspace) -> None:
    """The start-up log names the SQLite in use, and queries by an index of another SQLite find their rows."""
    agent = Agent(workspace, "a", schema=TABLE + BY_PRICE).start()
    agent.client().execute("INSERT INTO t (id, price) VALUES (1, 2.5)")
    agent.terminate()
    run_with_other_sqlite(agent.database, "REINDEX by_price;" + OTHER_STAMP)
    agent.start()
    check_equal(agent.client().query("SELECT id FROM t WHERE round(price, 2) = 2.5"), [[1]], "rows found by the index")
    wait_until(lambda: "rebuilt its derived data" in agent.log_text(), 10, "the log reports the rebuild")
    version = agent.client().scalar("SELECT sqlite_version()")
    check(re.search(rf"node is running.*sqlite=\W?{version}", agent.log_text()), f"the log does not name SQLite {version}")


def test_corrupt_index(workspace: Workspace) -> None:
    """A peer's deletion and a client's meet a corrupt index; the agent rebuilds it and applies them."""
    first, second = workspace.cluster(2, schema=TABLE + BY_PRICE + "CREATE INDEX cheap ON t (price) WHERE round(price, 2) < 5;")
    first.client().execute("INSERT INTO t (id, price) VALUES (1, 1.5), (2, 2.5), (3, 3.5)")
    wait_until(lambda: second.client().scalar("SELECT count(*) FROM t") == 3, 20, "the peer has the rows")
    for row, writer in ((1, first), (2, second)):
        second.terminate()
        run_with_other_sqlite(second.database, "REINDEX by_price; REINDEX cheap")
        second.start()
        writer.client().execute(f"DELETE FROM t WHERE id = {row}")
        wait_until(lambda row=row: second.answers() and second.client().scalar("SELECT min(id) FROM t") == row + 1, 30, "it is deleted")
        check_equal(second.client().query("SELECT id FROM t WHERE round(price, 2) = 3.5"), [[3]], "rows found by the index")


def test_index_entry_without_a_row(workspace: Workspace) -> None:
    """A write and a query follow an index entry whose row is gone; the agent rebuilds the index and keeps running."""
    agent = Agent(workspace, "a", schema=TABLE + "CREATE INDEX dear ON t (price) WHERE round(price, 2) > 5;").start()
    agent.client().execute("INSERT INTO t (id, price) VALUES (1, 1.5), (2, 2.5), (3, 9.5)")
    dear = "WHERE round(price, 2) > 5 AND price > 0"
    query = f"SELECT id, doc FROM t INDEXED BY dear {dear}"
    for row in (1, 2):
        agent.terminate()
        run_with_other_sqlite(agent.database, "REINDEX dear")
        # This SQLite does not expect the row in the index, and leaves its entry there.
        agent.start().client().execute(f"DELETE FROM t WHERE id = {row}")
        if row == 1:
            agent.client().execute(f"UPDATE t INDEXED BY dear SET doc = coalesce(doc, 'dear') {dear}")
        else:
            answer = agent.client().request("POST", "/v1/queries", json.dumps(query).encode())
            check("an index does not match" in answer.text, f"the query's error: {answer.text}")
        wait_until(lambda row=row: agent.answers() and agent.log_text().count("rebuilt all indexes") == row, 20, "the index is rebuilt")
        check_equal(agent.client().query(query), [[3, "dear"]], "rows found by the index")


def test_misread_defaults(workspace: Workspace) -> None:
    """Rows that an earlier release left with wrong defaults get those of other nodes. Written values stay."""
    table = "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY{})"
    index = "; CREATE INDEX by_time ON t (at);"
    agent = Agent(workspace, "a", schema=table.format("")).start()
    agent.client().execute("INSERT INTO t VALUES ('old')")
    (agent.directory / "schema.sql").write_text(table.format(", at INTEGER DEFAULT 0, rate TEXT DEFAULT '0.0'") + index)
    agent.cli("reload")
    agent.client().execute("INSERT INTO t VALUES ('written', NULL, '0.00')")
    agent.terminate()
    changed = table.format(", at INTEGER DEFAULT (unixepoch()), rate TEXT DEFAULT 0.00")
    (agent.directory / "schema.sql").write_text(changed + index)
    replacement = f"PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = '{changed}' WHERE name = 't';"
    run_with_other_sqlite(agent.database, OTHER_STAMP + replacement)
    rows = [["old", 0, "0.0"], ["written", None, "0.00"]]
    check_equal(agent.start().client().query("SELECT * FROM t ORDER BY id"), rows, "the rows")
    agent.terminate()
    agent.cli("db", "check")


def test_values_without_clocks(workspace: Workspace) -> None:
    """Cells without a clock keep the values that cannot come from their default, even if they all have the same one."""
    table = "CREATE TABLE t (id INTEGER PRIMARY KEY{});"
    agent = Agent(workspace, "a", schema=table.format("")).start()
    agent.client().execute("INSERT INTO t VALUES (1), (2)")
    columns = ", rate REAL DEFAULT 0.5, paid BOOLEAN DEFAULT FALSE, plan TEXT DEFAULT 'tier1', price REAL DEFAULT (round(2.5))"
    (agent.directory / "schema.sql").write_text(table.format(columns))
    agent.cli("reload")
    agent.terminate()
    run_with_other_sqlite(agent.database, OTHER_STAMP + "UPDATE t SET rate = 0.75, paid = 1, plan = 'gold', price = 7")
    rows = agent.start().client().query("SELECT rate, paid, plan, price FROM t ORDER BY id")
    check_equal(rows, [[0.75, 1, "gold", 7]] * 2, "the values")
    wait_until(lambda: "in column rate, which was never replicated" in agent.log_text(), 10, "the log names the column")


def test_table_of_another_program(workspace: Workspace) -> None:
    """A backup is restored although a local table needs a function that the agent lacks. The other tables are still checked."""
    agent = Agent(workspace, "a", schema=TABLE + "CREATE INDEX plain ON t (price);").start()
    agent.client().execute("INSERT INTO t (id, price) VALUES (1, 2.5)")
    agent.terminate()
    with contextlib.closing(sqlite3.connect(agent.database)) as connection:
        connection.create_function("mine", 1, lambda value: value, deterministic=True)
        connection.executescript("CREATE TABLE own (v); CREATE INDEX by_mine ON own (mine(v)); INSERT INTO own VALUES (1)")
    backup = agent.directory / "backup.db"
    agent.cli("backup", backup)
    agent.cli("restore", backup)
    other = "CREATE INDEX plain ON t (doc)"
    run_with_other_sqlite(backup, f"PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = '{other}' WHERE name = 'plain'")
    check("missing from index plain" in agent.cli("restore", backup, expect=1).stderr, "the damaged backup is refused")
    check_equal(agent.start().client().query("SELECT v FROM own"), [[1]], "the rows of the local table")


def test_row_that_cannot_be_indexed(workspace: Workspace) -> None:
    """The agent starts and reports it; after the row is deleted, a reload brings the index back."""
    agent = Agent(workspace, "a", schema=TABLE).start()
    agent.client().execute("""INSERT INTO t (id, doc) VALUES (1, '{"a":1}'), (2, 'no JSON')""")
    agent.terminate()
    (agent.directory / "schema.sql").write_text(TABLE + BY_DOC)
    run_with_other_sqlite(agent.database, BY_DOC + OTHER_STAMP)
    found = agent.cli("db", "check", expect=1)
    check('"id" = 2' in found.stdout + found.stderr, f"db check does not name the row: {found.stdout}{found.stderr}")
    agent.start()
    wait_until(lambda: problems(agent), 10, "the status reports the index")
    wait_until(lambda: '"id" = 2' in agent.log_text(), 10, "the log names the row")
    agent.client().execute("DELETE FROM t WHERE id = 2")
    agent.cli("reload")
    wait_until(lambda: not problems(agent), 30, "the problem is gone")
    check_equal(agent.client().query("SELECT id FROM t INDEXED BY by_doc WHERE json_extract(doc, '$.a') = 1"), [[1]], "rows")


def test_import(workspace: Workspace) -> None:
    """The dry run names an index that cannot be computed; the import suspends it and rebuilds the others."""
    indexes = "CREATE INDEX by_load ON services (round(load, 2)); CREATE INDEX by_id ON services (json_extract(id, '$.a'));"
    agent = Agent(workspace, "a", schema=crsqlite_files.schema() + indexes)
    source = crsqlite_files.unpack("a", workspace.directory / "corrosion.db")
    run_with_other_sqlite(source, indexes)
    failing = json.loads(agent.cli("import", "corrosion", source, "--dry-run", "--json").stdout).get("failing_indexes", [])
    check(len(failing) == 1 and "by_id" in failing[0], f"failing indexes of the dry run: {failing}")
    agent.cli("import", "corrosion", source)
    client = agent.start().client()
    count = "SELECT count(*) FROM services {} WHERE round(load, 2) <> 7"
    check(client.scalar(count.format("INDEXED BY by_load")) == client.scalar(count.format("NOT INDEXED")) > 0, "rows by the index")
    client.execute("DELETE FROM services")
