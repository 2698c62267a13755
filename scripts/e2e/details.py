"""The catalogue keeps what was registered: weights, tagged addresses, node IDs and notes reach every host."""

import json

import recorded
from browser import Page
from registrars import put, register
from services import Finder
from support import Agent, Workspace, check, check_equal, free_ports, nightly, wait_until


def test_recorded_details(workspace: Workspace) -> None:
    """After the requests that a real Consul got, Patina gives its answers about weights, tagged addresses and node IDs."""
    agent = Finder(workspace, "hub").start().find()
    for request in recorded.SETUPS["fancy"]["requests"]:
        if request["path"] == "/v1/catalog/register" and "Kind" not in request["body"]["Service"]:
            check_equal(put(agent, "catalog/register", request["body"]), (200, "true"), f"{request}")
    found = {**recorded.play_http(agent.client(), agent.consul_port, "fancy"), **recorded.play_dns(agent.dns_port, "fancy")}
    for case in ("fancy-weights", "fancy-tagged-addresses", "fancy-escapes", "dns-fancy-weights"):
        check_equal(found.get(case), None, case)
    check_equal([entry["Service"]["ID"] for entry in agent.ask("health/connect/native")[0]], ["native"], "native Connect instances")
    check_equal(agent.ask("health/connect/db")[0], [], "other instances")
    check_equal(len({node["ID"] for node in agent.ask("catalog/nodes")[0]} - {""}), 5, "distinct node IDs")


def test_other_host(workspace: Workspace) -> None:
    """Another host sees the weights, notes and types at once, with indexes that change only with their object."""
    here = Finder(workspace, "here").start().find()
    there = Finder(workspace, "there", [here]).start().find()
    workspace.wait_for_members([here, there])
    wan = {"wan": {"Address": "198.51.100.5", "Port": 55}}
    register(here, {"Name": "api", "Port": 80, "Tags": ["a", "b"], "Weights": {"Passing": 10, "Warning": 2}, "TaggedAddresses": wan,
                    "Check": {"TTL": "1h", "Status": "passing", "Notes": "front page"}})
    wait_until(lambda: there.ask("catalog/service/api")[0], 10, "the service is there")
    check_equal(there.dig("api.service.consul", "SRV"), ["1 10 80 here.node.dc1.consul."], "the passing weight")
    check_equal(there.ask("catalog/service/api")[0][0]["ServiceTaggedAddresses"], wan, "tagged addresses")
    checks = there.ask("health/checks/api?filter=Type%20==%20ttl")[0]
    check_equal([each["Notes"] for each in checks], ["front page"], "notes")
    before = there.ask("health/service/api")[0]
    register(here, {"Name": "noisy", "Check": {"TTL": "1h"}})
    wait_until(lambda: [each["Type"] for each in there.ask("health/checks/noisy")[0]] == ["ttl"], 10, "another check is there")
    check_equal((there.ask("health/checks/api")[0], there.ask("health/service/api")[0]), (checks, before), "unchanged objects")
    put(here, "agent/check/warn/service:api")
    wait_until(lambda: there.dig("api.service.consul", "SRV") == ["1 2 80 here.node.dc1.consul."], 10, "the warning weight")
    check_equal(put(here, "agent/service/maintenance/api?enable=True&reason=new%20disk")[0], 200, "maintenance with Go's truth value")
    wait_until(lambda: ("maintenance", "new disk") in [(each["Type"], each["Notes"]) for each in there.ask("health/checks/api")[0]], 10,
               "the reason is in the notes")
    check_equal(there.ask("health/service/api?tag=a%00tag=b")[0], [], "a tag with NUL")
    check_equal(len(there.ask("health/service/api?tag=a&tag=b")[0]), 1, "two tags afterwards")
    check_equal(there.ask("agent/self")[0]["DebugConfig"]["DNSPort"], there.dns_port, "the DNS port")
    check("unknown table" not in there.log_text(), there.log_end())


