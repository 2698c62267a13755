"""Coolify 5: Sentinel, its agent on every host, and coold, which came before it."""

import hashlib
import ipaddress
import json
import time

from harness import Failure, check, check_equal
from namespaces import PATIENCE, Host
from play import ARCHIVE, RELEASES, Play, Value, becomes, check_gone, demand, documents, toml, unit, within
from wire import API

PROGRAM = "/usr/local/bin/corrosion"
CONFIG = "/etc/corrosion/config.toml"
UNIT = "/etc/systemd/system/corrosion.service"
CLUSTER = max(1, int.from_bytes(hashlib.sha256(b"production").digest()[:2], "big"))

ENDPOINTS = """CREATE TABLE IF NOT EXISTS workload_endpoints (
    workload_id TEXT NOT NULL, namespace TEXT NOT NULL, owner_node_ip TEXT NOT NULL, container_ip TEXT NOT NULL,
    state TEXT NOT NULL DEFAULT '', health TEXT NOT NULL DEFAULT '',
    updated_at INTEGER NOT NULL DEFAULT 0, expires_at INTEGER NOT NULL DEFAULT 0,
    PRIMARY KEY (namespace, workload_id, owner_node_ip, container_ip));
"""
# The columns of these two are those that Sentinel's queries name.
INGRESS = """CREATE TABLE IF NOT EXISTS ingress_routes (
    host TEXT NOT NULL PRIMARY KEY, workload_id TEXT NOT NULL DEFAULT '', port INTEGER NOT NULL DEFAULT 0,
    revision INTEGER NOT NULL DEFAULT 0);
CREATE TABLE IF NOT EXISTS workload_names (
    namespace TEXT NOT NULL, name TEXT NOT NULL, workload_id TEXT NOT NULL DEFAULT '', revision INTEGER NOT NULL DEFAULT 0,
    PRIMARY KEY (namespace, name));
"""
UPSERT = """INSERT INTO workload_endpoints (workload_id, namespace, owner_node_ip, container_ip, state, health, updated_at, expires_at)
    VALUES (?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT (namespace, workload_id, owner_node_ip, container_ip) DO UPDATE SET
    state = excluded.state, health = excluded.health, updated_at = excluded.updated_at, expires_at = excluded.expires_at"""
FORWARD = """SELECT container_ip AS address FROM workload_endpoints WHERE workload_id = ?1 AND namespace = ?2 AND expires_at > unixepoch()
    UNION SELECT e.container_ip FROM workload_names n JOIN workload_endpoints e USING (namespace, workload_id)
    WHERE n.name = ?1 AND n.namespace = ?2 AND n.revision = (SELECT MAX(revision) FROM workload_names) ORDER BY address"""
REVERSE = "SELECT workload_id || '.' || namespace AS name FROM workload_endpoints WHERE container_ip = ? ORDER BY name"


def configure(play: Play, host: Host, keys: dict[str, object]) -> None:
    common = {
        "db.path": "/var/lib/corrosion/corrosion.db", "db.schema_paths": ["/etc/corrosion/schemas"], "gossip.addr": f"{host.address}:8787",
        "gossip.bootstrap": [f"{other.address}:8787" for other in play.others(host)], "gossip.plaintext": True}
    host.write(CONFIG, toml(common | keys))


def post(host: Host, path: str, body: Value) -> str:
    options = ["--fail-with-body", "--silent", "--show-error", "--connect-timeout", "5", "--max-time", "20"]
    options += ["--header", "Content-Type: application/json", "--data-binary", "@-"]
    return host.run("curl", *options, f"http://{host.address}:8080{path}", text=json.dumps(body)).stdout


def rows(host: Host, sql: str) -> list[list[Value]]:
    events = documents(post(host, "/v1/queries", sql))
    demand(not any("error" in event for event in events), f"{sql}: {events}")
    demand(any("eoq" in event for event in events), f"the answer to {sql} is cut")
    return [event["row"][1] for event in events if "row" in event]


