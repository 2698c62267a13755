"""What released builds stored works in this one: services, subscriptions, backup streams, tokens and a whole cluster."""

import contextlib
import ctypes
import gzip
import http.client
import json
import os
import pathlib
import signal
import subprocess
import tarfile
import time
from collections.abc import Iterator
from typing import Any

from backup import piped
from docker_stand_in import Docker
from support import Agent, Client, Failure, Workspace, check, check_equal, free_ports, needs_root, run, time_limit, wait_until
from support.releases import for_each_release

SCHEMA = """CREATE TABLE services (id TEXT PRIMARY KEY NOT NULL, node TEXT NOT NULL DEFAULT '', port INTEGER NOT NULL DEFAULT 0, \
weight REAL, meta BLOB);
CREATE TABLE pairs (a TEXT NOT NULL, b INTEGER NOT NULL, v TEXT, PRIMARY KEY (a, b));
CREATE TABLE numbers (id INTEGER PRIMARY KEY NOT NULL, n INTEGER, t TEXT);
CREATE INDEX services_node ON services (node);
CREATE TABLE odd (k ANY NOT NULL PRIMARY KEY, v ANY, w TEXT AS (v || '!') STORED) STRICT, WITHOUT ROWID;
CREATE TABLE documents (id UUID PRIMARY KEY NOT NULL, doc TEXT NOT NULL DEFAULT '{}' CHECK (json_valid(doc)), \
kind TEXT AS (doc ->> '$.kind'),
    at DATETIME DEFAULT '1970-01-01 00:00:00');
CREATE INDEX documents_kind ON documents (kind);
"""


def registered(consul_port: int) -> dict[str, dict[str, Any]]:
    """The services of the host; nothing until its agent has opened that port and read them."""
    connection = http.client.HTTPConnection("127.0.0.1", consul_port, timeout=10)
    try:
        connection.request("GET", "/v1/agent/services")
    except ConnectionRefusedError:
        return {}
    answer = connection.getresponse()
    body = answer.read()
    return json.loads(body) if answer.status == 200 else {}


def test_services_and_followed_queries(workspace: Workspace) -> None:
    """For each release in Tests/Released that had them, the services are registered and a subscription is found by its id.

    The killed agent's subscription is found only until the machine that recorded it reboots. After that, and on other machines, the kill
    looks like a power loss, which resets subscriptions."""
    for_each_release(workspace, "followed.json", check_services_and_subscriptions)


def check_services_and_subscriptions(workspace: Workspace, ids: pathlib.Path) -> None:
    released, followed = ids.parent, json.loads(ids.read_text())
    boot = pathlib.Path("/proc/sys/kernel/random/boot_id").read_bytes()
    schema = SCHEMA + run([workspace.patina, "consul", "schema"]).stdout
    for state in ("stopped", "killed"):
        agent = Agent(workspace, state, schema=schema)
        for file in (released / "databases" / state).iterdir():
            name = file.name.removesuffix(".gz").replace("state.db", agent.database.name)
            (agent.directory / name).write_bytes(gzip.decompress(file.read_bytes()))
        is_kept = state == "stopped" or any(boot in file.read_bytes() for file in agent.directory.glob("*-subscriptions*"))
        (consul_port,) = free_ports(1)
        agent.write_configuration([], None, f'[api.consul]\naddr = "127.0.0.1:{consul_port}"')
        agent.start()

        services = wait_until(lambda port=consul_port: registered(port), 20, f"the services of the host are known, {state}")
        # Up to c1130ce5, the two hosts had one name, so each shows both registrations.
        check_equal({(service["Service"], *service["Tags"]) for service in services.values()}, {("web", "v1")}, f"services, {state}")

        connection = http.client.HTTPConnection("127.0.0.1", agent.api_port, timeout=10)
        connection.request("GET", f"/v1/subscriptions/{followed[state]}")
        answer = connection.getresponse()
        check_equal(answer.status, 200 if is_kept else 404, f"the subscription, {state}")
        if not is_kept:
            continue
        lines = [json.loads(answer.readline()) for _ in range(2)]
        check_equal((lines[0], list(lines[1])), ({"columns": ["id", "n"]}, ["row"]), f"the subscription goes on, {state}")
        connection.close()


