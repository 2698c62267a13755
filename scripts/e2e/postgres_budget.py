"""The memory and work of the PostgreSQL port's functions and of merges, on agents that have 512 MiB."""

import concurrent.futures
import os
import pathlib

from harness import Agent, Workspace, check, check_equal, wait_until
from postgres_dialogues import converse
from postgres_frames import Connection
from postgres_server import Server, session
from support.marks import nightly

CAP = 512 << 20
SLOW_SECONDS = 300
OUT_OF_MEMORY = ("ERROR:53200", "ERROR:54000")


def capped(agent: Agent) -> None:
    """The data limit also counts the sessions' untouched stacks, so it is only a safety net. `check_unharmed` checks the cap."""
    agent.configure("perf", f"available_mb = {CAP >> 20}")
    agent.prefix = ["prlimit", f"--data={2 * CAP}", "--core=0"]
    agent.start()


def check_unharmed(agent: Agent, what: str) -> None:
    agent.check_alive(what)
    peak = agent.resident_bytes("VmHWM")
    check(peak < CAP, f"the peak memory is {peak >> 20} MiB after {what}")


def patient(server: Server) -> Connection:
    connection, _ = session(server.port)
    connection.socket.settimeout(SLOW_SECONDS)
    return connection


def answers(connection: Connection, sql: str, *wanted: str) -> None:
    found = converse(connection, sql)
    check(any(text in found for text in wanted), f"`{sql[:200]}` gave {found[:200]}, not one of {wanted}")


def create(connection: Connection, sql: str) -> None:
    wait_until(lambda: "[CREATE TABLE]" in converse(connection, sql), 60, sql)


def listed(item: str, count: int, separator: str = ", ") -> str:
    return separator.join(item.replace("#", str(number)) for number in range(count))


def cpu_seconds(agent: Agent) -> float:
    fields = pathlib.Path(f"/proc/{agent.started_process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def test_many_large_values_are_refused(workspace: Workspace) -> None:
    """Operands, rows and aggregates share one budget, and a failed statement returns its share."""
    server = Server(workspace, "ash", pg="readonly = true")
    capped(server)
    connection = patient(server)
    large, split = "format('%16000000s', '')", "string_to_table(repeat('x,', 400000), ',') t#"
    padded = "'{" + listed("a", 100) + "}'::char(10000000)[]"
    for sql in (
        f"SELECT length(concat({listed(large, 70)}))",
        f"SELECT 1 FROM {listed(split, 40)} LIMIT 1",
        "SELECT " + listed("length(string_agg(repeat('x', 100000 + #), ''))", 60) + " FROM generate_series(1, 150)",
        "SELECT " + listed("cardinality(array_agg(repeat('x', 100000 + #) ORDER BY n))", 60) + " FROM generate_series(1, 150) n",
        "SELECT " + listed("length(max(repeat('x', 4000000 + #)::bpchar))", 200),
        "SELECT to_char(1, repeat('.', 16000000))",
        "SELECT to_json(repeat(chr(1), 16000000))",
        "SELECT translate('a', repeat('b', 16000000), '')",
        f"SELECT {padded}",
    ):
        answers(connection, sql, *OUT_OF_MEMORY)
        check_unharmed(server, sql[:60])
        answers(connection, f"SELECT octet_length({large})", "(16000000)")


def test_sessions_read_a_large_document_at_once(workspace: Workspace) -> None:
    """One session can count a million elements. Ten at once get the count or 53200."""
    server = Server(workspace, "ash", shared=True)
    capped(server)
    connections = [patient(server) for _ in range(10)]
    create(connections[0], "CREATE TABLE d (id int PRIMARY KEY, doc jsonb)")
    server.client(SLOW_SECONDS).execute(["INSERT INTO d VALUES (1, ?)", [f"[{listed('1', 1_000_000)}]"]])
    sql = "SELECT jsonb_array_length(doc) FROM d"
    with concurrent.futures.ThreadPoolExecutor(len(connections)) as pool:
        list(pool.map(lambda connection: answers(connection, sql, "(1000000)", *OUT_OF_MEMORY), connections))
    check_unharmed(server, "ten sessions")
    answers(connections[0], sql, "(1000000)")


def test_a_timeout_stops_constant_expressions(workspace: Workspace) -> None:
    """The whole sum takes about a minute of CPU time."""
    server = Server(workspace, "ash").start()
    connection = patient(server)
    answers(connection, "SET statement_timeout = 500", "[SET]")
    before = cpu_seconds(server)
    answers(connection, "SELECT " + listed("length(reverse(repeat('x', 8000000)))", 200, " + "), "ERROR:57014")
    check(cpu_seconds(server) - before < 10, "the statement ran on after its timeout")


@nightly
def test_a_bulk_insert_fits_the_default_memory(workspace: Workspace) -> None:
    """The manual names 40,000 rows of five constants as the limit."""
    server = Server(workspace, "ash", shared=True)
    server.configure("perf", "memory_mb = 256")
    connection = patient(server.start())
    create(connection, "CREATE TABLE t (id int PRIMARY KEY, name text, price numeric(10, 2), sold bool, day date)")
    row = "(#,'items',19.25,true,'2020-01-01')"
    answers(connection, "INSERT INTO t VALUES " + listed(row, 50_000, ","), "ERROR:53200")
    answers(connection, "INSERT INTO t VALUES " + listed(row, 40_000, ","), "[INSERT 0 40000]")
    check_unharmed(server, "the insert")


def test_a_merge_holds_values_that_need_too_much_memory(workspace: Workspace) -> None:
    """Two harmless writes together ask for 1.2 GB. Both hosts hold the same value back."""
    schema = """
        CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, a INTEGER DEFAULT 1, b INTEGER DEFAULT 1);
        CREATE INDEX by_size ON t (length(hex(zeroblob(a * b))));
    """
    ash = Agent(workspace, "ash", schema=schema)
    birch = Agent(workspace, "birch", [ash], schema=schema)

    def converge(row: list[int], held: int) -> None:
        sql = "SELECT a, b, (SELECT count(*) FROM __patina_unapplied) FROM t"
        wait_until(lambda: all(agent.client().query(sql) == [[*row, held]] for agent in (ash, birch)), 90, f"both hosts show {row}")

    capped(ash)
    capped(birch)
    ash.client().execute("INSERT INTO t (id) VALUES (1)")
    converge([1, 1], held=0)
    birch.terminate(60)
    ash.client().execute("UPDATE t SET a = 20000")
    ash.terminate(60)
    birch.start().client().execute("UPDATE t SET b = 20000")
    check_equal(birch.client().query("SELECT a, b FROM t"), [[1, 20000]], "the row before the merge")
    ash.start()
    converge([20000, 1], held=1)
    for agent in (ash, birch):
        check_unharmed(agent, "the merge")
