"""Named tokens, as their users meet them: the command that makes them, curl at every route of both APIs, templates, and slips."""

import base64
import concurrent.futures
import hashlib
import hmac
import json
import os
import pathlib
import pwd
import re
import signal
import stat
import subprocess
import tomllib

import recorded
from doors import Curl, Lines
from harness import Agent, Workspace, check, check_equal, free_ports, run, wait_until
from support import needs_root

SERVICES = "consul_services,consul_checks,consul_nodes"
VERSIONS = ("--http1.1", "--http2-prior-knowledge")


class TokenAgent:
    """An agent with a file of tokens, and the tokens that were made for it."""

    def __init__(self, workspace: Workspace, name: str = "node", api: str = "", db: str = "", lines: str = "") -> None:
        self.workspace, self.agent = workspace, Agent(workspace, name, lines=lines)
        self.file = self.agent.directory / "tokens.toml"
        text = self.agent.configuration.read_text().replace("[api]\n", f'{db}\n[api]\ntokens_file = "{self.file}"\n{api}\n')
        self.agent.configuration.write_text(text)
        self.agent.environment = {"PATINA_LOG": "trace"}
        self.tokens: dict[str, str] = {}

    def create(self, name: str, *rights: str) -> str:
        self.tokens[name] = self.agent.cli("token", "create", name, *rights).stdout.rstrip("\n")
        return self.tokens[name]

    def curl(self, name: str | None, version: str = VERSIONS[0]) -> Curl:
        """With the token of a name; what is no name is shown as it is."""
        shown = [] if name is None else [f"authorization: Bearer {self.tokens.get(name, name)}"]
        return Curl(self.workspace, self.agent.api_port, version, shown)

    def status(self, name: str | None, request: str = "GET /v1/health", body: object = None) -> int:
        return self.curl(name).ask(request, body)[0]

    def check_secrets_kept(self) -> None:
        """No file of the agent has one: neither its log, nor that of the tokens, nor its database."""
        for path in self.agent.directory.rglob("*"):
            content = path.read_bytes() if path.is_file() else b""
            for name, token in self.tokens.items():
                check(token.split(".")[1].encode() not in content, f"the secret of {name} is in {path.name}")


def body_of(answer: tuple[int, str]) -> str:
    return answer[1].partition("\n\n")[2]


def first_status(stream: Lines) -> int:
    return int(stream.next().split()[1])


def rest_of(stream: Lines) -> str:
    return "\n".join(iter(stream.next, None))


@needs_root
def test_owner_of_new_file(workspace: Workspace) -> None:
    """A tokens file that root creates belongs to the owner of the database, so that the agent can read it."""
    host, owner = TokenAgent(workspace), pwd.getpwnam("nobody").pw_uid
    host.agent.database.touch()
    os.chown(host.agent.database, owner, -1)
    host.create("web", "--read", "rows")
    check_equal(host.file.stat().st_uid, owner, "the owner of a new file")


def test_command(workspace: Workspace) -> None:
    """Tokens are made, listed and revoked, and kept as verifiers that Python's hashlib makes too."""
    plain = Agent(workspace, "plain")
    check("tokens_file" in plain.cli("token", "create", "web", expect=1).stderr, "without a file the key is named")
    host = TokenAgent(workspace)
    check("patina token create" in host.agent.cli("agent", expect=1).stderr, "an agent does not start without its file")
    token = host.create("web", "--read", "rows,Shared", "--write", "rows", "--follow", "*")
    check_equal(stat.S_IMODE(host.file.stat().st_mode), 0o600, "the mode of a new file")

    salt = b"patina" + hashlib.sha256(token.encode()).digest()[:18]
    salted = hashlib.pbkdf2_hmac("sha256", token.encode(), salt, 4096)
    keys = [salt, hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest(), hmac.digest(salted, b"Server Key", "sha256")]
    expected = "SCRAM-SHA-256$4096:{}${}:{}".format(*(base64.b64encode(key).decode() for key in keys))
    check_equal(tomllib.loads(host.file.read_text())["token"]["web"]["verifier"], expected, "the verifier")
    check_equal(host.agent.cli("token", "list").stdout, "web\trows,shared\trows\t*\tno\n", "the list")
    for arguments, code in ((["web"], 1), (["Web"], 2), (["x", "--read", "a*"], 2), (["x", "--write", ""], 2)):
        check_equal(host.agent.cli("token", "create", *arguments, expect=code).stdout, "", f"what {arguments} prints")
    check(token not in host.agent.cli("token", "revoke", token, expect=1).stderr, "a token in the place of its name is shown")

    host.file.chmod(0o640)
    host.agent.start()
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        made = list(pool.map(lambda n: json.loads(host.agent.cli("token", "create", f"t{n}", "--json").stdout), range(4)))
    for each in made:
        check(each["in_force"] and host.status(each["token"]) == 200, f"{each['name']}, made beside others, is in force at once")
    check_equal(stat.S_IMODE(host.file.stat().st_mode), 0o640, "the mode of a file that was there")
    listed = [json.loads(line) for line in host.agent.cli("token", "list", "--json").stdout.splitlines()]
    check_equal(listed[0], {"name": "web", "read": ["rows", "shared"], "write": ["rows"], "follow": ["*"], "administer": False}, "as JSON")
    for each in listed:
        check(json.loads(host.agent.cli("token", "revoke", each["name"], "--json").stdout)["in_force"], "revoked at once")
    check_equal([host.status(name) for name in (None, "web")], [401, 401], "without any token left")
    host.check_secrets_kept()


