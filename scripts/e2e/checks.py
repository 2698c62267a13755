"""Checks of every kind, against servers that are not ours: each says what a client finds that comes new."""

import contextlib
import errno
import http.client
import http.server
import json
import pathlib
import socket
import ssl
import subprocess
import threading
from collections.abc import Iterator, Mapping
from typing import Self

from harness import Failure, Workspace, check_equal, run, wait_until
from services import Finder

# gRPC's own server for Python. The messages have one field each, so that no generated code is needed.
GRPC_SERVER = """
import concurrent.futures, grpc, sys

def answer(request, context):
    service = request[2:].decode()
    if service not in ("", "shop", "closed"):
        context.abort(grpc.StatusCode.NOT_FOUND, "who is that?")
    return b"\\x08\\x02" if service == "closed" else b"\\x08\\x01"

server = grpc.server(concurrent.futures.ThreadPoolExecutor(4))
method = grpc.unary_unary_rpc_method_handler(answer)
server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("grpc.health.v1.Health", {"Check": method})])
key, certificate = (open(path, "rb").read() for path in sys.argv[1:])
secure = server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([(key, certificate)]))
print(server.add_insecure_port("127.0.0.1:0"), secure, flush=True)
server.start()
server.wait_for_termination()
"""


class Website(http.server.BaseHTTPRequestHandler):
    """Pages as people's programs have them."""

    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        if self.path == "/health":
            self.answer(301, b"", location="/health/")
        elif self.path == "/large":
            self.answer(200, b"x" * (2 << 20))
        elif self.path == "/endless":
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            with contextlib.suppress(OSError):
                while not self.server.ending.is_set():
                    self.wfile.write(b"x" * (1 << 20))
            self.close_connection = True
        elif self.path == "/bare":
            self.wfile.write(b"HTTP/1.1 200 OK\n\nok")
            self.close_connection = True
        elif self.path == "/hangs":
            self.wfile.write(b"HTTP/1.1 200 OK\r\ncontent-length: 10\r\n\r\nok")
            self.server.ending.wait(60)
            self.close_connection = True
        elif self.path == "/private" and self.headers["authorization"] != "Basic YW5uOnNlY3JldA==":
            self.answer(401, b"")
        else:
            self.answer(200, b"fine")

    def answer(self, status: int, body: bytes, **headers: str) -> None:
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


class Server(http.server.ThreadingHTTPServer):
    daemon_threads = True

    def __init__(self, host: str = "127.0.0.1", certificate: tuple[pathlib.Path, pathlib.Path] | None = None) -> None:
        self.address_family = socket.AF_INET6 if ":" in host else socket.AF_INET
        while True:
            super().__init__((host, 0), Website)
            # Names lead to the other loopback as well: there the port is held, and nobody listens.
            self.other = socket.socket(socket.AF_INET if ":" in host else socket.AF_INET6)
            try:
                self.other.bind(("127.0.0.1" if ":" in host else "::1", self.server_port))
                break
            except OSError as error:
                if error.errno != errno.EADDRINUSE:
                    break  # not every machine has the other one
                self.other.close()
                self.server_close()
        self.ending = threading.Event()
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*certificate)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def stop_listening(self) -> None:
        """Refuses everybody from now on, and keeps the port."""
        self.shutdown()
        self.socket.close()
        self.socket = socket.socket(self.address_family)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.socket.bind(self.server_address)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.ending.set()
        self.shutdown()
        self.server_close()
        self.other.close()

    def handle_error(self, request: socket.socket, client_address: tuple[str, int] | tuple[str, int, int, int]) -> None:
        pass


@contextlib.contextmanager
def grpc_server(workspace: Workspace, certificate: pathlib.Path, key: pathlib.Path) -> Iterator[list[int]]:
    """The ports, in the clear and over TLS."""
    python = workspace.root / ".venv" / "bin" / "python3"
    process = subprocess.Popen([python, "-c", GRPC_SERVER, key, certificate], stdout=subprocess.PIPE, text=True)
    try:
        yield [int(port) for port in process.stdout.readline().split()]
    finally:
        process.kill()
        process.wait()


