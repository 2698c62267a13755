"""Real PostgreSQL clients against the PostgreSQL port. The rows that each one writes are read on a second node."""

import os
import pathlib
import signal
import subprocess
from typing import Any

import shared_schema
from support import Agent, Failure, Workspace, check, check_equal, free_ports, nightly, nightly_dependency, run, wait_until

PROGRAMS = pathlib.Path(__file__).resolve().with_name("postgres_programs")


class Pair:
    """Two or more agents with a shared schema. Clients connect to the first one."""

    def __init__(self, workspace: Workspace, count: int = 2, db: str = "") -> None:
        self.workspace = workspace
        self.agents: list[Agent] = []
        self.ports = free_ports(count)
        for name, port in zip("abc"[:count], self.ports, strict=True):
            listener = f'[api.pg]\nbind_addr = "127.0.0.1:{port}"\nlease_timeout = "30s"'
            self.agents.append(shared_schema.start(workspace, name, self.agents, db=f'constraints = "local"\n{db}', gossip=listener))
        workspace.wait_for_members(self.agents)

    def environment(self, node: int = 0) -> dict[str, str]:
        return {
            "PGHOST": "127.0.0.1", "PGPORT": str(self.ports[node]), "PGUSER": "app", "PGDATABASE": "patina", "LC_ALL": "C.UTF-8",
            "PYTHONDONTWRITEBYTECODE": "1",
        }

    def run(self, *arguments: object, node: int = 0, expect: int = 0) -> subprocess.CompletedProcess[str]:
        return run(arguments, cwd=self.workspace.directory, timeout=110, expect=expect, environment=self.environment(node))

    def psql(self, *commands: str, node: int = 0) -> str:
        options = [word for command in commands for word in ("-c", command)]
        return self.run("psql", "-XqAt", "-v", "ON_ERROR_STOP=1", *options, node=node).stdout.strip()

    def python(self, program: str, *arguments: str, node: int = 0) -> str:
        return self.run(self.workspace.root / ".venv/bin/python3", PROGRAMS / program, *arguments, node=node).stdout

    def wait_for_rows(self, query: str, expected: list[list[Any]]) -> None:
        """Waits until the second node answers the query, in SQLite's dialect over HTTP, with the expected rows."""
        found: list[Any] = []

        def arrived() -> bool:
            try:
                found[:] = self.agents[1].client().query(query)
            except Failure as failure:
                found[:] = [str(failure)]
            return found == expected

        try:
            wait_until(arrived, 30, "the rows reach the second node")
        except Failure:
            raise Failure(f"the second node answers `{query}` with {found}, not {expected}") from None


def test_psql(workspace: Workspace) -> None:
    """psql describes tables, copies rows and cancels a query."""
    pair = Pair(workspace)
    pair.psql(
        "CREATE TABLE birds (id integer PRIMARY KEY, name varchar(40) NOT NULL UNIQUE, seen date DEFAULT '2024-05-01')",
        "CREATE INDEX birds_by_day ON birds (seen DESC)")
    descriptions = {
        "\\d": ["public|birds|table"],
        "\\dt": ["public|birds|table"],
        "\\di": ["public|birds_by_day|index", "public|birds_pkey|index"],
        "\\l": ["patina|", "|UTF8|"],
        "\\du": ["app|"],
        "\\d birds": [
            "name|character varying(40)||not null|", "'2024-05-01'::date", '"birds_pkey" PRIMARY KEY, btree (id)', "btree (seen DESC)"],
    }
    for command, parts in descriptions.items():
        output = pair.run("psql", "-XA", "-v", "ON_ERROR_STOP=1", "-c", command).stdout
        for part in parts:
            check(part in output, f"{command} does not show {part}:\n{output}")

    returned = pair.run("psql", "-XA", "-c", "WITH new AS (INSERT INTO birds VALUES (9, 'owl') RETURNING id) SELECT id + 1 FROM new",
                        "-c", "\\echo :ROW_COUNT", "-c", "DELETE FROM birds").stdout.split()
    check_equal(returned, ["?column?", "10", "(1", "row)", "1", "DELETE", "1"], "the answers to a write in WITH")

    rows = 'id,name,seen\n1,wren,2024-01-02\n2,"tit, blue",\n'
    (workspace.directory / "in.csv").write_text(rows)
    pair.psql("\\copy birds FROM 'in.csv' CSV HEADER", "\\copy (SELECT * FROM birds ORDER BY id) TO 'out.csv' CSV HEADER")
    check_equal((workspace.directory / "out.csv").read_text(), rows, "the exported file")
    pair.wait_for_rows("SELECT * FROM birds ORDER BY id", [[1, "wren", "2024-01-02"], [2, "tit, blue", None]])

    endless = "SELECT count(*) FROM generate_series(1, 100000000000)"
    client = workspace.spawn(
        ["psql", "-XAt", "-c", "SELECT 'started'", "-c", endless], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
        env={**os.environ, **pair.environment()})
    check_equal(client.stdout.readline(), "started\n", "the output before the long query")

    def interrupted() -> bool:
        # A cancel request that arrives before the query has no effect, so Ctrl-C is pressed until psql ends.
        client.send_signal(signal.SIGINT)
        return client.poll() is not None

    # psql gives up its remaining commands at Ctrl-C, so the query has to be under way first.
    try:
        client.wait(1)
    except subprocess.TimeoutExpired:
        wait_until(interrupted, 20, "psql ends after Ctrl-C", pause=0.5)
    errors = client.stderr.read()
    check("canceling statement due to user request" in errors, f"psql reported: {errors}")


