"""What agents tell Prometheus follows what happens to them, and Prometheus, its linter and Corrosion's scripts read it."""

import concurrent.futures
import contextlib
import re
import select
import socket
import sqlite3
import subprocess
import urllib.parse
from collections.abc import Callable

from first_steps import installed
from scrapes import Scrape, scrape
from streams import request
from support import (
    SCHEMA,
    Agent,
    Client,
    Failure,
    Workspace,
    check,
    check_equal,
    free_ports,
    needs_root,
    nightly,
    nightly_dependency,
    run,
    wait_until,
)

# For each thing that is waited for; it bounds a test that hangs.
PATIENCE = 60
Wanted = dict[str, float | Callable[[float], bool]]

# The keys and values of Corrosion's config.example.toml.
EXAMPLE = """
db = { path = "./corrosion.db", schema_paths = ["/etc/corrosion/schemas"] }
gossip = { addr = "[::]:8787", bootstrap = [], plaintext = true }
api.addr = "127.0.0.1:8080"
admin.path = "/var/run/corrosion/admin.sock"
log.format = "json"
[telemetry]
prometheus.addr = "127.0.0.1:9090"
"""


def positive(value: float) -> bool:
    return value > 0


class Scraped(Agent):
    def __init__(self, workspace: Workspace, name: str, *others: Agent, keys: str = "", **options: object) -> None:
        (self.port,) = free_ports(1)
        lines = f'[telemetry.prometheus]\naddr = "127.0.0.1:{self.port}"\n{keys}'
        super().__init__(workspace, name, others, lines=lines, **options)
        self.change("[gossip]", f'[gossip]\nregion = "{name}"')

    def change(self, old: str, new: str) -> "Scraped":
        self.configuration.write_text(self.configuration.read_text().replace(old, new))
        return self

    def start(self, wait: bool = True) -> "Scraped":
        starts = self.log_text().count("agent ready")
        super().start(wait)
        wait_until(lambda: self.log_text().count("agent ready") > starts, PATIENCE, "all doors are open")
        return self

    def tells(self, wanted: Wanted) -> Scrape:
        """Waits until one scrape has all these values."""
        wrong: dict[str, float | None] = {}

        def look() -> Scrape | None:
            found = scrape(self.port)
            wrong.clear()
            for series, value in wanted.items():
                told = found.values.get(series)
                if told is None or not (value(told) if callable(value) else told == value):
                    wrong[series] = told
            return None if wrong else found

        try:
            return wait_until(look, PATIENCE, "the metrics")
        except Failure:
            raise Failure(f"{self.name} tells {wrong}") from None


def fill(first: int, last: int, size: int = 10) -> str:
    return f"""WITH RECURSIVE n(i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM n WHERE i < {last})
        INSERT INTO rows (id, payload) SELECT i, hex(randomblob({size // 2})) FROM n"""


def ask_prometheus(port: int, query: str) -> list[dict[str, object]]:
    with contextlib.suppress(OSError), contextlib.closing(Client(port)) as client:
        answer = client.request("GET", "/api/v1/query?" + urllib.parse.urlencode({"query": query}))
        check(answer.status in (200, 503), f"{query}: {answer.text}")
        return answer.json["data"]["result"] if answer.status == 200 else []
    return []


