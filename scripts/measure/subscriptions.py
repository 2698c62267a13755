#!/usr/bin/env python3
"""How soon subscribers hear of a write, what they cost writers, and what they take of memory. Clients and agent share the cores."""

import collections
import gc
import re
import time

from common import Workspace, arguments, machine, percentile, print_fragment
from harness import check
from streams import Loop, Stream, request

SCHEMA = """
CREATE TABLE items (id INTEGER PRIMARY KEY NOT NULL, grp INTEGER NOT NULL DEFAULT 0, n INTEGER NOT NULL DEFAULT 0, name TEXT NOT NULL DEFAULT '');
CREATE INDEX items_grp ON items (grp);
"""
ROWS = 20_000
CHANGE = re.compile(rb'"change":\["update",\d+,\[\d+,(\d+)\]')
WRITERS = 32


class Writers:
    """Connections that send an UPDATE each time that they are asked, and note when it was answered."""

    def __init__(self, loop, port):
        self.answered = {}
        self.free = []
        for _ in range(WRITERS):
            writer = Stream(loop, port, b"", None)
            loop.callbacks[writer.socket.fileno()] = lambda writer=writer: self.answer(writer)
            writer.number = None
            self.free.append(writer)

    def answer(self, writer):
        data = writer.socket.recv(65_536)
        check(data.startswith(b"HTTP/1.1 200"), f"a write failed: {data[:300]}")
        self.answered[writer.number] = time.monotonic()
        self.free.append(writer)

    def send(self, number, row):
        """False when all connections wait for an answer."""
        if not self.free:
            return False
        writer = self.free.pop()
        writer.number = number
        writer.socket.sendall(request("/v1/transactions", [["UPDATE items SET n = ? WHERE id = ?", [number, row]]]))
        return True


def fill(agent):
    client = agent.client()
    for first in range(0, ROWS, 2_000):
        values = ", ".join(f"({row}, {row}, 0, 'item {row}')" for row in range(first, first + 2_000))
        client.execute(f"INSERT INTO items (id, grp, n, name) VALUES {values}")


def subscribe(loop, agent, queries):
    """Opens a stream for each query and waits until all have their rows."""
    heard, ready = [], set()

    def lines(stream, new):
        now = time.monotonic()
        for line in new:
            if match := CHANGE.search(line):
                heard.append((int(match[1]), now, stream))
            elif b'"eoq"' in line:
                ready.add(stream)
            elif b'"error"' in line:
                raise SystemExit(line.decode())

    streams = []
    for query in queries:
        streams.append(Stream(loop, agent.api_port, request("/v1/subscriptions", query), lines))
        # The agent begins 128 of them at a time, and refuses more.
        if len(streams) % 50 == 0:
            loop.run(60, lambda: len(ready) == len(streams))
    loop.run(60, lambda: len(ready) == len(queries))
    check(len(ready) == len(queries), f"{len(ready)} of {len(queries)} subscriptions have their rows")
    return streams, heard


def latencies(agent, queries, rate, seconds, expected):
    """Writes at a steady rate; the times from the answer of each write until clients have heard of it, and how much all of them heard."""
    loop = Loop()
    streams, heard = subscribe(loop, agent, queries)
    # This process reads for all clients. Where each event goes to all of them it would be the slowest part and measure itself, so every
    # tenth is timed, and the others are read a few at a time.
    timed = set(streams if expected == 1 else streams[::10])
    others = collections.deque(stream for stream in streams if stream not in timed)
    for stream in others:
        loop.remove(stream.socket)

    def read_others():
        for _ in range(min(10, len(others))):
            others[0].readable()
            others.rotate(-1)

    writers = Writers(loop, agent.api_port)
    # Python would stop now and then to look through all that was heard, and events would seem late.
    gc.disable()
    began, number, late = time.monotonic(), 0, 0
    while number < rate * seconds:
        due = int((time.monotonic() - began) * rate)
        while number < min(due, rate * seconds):
            number += 1
            if not writers.send(number, number % len(queries) if expected == 1 else number % 100):
                late += 1
                break
        loop.run(0.002)
        read_others()
    end = time.monotonic() + 10
    while time.monotonic() < end and (len(writers.answered) < number - late or len(heard) < len(writers.answered) * expected):
        loop.run(0.002)
        read_others()
    gc.enable()
    times = [max(0, at - writers.answered[change]) for change, at, stream in heard if stream in timed and change in writers.answered]
    for stream in streams:
        stream.close()
    return times, len(heard), len(writers.answered) * expected