def test_backup_stream_and_tokens(workspace: Workspace) -> None:
    """A release's compressed backup stream restores, and a token in its tokens file reads its own table and no other."""
    for_each_release(workspace, "backup.stream.zst", check_backup_stream_and_tokens)


def check_backup_stream_and_tokens(workspace: Workspace, stream: pathlib.Path) -> None:
    released = stream.parent
    agent = Agent(workspace, "node", schema=SCHEMA)
    tokens = agent.directory / "tokens.toml"
    tokens.touch(0o600)
    tokens.write_bytes((released / "tokens.toml").read_bytes())
    agent.configuration.write_text(agent.configuration.read_text().replace("[api]\n", f'[api]\ntokens_file = "{tokens}"\n'))
    piped(agent, "restore", "-", feed=stream.read_bytes())
    agent.start()

    token = (released / "test-token.txt").read_text().strip()
    rows = len((released / "rows" / "numbers.jsonl").read_text().splitlines())
    check_equal(agent.cli("query", "--token", token, "SELECT count(*) FROM numbers").stdout.strip(), str(rows), "rows that the token reads")
    agent.cli("query", "--token", token, "SELECT count(*) FROM pairs", expect=1)


CLONE_NEWNET = 0x40000000
# The queries whose results are in a stored cluster's facts.json.
CLUSTER_QUERIES = ["SELECT * FROM orders ORDER BY id", "SELECT * FROM customers ORDER BY id", "SELECT * FROM events ORDER BY at, note",
                   "SELECT * FROM parts ORDER BY sku"]


@contextlib.contextmanager
def private_network() -> Iterator[None]:
    """Moves this thread and the processes that it starts to a network with only a loopback interface."""
    libc = ctypes.CDLL(None, use_errno=True)
    with open("/proc/thread-self/ns/net") as outside:
        check(libc.unshare(CLONE_NEWNET) == 0, f"cannot create a network namespace: {os.strerror(ctypes.get_errno())}")
        try:
            run(["ip", "link", "set", "lo", "up"])
            yield
        finally:
            check(libc.setns(outside.fileno(), CLONE_NEWNET) == 0, f"cannot leave the namespace: {os.strerror(ctypes.get_errno())}")


TIMERS = "true_timers.so"
ENGINE_SOCKET = "engine.sock"


