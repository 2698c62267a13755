"""The built-in transport: HTTP/1.1 over non-blocking sockets, which are not tied to a thread or an event loop."""

import errno
import os
import socket
import ssl
import sys
from collections import deque
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from time import monotonic
from typing import Any

from . import ways
from .addresses import Address
from .http1 import AnswerReader
from .messages import Request
from .waiting import Steps, Wait, deadline, in_thread
from .ways import CONNECT_SECONDS, Break

IDLE_CONNECTIONS = 64
IDLE_SECONDS = 30.0
"""Shorter than the idle timeouts of proxies and the agent."""
PIECE_BYTES = 64 << 10

OPTIONS = [(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1), (socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)]
"""Older agents send no heartbeats, so TCP keepalive detects a host that has been silent for 30 seconds."""
if sys.platform == "linux":
    OPTIONS += [
        (socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 15),
        (socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 5),
        (socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 3),
    ]

_LATER = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


class Sockets:
    """A connection pool with one connection per active request. It is unbounded, because a stream may keep its connection for days."""

    def __init__(self, address: Address, tls: ssl.SSLContext | None) -> None:
        self._idle: deque[tuple[socket.socket, float]] = deque()
        self._address = address
        self._tls = tls
        self._is_closed = False
        self._last_good: object = None
        self._fields = f" HTTP/1.1\r\nhost: {address.authority}\r\nuser-agent: patina-client\r\ncontent-type: application/json\r\n"
        self._fields += "accept-encoding: identity\r\n"  # Without this header, a proxy may compress the response (RFC 9110, 12.5.3).

    def open(self, request: Request, body: bytes | None, authorization: str | None) -> Steps["SocketAnswer"]:
        head = f"{request.method} {self._address.prefix}{request.path}{self._fields}"
        if authorization:
            head += f"authorization: {authorization}\r\n"
        if request.kind in ("read", "stream"):
            head += "patina-inline-codes: true\r\n"
        if request.key:
            head += f"idempotency-key: {request.key}\r\n"
        if request.method == "POST":
            head += f"content-length: {len(body or b'')}\r\n"
        answer = SocketAnswer(self, self._take_idle() or (yield from self._connect()))
        try:
            yield from answer.begin(f"{head}\r\n".encode() + (body or b""), request.silence)
        except BaseException:
            answer.close()
            raise
        return answer

    def give_back(self, connection: socket.socket) -> None:
        if self._is_closed or len(self._idle) >= IDLE_CONNECTIONS:
            connection.close()
        else:
            self._idle.append((connection, monotonic() + IDLE_SECONDS))

    def forget(self) -> None:
        # Closing a descriptor sends nothing to the peer while another process shares it, with or without TLS.
        with suppress(IndexError):
            while True:
                self._idle.pop()[0].close()

    def close(self) -> None:
        self._is_closed = True
        self.forget()

    __del__ = forget

    def _take_idle(self) -> socket.socket | None:
        while True:
            try:
                connection, until = self._idle.pop()
            except IndexError:
                return None
            try:
                # Detect a closed connection before sending a transaction on it; afterwards the outcome would be unknown.
                if monotonic() < until:
                    connection.recv(1)
            except _LATER:
                return connection
            except OSError:
                pass
            connection.close()

    def _connect(self) -> Steps[socket.socket]:
        try:
            *others, last = yield from self._places()
            for family, place in others:
                with suppress(OSError):
                    return (yield from self._connect_to(family, place))
            return (yield from self._connect_to(*last))
        except OSError as error:
            raise ways.not_connected(error) from error

    def _places(self) -> Steps[list[tuple[int, Any]]]:
        if self._address.socket_path:
            return [(socket.AF_UNIX, self._address.socket_path)]
        look_up = partial(socket.getaddrinfo, self._address.host, self._address.port, type=socket.SOCK_STREAM)
        try:
            found = look_up(flags=socket.AI_NUMERICHOST)
        except socket.gaierror:
            # The system waits 5 seconds for a silent name server before it tries the next.
            found = yield from in_thread(look_up, deadline(3 * CONNECT_SECONDS))
        return sorted(((each[0], each[4]) for each in found), key=lambda each: each[1] != self._last_good)

    def _connect_to(self, family: int, place: Any) -> Steps[socket.socket]:
        connection = socket.socket(family, socket.SOCK_STREAM)
        try:
            connection.setblocking(False)
            for option in () if self._address.socket_path else OPTIONS:
                connection.setsockopt(*option)
            until = deadline(CONNECT_SECONDS)
            while (code := connection.connect_ex(place)) in (errno.EINPROGRESS, errno.EALREADY, errno.EINTR):
                yield _until(until, connection, writes=True)
                if code := connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                    break
            if code not in (0, errno.EISCONN):
                raise OSError(code, os.strerror(code))
            if self._tls:
                connection = self._tls.wrap_socket(connection, server_hostname=self._address.host, do_handshake_on_connect=False)
                yield from _agree_on_tls(connection)
        except BaseException:
            connection.close()
            raise
        self._last_good = place
        return connection


