"""The latest registration or deregistration of an external host, service or check wins on all hosts."""

import itertools
from functools import partial
from typing import Any

from registrars import put, register
from services import Finder
from support import Workspace, check_equal, wait_until

Request = tuple[str, dict[str, object]]
# The address, WAN address, port, weight and check statuses of an instance.
Instance = tuple[str, str | None, int, int, list[str]]


def registration(port: int = 80, status: str = "passing", weight: int = 1, address: str = "10.0.0.1", wan: str | None = None) -> Request:
    return "register", {
        "Address": address, "TaggedAddresses": {"wan": wan} if wan else None,
        "Service": {"ID": "db", "Port": port, "Weights": {"Passing": weight, "Warning": 1}},
        "Check": {"CheckID": "up", "ServiceID": "db", "Status": status}}


def instance(port: int = 80, status: str = "passing", weight: int = 1, address: str = "10.0.0.1") -> list[Instance]:
    return [(address, None, port, weight, [status])]


NO_SERVICE: Request = ("deregister", {"ServiceID": "db"})
NO_CHECK: Request = ("deregister", {"CheckID": "up"})
NO_HOST: Request = ("deregister", {})
BARRIERS = itertools.count()

# By the name of the host and its service: the requests before the partition, the earlier ones at one host, the later one at the other, and
# the result.
CASES: dict[str, tuple[list[Request], list[Request], Request, list[Instance]]] = {
    "status": ([registration()], [registration(status="warning")], registration(status="critical"), instance(status="critical")),
    "twice": ([registration()], [registration(status="critical"), registration()], registration(status="critical"),
              instance(status="critical")),
    "port": ([registration()], [registration(6000, address="10.0.0.9")], registration(5999), instance(5999)),
    "returned": ([registration()], [NO_SERVICE], registration(81), instance(81)),
    "host-returned": ([registration(weight=5)], [NO_HOST], registration(weight=5), instance(weight=5)),
    "removed": ([registration()], [NO_SERVICE, registration(81)], NO_SERVICE, []),
    "unseen": ([], [registration()], NO_SERVICE, []),
    "unseen-host": ([], [registration()], NO_HOST, []),
    "unseen-check": ([], [registration()], NO_CHECK, [("10.0.0.1", None, 80, 1, [])]),
    "unchanged": ([registration()], [registration(81, "critical", 9, wan="192.0.2.1")], registration(), instance()),
    "weights": ([registration(weight=5)], [registration(81, weight=8), registration(82, weight=9)], registration(83, weight=2),
                instance(83, weight=2)),
    "skipped-host": ([], [registration()], ("register", registration(81, address="")[1] | {"SkipNodeUpdate": True}), instance(81)),
}


def send(agent: Finder, name: str, *requests: Request) -> None:
    for action, fields in requests:
        body: dict[str, Any] = {"Node": name, **fields}
        if "Service" in body:
            body["Service"] = {"Service": name, **body["Service"]}
        check_equal(put(agent, f"catalog/{action}", body), (200, "true"), f"{action} {body}")


def instances(agent: Finder, name: str) -> list[Instance]:
    return [(entry["Node"]["Address"], (entry["Node"]["TaggedAddresses"] or {}).get("wan"), entry["Service"]["Port"],
             entry["Service"]["Weights"]["Passing"], [each["Status"] for each in entry["Checks"]])
            for entry in agent.ask(f"health/service/{name}")[0]]


def wait_for_equal_rows(agents: list[Finder]) -> None:
    def rows(agent: Finder) -> list[list[Any]]:
        return agent.client().query('SELECT "table", hex(pk), cid, val, cl FROM crsql_changes ORDER BY 1, 2, 3')

    wait_until(lambda: all(agent.client().request("GET", "/v1/ready").status == 200 for agent in agents), 60, "the hosts are ready")
    wait_until(lambda: rows(agents[0]) == rows(agents[1]), 60, "the hosts have the same rows")
    # A catalog applies commits in order, so it has those rows once it shows a later one.
    for agent in agents:
        name = f"barrier-{next(BARRIERS)}"
        send(agent, name, registration())
        wait_until(partial(instances, agent, name), 60, f"the catalog of {agent.name} is up to date")


def test_latest_request_wins(workspace: Workspace) -> None:
    """Two hosts take conflicting requests while they cannot reach each other. An agent keeps control of its own services."""
    first = Finder(workspace, "first").start().find()
    second = Finder(workspace, "second", [first]).start().find()
    agents = [first, second]
    workspace.wait_for_members(agents)
    for name, (shared, _, _, _) in CASES.items():
        send(first, name, *shared)
    register(first, {"Name": "own", "Port": 80, "EnableTagOverride": True, "Check": {"TTL": "1h", "Status": "passing"}})
    wait_for_equal_rows(agents)

    before = second.ask("health/service/weights")
    send(first, "weights", *CASES["weights"][0])
    wait_for_equal_rows(agents)
    check_equal(second.ask("health/service/weights")[0], before[0], "the indexes after a registration that changes nothing")

    second.kill()
    for name, (_, earlier, _, _) in CASES.items():
        send(first, name, *earlier)
    register(first, {"Name": "own", "Port": 81, "EnableTagOverride": True})
    check_equal(put(first, "agent/check/fail/service:own")[0], 200, "a failed check")
    first.kill()
    second.start()
    for name, (_, _, later, _) in CASES.items():
        send(second, name, later)
    override = {"Node": "first", "SkipNodeUpdate": True, "Service": {"Service": "own", "Port": 80, "Tags": ["primary"]}}
    check_equal(put(second, "catalog/register", override)[0], 200, "overridden tags")
    first.start()
    wait_for_equal_rows(agents)

    own = "SELECT port, tags, status FROM consul_services AS s JOIN consul_checks AS c USING (node) WHERE s.id = 'own'"
    for agent in agents:
        check_equal({name: instances(agent, name) for name in CASES}, {name: case[3] for name, case in CASES.items()}, agent.name)
        check_equal(agent.client().query(own), [[81, '["primary"]', "critical"]], f"the agent's own service at {agent.name}")