def test_misspelt_tables(workspace: Workspace) -> None:
    """Commands, the start and a reload warn of a table that is not there, and of no other."""
    host = TokenAgent(workspace)

    def warned(text: str) -> list[tuple[str, str]]:
        return re.findall(r"the token web names the table (\w+), which [a-z ]+(?:; did you mean (\w+))?", text)

    expected = [("invoices", ""), ("shraed", "shared")]
    rights = ["--read", f"Rows,shraed,{SERVICES}", "--write", "shraed,invoices", "--follow", "*"]
    check_equal(warned(host.agent.cli("token", "create", "web", *rights).stderr), expected, "when it is made")
    check_equal(warned(host.agent.cli("token", "list").stderr), expected, "in the list")
    host.agent.start()
    wait_until(lambda: "agent ready" in host.agent.log_text(), 60, "the agent is ready")
    check_equal(warned(host.agent.log_text()), expected, "at the start")
    with (host.agent.directory / "schema.sql").open("a") as schema:
        schema.write("CREATE TABLE invoices (id INTEGER PRIMARY KEY NOT NULL);")
    check_equal(warned(host.agent.cli("reload").stdout), expected[1:], "at a reload that makes one of them")


def test_routes(workspace: Workspace) -> None:
    """Every route of the description, with each kind of token, over both versions of HTTP."""
    host = TokenAgent(workspace, api='authorization = { bearer-token = "everything" }')
    for right in ("read", "write", "follow"):
        host.create(right, f"--{right}", "rows")
    host.create("administer", "--administer")
    host.create("none")
    host.create("site", "--read", "rows", "--write", "rows", "--follow", "rows")
    host.agent.start()
    host.curl("everything").ask("POST /v1/transactions", ["INSERT INTO shared (name) VALUES ('hidden')"])

    def subscription(table: str) -> str:
        stream = host.curl("everything").follow("POST /v1/subscriptions", f"SELECT * FROM {table}")
        return next(line.split()[1] for line in iter(stream.next, None) if line.startswith("corro-query-id"))

    def requests(table: str) -> dict[str, tuple[str, str, object]]:
        select = f"SELECT * FROM {table}"
        return {
            "POST /v1/transactions": ("write", "POST /v1/transactions?wait=all", [f"DELETE FROM {table}"]),
            "POST /v1/queries": ("read", "POST /v1/queries", select),
            "POST /v1/table_stats": ("read", "POST /v1/table_stats", {"tables": [table]}),
            "POST /v1/subscriptions": ("follow", "POST /v1/subscriptions", select),
            "GET /v1/subscriptions": ("follow", f"GET /v1/subscriptions?query={select.replace(' ', '+')}", None),
            "POST /v1/updates/{table}": ("follow", f"POST /v1/updates/{table}", None),
            "GET /v1/changes": ("follow", f"GET /v1/changes?tables={table}", None),
        }

    def status(name: str | None, request: str, body: object, version: str = VERSIONS[0]) -> int:
        stream = host.curl(name, version).follow(request, body)
        try:
            return first_status(stream)
        finally:
            stream.close()

    known = requests("rows") | {"GET /v1/subscriptions/{id}": ("follow", f"GET /v1/subscriptions/{subscription('rows')}", None)}
    known |= {request: ("", request, None) for request in ("GET /v1/health", "GET /v1/ready")}
    watch = host.curl("everything").follow("POST /v1/watches", None)
    watch_id = next(line.split()[1] for line in iter(watch.next, None) if line.startswith("patina-watch"))
    known |= {route: ("read", route.format(id=watch_id), None) for route in ("POST /v1/watches", "POST /v1/watches/{id}")}
    check_equal(host.status(None, "GET /"), 200, "the start page")
    paths = json.loads(body_of(host.curl(None).ask("GET /v1/openapi.json")))["paths"]
    described = [f"{method.upper()} {path}" for path, methods in paths.items() for method in methods]
    check(set(known) < set(described), f"routes that are gone: {set(known) - set(described)}")
    for route in described:
        need, request, body = known.get(route, ("administer", route, None))
        for name in (None, "wrong", host.tokens["site"][:-1]):
            check_equal(status(name, request, body), 401, f"{route} with a token that is none")
        for name in {"none", "read", "write", "follow"} - {need} if need else ():
            answer = host.curl(name).ask(request, body)
            check(answer[0] == 403 and f"{name} lacks the right {need}" in json.loads(body_of(answer))["error"], f"{route}: {answer}")
        for version in VERSIONS if route in known else VERSIONS[:1]:
            for name in ("everything", {"": "none", "administer": "administer"}.get(need, "site")):
                # A route of a switch that is off is not found, whoever asks.
                check(status(name, request, body, version) in ((200,) if route in known else (200, 404)), f"{route} for {name}")

    for route, (_, request, body) in requests("shared").items():
        for name in ("site", "administer"):
            there, absent = host.curl(name).ask(request, body), host.curl(name).ask(*requests("shaded")[route][1:])
            check(there[0] == absent[0] == 403 and name in json.loads(body_of(there))["error"], f"{route} for {name}: {there}, {absent}")
            check_equal(body_of(absent).replace("shaded", "shared"), body_of(there), f"{route} tells which tables exist")
    check(status("site", f"GET /v1/subscriptions/{subscription('shared')}", None) in (403, 404), "the subscription of another")
    check_equal(host.status("site", "POST /v1/queries", "SELECT * FROM __patina_members"), 403, "the node's own tables")
    check_equal(host.status("administer", "POST /v1/queries", "SELECT * FROM __patina_members"), 200, "the node's own tables")
    check("hidden" in host.curl("everything").ask("POST /v1/queries", "SELECT * FROM shared")[1], "the other table is as it was")

    again = ("POST /v1/transactions", ["INSERT INTO shared (name) VALUES ('once') RETURNING name"], ["idempotency-key: k"])
    check_equal([host.curl(name).ask(*again)[0] for name in ("everything", "site")], [200, 403], "the key of another's transaction")
    host.check_secrets_kept()


