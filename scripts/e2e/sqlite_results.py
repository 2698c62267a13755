"""Statements whose results depend on the version of SQLite, over HTTP and the PostgreSQL port."""

import contextlib
import sqlite3
import sys

from support import Agent, Skipped, check, check_equal, run, wait_until
from support.linking import with_system_sqlite

WARNING = "gives wrong results"
KEY = "id INTEGER PRIMARY KEY NOT NULL"


class Database(Agent):
    def __init__(self, workspace, name="agent", *peers):
        super().__init__(workspace, name, peers)
        self.edit(f'schema_paths = ["{self.directory}/schema.sql"]', 'schema = "shared"')
        self.port = self.add_listener("api.pg", "addr")

    def change(self, *statements):
        """Runs each statement as soon as the agent accepts it, which for DDL takes a moment after a start."""
        for sql in statements:
            wait_until(lambda sql=sql: self.client().transact([sql]).status == 200, 60, sql, pause=0.2)

    def psql(self, *statements):
        commands = [word for sql in statements for word in ("-c", sql)]
        server = f"postgresql://app@127.0.0.1:{self.port}/patina"
        return run(["psql", "-XAtqw", "-v", "ON_ERROR_STOP=1", *commands, server]).stdout.split()


# Each case returns pairs of what it found and what is right.
def joins(agent):
    agent.psql(
        "CREATE TABLE country (id int PRIMARY KEY, code char(3), name text)", "INSERT INTO country VALUES (1, 'DE', 'Germany')",
        "CREATE TABLE shop (id int PRIMARY KEY, code varchar(3))", "INSERT INTO shop VALUES (1, 'DE')",
        "CREATE TABLE invoices (id int PRIMARY KEY, total numeric(10,2))", "INSERT INTO invoices VALUES (1, 30), (2, 5)",
        "CREATE TABLE payments (id int PRIMARY KEY, invoice int, amount numeric)", "INSERT INTO payments VALUES (1, 1, 10), (2, 1, 20)")
    unpaid = """SELECT i.id FROM invoices i LEFT JOIN (SELECT invoice, sum(amount) AS paid FROM payments GROUP BY invoice) p
        ON p.invoice = i.id AND p.paid = i.total WHERE p.invoice IS NULL"""
    unused = "DELETE FROM country WHERE id IN (SELECT c.id FROM country c LEFT JOIN shop s USING (code) WHERE s.id IS NULL) RETURNING name"
    return [
        (agent.client().query("SELECT name FROM shop JOIN country ON country.code = shop.code COLLATE RTRIM"), [["Germany"]]),
        (agent.psql("SELECT name FROM shop JOIN country USING (code)"), ["Germany"]), (agent.psql(unpaid), ["2"]), (agent.psql(unused), []),
    ]


def returning(agent):
    agent.psql(
        "CREATE TABLE jobs (id bigint PRIMARY KEY, name text, done_at timestamptz)",
        "CREATE TABLE archive (id bigint PRIMARY KEY, state text)")
    writes = [f"{sql} RETURNING done_at IS NULL, name = '7'" for sql in (
        "INSERT INTO jobs (id, name) VALUES (1, '007')", "UPDATE jobs SET name = '07'",
        "INSERT INTO jobs (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET name = '7.0'", "DELETE FROM jobs")]
    archive = """WITH gone AS (DELETE FROM jobs RETURNING id, CASE WHEN done_at IS NULL THEN 'cancelled' ELSE 'done' END AS state)
        INSERT INTO archive SELECT * FROM gone"""
    return [
        *((result["rows"], [[1, 0]]) for result in agent.client().execute(*writes)["results"]),
        *((agent.psql(sql), ["t|f"]) for sql in writes),
        (agent.psql("INSERT INTO jobs (id) VALUES (2)", archive, "SELECT state FROM archive"), ["cancelled"]),
    ]


def filtered_frames(agent):
    agent.psql("CREATE TABLE m (id int PRIMARY KEY, v int, ok boolean)", "INSERT INTO m VALUES (1, 5, true), (2, 99, false), (3, 7, true)")
    query = "SELECT {} FILTER (WHERE ok) OVER (ORDER BY id ROWS 1 PRECEDING) FROM m ORDER BY id".format
    return [
        (agent.client().query(query("max(v)")), [[5], [5], [7]]), (agent.psql(query("max(v)")), ["5", "5", "7"]),
        (agent.psql(query("min(-v)")), ["-5", "-5", "-7"]), (agent.psql(query("bool_or(v > 9)")), ["f", "f", "f"]),
    ]


