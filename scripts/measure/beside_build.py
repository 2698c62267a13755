#!/usr/bin/env python3
"""The HTTP API of two builds on one machine, in turn: requests per second, and the speed of one long answer."""

import json
import pathlib
import statistics

from beside_nginx import INSERTS, QUERIES, ROWS, post, stream, wrk
from common import Workspace, arguments, machine, print_fragment

LOADS = {
    "point queries, 1 connection": ("queries", 1), "point queries, 32 connections": ("queries", 32),
    "single-row transactions, 1 connection": ("inserts", 1), "single-row transactions, 32 connections": ("inserts", 32),
}


def main():
    parsed = arguments(
        __doc__, previous=("", "the executable to compare with"), seconds=(1, "seconds of each measurement"), rounds=(12, "how often each is made"))
    workspaces = [Workspace(path) for path in (parsed.previous, parsed.patina)]
    seen, key = {}, 1_000_000
    try:
        agents = [workspace.cluster(1)[0] for workspace in workspaces]
        for agent in agents:
            # Their defaults may differ.
            agent.terminate()
            agent.configuration.write_text(agent.configuration.read_text().replace("[api]", 'synchronous = "normal"\n[api]'))
            agent.start()
            for first in range(1, ROWS, 1000):
                rows = [["INSERT INTO rows (id, node, payload) VALUES (?, ?, ?)", [row, "node-1", "x" * 20]] for row in range(first, first + 1000)]
                post(agent.api_port, "/v1/transactions", json.dumps(rows).encode())
        script = pathlib.Path(workspaces[0].directory) / "load.lua"
        for number in range(parsed.rounds):
            # Who comes first changes from round to round.
            order = (0, 1) if number % 2 else (1, 0)
            for name, (kind, connections) in LOADS.items():
                for build in order:
                    key += 100_000_000
                    script.write_text(QUERIES if kind == "queries" else INSERTS % key)
                    seen.setdefault(name, ([], []))[build].append(wrk(agents[build].api_port, script, connections, parsed.seconds)[0])
            for build in order:
                seen.setdefault("a stream of 1,000,000 rows, MB/s", ([], []))[build].append(stream(agents[build])[0])
    finally:
        for workspace in workspaces:
            workspace.close()
    print(f"Measured on {machine()}.\n")
    print_fragment(
        "Two builds", f"Medians of {parsed.rounds} rounds of {parsed.seconds} s; ratios are medians of the rounds' ratios. Both have `synchronous = \"normal\"`.", ["load", "before", "now", "ratio"],
        [[name, *(f"{statistics.median(values):,.0f}" for values in pair), f"{statistics.median(now / then for then, now in zip(*pair)):.2f}"]
         for name, pair in seen.items()])


if __name__ == "__main__":
    main()
