#!/usr/bin/env python3
"""How long a new node takes to have a large table, in how much memory, and what the giver's writes notice: by a copy, and by versions."""

import threading
import time

from common import Agent, Workspace, arguments, machine, milliseconds, percentile, print_fragment

SCHEMA = """
CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, name TEXT, number INTEGER, payload TEXT);
CREATE TABLE u (id INTEGER PRIMARY KEY NOT NULL, v TEXT);
"""
BATCH = 10_000
PAUSE = 0.005


def write_until(agent: Agent, ended: threading.Event, times: list[float]) -> None:
    client = agent.client(120)
    while not ended.is_set():
        began = time.monotonic()
        client.execute(f"INSERT INTO u VALUES ({time.time_ns()}, 'x')")
        times.append(time.monotonic() - began)
        ended.wait(PAUSE)


def join(patina: str, rows: int, threshold: int, quiet: float) -> list[str]:
    """One line of the table."""
    workspace = Workspace(patina)
    lines = f"copy_above_mb = {threshold}"
    try:
        giver = Agent(workspace, "giver", schema=SCHEMA, lines=lines).start()
        for first in range(0, rows, BATCH):
            numbers = f"WITH RECURSIVE n(i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM n WHERE i < {min(first + BATCH, rows) - 1})"
            giver.client(120).execute(f"{numbers} INSERT INTO t SELECT i, 'row ' || i, i, hex(randomblob(180)) FROM n")
        # The load is on the disk before anything is timed.
        giver.terminate(60)
        giver.start()
        alone: list[float] = []
        ended = threading.Event()
        threading.Timer(quiet, ended.set).start()
        write_until(giver, ended, alone)

        giving: list[float] = []
        ended = threading.Event()
        writer = threading.Thread(target=write_until, args=(giver, ended, giving))
        taker = Agent(workspace, "taker", [giver], schema=SCHEMA, lines=lines)
        writer.start()
        try:
            began = time.monotonic()
            client = taker.start().client(120)
            # One row of each transaction: counting all would map the file into the memory that is measured.
            samples = range(0, rows, BATCH)
            while client.scalar(f"SELECT count(*) FROM t WHERE id IN ({', '.join(map(str, samples))})") < len(samples):
                time.sleep(0.02)
            took, peak = time.monotonic() - began, taker.resident_bytes("VmHWM")
        finally:
            ended.set()
            writer.join()
        if client.scalar("SELECT count(*) FROM t") != rows:
            raise SystemExit("the new node lacks rows")
        way = "a copy" if "the copy of the database is installed" in taker.log_text() else "versions"
        size = giver.database.stat().st_size
        writes = [milliseconds(percentile(each, 99)) for each in (giving, alone)]
        return [way, f"{size / 1e6:.0f} MB", f"{took:.1f} s", f"{peak / 2**20:.0f} MiB", *writes]
    finally:
        workspace.close()


def main() -> None:
    parsed = arguments(__doc__, rows=(600_000, "rows of the table"), quiet=(5.0, "seconds for which the giver writes alone"))
    print_fragment(
        "A new node",
        f"Two agents on loopback ({machine()}). One has {parsed.rows:,} rows, written {BATCH:,} at a time, and writes a single row every "
        f"{PAUSE * 1000:.0f} ms. The other starts empty; its time runs from the start of its process until it shows all rows.",
        ["by", "database", "time", "peak memory", "giver's write p99", "without a new node"],
        [join(parsed.patina, parsed.rows, threshold, parsed.quiet) for threshold in (8, 0)])


if __name__ == "__main__":
    main()