class StoredHost:
    """A host of a stored cluster, at its stored ports. Its clock is off by `offset` seconds."""

    def __init__(self, workspace: Workspace, number: int, offset: int) -> None:
        self.workspace, self.name = workspace, f"host{number}"
        self.gossip_port, self.api_port, self.consul_port, self.postgres_port = (24_800 + 10 * number + step for step in range(4))
        self.folder = workspace.directory / self.name
        self.configuration, self.log = self.folder / "config.toml", workspace.directory / f"{self.name}.log"
        clock = ["faketime", "-m", "--exclude-monotonic", "-f", f"{offset:+}", "env", "FAKETIME_FORCE_MONOTONIC_FIX=0", "NO_FAKE_STAT=1"]
        timers = ["env", f"LD_PRELOAD={workspace.directory / TIMERS}"]
        self.command = [*timers, *clock, str(workspace.patina), "--config", str(self.configuration)]
        self.process: subprocess.Popen[bytes] | None = None

    def cli(self, *arguments: str, text: str = "") -> str:
        done = subprocess.run([*self.command, *arguments], input=text, capture_output=True, text=True, timeout=60, check=False)
        check(done.returncode == 0, f"`{' '.join(arguments)}` on {self.name} exited {done.returncode}: {done.stderr}")
        return done.stdout.strip()

    def init(self, *arguments: str, text: str = "") -> None:
        ports = {"api": self.api_port, "consul": self.consul_port, "pg": self.postgres_port}
        addresses = [f"--{name}-addr=127.0.0.1:{port}" for name, port in ports.items()]
        self.cli("init", *arguments, "--host-name", self.name, *addresses, text=text)

    def edit(self, old: str, new: str) -> None:
        text = self.configuration.read_text()
        check(old in text, f"the configuration of {self.name} lacks {old!r}")
        self.configuration.write_text(text.replace(old, new))

    def start(self) -> None:
        with self.log.open("w") as log:
            self.process = self.workspace.spawn([*self.command, "agent"], stdout=log, stderr=log)

    def wait_for_log(self, words: str) -> None:
        try:
            wait_until(lambda: words in self.log.read_text(), 60, f"{self.name} logs {words!r}")
        except Failure as failure:
            raise Failure(f"{failure}\n{self.log.read_text()[-2500:]}") from None

    def stop(self, number: int = signal.SIGTERM) -> None:
        """Signals only the agent, so that faketime outlives it and removes its shared memory."""
        if self.process and self.process.poll() is None:
            for child in pathlib.Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split():
                os.kill(int(child), number)
            self.process.wait(60)

    def sql(self, statement: str, user: str = "anyone", password: str = "") -> str:
        """The output of psql, or its error."""
        server = f"host=127.0.0.1 port={self.postgres_port} dbname=patina user={user}"
        environment = {"PGPASSWORD": password, "PGTZ": "UTC", "PGCLIENTENCODING": "UTF8"}
        done = run(["psql", "-XAtqw", "-v", "VERBOSITY=verbose", "-c", statement, server], expect=None, environment=environment)
        return (done.stdout + done.stderr).strip()

    def wait_for(self, statement: str, expected: str) -> None:
        with contextlib.suppress(Failure):
            wait_until(lambda: self.sql(statement) == expected, 30, statement, pause=0.2)
            return
        check_equal(self.sql(statement), expected, f"`{statement}` on {self.name}")

    def keys(self) -> dict[str, list[Any]]:
        consul = Client(self.consul_port)
        wait_until(lambda: consul.request("GET", "/v1/kv/?recurse").status == 200, 30, f"{self.name} has caught up and serves its keys")
        return {key["Key"]: [key["Value"], key["Flags"]] for key in consul.request("GET", "/v1/kv/?recurse").json}

    def instances(self) -> dict[int, bool] | None:
        """Whether each instance of `web` passes, by port."""
        answer = Client(self.consul_port).request("GET", "/v1/health/service/web")
        if answer.status != 200:
            return None
        return {each["Service"]["Port"]: all(one["Status"] == "passing" for one in each["Checks"]) for each in answer.json}

    def unseen(self) -> list[dict[str, Any]]:
        writes = map(json.loads, self.cli("schema", "unseen", "--json").splitlines())
        return [{name: write[name] for name in ("change", "table", "key", "values")} for write in writes]

    def check_content(self, content: dict[str, Any]) -> None:
        for query, rows in zip(CLUSTER_QUERIES, content["rows"], strict=True):
            self.wait_for(query, rows)
        check_equal(self.keys(), content["keys"], f"the keys on {self.name}")
        queries = Client(self.consul_port).request("GET", "/v1/query").json
        check_equal([query["Name"] for query in queries], content["queries"], "the prepared queries")


@contextlib.contextmanager
def stored_hosts(workspace: Workspace, count: int, offset: int) -> Iterator[list[StoredHost]]:
    """Hosts in a network of their own, because stored addresses have fixed ports. They are stopped at the end."""
    run(["clang", "-shared", "-fPIC", "-O1", "-o", workspace.directory / TIMERS, pathlib.Path(__file__).with_name("true_timers.c")])
    hosts = [StoredHost(workspace, number + 1, offset) for number in range(count)]
    with private_network(), contextlib.ExitStack() as running:
        for host in hosts:
            running.callback(host.stop)
        yield hosts


@needs_root
@time_limit(600)
def test_cluster(workspace: Workspace) -> None:
    """A cluster that a release set up keeps its data, schema, CA, tokens and removals, and admits a host with its old join token.

    host1 is the signer and was stopped, host2 was killed, and host3 was killed and then removed. Their clocks start just after the
    recording, so that nothing stored ever expires. Since 0.6.0, the cluster also has containers and an unseen write, and its CA and a
    token have been rotated."""
    for_each_release(workspace, "cluster.tar.xz", check_archive)


def check_archive(workspace: Workspace, path: pathlib.Path) -> None:
    with tarfile.open(path) as archive:
        archive.extractall(workspace.directory)
        offset = int(archive.getmember("facts.json").mtime + 60 - time.time())
    facts = json.loads((workspace.directory / "facts.json").read_text())
    with stored_hosts(workspace, 4, offset) as hosts:
        for host in hosts[:3]:
            host.edit("@ROOT@", str(workspace.directory))
        check_cluster(facts, *hosts)
    for host in hosts:
        host.cli("db", "check", str(host.folder / "data" / "state.db"))


