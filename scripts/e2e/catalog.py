"""The catalog stays right when hosts are removed, instances are deregistered, and clients move between agents."""

import concurrent.futures
import time

import recorded
from services import Finder
from support import Workspace, check, check_equal, wait_until


def put(agent: Finder, path: str, body: object = None) -> None:
    status, _, content, _ = recorded.ask(agent.consul_port, {"method": "PUT", "path": f"/v1/{path}", "body": body}, {})
    check_equal(status, 200, f"{path}: {content}")


def test_foreign_index(workspace: Workspace) -> None:
    """An index of another agent never blocks for long, and a client that alternates between idle agents does not spin."""
    agents = [Finder(workspace, name).start().find() for name in ("one", "two")]
    for agent in agents:
        put(agent, "kv/key", "value")
    for path in ("health/service/web", "catalog/nodes", "query", "kv/key"):
        index, began = "0", time.monotonic()
        # A request that blocks for its whole wait time fails with a timeout.
        for agent in agents * 3:
            _, index = agent.ask(f"{path}?index={index}&wait=10m")
        check(time.monotonic() - began >= 1, f"{path}: no request was delayed")


def test_deregistration(workspace: Workspace) -> None:
    """A critical instance is never listed as passing while it comes and goes, at its own host or at a peer."""
    one = Finder(workspace, "one").start()
    two = Finder(workspace, "two", [one]).start()
    workspace.wait_for_members([one, two])

    def watch(agent: Finder) -> list[str]:
        """Returns the first instances that pass."""
        index, entries, deadline = "0", [], time.monotonic() + 120
        while not entries and time.monotonic() < deadline:
            entries, index = agent.ask(f"health/service/web?passing&index={index}&wait=5s")
        return [entry["Service"]["ID"] for entry in entries]

    with concurrent.futures.ThreadPoolExecutor() as pool:
        watchers = [pool.submit(watch, agent.find()) for agent in (one, two)]
        for _ in range(15):
            put(one, "agent/service/register", {"Name": "web", "Check": {"TTL": "10m"}})
            wait_until(lambda: two.ask("health/service/web")[0], 30, "the peer has the instance")
            put(one, "agent/service/deregister/web")
            wait_until(lambda: not two.ask("health/service/web")[0], 30, "the peer has dropped the instance")
        put(one, "agent/service/register", {"Name": "web", "ID": "last"})
        check_equal([watcher.result() for watcher in watchers], [["last"], ["last"]], "the first instances that passed")


def test_removed_host(workspace: Workspace) -> None:
    """A row in consul_nodes does not bring back the services of a removed host, and its name can become an external host."""
    one = Finder(workspace, "one").start()
    two = Finder(workspace, "two", [one]).start()
    workspace.wait_for_members([one, two])

    def passing() -> list[str]:
        return [entry["Service"]["ID"] for entry in one.ask("health/service/web?passing")[0]]

    put(two.find(), "agent/service/register", {"Name": "web"})
    put(one.find(), "catalog/register", {"Node": "two", "Address": "10.0.0.2", "NodeMeta": {"rack": "r1"}})
    wait_until(lambda: passing() == ["web"], 30, "the instance passes")
    two.kill()
    one.cli("cluster", "remove", "two", "--force")
    wait_until(lambda: not one.ask("health/service/web")[0], 30, "the instance is gone")
    check_equal(one.dig("web.service.consul"), [], "its addresses")
    put(one, "catalog/register", {"Node": "two", "Address": "10.0.0.2", "Service": {"Service": "web", "ID": "external"}})
    check_equal(passing(), ["external"], "the instances of the external host")


def test_reload(workspace: Workspace) -> None:
    """The catalog follows a transaction that is too large to be reported row by row, and goes on after a schema change."""
    agent = Finder(workspace, "one").start().find()
    numbers = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 300)"
    agent.client().execute(
        f"{numbers} INSERT INTO consul_services (node, id, name, source) SELECT 'one', i, 'web', 'test' FROM n",
        f"{numbers} INSERT INTO consul_checks (node, id, status, output, source) SELECT 'far', i, '', hex(zeroblob(30000)), 'test' FROM n",
    )
    wait_until(lambda: len(agent.ask("catalog/service/web")[0]) == 300, 60, "the instances are listed")
    # The first key creates its table.
    put(agent, "kv/key", "value")
    agent.client().execute("DELETE FROM consul_services")
    wait_until(lambda: not agent.ask("catalog/service/web")[0], 60, "the instances are gone")
