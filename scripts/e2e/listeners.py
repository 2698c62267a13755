"""An agent with every listener, a count of its resources, and the HTTP/2 frames that the tests of the listeners send."""

import contextlib
import dataclasses
import pathlib
import socket
import ssl

from postgres_frames import encode
from support import Agent, Workspace, free_ports, run, wait_until

SECONDS = 60
HEALTH = b"GET /v1/health HTTP/1.1\r\nhost: localhost\r\n\r\n"
STARTUP = encode({"t": "StartupMessage", "version": "3.0", "params": {"user": "app"}})

DATA, HEADERS, RST_STREAM, SETTINGS, PING = 0, 1, 3, 4, 6
END_STREAM, END_HEADERS, ACK = 1, 4, 1
# GET /v1/health in HPACK.
HEALTH_FIELDS = b"\x82\x86\x04\x0a/v1/health\x01\x09localhost"


def http2_frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload


PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + http2_frame(SETTINGS, 0, 0)


def read(connection: socket.socket, count: int) -> bytes:
    data = b""
    while len(data) < count:
        if not (part := connection.recv(count - len(data))):
            raise ConnectionError("the agent closed the connection")
        data += part
    return data


def read_until(connection: socket.socket, wanted: bytes) -> None:
    data = b""
    while wanted not in data:
        if not (part := connection.recv(65_536)):
            raise ConnectionError(f"the agent closed the connection before it sent {wanted!r}, after {data[-300:]!r}")
        data += part


def read_frame(connection: socket.socket) -> tuple[int, int, int, bytes]:
    """The type, flags, stream and payload of the next HTTP/2 frame."""
    head = read(connection, 9)
    return head[3], head[4], int.from_bytes(head[5:]), read(connection, int.from_bytes(head[:3]))


def connect(port: int) -> socket.socket:
    connection = socket.create_connection(("127.0.0.1", port), SECONDS)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def connect_unix(path: pathlib.Path) -> socket.socket:
    connection = socket.socket(socket.AF_UNIX)
    connection.settimeout(SECONDS)
    connection.connect(str(path))
    return connection


def request_tls(connection: socket.socket) -> socket.socket:
    """Asks the PostgreSQL port to start TLS."""
    connection.sendall(encode({"t": "SSLRequest"}))
    read_until(connection, b"S")
    return connection


def client_context(protocol: str) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols([protocol])
    return context


@dataclasses.dataclass
class Usage:
    threads: int
    descriptors: int
    keys: int
    heap_bytes: int


class ListeningAgent(Agent):
    """An agent with all listeners. With `https`, its API uses TLS; its PostgreSQL port always offers it."""

    def __init__(self, workspace: Workspace, https: bool = False) -> None:
        self.authority = workspace.authority()
        super().__init__(workspace, "ash", authority=self.authority)
        self.https = https
        self.pg_port, self.consul_port, self.dns_port, self.metrics_port = free_ports(4)
        certificate = [f'cert_file = "{self.directory}/server_cert.pem"', f'key_file = "{self.directory}/server_key.pem"']
        if https:
            self.configure("api.tls", *certificate)
        self.configure("api.pg", f'addr = "127.0.0.1:{self.pg_port}"', *(f"tls.{line}" for line in certificate))
        for table, port in (("api.consul", self.consul_port), ("api.dns", self.dns_port), ("telemetry.prometheus", self.metrics_port)):
            self.configure(table, f'addr = "127.0.0.1:{port}"')
        library, self.counts = self.directory / "counting.so", self.directory / "counts.sock"
        run(["clang", "-shared", "-fPIC", "-O1", "-o", library, pathlib.Path(__file__).with_name("counting.c")])
        self.environment = {"LD_PRELOAD": str(library), "PATINA_COUNTS": str(self.counts)}
        self.start(wait=False)
        wait_until(self.listens, SECONDS, "all listeners are open")

    def listens(self) -> bool:
        with contextlib.suppress(ConnectionRefusedError, FileNotFoundError):
            for port in (self.api_port, self.pg_port, self.consul_port, self.dns_port, self.metrics_port):
                connect(port).close()
            connect_unix(self.admin).close()
            return True
        return False

    def check_serves(self) -> None:
        """Fails unless the API responds to a new connection."""
        connection = connect(self.api_port)
        with client_context("http/1.1").wrap_socket(connection) if self.https else connection as client:
            client.sendall(HEALTH)
            read_until(client, b"HTTP/1.1 200")

    def usage(self) -> Usage:
        with connect_unix(self.counts) as connection, connection.makefile() as stream:
            keys, heap_bytes = map(int, stream.read().split())
        process = pathlib.Path(f"/proc/{self.started_process.pid}")
        return Usage(len(list((process / "task").iterdir())), len(list((process / "fd").iterdir())), keys, heap_bytes)
