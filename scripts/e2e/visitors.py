"""Who comes to the doors of an agent beside its programs: pages of strangers in a browser, proxies, and text of others on a terminal."""

import contextlib
import http.client
import json
import os
import pty
import re
import socket
import subprocess
from collections.abc import Iterable, Mapping

from doors import Curl
from harness import Workspace, check, check_equal, free_ports, run, wait_until
from nginx import Nginx
from services import Finder

PAGE = {"sec-fetch-site": "cross-site", "origin": "http://stranger.example"}
Fields = Mapping[str, str] | Iterable[tuple[str, str]]


def ask(port: int, method: str, path: str, body: object = None, headers: Fields = ()) -> tuple[int, dict[str, str], str]:
    """The status, the fields and the text that come back."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
    with contextlib.closing(connection):
        connection.request(method, path, None if body is None else json.dumps(body), {"content-type": "application/json", **dict(headers)})
        answer = connection.getresponse()
        return answer.status, dict(answer.getheaders()), answer.read().decode("utf-8", "replace")


def test_pages(workspace: Workspace) -> None:
    """
    A page under a name of its own, and one of another site, get nothing from either door; an allowed one reads; links lead nowhere else.
    """
    agent = Finder(workspace, "hub").start().find()
    write = ["INSERT INTO consul_nodes (node, address) VALUES ('x', '10.0.0.9')"]
    register = {"Name": "evil", "Port": 1}
    for name in ("rebind.example", "rebind.example:8080", "REBIND.example.", "localhost.rebind.example", "127.0.0.1.rebind.example"):
        for port, method, path, body in ((agent.api_port, "POST", "/v1/transactions", write), (agent.api_port, "GET", "/", None),
                                         (agent.consul_port, "PUT", "/v1/agent/service/register", register),
                                         (agent.consul_port, "GET", "/ui/", None)):
            status, _, text = ask(port, method, path, body, {"host": name})
            check(status == 421 and "api.allowed_hosts" in text, f"{method} {path} for {name}: {status} {text}")
    for version in ("--http1.1", "--http2-prior-knowledge"):
        status, _ = Curl(workspace, agent.api_port, version).ask("POST /v1/transactions", write, ["host: rebind.example"])
        check_equal(status, 421, f"a stranger's name, {version}")
    for port, method, path, body in ((agent.api_port, "POST", "/v1/transactions", write), (agent.api_port, "GET", "/v1/changes", None),
                                     (agent.api_port, "GET", "/v1/subscriptions?query=SELECT%201", None),
                                     (agent.consul_port, "PUT", "/v1/agent/service/register", register),
                                     (agent.consul_port, "GET", "/v1/catalog/services", None)):
        status, _, text = ask(port, method, path, body, PAGE)
        check_equal(status, 403, f"{method} {path} from a page: {text}")
    check_equal(agent.client().scalar("SELECT (SELECT count(*) FROM consul_nodes) + (SELECT count(*) FROM consul_services)"), 0,
                "rows of strangers")
    for name in ("localhost:1", "LOCALHOST", "[::1]:8080", "10.0.0.1", socket.gethostname()):
        check_equal(ask(agent.api_port, "POST", "/v1/transactions", ["SELECT 1"], {"host": name})[0], 200, f"its own name {name}")
    for path in ("//%5Cstranger.example//x", "/%5Cstranger.example//x", "/v1//%22%3E%3Cimg%20src=x%3E"):
        status, fields, text = ask(agent.consul_port, "GET", path)
        place = fields["location"]
        check(status == 301 and re.fullmatch(r"/[\w%/.-]*", place) and not place.startswith("//") and place in text and "<img" not in text,
              f"{path}: {place}, {text}")


def test_proxies(workspace: Workspace) -> None:
    """The proxies of docs/reference/http-api.md: nginx as it comes, and one that passes its name on once the configuration has it."""
    agent = Finder(workspace, "hub")
    text = agent.configuration.read_text()
    agent.configuration.write_text(
        text.replace("[api]", '[api]\nallowed_hosts = ["db.example.com"]\nallowed_origins = ["https://reader.example"]', 1))
    agent.start()
    document = (workspace.root / "docs/reference/http-api.md").read_text()
    block = next(text for text in re.findall(r"```nginx\n(.*?)```", document, re.DOTALL) if "$http_host" in text)
    block = block.replace("127.0.0.1:8080", f"127.0.0.1:{agent.api_port}")
    plain, passing = free_ports(2)
    folder = workspace.directory / "nginx"
    folder.mkdir()
    proxy = Nginx(folder, f"""
