"""Peers that encrypt correctly and break one rule of TLS or HTTP/2 are disconnected or paused, and hold little of the agent's memory."""

import contextlib
import json
import os
import socket
import ssl
from collections.abc import Callable

from listeners import (
    ACK,
    END_HEADERS,
    HEADERS,
    HEALTH,
    HEALTH_FIELDS,
    PING,
    PREFACE,
    SECONDS,
    SETTINGS,
    STARTUP,
    ListeningAgent,
    client_context,
    connect,
    http2_frame,
    read_frame,
    request_tls,
)
from postgres_frames import encode
from support import Client, Workspace, check, check_equal, time_limit, wait_until
from tls_peer import (
    ALERT,
    APPLICATION_DATA,
    CERTIFICATE,
    CLIENT_HELLO,
    HANDSHAKE,
    KEY_UPDATE,
    NEW_SESSION_TICKET,
    RECORD_BYTES,
    Peer,
    record_header,
)

# More than the agent accepts without application data, and far less than the 16 MiB that GnuTLS would buffer.
FLOOD_BYTES = 256 << 10
# Less than the 10 seconds after which any unfinished handshake or startup is closed.
HANDSHAKE_SECONDS = 8
# The heap that one HTTP/2 connection may occupy.
CONNECTION_BYTES = 8 << 20
WARNING = bytes([1, 90])
EARLY_DATA_EXTENSION = bytes([0, 42, 0, 0])


def context(protocol: str, version: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3) -> ssl.SSLContext:
    made = client_context(protocol)
    made.maximum_version = version
    made.set_ciphers("ECDHE-ECDSA-AES128-GCM-SHA256")
    return made


def plain_record(kind: int, content: bytes) -> bytes:
    return record_header(kind, len(content)) + content


