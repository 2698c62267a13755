#!/usr/bin/env python3
"""How long a new node takes to have a large table, in how much memory, and what the giver's writes notice: by a copy, and by versions.

All files are below $TMPDIR, which needs four times the size of the database. For 10 GB: --rows 23300000 --ways copy
The giver writes alone before the new node comes and after it has gone, because what a disk takes for a sync drifts.
"""

import argparse
import multiprocessing
import multiprocessing.synchronize
import os
import pathlib
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from multiprocessing.connection import Connection

from common import Agent, Workspace, arguments, machine, percentile, print_fragment
from harness import Client, wait_until

SCHEMA = """
CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, name TEXT, number INTEGER, payload TEXT);
CREATE TABLE u (id INTEGER PRIMARY KEY NOT NULL, v TEXT);
"""
# As tables of services are: a key that is no rowid and comes in no order, and another index.
INDEXED = SCHEMA.replace("id INTEGER PRIMARY KEY NOT NULL, name TEXT,", "id INTEGER, name TEXT PRIMARY KEY NOT NULL,")
INDEXED += "CREATE INDEX t_id ON t (id);"
BATCH = 10_000
ROW_BYTES = 430
PAUSE = 0.005
# Rows by which the new node is seen to have all. Looking at more would map its file into the memory that is measured.
SAMPLES = 64
PATIENCE = 3_600
WAYS = ("copy", "indexed", "apart", "versions")


class Writer:
    """Writes single rows and notes how long each takes. A process, so that it never waits for this interpreter."""

    def __init__(self, agent: Agent, pause: float = PAUSE) -> None:
        self.ended = multiprocessing.Event()
        self.results, theirs = multiprocessing.Pipe(duplex=False)
        multiprocessing.Process(target=self.run, args=(agent.api_port, pause, self.ended, theirs), daemon=True).start()

    @staticmethod
    def run(port: int, pause: float, ended: multiprocessing.synchronize.Event, results: Connection) -> None:
        client, times = Client(port, PATIENCE), []
        while not ended.is_set():
            began = time.monotonic()
            client.execute(f"INSERT INTO u VALUES ({time.time_ns()}, 'x')")
            times.append(time.monotonic() - began)
            time.sleep(pause)
        results.send(times)

    def end(self) -> list[float]:
        """Seconds of each write."""
        self.ended.set()
        return self.results.recv()


def spread(times: list[float]) -> str:
    return " / ".join(f"{percentile(times, share) * 1000:.1f}" for share in (50, 90, 99))


def disk_speed(size: int) -> float:
    """Bytes a second at which so many are written in a row and made durable."""
    piece = os.urandom(1 << 20)
    with tempfile.TemporaryFile(buffering=0) as file:
        began = time.monotonic()
        written = sum(file.write(piece) for _ in range(0, size, len(piece)))
        os.fsync(file.fileno())
        return written / (time.monotonic() - began)


def narrow_link(megabits: int) -> None:
    """Goes on in a network of its own, whose loopback carries so much of UDP. Clients, which speak TCP, are not held up."""
    if "PATINA_OWN_NETWORK" not in os.environ:
        os.execvpe("unshare", ["unshare", "--map-root-user", "--net", sys.executable, *sys.argv], {**os.environ, "PATINA_OWN_NETWORK": "1"})
    for command in (
        "ip link set lo mtu 1500 up", "tc qdisc add dev lo root handle 1: htb",
        f"tc class add dev lo parent 1: classid 1:1 htb rate {megabits}mbit burst 256k cburst 256k quantum 65536",
        "tc filter add dev lo parent 1: protocol ip u32 match ip protocol 17 0xff flowid 1:1",
    ):
        subprocess.run(command.split(), check=True)


def filled(workspace: Workspace, rows: int, lines: str, schema: str = SCHEMA) -> Agent:
    """A giver that has stopped, so that its rows are on the disk before anything is timed."""
    giver = Agent(workspace, "giver", schema=schema, lines=lines).start()
    client = giver.client(120)
    name = "'row ' || i" if schema == SCHEMA else "hex(randomblob(8))"
    for first in range(0, rows, BATCH):
        numbers = f"WITH RECURSIVE n(i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM n WHERE i < {min(first + BATCH, rows) - 1})"
        client.execute(f"{numbers} INSERT INTO t SELECT i, {name}, i, hex(randomblob(180)) FROM n")
    giver.terminate(60)
    os.sync()
    return giver


