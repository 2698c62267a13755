"""Delays and drops the IP packets between hosts, and partitions them.

Hosts route to each other through the test's network namespace, which passes their packets through a TUN device to the relay's process.
Unlike `tc netem`, that needs no optional part of the kernel.
"""

import collections
import contextlib
import fcntl
import heapq
import multiprocessing
import os
import pathlib
import random
import select
import struct
import time
from multiprocessing.connection import Connection
from typing import NamedTuple

from hosts import OWN_ADDRESS, Host
from support import run
from topology import link, region_of

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000
DEVICE = "relay"
# The offsets of the last bytes of the addresses in an IPv4 header, which are the hosts' numbers.
SOURCE, DESTINATION = 15, 19


class Traffic(NamedTuple):
    forwarded: int
    lost: int
    # How much later than planned the packets were forwarded.
    late_p50_ms: float
    late_p99_ms: float


class Relay:
    """Create it before any thread, because it forks."""

    def __init__(self, seed: int) -> None:
        device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", DEVICE.encode(), IFF_TUN | IFF_NO_PI))
        settings = {"ip_forward": 1, "conf/all/rp_filter": 0, f"conf/{DEVICE}/rp_filter": 0, "conf/hosts/rp_filter": 0}
        for name, value in settings.items():
            pathlib.Path("/proc/sys/net/ipv4", name).write_text(str(value))
        for command in (f"link set {DEVICE} up qlen 10000", f"route add default dev {DEVICE} table 100", "rule add iif hosts lookup 100"):
            run(["ip", *command.split()])
        self._control, other_end = multiprocessing.Pipe()

        def serve() -> None:
            self._control.close()
            with contextlib.suppress(EOFError, KeyboardInterrupt):
                _Forwarder(device, other_end, seed).run()

        multiprocessing.get_context("fork").Process(target=serve, daemon=True).start()
        other_end.close()
        os.close(device)

    def connect(self, host: Host) -> None:
        # The two halves take precedence over the route to the whole subnet.
        for route in (f"{OWN_ADDRESS} dev eth0", f"10.0.0.0/25 via {OWN_ADDRESS}", f"10.0.0.128/25 via {OWN_ADDRESS}"):
            run(["nsenter", "--target", host.process, "--net", "ip", "route", "add", *route.split()])
        # A replacement has the old address on a new interface.
        run(["ip", "neighbour", "flush", "to", host.address])

    def cut_off(self, numbers: set[int]) -> None:
        """These hosts reach only each other. An empty set heals the partition."""
        self._control.send(numbers)
        self._control.recv()

    def traffic(self) -> Traffic:
        """The traffic since the previous call."""
        self._control.send(None)
        return Traffic(*self._control.recv())


class _Forwarder:
    def __init__(self, device: int, control: Connection, seed: int) -> None:
        self.device, self.control, self.random = device, control, random.Random(seed)
        self.side: set[int] = set()
        self.queue: list[tuple[float, bytes]] = []
        self.last_due: dict[tuple[int, int], float] = {}
        self.lost = 0
        # The number of packets by their lateness, in tenths of a millisecond.
        self.lateness: collections.Counter[int] = collections.Counter()

    def run(self) -> None:
        # A network does not slow down when its hosts are busy. A nice value would not do: with autogroups, it counts only within the
        # test's own session, and each agent has another.
        with contextlib.suppress(PermissionError):
            os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
        control = self.control.fileno()
        while True:
            timeout = max(0, self.queue[0][0] - time.monotonic()) if self.queue else None
            readable, _, _ = select.select([self.device, control], [], [], timeout)
            if control in readable:
                self.obey(self.control.recv())
            if self.device in readable:
                self.accept(os.read(self.device, 65_536))
            while self.queue and (late := time.monotonic() - self.queue[0][0]) >= 0:
                self.lateness[int(late * 10_000)] += 1
                os.write(self.device, heapq.heappop(self.queue)[1])

    def accept(self, packet: bytes) -> None:
        pair = source, destination = packet[SOURCE], packet[DESTINATION]
        if packet[0] >> 4 != 4 or (source in self.side) != (destination in self.side):
            return
        shortest, longest, loss = link(region_of(source), region_of(destination))
        if self.random.random() < loss:
            self.lost += 1
            return
        # Jitter comes from queues, so it does not reorder the packets of a route.
        due = max(time.monotonic() + self.random.uniform(shortest, longest) / 1000, self.last_due.get(pair, 0) + 1e-6)
        self.last_due[pair] = due
        heapq.heappush(self.queue, (due, packet))

    def obey(self, side: set[int] | None) -> None:
        if side is not None:
            self.side = side
            self.control.send(None)
            return
        self.control.send((self.lateness.total(), self.lost, self.late_ms(0.5), self.late_ms(0.99)))
        self.lateness.clear()
        self.lost = 0

    def late_ms(self, share: float) -> float:
        left = self.lateness.total() * share
        for tenths, count in sorted(self.lateness.items()):
            left -= count
            if left <= 0:
                return tenths / 10
        return 0
