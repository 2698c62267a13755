"""The server of the PostgreSQL port: sessions, TLS, passwords, rights, limits, and clients that misbehave."""

import contextlib
import json
import os
import random
import re
import socket
import struct
import subprocess

import postgres_dialogues
from harness import SCHEMA, Agent, Client, Workspace, check, check_equal, free_ports, run, wait_until
from postgres_dialogues import converse, request, summary
from postgres_frames import Connection, encode, frame

MEMORY_CAP = 256 << 20


class Server(Agent):
    """An agent with a PostgreSQL port."""

    def __init__(self, workspace: Workspace, name: str, *peers: Agent, api: str = "", pg: str = "", shared: bool = False) -> None:
        self.port, self.metrics_port = free_ports(2)
        lines = f'[telemetry.prometheus]\nbind_addr = "127.0.0.1:{self.metrics_port}"\n[[api.pg]]\naddr = "127.0.0.1:{self.port}"\n{pg}'
        super().__init__(workspace, name, peers, schema=SCHEMA, lines=lines)
        text = self.configuration.read_text().replace("[api]\n", f"[api]\n{api}\n")
        if shared:
            text = text.replace(f'schema_paths = ["{self.directory}/schema.sql"]', 'schema = "shared"')
        self.configuration.write_text(text)

    def start(self, wait: bool = True) -> "Server":
        super().start(wait)
        wait_until(lambda: listens(self.metrics_port), 20, "the last listener opens")
        return self

    def psql(self, sql: str, settings: str = "", password: str = "", expect: int | None = 0) -> str:
        arguments = ["psql", "-XAtw", "-v", "VERBOSITY=verbose", "-c", sql, f"host=127.0.0.1 port={self.port} user=app {settings}"]
        done = run(arguments, expect=expect, environment={"PGPASSWORD": password})
        # psql names the database after the user, so tests with several users get the warning about a second name.
        return (done.stdout + re.sub("WARNING: .* has the same data as .*\nHINT: .*\n", "", done.stderr)).strip()

    def metric(self, name: str) -> float:
        lines = Client(self.metrics_port).request("GET", "/metrics").text.splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith(name))


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def session(port: int, **parameters: str) -> tuple[Connection, dict]:
    """An open session, and its BackendKeyData."""
    connection = postgres_dialogues.connect(port, **parameters)
    return connection, next(message for message in connection.take_until_ready() if message["t"] == "BackendKeyData")


def expect(connection: Connection, line: str, wanted: str) -> None:
    check_equal(converse(connection, line), wanted, line)


def pending(connection: Connection) -> str:
    return " ".join(map(summary, connection.take_until_ready()))


def test_dialogues(workspace: Workspace) -> None:
    """Transactions, settings, portals, cursors, COPY and notifications get the responses that PostgreSQL gives."""
    connection, _ = session(Server(workspace, "ash", shared=True).start().port)
    differences = []
    for line in postgres_dialogues.FILE.read_text().splitlines():
        asked, _, wanted = line.partition(" => ")
        if wanted and (found := converse(connection, asked)) != wanted:
            differences.append(f"{asked}\n  expected {wanted}\n  found    {found}")
    check(not differences, "\n".join(differences))


