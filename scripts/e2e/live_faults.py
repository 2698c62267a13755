"""Live runs with subscribers, a CA, and machines that are cloned, replaced or changed by another program."""

import contextlib
import json
import os
import pathlib
import re
from typing import Any

from development import children, runs
from live import WIDE, live, write
from live_applications import CHECKS, failures
from support import Workspace, check, check_equal, nightly, run, time_limit, timed, wait_until

MARKS = [timed, time_limit(300)]
WITH_CA = """
topology.nodes = 3
node = { defaults = "agent", ca.lifetime = "1h" }
workload = [{ kind = "upsert", rate = "3/s", at = "node:1" }]
"""


def head(seconds: int, drain: int = 8) -> str:
    return f'format = 1\nname = "faults"\nabout = "Faults."\nrun = {{ duration = "{seconds}s", warmup = "0s", drain = "{drain}s" }}\n'


def report_of(workspace: Workspace, text: str, seconds: int, drain: int = 8, expect: int | None = None) -> dict[str, Any]:
    done = live(workspace, write(workspace, head(seconds, drain) + text), "--json", *WIDE, expect=expect)
    check(done.stdout, f"the run has no report: {done.stderr}")
    return {**json.loads(done.stdout), "stderr": done.stderr}


def check_failures(report: dict[str, Any], *causes: str) -> None:
    found = failures(report)
    matches = len(found) == len(causes) and all(cause in text for cause, text in zip(causes, found, strict=True))
    check(matches, f"the failures are {found}\n{report['stderr']}")


def check_detail(report: dict[str, Any], name: str, pattern: str) -> None:
    details = [each["detail"] for each in report["checks"] if name in each["name"]]
    check(len(details) == 1 and re.search(pattern, details[0]), f"{name} reports {details}")


def counts(**metrics: int) -> str:
    return "".join(f'[[check]]\nmetric = "host.{name}"\nat_least = {count}\nat_most = {count}\n' for name, count in metrics.items())


def test_subscribers_and_clone(workspace: Workspace) -> None:
    """Interrupted subscribers resume without starting over, and a clone takes a new actor ID without losing a write."""
    report = report_of(workspace, """
topology.nodes = 3
workload = [
  { kind = "upsert", rate = "10/s", at = "node:0-1" },
  { kind = "upsert", rate = "10/s", at = "node:2", from = "3s" },
  { kind = "subscribe", at = "node:0-1" },
]
fault = [
  { kind = "clone", select = "node:2", of = "node:1", at = "2s", for = "500ms" },
  { kind = "client-away", select = "node:0", at = "4s", for = "3s" },
  { kind = "client-slow", select = "node:1", at = "4s", for = "3s" },
]
[[check]]
always = "events-match-query"
""" + CHECKS, seconds=18)
    check_failures(report)
    check_detail(report, "events-match-query", r"2 of 2 clients compared, after \d\d+ changes, 2 interruptions and 0 restarts")
    # The clone starts, and then re-executes itself.
    check_detail(report, "recordings replay", "of 5 processes")


def test_unanswered_rule_and_foreign_write(workspace: Workspace) -> None:
    """A rule has no verdict while a running agent does not answer it. Another program changes a running agent's rows."""
    report = report_of(workspace, """
topology.nodes = 2
workload = [{ kind = "upsert", rate = "20/s", at = "node:0", to = "2s" }]
fault = [
  { kind = "slow-cpu", select = "node:1", event = "10s", at = "1s", for = "7s" },
  { kind = "foreign-write", select = "node:0", at = "3s" },
]
check = [
  { always = "events-match-query" },
  { eventually = "empty", after = "3s", within = "500ms", query = "SELECT id FROM items WHERE name = 'absent'" },
  { always = "empty", after = "8s", at = "node:0", query = "SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM items WHERE name LIKE 'foreign%')" },
  { always = "empty", after = "8s", at = "node:1", query = "SELECT id FROM items WHERE name = 'absent'" },
]
""", seconds=9, drain=1, expect=2)
    check_failures(report, "no client subscribes", "not evaluated: node:1 did not answer")
    check_equal(report["usable"], False, "whether the run is usable")


def test_joining(workspace: Workspace) -> None:
    """A machine joins with a token and gets a new name. Once the token is revoked, the next one is refused and the old one returns."""
    report = report_of(workspace, WITH_CA + """
fault = [
  { kind = "create-join-token", by = "node:0", at = "0s" },
  { kind = "join", select = "node:2", at = "4s", for = "10s" },
  { kind = "revoke-join-token", by = "node:0", at = "10s" },
  { kind = "join", select = "node:1", at = "14s", for = "5s" },
]
[[check]]
at-rest = "empty"
query = "SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM __patina_members WHERE host = 'node-2-2')"
""" + counts(joins=1, refused_joins=1) + CHECKS, seconds=27)
    check_failures(report)
    check("revoked" in report["stderr"], f"the refusal has another cause: {report['stderr']}")


