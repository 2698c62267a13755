#!/usr/bin/env python3
"""The instructions that a whole agent takes for a query and for a transaction over HTTP, beside those of another build."""

import pathlib
import re
import subprocess

from common import Workspace, arguments, print_fragment
from harness import Agent

SCHEMA = "CREATE TABLE rows (id INTEGER PRIMARY KEY NOT NULL, payload TEXT);"


def count(patina: str, requests: int) -> tuple[float, float]:
    """Of all threads, for each transaction and for each query."""
    workspace = Workspace(patina)
    try:
        agent = Agent(workspace, "agent", schema=SCHEMA)
        prefix = agent.directory / "counts"
        agent.prefix = ["valgrind", "--quiet", "--tool=callgrind", "--instr-atstart=no", f"--callgrind-out-file={prefix}"]
        client = agent.start().client(timeout=120)

        def control(*words: str) -> None:
            subprocess.run(["callgrind_control", *words, str(agent.process.pid)], check=True, capture_output=True)

        def work(keys: range) -> None:
            for key in keys:
                client.execute(["INSERT INTO rows VALUES (?, ?)", [key, "x" * 20]])
            control("--dump")
            for key in keys:
                client.query(["SELECT id, payload FROM rows WHERE id = ?", [key]])
            control("--dump")

        control("--instr=on")
        # The first ones compile statements and start threads.
        work(range(20))
        work(range(20, 20 + requests))
        totals = [re.findall(r"^totals: (\d+)", pathlib.Path(f"{prefix}.{dump}").read_text(), re.MULTILINE)[0] for dump in (3, 4)]
        return int(totals[0]) / requests, int(totals[1]) / requests
    finally:
        workspace.close()


def main() -> None:
    parsed = arguments(__doc__, previous=("", "the executable to compare with"), requests=(2_000, "of each kind"))
    before, now = (count(path, parsed.requests) for path in (parsed.previous, parsed.patina))
    rows = [
        (name, f"{old:,.0f}", f"{new:,.0f}", f"{100 * new / old - 100:+.1f}%")
        for name, old, new in zip(("a transaction of one row", "a point query"), before, now, strict=True)
    ]
    text = "Counted by callgrind, in all threads. Work that is due by the clock is in it: more, the busier the machine."
    print_fragment("Instructions of a request", text, ["", "the other build", "this one", "change"], rows)


if __name__ == "__main__":
    main()