def test_revoking(workspace: Workspace) -> None:
    """Streams end with their rights, at this host and at one that gets a copy of the file; a broken file opens nothing."""
    host, other = TokenAgent(workspace), TokenAgent(workspace, "other")
    for name in ("gone", "narrow", "wide"):
        host.create(name, "--read", "rows,shared", "--follow", "rows,shared")
    host.create("ops", "--administer", "--write", "rows", "--read", "rows")
    other.tokens = host.tokens
    other.file.write_bytes(host.file.read_text().replace("\n", "\r\n").encode("utf-16"))
    host.agent.start()
    other.agent.start()

    def streams(at: TokenAgent, name: str) -> list[Lines]:
        asked = [("POST /v1/subscriptions", "SELECT payload FROM rows"), ("POST /v1/updates/rows", None), ("GET /v1/changes", None)]
        opened = [at.curl(name, version).follow(*each) for each in asked for version in VERSIONS]
        check_equal({first_status(stream) for stream in opened}, {200}, f"the streams of {name}")
        return opened

    ending, lasting, elsewhere = streams(host, "gone") + streams(host, "narrow"), streams(host, "wide"), streams(other, "gone")
    host.agent.cli("token", "revoke", "gone")
    check_equal(host.status("gone"), 401, "a revoked token")
    both = 'follow = ["rows", "shared"]'
    host.file.write_text(host.file.read_text().replace(both, 'follow = ["shared"]', 1).replace(both, 'follow = ["*"]'))
    check("changed: narrow, wide" in host.agent.cli("reload").stdout, "reload says what has changed")
    check_equal(host.status("ops", "POST /v1/transactions", ["INSERT INTO rows (id, payload) VALUES (4711, '4711')"]), 200, "a write")
    for stream in ending:
        check(all("4711" not in line for line in rest_of(stream).splitlines() if "{" in line), "a stream has outlived its right")
        check(stream.process.wait(10) != 0, "the stream seems to be whole")
    for stream in lasting:
        check(any("4711" in line and "{" in line for line in iter(stream.next, None)), "a stream has ended although it lost no right")

    check_equal(other.status("gone"), 200, "at a host that has the former file")
    other.file.write_text(host.file.read_text())
    other.agent.process.send_signal(signal.SIGHUP)
    for stream in elsewhere:
        rest_of(stream)
    check_equal(other.status("gone"), 401, "at a host that has got the file")

    good = host.file.read_text()
    for harm, words in ((lambda: host.file.write_text(good + "wirte = []"), "did you mean write?"), (host.file.unlink, "no such file")):
        harm()
        check(words in host.agent.cli("reload", expect=1).stderr and words in host.agent.cli("token", "list", expect=1).stderr, words)
        check_equal([host.status(name) for name in (None, "gone", "ops")], [401, 401, 200], f"with {words}")
        check(words in host.curl("ops").ask("GET /v1/status")[1], "the status has the problem")
    host.file.write_text(good)
    host.agent.cli("reload")
    check("tokens" not in body_of(host.curl("ops").ask("GET /v1/status")), "the problem is gone")
    host.check_secrets_kept()