@nightly
def test_prometheus(workspace: Workspace) -> None:
    """Debian's Prometheus scrapes two agents, one with a token, and has every metric of the manual; its linter is content with ours."""
    nightly_dependency("prometheus")
    authority = workspace.authority()
    schema = SCHEMA + 'CREATE TABLE "a""b\\c" (id INTEGER PRIMARY KEY NOT NULL);'
    west = Scraped(workspace, "west", authority=authority, schema=schema)
    east = Scraped(workspace, "east", west, keys='token = "sesame"', authority=authority, schema=schema)
    (port,) = free_ports(1)
    (workspace.directory / "prometheus.yml").write_text(f"""
global: {{scrape_interval: 1s}}
scrape_configs:
- {{job_name: west, static_configs: [{{targets: ["127.0.0.1:{west.port}"]}}]}}
- {{job_name: east, authorization: {{credentials: sesame}}, static_configs: [{{targets: ["127.0.0.1:{east.port}"]}}]}}
""")
    workspace.spawn(
        ["prometheus", "--config.file=prometheus.yml", f"--web.listen-address=127.0.0.1:{port}", "--storage.tsdb.path=data"],
        cwd=workspace.directory, stderr=subprocess.DEVNULL)
    workspace.wait_for_members([west.start(), east.start()])
    west.client().execute(fill(1, 100))

    def has_lag() -> bool:
        east.client().execute("INSERT INTO shared (name, value) VALUES ('n', 1) ON CONFLICT DO UPDATE SET value = value + 1")
        return bool(ask_prometheus(port, 'patina_write_lag_seconds{job="west", region="east", quantile="0.99"} > 0'))

    wait_until(has_lag, PATIENCE, "the lag of the other region", pause=0.2)
    queries = [
        "count(up == 1) == 2", "count(corro_gossip_members == 1) == 2", 'count(corro_db_table_rows_total{table="rows"} == 100) == 2',
        r'patina_table_rows{table="a\"b\\c"} == 0', "sum(corro_db_gaps_sum) == 0", "corro_db_wal_size > 0",
        "histogram_quantile(0.99, sum by (le) (rate(corro_agent_changes_commit_lag_seconds_bucket[1m]))) > 0",
        'corro_changes_committed{job="east", table="rows", source="remote"} == 300', 'patina_certificate_days_left{use="gossip"} > 100',
        'patina_write_lag_seconds_sum{region="east"} / patina_write_lag_seconds_count > 0',
        'patina_members{state="alive"} == 2', "0 < process_open_fds < process_max_fds", "0 < time() - process_start_time_seconds < 600",
        'patina_memory_limit_bytes{budget="all"} > on (job) process_resident_memory_bytes']
    for query in queries:
        def holds(query: str = query) -> bool:
            return has_lag() and bool(ask_prometheus(port, query))
        wait_until(holds, PATIENCE, query, pause=0.2)
    manual = (workspace.root / "docs/reference/metrics.md").read_text()
    documented = set(re.findall(r"\w+", " ".join(re.findall(r"(?m)^\| (`.*?`) \| (?:gauge|counter|histogram|summary) ", manual))))
    series = ask_prometheus(port, '{__name__=~"(patina|corro|process)_.*"}')
    stored = {re.sub("(?<=lag_seconds)_.*", "", each["metric"]["__name__"]) for each in series}
    # These exist only with optional features, whose own tests check them.
    documented = {name for name in documented if not name.startswith(("patina_pg_", "patina_containers_", "patina_spans_"))}
    check_equal(stored ^ documented, set(), "metrics that only the manual, or only Prometheus, has")
    ours = "".join(line for line in scrape(west.port).text.splitlines(keepends=True) if not re.match("(# [A-Z]+ )?corro_", line))
    remarks = subprocess.run(["promtool", "check", "metrics"], input=ours, text=True, capture_output=True, check=False)
    # Certificates are renewed by days.
    allowed = [f'patina_{name}_days_left use base unit "seconds" instead of "days"' for name in ("ca", "certificate")]
    check_equal((remarks.stdout + remarks.stderr).splitlines(), allowed, "remarks of promtool")