# By the word with which the agent's warning names them.
CASES = {"joins": joins, "RETURNING": returning, "FILTER": filtered_frames}


def test_right_results(workspace):
    """Joins through a collation, expressions in RETURNING and FILTER in moving frames are right, and the agent has no warning."""
    agent = Database(workspace).start()
    wrong = [(name, found, right) for name, case in CASES.items() for found, right in case(agent) if found != right]
    check_equal(wrong, [], "the wrong results")
    check(WARNING not in agent.log_text(), agent.log_end())


def test_system_library(workspace):
    """With the system's SQLite, the agent's warning names exactly the cases that are wrong. With 3.40, each of their statements is."""
    agent = Database(workspace)
    agent.patina = with_system_sqlite(workspace)
    is_oldest = agent.start().client().scalar("SELECT sqlite_version()").startswith("3.40.")
    wait_until(lambda: "node is running" in agent.log_text(), 20, "the log has the start")
    warning = "".join(line for line in agent.log_text().splitlines() if WARNING in line)
    for name, case in CASES.items():
        wrong = [found != right for found, right in case(agent)]
        check_equal(name in warning, any(wrong), f"whether {warning!r} names {name}")
        check(all(wrong) or not is_oldest, f"some statements of {name} do not show the defect: {wrong}")


def test_reals_as_text(workspace):
    """Hosts with different SQLite versions store the same text for a REAL, in a generated column and after a change of type."""
    new = Database(workspace, "new").start()
    old = Database(workspace, "old", new)
    old.patina = with_system_sqlite(workspace)
    if old.patina == new.patina:
        raise Skipped("this build uses the system's SQLite")
    workspace.wait_for_members([new, old.start()])
    new.change("CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, a REAL, b REAL, label TEXT AS (a || '') STORED)")
    new.change("INSERT INTO t VALUES (1, 0.1 + 0.2, 1.0 / 3)")
    new.change("ALTER TABLE t ALTER COLUMN b TYPE TEXT")
    for agent in (new, old):
        converted = "SELECT label, b FROM t WHERE typeof(b) = 'text'"
        found = wait_until(lambda agent=agent, sql=converted: agent.cli("query", sql, expect=None).stdout, 60, "the conversion", pause=0.2)
        check_equal(found.strip(), "0.3|0.333333333333333", f"the texts on {agent.name}")


def test_constant_null_tests(workspace):
    """A test of a constant for NULL is no column number in ORDER BY or GROUP BY."""
    agent, rows = Database(workspace).start(), "FROM generate_series(1, 2) n"
    for key in ("1 IS NULL", "'a' IS NOT NULL", "-1 IS DISTINCT FROM NULL", "true IS NOT UNKNOWN", "1 IS NULL AND n > 0"):
        found = agent.psql(f"SELECT n {rows} ORDER BY {key}, n DESC", f"SELECT count(*) {rows} GROUP BY {key}")
        check_equal(found, ["2", "1", "2"], key)


def start_with_oldest(workspace, agent=None):
    agent = agent or Database(workspace)
    agent.patina = with_system_sqlite(workspace)
    if agent.patina == workspace.patina or not agent.start().client().scalar("SELECT sqlite_version()").startswith("3.40."):
        raise Skipped("needs SQLite 3.40 in the system, and another in the build")
    return agent


