"""Two hosts share a name for a while, as when a replacement starts before the old host stops."""

import json

from support import CatalogAgent, Client, Workspace, check_equal, wait_until

# Far less than the ten minutes for which a namesake may come back.
PATIENCE = 60


def test_survivor(workspace: Workspace) -> None:
    """Both report the problem. Once one has gone, the name has the other's instances and results only."""
    new = CatalogAgent(workspace, "new", lines='host_name = "twin"').start()
    old = CatalogAgent(workspace, "old", [new], lines='host_name = "twin"').start()

    def register(agent: CatalogAgent, name: str, port: int, status: str) -> None:
        body = json.dumps({"Name": name, "Port": port, "Check": {"TTL": "1h", "Status": status}})
        check_equal(Client(agent.consul_port).request("PUT", "/v1/agent/service/register", body).status, 200, "the registration")

    def is_reported(agent: CatalogAgent) -> bool:
        return "is also named twin" in " ".join(agent.cli("status", expect=None).stdout.split())

    def served(name: str) -> list[int] | None:
        answer = Client(new.consul_port).request("GET", f"/v1/health/service/{name}?passing")
        return [each["Service"]["Port"] for each in answer.json] if answer.status == 200 else None

    register(new, "web", 1, "passing")
    register(old, "db", 2, "passing")
    wait_until(lambda: is_reported(new) and is_reported(old), PATIENCE, "both hosts report the problem")
    register(old, "web", 3, "critical")
    wait_until(lambda: (served("web"), served("db")) == ([], [2]), PATIENCE, "the old host's rows arrive")
    check_equal(Client(old.consul_port).request("PUT", "/v1/agent/maintenance?enable=true").status, 200, "the old host's drain")
    wait_until(lambda: served("db") == [], PATIENCE, "the drain arrives")
    old.kill()
    wait_until(lambda: (served("web"), served("db")) == ([1], []), PATIENCE, "the survivor repairs the rows")
    wait_until(lambda: not is_reported(new), PATIENCE, "the problem ends")


def test_rebuilt_host(workspace: Workspace) -> None:
    """A host that is rebuilt on an empty disk does not inherit its predecessor's drain, but keeps its own across a restart."""
    peer = CatalogAgent(workspace, "peer", lines='host_name = "peer"').start()

    def put(agent: CatalogAgent, path: str, body: str | None = None) -> None:
        check_equal(Client(agent.consul_port).request("PUT", f"/v1/agent/{path}", body).status, 200, path)

    def served() -> list[int] | None:
        answer = Client(peer.consul_port).request("GET", "/v1/health/service/web?passing")
        return [each["Service"]["Port"] for each in answer.json] if answer.status == 200 else None

    for port in (1, 2):
        host = CatalogAgent(workspace, f"host{port}", [peer], lines='host_name = "twin"').start()
        put(host, "service/register", json.dumps({"Name": "web", "Port": port}))
        wait_until(lambda port=port: served() == [port], PATIENCE, f"instance {port} is served")
        put(host, "maintenance?enable=true")
        wait_until(lambda: served() == [], PATIENCE, "the drain arrives")
        host.terminate()
    host.start()
    wait_until(lambda: host.client().request("GET", "/v1/ready").status == 200, PATIENCE, "the host is ready")
    check_equal(host.client().scalar("SELECT count(*) FROM consul_checks WHERE id = '_node_maintenance'"), 1, "its own drain")
