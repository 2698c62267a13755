"""Services, weights and keys in clusters that mix an earlier build with this one."""

import contextlib
import pathlib

from harness import Agent, Client, Workspace, check, check_equal, wait_until
from key_values import raw, write
from registrars import put, register
from services import Finder
from standings import Backend, always

# Releases up to 0.2.0 accepted and stored these fields, which are refused now.
FORMERLY_ACCEPTED: dict[str, object] = {
    "Connect": {"SidecarService": {}},
    "Proxy": {"DestinationServiceName": "db"},
    "Namespace": "team",
}
# An older node defers at most 4,096 transactions.
BEYOND_DEFERRAL = 4_200


def finder(workspace: Workspace, name: str, build: pathlib.Path, known: list[Finder]) -> Finder:
    agent = Finder(workspace, name, known[:1])
    agent.patina = build
    agent.start().find()
    return agent


def restart(agent: Finder, build: pathlib.Path) -> None:
    agent.terminate()
    agent.patina = build
    agent.start().find()


def weights(agent: Finder, service: str) -> dict[str, int] | None:
    """The weights of the healthy instances, by host. None if the agent cannot know them, as while it catches up."""
    answer = Client(agent.consul_port).request("GET", f"/v1/health/service/{service}?passing")
    if (answer.status, answer.text) == (500, "No cluster leader"):
        return None
    check_equal(answer.status, 200, f"the instances of {service} at {agent.name}: {answer.text[:300]}")
    return {entry["Node"]["Node"]: entry["Service"]["Weights"]["Passing"] for entry in answer.json}


def wait_for(agent: Finder, service: str, expected: dict[str, int]) -> None:
    wait_until(lambda: weights(agent, service) == expected, 60, f"{agent.name} has {service} as {expected}\n{agent.log_end()}")


def services_in_rolling_upgrade(workspace: Workspace, old: pathlib.Path, new: pathlib.Path) -> None:
    """three hosts keep their services through a rolling upgrade and a downgrade, while weights and keys are written"""
    agents: list[Finder] = []
    for name in "abc":
        agents.append(finder(workspace, name, old, agents))
    workspace.wait_for_members(agents, 30)
    registered = {agent.name: 10 + number for number, agent in enumerate(agents)}
    for agent in agents:
        probe = {"TCP": f"127.0.0.1:{agent.api_port}", "Interval": "1s"}
        register(agent, {"Name": "web", "Port": 80, "Weights": {"Passing": registered[agent.name], "Warning": 1}, "Check": probe})
    # An earlier build that refuses these fields already cannot have stored them.
    mesh = {"Name": "mesh", **FORMERLY_ACCEPTED, "Check": {"TCP": f"127.0.0.1:{agents[0].api_port}", "TTL": "1h", "Interval": "1s"}}
    has_mesh = put(agents[0], "agent/service/register", mesh)[0] == 200
    external: dict[str, object] = {"Node": "rds", "Address": "10.0.0.9", "Service": {"Service": "db", "Port": 5432}}
    check_equal(put(agents[1], "catalog/register", external)[0], 200, "an external service")

    def wait_for_all(upgraded: list[Finder]) -> None:
        for agent in agents:
            wait_until(lambda agent=agent: set(weights(agent, "web") or {}) == set(registered), 60, f"{agent.name} has all of web")
            wait_for(agent, "db", {"rds": 1})
            wait_for(agent, "mesh", {"a": 1} if has_mesh else {})
        stored = {(each.name, registered[each.name]) for each in upgraded}
        for agent in upgraded:
            wait_until(lambda agent=agent: stored <= (weights(agent, "web") or {}).items(), 60,
                       f"{agent.name} has the weights that the upgraded hosts had stored")

    wait_for_all([])
    for number, agent in enumerate(agents):
        restart(agent, new)
        upgraded = agents[:number + 1]
        wait_for_all(upgraded)
        for count in range(BEYOND_DEFERRAL if number == 0 else 10):
            write(agent, f"{agent.name}/{count}", b"value")
        # Registrations and check results still reach the hosts that defer those writes, and theirs still arrive.
        for source in (agent, agents[-1]):
            name = f"late-{agent.name}-{source.name}"
            register(source, {"Name": name, "Weights": {"Passing": 7, "Warning": 1}, "Check": {"TTL": "1h", "Notes": "canary"}})
            check_equal(put(source, f"agent/check/pass/service:{name}")[0], 200, "a check result")
            for reader in agents:
                wait_until(lambda reader=reader, name=name: weights(reader, name), 60, f"{reader.name} has {name}\n{reader.log_end()}")
    for agent in agents:
        wait_for(agent, "late-a-a", {"a": 7})
        wait_for(agent, "late-a-c", {"c": 7})
        wait_until(lambda agent=agent: agent.client().query("SELECT count(*) FROM consul_kv") == [[BEYOND_DEFERRAL + 20]], 120,
                   f"{agent.name} has all keys\n{agent.log_end()}")
        check_equal(raw(agent, "a/0"), b"value", f"a key at {agent.name}")
        check("no longer valid" not in agent.log_text(), agent.log_end())
    restart(agents[2], old)
    wait_for_all(agents[:2])