def test_change_of_library(workspace):
    """After an upgrade from 3.40, values are converted again, changed and failing columns are named, and 3.40 still opens the file."""
    agent = start_with_oldest(workspace)
    agent.change(
        f"CREATE TABLE converted ({KEY}, v TEXT)", "INSERT INTO converted VALUES (1, '3.733487')",
        "ALTER TABLE converted ALTER COLUMN v TYPE REAL",
        f"CREATE TABLE changed ({KEY}, doc TEXT, same AS (doc ->> '$.a.b') STORED, city AS (doc ->> 'a.b') STORED)",
        "INSERT INTO changed VALUES (1, json_object('a', json_object('b', 1)))",
        f"CREATE TABLE typed ({KEY}, v TEXT, port INTEGER AS (v)) STRICT", "INSERT INTO typed VALUES (1, 'http')")
    agent.terminate()
    agent.patina = workspace.patina
    check_equal(agent.start().client().scalar("SELECT v FROM converted"), 3.733487, "the value that 3.40 rounded wrongly")
    wait_until(lambda: "column city of table changed has other values" in agent.log_text(), 20, "the log names the changed column")
    check("column same" not in agent.log_text(), agent.log_end())
    wait_until(lambda: "columns of table typed" in agent.client().request("GET", "/v1/status").text, 20, "the failing table is a problem")
    agent.change(
        f"CREATE TABLE newer ({KEY}, n_1 DEFAULT 10_000, s DEFAULT '1_0' CHECK (json_valid(s, 2) < 1_0), g AS (iif(n_1, 1)))",
        "ALTER TABLE newer ADD COLUMN h AS (n_1 + 0x1_0)", "CREATE INDEX newer_n ON newer (iif(id, 2)) WHERE id < 1_0",
        "INSERT INTO newer (id) VALUES (1)")
    check_equal(run(["sqlite3", agent.database, "SELECT * FROM newer"]).stdout, "1|10000|1_0|1|10016\n", "what the system's sqlite3 reads")


def test_backup_of_older_library(workspace):
    """A backup from 3.40 restores although it has a dropped table with derived data, and a generated value of the wrong type."""
    agent, backup = start_with_oldest(workspace), workspace.directory / "backup.db"
    agent.change(
        f"CREATE TABLE typed ({KEY}, v TEXT, n INTEGER, port INTEGER AS (v) STORED) STRICT", "INSERT INTO typed VALUES (1, 'http', 2)",
        "ALTER TABLE typed ALTER n TYPE TEXT",
        f"CREATE TABLE d ({KEY}, v REAL, s TEXT, g AS (round(v, 2)) STORED)", "CREATE INDEX d_v ON d (round(v, 2))",
        "INSERT INTO d VALUES (1, 2.675, '3.733487')", "ALTER TABLE d ALTER s TYPE REAL", "DROP TABLE d")
    drop = agent.cli("schema", "history").stdout.splitlines()[-1].split()[0]
    agent.cli("backup", backup)
    agent.terminate()
    agent.patina = workspace.patina
    agent.cli("restore", backup)
    check_equal(agent.start().client().query("SELECT v, n FROM typed"), [["http", "2"]], "the row that the table now rejects")
    wait_until(lambda: agent.cli("schema", "revert", drop, expect=None).returncode == 0, 60, "the revert", pause=0.5)
    check_equal(agent.client().query("SELECT s, g FROM d WHERE round(v, 2) = 2.67"), [[3.733487, 2.67]], "the reverted row")


def is_reported(agent):
    return "columns of table t " in agent.client().request("GET", "/v1/status").text


def check_backups(agent, old_backup):
    """Stops the agent. Its backups from before and after the upgrade restore."""
    new_backup = old_backup.with_name("new.db")
    agent.cli("backup", new_backup)
    agent.terminate()
    for backup in (new_backup, old_backup):
        agent.cli("restore", backup)


def check_defaults_after_upgrade(workspace, agent, joining, unwritten, repair=lambda: None):
    """Rows 1 and 2 of `t` are older than `lat` and `price`, row 2 was updated since, and row 3 was inserted with the defaults of 3.40."""
    agent.client().execute("UPDATE t SET v = 'z' WHERE id = 2", "INSERT INTO t (id) VALUES (3)")
    backup = workspace.directory / "old.db"
    agent.cli("backup", backup)
    agent.terminate()
    agent.patina = workspace.patina
    query, rows = "SELECT id, lat, price FROM t {} ORDER BY id".format, [[1, *unwritten], [2, *unwritten], [3, 38.063917000000004, 2.68]]

    def check_rows(host):
        for source in ("NOT INDEXED", "INDEXED BY t_lat WHERE lat > 0"):
            check_equal(host.client().query(query(source)), rows, f"the rows of {host.name}, {source}")

    check_rows(agent.start())
    repair()
    joining.start()
    wait_until(lambda: joining.cli("query", "SELECT count(price) FROM t", expect=None).stdout.strip() == "3", 60, "the rows", pause=0.2)
    check_rows(joining)
    joining.terminate()
    agent.terminate()
    agent.cli("debug", "db", "check")
    check_backups(agent.start(), backup)
    check_rows(agent.start())


