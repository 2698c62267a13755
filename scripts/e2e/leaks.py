"""Connections, completed or aborted, leave no thread, descriptor, pthread key or memory behind, on any listener.

PATINA_LEAK_CONNECTIONS sets the number of connections to each listener. The nightly run uses 20,000.
"""

import contextlib
import dataclasses
import json
import os
import pathlib
import socket
import ssl
import struct
from collections.abc import Callable, Sequence

from listeners import (
    DATA,
    END_HEADERS,
    END_STREAM,
    HEADERS,
    HEALTH,
    HEALTH_FIELDS,
    PREFACE,
    SECONDS,
    STARTUP,
    ListeningAgent,
    Usage,
    client_context,
    connect,
    connect_unix,
    http2_frame,
    read,
    read_frame,
    read_until,
    request_tls,
)
from postgres_frames import encode
from support import Failure, Workspace, check, check_equal, run, time_limit, wait_until

CONNECTIONS = int(os.environ.get("PATINA_LEAK_CONNECTIONS", "120"))
TIME_LIMIT = 240 + CONNECTIONS // 5
# Connections before the first count, so that caches and lazy state exist. A long run needs more, because the allocator's caches
# fill slowly and the agent opens another reader connection (350 KiB) when reads first overlap.
WARM_UP = max(24, CONNECTIONS // 20)
# What pools and caches may still add. A leak in any one kind of connection exceeds the first three at the default number of connections.
# The fourth is 26 bytes for each of 20,000.
TOLERANCE = Usage(threads=6, descriptors=12, keys=4, heap_bytes=512 << 10)
# More than the 1,024 keys of a process.
SESSIONS = 1_100

READY = b"Z\0\0\0\5I"
QUERY = encode({"t": "Query", "sql": "SELECT 1"})

Visit = Callable[[], None]


@dataclasses.dataclass
class Protocol:
    """How to connect to a listener, a request, and how to wait for its response."""

    connect: Callable[[], socket.socket]
    request: bytes
    response: Callable[[socket.socket], None]

    def complete(self) -> None:
        with self.connect() as connection:
            connection.sendall(self.request)
            self.response(connection)

    def abort(self, sent: bytes, resets: bool) -> None:
        with self.connect() as connection:
            connection.sendall(sent)
            if resets:
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))

    def visits(self) -> list[Visit]:
        """Completed connections alternate with aborted ones, so that the client never runs far ahead of the agent."""
        return [
            self.complete, lambda: self.abort(b"", resets=False),
            self.complete, lambda: self.abort(self.request[:-3], resets=False),
            self.complete, lambda: self.abort(self.request, resets=True),
        ]


def contains(wanted: bytes) -> Callable[[socket.socket], None]:
    return lambda connection: read_until(connection, wanted)


def http1(port: int, path: str) -> Protocol:
    return Protocol(lambda: connect(port), HEALTH.replace(b"/v1/health", path.encode()), contains(b"HTTP/1.1 200"))


def http2(opener: Callable[[], socket.socket]) -> Protocol:
    def response(connection: socket.socket) -> None:
        while read_frame(connection)[:3] != (DATA, END_STREAM, 3):
            pass

    # The first request is never finished.
    requests = http2_frame(HEADERS, END_HEADERS, 1, HEALTH_FIELDS) + http2_frame(HEADERS, END_HEADERS | END_STREAM, 3, HEALTH_FIELDS)
    return Protocol(opener, PREFACE + requests, response)


def postgres(opener: Callable[[], socket.socket]) -> Protocol:
    return Protocol(opener, STARTUP + QUERY, contains(b"SELECT 1\0" + READY))


def with_tls(opener: Callable[[], socket.socket], protocol: str) -> Callable[[], socket.socket]:
    context = client_context(protocol)
    return lambda: context.wrap_socket(opener())


def aborted_handshakes(opener: Callable[[], socket.socket], protocol: str) -> list[Visit]:
    """A client leaves within its ClientHello, and after the agent has responded to it."""
    output = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        client_context(protocol).wrap_bio(ssl.MemoryBIO(), output).do_handshake()
    hello = Protocol(opener, output.read(), contains(b"\x16\x03\x03"))
    return [lambda: hello.abort(hello.request[:-3], resets=True), hello.complete]


def excess(before: Usage, after: Usage) -> dict[str, int]:
    """The resources that have grown by more than the tolerance."""
    growth = {name: count - vars(before)[name] for name, count in vars(after).items()}
    return {name: count for name, count in growth.items() if count > vars(TOLERANCE)[name]}


def check_no_leak(agent: ListeningAgent, name: str, connections: Callable[[int], None], patience: float = SECONDS) -> None:
    """Fails if the agent holds more after `connections(CONNECTIONS)` than before."""
    connections(WARM_UP)
    before = agent.usage()
    connections(CONNECTIONS)
    with contextlib.suppress(Failure):
        wait_until(lambda: not excess(before, agent.usage()), patience, "the agent releases what the connections held")
    check_equal(excess(before, agent.usage()), {}, f"what {CONNECTIONS} connections to {name} left behind")