def test_numbers(workspace: Workspace) -> None:
    """Conflicts, refusals, what waits, and members that go are counted where they happen."""
    first = Scraped(workspace, "first", schema=SCHEMA + "CREATE TABLE later (id INTEGER PRIMARY KEY NOT NULL, a, b);").start()
    first.client().execute("INSERT INTO shared (name, value) VALUES ('both', 1)", fill(1, 50))
    first.terminate()
    second = Scraped(workspace, "second", first).start()
    second.client().execute("INSERT INTO shared (name, value) VALUES ('both', 2)")
    first.start()
    for agent in (first, second):
        agent.tells({'patina_table_rows{table="shared"}': 1, 'patina_table_rows{table="rows"}': 50})
    # The winner may never be sent what has lost.
    first.tells({"patina_conflicts_total": 1})

    first.client().execute("DELETE FROM rows WHERE id <= 20", "UPDATE rows SET number = 1 WHERE id > 45")
    for statement in ("INSERT INTO rows (id) VALUES (50)", "INSERT INTO nowhere VALUES (1)", "INSERT INTO"):
        check(first.client().transact([statement]).status >= 400, f"{statement} is taken")
    first.tells({
        'patina_table_changes_total{table="rows"}': 25, 'corro_changes_committed{table="rows",source="local"}': 25,
        'patina_refused_writes_total{reason="constraint"}': 1, 'patina_refused_writes_total{reason="invalid"}': 2})
    second.tells({
        'patina_table_rows{table="rows"}': 30, 'patina_table_changes_total{table="rows"}': 75, 'patina_table_bytes{table="rows"}': positive,
        "corro_db_size": lambda size: size == second.database.stat().st_size})

    first.client().execute("INSERT INTO later VALUES (1, 1, 1), (2, 2, 2)")
    second.tells({'patina_waiting{for="schema"}': 1, 'corro_db_buffered_changes_v2_total{peer_state="Alive"}': 4})

    # While another program has the lock the writer stands still, and scrapes are answered.
    with contextlib.closing(sqlite3.connect(second.database, isolation_level=None, timeout=PATIENCE)) as other:
        other.execute("BEGIN IMMEDIATE")
        keys = iter(range(100, 10_000))

        def has_queue() -> bool:
            first.client().execute(f"INSERT INTO rows (id) VALUES ({next(keys)})")
            values = scrape(second.port).values
            return values["corro_agent_changes_in_queue"] == 3 * values["corro_agent_changesets_in_queue"] > 0

        wait_until(has_queue, PATIENCE, "changes wait")
    rows = first.client().scalar("SELECT count(*) FROM rows")
    second.tells({"corro_agent_changes_in_queue": 0, 'patina_table_rows{table="rows"}': rows})
    first.terminate()
    second.tells({
        "corro_gossip_members": 0, "corro_gossip_member_states": 1, 'patina_members{state="left"}': 1,
        'corro_gossip_member_removed{traffic="foca",kind="member_down"}': positive,
        'corro_db_buffered_changes_v2_total{peer_state="Down"}': 4})


def test_subscribers(workspace: Workspace) -> None:
    """A listener that takes nothing is seen, and what it follows is not told."""
    agent = Scraped(workspace, "lone").start()
    with socket.socket() as listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        listener.connect(("127.0.0.1", agent.api_port))
        listener.sendall(request("/v1/subscriptions", "SELECT id, payload FROM rows WHERE node <> 'a secret'"))
        agent.tells({"patina_subscriptions": 1, "patina_subscription_listeners": 1, "patina_subscription_stalled_seconds": 0})
        keys = iter(range(0, 10_000, 10))

        def is_behind() -> bool:
            key = next(keys)
            agent.client().execute(fill(key, key + 9, size=100_000))
            return scrape(agent.port).values["patina_subscription_backlog"] >= 10

        wait_until(is_behind, PATIENCE, "the listener falls behind")
        found = agent.tells({
            "patina_subscription_stalled_seconds": positive, "patina_subscription_cost_seconds_total": positive,
            'patina_memory_bytes{budget="results"}': lambda size: size > 1_000_000})
        check("secret" not in found.text and "SELECT" not in found.text, "a scrape has SQL in it")
    agent.tells({"patina_subscription_listeners": 0, "patina_subscription_backlog": 0, "patina_subscription_stalled_seconds": 0})