def test_refused_changes(workspace: Workspace) -> None:
    """A change for another datacenter has no effect here, and an ID with a line break can be deregistered."""
    agent = Finder(workspace, "hub").start().find()
    check_equal(put(agent, "catalog/register", {"Node": "rds", "Address": "10.0.0.9", "Datacenter": "dc1"})[0], 200, "registered")
    for path, body in (("deregister", {"Datacenter": "dc9"}), ("register", {"Datacenter": "dc9"}), ("deregister?dc=dc9", {})):
        check_equal(put(agent, f"catalog/{path}", {"Node": "rds", "Address": "10.0.0.8", **body}), (500, "No path to datacenter"), path)
    check_equal(agent.ask("catalog/node/rds")[0]["Node"]["Address"], "10.0.0.9", "the local node")
    register(agent, {"Name": "web\n"})
    check_equal(put(agent, "agent/service/deregister/web%0A")[0], 200, "deregistered")
    check_equal(agent.ask("agent/services")[0], {}, "services")


def test_bridge(workspace: Workspace) -> None:
    """The sync brings weights and notes. A separate Patina cluster plays the Consul agent."""
    source = Finder(workspace, "source").start().find()
    definition = {"Name": "api", "Port": 80, "Address": "10.0.0.5", "Weights": {"Passing": 10, "Warning": 2},
                  "Check": {"TTL": "1h", "Notes": "front page"}}
    register(source, definition)
    register(source, {"Name": "plain", "Address": "10.0.0.6"})
    settings = f'[consul]\nsync = true\n[consul.client]\naddress = "127.0.0.1:{source.consul_port}"'
    mirror = Finder(workspace, "mirror", dns=settings).start().find()

    def seen() -> list[tuple[int, int, list[str]]]:
        return [(entry["Service"]["Port"], entry["Service"]["Weights"]["Passing"],
                 [each["Notes"] for each in entry["Checks"] if each["Type"]])
                for entry in mirror.ask("health/service/api")[0]]

    wait_until(lambda: seen() == [(80, 10, ["front page"])], 15, f"the details are synced\n{mirror.log_end()}")
    check_equal(mirror.client().query("SELECT id FROM consul_details ORDER BY id"), [["api"], ["service:api"]], "only these have details")
    register(source, definition | {"Port": 81})
    wait_until(lambda: seen() == [(81, 10, ["front page"])], 15, "they stay with a changed service")
    put(source, "agent/service/deregister/api")
    wait_until(lambda: mirror.client().query("SELECT id FROM consul_details") == [], 15, "they go with their service")


def test_snapshot_without_tables(workspace: Workspace) -> None:
    """A host with neither DNS nor the Consul API joins by snapshot, although only the sender has the built-in tables."""
    giver = Agent(workspace, "giver", lines="copy_above_mb = 1").start()
    (workspace.directory / "web.json").write_text('{"name": "web", "weights": {"passing": 9}}')
    giver.cli("service", "register", "--file", workspace.directory / "web.json")
    for first in range(0, 8_000, 1_000):
        numbers = f"WITH RECURSIVE n(i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM n WHERE i < {first + 999})"
        giver.client().execute(f"{numbers} INSERT INTO rows SELECT i, 'giver', i, hex(randomblob(300)) FROM n")
    # The restart discards the pending broadcasts.
    giver.terminate()
    giver.start()
    taker = Agent(workspace, "taker", [giver], lines="copy_above_mb = 1").start()
    wait_until(lambda: "snapshot installed" in taker.log_text(), 60, "a snapshot is installed")
    check_equal(taker.client().query("SELECT id FROM consul_services JOIN consul_details USING (node, id)"), [["web"]], "the service")
    check("unknown table" not in taker.log_text(), taker.log_end())


@nightly
def test_page_with_token(workspace: Workspace) -> None:
    """The services page asks for a token instead of showing an empty list, and shows direction controls as escapes."""
    port = free_ports(1)[0]
    agent = Agent(workspace, "hub", lines=f'[api.consul]\naddr = "127.0.0.1:{port}"\ntoken = "secret"').start()
    agent.cli("service", "register", "we\u202eb")
    page = Page(workspace, f"http://127.0.0.1:{port}/ui/")
    try:
        wait_until(lambda: "Enter a token" in (page.value("document.getElementById('fault')?.textContent") or ""), 60, "the page asks")
        page.value(f"document.getElementById('token').value = {json.dumps('secret')}; document.getElementById('access').requestSubmit()")
        wait_until(lambda: page.value("document.querySelector('nav a')?.firstChild.textContent") == "we\\u{202e}b", 30, "the service")
        check(page.value("document.getElementById('access').hidden"), "the question is gone")
    finally:
        page.close()