def check_listeners(agent: ListeningAgent, listeners: dict[str, Sequence[Visit]]) -> None:
    for name, visits in listeners.items():

        def connections(count: int, visits: Sequence[Visit] = visits) -> None:
            for number in range(count):
                visits[number % len(visits)]()

        check_no_leak(agent, name, connections)
    agent.check_serves()


@time_limit(TIME_LIMIT)
def test_plain_listeners(workspace: Workspace) -> None:
    """HTTP/1.1, HTTP/2, the PostgreSQL port, Consul's API, DNS over TCP, metrics and the admin socket keep nothing of a connection."""
    agent = ListeningAgent(workspace)
    question = struct.pack("!6H", 7, 0, 1, 0, 0, 0) + b"\3web\7service\6consul\0" + struct.pack("!HH", 1, 1)
    command = json.dumps("Ping").encode()

    def dns_response(connection: socket.socket) -> None:
        check_equal(read(connection, int.from_bytes(read(connection, 2)))[:2], question[:2], "the ID of the DNS response")

    protocols = {
        "HTTP/1.1": http1(agent.api_port, "/v1/health"),
        "HTTP/2": http2(lambda: connect(agent.api_port)),
        "Consul's API": http1(agent.consul_port, "/v1/status/leader"),
        "DNS": Protocol(lambda: connect(agent.dns_port), len(question).to_bytes(2) + question, dns_response),
        "metrics": http1(agent.metrics_port, "/metrics"),
        "the admin socket": Protocol(lambda: connect_unix(agent.admin), len(command).to_bytes(4) + command, contains(b'"Success"')),
        "the PostgreSQL port": postgres(lambda: connect(agent.pg_port)),
    }
    check_listeners(agent, {name: protocol.visits() for name, protocol in protocols.items()})


@time_limit(TIME_LIMIT)
def test_tls_listeners(workspace: Workspace) -> None:
    """HTTPS, HTTP/2 over TLS and the PostgreSQL port with TLS keep nothing of a connection or of an unfinished handshake."""
    agent = ListeningAgent(workspace, https=True)

    def api() -> socket.socket:
        return connect(agent.api_port)

    def port() -> socket.socket:
        return request_tls(connect(agent.pg_port))

    check_listeners(agent, {
        "HTTPS": Protocol(with_tls(api, "http/1.1"), HEALTH, contains(b"HTTP/1.1 200")).visits() + aborted_handshakes(api, "http/1.1"),
        "HTTP/2 over TLS": http2(with_tls(api, "h2")).visits(),
        "the PostgreSQL port with TLS": postgres(with_tls(port, "postgresql")).visits() + aborted_handshakes(port, "postgresql"),
    })


@time_limit(TIME_LIMIT)
def test_gossip_port(workspace: Workspace) -> None:
    """QUIC connections of members and of enrolling hosts leave nothing behind, whether they are closed in or after the handshake."""
    agent = ListeningAgent(workspace)
    client = [workspace.root / ".venv/bin/python3", pathlib.Path(__file__).with_name("quic_connections.py"), agent.gossip_port]
    certificate = [agent.directory / "client_cert.pem", agent.directory / "client_key.pem"]
    for name, arguments in (("the gossip port as a member", certificate), ("the gossip port for enrollment", [])):

        def connections(count: int, arguments: list[pathlib.Path] = arguments) -> None:
            run([*client, count, *arguments], timeout=TIME_LIMIT)

        check_no_leak(agent, name, connections)
    agent.check_serves()


def test_more_sessions_than_thread_keys(workspace: Workspace) -> None:
    """After more PostgreSQL sessions than a process has pthread keys, the first use of a JSONB function still works."""
    agent = ListeningAgent(workspace)
    session = postgres(lambda: connect(agent.pg_port))
    for _ in range(SESSIONS):
        session.complete()
    check_equal(agent.client().scalar("SELECT json(jsonb_set('{}','$.a',1))"), '{"a":1}', "the result")


def test_leaks_are_found(workspace: Workspace) -> None:
    """The check fails for sessions that stay open, and the library counts keys."""
    agent = ListeningAgent(workspace)
    with contextlib.ExitStack() as held:

        def connections(_: int) -> None:
            for _ in range(2 * TOLERANCE.descriptors):
                session = held.enter_context(connect(agent.pg_port))
                session.sendall(STARTUP + QUERY)
                read_until(session, b"SELECT 1\0")

        problem = ""
        try:
            check_no_leak(agent, "the PostgreSQL port", connections, patience=0)
        except Failure as failure:
            problem = str(failure)
        check(all(name in problem for name in ("threads", "descriptors", "heap_bytes")), f"open sessions were reported as {problem!r}")
    check(agent.usage().keys > 0, "the library counts no keys")