def join(play: Play, host: Host) -> None:
    configure(play, host, {"api.addr": f"{host.address}:8080", "admin.path": "/run/corrosion/admin.sock"})
    for name, text in (("owner", host.address), ("node-name", host.name), ("cluster-id", CLUSTER), ("peer-count", 2)):
        host.write(f"/etc/corrosion/coolify-{name}", f"{text}\n")
    host.write(UNIT, unit(
        ExecStart=f"{PROGRAM} agent --config {CONFIG}", User="corrosion", NoNewPrivileges="true", PrivateTmp="true", ProtectSystem="strict",
        ProtectHome="true", StateDirectory="corrosion", RuntimeDirectory="corrosion", Restart="always", RestartSec="5s"))
    host.shell(f"""
        cd $(mktemp -d); curl -fsSL --retry 3 --max-time 120 -o corrosion.tar.gz {RELEASES}/{ARCHIVE}; tar -xzf corrosion.tar.gz
        install -m 0755 corrosion {PROGRAM}; echo v1.0.0 >{PROGRAM}.version; rm -r "$PWD"
        useradd --system --home /var/lib/corrosion --shell /usr/sbin/nologin corrosion
        useradd --system --no-create-home --shell /usr/sbin/nologin coolify-dns""", seconds=180)
    host.write("/etc/corrosion/schemas/coolify.sql", ENDPOINTS)
    host.shell("systemctl daemon-reload; systemctl restart corrosion.service; systemctl is-active --quiet corrosion.service")
    for _ in range(20):
        if (done := host.run(PROGRAM, "cluster", "set-id", "--config", CONFIG, str(CLUSTER), expect=None)).returncode == 0:
            break
        time.sleep(0.25)
    else:
        raise Failure(f"`cluster set-id` has failed 20 times, last with {done.returncode}: {done.stderr}")
    host.shell("systemctl restart corrosion.service; systemctl enable corrosion.service; systemctl is-active --quiet corrosion.service")


def peers(host: Host) -> int:
    """How many Sentinel counts as alive in its cluster."""
    text = host.run(PROGRAM, "cluster", "membership-states", "--config", CONFIG).stdout
    try:
        return sum(value["state"] == "Alive" and value["id"]["cluster_id"] == CLUSTER for value in documents(text))
    except ValueError:
        return min(text.count('"state": "Alive"'), text.count(f'"cluster_id": {CLUSTER}'))


def endpoints(host: Host) -> int:
    text = host.run(PROGRAM, "query", "--config", CONFIG, "SELECT COUNT(*) FROM workload_endpoints WHERE expires_at > unixepoch()").stdout
    demand(text.strip().isdigit(), f"Sentinel takes {text!r} for no endpoints")
    return int(text)


def publish(host: Host, count: int, now: int) -> None:
    """The host's workloads, of which the first is `web`; those that it had besides go."""
    statements = [
        [UPSERT, [f"job-{n}" if n else "web", "default", host.address, f"172.{16 + host.number}.{n // 256}.{n % 256}", "running", "healthy",
                  now, now + 3600]] for n in range(count)]
    statements.append(["DELETE FROM workload_endpoints WHERE owner_node_ip = ? AND updated_at < ?", [host.address, now]])
    post(host, "/v1/transactions", statements)


def ask_dns(host: Host, sql: str, *parameters: str) -> list[str]:
    options = [word for parameter in parameters for word in ("--param", parameter)]
    return host.run(PROGRAM, "query", "--config", CONFIG, *options, sql, user="coolify-dns", seconds=2).stdout.splitlines()


def leave(hosts: list[Host]) -> None:
    for host in hosts:
        post(host, "/v1/transactions", [["DELETE FROM workload_endpoints WHERE owner_node_ip = ?", [host.address]]])
    time.sleep(2)
    for host in hosts:
        host.shell(f"systemctl disable --now corrosion.service; rm -r /etc/corrosion {UNIT} /var/lib/corrosion")
        check_gone(host, PROGRAM)


