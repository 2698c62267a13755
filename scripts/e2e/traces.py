"""Traces, as a receiver on OpenTelemetry's own classes sees them."""

import contextlib
import json
import os
import pathlib
import secrets
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from postgres_dialogues import converse
from postgres_server import Server, session
from support import Agent, Failure, Skipped, Workspace, check, check_equal, free_ports, wait_for_equal_dumps, wait_until
from support.marks import only_by_name

TIMEOUT = 60
SECRET = "hunter"
Span = dict[str, Any]


class Parent:
    """A client's span."""

    def __init__(self, flags: str = "01") -> None:
        self.trace, self.id = secrets.token_hex(16), secrets.token_hex(8)
        self.header = f"00-{self.trace}-{self.id}-{flags}"
        self.comment = f"/*route='{SECRET}',traceparent='{self.header}',tracestate='app%3D1'*/"


class Receiver:
    def __init__(self, workspace: Workspace, *arguments: object) -> None:
        self.output = workspace.directory / "spans.jsonl"
        with self.output.open("w") as output:
            program = pathlib.Path(__file__).with_name("trace_receiver.py")
            self.process = workspace.spawn([workspace.root / ".venv/bin/python3", program, *arguments], stdout=output)
        self.ports = wait_until(self.lines, TIMEOUT, "the receiver listens")[0]

    def lines(self) -> list[Span]:
        check(self.process.poll() is None, "the receiver has exited; `make deps` installs its packages")
        return [json.loads(line) for line in self.output.read_text().split("\n")[:-1]]

    def spans(self, **wanted: str) -> list[Span]:
        return [span for span in self.lines()[1:] if wanted.items() <= span.items()]

    def wait(self, count: int = 1, seconds: float = TIMEOUT, **wanted: str) -> list[Span]:
        wait_until(lambda: len(self.spans(**wanted)) >= count, seconds, f"{count} spans with {wanted}", 0.1)
        return self.spans(**wanted)

    def check_write(self, parent: Parent, request: str, hosts: list[str]) -> Span:
        """Checks the chain from the client's span to the merges, and returns the commit."""
        (served,) = self.wait(trace=parent.trace, parent=parent.id, name=request)
        (commit,) = self.wait(trace=parent.trace, parent=served["id"], name="commit")
        merges = self.wait(len(hosts), trace=parent.trace, parent=commit["id"], name="merge")
        found = sorted((merge["host.name"], merge["patina.version"], merge["state"], merge["status"]) for merge in merges)
        check_equal(found, [(host, commit["patina.version"], "app=1", 0) for host in hosts], "the merges")
        check(all(time.time_ns() - 3_600e9 < span["start"] <= span["end"] < time.time_ns() for span in [served, *merges]), "the times")
        return commit


def traced(workspace: Workspace, name: str, endpoint: str, *peers: Agent, **variables: str) -> Server:
    agent = Server(workspace, name, *peers)
    agent.configure("gossip", f'host_name = "{name}"')
    agent.configure("telemetry", 'open-telemetry = "from-env"')
    variables = {"EXPORTER_OTLP_TRACES_ENDPOINT": f"{endpoint}/v1/traces", "BSP_SCHEDULE_DELAY": "50", **variables}
    agent.environment = {f"OTEL_{key}": value for key, value in variables.items()}
    return agent


def post(agent: Agent, path: str, body: object, parent: Parent | None = None, status: int = 200) -> Parent:
    parent = parent or Parent()
    with contextlib.closing(agent.client().connection) as connection:
        headers = {"content-type": "application/json", "TraceParent": parent.header, "tracestate": "app=1"}
        connection.request("POST", path, json.dumps(body), headers)
        check_equal(connection.getresponse().status, status, f"the status of {body}")
    return parent


def insert(value: str = f"'{SECRET}'") -> str:
    return f"INSERT INTO rows (id, payload) VALUES ({secrets.randbits(31)}, {value})"


def write(agent: Agent, parent: Parent | None = None) -> Parent:
    return post(agent, "/v1/transactions", [[insert("?"), [SECRET]]], parent)


def wait_for_feature(receiver: Receiver, writer: Agent, peers: int) -> None:
    """Hosts learn each other's features shortly after they have met."""
    def is_followed() -> bool:
        parent = write(writer)
        with contextlib.suppress(Failure):
            return bool(receiver.wait(peers, seconds=2, trace=parent.trace, name="merge"))
        return False

    wait_until(is_followed, TIMEOUT, "a write is followed to its merges")


