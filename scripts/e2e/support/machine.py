"""The resources that concurrent tests share: cores and ports."""

import collections
import contextlib
import errno
import math
import os
import pathlib
import random
import socket

# Below Linux's ephemeral ports, because a port may stay unused for a while after it was found.
PORTS = range(20_000, 32_768)
# One abstract Unix socket for each port that this process found recently. Its name tells other tests that the port is taken.
CLAIMS: collections.deque[socket.socket] = collections.deque()
CLAIMS_MAXIMUM = 128
# The state of a listening socket in /proc/net/tcp.
TCP_LISTEN = "0A"


def cores() -> int:
    """The number of cores that this process can use. A container may see more cores than its CPU quota allows."""
    count = len(os.sched_getaffinity(0))
    for files in (["cpu.max"], ["cpu/cpu.cfs_quota_us", "cpu/cpu.cfs_period_us"]):
        with contextlib.suppress(OSError, ValueError):
            quota, period = (int(word) for file in files for word in pathlib.Path("/sys/fs/cgroup", file).read_text().split())
            if quota > 0:
                count = min(count, math.ceil(quota / period))
    return count


def free_ports(count: int) -> list[int]:
    """Ports that are free for both TCP and UDP, and that no running test has claimed."""
    ports: list[int] = []
    while len(ports) < count:
        port, claim = random.SystemRandom().choice(PORTS), socket.socket(socket.AF_UNIX)
        try:
            claim.bind(f"\0patina-e2e-port-{port}")
            for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
                with socket.socket(socket.AF_INET, kind) as trial:
                    trial.bind(("127.0.0.1", port))
        except OSError as error:
            claim.close()
            if error.errno != errno.EADDRINUSE:
                raise
            continue
        ports.append(port)
        CLAIMS.append(claim)
        if len(CLAIMS) > CLAIMS_MAXIMUM:
            CLAIMS.popleft().close()
    return ports


def listening_ports(pid: int) -> set[int]:
    """The TCP ports that listen in the network namespace of a process. A trial connection would show in the listener's statistics."""
    ports: set[int] = set()
    for table in ("tcp", "tcp6"):
        with contextlib.suppress(FileNotFoundError):
            rows = (line.split() for line in pathlib.Path(f"/proc/{pid}/net/{table}").read_text().splitlines()[1:])
            ports.update(int(row[1].rpartition(":")[2], 16) for row in rows if row[3] == TCP_LISTEN)
    return ports
