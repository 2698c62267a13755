"""Compares the PostgreSQL port with Debian's PostgreSQL, a KV write with Consul's, and simulated propagation with its aim.

The servers take turns, sync every commit to the same disk, and are reached over TCP on loopback.
"""

import contextlib
import dataclasses
import pathlib
import re
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Sequence

from beside_consul import PAUSE, latency, put_keys, start_consul, start_patina
from common import arguments, cpu_seconds, machine
from harness import Failure, Workspace, run
from postgres_frames import Connection
from postgres_random import reference_server
from postgres_server import Server, session

ROOT = pathlib.Path(__file__).resolve().parents[2]
ACCOUNTS = """
CREATE TABLE accounts (id bigint PRIMARY KEY, balance bigint NOT NULL DEFAULT 0, filler text NOT NULL DEFAULT '');
INSERT INTO accounts SELECT n, 0, repeat('x', 84) FROM generate_series(1, {rows}) AS n;
"""
USERS = """
CREATE TABLE users (id bigint PRIMARY KEY, token uuid, email text, name varchar(40), visits integer, active boolean,
    credit numeric(10,2), score double precision, born date, created_at timestamptz NOT NULL, seen_at timestamp, data jsonb);
CREATE INDEX ON users (created_at);
CREATE INDEX ON users (lower(email));
"""
MORE_USERS = """
INSERT INTO users SELECT n, md5(n::text)::uuid, 'User' || n || '@example.com', 'User ' || n, n % 1000, n % 2 = 0, n / 100.0, n / 7::float8,
    date '1970-01-01' + n % 15000, timestamptz '2024-01-01 00:00+00' + n * interval '1 minute',
    timestamp '2024-01-01' + n * interval '1.001 seconds', jsonb_build_object('n', n, 'plan', 'free')
FROM generate_series({first}, {last}) AS n;
"""
BATCH = 10_000
SELECT = "SELECT balance FROM accounts WHERE id = :id;"
UPDATE = "UPDATE accounts SET balance = balance + 1 WHERE id = :id;"


@dataclasses.dataclass
class Case:
    name: str
    label: str
    sql: str
    aim: str
    # With connections, pgbench measures a rate. Without, the server's CPU time for one statement is measured.
    connections: int = 0
    protocol: str = "prepared"


CASES = [
    Case("newest", "Newest 20 rows by time, CPU time", "SELECT * FROM users ORDER BY created_at DESC LIMIT 20", "≤ 3"),
    Case("email", "Lookup by `lower(email)`, CPU time", "SELECT * FROM users WHERE lower(email) = 'user:id@example.com'", "≤ 3"),
    Case("rows", "Returning {returned:,} rows of 12 columns, CPU time", "SELECT * FROM users LIMIT {returned}", "≤ 1.5"),
    Case("prepared", "SELECT by key, prepared, 1 connection", SELECT, "≥ 1.1", 1),
    Case("prepared", "SELECT by key, prepared, 16 connections", SELECT, "≥ 1.1", 16),
    Case("literals", "SELECT by key, with literals, 1 connection", SELECT, "≥ 1.1", 1, "simple"),
    Case("literals", "SELECT by key, with literals, 16 connections", SELECT, "≥ 1.1", 16, "simple"),
    Case("update", "Single-row UPDATE, 16 connections", UPDATE, "≥ 0.9", 16),
    Case("transaction", "Single-row UPDATE within BEGIN and COMMIT, 16 connections", f"BEGIN;\n{UPDATE}\nCOMMIT;", "≥ 0.65", 16),
]
NAMES = [*dict.fromkeys(case.name for case in CASES), "watch", "propagation"]


def address(port: int) -> str:
    return f"host=127.0.0.1 port={port} user=postgres dbname=postgres sslmode=disable"


def verdict(value: float, aim: str) -> str:
    """Compares the unrounded value with an aim such as `≤ 200 ms`."""
    relation, bound, *_ = aim.split()
    return "met" if {"≤": value <= float(bound), "≥": value >= float(bound)}[relation] else "**missed**"


def print_row(label: str, pairs: Sequence[Sequence[float]], form: str, aim: str) -> None:
    """Each pair has Patina's and the other server's result in one round."""
    ours, theirs = (statistics.median(column) for column in zip(*pairs, strict=True))
    ratios = [pair[0] / pair[1] for pair in pairs]
    spread = f"{min(ratios):.2f} to {max(ratios):.2f}"
    cells = [label, form.format(ours), form.format(theirs), f"{ours / theirs:.2f}", spread, aim, verdict(ours / theirs, aim)]
    print(f"| {' | '.join(cells)} |", flush=True)


def throughput(port: int, script: pathlib.Path, case: Case, seconds: int) -> float:
    options = ["--no-vacuum", f"--protocol={case.protocol}", f"--client={case.connections}", f"--time={seconds}", f"--file={script}"]
    report = run(["pgbench", *options, address(port)], timeout=seconds + 60).stdout
    found = re.search(r"^tps = ([\d.]+)", report, re.MULTILINE)
    if not found:
        raise Failure(f"pgbench reported no throughput:\n{report}")
    return float(found[1])


def fetch(connection: Connection, sql: str) -> None:
    """Runs a query and discards its rows, which would take far longer to decode than to send."""
    connection.send({"t": "Query", "sql": sql})
    tail = b""
    while not tail.endswith(b"Z\0\0\0\5I"):
        data = connection.socket.recv(1 << 20)
        if not data:
            raise Failure(f"the server closed the connection during {sql}")
        tail = tail[-256:] + data[-256:]
    if not re.search(rb"SELECT [1-9]\d*\0Z", tail):
        raise Failure(f"{sql} returned no rows: {tail!r}")