def test_consul(workspace: Workspace) -> None:
    """Every route of Consul's API demands a token with rights for the tables of services, and writes stand in the log by its name."""
    (port,) = free_ports(1)
    host = TokenAgent(workspace, db="write_log = \"1h\"", lines=f'[api.consul]\naddr = "127.0.0.1:{port}"')
    reader, writer = host.create("reader", "--read", SERVICES), host.create("writer", "--write", SERVICES)
    partial = host.create("partial", "--read", "consul_services", "--write", "consul_services")
    key_reader, key_writer = host.create("key-reader", "--read", "consul_kv"), host.create("key-writer", "--write", "consul_kv")
    host.create("ops", "--administer", "--read", "*")
    host.agent.start()
    curl = Curl(workspace, port, VERSIONS[0])

    def ask(token: str | None, request: str, body: object = None) -> tuple[int, str]:
        return curl.ask(request, body, [f"x-consul-token: {token}"] if token else [])

    wait_until(lambda: ask(reader, "GET /v1/catalog/services")[0] == 200, 30, "the catalogue is read")
    writes = [
        ("agent/service/register", {"Name": "web", "Check": {"TTL": "1h", "CheckID": "c"}}), ("agent/check/pass/c", None),
        ("agent/check/warn/c", None), ("agent/check/fail/c", None), ("agent/check/update/c", {"Status": "passing"}),
        ("agent/check/register", {"Name": "d", "TTL": "1h"}), ("agent/check/deregister/d", None), ("agent/maintenance?enable=false", None),
        ("agent/service/maintenance/web?enable=false", None), ("catalog/register", {"Node": "far", "Address": "192.0.2.1"}),
        ("catalog/deregister", {"Node": "far"}), ("agent/service/register", {"Name": "old"}), ("agent/service/deregister/old", None)]
    reads = """catalog/datacenters catalog/services catalog/nodes catalog/service/web catalog/node/n catalog/node-services/n
        catalog/connect/web health/service/web health/checks/web health/node/n health/state/any health/connect/web health/ingress/web
        status/leader status/peers agent/members agent/self agent/services agent/checks agent/service/web event/list
        agent/health/service/id/web agent/health/service/name/web session/list coordinate/nodes""".split()
    cases = [(f"PUT /v1/{path}", body, writer, reader) for path, body in writes] + [(f"GET /v1/{p}", None, reader, writer) for p in reads]
    for request, body, good, bad in cases:
        for token, words in ((None, "ACL not found"), (good[:-1], "ACL not found"), (bad, "lacks the right"), (partial, "consul_checks")):
            answer = ask(token, request, body)
            check(answer[0] == 403 and words in answer[1], f"{request}: {answer}")
        check_equal(ask(good, request, body)[0], 200, request)
    for request in ("PUT /v1/kv/a", "GET /v1/kv/a", "GET /v1/kv/?keys", "GET /v1/%6Bv/?recurse", "DELETE /v1/kv/a",
                    "DELETE /v1/kv/?recurse"):
        good, bad = (key_reader, key_writer) if request.startswith("GET") else (key_writer, key_reader)
        for token in (None, bad, reader, writer):
            check_equal(ask(token, request)[0], 403, request)
        check_equal(ask(good, request)[0], 200, request)
    for verbs, statuses in ((["get-or-empty"], [200, 403]), (["set"], [403, 200]), (["set", "get"], [403, 403])):
        operations = [{"KV": {"Verb": verb, "Key": "a"}} for verb in verbs]
        found = [ask(token, "PUT /v1/txn", operations)[0] for token in (key_reader, key_writer, writer, None)]
        check_equal(found, [*statuses, 403, 403], f"a transaction with {verbs}")
    check_equal(ask(key_reader, "GET /v1/catalog/services")[0], 403, "a token for keys reads no services")
    check_equal(curl.ask(f"GET /v1/catalog/services?token={reader}")[0], 200, "a token in the query")
    check_equal(curl.ask("GET /v1/catalog/services", None, [f"authorization: Bearer {reader}"])[0], 200, "a bearer token")
    logged = host.curl("ops").ask("POST /v1/queries", "SELECT * FROM __patina_writes")[1]
    check(all(word in logged for word in ('"writer"', "consul_services", '"key-writer"')), f"the log of writes: {logged}")

    index = recorded.ask(port, {"path": f"/v1/health/service/web?token={reader}"}, {})[1]["x-consul-index"]
    waiting = curl.follow(f"GET /v1/health/service/web?index={index}&wait=10m&token={reader}")
    ask(reader, "GET /v1/catalog/services")
    host.agent.cli("token", "revoke", "reader")
    check("Service" not in rest_of(waiting), "a blocking query has outlived its token")
    host.check_secrets_kept()


