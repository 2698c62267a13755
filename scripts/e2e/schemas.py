"""Tables of every form, and what becomes of their rows when the schema changes at one node after the other."""

from harness import SCHEMA, Agent, Workspace, check_equal, wait_until

Rows = list[list[int | float | str | None]]


def rows_of(agent: Agent, query: str) -> Rows:
    return agent.client().query(query)


def wait_for_rows(agent: Agent, query: str, rows: Rows) -> None:
    wait_until(lambda: rows_of(agent, query) == rows, 20, f"{agent.name} has {rows}", pause=0.1)


def reload(agent: Agent, schema: str) -> None:
    (agent.directory / "schema.sql").write_text(SCHEMA + schema)
    agent.cli("reload", "--allow-destructive")


def test_a_key_behind_a_virtual_column(workspace: Workspace) -> None:
    """What is written to a table whose INTEGER PRIMARY KEY stands behind a virtual column arrives like anything else."""
    schema = SCHEMA + "\nCREATE TABLE t (label TEXT AS (n || '!'), id INTEGER PRIMARY KEY, n TEXT, m INTEGER);\n"
    first, second = workspace.cluster(2, schema=schema)
    for statement, rows in [
        ("INSERT INTO t VALUES (1, 'a', 10), (2, 'b', 20), (3, 'c', 30)", [["a!", 1, "a", 10], ["b!", 2, "b", 20], ["c!", 3, "c", 30]]),
        ("UPDATE t SET n = 'new' WHERE id = 2", [["a!", 1, "a", 10], ["new!", 2, "new", 20], ["c!", 3, "c", 30]]),
        ("DELETE FROM t WHERE id <> 2", [["new!", 2, "new", 20]]),
    ]:
        first.client().execute(statement)
        wait_for_rows(second, "SELECT * FROM t ORDER BY id", rows)


def test_a_dropped_column_of_which_values_were_held(workspace: Workspace) -> None:
    """A value that a column did not show as it was written goes with the column, and ends nobody who updates the row."""
    first, second = workspace.cluster(2, schema=SCHEMA + "\nCREATE TABLE t (id INTEGER PRIMARY KEY, a, b TEXT);\n")
    first.client().execute("INSERT INTO t VALUES (1, 1, '007')")
    wait_for_rows(second, "SELECT * FROM t", [[1, 1, "007"]])
    reload(second, "\nCREATE TABLE t (id INTEGER PRIMARY KEY, a, b INTEGER);\n")
    check_equal(rows_of(second, "SELECT * FROM t"), [[1, 1, 7]], "the value in a column of another type")
    reload(second, "\nCREATE TABLE t (id INTEGER PRIMARY KEY, a);\n")
    first.client().execute("UPDATE t SET a = 2, b = '008'")
    wait_for_rows(second, "SELECT * FROM t", [[1, 2]])
    second.check_alive("after an update of the row")
    second.terminate()
    second.start()
    second.check_alive("after another start")


def test_columns_in_the_declared_order(workspace: Workspace) -> None:
    """INSERT without names writes the same columns at a node that got a column later and at one that began with it."""
    first = workspace.cluster(1, schema=SCHEMA + "\nCREATE TABLE p (id INTEGER PRIMARY KEY, first, last);\n")[0]
    first.client().execute("INSERT INTO p VALUES (1, 'Grace', 'Hopper')")
    later = "\nCREATE TABLE p (id INTEGER PRIMARY KEY, first, middle, last);\n"
    reload(first, later)
    second = Agent(workspace, "late", [first], schema=SCHEMA + later).start()
    workspace.wait_for_members([first, second])
    first.client().execute("INSERT INTO p VALUES (2, 'Ada', 'K', 'Lovelace')")
    second.client().execute("INSERT INTO p VALUES (3, 'Alan', 'M', 'Turing')")
    rows = [[1, "Grace", None, "Hopper"], [2, "Ada", "K", "Lovelace"], [3, "Alan", "M", "Turing"]]
    for agent in (first, second):
        wait_for_rows(agent, "SELECT * FROM p ORDER BY id", rows)