def sentinel(play: Play) -> None:
    first, second, third = play.hosts
    now = int(time.time())
    with play.step("the first host joins"):
        join(play, first)
    with play.look("alone it has no peers"):
        check_equal(within(PATIENCE, lambda: peers(first)), 0, "peers")
    for host in (second, third):
        with play.step(f"{host.name} joins"):
            join(play, host)
    with play.step("every host has joined"):
        for host in play.hosts:
            becomes(lambda host=host: peers(host), 2, f"peers of {host.name}")
    with play.step("endpoints are published, and counted everywhere"):
        for host, count in zip(play.hosts, (play.rows, 2, 2), strict=True):
            publish(host, count, now)
        for host in play.hosts:
            becomes(lambda host=host: endpoints(host), play.rows + 4, f"endpoints at {host.name}")
    with play.step("workloads end"):
        publish(first, 1, now + 15)
        becomes(lambda: endpoints(third), 5, "endpoints")
    with play.step("the schema changes"):
        for host in play.hosts:
            host.write("/etc/corrosion/schemas/coolify.sql", ENDPOINTS + INGRESS)
            host.run(PROGRAM, "reload", "--config", CONFIG)
            within(15, lambda host=host: post(host, "/v1/queries", "SELECT COUNT(*) FROM ingress_routes"), pause=0.5)
    with play.step("routes of the newest revision are read"):
        post(first, "/v1/transactions", [
            ["INSERT INTO ingress_routes VALUES (?, ?, ?, ?), (?, ?, ?, ?)", ["old.example", "web", 80, 1, "shop.example", "web", 80, 2]],
            ["INSERT INTO workload_names VALUES (?, ?, ?, ?)", ["default", "shop", "web", 2]]])
        newest = "SELECT host, port FROM ingress_routes WHERE revision = (SELECT MAX(revision) FROM ingress_routes) ORDER BY host"
        becomes(lambda: rows(third, newest), [["shop.example", 80]], "routes")
    with play.look("DNS is answered"):
        for name in ("web", "shop"):
            addresses = [str(ipaddress.IPv4Address(line)) for line in ask_dns(third, FORWARD, name, "default")]
            check_equal(addresses, ["172.17.0.0", "172.18.0.0", "172.19.0.0"], f"addresses of {name}")
        check_equal(ask_dns(third, FORWARD, "nobody", "default"), [], "addresses of nobody")
        check_equal(ask_dns(third, REVERSE, "172.18.0.1"), ["job-1.default"], "names of an address")
    with play.look("Coolify lists the endpoints"):
        sql = """SELECT workload_id, namespace, owner_node_ip, container_ip, state, health, updated_at, expires_at FROM workload_endpoints
            ORDER BY namespace, workload_id"""
        lines = [line.split("|") for line in third.run(PROGRAM, "query", "--config", CONFIG, sql, seconds=30).stdout.splitlines()]
        kept = [parts[0] for parts in lines if len(parts) == 8 and parts[6].isdigit() and parts[7].isdigit()]
        check_equal(kept, ["job-1", "job-1", "web", "web", "web"], "workloads")
    with play.step("a host boots, and gets its address late"):
        second.shell(f"systemctl stop corrosion.service; ip address del {second.address}/24 dev eth0; systemctl start corrosion.service")
        publish(third, 3, now + 15)
        second.shell(f"ip address add {second.address}/24 dev eth0; systemctl reset-failed corrosion.service")
        second.shell("systemctl restart corrosion.service")
        becomes(lambda: (peers(second), endpoints(second)), (2, 6), "peers and endpoints")
    with play.step("a host leaves"):
        leave([third])
        becomes(lambda: endpoints(first), 3, "endpoints")
    with play.step("the others leave"):
        leave([first, second])


SERVICES = """CREATE TABLE service_endpoints (
    container_id TEXT NOT NULL DEFAULT '' PRIMARY KEY, container_name TEXT NOT NULL DEFAULT '', host_mgmt_ip TEXT NOT NULL DEFAULT '',
    health TEXT NOT NULL DEFAULT 'unknown', updated_at INTEGER NOT NULL DEFAULT 0);
"""