def test_defaults_of_shared_schema(workspace):
    """Cells that were never written keep the value that 3.40 gave their column, on upgraded and new hosts, in indexes and in backups."""
    agent = start_with_oldest(workspace)
    agent.change(
        f"CREATE TABLE t ({KEY}, v TEXT)", "INSERT INTO t VALUES (1, 'x'), (2, 'y')",
        "ALTER TABLE t ADD COLUMN price REAL DEFAULT (round(2.675, 2))", "ALTER TABLE t ADD COLUMN lat REAL DEFAULT 38.063917",
        "CREATE INDEX t_lat ON t (lat)")
    check_defaults_after_upgrade(workspace, agent, Database(workspace, "joining", agent), [38.063917000000004, 2.68])


def test_defaults_of_schema_files(workspace):
    """With schema files, those cells get the literal as the new SQLite reads it. An expression's earlier result stays, and is reported."""
    table = f"CREATE TABLE t ({KEY}, v TEXT{{}});"
    rebuilt = ", price REAL DEFAULT (round(2.675, 2))"
    final = table.format(rebuilt + ", lat REAL DEFAULT 38.063917") + "CREATE INDEX t_lat ON t (lat);"
    agent = start_with_oldest(workspace, Agent(workspace, "agent", schema=table.format("")))
    agent.client().execute("INSERT INTO t VALUES (1, 'x'), (2, 'y')")
    for schema in (table.format(rebuilt), final):
        (agent.directory / "schema.sql").write_text(schema)
        agent.cli("reload")

    def repair():
        wait_until(lambda: is_reported(agent), 10, "the problem")
        agent.client().execute("REPLACE INTO t SELECT * FROM t WHERE id < 3")
        agent.cli("reload")
        wait_until(lambda: not is_reported(agent), 10, "the end of the problem")

    check_defaults_after_upgrade(workspace, agent, Agent(workspace, "joining", [agent], schema=final), [38.063917, 2.68], repair)


def test_defaults_after_rollback(workspace):
    """The index of a column that is newer than its rows stays right for the system's SQLite, which an earlier release uses."""
    table = f"CREATE TABLE t ({KEY}{{}});"
    agent = start_with_oldest(workspace, Agent(workspace, "agent", schema=table.format("")))
    agent.client().execute("INSERT INTO t VALUES (1), (2)")
    (agent.directory / "schema.sql").write_text(table.format(", lat REAL DEFAULT 38.063917") + "CREATE INDEX t_lat ON t (lat);")
    agent.cli("reload")
    agent.terminate()
    agent.patina = workspace.patina
    agent.start().terminate()
    with contextlib.closing(sqlite3.connect(agent.database)) as database:
        check_equal(database.execute("PRAGMA integrity_check(t)").fetchall(), [("ok",)], f"the table with SQLite {sqlite3.sqlite_version}")


def test_virtual_column_becomes_null(workspace):
    """A NOT NULL virtual column that the new SQLite computes as NULL is a problem until its row is corrected, and no damage in a backup."""
    agent, backup = start_with_oldest(workspace), workspace.directory / "old.db"
    agent.change(
        f"""CREATE TABLE t ({KEY}, doc TEXT DEFAULT '{{"a":{{"b":0}},"a.b":0}}', g AS (doc ->> 'a.b') NOT NULL)""",
        """INSERT INTO t VALUES (1, '{"a":{"b":1}}')""")
    agent.cli("backup", backup)
    agent.terminate()
    agent.patina = workspace.patina
    check_backups(agent.start(), backup)
    agent.start()
    wait_until(lambda: is_reported(agent), 20, "the table is a problem")
    agent.change("""UPDATE t SET doc = '{"a.b":1}'""")
    agent.cli("reload")
    wait_until(lambda: not is_reported(agent), 20, "the problem is gone")


def test_backport(workspace):
    """The tests of newer and of hostile SQL also pass with the system's SQLite, for which Patina supplies functions and guards."""
    names = ["hostile_sql.", *(f"newer_sql.{name}" for name in ("schema", "followed", "bounds", "container_labels", "simulated"))]
    runner = [sys.executable, workspace.root / "scripts/e2e/run.py", "--jobs", "1"]
    run([*runner, "--patina", with_system_sqlite(workspace), *names], timeout=230)