def test_a_write_is_followed(workspace: Workspace) -> None:
    """Every kind of write leads from the client's span to the merges on two other hosts, and no span has any of its data."""
    receiver = Receiver(workspace)
    grpc, http = (f"http://127.0.0.1:{receiver.ports[protocol]}" for protocol in ("grpc", "http/protobuf"))
    ash = traced(workspace, "ash", grpc)
    birch = traced(workspace, "birch", http, ash, EXPORTER_OTLP_PROTOCOL="http/protobuf")
    cedar = traced(workspace, "cedar", http, ash)
    cedar.edit('open-telemetry = "from-env"', f'open-telemetry.exporter = {{ endpoint = "{grpc}" }}')
    for agent in (ash, birch, cedar):
        agent.configure("gossip.compression", "enabled = true")
    workspace.wait_for_members([agent.start() for agent in (ash, birch, cedar)])
    wait_for_feature(receiver, ash, 2)
    others, unsampled = ["birch", "cedar"], write(ash, Parent("00"))

    # Writes that wait for the open transaction can share a commit.
    connection, _ = session(ash.port)
    explicit = Parent()
    converse(connection, "BEGIN")
    converse(connection, f"{insert()} {explicit.comment}")
    with ThreadPoolExecutor(8) as pool:
        parents = pool.map(write, [ash] * 8)
        check_equal(converse(connection, "COMMIT"), "[COMMIT] Ready:I", "the commit")
    receiver.check_write(explicit, "COMMIT", others)
    commits = [receiver.check_write(parent, "POST /v1/transactions", others) for parent in parents]
    check_equal(len({commit["patina.version"] for commit in commits}), 8, "the versions of concurrent writes")

    for line in (
        f"{insert()} COMMENT;", f"COMMENT {insert()}", f"> P a: {insert('$1')} COMMENT | B :a: {SECRET} | E : | S",
        # A further message before Sync makes Sync commit the transaction.
        f"> P : {insert()} COMMENT | B :: | E : | P : SELECT 1 | S",
    ):
        parent = Parent()
        check("[INSERT 0 1]" in converse(connection, line.replace("COMMENT", parent.comment)), line)
        receiver.check_write(parent, "INSERT", others)
        check_equal(receiver.spans(parent=parent.id)[0]["patina.tables"], "rows", "the tables")

    for line, tables in (("SELECT 1 FROM shared; SELECT 1 FROM rows", "rows,shared"), ("/* a /* -- */ */ (SELECT 1 FROM rows)", "rows")):
        parent = Parent()
        converse(connection, f"{line} {parent.comment}")
        check_equal([(span["name"], span["patina.tables"]) for span in receiver.wait(parent=parent.id)], [("SELECT", tables)], line)

    for line, code in ((f"SELECT '{SECRET}'::int COMMENT", "22P02"), (f"> P : {SECRET} COMMENT | S", "42601")):
        parent = Parent()
        converse(connection, line.replace("COMMENT", parent.comment))
        check_equal([(span["status"], span["error.type"]) for span in receiver.wait(parent=parent.id)], [(2, code)], line)
    failed = post(ash, "/v1/transactions", [f"DELETE FROM {SECRET}"], status=500)
    check_equal([span["error.type"] for span in receiver.wait(2, trace=failed.trace)], ["no_such_table"] * 2, "a failed transaction")
    late = post(ash, "/v1/queries", f"SELECT json(column1) FROM (VALUES ('1'), ('{SECRET}'))")
    check_equal(receiver.wait(parent=late.id)[0]["status"], 2, "a query that fails after its first row")
    for line in ("START TRANSACTION", "-- name: Clear\nDELETE FROM shared", "END"):
        converse(connection, line)
    spans = receiver.wait(4, trace=receiver.wait(name="START")[0]["trace"])
    check_equal([span["name"] for span in spans], ["START", "DELETE", "commit", "END"], "a transaction without a context")
    for path in ("/v1/queries", "/v1/subscriptions"):
        receiver.wait(parent=post(ash, path, f"SELECT id FROM rows WHERE payload = '{SECRET}'").id, name=f"POST {path}")

    def has_connected_sync() -> bool:
        ash.cli("cluster", "audit", expect=None)
        return bool({span["id"] for span in receiver.spans(name="sync")} & {span["parent"] for span in receiver.spans(name="serve sync")})

    wait_until(has_connected_sync, TIMEOUT, "a sync session has spans on both hosts", 0.2)
    receiver.wait(name="merge batch")
    wait_for_equal_dumps([ash, birch, cedar], TIMEOUT)
    sources = {(span["service.name"], span["host.name"], span["protocol"]) for span in receiver.spans()}
    check_equal(sources, {("patina", "ash", "grpc"), ("patina", "birch", "http/protobuf"), ("patina", "cedar", "grpc")}, "the sources")
    check_equal(receiver.spans(trace=unsampled.trace), [], "the spans of a request that its client did not sample")
    check(SECRET not in receiver.output.read_text().lower(), "a span contains the client's data")


