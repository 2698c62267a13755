#!/usr/bin/env python3
"""How soon a new agent is ready, and the processor time and memory of agents that have nothing to do."""

import statistics
import time

from common import Workspace, arguments, cpu_seconds, print_fragment
from harness import Agent, wait_until

STARTS = 10


def start_seconds(patina: str) -> float:
    """From the start of the process, without a database, until it answers over HTTP."""
    workspace = Workspace(patina)
    try:
        agent = Agent(workspace, "new", (), workspace.authority())
        began = time.perf_counter()
        wait_until(agent.start(wait=False).answers, 20, "the agent answers", pause=0.001)
        return time.perf_counter() - began
    finally:
        workspace.close()


def main() -> None:
    parsed = arguments(
        __doc__, previous=("", "an executable to compare with"), seconds=(30, "seconds of idleness that are measured"),
        settle=(5, "seconds before that"))
    builds = {"today": parsed.patina, **({"previous": parsed.previous} if parsed.previous else {})}
    starts = zip(*([start_seconds(patina) for patina in builds.values()] for _ in range(STARTS)), strict=True)
    print_fragment(
        "A new agent", f"Until it answers over HTTP; the median of {STARTS} starts.", ["build", "ready after"],
        [[name, f"{statistics.median(seconds) * 1000:.0f} ms"] for name, seconds in zip(builds, starts, strict=True)])
    workspaces = {(name, size): Workspace(patina) for name, patina in builds.items() for size in (1, 3)}
    try:
        agents = {(name, size): each.cluster(size, each.authority())[0] for (name, size), each in workspaces.items()}
        time.sleep(parsed.settle)
        before = {key: cpu_seconds(agent.process.pid) for key, agent in agents.items()}
        time.sleep(parsed.seconds)
        rows = [
            [name, "alone" if size == 1 else f"one of {size}",
             f"{(cpu_seconds(agent.process.pid) - before[name, size]) / parsed.seconds:.2%}",
             *(f"{agent.resident_bytes(kind) / 2**20:.1f} MiB" for kind in ("VmRSS", "RssAnon"))]
            for (name, size), agent in agents.items()
        ]
    finally:
        for workspace in workspaces.values():
            workspace.close()
    print_fragment(
        "An idle agent",
        f"Agents with mutual TLS and empty tables, {parsed.settle} s after they found each other, over {parsed.seconds} s. "
        "CPU is a share of one core.", ["build", "agent", "CPU", "resident memory", "of which not files"], rows)


if __name__ == "__main__":
    main()