def test_door(workspace: Workspace) -> None:
    """Who may scrape, what is told without a token, what else is sent to the port, and a port that is taken."""
    def status(port: int, method: str = "GET", path: str = "/metrics", body: bytes | None = None, **headers: str) -> int:
        with contextlib.closing(Client(port)) as client:
            client.connection.request(method, path, body, headers)
            return client.connection.getresponse().status

    guarded = Scraped(workspace, "guarded").change("[api]", '[api]\nauthorization.bearer-token = "sesame"').start()
    check("table" not in " ".join(scrape(guarded.port).values).replace("growing_table", ""), "tables are told to everybody")
    check("per-table metrics are disabled" in guarded.log_text(), "the log does not say why")
    requests = [("GET", "/"), ("HEAD", "/health"), ("POST", "/")]
    check_equal([status(guarded.port, *each) for each in requests], [200, 200, 405], f"statuses of {requests}")
    check_equal(status(guarded.port, body=b"x"), 413, "status with a body")
    check_equal(status(guarded.port, host="stranger.example"), 421, "status under another name")
    with concurrent.futures.ThreadPoolExecutor(100) as crowd:
        statuses = set(crowd.map(status, [guarded.port] * 200))
    check({200} <= statuses <= {200, 503}, f"statuses of a crowd: {statuses}")
    check_equal(guarded.terminate()[0], 0, "exit code")

    guarded.change("[telemetry.prometheus]", '[telemetry.prometheus]\ntoken = "other"').start()
    tokens = ["", "Bearer sesame", "Bearer othe", "Bearer others", "Basic other", "Bearer other"]
    check_equal([status(guarded.port, authorization=token) for token in tokens], [401] * 5 + [200], "statuses by token")
    text = run(["curl", "-fsS", "-H", "authorization: Bearer other", f"http://127.0.0.1:{guarded.port}/metrics"]).stdout
    check('patina_table_changes_total{table="rows"} 0' in text, "tables are not told to who has the token")

    late = Scraped(workspace, "late")
    with socket.create_server(("127.0.0.1", late.port)):
        late.start()
    late.client().execute(fill(1, 1))
    problems = late.client().request("GET", "/v1/status").json["problems"]
    words = f"cannot listen on 127.0.0.1:{late.port} (telemetry.prometheus.bind_addr)"
    check(words in late.log_text() and any(words in problem for problem in problems), f"{problems}\n{late.log_end()}")


def test_connections_give_way(workspace: Workspace) -> None:
    """With 64 descriptors, connections to the port that say nothing, or half a request, keep out neither queries nor scrapes."""
    agent = Scraped(workspace, "small")
    agent.prefix = ["prlimit", "--nofile=64:64"]
    agent.start()
    with contextlib.ExitStack() as held:
        for words in [b"GET /met"] * 20 + [b"", b"GET /met"] * 5:
            connection = held.enter_context(socket.create_connection(("127.0.0.1", agent.port)))
            with contextlib.suppress(OSError):
                connection.sendall(words)
        # It is accepted behind all of them.
        check(scrape(agent.port).values["process_open_fds"] > 0, "a scrape is answered")
        check_equal(agent.client().scalar("SELECT count(*) FROM rows"), 0, "a query")

        def is_closed() -> bool:
            held.enter_context(socket.create_connection(("127.0.0.1", agent.api_port)))
            return bool(select.select([connection], [], [], 0)[0])

        # Sooner than the minute that half a request may take.
        wait_until(is_closed, 30, "the last of them gives way to clients of the API")


@needs_root
def test_example_of_corrosion(workspace: Workspace) -> None:
    """With Corrosion's example configuration, under its name, the port answers what its test drivers look for."""
    with installed(workspace, 1) as (host,):
        host.write("/etc/corrosion/config.toml", EXAMPLE)
        host.write("/etc/corrosion/schemas/tables.sql", SCHEMA)
        host.shell("ln -s patina /usr/local/bin/corrosion; mkdir /var/lib/corrosion")
        agent = host.daemon("sh", "-c", "cd /var/lib/corrosion; exec corrosion agent")
        wait_until(lambda: host.run("curl", "-fs", "127.0.0.1:9090/metrics", expect=None).stdout, PATIENCE, "the port answers")
        # A shell compares whole numbers only, and one line of them.
        host.shell("""
            queue=$(curl -s 127.0.0.1:9090/metrics | awk '/^corro_agent_changes_in_queue/ { print $2 }')
            test "$queue" -le 20000 && curl -s 127.0.0.1:9090/metrics | grep -x 'corro_gossip_members 0'""")
        check_equal(agent.stop(), 0, "exit code")
        check("no effect" not in host.logs(), host.logs())
