"""Corrosion's own test drivers: a fourth host has the files of all three, and their admin sockets by way of TCP.

Left out: the PostgreSQL port, the move to cr-sqlite 0.18, and the look into Corrosion's own file of each subscription, in whose
place the rows that a subscriber has are compared with the table.
"""

import json
import random
import re

from harness import Failure, check, check_equal
from namespaces import PATIENCE, Daemon, Host
from play import ARCHIVE, RELEASES, Play, becomes, check_gone, toml, within
from wire import API, Subscription

SCHEMA = """
CREATE TABLE testsbool (id INTEGER NOT NULL PRIMARY KEY, b boolean NOT NULL DEFAULT false);
CREATE TABLE teams (id INTEGER NOT NULL PRIMARY KEY, name TEXT NOT NULL default '') WITHOUT ROWID;
CREATE TABLE consul_services (
    node TEXT NOT NULL, id TEXT NOT NULL, name TEXT NOT NULL DEFAULT '', tags TEXT NOT NULL DEFAULT '[]', meta TEXT NOT NULL DEFAULT '{}',
    port INTEGER NOT NULL DEFAULT 0, address TEXT NOT NULL DEFAULT '', updated_at INTEGER NOT NULL DEFAULT 0, source TEXT,
    team_id INTEGER AS (CAST(JSON_EXTRACT(meta, '$.team_id') AS INTEGER)), PRIMARY KEY (node, id)) WITHOUT ROWID;
CREATE TABLE consul_checks (
    node TEXT NOT NULL, id TEXT NOT NULL, service_id TEXT NOT NULL DEFAULT '', service_name TEXT NOT NULL DEFAULT '',
    name TEXT NOT NULL DEFAULT '', status TEXT NOT NULL DEFAULT '', output TEXT NOT NULL DEFAULT '', updated_at INTEGER NOT NULL DEFAULT 0,
    source TEXT, PRIMARY KEY (node, id)) WITHOUT ROWID;
"""
TABLES = ("testsbool", "teams", "consul_services", "consul_checks")
COMMON = {
    "db.schema_paths": ["/etc/corrosion/schemas"], "gossip.plaintext": True, "gossip.max_mtu": 1372, "gossip.disable_gso": True,
    "telemetry.prometheus.addr": "0.0.0.0:9090", "log.colors": False}
# What a Consul agent answers.
CONSUL = {
    "services": {"web": {"ID": "web", "Service": "web", "Tags": [], "Meta": {"team_id": "7"}, "Port": 80, "Address": ""}},
    "checks": {"up": {"CheckID": "up", "Name": "up", "Status": "passing", "Output": "", "ServiceID": "web", "ServiceName": "web"}}}
# The drivers try for 20 and for 50 minutes; who waits for a test does not.
SETTLING_SECONDS = 120


def install(host: Host, nodes: list[Host]) -> None:
    names = "".join(f"{node.address} corrosion{node.number}\\n" for node in nodes)
    host.shell(f"curl -fsSL {RELEASES}/{ARCHIVE} | tar -xz -C /usr/local/bin; printf '{names}' >>/etc/hosts")


class Node:
    """A container in which supervisord runs the agent, and `consul sync` beside a Consul."""

    def __init__(self, host: Host, nodes: list[Host]) -> None:
        self.host = host
        install(host, nodes)
        host.write("/etc/corrosion/schemas/tests.sql", SCHEMA)
        host.write("/etc/corrosion/config.toml", toml(COMMON | {
            "db.path": "/var/lib/corrosion/state.db", "api.addr": "[::]:8080", "admin.path": "/app/admin.sock",
            "consul.client.address": "localhost:8500", "perf.wal_threshold_mb": 50}))
        for name, answer in CONSUL.items():
            host.write(f"/app/consul/v1/agent/{name}", json.dumps(answer))
        lines = f'addr = "{host.address}:8787"\\npg.addr = "{host.address}:5470"\\nbootstrap = ["corrosion1:8787"]'
        host.shell(f"""
            sed -i 's/^\\[gossip\\]/&\\n{lines}/' /etc/corrosion/config.toml
            mkdir -p /.shared/{host.number}/backups /var/lib/corrosion; mount --bind /.shared/{host.number} /var/lib/corrosion""")
        host.daemon("socat", "TCP-LISTEN:6644,reuseaddr,fork", "UNIX-CONNECT:/app/admin.sock")
        host.daemon("sh", "-c", "exec python3 -m http.server --bind 127.0.0.1 --directory /app/consul 8500 >/dev/null 2>&1")
        self.agent = host.daemon("corrosion", "agent")
        self.copier = self.start_copier()

    def start_copier(self) -> Daemon:
        return self.host.daemon("corrosion", "consul", "sync")

    def supervise(self) -> None:
        """`consul sync` may fail before the agent has made the database, and is started again."""
        if self.copier.exit_code is not None:
            self.copier = self.start_copier()