def health_in_mixed_clusters(workspace: Workspace, old: pathlib.Path, new: pathlib.Path) -> None:
    """hosts of both builds serve each other's instances by their probes and TTL checks, through joins, an upgrade and a downgrade"""
    agents: list[Finder] = []
    backends: dict[Finder, Backend] = {}
    services = ("probed", "reported")

    def wait_for_all(but: Finder | None = None) -> None:
        for agent in agents:
            for service in services:
                wait_for(agent, service, {each.name: 1 for each in agents if each is not but})

    def fail_and_recover(agent: Finder) -> None:
        for is_up in (False, True):
            backends[agent].status = 200 if is_up else 500
            check_equal(put(agent, f"agent/check/{'pass' if is_up else 'fail'}/service:reported")[0], 200, "a check result")
            wait_for_all(but=None if is_up else agent)

    def change_build(agent: Finder, build: pathlib.Path) -> None:
        others = [each for each in agents if each is not agent]

        def keeps_services() -> None:
            for reader in others:
                for service in services:
                    found = weights(reader, service) or {}
                    check(all(each.name in found for each in others), f"{reader.name} has {service} as {found} in a restart")
                # Only the new build serves the last instance of a host that is restarting.
                check(reader.patina == old or weights(reader, f"only-{agent.name}"), f"{reader.name} lost the service of {agent.name}")

        with always(keeps_services):
            restart(agent, build)
            wait_for_all()
        for each in agents:
            fail_and_recover(each)

    with contextlib.ExitStack() as stack:
        # Each build joins through a host of the other one.
        for name, build in (("a", old), ("b", new), ("c", old)):
            agent = finder(workspace, name, build, agents[-1:])
            agents.append(agent)
            backends[agent] = stack.enter_context(Backend())
            probe = {"HTTP": backends[agent].url, "Interval": "1s"}
            register(agent, {"Name": "probed", "Check": probe})
            register(agent, {"Name": "reported", "Check": {"TTL": "1h", "Status": "passing"}})
            register(agent, {"Name": f"only-{name}", "Check": {"TTL": "1h", "Status": "passing"}})
            wait_for_all()
        for agent in agents:
            for reader in agents:
                wait_for(reader, f"only-{agent.name}", {agent.name: 1})
        first, second, third = agents
        change_build(second, old)
        for agent in agents:
            change_build(agent, new)
        change_build(first, old)
        third.kill()
        agents.remove(third)
        wait_for_all()


def services_by_snapshot(workspace: Workspace, old: pathlib.Path, new: pathlib.Path) -> None:
    """a host of the new build without the service tables joins an old one by snapshot, and an old one still gets everything"""
    def start(name: str, build: pathlib.Path, known: list[Agent]) -> Agent:
        agent = Agent(workspace, name, known, lines="copy_above_mb = 1")
        agent.patina = build
        agent.start()
        return agent

    giver = start("giver", old, [])
    giver.cli("service", "register", "web")
    for first in range(0, 8_000, 1_000):
        numbers = f"WITH RECURSIVE n(i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM n WHERE i < {first + 999})"
        giver.client().execute(f"{numbers} INSERT INTO rows SELECT i, 'giver', i, hex(randomblob(300)) FROM n")
    # The restart discards the pending broadcasts.
    giver.terminate()
    giver.start()
    taker = start("taker", new, [giver])
    wait_until(lambda: "snapshot installed" in taker.log_text(), 60, "a snapshot is installed")
    check_equal(taker.client().query("SELECT name FROM consul_services"), [["web"]], "the service")
    giver.terminate()
    (workspace.directory / "api.json").write_text('{"name": "api", "weights": {"passing": 9}}')
    taker.cli("service", "register", "--file", workspace.directory / "api.json")
    late = start("late", old, [taker])
    wait_until(lambda: late.dump() == taker.dump(), 120, "the old host has all rows", pause=1)
    wait_until(lambda: {"api", "web"} <= set(late.cli("service", "list", expect=None).stdout.split()), 60, "and both services", pause=1)