def test_tls_passwords_and_rights(workspace: Workspace) -> None:
    """Tokens are passwords, over TLS with channel binding. A token learns nothing of hidden tables, and revoking it ends its sessions."""
    authority, files = workspace.authority(), workspace.directory
    authority.issue(files)
    ca, (mutual,) = authority.directory / "ca_cert.pem", free_ports(1)
    tls = f'tls = {{ cert_file = "{files}/server_cert.pem", key_file = "{files}/server_key.pem"'
    pg = f'require_tls = true\n{tls} }}\n[[api.pg]]\naddr = "127.0.0.1:{mutual}"\n'
    pg += f'anonymous = true\n{tls}, ca_file = "{ca}", verify_client = true }}'
    server = Server(workspace, "ash", api='require_token = true\nauthorization = { bearer-token = "the shared token" }', pg=pg).start()
    token = server.cli("token", "create", "app", "--cluster", "--read", "rows").stdout.strip()
    verified = f"sslmode=verify-ca sslrootcert={ca}"

    check_equal(server.psql("select current_user", f"{verified} channel_binding=require", token), "app", "a named token")
    check_equal(server.psql("delete from shared", "user=anyone", "the shared token"), "DELETE 0", "the shared token")
    check("requires TLS" in server.psql("select 1", "sslmode=disable", token, expect=2), "plaintext is refused")
    wrong, unknown = (server.psql("select 1", f"{verified} user={user}", "wrong", expect=2) for user in ("app", "ppa"))
    check("password authentication failed" in wrong, wrong)
    check_equal(unknown.replace("ppa", "app"), wrong, "an unknown user looks like a wrong password")
    check_equal(server.metric('patina_pg_connections_total{outcome="denied"}'), 2, "denied connections")
    server.psql("select 1", f"port={mutual} {verified}", expect=2)
    os.chmod(files / "client_key.pem", 0o600)
    certificate = f"port={mutual} sslcert={files}/client_cert.pem sslkey={files}/client_key.pem"
    check_equal(server.psql("select 1", certificate), "1", "a client certificate")

    statements = [
        "select * from NAME", "insert into NAME default values", "copy NAME to stdout", "copy NAME from stdin", "select 'NAME'::regclass",
        "listen NAME", "analyze NAME", "begin; lock NAME", "drop table NAME", "explain select * from NAME", "truncate NAME",
        "select count(*) from pg_class where relname = 'NAME'",
    ]
    cases = [(sql, "") for sql in statements] + [(sql, "options=--patina.dialect=sqlite") for sql in statements[:2]]
    for sql, settings in cases:
        hidden, missing = (server.psql(sql.replace("NAME", name), f"{verified} {settings}", token, None) for name in ("shared", "nosuch"))
        check_equal(hidden.replace("shared", "nosuch"), missing, f"a hidden table in `{sql}`")
    for sql in ("delete from rows", "begin; select * from rows for update", "listen rows", "copy rows from stdin", "notify news"):
        check("42501" in server.psql(sql, verified, token, expect=1), f"`{sql}` needs a right")

    sleeper = workspace.spawn(
        ["psql", "-Xw", "-c", "select pg_sleep(100)", f"host=127.0.0.1 port={server.port} user=app password={token}"],
        stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
    active = "select count(*) from pg_stat_activity where usename = 'app' and state = 'active'"
    wait_until(lambda: server.psql(active, "user=admin", "the shared token") == "1", 20, "the session sleeps")
    server.cli("token", "revoke", "app")
    check(b"was revoked" in sleeper.communicate(timeout=20)[1], "the revocation ends the session")


def test_closed_without_authentication(workspace: Workspace) -> None:
    """A listener beyond loopback without a password, or with a misspelled guard, stays closed. The agent starts and reports it."""
    exposed, misspelled = free_ports(2)
    pg = f'[[api.pg]]\naddr = "0.0.0.0:{exposed}"\n[[api.pg]]\naddr = "127.0.0.1:{misspelled}"\nread_only = true'
    server = Server(workspace, "ash", pg=pg)
    server.closed_ports = {exposed, misspelled}
    server.start()
    check_equal([listens(port) for port in (server.port, exposed, misspelled)], [True, False, False], "open ports")
    for key in ("api.pg.anonymous", "api.pg.readonly"):
        wait_until(lambda key=key: key in server.cli("status", expect=None).stdout, 20, f"a health problem names {key}", pause=0.3)


def test_idle_transaction_beside_replication(workspace: Workspace) -> None:
    """An idle transaction loses the writer to replication, and LISTEN delivers the keys of merged and local changes."""
    ash = Server(workspace, "ash", pg='lease_timeout = "1s"').start()
    birch = Server(workspace, "birch", ash).start()
    workspace.wait_for_members([ash, birch])
    (idle, _), (listener, _) = session(ash.port), session(ash.port)
    expect(listener, "listen rows", "[LISTEN] Ready:I")
    expect(idle, "begin; insert into rows (id) values (1)", "[BEGIN] [INSERT 0 1] Ready:T")
    check_equal(birch.psql("insert into rows (id) values (2)"), "INSERT 0 1", "a write on the other node")
    wait_until(lambda: ash.client().query("SELECT id FROM rows") == [[2]], 20, "the write is merged")
    expect(idle, "commit", "ERROR:40001 Ready:I")
    for change in ("update", "delete"):
        kind, length = struct.unpack("!ci", listener.read(5))
        channel, payload, _ = listener.read(length - 4)[4:].split(b"\0")
        check_equal((kind, channel, json.loads(payload)), (b"A", b"rows", {"change": change, "key": [2]}), "the notification")
        converse(idle, "delete from rows")
    expect(listener, "begin; delete from rows; listen shared; commit", "[BEGIN] [DELETE 0] [LISTEN] [COMMIT] Ready:I")
    expect(idle, "set idle_in_transaction_session_timeout = 50; begin", "[SET] [BEGIN] Ready:T")
    check_equal(summary(idle.take()), "FATAL:25P03", "the session's own timeout")
    check_equal(ash.terminate()[0], 0, "the exit code with an open session")
    check_equal(summary(listener.take()), "FATAL:57P01", "the farewell")


def test_cancel_and_advisory_locks(workspace: Workspace) -> None:
    """A cancel request with the right key stops reads, writes and waits. Advisory locks block, detect deadlocks and end with a session."""
    server = Server(workspace, "ash").start()
    (first, key), (second, _) = session(server.port), session(server.port)

    def start(sql: str) -> None:
        first.send(request(f"Q {sql}"))
        wait_until(lambda: "(active)" in converse(second, f"select state from pg_stat_activity where pid = {key['pid']}"), 20, "it runs")

    def cancel(secret: int) -> None:
        with contextlib.closing(Connection(server.port)) as side:
            side.send({"t": "CancelRequest", "pid": key["pid"], "secret": secret})
            check_equal(side.input.read(), b"", "a cancel request gets no response")

    converse(second, "select pg_advisory_lock(1)")
    endless = "with recursive n (i) as (select 1 union all select 1 from n) select count(*) from n"
    insert = f"insert into rows (id) {endless}"
    for sql in ("select pg_sleep(100)", "select pg_advisory_lock(1)", endless, insert, f"{insert}; select 1"):
        start(sql)
        cancel(key["secret"])
        check(pending(first).endswith("ERROR:57014 Ready:I"), f"`{sql}` is cancelled")
    for rest in ("", "; select 1"):
        check("ERROR:55P03" in converse(first, f"insert into rows (id) select 1 from pg_sleep(100){rest}"), "nothing sleeps on the writer")

    converse(first, "select pg_advisory_lock(2)")
    start("select pg_advisory_lock(1)")
    wait_until(lambda: "(f)" in converse(second, "select granted from pg_locks"), 20, "the first session waits")
    cancel(key["secret"] ^ 1)
    check("ERROR:40P01" in converse(second, "select pg_advisory_lock(2)"), "a deadlock")
    second.close()
    check(pending(first).endswith("[SELECT 1] Ready:I"), "the lock passes on when its session ends")


def test_sqlite_dialect_and_read_only(workspace: Workspace) -> None:
    """In SQLite's dialect statements run as written and are typed by their columns. A read-only listener refuses every write."""
    (port,) = free_ports(1)
    server = Server(workspace, "ash", pg=f'dialect = "sqlite"\n[[api.pg]]\naddr = "127.0.0.1:{port}"\nreadonly = true').start()
    (sqlite, _), (reader, _) = session(server.port), session(port)
    expect(sqlite, "select 'A' like 'a' as same", "columns(same:25) (1) [SELECT 1] Ready:I")
    expect(reader, "select 'A' like 'a' as same", "columns(same:16) (f) [SELECT 1] Ready:I")
    expect(
        sqlite,
        "> P : insert or replace into shared (ratio, name, value) values ($3, $1, $2) returning value | D S | B :: a 7 1.5 | E : | S",
        "ParseComplete parameters[25, 20, 701] columns(value:20) BindComplete (7) [INSERT 0 1] Ready:I")
    expect(
        sqlite, "> P : select ratio, count(*) n from shared where value in (?, ?) limit ? | D S | B :: 7 8 1 | E : | S",
        "ParseComplete parameters[20, 20, 20] columns(ratio:701,n:20) BindComplete (1.5,1) [SELECT 1] Ready:I")
    expect(
        sqlite, "> P : select count(*) n from unnest(CAST($1 AS bigint[])) where value0 > 1 | D S | B :: {1,2,3} | E : | S",
        "ParseComplete parameters[1016] columns(n:20) BindComplete (2) [SELECT 1] Ready:I")
    expect(
        sqlite, "> P : select CAST(value0 AS int) n from unnest(CAST($0 AS int[]), CAST($1 AS text[])) | D S | B :: {1} {a} | E : | S",
        "ParseComplete parameters[1016, 1009] columns(n:20) BindComplete (1) [SELECT 1] Ready:I")
    expect(sqlite, "select value0 from unnest(CAST($1 AS blob[]))", "ERROR:0A000 Ready:I")
    expect(sqlite, "begin immediate; update shared set value = 'x'; commit", "[BEGIN] [UPDATE 1] [COMMIT] Ready:I")
    expect(sqlite, "select value from shared", "columns(value:20) ERROR:22000 Ready:I")
    expect(sqlite, "create table t (a primary key)", "ERROR:0A000 Ready:I")
    explained = json.loads(server.psql("explain (analyze, format json) table rows union select * from rows where id = 1", f"port={port}"))
    check(explained[0]["Plan"]["Actual Rows"] == 0 and "SEARCH" in str(explained[0]["Plan"]["Plans"]), str(explained))
    for sql in ("delete from rows", "begin read write; delete from rows", "copy rows from stdin", "notify news"):
        check("ERROR:25006" in converse(reader, sql), f"`{sql}` is refused")
        converse(reader, "rollback")
    converse(reader, "set patina.dialect = sqlite; set default_transaction_read_only = off")
    expect(reader, "delete from rows", "ERROR:25006 Ready:I")
    check_equal(server.metric("patina_pg_leases_total"), 1, "only the explicit transaction took a lease")


def test_limits(workspace: Workspace) -> None:
    """Unfinished startups, a client that does not read, and oversized input cost bounded memory and block nobody."""
    server = Server(workspace, "ash", pg="max_connections = 3").start()
    with contextlib.ExitStack() as stack:
        for number in range(500):
            stack.enter_context(socket.create_connection(("127.0.0.1", server.port))).sendall(struct.pack("!i", 9_000)[: number % 5])
        (stalled, _), (hostile, _), (good, _) = (session(server.port) for _ in range(3))
        stalled.send(request("Q select repeat('x', 10000) from generate_series(1, 1000000)"))
        check_equal(summary(stalled.take()), "columns(repeat:25)", "the large result has begun")
        check("too many clients" in server.psql("select 1", expect=2), "the limit of sessions")
        expect(hostile, "select " + "(" * 50_000 + "1" + ")" * 50_000, "ERROR:54001 Ready:I")
        hostile.socket.sendall(b"Q" + struct.pack("!i", 1 << 30))
        check_equal(summary(hostile.take()), "FATAL:54000", "a message of 1 GiB")
        expect(good, "insert into rows (id) values (1)", "[INSERT 0 1] Ready:I")
    check(server.resident_bytes("VmHWM") < MEMORY_CAP, f"the peak memory is {server.resident_bytes('VmHWM')} bytes")
    stalled.close()
    wait_until(lambda: server.metric("patina_pg_sessions") == 1, 20, "the sessions of lost clients end")


def test_fuzzed_frames(workspace: Workspace) -> None:
    """Mutated messages of the dialogues, in random order, neither stop the agent nor make it grow."""
    server = Server(workspace, "ash", shared=True).start()
    lines = [line.partition(" => ")[0] for line in postgres_dialogues.FILE.read_text().splitlines() if " => " in line]
    converse(session(server.port)[0], lines[0])
    lines = [line for line in lines if "pg_sleep" not in line and "generate_series" not in line and "alter table" not in line]
    dialogues = [[encode(request(text)) for text in (line[2:].split(" | ") if line[0] == ">" else [f"Q {line}"])] for line in lines]
    seeded = random.Random(int(os.environ.get("POSTGRES_FUZZ_SEED", "1")))

    def mutated(message: bytes) -> bytes:
        keeps_framing = seeded.random() < 0.98
        data = bytearray(message[5:] if keeps_framing else message)
        while data and seeded.random() < 0.4:
            place = seeded.randrange(len(data))
            data[place : place + seeded.randrange(3)] = bytes(seeded.choice([[0], [255], [], [seeded.randrange(256)], data[place:][:9]]))
        return frame(message[:1], bytes(data)) if keeps_framing else bytes(data)

    remaining, answered = int(os.environ.get("POSTGRES_FUZZ_FRAMES", "3000")), 0
    while remaining > 0:
        messages = [mutated(message) for dialogue in seeded.choices(dialogues, k=20) for message in dialogue]
        remaining -= len(messages)
        with contextlib.closing(session(server.port)[0]) as connection, contextlib.suppress(ConnectionError):
            connection.socket.sendall(b"".join(messages))
            connection.socket.shutdown(socket.SHUT_WR)
            answered += connection.input.read().count(b"Z\0\0\0\5")
    check(answered > 0, "no request was answered")
    check_equal(server.metric('patina_pg_errors_total{class="XX"}'), 0, "internal errors")
    check_equal(server.psql("select 1"), "1", "a query afterwards")
    check(server.resident_bytes("VmHWM") < MEMORY_CAP, f"the peak memory is {server.resident_bytes('VmHWM')} bytes")


if "POSTGRES_FUZZ_FRAMES" in os.environ:
    test_fuzzed_frames.seconds = 3_600  # type: ignore[attr-defined]
