#!/usr/bin/env python3
"""One agent with little of everything: 192 MiB of memory, 1,024 descriptors and a root that cannot be written.

Hungry queries, followed queries that take long, slow clients, writers and requests that are drawn from its OpenAPI document are at it all
the time. It must outlive them, keep what it acknowledged, and answer ordinary clients meanwhile. The memory is a control group's where
this machine lets us make one; elsewhere it is looked at, and too much is a failure. An answer that comes late is told at once,
and fails the run at its end.
"""

import argparse
import contextlib
import json
import os
import pathlib
import random
import shutil
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from typing import TypeVar

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from harness import SCHEMA, Agent, Failure, Workspace, check
from readers import Follower
from streams import Loop, request

Result = TypeVar("Result")

MEBIBYTE = 1 << 20
DRAWING = pathlib.Path(__file__).resolve().parents[1] / "fuzz" / "openapi.py"
TABLES = """
CREATE TABLE bulk (id INTEGER PRIMARY KEY NOT NULL, n INTEGER, text TEXT);
CREATE TABLE marks (id INTEGER PRIMARY KEY NOT NULL, n INTEGER);
"""
SERIES = "WITH RECURSIVE s(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM s WHERE x < {}) "
ROWS = 100_000
# A quarter of the default. At sixteen times as much the agent ends queries that hold its log back.
LOG_MEGABYTES = 16
# Late answers that the failure lists.
LISTED = 10
# An event that has not come after so many seconds is not late, but lost.
EVENT_PATIENCE = 60
HUNGRY = [
    "SELECT * FROM bulk ORDER BY text",
    "SELECT a.text || b.text FROM bulk a, bulk b ORDER BY 1",
    "SELECT count(DISTINCT a.text || b.n) FROM bulk a, bulk b",
    "SELECT group_concat(text) FROM bulk",
    "SELECT json_group_array(text) FROM bulk, (SELECT 1 FROM bulk LIMIT 50)",
    "SELECT hex(zeroblob(200000000))",
    SERIES.format(10**12) + "SELECT x, hex(randomblob(1000)) FROM s ORDER BY 2",
    SERIES.format(10**15) + "SELECT count(*) FROM s",
    "SELECT a.*, b.* FROM bulk a, bulk b",
]
FOLLOWED = [
    "SELECT n % 1000, count(*), max(text) FROM bulk GROUP BY 1",
    "SELECT count(DISTINCT a.n || b.n) FROM bulk a, bulk b",
    "SELECT id, text FROM bulk WHERE id % 7 = {}",
    "SELECT * FROM bulk",
    "SELECT a.id FROM bulk a JOIN bulk b ON a.n = b.n + {} ORDER BY b.text LIMIT 10",
    "SELECT id FROM bulk WHERE text ->> '$.x' = {}",
]
# The first makes the root read-only for the agent, but for its own directory.
READ_ONLY = """
mount --make-rprivate / || exit 1
for place in / /tmp /var/tmp; do mount --bind $place $place && mount -o remount,ro,bind $place; done
mount --bind "$0" "$0" && mount -o remount,rw,bind "$0" && cd "$0" && exec "$@"
"""


def works(*words: str) -> bool:
    """True when this machine lets us run a program so."""
    with contextlib.suppress(OSError):
        return subprocess.run([*words, "true"], check=False, capture_output=True, timeout=20).returncode == 0
    return False


def own_group(megabytes: int) -> pathlib.Path | None:
    """The directory of a new control group with so much memory, of either version; None where it cannot be made."""
    for parent, limit in (("/sys/fs/cgroup", "memory.max"), ("/sys/fs/cgroup/memory", "memory.limit_in_bytes")):
        group = pathlib.Path(parent, f"patina-small-{os.getpid()}")
        with contextlib.suppress(OSError):
            group.mkdir()
            try:
                # A plain folder, beside the hierarchies of the first version, takes any file.
                if not (group / limit).exists():
                    raise FileNotFoundError(limit)
                (group / limit).write_text(str(megabytes * MEBIBYTE))
                return group
            except OSError:
                group.rmdir()
    return None


def confine(agent: Agent, megabytes: int, descriptors: int) -> bool:
    """The words before the agent's own that take things away from it. Says what is not possible here."""
    words, is_bounded = [], False
    scope = ["systemd-run", "--scope", "--quiet", "-p", f"MemoryMax={megabytes}M", "-p", "MemorySwapMax=0"]
    if shutil.which("systemd-run") and works(*scope):
        words, is_bounded = scope, True
    elif group := own_group(megabytes):
        words, is_bounded = ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', str(group)], True
    else:
        print("skipped the memory limit: cannot create a control group, so the agent's memory is only monitored", flush=True)
    root = ["unshare", "--mount", "sh", "-c", READ_ONLY, str(agent.directory)]
    if works(*root):
        words += root
    else:
        print("skipped the read-only root: cannot create a mount namespace or mount in it", flush=True)
    agent.prefix = [*words, "prlimit", f"--nofile={descriptors}:{descriptors}"]
    return is_bounded


