"""Agents of any build in three regions, behind the relay of `patina live run`, and the time that a write takes to each of them."""

import collections.abc
import concurrent.futures
import contextlib
import pathlib
import re
import selectors
import socket
import statistics
import subprocess
import time
import tomllib

from harness import Agent, Workspace, check, wait_until

# `patina live run` starts agents of its own build only, and judges recordings of its own format only. So its agents end at once, ours take
# their addresses, and nothing is left to judge.
SCENARIO = """
format = 1
name = "upgrade-links"
about = "Nothing but the links between three regions."
run = {{ duration = "1800s", warmup = "0s", drain = "1s" }}
topology = {{ nodes = {nodes}, regions = [{{ name = "ams" }}, {{ name = "iad" }}, {{ name = "nrt" }}] }}
link = [
    {{ from = "region:ams", to = "region:nrt", direction = "both", latency = "100ms" }},
    {{ from = "region:iad", to = "region:nrt", direction = "both", latency = "75ms" }},
    {{ from = "region:ams", to = "region:iad", direction = "both", latency = "40ms" }},
    {{ latency = "1ms" }},
]
fault = [{{ id = "room", kind = "permanent-crash", select = "*", at = "0s" }}]
check = [{{ never = "malformed-input" }}]
"""
PROBES = "CREATE TABLE probes (id INTEGER PRIMARY KEY NOT NULL);"
# Writes of each agent that are timed, and the seconds between any two.
ROUNDS = 5
PAUSE = 0.04
# Milliseconds that are left to the scheduler: a quarter of the shortest link between regions.
SLACK = 10

# The section `[gossip]` of an agent that the relay serves.
Place = dict[str, str]
# Milliseconds, by the agent that hears of a write and the one that made it.
Times = list[list[float]]


def is_free(address: str) -> bool:
    host, port = address.split(":")
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        try:
            probe.bind((host, int(port)))
        except OSError:
            return False
    return True


def start_relay(workspace: Workspace, nodes: int) -> list[Place]:
    """Places for so many agents, region after region. The relay ends with the workspace."""
    scenario, out, log = (workspace.directory / name for name in ("links.toml", "links", "links.log"))
    scenario.write_text(SCENARIO.format(nodes=nodes))
    with open(log, "wb") as file:
        # Files that are kept are in the workspace, and go with it.
        command = [workspace.patina, "live", "run", scenario, "--keep", "--out", out]
        process = workspace.spawn(command, stdout=file, stderr=subprocess.STDOUT)
    wait_until(lambda: process.poll() is not None or "running the scenario" in log.read_text(), 180, "the relay runs")
    check(process.poll() is None, f"the relay has ended:\n{log.read_text()}")
    places = [tomllib.loads((out / f"agents/node-{node}/config.toml").read_text())["gossip"] for node in range(nodes)]
    wait_until(lambda: all(is_free(place["bind_addr"]) for place in places), 60, "the relay's own agents have ended")
    return places


def placed(workspace: Workspace, name: str, build: pathlib.Path, schema: str, place: Place, contact: Place | None) -> Agent:
    """An agent in that place, not started yet."""
    lines = "\n".join(f'{key} = "{place[key]}"' for key in ("external_addr", "region"))
    agent = Agent(workspace, name, schema=schema + PROBES, lines=lines)
    agent.patina = build
    text = agent.configuration.read_text().replace(f'"127.0.0.1:{agent.gossip_port}"', f'"{place["bind_addr"]}"')
    agent.configuration.write_text(text.replace("bootstrap = []", f'bootstrap = ["{contact["external_addr"]}"]') if contact else text)
    return agent


def follow(agent: Agent) -> socket.socket:
    """A connection that is told of every probe from now on."""
    connection = socket.create_connection(("127.0.0.1", agent.api_port), timeout=30)
    connection.sendall(b"POST /v1/updates/probes HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-length: 0\r\n\r\n")
    head = connection.recv(4_096)
    check(head.startswith(b"HTTP/1.1 200"), f"{agent.name} does not tell of updates: {head!r}")
    return connection


def time_writes(clusters: list[list[Agent]], numbers: collections.abc.Iterator[int]) -> list[Times]:
    """Writes at every agent, in the clusters by turns so that a busy machine slows all alike. The medians of the rounds, by cluster."""
    plan = [(agent, next(numbers)) for _ in range(ROUNDS) for twins in zip(*clusters, strict=True) for agent in twins]
    sent: dict[int, float] = {}
    heard: dict[Agent, dict[int, float]] = {agent: {} for cluster in clusters for agent in cluster}
    unread = dict.fromkeys(heard, b"")

    def write() -> None:
        for agent, number in plan:
            with contextlib.closing(agent.client()) as client:
                sent[number] = time.monotonic()
                client.execute(["INSERT INTO probes VALUES (?)", [number]])
            time.sleep(PAUSE)

    with contextlib.ExitStack() as stack:
        selector = stack.enter_context(selectors.DefaultSelector())
        for agent in heard:
            selector.register(stack.enter_context(follow(agent)), selectors.EVENT_READ, agent)
        writing = stack.enter_context(concurrent.futures.ThreadPoolExecutor(1)).submit(write)
        while lacking := [agent for agent, times in heard.items() if len(times) < len(plan) // len(clusters)]:
            ready, now = selector.select(30), time.monotonic()
            if not ready:
                writing.result()
            check(ready, f"{lacking[0].name} has not heard of all writes")
            for key, _ in ready:
                more = key.fileobj.recv(65_536)
                check(more, f"{key.data.name} has ended its updates")
                lines, _, unread[key.data] = (unread[key.data] + more).rpartition(b"\n")
                for number in re.findall(rb'"update",\[(\d+)\]', lines):
                    heard[key.data].setdefault(int(number), now)

    def median(agent: Agent, origin: Agent) -> float:
        return 1_000 * statistics.median(heard[agent][number] - sent[number] for writer, number in plan if writer is origin)

    return [[[median(agent, origin) for origin in cluster if origin is not agent] for agent in cluster] for cluster in clusters]


def check_not_slower(stage: str, before: Times, after: Times) -> None:
    """Prints the mean time until each node has the write of another, and fails when that is longer for any node."""
    means = [[statistics.mean(times) for times in cluster] for cluster in (before, after)]
    for title, nodes, cluster in zip(("all former", stage), means, (before, after), strict=True):
        print(f"    {title:11}{''.join(f'{mean:4.0f}' for mean in nodes)} ms; the longest way {max(map(max, cluster)):.0f} ms", flush=True)
    slower = [f"node-{node + 1}" for node, (old, new) in enumerate(zip(*means, strict=True)) if new > old + SLACK]
    check(not slower, f"{stage}: writes take longer than before to {', '.join(slower)}")