def endless_message(record: Callable[[int, bytes], bytes], kind: int) -> bytes:
    """The start of a handshake message with the largest length."""
    rest = (record(HANDSHAKE, bytes(RECORD_BYTES)) for _ in range(FLOOD_BYTES // RECORD_BYTES))
    return record(HANDSHAKE, bytes([kind, 0xFF, 0xFF, 0xFF])) + b"".join(rest)


def repeated(record: Callable[[], bytes], size: int = FLOOD_BYTES) -> bytes:
    records = bytearray()
    while len(records) < size:
        records += record()
    return bytes(records)


def client_hello(made: ssl.SSLContext, extension: bytes = b"") -> bytes:
    """A ClientHello message, with one further extension."""
    output = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        made.wrap_bio(ssl.MemoryBIO(), output).do_handshake()
    body, position = output.read()[9:], 34
    # The session ID, the cipher suites and the compression methods precede the extensions.
    for width in (1, 2, 1):
        position += width + int.from_bytes(body[position:position + width])
    extensions = body[position + 2:] + extension
    body = body[:position] + len(extensions).to_bytes(2) + extensions
    return bytes([CLIENT_HELLO]) + len(body).to_bytes(3) + body


def is_closed_after(connection: socket.socket, data: bytes, seconds: float = SECONDS / 2) -> bool:
    connection.settimeout(seconds)
    try:
        connection.sendall(data)
        while connection.recv(65_536):
            pass
    except TimeoutError:
        return False
    except ConnectionError:
        pass
    return True


def check_tls(agent: ListeningAgent, opener: Callable[[], socket.socket], protocol: str, requests: list[bytes], response: bytes) -> None:
    """`requests` are the first request of a connection and any later one. Each is followed by `response`."""
    old, new = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3

    def ask(peer: Peer, request: bytes) -> None:
        peer.socket.sendall(peer.record(APPLICATION_DATA, request))
        peer.read_until(response)

    def established(connection: socket.socket, version: ssl.TLSVersion) -> Peer:
        peer = Peer(connection, context(protocol, version))
        ask(peer, requests[0])
        return peer

    # In moderation these records are allowed, which also shows that the peer encrypts them correctly.
    allowed = [
        (new, Peer.key_update), (old, lambda peer: peer.record(ALERT, WARNING)), (old, lambda peer: peer.record(APPLICATION_DATA, b"")),
        (new, lambda peer: repeated(lambda: peer.record(APPLICATION_DATA, b""), FLOOD_BYTES // 3)),
    ]
    for version, records in allowed:
        with opener() as connection:
            peer = established(connection, version)
            for _ in range(3):
                connection.sendall(records(peer))
                ask(peer, requests[1])

    early = plain_record(HANDSHAKE, client_hello(context(protocol), EARLY_DATA_EXTENSION))
    in_handshake = {
        "an endless ClientHello": lambda _: endless_message(plain_record, CLIENT_HELLO),
        "an endless encrypted message": lambda connection: endless_message(Peer(connection, context(protocol), False).record, CERTIFICATE),
        "endless early data": lambda _: early + repeated(lambda: plain_record(APPLICATION_DATA, os.urandom(1_000))),
    }
    after_handshake = {
        "an endless KeyUpdate": (new, lambda peer: endless_message(peer.record, KEY_UPDATE)),
        "a session ticket from the client": (new, lambda peer: peer.record(HANDSHAKE, bytes([NEW_SESSION_TICKET, 0, 0, 1, 0]))),
        "a flood of key updates": (new, lambda peer: repeated(peer.key_update, FLOOD_BYTES // 16)),
        "a flood of empty records": (new, lambda peer: repeated(lambda: peer.record(APPLICATION_DATA, b""))),
        "a flood of empty records in TLS 1.2": (old, lambda peer: repeated(lambda: peer.record(APPLICATION_DATA, b""))),
        "a flood of warning alerts": (old, lambda peer: repeated(lambda: peer.record(ALERT, WARNING))),
        "renegotiation": (old, lambda peer: peer.record(HANDSHAKE, client_hello(context(protocol, old)))),
    }
    tolerated = []
    for name, violation in in_handshake.items():
        with opener() as connection:
            if not is_closed_after(connection, violation(connection), HANDSHAKE_SECONDS):
                tolerated.append(name)
    for name, (version, violation) in after_handshake.items():
        with opener() as connection:
            if not is_closed_after(connection, violation(established(connection, version))):
                tolerated.append(name)
    check_equal(tolerated, [], "the violations after which the connection stayed open")
    agent.check_serves()


@time_limit(300)
def test_tls_of_the_api(workspace: Workspace) -> None:
    """HTTPS closes a connection that sends an endless handshake message, floods it with records or renegotiates."""
    agent = ListeningAgent(workspace, https=True)
    check_tls(agent, lambda: connect(agent.api_port), "http/1.1", [HEALTH, HEALTH], b"HTTP/1.1 200")


@time_limit(300)
def test_tls_of_the_postgres_port(workspace: Workspace) -> None:
    """The PostgreSQL port closes a connection that sends an endless handshake message, floods it with records or renegotiates."""
    agent, query = ListeningAgent(workspace), encode({"t": "Query", "sql": "SELECT 1"})
    check_tls(agent, lambda: request_tls(connect(agent.pg_port)), "postgresql", [STARTUP + query, query], b"SELECT 1\0Z")


def check_growth(agent: ListeningAgent, before: int, cause: str) -> None:
    growth = agent.usage().heap_bytes - before
    check(growth < CONNECTION_BYTES, f"{cause} took {growth >> 20} MiB")


def test_http2_resets_that_are_not_read(workspace: Workspace) -> None:
    """A client opens surplus streams without end, and does not read their resets. The agent stops reading instead of queueing them."""
    agent, batch = ListeningAgent(workspace), 20_000
    before = agent.usage().heap_bytes
    with connect(agent.api_port) as connection, contextlib.suppress(TimeoutError):
        # The limit on streams ends the connection only once the client has acknowledged it.
        connection.sendall(PREFACE + b"".join(http2_frame(HEADERS, END_HEADERS, id, HEALTH_FIELDS) for id in range(1, 1_025, 2)))
        connection.settimeout(1)
        for first in range(1_025, 200 * batch, 2 * batch):
            try:
                connection.sendall(b"".join(http2_frame(HEADERS, END_HEADERS, id) for id in range(first, first + 2 * batch, 2)))
            finally:
                check_growth(agent, before, "unread resets")
    agent.check_serves()


def test_http2_compressed_headers(workspace: Workspace) -> None:
    """Unfinished and refused requests whose few bytes expand to 60 KB of headers each do not add up."""
    agent = ListeningAgent(workspace)
    # The agent allocates about 1 MiB between opening its listeners and finishing its start, which must not count as a leak.
    wait_until(lambda: agent.client().request("GET", "/v1/ready").status == 200, SECONDS, "the agent is ready")
    sizes = [0]

    def has_settled() -> bool:
        sizes.append(agent.usage().heap_bytes)
        return abs(sizes[-1] - sizes[-2]) < 64 << 10

    wait_until(has_settled, SECONDS, "the heap has stopped growing", pause=1)
    # A field of 4,000 bytes enters the dynamic table, and the byte 0xBE repeats it.
    entry, repeats = b"\x40\x01a\x7f\xa1\x1e" + b"b" * 4_000, b"\xbe" * 14
    # With a window of 0, no response can be completed.
    no_window = http2_frame(SETTINGS, 0, 0, b"\0\4\0\0\0\0")
    for fields in (HEALTH_FIELDS, HEALTH_FIELDS.replace(b"health", b"nosuch")):
        before = agent.usage().heap_bytes
        requests = (http2_frame(HEADERS, END_HEADERS, id, fields + (entry if id == 1 else b"") + repeats) for id in range(1, 1_001, 2))
        with connect(agent.api_port) as connection:
            connection.sendall(PREFACE + no_window + b"".join(requests) + http2_frame(PING, 0, 0, bytes(8)))
            while read_frame(connection)[:2] != (PING, ACK):
                pass
            check_growth(agent, before, "500 requests")
        wait_until(lambda before=before: agent.usage().heap_bytes < before + CONNECTION_BYTES // 8, SECONDS, "the connection is freed")
    agent.check_serves()


def test_servers_of_health_checks(workspace: Workspace) -> None:
    """The agent's client leaves a server that sends an endless session ticket, or endless HTTP/2 frames, without waiting for a timeout."""
    agent = ListeningAgent(workspace)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(agent.directory / "server_cert.pem", agent.directory / "server_key.pem")
    tls.num_tickets = 0
    unknown_frames = http2_frame(SETTINGS, 0, 0) + http2_frame(0xF0, 0, 0, bytes(RECORD_BYTES)) * 192
    cases = [
        ("HTTP", "https://{}/", lambda connection: endless_message(Peer(connection, tls).record, NEW_SESSION_TICKET)),
        ("H2PING", "{}", lambda _: unknown_frames),
    ]
    tolerated = []
    for kind, target, violation in cases:
        with socket.create_server(("127.0.0.1", 0)) as server:
            server.settimeout(SECONDS)
            address = f"127.0.0.1:{server.getsockname()[1]}"
            probe = {kind: target.format(address), "TLSSkipVerify": True, "H2PingUseTLS": False, "Interval": "1s", "Timeout": "100s"}
            body = json.dumps({"Name": kind, "Check": probe}).encode()
            wait_until(
                lambda body=body: Client(agent.consul_port).request("PUT", "/v1/agent/service/register", body).status == 200, SECONDS,
                "the service is registered")
            with server.accept()[0] as connection:
                connection.settimeout(SECONDS)
                if not is_closed_after(connection, violation(connection)):
                    tolerated.append(kind)
        Client(agent.consul_port).request("PUT", f"/v1/agent/service/deregister/{kind}")
    check_equal(tolerated, [], "the checks that stayed connected")
    agent.check_serves()