class Crowd:
    """Clients that want too much, each on a thread of its own, until the end."""

    def __init__(self, agent: Agent) -> None:
        self.agent, self.stop, self.counts, self.held = agent, threading.Event(), {}, []
        self.threads = []

    def add(self, work: Callable[[random.Random], None], count: int) -> None:
        for number in range(count):
            thread = threading.Thread(target=self.repeat, args=(work, random.Random(number)), daemon=True)
            self.threads.append(thread)
            thread.start()

    def repeat(self, work: Callable[[random.Random], None], draw: random.Random) -> None:
        while not self.stop.is_set():
            with contextlib.suppress(OSError):
                work(draw)
            self.counts[work.__name__] = self.counts.get(work.__name__, 0) + 1
            self.stop.wait(0.05)

    def connect(self, path: str, body: str | list[str]) -> socket.socket:
        connection = socket.create_connection(("127.0.0.1", self.agent.api_port), timeout=10)
        connection.sendall(request(path, body))
        return connection

    def hungry(self, draw: random.Random) -> None:
        """Reads the answer for a few seconds, and goes."""
        with self.connect("/v1/queries", draw.choice(HUNGRY)) as connection:
            end = time.monotonic() + draw.uniform(0.5, 8)
            while time.monotonic() < end and connection.recv(1 << 16):
                pass

    def slow(self, draw: random.Random) -> None:
        """Takes nothing for a while."""
        with self.connect("/v1/queries", "SELECT a.text, b.text FROM bulk a, bulk b"):
            self.stop.wait(draw.uniform(1, 20))

    def follower(self, draw: random.Random) -> None:
        """Follows a query, and takes a little now and then."""
        with self.connect("/v1/subscriptions", draw.choice(FOLLOWED).format(draw.randrange(50))) as connection:
            for _ in range(draw.randrange(1, 30)):
                if self.stop.wait(1) or not connection.recv(1 << 12):
                    return

    def writer(self, draw: random.Random) -> None:
        """Changes many rows at once."""
        first = draw.randrange(ROWS)
        update = f"UPDATE bulk SET n = n + 1, text = hex(randomblob(100)) WHERE id BETWEEN {first} AND {first + 2000}"
        with self.connect("/v1/transactions", [update]) as connection:
            connection.recv(1 << 12)

    def idle(self, draw: random.Random) -> None:
        """Connects, and says nothing."""
        with socket.create_connection(("127.0.0.1", self.agent.api_port), timeout=10):
            self.stop.wait(draw.uniform(5, 60))


class Customer:
    """An ordinary client: reads, writes, and hears of what it wrote. Keeps the longest time that each took, and what came late."""

    def __init__(self, agent: Agent) -> None:
        self.agent, self.loop, self.client = agent, Loop(), agent.client(timeout=60)
        self.marks = Follower(self.loop, agent, "/v1/subscriptions", "SELECT id, n FROM marks")
        self.loop.run(10, lambda: self.marks.count("eoq"))
        self.written, self.refused, self.slowest = 0, 0, {}
        self.began, self.late = time.monotonic(), []
        # It connects anew now and then, as health checks and scripts do.
        self.connected = time.monotonic()
        self.client.scalar("SELECT 1")

    def measure(self, what: str, seconds: float, action: Callable[[], Result]) -> Result:
        began = time.monotonic()
        result = action()
        took = time.monotonic() - began
        if took >= seconds:
            self.late.append(f"{what} took {took:.1f} s, more than {seconds} s, at minute {(began - self.began) / 60:.1f}")
            print(f"    late: {self.late[-1]}", flush=True)
            # At the end the log no longer says what happened now.
            if len(self.late) <= LISTED:
                print(self.agent.log_end(), flush=True)
            # A connection that was idle for so long may have given way to others.
            self.client, self.connected = self.agent.client(timeout=60), time.monotonic()
        self.slowest[what] = max(self.slowest.get(what, 0), took)
        return result

    def visit(self) -> None:
        if time.monotonic() - self.connected > 20:
            self.client, self.connected = self.agent.client(timeout=60), time.monotonic()
        answer = self.measure("a query", 30, lambda: self.client.request("POST", "/v1/queries", json.dumps("SELECT count(*) FROM marks")))
        # Whoever is refused is told to come again.
        check(answer.status in (200, 503), f"a query: {answer.status} {answer.text[:300]}")
        self.refused += answer.status == 503
        insert = f"INSERT INTO marks VALUES ({self.written + 1}, 0)"
        answer = self.measure("a write", 60, lambda: self.client.transact([insert]))
        check(answer.status in (200, 503), f"a write: {answer.status} {answer.text[:300]}")
        self.refused += answer.status == 503
        if answer.status == 200:
            self.written += 1
            self.measure("an event", 10, lambda: self.loop.run(EVENT_PATIENCE, lambda: self.has_heard() or self.marks.has_ended))
        check(not self.marks.has_ended, f"the subscription ended: {self.marks.events[-1:]}\n{self.agent.log_end()}")
        check(self.has_heard(), f"an event did not come within {EVENT_PATIENCE} s\n{self.agent.log_end()}")

    def has_heard(self) -> bool:
        return self.marks.count("change") >= self.written