def check_containers(host: StoredHost, containers: dict[str, Any]) -> None:
    """Only the stored registrations can tell the agent that one container is gone, and that another has lost its shared network."""
    wait_until(lambda: len(registered(host.consul_port)) == 3, 30, "the containers are registered while their engine is away")
    del containers["gone"]
    containers["owner"]["NetworkSettings"]["SandboxKey"] = "second"
    # The agent must not find the engine before it has its containers.
    socket = host.workspace.directory / "starting.sock"
    Docker(socket).containers = containers
    socket.rename(socket.with_name(ENGINE_SOCKET))
    wait_until(lambda: host.instances() == {9001: True, 9003: False}, 60, "the registrations follow the engine", pause=0.2)


def check_cluster(facts: dict[str, Any], signer: StoredHost, killed: StoredHost, removed: StoredHost, new: StoredHost) -> None:
    # The killed host starts alone, so its rows can only come from its own write-ahead log.
    killed.start()
    killed.wait_for(CLUSTER_QUERIES[0], facts["content"]["rows"][0])
    signer.start()
    for host in (signer, killed):
        host.wait_for_log("agent ready")
        host.check_content(facts["content"])
        check_equal(host.cli("schema", "history", "--json").count('"id"'), facts["history"], f"the schema's history on {host.name}")
        check(removed.name in host.cli("cluster", "removed"), f"{host.name} has forgotten the removed host")
        ca = json.loads(host.cli("ca", "status", "--json"))
        found = ([each["host"] for each in ca["signers"]], ca["is_signer"], ca["lifetime_secs"], ca["problems"])
        check_equal(found, ([signer.name], host is signer, 365 * 86_400, []), f"the CA on {host.name}")
        check_equal(host.unseen(), facts.get("unseen", []), f"the unseen writes on {host.name}")
    if "containers" in facts:
        check_containers(killed, facts["containers"])

    removed.start()
    removed.wait_for_log("was removed")
    removed.stop()

    new.init("join", "--address", f"127.0.0.1:{new.gossip_port}", text=facts["join"])
    new.start()
    new.wait_for_log("agent ready")
    new.check_content(facts["content"])

    # An identity that was handed out twice would merge two rows into one.
    members = (signer, killed, new)
    for host in members:
        check_equal(host.sql("INSERT INTO orders (total) VALUES (-99)"), "", f"an insert with a serial key on {host.name}")
        check_equal(host.sql(f"INSERT INTO customers (mail) VALUES ('{host.name}')"), "", f"an insert with an identity on {host.name}")
    for host in members:
        host.wait_for("SELECT count(*), count(*) FILTER (WHERE total = -99), (SELECT count(*) FROM customers) FROM orders", "18|3|6")
    check("23505" in signer.sql("INSERT INTO customers (mail) VALUES ('user10@example.com')"), "the unique constraint is lost")
    types = "SELECT string_agg(format_type(atttypid, atttypmod), ', ' ORDER BY attnum) FROM pg_attribute"
    stored = "integer, bigint, numeric(12,2), text[], jsonb, uuid, date, interval, bytea, double precision"
    check_equal(killed.sql(f"{types} WHERE attrelid = 'orders'::regclass AND attnum > 0"), stored, "the types of the columns")
    killed.wait_for("ALTER TABLE parts ADD COLUMN IF NOT EXISTS grams real", "")
    signer.wait_for("SELECT count(*), count(grams), sum(on_hand) FROM parts", "3|0|33")

    killed.stop()
    killed.edit("[api]\n", "[api]\nrequire_token = true\n")
    killed.start()
    killed.wait_for_log("agent ready")
    check_equal(killed.sql("SELECT count(*) FROM parts", "reader", facts["token"]), "3", "rows that the cluster token reads")
    if "rotated" in facts:
        check_equal(killed.sql("SELECT count(*) FROM parts", "reader", facts["rotated"]), "3", "rows that the token's new secret reads")
    check("42P01" in killed.sql("SELECT count(*) FROM orders", "reader", facts["token"]), "the cluster token reads another table")
    check("authentication failed" in killed.sql("SELECT 1", "former", facts["revoked"]), "a revoked cluster token is accepted")