class Driver:
    def __init__(self, host: Host, nodes: list[Host]) -> None:
        self.host = host
        self.numbers = [node.number for node in nodes]
        install(host, nodes)
        for node in nodes:
            number = node.number
            host.write(f"/tmp/corrosion{number}.toml", toml(COMMON | {
                "db.path": f"/var/lib/corrosion{number}/state.db", "gossip.addr": "[::]:8787", "api.addr": f"{node.address}:8080",
                "admin.path": f"/tmp/corrosion{number}_admin.sock"}))
            host.shell(f"mkdir /var/lib/corrosion{number}; mount --bind /.shared/{number} /var/lib/corrosion{number}")
            host.daemon("socat", f"UNIX-LISTEN:/tmp/corrosion{number}_admin.sock,fork", f"TCP:corrosion{number}:6644")

    def corrosion(self, number: int, *arguments: str, expect: int | None = 0, mixed: bool = False) -> str:
        return self.host.run("corrosion", "-c", f"/tmp/corrosion{number}.toml", *arguments, expect=expect, mixed=mixed).stdout

    def write(self, number: int, sql: str) -> None:
        status, text = API(self.host, f"corrosion{number}:8080").request("/v1/transactions", [sql])
        check(status == 200, f"{sql}: {status} {text}")

    def check_bookkeeping(self) -> None:
        heads = {}
        for number in self.numbers:
            state = json.loads("\n".join(self.corrosion(number, "sync", "generate").strip().split("\n")[1:]))
            needed = sum(gap["end"] - gap["start"] + 1 for gaps in state["need"].values() for gap in gaps)
            check_equal(needed + sum(map(len, state["partial_need"].values())), 0, f"versions that node {number} lacks")
            heads[state["actor_id"]] = state["heads"]
        first, *others = heads.values()
        check(first and len(others) == 2 and all(first.items() <= other.items() for other in others), f"heads: {heads}")

    def check_consistency(self, number: int) -> None:
        self.corrosion(number, "query", "SELECT 1;")
        text = self.corrosion(number, "sync", "check-bookie-consistency", expect=None, mixed=True)
        check(re.search(r'"ok":\s*true', text), f"node {number}: {text[:1000]}")

    def check_metrics(self) -> None:
        for number in self.numbers:
            lines = self.host.run("curl", "-s", f"http://corrosion{number}:9090/metrics").stdout.splitlines()
            queue = [line.split()[1] for line in lines if line.startswith("corro_agent_changes_in_queue")]
            check(len(queue) == 1 and queue[0].isdigit() and int(queue[0]) <= 20_000, f"the queue of node {number}: {queue}")
            check(f"corro_gossip_members {len(self.numbers) - 1}" in lines, f"node {number} does not tell of the other members")

    def check_files(self) -> None:
        for number in self.numbers[1:]:
            for table in TABLES:
                files = (f"/var/lib/corrosion{n}/state.db" for n in (1, number))
                words = self.host.run("sqldiff", "--summary", "--table", table, *files).stdout.split()
                check_equal(words[1:6:2], ["0", "0", "0"], f"changes, inserts and deletes in {table} between nodes 1 and {number}")


def drivers(play: Play) -> None:
    def check_all(when: str) -> None:
        with play.look(f"{when}: the files are equal"):
            within(SETTLING_SECONDS, driver.check_files, pause=1)
        with play.look(f"{when}: nobody needs a version, and the heads are equal"):
            within(SETTLING_SECONDS, driver.check_bookkeeping, pause=1)
        with play.look(f"{when}: the metrics tell of a short queue, and of members"):
            within(SETTLING_SECONDS, driver.check_metrics, pause=1)
        with play.look(f"{when}: the bookkeeping is consistent"):
            for number in driver.numbers:
                within(60, lambda number=number: driver.check_consistency(number), pause=10)

    with play.step("the containers start"):
        nodes = [Node(host, play.hosts) for host in play.hosts]
        driver = Driver(play.network.add(), play.hosts)
        for number in driver.numbers:
            within(PATIENCE, lambda number=number: driver.corrosion(number, "query", "SELECT 1;"))
    with play.look("Consul's services are copied"):
        def teams() -> str:
            for node in nodes:
                node.supervise()
            return driver.corrosion(1, "query", "SELECT node, team_id FROM consul_services ORDER BY node")

        becomes(teams, "host-1|7\nhost-2|7\nhost-3|7\n", "services")
    with play.step("large transactions are written everywhere"):
        followed = Subscription(API(driver.host, "corrosion1:8080"), "SELECT id, name FROM teams")
        for index, count in enumerate([play.rows, *(max(1, play.rows * share // 100) for share in range(10, 0, -1))]):
            number = random.choice(driver.numbers)
            driver.write(number, f"""INSERT INTO testsbool (id)
                WITH RECURSIVE cte(id) AS (SELECT random() UNION ALL SELECT random() FROM cte LIMIT {count}) SELECT id FROM cte;""")
            driver.write(number, f"INSERT INTO teams (id, name) VALUES ({index}, 'of {number}')")
    check_all("after the writes")
    with play.look("a subscriber has what the table has"):
        table = sorted(driver.corrosion(1, "query", "SELECT id, name FROM teams").splitlines())
        followed.follow(lambda rows: sorted(f"{key}|{name}" for key, name in rows) == table)
    with play.step("the backup of one node is restored at another"):
        driver.corrosion(1, "backup", "/var/lib/corrosion2/backups/state.db")
        driver.write(2, "INSERT INTO teams (id, name) VALUES (100, 'behind the backup')")
        node = nodes[1]
        check_equal(node.agent.stop(), 0, "exit code of the agent")
        try:
            node.host.run("corrosion", "restore", "/var/lib/corrosion/backups/state.db")
        finally:
            node.agent = node.host.daemon("corrosion", "agent")
        check_equal(node.copier.stop(), 0, "exit code of `consul sync`")
        node.copier = node.start_copier()
        within(PATIENCE, lambda: driver.write(2, "INSERT OR REPLACE INTO teams (id, name) VALUES (101, 'after the restore')"))
    check_all("after the restore")
    with play.step("the containers stop"):
        for node in nodes:
            for name, daemon in (("`consul sync`", node.copier), ("the agent", node.agent)):
                if (code := daemon.stop()) != 0:
                    raise Failure(f"{name} at {node.host.name} has ended with {code}")
            node.host.shell("rm -r /etc/corrosion /app /usr/local/bin/corrosion")
            check_gone(node.host)