@nightly
def test_pgbench(workspace: Workspace) -> None:
    """pgbench runs its scripts in all three protocols."""
    # /usr/bin/pgbench is only a wrapper, which comes with psql.
    nightly_dependency("/usr/lib/postgresql/*/bin/pgbench")
    pair = Pair(workspace)
    # pgbench's own data has 100,000 rows. The measurements load those; here its tables get a few rows, and the scripts pick among them.
    pair.run("pgbench", "--initialize", "--init-steps=dtvp")
    pair.psql(
        "INSERT INTO pgbench_branches (bid, bbalance) VALUES (1, 0)",
        "INSERT INTO pgbench_tellers (tid, bid, tbalance) SELECT n, 1, 0 FROM generate_series(1, 10) n",
        "INSERT INTO pgbench_accounts (aid, bid, abalance, filler) SELECT n, 1, 0, '' FROM generate_series(1, 100000, 100) n")
    for protocol in ("simple", "extended", "prepared"):
        output = pair.run("pgbench", "--no-vacuum", "--protocol", protocol, "--client", "2", "--transactions", "10").stdout
        check("actually processed: 20/20" in output, f"pgbench with the {protocol} protocol:\n{output}")
    pair.run("pgbench", "--select-only", "--no-vacuum", "--protocol", "prepared", "--transactions", "20")
    pair.wait_for_rows(
        "SELECT count(*), sum(delta) = (SELECT sum(bbalance) FROM pgbench_branches),"
        " sum(delta) = (SELECT sum(tbalance) FROM pgbench_tellers) FROM pgbench_history", [[60, 1, 1]])


def test_python_drivers(workspace: Workspace) -> None:
    """psycopg 2 and 3, asyncpg and pg8000 read and write."""
    pair = Pair(workspace)
    for driver in ("psycopg2", "psycopg", "asyncpg", "pg8000"):
        pair.python("drivers.py", driver)
        pair.wait_for_rows(
            f"SELECT id, name, active, price, born, seen FROM with_{driver} ORDER BY id",
            [[1, "O'Neil \\ é", 1, 11.5, "1990-02-03", "2024-01-02 03:04:05.678+00:00"], [2, "second", None, None, None, None]])


@nightly
def test_jdbc(workspace: Workspace) -> None:
    """JDBC reads, writes and lists metadata."""
    nightly_dependency("javac")
    driver = nightly_dependency("/usr/share/java/postgresql.jar")
    pair = Pair(workspace)
    pair.run("java", "-XX:TieredStopAtLevel=1", "-cp", driver, PROGRAMS / "JdbcClient.java")
    pair.wait_for_rows("SELECT count(*), sum(quantity), max(label) FROM parts", [[11, 145, "part 9"]])


def test_sqlalchemy_alembic_and_pandas(workspace: Workspace) -> None:
    """Alembic migrates, and SQLAlchemy and pandas read and write."""
    pair = Pair(workspace)
    pair.python("data_tools.py")
    pair.wait_for_rows(
        "SELECT a.name, b.title, b.pages FROM authors a JOIN books b ON b.author_id = a.id ORDER BY b.title",
        [["Ann", "First", 120], ["Ann", "Second", 0]])
    pair.wait_for_rows("SELECT city, degrees FROM readings ORDER BY city", [["Oslo", -3.5], ["Quito", None], ["Rome", 18.25]])


def test_django(workspace: Workspace) -> None:
    """Django migrates a project and logs in to its admin site."""
    pair = Pair(workspace)
    pair.python("django_site/manage.py", "migrate")
    pair.python("django_site/manage.py", "exercise")
    pair.wait_for_rows("SELECT name, stock FROM shop_product ORDER BY name", [["cup", 7], ["pot", 3], ["tea", 9]])
    pair.wait_for_rows("SELECT username, last_login IS NOT NULL, (SELECT count(*) FROM django_admin_log) FROM auth_user", [["admin", 1, 1]])
    check("No migrations to apply" in pair.python("django_site/manage.py", "migrate", node=1), "the second node would migrate again")