def soak(workspace: Workspace, minutes: float, megabytes: int, descriptors: int) -> None:
    agent = Agent(workspace, "small", schema=SCHEMA + TABLES, lines=f"[perf]\nwal_threshold_mb = {LOG_MEGABYTES}\n")
    is_bounded = confine(agent, megabytes, descriptors)
    if not is_bounded:
        agent.configuration.write_text(agent.configuration.read_text().replace("[perf]\n", f"[perf]\navailable_mb = {megabytes}\n"))
    agent.start()
    client = agent.client(timeout=60)
    for first in range(0, ROWS, 10_000):
        client.execute(SERIES.format(10_000) + f"INSERT INTO bulk SELECT {first} + x, x, hex(randomblob(100)) FROM s")
    customer, crowd = Customer(agent), Crowd(agent)
    for work, count in ((crowd.hungry, 24), (crowd.slow, 24), (crowd.follower, 60), (crowd.writer, 3), (crowd.idle, 700)):
        crowd.add(work, count)
    drawing = subprocess.Popen(
        [sys.executable, DRAWING, "--port", str(agent.api_port), "--seconds", str(minutes * 60)], stdout=subprocess.PIPE, text=True
    )
    most, longest_log = 0, 0
    try:
        while drawing.poll() is None:
            check(agent.process.poll() is None, f"the agent ended with {agent.process.returncode}\n{agent.log_end()}")
            with contextlib.suppress(OSError):
                most = max(most, agent.resident_bytes("RssAnon"))
            check(is_bounded or most < megabytes * MEBIBYTE, f"{most // MEBIBYTE} MiB in memory\n{agent.log_end()}")
            longest_log = max(longest_log, *(log.stat().st_size for log in agent.directory.glob("*.db-wal")))
            check(longest_log < 48 * LOG_MEGABYTES * MEBIBYTE, f"a write-ahead log of {longest_log // MEBIBYTE} MiB\n{agent.log_end()}")
            customer.visit()
            time.sleep(0.2)
    finally:
        crowd.stop.set()
        drawing.kill()
        times = ", ".join(f"{what} {took:.2f} s" for what, took in customer.slowest.items())
        print(f"    {customer.written} writes, {customer.refused} refusals, at most {most // MEBIBYTE} MiB; slowest: {times}")
        print(f"    the write-ahead log had at most {longest_log // MEBIBYTE} MiB")
        print(f"    beside them: {crowd.counts}")
    check(drawing.returncode == 0, f"a drawn request was not answered as the document says\n{agent.log_end()}")
    print(f"    drawn requests: {drawing.communicate()[0].strip()}")
    for thread in crowd.threads:
        thread.join(20)
    check(customer.client.scalar("SELECT count(*) FROM marks") == customer.written, "all marks are there")
    agent.terminate(20)
    listed = "".join(f"\n    {note}" for note in customer.late[:LISTED])
    check(not customer.late, f"answers that came late: {len(customer.late)}{listed}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--patina", default=".build/release/patina", help="the executable to test")
    parser.add_argument("--minutes", type=float, default=60, help="how long it has to hold (default: 60)")
    parser.add_argument("--megabytes", type=int, default=192, help="memory (default: 192)")
    parser.add_argument("--descriptors", type=int, default=1_024, help="open files and connections (default: 1024)")
    parser.add_argument("--keep", action="store_true", help="keep the agent's directory with its log")
    parsed = parser.parse_args()
    workspace = Workspace(parsed.patina, keep=parsed.keep)
    try:
        soak(workspace, parsed.minutes, parsed.megabytes, parsed.descriptors)
    except Failure as failure:
        sys.exit(f"failed: {failure}")
    finally:
        workspace.close()
    print("held")


if __name__ == "__main__":
    os.environ.setdefault("PYTHONUNBUFFERED", "1")
    main()
