"""Measures three agents and three real Consul servers in one run, for discovery.py. Both listen only on loopback."""

import contextlib
import http.client
import json
import re
import subprocess
import time
from collections.abc import Iterator

from common import milliseconds, percentile
from harness import Workspace, check_equal, free_ports, run, wait_until
from services import Finder

KEYS = 2_000
# The pause before each write, in which the watcher's request arrives and both systems become idle.
PAUSE = 0.05


def ask(connection: http.client.HTTPConnection, method: str, path: str, body: str | None = None) -> http.client.HTTPResponse:
    connection.request(method, f"/v1/{path}", body)
    response = connection.getresponse()
    response.read()
    return response


def connect(port: int) -> contextlib.closing[http.client.HTTPConnection]:
    return contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30))


def start_patina(workspace: Workspace) -> list[int]:
    """Returns the ports of the Consul API."""
    agents = [Finder(workspace, "beside-0").start().find()]
    agents += [Finder(workspace, f"beside-{number}", agents[:1]).start().find() for number in (1, 2)]
    workspace.wait_for_members(agents)
    return [agent.consul_port for agent in agents]


def start_consul(workspace: Workspace, program: str) -> list[int]:
    """Returns the HTTP ports, with the leader's first, because the leader is fastest."""
    ports = free_ports(9)
    servers = [dict(zip(("http", "serf_lan", "server"), ports[start:start + 3], strict=True)) for start in (0, 3, 6)]
    for number, own in enumerate(servers):
        path = workspace.directory / f"consul-{number}.json"
        path.write_text(json.dumps({
            "node_name": f"n{number}", "data_dir": str(path.with_suffix("")), "bind_addr": "127.0.0.1", "client_addr": "127.0.0.1",
            "server": True, "bootstrap_expect": 3, "retry_join": [f"127.0.0.1:{servers[0]['serf_lan']}"], "retry_interval": "1s",
            "disable_update_check": True, "disable_anonymous_signature": True, "disable_host_node_id": True,
            "ports": {**own, "serf_wan": -1, "dns": -1}}))
        workspace.spawn([program, "agent", "-config-file", path], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def leader(port: int) -> str:
        with contextlib.suppress(OSError, ValueError), connect(port) as connection:
            connection.request("GET", "/v1/status/leader")
            return str(json.load(connection.getresponse()))
        return ""

    wait_until(lambda: all(leader(own["http"]) for own in servers), 60, "Consul has a leader")
    address = leader(servers[0]["http"])
    return [own["http"] for own in sorted(servers, key=lambda own: not address.endswith(f":{own['server']}"))]


def put_keys(port: int) -> None:
    with connect(port) as connection:
        for number in range(KEYS):
            check_equal(ask(connection, "PUT", f"kv/app/{number // 20}/{number}", "v" * 100).status, 200, "a put")


def rate(port: int, path: str, seconds: int) -> float:
    with connect(port) as connection:
        check_equal(ask(connection, "GET", path).status, 200, path)
    done = run(["wrk", "-t", "1", "-c", "32", "-d", f"{seconds}s", f"http://127.0.0.1:{port}/v1/{path}"], timeout=seconds + 30).stdout
    found = re.search(r"Requests/sec: +([\d.]+)", done)
    assert found and "Non-2xx" not in done, done
    return float(found[1])


def latency(ports: list[int], watched: str, written: str, body: str, number: int) -> float:
    """The seconds from sending a write to one host until a blocking query on another has its response."""
    with connect(ports[0]) as writer, connect(ports[1]) as watcher:
        writer.connect()
        watcher.request("GET", f"/v1/{watched}?index={ask(watcher, 'GET', watched).getheader('x-consul-index')}&wait=20s")
        time.sleep(PAUSE)
        began = time.perf_counter()
        writer.request("PUT", f"/v1/{written}", body % number)
        response = watcher.getresponse()
        response.read()
        took = time.perf_counter() - began
        check_equal((response.status, writer.getresponse().status), (200, 200), f"{watched} and {written}")
    return took


def compare(workspace: Workspace, program: str, seconds: int, moves: int) -> Iterator[tuple[str, str, str, str, str]]:
    """Yields a measurement, Patina's and Consul's results, their ratio, and the goal for the ratio."""
    systems = [start_patina(workspace), start_consul(workspace, program)]
    for ports in systems:
        put_keys(ports[0])
        with connect(ports[0]) as connection:
            for number in range(3):
                ask(connection, "PUT", "agent/service/register", json.dumps({"Name": "small", "ID": f"small-{number}", "Port": 80}))
    # Consul's agents register their first services only after a random delay.
    time.sleep(5)
    for name, path in (("one key of 2,000", "kv/app/7/150"), ("20 keys with `?recurse`", "kv/app/7/?recurse"),
                       ("a service with 3 instances", "health/service/small")):
        ours, theirs = (rate(ports[0], path, seconds) for ports in systems)
        yield f"Reads of {name}, 32 connections", f"{ours:,.0f}/s", f"{theirs:,.0f}/s", f"{ours / theirs:.2f}", "≥ 5"
    for name, *requests in (("KV write", "kv/watched", "kv/watched", "%d"),
                            ("Registration", "health/service/web", "agent/service/register", '{"Name": "web", "Port": %d}')):
        # The systems take turns, so that both meet the same disturbances.
        times = [[latency(ports, requests[0], requests[1], requests[2], number) for ports in systems] for number in range(1, moves + 1)]
        for share, goal in ((50, "≤ 0.5"), (99, "")):
            ours, theirs = (percentile(column, share) for column in zip(*times, strict=True))
            label = f"{name} until a watcher on another host has it, p{share}"
            yield label, milliseconds(ours), milliseconds(theirs), f"{ours / theirs:.2f}", goal