def test_commands_and_templates(workspace: Workspace) -> None:
    """Commands say how to give a token, and take it in three ways; templates are held to theirs, those of the agent too."""
    folder: pathlib.Path = workspace.directory
    for table, column in (("rows", "payload"), ("shared", "name")):
        (folder / f"{table}.rhai").write_text(f'<%= sql("SELECT {column} FROM {table}").to_json() %>')
    kept = [("rows", "held", 'token_name = "site"'), ("shared", "refused", 'token_name = "site"'), ("shared", "free", "")]
    lines = "".join(f'[[template]]\nsource = "{folder}/{a}.rhai"\ndestination = "{folder}/{b}"\n{more}\n' for a, b, more in kept)
    host = TokenAgent(workspace, lines=lines)
    token = host.create("site", "--read", "rows", "--write", "rows", "--follow", "rows")
    (folder / "token").write_bytes(f"{token}\r\n".encode("utf-16"))
    agent, given = host.agent.start(), ["--token-file", folder / "token"]

    template = ["template", "--once", f"{folder}/rows.rhai:{folder}/once"]
    for command in (["query", "SELECT 1"], ["exec", "DELETE FROM rows"], ["feed"], ["service", "list"], template):
        check("--token-file" in agent.cli(*command, expect=1).stderr, f"{command[0]} says how to give a token")
    agent.cli("exec", "INSERT INTO rows (id, payload) VALUES (1, 'first')", *given)
    for place in ([], ["--api-addr", f"127.0.0.1:{agent.api_port}"]):
        query = [workspace.patina, "--config", agent.configuration, *place, "query", "SELECT payload FROM rows"]
        for more, environment in ((given, {}), (["--token", token], {}), ([], {"PATINA_API_TOKEN": token})):
            check_equal(run([*query, *more], environment=environment).stdout, "first\n", f"a query with {more or 'the environment'}")
    agent.cli(*template, *given)
    check("first" in (folder / "once").read_text(), "a template with a token")
    check("site" in agent.cli("template", "--once", f"{folder}/shared.rhai:{folder}/no", *given, expect=1).stderr, "beyond its rights")
    feed = Lines(workspace.spawn([*query[:3], "feed", *given], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True))
    feed.next()

    wait_until(lambda: (folder / "held").exists() and "first" in (folder / "held").read_text(), 30, "the agent's template follows")
    wait_until(lambda: (folder / "free").exists() and "failed to render a template" in agent.log_text(), 30, "the other two have run")
    agent.cli("token", "revoke", "site")
    check("401" in rest_of(feed), "the feed ends with its token")
    wait_until(lambda: "requires a valid token" in agent.log_text(), 30, "the agent's template has lost its token")
    check(not (folder / "refused").exists() and not (folder / "no").exists(), "a template has gone beyond its rights")
    host.check_secrets_kept()