def write_rate(agent, seconds, subscribers):
    """Transactions per second that 32 connections get done, each waiting for its answer."""
    loop = Loop()
    streams, _ = subscribe(loop, agent, subscribers) if subscribers else ([], None)
    writers = Writers(loop, agent.api_port)
    number, began = 0, time.monotonic()
    while time.monotonic() - began < seconds:
        while writers.free:
            number += 1
            writers.send(number, number % ROWS)
        loop.run(0.001)
    rate = len(writers.answered) / (time.monotonic() - began)
    for stream in streams:
        stream.close()
    return rate


def main():
    parsed = arguments(__doc__, seconds=(10, "how long each load lasts"), subscribers=(1_000, "clients"))
    count, rows = parsed.subscribers, []
    parameters = [["SELECT id, n FROM items WHERE grp = ?", [number]] for number in range(count)]
    texts = [f"SELECT id, n FROM items WHERE grp = {number} AND name <> 'x{number}'" for number in range(count)]
    loads = [
        (f"one text, {count} parameters; 1,000 writes/s, each for one subscriber", parameters, 1_000, 1, 15),
        (f"{count} different filters; 1,000 writes/s, each for one subscriber", texts, 1_000, 1, 30),
        (f"{count} clients of one query; 50 writes/s", ["SELECT id, n FROM items WHERE id < 100"] * count, 50, count, 25),
    ]
    for what, queries, rate, expected, goal in loads:
        workspace = Workspace(parsed.patina)
        try:
            agent = workspace.cluster(1, schema=SCHEMA)[0]
            fill(agent)
            times, events, wanted = latencies(agent, queries, rate, parsed.seconds, expected)
            check(times, "no subscriber heard anything")
            figures = [f"{percentile(times, share) * 1000:.1f}" for share in (50, 99, 100)]
            rows.append([what, f"{events:,} of {wanted:,}", *figures, f"≤ {goal}"])
        finally:
            workspace.close()
    print(f"Measured on {machine()}. Clients and agent share these cores.\n")
    print_fragment(
        "How soon subscribers hear of a write", "From the answer of the transaction until the client has read the event, in milliseconds.",
        ["load", "events", "p50", "p99", "longest", "goal of p99"], rows)

    workspace = Workspace(parsed.patina)
    try:
        agent = workspace.cluster(1, schema=SCHEMA)[0]
        fill(agent)
        agent.client().query("SELECT count(*) FROM items")
        before = agent.resident_bytes("RssAnon")
        loop = Loop()
        streams, _ = subscribe(loop, agent, [["SELECT id, name FROM items WHERE grp = ?", [row]] for row in range(5_000, 5_000 + count)])
        loop.run(2)
        grown = (agent.resident_bytes("RssAnon") - before) / count / 1024
        for stream in streams:
            stream.close()
        write_rate(agent, 2, [])
        rates = {name: [] for name in ("without", "with")}
        for _ in range(3):
            rates["without"].append(write_rate(agent, parsed.seconds / 3, []))
            rates["with"].append(write_rate(agent, parsed.seconds / 3, parameters))
        without, subscribed = sorted(rates["without"])[1], sorted(rates["with"])[1]
        print_fragment(
            "What subscribers cost", "Writes by 32 connections in turn without and with subscribers, of which each write concerns one.",
            ["", "seen", "goal"], [
                [f"writes/s without, and with {count} subscriptions", f"{without:,.0f}, {subscribed:,.0f} ({subscribed / without:.2f})", "≥ 0.8"],
                ["memory of an idle subscription, with its connection", f"{grown:.1f} KiB", "≤ 16 KiB"],
            ])
    finally:
        workspace.close()


if __name__ == "__main__":
    main()