server {{ listen 127.0.0.1:{plain}; location / {{ proxy_pass http://127.0.0.1:{agent.api_port}; }} }}
server {{ listen 127.0.0.1:{passing}; {block} }}
""")
    try:
        wait_until(lambda: reached(passing), 10, "nginx listens")
        for port, name, status in ((plain, "db.example.com", 200), (plain, "other.example.com", 200), (passing, "db.example.com", 200),
                                   (passing, "other.example.com", 421)):
            check_equal(ask(port, "POST", "/v1/transactions", ["SELECT 1"], {"host": name})[0], status, f"{name} at {port}")
        own = {"host": "db.example.com", "origin": "http://db.example.com"}
        for port in (plain, passing):
            check_equal(ask(port, "POST", "/v1/transactions", ["SELECT 1"], own)[0], 200, "a page behind the proxy")
        reader = {"origin": "https://reader.example", "sec-fetch-site": "cross-site"}
        check_equal(ask(plain, "POST", "/v1/queries", "SELECT 1", reader)[0], 200, "an allowed page reads")
        check_equal(ask(plain, "POST", "/v1/transactions", ["SELECT 1"], reader)[0], 403, "and does not write")
    finally:
        proxy.close()


def reached(port: int) -> bool | None:
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), 1):
        return True


def test_definitions(workspace: Workspace) -> None:
    """Over HTTP nobody has the agent run a program, or send anything but requests, however the definition is spelled."""
    agent = Finder(workspace, "hub").start().find()
    flag = workspace.directory / "flag"
    command = ["/usr/bin/touch", str(flag)]
    for key in ("Args", "args", "ARGS", "a_rgs"):
        for extra in ({}, {"http": "http://127.0.0.1:1/"}, {"TTL": "5s"}):
            check_ = {"name": "x", key: command, "interval": "1s", **extra}
            for path, body in (("check", check_), ("service", {"name": "s", "check": check_}),
                               ("service", {"Name": "s", "checks": [check_]})):
                status, _, text = ask(agent.consul_port, "PUT", f"/v1/agent/{path}/register", body)
                check(status == 500 and "Scripts are disabled" in text, f"{path} {body}: {status} {text}")
    url = f"http://127.0.0.1:{agent.api_port}/"
    for extra in ({"Method": "SET k v\r\nGET"}, {"Method": "SET"}, {"Header": {"x-a": ["1\r\nx-b: 2\r\n\r\nPING"]}},
                  {"header": {"a b": ["1"]}}, {"HTTP": url + "a\r\nPING\r\n"}):
        check_ = {"Name": "w", "HTTP": url, "Interval": "1s", **extra}
        for path, body in (("check", check_), ("service", {"Name": "s", "Check": check_})):
            status, _, text = ask(agent.consul_port, "PUT", f"/v1/agent/{path}/register", body)
            check(status == 400 and "cannot be sent" in text, f"{path} {body}: {status} {text}")
    check(not flag.exists(), "a program ran")
    check_equal(agent.client().scalar("SELECT count(*) FROM consul_checks"), 0, "checks that were refused")


def on_terminal(command: Iterable[str | os.PathLike[str]]) -> str:
    """What a terminal gets from a command."""
    screen, other = pty.openpty()
    process = subprocess.Popen([str(word) for word in command], stdin=subprocess.DEVNULL, stdout=other, stderr=other)
    os.close(other)
    text = b""
    with contextlib.suppress(OSError):
        while part := os.read(screen, 65536):
            text += part
    os.close(screen)
    process.wait(30)
    return text.decode()


def test_terminal(workspace: Workspace) -> None:
    """A terminal is shown control characters of rows and gets none; a pipe gets rows byte for byte, and a list one line for each."""
    agent = Finder(workspace, "hub").start().find()
    agent.client().execute(["INSERT INTO consul_services (node, id, name, port, address) VALUES ('hub', 'w', ?, 80, ?)",
                            ["web\x1b[2J", "10.0.0.1\n10.9.9.9\x9b\u202e"]])
    command = [agent.patina, "--config", agent.configuration]
    sql = "SELECT name || char(10) || 'é' || char(9), address FROM consul_services"
    check_equal(run([*command, "query", sql]).stdout, "web\x1b[2J\né\t|10.0.0.1\n10.9.9.9\x9b\u202e\n", "a query into a pipe")
    cells = on_terminal(["env", "COLUMNS=200", *command, "query", sql]).splitlines()[2].split()
    check_equal(cells, ["web\\u{1b}[2J\\u{a}é\\u{9}", "10.0.0.1\\u{a}10.9.9.9\\u{9b}\\u{202e}"], "a query on a terminal")
    line = "web\\u{1b}[2J\tcritical\thub\t10.0.0.1\\u{a}10.9.9.9\\u{9b}\\u{202e}\t80\t\n"
    check_equal(run([*command, "service", "list"]).stdout, line, "the list")
    shown = on_terminal([*command, "service", "list", "--json"])
    check_equal(json.loads(shown)["name"], "web\x1b[2J", "JSON on a terminal")
    check("\x9b" not in shown and "\u202e" not in shown, f"control characters: {shown!r}")
