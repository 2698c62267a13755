#!/usr/bin/env python3
"""What being watched costs an agent: throughput with and without scrapes and the cluster's page, and idleness with all doors open."""

import contextlib
import ctypes
import shutil
import statistics
import threading
import time
from collections.abc import Iterator

from beside_nginx import INSERTS, QUERIES, wrk
from common import Agent, Workspace, arguments, machine, print_fragment
from harness import Client, check_equal, free_ports

CONNECTIONS = 32
ROWS = 100_000


def cpu_seconds(pid: int) -> float:
    """Processor time that a process has used so far, by its clock: /proc counts hundredths, of which an idle agent has few."""
    clock = ctypes.c_int()
    check_equal(ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)), 0, "asking for the clock of a process")
    return time.clock_gettime(clock.value)


class Watchable(Agent):
    """An agent with all of its doors open."""

    def __init__(self, workspace: Workspace, name: str, *others: Agent, **options: object) -> None:
        self.metrics_port, consul, dns = free_ports(3)
        doors = {"telemetry.prometheus": self.metrics_port, "api.consul": consul, "api.dns": dns}
        lines = "".join(f'[{door}]\naddr = "127.0.0.1:{port}"\n' for door, port in doors.items())
        super().__init__(workspace, name, others, lines=lines, **options)
        # Without a sync of the disk for each commit, which would hide what else a write costs.
        self.configuration.write_text(self.configuration.read_text().replace("[api]", 'synchronous = "normal"\n[api]\ncluster_page = true'))

    @contextlib.contextmanager
    def watched(self, scrapes: float | None, views: float | None) -> Iterator[None]:
        """Meanwhile it is scraped, and asked for what the page shows, each once in so many seconds."""
        stop, statuses = threading.Event(), set()

        def ask(port: int, path: str, pause: float) -> None:
            with contextlib.closing(Client(port)) as client:
                while not stop.is_set():
                    status = None
                    try:
                        status = client.request("GET", path).status
                    finally:
                        statuses.add(status)
                    stop.wait(pause)

        wanted = ((self.metrics_port, "/metrics", scrapes), (self.api_port, "/v1/cluster", views))
        threads = [threading.Thread(target=ask, args=each) for each in wanted if each[2]]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            stop.set()
            for thread in threads:
                thread.join()
        check_equal(statuses - {200}, set(), "statuses that watchers got")


def throughput(workspace: Workspace, rounds: int, seconds: int, pause: float) -> None:
    agent = Watchable(workspace, "busy").start()
    agent.client().execute(f"""WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {ROWS})
        INSERT INTO rows (id, node, payload) SELECT i, 'node-1', 'xxxxxxxxxxxxxxxxxxxx' FROM n""")
    script, rows, runs = workspace.directory / "requests.lua", [], iter(range(1, 10_000))
    for name in ("point queries", "inserts"):
        rates: dict[bool, list[float]] = {False: [], True: []}
        costs: dict[bool, list[float]] = {False: [], True: []}
        # The first round warms up. Each side goes first as often as the other.
        for number in range(rounds + 1):
            for is_watched in (number % 2 == 0, number % 2 == 1):
                script.write_text(INSERTS % (next(runs) * 10_000_000) if name == "inserts" else QUERIES)
                used = cpu_seconds(agent.process.pid)
                with agent.watched(pause, pause) if is_watched else contextlib.nullcontext():
                    rate, _ = wrk(agent.api_port, script, CONNECTIONS, seconds)
                if number > 0:
                    rates[is_watched].append(rate)
                    costs[is_watched].append((cpu_seconds(agent.process.pid) - used) / rate / seconds * 1e6)
        changes = [watched / alone - 1 for alone, watched in zip(rates[False], rates[True], strict=True)]
        low, middle, high = statistics.quantiles(changes, n=4, method="inclusive")
        rows.append([
            name, *(f"{statistics.median(rates[side]):,.0f}" for side in rates), f"{middle:+.1%}", f"{low:+.1%} to {high:+.1%}",
            *(f"{statistics.median(costs[side]):.1f} µs" for side in costs)])
    print_fragment(
        "Throughput while monitored",
        f"One agent starts with {ROWS:,} rows and serves {CONNECTIONS} connections. Each case runs for {rounds} alternating rounds of "
        f"{seconds} s, and the table shows medians. The monitored agent receives a metrics scrape and a `GET /v1/cluster` request every "
        f"{pause:g} s. The machine has {machine()}.",
        ["Requests", "Unmonitored, per second", "Monitored, per second", "Difference", "Interquartile range",
         "Unmonitored, CPU per request", "Monitored, CPU per request"], rows)
    one_look(agent)
    agent.terminate()


def one_look(agent: Watchable) -> None:
    rows = []
    for port, path in ((agent.metrics_port, "/metrics"), (agent.api_port, "/v1/cluster")):
        costs = []
        with contextlib.closing(Client(port)) as client:
            for _ in range(5):
                # So that no answer is shared with the one before.
                time.sleep(1.1)
                used = cpu_seconds(agent.process.pid)
                size = len(client.request("GET", path).body)
                costs.append(cpu_seconds(agent.process.pid) - used)
        rows.append([f"`GET {path}`", f"{statistics.median(costs) * 1000:.2f} ms", f"{size:,}"])
    print_fragment(
        "Cost per monitoring request", "Each figure is the median of five requests to the same agent after the throughput test.",
        ["Request", "CPU", "Bytes"], rows)


def idleness(workspace: Workspace, seconds: int) -> None:
    authority = workspace.authority()
    first = Watchable(workspace, "unmonitored", authority=authority).start()
    watchers = {"scraped every 15 s": (15, None), "scraped every 15 s, cluster page open": (15, 2.5)}
    agents = {first: (None, None)} | {
        Watchable(workspace, f"watched-{number}", first, authority=authority).start(): pauses
        for number, pauses in enumerate(watchers.values())}
    workspace.wait_for_members(list(agents))
    with contextlib.ExitStack() as stack:
        for agent, pauses in agents.items():
            stack.enter_context(agent.watched(*pauses))
        time.sleep(5)
        before, began = [cpu_seconds(agent.process.pid) for agent in agents], time.monotonic()
        time.sleep(seconds)
        wall = time.monotonic() - began
        rows = [
            [name, f"{(cpu_seconds(agent.process.pid) - used) / wall:.2%}", f"{agent.resident_bytes() / 2**20:.1f} MiB"]
            for name, agent, used in zip(["unmonitored", *watchers], agents, before, strict=True)]
    print_fragment(
        "Idle with all listeners enabled",
        "Three agents form a cluster with mutual TLS, the HTTP API, the cluster page, the Consul API, DNS and metrics. The measurement "
        f"lasts {seconds} s. CPU is a percentage of one core.", ["Agent", "CPU", "Resident memory"], rows)


def main() -> None:
    parsed = arguments(
        __doc__, rounds=(10, "how often each side is measured, at least 2"), seconds=(2, "seconds of each measurement of throughput"),
        pause=(1.0, "seconds between two scrapes, and two views, meanwhile"), idle=(45, "seconds of idleness"))
    if not shutil.which("wrk"):
        raise SystemExit("missing: wrk. On Debian: apt-get install wrk")
    if parsed.rounds < 2:
        raise SystemExit("--rounds is at least 2")
    with contextlib.closing(Workspace(parsed.patina)) as workspace:
        throughput(workspace, parsed.rounds, parsed.seconds, parsed.pause)
        idleness(workspace, parsed.idle)


if __name__ == "__main__":
    main()
