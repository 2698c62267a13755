"""Stands in for Docker's Engine API, on a Unix socket and on a loopback port."""

import contextlib
import hashlib
import http.server
import itertools
import json
import pathlib
import queue
import socketserver
import threading
from typing import Any


class Docker:
    """Tests change `containers`, and send the events that they want the agent to get."""

    def __init__(self, path: pathlib.Path) -> None:
        self.containers: dict[str, dict[str, Any]] = {}
        # The status and body for all paths with a prefix.
        self.failures: dict[str, tuple[int, bytes]] = {}
        self.requests: list[str] = []
        self.streams: list[queue.SimpleQueue[bytes]] = []
        self.numbers = itertools.count()
        engine = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
                engine.requests.append(self.requestline)

            def do_GET(self) -> None:
                with contextlib.suppress(ConnectionError):
                    engine.serve(self)

        tcp = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler)
        self.socket, self.url = str(path), f"tcp://127.0.0.1:{tcp.server_address[1]}"
        for server in (tcp, socketserver.ThreadingUnixStreamServer(self.socket, Handler)):
            server.daemon_threads = True
            server.socket.listen(64)
            threading.Thread(target=server.serve_forever, daemon=True).start()

    def serve(self, handler: http.server.BaseHTTPRequestHandler) -> None:
        failure = next((answer for prefix, answer in dict(self.failures).items() if handler.path.startswith(prefix)), None)
        chunks: queue.SimpleQueue[bytes] = queue.SimpleQueue()
        if not failure and handler.path.startswith("/events?"):
            status = 200
            self.streams.append(chunks)
        else:
            status, body = failure or self.answer(handler.path)
            chunks.put(body)
            chunks.put(b"")
        handler.send_response(status)
        handler.send_header("Transfer-Encoding", "chunked")
        handler.end_headers()
        while chunk := chunks.get():
            handler.wfile.write(b"%x\r\n%s\r\n" % (len(chunk), chunk))
        handler.wfile.write(b"0\r\n\r\n")

    def answer(self, path: str) -> tuple[int, bytes]:
        containers = list(self.containers.values())
        if path.startswith("/v1."):
            return 400, b'{"message": "client version is too old"}'
        if path == "/containers/json":
            return 200, json.dumps([{"Id": each["Id"]} for each in containers if each["State"]["Status"] != "exited"]).encode()
        found = [each for each in containers if path == f"/containers/{each['Id']}/json"]
        return (200, json.dumps(found[0]).encode()) if found else (404, b'{"message": "No such container"}')

    def add(self, name: str, port: int, labels: dict[str, str], network: str = "bridge") -> None:
        """Creates a running container whose port 80 is published, without an event."""
        bindings = [{"HostIp": address, "HostPort": str(port)} for address in ("0.0.0.0", "::")]
        self.containers[name] = {
            "Id": hashlib.sha256(f"{next(self.numbers)}".encode()).hexdigest(), "Name": f"/{name}",
            "State": {"Status": "running", "ExitCode": 0, "StartedAt": "first"}, "HostConfig": {"NetworkMode": network},
            "Config": {"Image": "nginx:1", "Labels": labels, "Env": ["SERVICE_PASSWORD=hunter2"], "StopSignal": "SIGQUIT"},
            "NetworkSettings": {"Ports": {"80/tcp": bindings, "443/tcp": None} if network == "bridge" else {}},
        }

    def run(self, name: str, port: int, labels: dict[str, str], network: str = "bridge") -> None:
        self.add(name, port, labels, network)
        self.change(name, "start")

    def change(self, name: str, action: str, signal: str = "", **state: object) -> None:
        container = self.containers.pop(name) if action == "destroy" else self.containers[name]
        container["State"] = container["State"] | state
        event = {"Type": "container", "Action": action, "Actor": {"ID": container["Id"], "Attributes": {"signal": signal}}}
        self.send(json.dumps(event).encode() + b"\n")

    def send(self, chunk: bytes) -> None:
        """An empty chunk ends the streams."""
        for stream in list(self.streams):
            stream.put(chunk)
            if not chunk:
                self.streams.remove(stream)

    def reads(self, name: str) -> int:
        return sum(self.containers[name]["Id"] in line for line in list(self.requests))
