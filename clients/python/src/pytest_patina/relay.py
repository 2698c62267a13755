"""A cluster's network, which can be partitioned without root."""

import contextlib
import selectors
import socket
import threading
from collections.abc import Sequence

LOOPBACK = "127.0.0.1"
DATAGRAM_BYTES = 65_535
BUFFER_BYTES = 4 << 20
"""The socket buffer per node, if the system allows it. Datagrams that do not fit are dropped, and QUIC retransmits them."""


class Relay:
    """A UDP relay. Each node advertises a relay port. What node A sends to B's relay port is forwarded to B from A's relay port."""

    def __init__(self, count: int) -> None:
        self._lock = threading.Lock()
        self._behind: dict[int, tuple[str, int]] = {}
        self._senders: dict[tuple[str, int], int] = {}
        self._sides: Sequence[int] = [0] * count
        with contextlib.ExitStack() as stack:
            self._selector = stack.enter_context(selectors.DefaultSelector())
            self._bell, ear = (stack.enter_context(each) for each in socket.socketpair())
            self._selector.register(ear, selectors.EVENT_READ)
            self._fronts = [stack.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM)) for _ in range(count)]
            for node, front in enumerate(self._fronts):
                front.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER_BYTES)
                front.setblocking(False)
                front.bind((LOOPBACK, 0))
                self._selector.register(front, selectors.EVENT_READ, node)
            self.ports: list[int] = [front.getsockname()[1] for front in self._fronts]
            self._thread = threading.Thread(target=self._run, name="patina relay", daemon=True)
            self._thread.start()
            self._opened = stack.pop_all()

    def connect(self, node: int, port: int | None) -> None:
        """Sets the port of a node's agent. None means that it is down, and another program may have the port."""
        with self._lock:
            self._behind.pop(node, None)
            if port is not None:
                self._behind[node] = (LOOPBACK, port)
            self._senders = {address: each for each, address in self._behind.items()}

    def divide(self, sides: Sequence[int]) -> None:
        """Once this returns, only nodes with the same number in `sides` can reach each other."""
        with self._lock:
            self._sides = sides

    def close(self) -> None:
        if self._thread.is_alive():
            self._bell.send(b"\0")
            self._thread.join()
        self._opened.close()

    def _run(self) -> None:
        while True:
            for key, _ in self._selector.select():
                if key.data is None:
                    return
                with contextlib.suppress(OSError):  # An error only loses this datagram.
                    self._pass_on(key.data)

    def _pass_on(self, receiver: int) -> None:
        datagram, source = self._fronts[receiver].recvfrom(DATAGRAM_BYTES)
        with self._lock:
            sender = self._senders.get(source)
            if sender is not None and receiver in self._behind and self._sides[sender] == self._sides[receiver]:
                self._fronts[sender].sendto(datagram, self._behind[receiver])
