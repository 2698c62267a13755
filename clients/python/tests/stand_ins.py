"""What stands between a client and an agent, or in an agent's place: servers on loopback that play one part for each request."""

import http.client
import json
import socket
import ssl
import threading
import uuid
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass
from typing import Any, TypeVar

T = TypeVar("T")

PATIENCE = 120.0
"""Seconds after which what is waited for does not come."""


@dataclass
class Call:
    method: str
    path: str
    headers: dict[str, str]
    body: bytes
    connection: socket.socket
    server: "Server"

    def respond(self, status: int, body: object = b"") -> None:
        data = body if isinstance(body, bytes) else json.dumps(body).encode()
        self.connection.sendall(b"HTTP/1.1 %d X\r\nconnection: close\r\ncontent-length: %d\r\n\r\n%s" % (status, len(data), data))

    def begin(self, *lines: object, fields: str = "") -> None:
        head = f"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\ncorro-query-id: id\r\n{fields}\r\n".encode()
        data = b"".join(json.dumps(line).encode() + b"\n" for line in lines)
        # In one piece: on a busy machine the time between two could be taken for silence.
        self.connection.sendall(head + (b"%x\r\n%s\r\n" % (len(data), data) if data else b""))

    def write(self, data: bytes) -> None:
        if data:
            self.connection.sendall(b"%x\r\n%s\r\n" % (len(data), data))

    def hang(self) -> None:
        """Until the client, or the test, has had enough."""
        self.connection.recv(1)

    def ask_agent(self) -> tuple[int, bytes]:
        with closing(http.client.HTTPConnection("127.0.0.1", self.server.agent.api_port, timeout=PATIENCE)) as agent:
            agent.request(self.method, self.path, self.body, self.headers)
            answer = agent.getresponse()
            return answer.status, answer.read()


def anew(select: str) -> str:
    """A query that nobody has followed. The first rows of another may be those that the test before has left."""
    return f"{select} WHERE '{uuid.uuid4()}' <> ''"


Part = Callable[[Call], object]
"""The connection is closed when it returns."""


def passes(call: Call) -> None:
    call.respond(*call.ask_agent())


def loses(call: Call) -> None:
    call.ask_agent()


def drops(call: Call) -> None:
    """The agent hears nothing of it."""


def says(status: int, body: object = b"") -> Part:
    return lambda call: call.respond(status, body)


def after(first: Part, second: Part) -> Part:
    return lambda call: (first(call), second(call))


def stops(call: Call) -> None:
    call.server.stop_listening()


class Server:
    """Plays the last part for all further requests."""

    def __init__(self, parts: tuple[Part, ...], agent: Any, tls: ssl.SSLContext | None) -> None:
        self.agent = agent
        self.calls: list[Call] = []
        self.connections: list[socket.socket] = []
        self._parts = parts
        self._tls = tls
        self._lock = threading.Lock()
        self._listener = socket.socket()
        self._listener.bind(("127.0.0.1", 0))
        self.api_port = self._listener.getsockname()[1]
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.api_port}"
        if parts:  # Without any, the port is held and nobody listens.
            self._listener.listen(512)
            threading.Thread(target=self._accept, daemon=True).start()

    def stop_listening(self) -> None:
        with suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self.stop_listening()
        self._listener.close()
        for connection in self.connections:
            with suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                self.connections.append(self._listener.accept()[0])
                threading.Thread(target=self._serve, args=(self.connections[-1],), daemon=True).start()

    def _serve(self, connection: socket.socket) -> None:
        with suppress(OSError), connection:
            if self._tls:
                connection = self._tls.wrap_socket(connection, server_side=True)
            with connection, connection.makefile("rb") as file:
                if not (first := file.readline()):
                    return
                method, path, _ = first.decode().split()
                headers = {name.lower(): value for name, value in http.client.parse_headers(file).items()}
                call = Call(method, path, headers, file.read(int(headers.get("content-length", 0))), connection, self)
                with self._lock:
                    part = self._parts[min(len(self.calls), len(self._parts) - 1)]
                    self.calls.append(call)
                part(call)


class Stage:
    def __init__(self) -> None:
        self._servers: list[Server] = []

    def __call__(self, *parts: Part, agent: Any = None, tls: ssl.SSLContext | None = None) -> Server:
        self._servers.append(Server(parts, agent, tls))
        return self._servers[-1]

    def close(self) -> None:
        for server in self._servers:
            server.close()


def certified(workspace: Any) -> tuple[ssl.SSLContext, str]:
    """What a server at 127.0.0.1 needs for HTTPS, and the file of its authority."""
    authority = workspace.authority()
    authority.issue(workspace.directory)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(workspace.directory / "server_cert.pem", workspace.directory / "server_key.pem")
    return context, str(authority.directory / "ca_cert.pem")


def in_background(work: Callable[[], T]) -> Callable[[], T]:
    """Gives what waits for the result, but not for ever."""
    results: list[Any] = []

    def run() -> None:
        try:
            results.append(work())
        except BaseException as error:
            results.append(error)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()

    def result() -> T:
        thread.join(PATIENCE)
        assert results, "it still waits"
        if isinstance(results[0], BaseException):
            raise results[0]
        value: T = results[0]
        return value

    return result


RESULT = ({"columns": ["id"]}, {"eoq": {"change_id": 0}})
CHANGE = {"change": ["insert", 1, [7], 1]}
ROW = b'{"columns":["a"]}\n{"row":[1,[1]]}\n{"eoq":{}}\n'
DONE = {"results": [{"rows_affected": 1}], "version": 1, "actor_id": "0" * 32}
