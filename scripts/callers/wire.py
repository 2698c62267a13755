"""How callers talk to an agent: HTTP by curl, a connection for each request, and the frames of the admin socket."""

import ipaddress
import json
import socket
import struct
import subprocess
import time
from collections.abc import Callable

from harness import Failure, check
from namespaces import PATIENCE, Host, Lines
from play import Value, demand, documents


class Stream:
    """An answer that is read as it comes."""

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        self.process = process
        self.lines = Lines(process)
        first = self.lines.next() or ""
        check(first.startswith("HTTP/"), f"no answer: {first}")
        self.status = int(first.split()[1])
        self.headers = {}
        while line := self.lines.next():
            name, value = line.split(":", 1)
            self.headers[name.lower()] = value.strip()

    def event(self, seconds: float = PATIENCE) -> Value:
        """The next line; None when the stream has ended or is broken."""
        line = self.lines.next(seconds)
        return None if line is None or line.startswith("curl: ") else json.loads(line)


class API:
    """The HTTP interface of an agent, from a host."""

    def __init__(self, host: Host, address: str, token: str | None = None, http2: bool = False) -> None:
        self.host = host
        self.address = address
        self.curl = ["curl", "-sS", "--globoff", "-H", "Expect:", "--http2-prior-knowledge" if http2 else "--http1.1"]
        self.curl += ["-H", "Accept: application/json", "-H", "Content-Type: application/json"]
        self.curl += ["-H", f"Authorization: Bearer {token}"] if token else []

    def request(self, path: str, body: Value = None) -> tuple[int, str]:
        """Status and body. With a body it is a POST."""
        data = [] if body is None else ["--data-binary", "@-"]
        done = self.host.run(*self.curl, *data, "--write-out", "%{http_code}", f"http://{self.address}{path}", text=json.dumps(body))
        return int(done.stdout[-3:]), done.stdout[:-3]

    def stream(self, path: str, body: Value = None) -> Stream:
        data = [] if body is None else ["--data-binary", json.dumps(body)]
        return Stream(self.host.spawn(*self.curl, *data, "--no-buffer", "--dump-header", "-", f"http://{self.address}{path}"))


class Subscription:
    """The rows of a followed query by their numbers, kept as the client in Go does that Uncloud and Pilots have."""

    def __init__(self, api: API, body: Value) -> None:
        self.api = api
        self.stream = api.stream("/v1/subscriptions", body)
        check(self.stream.status == 200, f"a subscription is answered with {self.stream.status}")
        demand(self.stream.headers.get("corro-query-id"), f"a subscription has no id: {self.stream.headers}")
        self.id = self.stream.headers["corro-query-id"]
        demand("columns" in (event := self.stream.event()), f"a subscription begins with {event}")
        self.rows: dict[int, list[Value]] = {}
        while "row" in (event := self.stream.event()):
            self.rows[event["row"][0]] = event["row"][1]
        demand(type(event.get("eoq", {}).get("change_id")) is int, f"the rows of a subscription end with {event}")
        self.last = event["eoq"]["change_id"]

    def follow(self, is_reached: Callable[[list[list[Value]]], bool]) -> None:
        """Takes changes until the rows are as wanted."""
        deadline = time.monotonic() + PATIENCE
        while not is_reached(list(self.rows.values())):
            try:
                event = self.stream.event(deadline - time.monotonic())
            except Failure as failure:
                raise Failure(f"{failure}; the subscription has {str(self.rows)[:600]}") from None
            demand(event and "change" in event, f"in place of a change: {event}")
            kind, number, cells, change = event["change"]
            demand(change == self.last + 1, f"change {change} follows {self.last}")
            demand((number in self.rows) == (kind != "insert"), f"{event} does not fit the row numbers {list(self.rows)[:20]}")
            self.last = change
            if kind == "delete":
                del self.rows[number]
            else:
                self.rows[number] = cells

    def resume(self) -> None:
        """Asks for what has happened since the last change; a `Failure` is worth another try."""
        stream = self.api.stream(f"/v1/subscriptions/{self.id}?from={self.last}")
        demand(stream.status != 404, "the subscription is unknown")
        check(stream.status == 200, f"the subscription is answered with {stream.status}")
        self.stream = stream


class GoClient:
    """HTTP/2 with a token, and statements as objects whose `params` may be null."""

    def __init__(self, host: Host, address: str, token: str) -> None:
        self.api = API(host, address, token, http2=True)

    def execute(self, sql: str, *params: Value) -> int:
        """Returns how many rows were changed."""
        status, text = self.api.request("/v1/transactions", [{"query": sql, "params": params or None}])
        check(status in (200, 500), f"{sql}: {status} {text}")
        (result,) = json.loads(text)["results"]
        check(status == 200 and "error" not in result, f"{sql}: {status} {text}")
        demand(type(result["rows_affected"]) is int, text)
        return result["rows_affected"]

    def query(self, sql: str, *params: Value) -> list[list[Value]]:
        status, text = self.api.request("/v1/queries", {"query": sql, "params": params or None})
        check(status == 200, f"{sql}: {status} {text}")
        first, *rows, last = documents(text)
        demand("columns" in first and "eoq" in last and all("row" in row for row in rows), f"{sql}: {text}")
        return [row["row"][1] for row in rows]

    def subscribe(self, sql: str, *params: Value) -> Subscription:
        return Subscription(self.api, {"query": sql, "params": params or None})


def admin(host: Host, path: str, command: Value) -> list[Value]:
    """The frames that answer a command at the admin socket, up to the last one."""
    frames = []
    with socket.socket(socket.AF_UNIX) as connection, connection.makefile("rb") as answers:
        connection.settimeout(PATIENCE)
        try:
            connection.connect(host.outside(path))
            body = json.dumps(command).encode()
            connection.sendall(struct.pack(">I", len(body)) + body)
            while not frames or (frames[-1] != "Success" and "Error" not in frames[-1]):
                head = answers.read(4)
                demand(len(head) == 4, f"the answer to {command} ends before Success: {frames}")
                frames.append(json.loads(answers.read(struct.unpack(">I", head)[0])))
        except OSError as error:
            raise Failure(f"{path} at {host.name}: {error}") from None
    check(frames[-1] == "Success", f"{command} at {host.name}: {frames[-1]}")
    return frames


def socket_address(text: str) -> str:
    """An IP address with its port, as Go and Rust read and write it."""
    host, port = text.rsplit(":", 1)
    address = ipaddress.ip_address(host.strip("[]"))
    demand((address.version == 6) == host.startswith("["), f"{text} is no address")
    return f"[{address}]:{int(port)}" if address.version == 6 else f"{address}:{int(port)}"


def is_number(value: Value) -> bool:
    return type(value) in (int, float)
