#!/usr/bin/env python3
"""Measures the time from the timestamp of Podman's `start` event to the first DNS answer on another host. Needs root."""

import argparse
import contextlib
import json
import pathlib
import statistics
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from namespaces import Lines
from podman_guide import IMAGE, podman_hosts
from support import Workspace

AIM_MS = 300
# Asks every 2 ms, and prints the time of the first answer with a record. All hosts have the same clock.
POLL = r"""
import socket, sys, time
name = b"".join(bytes([len(label)]) + label.encode() for label in (sys.argv[1], "service", "consul", ""))
client = socket.socket(type=socket.SOCK_DGRAM)
client.connect(("127.0.0.1", 8600))
print(flush=True)
while client.send(b"\0\1\0\0\0\1" + bytes(6) + name + b"\0\1\0\1") and client.recv(512)[7] == 0:
    time.sleep(0.002)
print(time.time_ns(), flush=True)
"""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--patina", default=".build/release/patina")
    parser.add_argument("--containers", type=int, default=30)
    arguments = parser.parse_args()
    delays = []
    with contextlib.closing(Workspace(arguments.patina)) as workspace, podman_hosts(workspace) as guide:
        first, second = guide.hosts
        events = Lines(second.spawn("curl", "-sN", "-D", "-", "--unix-socket", "/run/patina-podman.sock", "http://localhost/events"))
        while events.next():
            pass
        for number in range(arguments.containers):
            answers = Lines(first.spawn("python3", "-c", POLL, f"app-{number}"))
            answers.next()
            second.shell(f"podman run --detach --publish 80 --label SERVICE_NAME=app-{number} {IMAGE} httpd -f")
            while (event := json.loads(events.next() or ""))["Action"] != "start":
                pass
            delays.append((int(answers.next() or "") - event["timeNano"]) / 1e6)
    print(f"From the start event to DNS on another host: median {statistics.median(delays):.0f} ms, maximum {max(delays):.0f} ms; "
          f"{sum(delay <= AIM_MS for delay in delays)} of {len(delays)} containers within {AIM_MS} ms")


if __name__ == "__main__":
    main()