def test_faults_without_effect(workspace: Workspace) -> None:
    """An application gets no verdict from a join that does not finish, an unregistered backend, or the disk of a dead node."""
    report = report_of(workspace, """
topology.nodes = 4
node = { defaults = "agent", ca.lifetime = "1h" }
schema.sql = "CREATE TABLE flags (id INTEGER NOT NULL PRIMARY KEY, v INTEGER);"
workload = [{ kind = "sql", rate = "4/s", at = "node:1", sql = "INSERT INTO flags VALUES ({id}, 1)" }]
fault = [
  { kind = "create-join-token", by = "node:0", at = "0s" },
  { id = "join", kind = "join", select = "node:2", at = "4s", for = "900ms" },
  { id = "backend", kind = "backend-failure", select = "node:1", at = "2s", for = "2s" },
  { kind = "permanent-crash", select = "node:3", at = "3s" },
  { id = "wipe", kind = "wipe", select = "node:3", at = "4s", for = "1s" },
]
""" + CHECKS, seconds=14, expect=2)
    for cause in ("join had no effect: it did not replace any disk", "backend had no effect: no instance", "wipe had no effect"):
        check_failures(report, cause)


def check_missed(workspace: Workspace, faults: str, nodes: int = 4, workload: str = "") -> None:
    """Both engines find that exactly the faults whose IDs begin with `missed` had no effect."""
    text = f"""
topology.nodes = {nodes}
node = {{ defaults = "agent", ca.lifetime = "1h" }}
schema.sql = "CREATE TABLE flags (id INTEGER NOT NULL PRIMARY KEY, v INTEGER);"
workload = [{{ kind = "sql", rate = "8/s", at = "node:0", sql = "INSERT INTO flags (id, v) VALUES ({{id}}, 1)" }}, {workload}]
fault = [{faults}]
""" + CHECKS
    live_report = report_of(workspace, text, seconds=18, expect=2)
    done = run([workspace.patina, "sim", "run", write(workspace, head(18) + text), "--json"], cwd=workspace.directory, expect=2)
    for engine, report in (("live", live_report), ("simulated", json.loads(done.stdout))):
        found = set(re.findall(r"([\w-]+) had no effect", " ".join(failures(report))))
        check_equal(found, set(re.findall(r"missed-[\w-]+", faults)), f"the faults without an effect in the {engine} run")


def test_faults_on_dead_node(workspace: Workspace) -> None:
    """Faults of processes, clocks, links and backends count on a running node, but not on one that never runs again."""
    faults = ["{ kind = 'register', select = '*', at = '2s' }", "{ kind = 'permanent-crash', select = 'node:3', at = '2500ms' }"]
    for kind, keys, running in (
        ("crash", "at = '5s', for = '1s'", 2), ("pause", "at = '8s', for = '1s'", 2), ("slow-cpu", "at = '3s', for = '1s'", 1),
        ("clock-skew", "at = '3s', for = '1s', by = '1s'", 1), ("loss", "at = '3s', for = '2s', share = '50%'", 1),
        ("connection-reset", "at = '3s'", 1), ("backend-failure", "at = '3s', for = '1s'", 1),
    ):
        faults.append(f"{{ id = 'missed-{kind}', kind = '{kind}', select = 'node:3', {keys} }}")
        faults.append(f"{{ kind = '{kind}', select = 'node:{running}', {keys} }}")
    faults.append("{ id = 'missed-write', kind = 'foreign-write', select = 'node:3', at = '3s' }")
    faults.append("{ id = 'missed-limit', kind = 'node-bandwidth', select = 'node:3', at = '3s', for = '2s', rate = '1Mbit/s' }")
    faults.append("{ id = 'missed-client', kind = 'client-away', select = 'node:3', at = '3s', for = '2s' }")
    check_missed(workspace, ",\n".join(faults), workload='{ kind = "subscribe", at = "node:3", table = "flags" }')