def coold_rows(api: API, sql: str) -> list[list[Value]]:
    status, text = api.request("/v1/queries", sql)
    check(status == 200, f"{sql}: {status} {text}")
    found = []
    for line in text.splitlines():
        try:
            event = json.loads(line)
        except ValueError:
            continue
        if "row" in event:
            found.append(event["row"][1])
    return found


def coold(play: Play) -> None:
    apis = [API(host, "127.0.0.1:8080") for host in play.hosts]
    keys = {"api.addr": "127.0.0.1:8080", "admin.path": "/var/run/corrosion/admin.sock"}

    def write(api: API, sql: str, *parameters: Value) -> None:
        status, text = api.request("/v1/transactions", [[sql, parameters]])
        check(status == 200, f"{sql}: {status} {text}")

    def spread(health: str) -> None:
        upsert = """INSERT INTO service_endpoints VALUES (?, 'web', ?, ?, unixepoch())
            ON CONFLICT (container_id) DO UPDATE SET health = excluded.health, updated_at = excluded.updated_at"""
        for api in apis:
            within(PATIENCE, lambda api=api: write(api, upsert, f"c{api.host.number}", api.host.address, health))
        for api in apis:
            becomes(lambda api=api: coold_rows(api, "SELECT health FROM service_endpoints"), [[health]] * 3, f"rows at {api.host.name}")

    for host in play.hosts:
        with play.step(f"{host.name} is installed"):
            host.shell(f"""
                cd $(mktemp -d); curl -fsSL --retry 3 --max-time 120 -o corrosion.tar.gz {RELEASES}/{ARCHIVE}
                echo "$(curl -fsSL {RELEASES}/{ARCHIVE}.sha256 | cut -d ' ' -f 1)  corrosion.tar.gz" | sha256sum -c -
                tar -xzf corrosion.tar.gz; test -f corrosion
                install -m 0755 corrosion {PROGRAM}.tmp; mv {PROGRAM}.tmp {PROGRAM}; rm -r "$PWD" """, seconds=180)
            configure(play, host, keys)
            host.write("/etc/corrosion/schemas/coolify.sql", SERVICES)
            host.write(UNIT, unit(
                ExecStart=f"{PROGRAM} agent --config {CONFIG}", StateDirectory="corrosion", WorkingDirectory="/var/lib/corrosion",
                Restart="on-failure", RestartSec="2s"))
            host.shell("systemctl daemon-reload; systemctl enable --now corrosion")
    with play.step("containers are written and seen everywhere"):
        spread("starting")
    with play.look("the tables are looked at"):
        tables = coold_rows(apis[0], "SELECT name FROM sqlite_schema WHERE type = 'table'")
        check(["service_endpoints"] in tables, f"tables: {tables}")
        columns = [row[1] for row in coold_rows(apis[0], 'PRAGMA table_info("service_endpoints")')]
        check_equal(columns, ["container_id", "container_name", "host_mgmt_ip", "health", "updated_at"], "columns")
    with play.step("gossip gets one self-signed certificate for all"):
        play.hosts[0].shell("""cd /.shared
            openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=gossip -keyout gossip.key -out gossip.pem""")
        tls = {"cert_file": "/etc/corrosion/tls/gossip.pem", "key_file": "/etc/corrosion/tls/gossip.key", "insecure": True}
        for host in play.hosts:
            configure(play, host, keys | {"gossip.plaintext": False} | {f"gossip.tls.{key}": value for key, value in tls.items()})
            host.shell("install -D -m 600 -t /etc/corrosion/tls /.shared/gossip.*; systemctl restart corrosion")
        spread("healthy")
    with play.step("a container goes"):
        write(apis[0], "DELETE FROM service_endpoints WHERE container_id = ?", "c1")
        becomes(lambda: coold_rows(apis[2], "SELECT container_id FROM service_endpoints ORDER BY 1"), [["c2"], ["c3"]], "containers")
    with play.step("it is removed"):
        for host in play.hosts:
            host.shell(f"systemctl disable --now corrosion; rm -r /etc/corrosion {UNIT} /var/lib/corrosion {PROGRAM}")
            check_gone(host)
