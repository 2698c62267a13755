"""Jiji, up to 0.4.8: everything by shell commands over SSH, and one subscription for its DNS server."""

import json

from harness import check, check_equal
from namespaces import Host
from play import ARCHIVE, RELEASES, Play, becomes, check_gone, demand, toml, unit, within
from wire import API

FOLDER = "/opt/jiji/corrosion"
UNIT = "/etc/systemd/system/jiji-corrosion.service"
SCHEMA = """-- Comments stand between the statements, also some that look like SQL:
-- SELECT crsql_as_crr('services');
CREATE TABLE IF NOT EXISTS services (name TEXT NOT NULL PRIMARY KEY, project TEXT NOT NULL DEFAULT '');
CREATE TABLE IF NOT EXISTS containers (
    id TEXT NOT NULL PRIMARY KEY, service TEXT NOT NULL DEFAULT '', ip TEXT NOT NULL DEFAULT '', instance_id TEXT DEFAULT NULL,
    health_status TEXT DEFAULT 'healthy', health_port INTEGER DEFAULT NULL);
CREATE INDEX IF NOT EXISTS containers_service ON containers(service);
"""
FOLLOWED = "SELECT c.id, c.ip, s.project FROM containers c JOIN services s ON s.name = c.service WHERE c.health_status = 'healthy'"


def query(host: Host, sql: str) -> list[list[str | None]]:
    lines = host.run(f"{FOLDER}/corrosion", "query", "--config", f"{FOLDER}/config.toml", sql).stdout.strip().split("\n")
    return [[cell or None for cell in line.split("|")] for line in lines if line]


def execute(host: Host, sql: str) -> int:
    options = ["-sf", "-X", "POST", "-H", "Content-Type: application/json", "-d", json.dumps([sql])]
    return json.loads(host.run("curl", *options, "http://127.0.0.1:31220/v1/transactions").stdout)["results"][0]["rows_affected"]


def wait_until_ready(host: Host) -> None:
    def answers() -> None:
        status = host.run("curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", "http://127.0.0.1:31220/health").stdout
        check(status in ("200", "404"), f"/health is answered with {status}")

    within(10, answers)
    becomes(lambda: query(host, "SELECT 1 as ready"), [["1"]], "the answer", 300)


def jiji(play: Play) -> None:
    first, second, third = play.hosts
    for host in play.hosts:
        with play.step(f"{host.name} is set up"):
            host.shell(f"""
                mkdir -p {FOLDER}; cd {FOLDER}; curl -fsSL {RELEASES}/{ARCHIVE} -o corrosion.tar.gz
                tar -xzf corrosion.tar.gz; rm corrosion.tar.gz; chmod +x corrosion""")
            host.write(f"{FOLDER}/config.toml", toml({
                "db.path": f"{FOLDER}/state.db", "db.schema_paths": [f"{FOLDER}/schemas"], "gossip.addr": f"[{host.address6}]:31280",
                "gossip.bootstrap": [f"[{other.address6}]:31280" for other in play.others(host)], "gossip.plaintext": True,
                "api.addr": "127.0.0.1:31220", "admin.path": "/var/run/jiji/corrosion-admin.sock"}))
            host.write(f"{FOLDER}/schemas/jiji.sql", SCHEMA)
            host.write(UNIT, unit(
                Type="simple", ExecStart=f"{FOLDER}/corrosion agent --config {FOLDER}/config.toml", Restart="always", RestartSec="5"))
            host.shell("systemctl daemon-reload; systemctl enable --now jiji-corrosion")
            wait_until_ready(host)
    with play.look("no column is missing"):
        found = query(first, "SELECT COUNT(*) FROM pragma_table_info('containers') WHERE name = 'health_status';")
        check_equal(found, [["1"]], "columns of that name")
    with play.step("containers are registered, and listed elsewhere"):
        check_equal(execute(first, "INSERT OR REPLACE INTO services (name, project) VALUES ('web', 'shop');"), 1, "rows changed")
        execute(first, "INSERT OR REPLACE INTO containers (id, service, ip, instance_id) VALUES ('c1', 'web', '10.210.1.2', NULL);")
        becomes(lambda: query(third, "SELECT id, ip, instance_id FROM containers;"), [["c1", "10.210.1.2", None]], "containers")
    with play.look("the DNS server follows them"):
        stream = API(third, "127.0.0.1:31220").stream("/v1/subscriptions", {"id": "jiji-dns", "query": FOLLOWED})
        check_equal(stream.status, 200, "status of the subscription")
        records: dict[str, str] = {}

        def follow(wanted: dict[str, str]) -> None:
            while records != wanted:
                event = stream.event()
                demand(event and "error" not in event, f"the subscription ends with {event}")
                if "change" in event and event["change"][0] == "delete":
                    del records[event["change"][2][0]]
                elif cells := event["row"][1] if "row" in event else event["change"][2] if "change" in event else None:
                    records[cells[0]] = cells[1]

        follow({"c1": "10.210.1.2"})
        execute(second, "INSERT OR REPLACE INTO containers (id, service, ip) VALUES ('c2', 'web', '10.210.2.2');")
        follow({"c1": "10.210.1.2", "c2": "10.210.2.2"})
        execute(first, "UPDATE containers SET health_status = 'unhealthy' WHERE id = 'c1';")
        follow({"c2": "10.210.2.2"})
        execute(second, "DELETE FROM containers WHERE id = 'c2';")
        follow({})
    with play.step("the daemon finds the agent stopped, and the socket's folder gone as after a boot"):
        second.shell("systemctl stop jiji-corrosion; rm -r /var/run/jiji")
        second.shell("systemctl is-active --quiet jiji-corrosion || systemctl restart jiji-corrosion")
        wait_until_ready(second)
        becomes(lambda: query(second, "SELECT name FROM services;"), [["web"]], "services")
    with play.step("it is removed"):
        for host in play.hosts:
            host.shell(f"systemctl stop jiji-corrosion; systemctl disable jiji-corrosion; rm -r {UNIT} {FOLDER}")
            check_gone(host)