def test_overlapping_faults(workspace: Workspace) -> None:
    """A change does not count if it is undone or overwritten before an agent runs. A crash counts if it prolongs an outage,
    or kills a paused agent."""
    check_missed(workspace, nodes=5, faults="""
  { kind = "crash", select = "node:1", at = "2s", for = "2s" },
  { kind = "crash", select = "node:1", at = "3s", for = "3s" },
  { kind = "crash", select = "node:1", at = "5s" },
  { id = "missed-skew", kind = "clock-skew", select = "node:1", at = "6s", by = "1s" },
  { id = "missed-restore", kind = "restore-backup", select = "node:2", at = "3s", for = "2s", age = "1s" },
  { kind = "wipe", select = "node:2", at = "4s", for = "2s" },
  { kind = "pause", select = "node:3", at = "2s", for = "forever" },
  { id = "missed-loss", kind = "loss", select = "node:3", at = "3s", for = "2s", share = "50%" },
  { id = "missed-slow", kind = "slow-cpu", select = "node:3", at = "3s", for = "2s" },
  { id = "missed-reset", kind = "connection-reset", select = "node:3", at = "3s" },
  { id = "missed-restart", kind = "restart", select = "node:3", at = "4s" },
  { id = "missed-crash", kind = "permanent-crash", select = "node:3", at = "8s" },
  { kind = "pause", select = "node:4", at = "2s", for = "3s" },
  { kind = "crash", select = "node:4", at = "3s", for = "1s" },
""")


def test_faults_without_target(workspace: Workspace) -> None:
    """A clone needs a source with a database, and a backend's failure a check. A drain needs only one of its services."""
    check_missed(workspace, nodes=5, faults="""
  { kind = "register", select = "node:1", at = "2s", check = "none" },
  { id = "missed-unchecked", kind = "backend-failure", select = "node:1", at = "3s", for = "2s" },
  { kind = "drain", select = "node:1", at = "5s", for = "1s", services = ["api", "web"] },
  { kind = "register", select = "node:4", at = "2s" },
  { kind = "create-join-token", by = "node:0", at = "2s" },
  { id = "missed-restore", kind = "restore-backup", select = "node:4", at = "3500ms", for = "4s", age = "1s" },
  { kind = "join", select = "node:4", at = "4s", for = "4s" },
  { id = "missed-replaced", kind = "backend-failure", select = "node:4", at = "9s", for = "1s" },
  { kind = "wipe", select = "node:3", at = "2s", for = "3s" },
  { id = "missed-clone", kind = "clone", select = "node:2", of = "node:3", at = "3s", for = "1s" },
""")


def test_schema_of_stopped_agents(workspace: Workspace) -> None:
    """A paused agent gets its new schema files when it resumes. Files that are replaced before an agent reads them have no effect."""
    files = 'kind = "schema-change", sql = ["CREATE TABLE flags (id INTEGER NOT NULL PRIMARY KEY, v INTEGER, w TEXT);"]'
    check_missed(workspace, f"""
  {{ kind = "pause", select = "node:1", at = "2s", for = "4s" }},
  {{ kind = "crash", select = "node:2", at = "2s", for = "4s" }},
  {{ id = "missed-files", {files}, select = "node:2", at = "3s" }},
  {{ {files}, select = "*", at = "4s" }},
""")


def test_miss_beside_random_fault(workspace: Workspace) -> None:
    """The run passes, and its table of faults shows the miss."""
    report = report_of(workspace, WITH_CA + """
fault = [
  { kind = "permanent-crash", select = "node:2", at = "1s" },
  { kind = "slow-cpu", select = "node:2", at = "2s", for = "1s" },
  { kind = "pause", select = "node:0", at = "2s", for = "100ms..500ms" },
]
""" + CHECKS, seconds=12, expect=0)
    check_equal(["nothing to change" in json.dumps(fault) for fault in report["faults"]], [False, True, False], "the reported misses")


def test_disk_faults_and_restarts(workspace: Workspace) -> None:
    """A restore on a dead node has no effect, but a bit flip that keeps the agent from starting has one."""
    report = report_of(workspace, """
topology.nodes = 4
workload = [{ kind = "upsert", rate = "3/s", at = "node:0" }]
fault = [
  { kind = "permanent-crash", select = "node:3", at = "1s" },
  { id = "restore", kind = "restore-backup", select = "node:3", at = "4s", for = "1s", age = "1s" },
  { id = "flip", kind = "bit-flip", select = "node:2", at = "3s", for = "1s", file = "database", bits = 1000 },
]
""" + CHECKS, seconds=14, expect=1)
    check_failures(report, "restore had no effect")
    check("flip" not in failures(report)[0], f"the bit flip does not count: {failures(report)}")