def halves() -> tuple[set[int], set[int]]:
    """The processors of the giver and its client, and those of the new node and all else: as near as one machine gets to two."""
    processors = sorted(os.sched_getaffinity(0))
    if len(processors) < 2:
        raise SystemExit("the way `apart` takes two processors")
    return set(processors[:len(processors) // 2]), set(processors[len(processors) // 2:])


def alone(giver: Agent, seconds: float) -> list[float]:
    """Seconds of each write without a new node."""
    writer = Writer(giver)
    time.sleep(seconds)
    times = writer.end()
    # In the first ones caches are cold, and the log's file still grows.
    return times[len(times) // 4:]


def join(giver: Agent, taker: Agent, rows: int, of_taker: set[int]) -> tuple[float, int, float, list[float]]:
    """Seconds until the new node has all rows, its peak memory in bytes, seconds of its longest write and of each of the giver's."""
    samples = range(0, rows, BATCH * -(-rows // (BATCH * SAMPLES)))
    found = f"SELECT count(*) FROM t WHERE id IN ({', '.join(map(str, samples))})"
    writer, began = Writer(giver), time.monotonic()
    os.sched_setaffinity(0, of_taker)
    taker.start(wait=False)
    wait_until(taker.answers, 20, "the new node answers")
    client, own = taker.client(120), Writer(taker, pause=0.1)
    wait_until(lambda: client.scalar(found) == len(samples), PATIENCE, "the new node has the rows", pause=max(0.02, rows / 1e8))
    took, peak, giving = time.monotonic() - began, taker.resident_bytes("VmHWM"), writer.end()
    waited = max(own.end())
    wait_until(lambda: client.scalar("SELECT count(*) FROM t") == rows, 60, "the new node has every row", pause=1)
    taker.kill()
    return took, peak, waited, giving


def measure(options: argparse.Namespace, way: str, limit: float) -> Iterator[list[str]]:
    """A line of the table for each round. The limit is the speed of the link or of the disk, in bytes a second."""
    workspace = Workspace(options.patina)
    everywhere = os.sched_getaffinity(0)
    # What is started inherits them.
    of_giver, of_taker = halves() if way == "apart" else (everywhere, everywhere)
    lines = "copy_above_mb = 0" if way == "versions" else ""
    schema = INDEXED if way == "indexed" else SCHEMA
    try:
        giver = filled(workspace, options.rows, lines, schema)
        size = giver.database.stat().st_size
        for number in range(options.rounds):
            os.sched_setaffinity(0, of_giver)
            before = alone(giver.start(), options.quiet)
            taker = Agent(workspace, f"taker-{number}", [giver], schema=schema, lines=lines)
            with tempfile.TemporaryDirectory(dir=options.elsewhere or workspace.directory, ignore_cleanup_errors=True) as folder:
                taker.database = pathlib.Path(folder) / "patina.db"
                taker.write_configuration([giver], None, lines)
                took, peak, waited, giving = join(giver, taker, options.rows, of_taker)
            giver.terminate(60)
            os.sync()
            os.sched_setaffinity(0, of_giver)
            after = alone(giver.start(), options.quiet)
            giver.terminate(60)
            by = "a copy" if "receiving a snapshot" in taker.log_text() and "transfer abandoned" not in taker.log_text() else "versions"
            ratio = percentile(giving, 99) / min(percentile(before, 99), percentile(after, 99))
            yield [
                f"{by}, {way}" if way in ("apart", "indexed") else by, f"{size / 1e6:.0f} MB", f"{took:.1f} s",
                f"{size / took / limit:.0%} of {limit / 1e6:.0f} MB/s", f"{peak / 2**20:.0f} MiB", f"{waited:.2f} s", spread(giving),
                f"{max(giving) * 1000:.0f} ms", spread(before), spread(after), f"{ratio:.2f}"]
    finally:
        workspace.close()
        os.sched_setaffinity(0, everywhere)


def main() -> None:
    parsed = arguments(
        __doc__, rows=(600_000, f"rows of the table, {ROW_BYTES} bytes each"), quiet=(20.0, "seconds for which the giver writes alone"),
        link=(0, "Mbit/s between the agents, with `unshare` and `tc`; 0: as fast as loopback is"),
        elsewhere=("", "a folder for the new node's database, on another disk or in memory"),
        ways=(",".join(WAYS), "the lines of the table"), rounds=(1, "new nodes, one after the other, for each way"))
    ways = parsed.ways.split(",")
    if not set(ways) <= set(WAYS):
        raise SystemExit(f"--ways takes some of {','.join(WAYS)}")
    if parsed.link:
        narrow_link(parsed.link)
    # Before all else: the disk is busy with that file for a while after it is gone.
    limit = min(disk_speed(parsed.rows * ROW_BYTES), parsed.link * 1e6 / 8 or float("inf"))
    print_fragment(
        "A new node",
        f"Two agents on loopback ({machine()}). One has {parsed.rows:,} rows, written {BATCH:,} at a time, and writes a single row every "
        f"{PAUSE * 1000:.0f} ms. The other starts empty; its time runs from the start of its process until it shows all rows. Both share "
        f"{'' if parsed.elsewhere else 'disk and '}processors; *apart*, each has half of the processors, "
        "the giver with its client. The disk's speed is that of one "
        "file of the same size, written in a row and synced.",
        ["by", "database", "time", "of link or disk", "peak memory", "its longest write", "giver's writes, p50 / p90 / p99 ms",
         "longest", "before", "after", "p99, times the lower of these"],
        (line for way in ways for line in measure(parsed, way, limit)))


if __name__ == "__main__":
    main()