def _agree_on_tls(connection: ssl.SSLSocket) -> Steps[None]:
    until = deadline(CONNECT_SECONDS)
    while True:
        try:
            return connection.do_handshake()
        except _LATER as later:
            writes = isinstance(later, ssl.SSLWantWriteError)
        yield _until(until, connection, writes=writes)


def _until(until: float, connection: socket.socket, *, writes: bool) -> Wait:
    if monotonic() >= until:
        raise TimeoutError("timed out")
    return Wait(until, connection, writes)


class SocketAnswer:
    status: int
    headers: Mapping[str, str]

    def __init__(self, sockets: Sockets, connection: socket.socket) -> None:
        self._sockets = sockets
        self._connection: socket.socket | None = connection
        self._process = os.getpid()
        self._reader = AnswerReader()
        self._piece = b""
        self._is_sent = False

    def begin(self, message: bytes, silence: float | None) -> Steps[None]:
        assert self._connection
        rest, until = memoryview(message), deadline(silence)
        while rest:
            self._check_process()
            try:
                rest = rest[self._connection.send(rest[: 16 * PIECE_BYTES]) :]
                until = deadline(silence)
                continue
            except _LATER as later:
                writes = not isinstance(later, ssl.SSLWantReadError)
            except OSError:
                break  # A server may reject a request and close before it has read all of it. The response gives the reason.
            if monotonic() >= until:
                raise ways.silent(silence)
            yield Wait(until, self._connection, writes)
        self._is_sent = not rest
        while not self._reader.status:
            self._piece = yield from self._receive(silence)
        self.status, self.headers = self._reader.status, self._reader.headers

    def read(self, silence: float | None) -> Steps[bytes]:
        piece, self._piece = self._piece, b""
        while not piece and not self._reader.is_whole:
            piece = yield from self._receive(silence)
        return piece

    def close(self) -> None:
        connection, self._connection = self._connection, None
        if connection:
            connection.close()

    def _receive(self, silence: float | None) -> Steps[bytes]:
        connection, until, writes = self._connection, deadline(silence), False
        assert connection
        while True:
            self._check_process()
            # Yield even if data is ready, to be fair to other tasks. TLS buffers nothing, because a record is smaller than one read.
            yield Wait(until, connection, writes)
            self._check_process()
            try:
                data = connection.recv(PIECE_BYTES)
                break
            except _LATER as later:
                writes = isinstance(later, ssl.SSLWantWriteError)
            except OSError as error:
                raise ways.broken(error) from error
            # Check the deadline only after reading: time in which the program did not read is not silence from the agent.
            if monotonic() >= until:
                raise ways.silent(silence)
        piece = self._reader.take(data)
        if self._reader.is_whole and self._reader.keeps_connection and self._is_sent:
            self._connection = None
            self._sockets.give_back(connection)
        return piece

    def _check_process(self) -> None:
        if self._process != os.getpid():
            raise Break("the connection belongs to the parent of this forked process")