def test_children_are_contained(workspace: Workspace) -> None:
    """Variables that configure the host's own agent do not reach a run's processes, and a pending join ends with a killed run."""
    scenario = write(workspace, WITH_CA + """
format = 1
name = "contained"
about = "A machine cannot join, because it is partitioned."
run = { duration = "600s", warmup = "0s", drain = "1s" }
fault = [
  { kind = "create-join-token", uses = "one", by = "node:0", at = "0s" },
  { kind = "partition", sides = [["node:1"], ["rest"]], at = "0s", for = "500s" },
  { kind = "join", select = "node:1", every = "1s", for = "100s" },
]
""" + CHECKS)
    database = workspace.directory / "host.db"
    with open(workspace.directory / "live.txt", "wb") as log:
        process = workspace.spawn(
            [workspace.patina, "live", "run", scenario, "--nodes", "2", "--keep", "--out", workspace.directory / "k"],
            stdout=log, stderr=log, env={**os.environ, "DB__PATH": str(database)})

    def is_joining(pid: int) -> bool:
        with contextlib.suppress(OSError):
            return b"\0init\0join\0" in pathlib.Path(f"/proc/{pid}/cmdline").read_bytes()
        return False

    wait_until(lambda: database.exists() or any(map(is_joining, children(process))), 180, "a machine tries to join")
    started = children(process)
    process.kill()
    process.wait(20)
    check(not database.exists(), "an agent has opened the host's database")
    wait_until(lambda: not any(map(runs, started)), 60, "all processes have ended")


@nightly
def test_overlapping_joins(workspace: Workspace) -> None:
    """A run has no verdict if one machine's join blocks another's. The first waits for a token that the partition delays."""
    report = report_of(workspace, WITH_CA + """
fault = [
  { kind = "partition", sides = [["node:1"], ["rest"]], at = "0s", for = "14s" },
  { kind = "create-join-token", by = "node:0", at = "1s" },
  { kind = "join", select = "node:1", at = "3s", for = "11s" },
  { kind = "join", select = "node:2", at = "8s", for = "4s" },
]
""" + counts(joins=0), seconds=14, drain=0, expect=2)
    check_failures(report)
    check(any("node:2 ran out of time to join" in each for each in report["shortcomings"]), f"the reasons are {report['shortcomings']}")


@nightly
def test_signers_and_rotation(workspace: Workspace) -> None:
    """Only a signer creates single-use tokens. After a rotation, a removed host is replaced, but not across a partition."""
    report = report_of(workspace, WITH_CA + """
fault = [
  { kind = "add-signer", select = "node:1", by = "node:0", at = "2s" },
  { id = "as-signer", kind = "create-join-token", uses = "one", by = "node:1", at = "8s" },
  { kind = "remove-signer", select = "node:1", by = "node:0", at = "11s" },
  { id = "as-member", kind = "create-join-token", uses = "one", by = "node:1", at = "17s" },
  { kind = "rotate-ca", by = "node:0", at = "18s" },
  { kind = "remove", select = "node:2", by = "node:0", at = "40s" },
  { kind = "create-join-token", by = "node:0", at = "41s" },
  { kind = "partition", sides = [["node:2"], ["rest"]], at = "45s", for = "6s" },
  { id = "cut-off", kind = "join", select = "node:2", at = "46s", for = "4s" },
  { kind = "join", select = "node:2", name = "reused", at = "52s", for = "10s" },
]
[[check]]
at-rest = "empty"
at = "node:2"
query = "SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM items)"
""" + counts(rotations=1, joins=1, refused_joins=0) + CHECKS, seconds=70)
    check_failures(report, "as-member had no effect")
    check_equal(re.findall(r"([\w-]+) had no effect", failures(report)[0]), ["as-member", "cut-off"], "the faults without an effect")


@nightly
def test_second_cluster_and_upgrade(workspace: Workspace) -> None:
    """A second cluster at reused addresses stays apart until its bootstrap lists change, and an upgrade restarts an agent."""
    report = report_of(workspace, """
topology = { nodes = 4, join.via = "first" }
workload = [{ kind = "upsert", rate = "3/s", at = "node:0" }]
fault = [
  { kind = "reused-address", select = "node:2-3", at = "4s", for = "26s" },
  # A new node joins whichever cluster calls it first. Rows can also cross until the former members are declared down.
  { kind = "partition", sides = [["node:2-3"], ["rest"]], at = "4s", for = "18s" },
  { kind = "rolling-upgrade", select = "node:1", wire = "1.0", at = "23s" },
]
""" + CHECKS, seconds=42)
    check_failures(report)
    check_detail(report, "clusters stay apart", "nothing had crossed")
    check_detail(report, "recordings replay", "of 9 processes")