def test_kinds(workspace: Workspace) -> None:
    """HTTP, HTTPS, TCP, gRPC, HTTP/2 and aliases: what Consul's documentation says of them holds for servers that are not ours."""
    certificate, key = workspace.directory / "own.pem", workspace.directory / "own.key"
    run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2",
         "-subj", "/CN=other.example", "-keyout", key, "-out", certificate])
    agent = Finder(workspace, "hub").start().find()
    with Server() as web, Server("::1") as other, Server(certificate=(certificate, key)) as secure, \
            grpc_server(workspace, certificate, key) as (grpc, secure_grpc):
        site, port = f"http://127.0.0.1:{web.server_port}", other.server_port
        expected = {
            "redirect": ({"HTTP": f"{site}/health"}, "passing", "200 Output: fine"),
            "no-redirect": ({"HTTP": f"{site}/health", "DisableRedirects": True}, "critical", "301"),
            "large": ({"HTTP": f"{site}/large"}, "passing", ""),
            "endless": ({"HTTP": f"{site}/endless", "Interval": "60s"}, "passing", ""),
            "bare": ({"HTTP": f"{site}/bare"}, "passing", ""),
            "hangs": ({"HTTP": f"{site}/hangs", "Timeout": "1s"}, "critical", "within 1.0 seconds"),
            "user": ({"HTTP": f"http://ann:secret@127.0.0.1:{web.server_port}/private"}, "passing", ""),
            "localhost": ({"HTTP": f"http://localhost:{port}/"}, "passing", ""),
            "localhost-tcp": ({"TCP": f"localhost:{port}"}, "passing", ""),
            "own-certificate": ({"HTTP": f"https://127.0.0.1:{secure.server_port}/"}, "critical", "TLS failed"),
            "any-certificate": ({"HTTP": f"https://127.0.0.1:{secure.server_port}/", "TLSSkipVerify": True}, "passing", ""),
            "grpc": ({"GRPC": f"127.0.0.1:{grpc}"}, "passing", ""),
            "grpc-service": ({"grpc": f"localhost:{grpc}/shop"}, "passing", ""),
            "grpc-closed": ({"GRPC": f"127.0.0.1:{grpc}/closed"}, "critical", "not serving"),
            "grpc-unknown": ({"GRPC": f"127.0.0.1:{grpc}/nobody"}, "critical", "does not know this service: who is that?"),
            "grpc-tls": ({"GRPC": f"127.0.0.1:{secure_grpc}", "GRPCUseTLS": True, "TLSSkipVerify": True}, "passing", ""),
            "grpc-to-web": ({"GRPC": f"127.0.0.1:{web.server_port}"}, "critical", "does not speak HTTP/2"),
            "ping": ({"H2PING": f"127.0.0.1:{secure_grpc}", "TLSSkipVerify": True}, "passing", ""),
            "ping-plain": ({"h2ping": f"127.0.0.1:{grpc}", "h2ping_use_tls": False}, "passing", ""),
            "alias": ({"AliasService": "large"}, "passing", ""),
            "alias-of-bad": ({"alias_service": "grpc-closed", "alias_node": "hub"}, "critical", "not serving"),
            "alias-of-nobody": ({"AliasService": "nobody"}, "critical", "no service with the id nobody"),
        }
        refused = {}
        for name, (definition, _, _) in expected.items():
            interval = {} if "alias" in name else {"Interval": "1s"}
            status, text = register(agent, {"Name": name, "Check": {**interval, **definition}})
            if status != 200:
                refused[name] = text
        check_equal(refused, {}, "definitions that were refused")

        def wrong() -> dict[str, tuple[str, str] | None]:
            found = {entry["ServiceID"]: (entry["Status"], entry["Output"]) for entry in agent.ask("agent/checks")[0].values()}
            return {name: found.get(name) for name, (_, status, text) in expected.items()
                    if name not in found or found[name][0] != status or status != "passing" and text not in found[name][1]}

        def settle(what: str) -> None:
            with contextlib.suppress(Failure):
                wait_until(lambda: not wrong(), 20, what, pause=0.3)
            check_equal(wrong(), {}, what)

        settle("checks that find something else")
        everything = json.dumps(agent.ask("agent/checks")[0])
        check_equal("secret" in everything, False, "a password is shown")
        # Nothing is kept of connections that worked, so a server that is gone is missed at once.
        other.stop_listening()
        expected = {"localhost": (None, "critical", "refused"), "localhost-tcp": (None, "critical", "refused")}
        settle("checks that do not miss a server that is gone")


def register(agent: Finder, definition: Mapping[str, object]) -> tuple[int, str]:
    connection = http.client.HTTPConnection("127.0.0.1", agent.consul_port, timeout=10)
    try:
        connection.request("PUT", "/v1/agent/service/register", json.dumps(definition))
        answer = connection.getresponse()
        return answer.status, answer.read().decode()
    finally:
        connection.close()


def test_refused_kinds(workspace: Workspace) -> None:
    """A check that cannot be made is refused by name, with what to do instead; commands are refused however they are written."""
    agent = Finder(workspace, "hub").start().find()
    for definition, reason in (
            ({"DockerContainerID": "f972", "Shell": "/bin/sh", "Args": ["a"]}, "docker exec"), ({"OSService": "ssh"}, "systemctl"),
            ({"os_service": "ssh"}, "systemctl"), ({"UDP": "127.0.0.1:1"}, "UDP"), ({"Colour": "red"}, "unknown field"),
            ({"ScriptArgs": ["/bin/true"]}, "Scripts are disabled"), ({"script_args": ["/bin/true"]}, "Scripts are disabled")):
        status, text = register(agent, {"Name": "web", "Check": {"Interval": "10s", **definition}})
        check_equal((status // 100 in (4, 5), reason in text), (True, True), f"{definition}: {status} {text}")
    check_equal(agent.ask("agent/services")[0], {}, "services")