def cpu_milliseconds(port: int, process: int | None, sql: str, rows: int, seconds: int) -> float:
    """The CPU time of the process for each query. The default is PostgreSQL's process for the connection."""
    connection, key = session(port, user="postgres", database="postgres", TimeZone="UTC")
    fetch(connection, sql.replace(":id", "1"))
    count, before, end = 0, cpu_seconds(process or key["pid"]), time.monotonic() + seconds
    while time.monotonic() < end:
        count += 1
        fetch(connection, sql.replace(":id", str(count * 7919 % rows + 1)))
    used = float(cpu_seconds(process or key["pid"]) - before)
    connection.close()
    return 1000 * used / count


def compare_with_postgres(workspace: Workspace, cases: list[Case], rows: int, seconds: int, rounds: int) -> None:
    setup = [ACCOUNTS.format(rows=rows)] if any(case.connections for case in cases) else []
    if not all(case.connections for case in cases):
        setup += [USERS, *(MORE_USERS.format(first=done + 1, last=min(done + BATCH, rows)) for done in range(0, rows, BATCH))]
    with reference_server(is_durable=True) as reference:
        agent = Server(workspace, "agent", shared=True).start()
        assert agent.process
        servers = [(agent.port, agent.process.pid), (reference, None)]
        for port, _ in servers:
            for sql in [*setup, "VACUUM ANALYZE"]:
                run(["psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-c", sql, address(port)], timeout=300)
        for case in cases:
            label, sql = (text.format(returned=min(rows, 20_000)) for text in (case.label, case.sql))
            if case.connections:
                script = workspace.directory / "script.sql"
                script.write_text(f"\\set id random(1, {rows})\n{sql}\n")
                pairs = [[throughput(port, script, case, seconds) for port, _ in servers] for _ in range(rounds)]
            else:
                pairs = [[cpu_milliseconds(port, process, sql, rows, seconds) for port, process in servers] for _ in range(rounds)]
            print_row(label, pairs, "{:,.0f}/s" if case.connections else "{:,.3f} ms", case.aim)


def find_consul(program: str) -> str:
    """Returns the path of `program`. If that is empty, installs the version of the published results."""
    if not program:
        if subprocess.run([ROOT / "scripts/install-consul-programs.sh", "consul"], stdout=sys.stderr, check=False).returncode:
            sys.exit("could not install Consul: pass --consul PATH, or leave `watch` out of --only")
        program = str(ROOT / ".venv/programs/consul/bin/consul")
    if not (path := shutil.which(program)):
        sys.exit(f"--consul: there is no executable {program}")
    return str(pathlib.Path(path).absolute())


def compare_with_consul(workspace: Workspace, program: str, seconds: int, rounds: int) -> None:
    label, aim = "KV write to a watcher on another host, against Consul, p50", "≤ 0.7"
    systems = [start_patina(workspace), start_consul(workspace, program)]
    # The log files of a new server still grow with each write, which makes their syncs slower than in normal operation.
    for ports in systems:
        put_keys(ports[0])
    writes = max(1, round(seconds / PAUSE))
    pairs = []
    for first in range(0, rounds * writes, writes):
        times = [[latency(ports, "kv/watched", "kv/watched", "%d", first + number) for ports in systems] for number in range(writes)]
        pairs.append([1000 * statistics.median(column) for column in zip(*times, strict=True)])
    print_row(label, pairs, "{:.2f} ms", aim)


def simulate_propagation(patina: str) -> None:
    script, aim = ROOT / "scripts/scale/realistic.py", "≤ 200 ms"
    # Its progress lines would end up inside the table.
    worst = float(run([sys.executable, script, "--patina", pathlib.Path(patina).resolve(), "--worst"], timeout=3600).stdout)
    label = "Simulated propagation to the last node, p99, worst of 10 seeds"
    print(f"| {label} | {worst:.0f} ms | | | | {aim} | {verdict(worst, aim)} |")


def main() -> None:
    options = arguments(
        __doc__, only=(",".join(NAMES), "the measurements to run"), seconds=(3, "the duration of each run"),
        rounds=(3, "how often each server runs each case"), rows=(100_000, "the size of the tables"),
        consul=("", "the Consul executable; if empty, micromamba installs one"))
    chosen = options.only.split(",")
    if unknown := [name for name in chosen if name not in NAMES]:
        sys.exit(f"there is no measurement {unknown[0]!r}: choose from {', '.join(NAMES)}")
    if min(options.seconds, options.rounds, options.rows) < 1:
        sys.exit("--seconds, --rounds and --rows must be at least 1")
    consul = find_consul(options.consul) if "watch" in chosen else ""
    print(f"{machine()}\n\n| Measurement | Patina | PostgreSQL or Consul | Ratio | Ratios of single rounds | Aim | Result |")
    print("|---|---:|---:|---:|---:|---:|---|", flush=True)
    if cases := [case for case in CASES if case.name in chosen]:
        with contextlib.closing(Workspace(options.patina)) as workspace:
            compare_with_postgres(workspace, cases, options.rows, options.seconds, options.rounds)
    if "watch" in chosen:
        with contextlib.closing(Workspace(options.patina)) as workspace:
            compare_with_consul(workspace, consul, options.seconds, options.rounds)
    if "propagation" in chosen:
        simulate_propagation(options.patina)


if __name__ == "__main__":
    main()