def test_collector_responses(workspace: Workspace) -> None:
    """Both protocols retry a transient failure, and count what the collector rejects. Requests exceed the HTTP/2 window."""
    receiver = Receiver(workspace)
    for protocol, port in receiver.ports.items():
        agent = traced(
            workspace, protocol[:4], f"http://127.0.0.1:{port}", EXPORTER_OTLP_PROTOCOL=protocol, BSP_MAX_EXPORT_BATCH_SIZE="1",
            RESOURCE_ATTRIBUTES="padding=" + "x" * 100_000,
            EXPORTER_OTLP_HEADERS="x-script=reject%20partial%20retry", TRACES_SAMPLER="parentbased_always_off").start()
        first, second, third = (post(agent, "/v1/queries", "SELECT 1").id for _ in range(3))
        wait_until(lambda agent=agent: agent.metric("patina_spans_exported_total") == 1, TIMEOUT, "a span is exported")
        check_equal([span["parent"] for span in receiver.spans(protocol=protocol)], [first, second, third, third], "the requests")
        check_equal(agent.metric('patina_spans_dropped_total{reason="rejected"}'), 2, "the rejected spans")


def test_misleading_responses(workspace: Workspace) -> None:
    """A web page does not count as an export, and an accepted batch is not repeated if the body of the response stalls."""
    receiver = Receiver(workspace)
    agent = traced(
        workspace, "ash", f"http://127.0.0.1:{receiver.ports['http/protobuf']}", EXPORTER_OTLP_PROTOCOL="http/protobuf",
        BSP_MAX_EXPORT_BATCH_SIZE="1", EXPORTER_OTLP_TIMEOUT="3000", TRACES_SAMPLER="parentbased_always_off",
        EXPORTER_OTLP_HEADERS="x-script=" + "page%20stall%20" * 100).start()

    def has_both_outcomes() -> bool:
        post(agent, "/v1/queries", "SELECT 1")
        return "the response is a web page" in agent.log_text() and agent.metric("patina_spans_exported_total") > 0

    # The script repeats, because on a busy machine an attempt can time out before its headers arrive.
    wait_until(has_both_outcomes, TIMEOUT, "a page is reported, and a batch with a stalled response counts as exported", 0.5)


def test_flush_over_mutual_tls(workspace: Workspace) -> None:
    """An agent that stops sends its queue."""
    authority = workspace.authority()
    authority.issue(folder := authority.directory)
    receiver = Receiver(workspace, folder)
    agent = traced(
        workspace, "ash", f"https://127.0.0.1:{receiver.ports['tls']}", BSP_SCHEDULE_DELAY="3600000",
        EXPORTER_OTLP_CERTIFICATE=f"{folder}/ca_cert.pem", EXPORTER_OTLP_CLIENT_CERTIFICATE=f"{folder}/client_cert.pem",
        EXPORTER_OTLP_CLIENT_KEY=f"{folder}/client_key.pem")

    def is_flushed() -> bool:
        parent = write(agent.start())
        check_equal(receiver.spans(trace=parent.trace), [], "the spans before the stop")
        check_equal(agent.terminate()[0], 0, "the exit code")
        return len(receiver.spans(trace=parent.trace)) == 2

    # On a busy machine, one flush can miss its time limit.
    wait_until(is_flushed, TIMEOUT, "the spans are sent at exit")


def test_absent_collector(workspace: Workspace) -> None:
    """A collector that is down, or never responds, affects neither requests nor the stop."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        for name, port in (("down", free_ports(1)[0]), ("silent", silent.getsockname()[1])):
            agent = traced(workspace, name, f"http://127.0.0.1:{port}", BSP_MAX_QUEUE_SIZE="2", EXPORTER_OTLP_TIMEOUT="0").start()
            for _ in range(10):
                write(agent)
            check(agent.metric('patina_spans_dropped_total{reason="queue_full"}') >= 10, "the queue is not bounded")
            agent.check_alive("without a collector")
            check_equal(agent.terminate()[0], 0, "the exit code")
            check(agent.log_text().count("cannot export traces") <= 1, "the warning is repeated")


@only_by_name
def test_beside_an_older_release(workspace: Workspace) -> None:
    """A host that runs the executable PATINA_PREVIOUS replicates with hosts that trace."""
    if not (previous := os.environ.get("PATINA_PREVIOUS")):
        raise Skipped("PATINA_PREVIOUS names no executable")
    receiver = Receiver(workspace)
    ash = traced(workspace, "ash", endpoint := f"http://127.0.0.1:{receiver.ports['grpc']}")
    birch, old = (traced(workspace, name, endpoint, ash) for name in ("birch", "old"))
    old.patina = pathlib.Path(previous).resolve()
    workspace.wait_for_members([agent.start() for agent in (ash, birch, old)])
    wait_for_feature(receiver, ash, 1)
    write(old)
    receiver.check_write(write(ash), "POST /v1/transactions", ["birch"])
    wait_for_equal_dumps([ash, birch, old], TIMEOUT)
    check("malformed" not in old.log_text(), old.log_end())
