"""The catalog stays right when hosts are removed, instances are deregistered, and clients move between agents."""

import time

import recorded
from services import Finder
from support import Workspace, check, check_equal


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
