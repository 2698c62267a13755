"""`patina live run`: scenarios on real agents, judged like simulated ones, and nothing left of them afterwards."""

import contextlib
import json
import os
import pathlib
import re
import signal
import sqlite3
import subprocess
import time

from development import children, runs
from harness import Workspace, check, check_equal, run, wait_until
from support import nightly, timed
from reports import FIGURES, browser

# A live run measures how busy the machine is, and these tests look for the leftovers of any run.
MARKS = [timed]
# Small enough for a machine that does other things: 4 agents, a partition, a kill and a restart.
SCENARIO = """
format = 1
name = "live-small"
about = "A partition and a crash among four agents; all agree afterwards."
[run]
duration = "14s"
warmup = "2s"
drain = "5s"
[topology]
nodes = 4
[[link]]
latency = "2ms..6ms"
loss = "0.5%"
[[workload]]
kind = "upsert"
rate = "20/s"
[[fault]]
id = "cut"
kind = "partition"
sides = [["node:0-1"], ["rest"]]
at = "3s"
for = "3s"
[[fault]]
id = "crash"
kind = "crash"
select = "node:3"
at = "5s"
for = "2s"
[[check]]
always = "no-acked-write-lost"
[[check]]
always = "bookkeeping-matches-rows"
[[check]]
always = "matches-oracle"
[[check]]
eventually = "converged"
after = "heal"
within = "5s"
[[check]]
never = "malformed-input"
"""
# Ten kinds of fault that are about processes, files and clocks. What is written is written at agents that lose nothing.
MANY = '''
format = 1
name = "live-many"
about = "Ten kinds of fault among five agents; afterwards all agree."
[run]
duration = "32s"
warmup = "2s"
drain = "10s"
[topology]
nodes = 5
[[link]]
latency = "2ms..6ms"
[node.swim]
period = "600ms"
[[workload]]
kind = "upsert"
rate = "20/s"
at = "node:0-1"
[[fault]]
id = "ahead"
kind = "clock-step"
select = "node:0"
direction = "ahead"
by = "1000s"
at = "3s"
[[fault]]
id = "skewed"
kind = "clock-skew"
select = "node:1"
by = "500ms"
at = "3s"
for = "6s"
[[fault]]
id = "fast"
kind = "clock-drift"
select = "node:2"
rate = "5000ppm"
at = "3s"
for = "6s"
[[fault]]
id = "expired"
kind = "certificate-expiry"
select = "node:2"
at = "4s"
for = "3s"
[[fault]]
id = "wiped"
kind = "wipe"
select = "node:4"
at = "5s"
for = "2s"
[[fault]]
id = "new-column"
kind = "schema-change"
select = "*"
sql = ["""
CREATE TABLE items (
    id INTEGER NOT NULL PRIMARY KEY, name TEXT NOT NULL DEFAULT '', amount INTEGER NOT NULL DEFAULT 0, payload BLOB NOT NULL DEFAULT x'',
    extra TEXT
);
CREATE TABLE services (
    node TEXT NOT NULL, id TEXT NOT NULL, name TEXT NOT NULL DEFAULT '', port INTEGER NOT NULL DEFAULT 0, meta TEXT NOT NULL DEFAULT '{}',
    PRIMARY KEY (node, id)
);
"""]
at = "8s"
[[fault]]
id = "reset"
kind = "connection-reset"
select = "node:1"
at = "10s"
[[fault]]
id = "slow"
kind = "slow-cpu"
select = "node:3"
event = "20ms"
at = "11s"
for = "3s"
[[fault]]
id = "restored"
kind = "restore-backup"
select = "node:3"
age = "9s"
at = "15s"
for = "1s"
[[fault]]
id = "flipped"
kind = "bit-flip"
select = "node:4"
bits = 3
at = "17s"
for = "1s"
[[check]]
always = "no-acked-write-lost"
[[check]]
always = "bookkeeping-matches-rows"
[[check]]
eventually = "converged"
after = "heal"
within = "10s"
[[check]]
eventually = "members-agree"
after = "heal"
within = "10s"
[[check]]
never = "malformed-input"
'''
# Sixteen agents on a machine of two processors, the size that the issue asks for.
SIXTEEN = """
format = 1
name = "live-sixteen"
about = "Sixteen agents, a partition and a crash; all agree afterwards."
[run]
duration = "24s"
warmup = "4s"
drain = "12s"
[topology]
nodes = 16
[[link]]
latency = { model = "exp", min = "2ms", mean = "3ms" }
[[workload]]
kind = "upsert"
rate = "8/s"
[[fault]]
id = "cut"
kind = "partition-halves"
at = "6s"
for = "4s"
[[fault]]
id = "crash"
kind = "crash"
select = "1 random"
at = "8s"
for = "2s"
[[check]]
always = "no-acked-write-lost"
[[check]]
always = "bookkeeping-matches-rows"
[[check]]
eventually = "converged"
after = "heal"
within = "12s"
[[check]]
never = "malformed-input"
"""
# So wide that a busy machine does not matter here; what a narrow one does is tested apart.
WIDE = ("--delay-error", "10000")


def write(workspace, text=SCENARIO):
    path = workspace.directory / "live.toml"
    path.write_text(text)
    return path


def live(workspace, *arguments, expect):
    """Runs `patina live run` and checks that no folder and no process is left."""
    environment = {"TMPDIR": str(workspace.directory)}
    before = recordings()
    done = run([workspace.patina, "live", "run", *arguments], cwd=workspace.root, timeout=140, expect=expect, environment=environment)
    check_nothing_left(workspace, before)
    return done


def recordings():
    """The folders of recordings in memory, of whatever run."""
    return set(pathlib.Path("/dev/shm").glob("patina-live-*"))


def check_nothing_left(workspace, before):
    left = [path.name for path in workspace.directory.iterdir() if path.name.startswith("patina-live-")]
    check_equal(left, [], "folders that a live run leaves behind")
    check_equal(recordings() - before, set(), "recordings that a live run leaves behind")


def test_partition_and_restart(workspace):
    """Four agents, a partition, SIGKILL and a restart: what is judged holds, every recording replays, and the metrics are those of a simulated run."""
    out = workspace.directory / "out"
    scenario = write(workspace)
    done = live(workspace, scenario, "--seed", "3", "--json", "--out", out, *WIDE, expect=None)
    report = json.loads(done.stdout)
    judged = kept(report)
    holds = all(valid is not False for valid, _ in judged.values())
    check_equal(done.returncode, 2 if not report["usable"] else 0 if holds else 1, "exit code")
    check_equal(report["engine"], "live", "engine")
    check_equal(report["trace_hash"], None, "a live run has no trace hash")
    verdicts = {each["name"]: each["valid"] for each in report["checks"]}
    check_equal(verdicts["recordings replay"], True, "recordings replay")
    check_equal(verdicts["agents run"], True, "agents run")
    check_equal(verdicts["always matches-oracle"], None, "a check that nobody can judge live")
    metrics = report["metrics"]
    check(metrics["network.datagrams_cut"] > 0, "the partition cut nothing")
    check(metrics["network.datagrams_lost"] > 0, "no datagram was lost")
    check(metrics["propagation.count"] > 100, f"only {metrics['propagation.count']} propagations were seen")
    check(metrics["live.delay_error.p99_ms"] > 0, "the relay did not measure itself")
    simulated = run([workspace.patina, "sim", "run", scenario, "--seed", "3", "--json"], cwd=workspace.root, timeout=60, expect=0)
    other = json.loads(simulated.stdout)
    check_equal(report["scenario_hash"], other["scenario_hash"], "scenario hash")
    # How many more an agent misses depends on how long it takes to start; a simulated one takes no time.
    missed, refused = metrics["transactions.refused"], other["metrics"]["transactions.refused"]
    if metrics["live.transactions.lateness.p99_ms"] < 100 and metrics["live.faults.lateness_max_ms"] < 100:
        sent = metrics["transactions.acknowledged"] + missed
        check_equal(sent, other["metrics"]["transactions.acknowledged"] + refused, "transactions that were sent, live and simulated")
        # Those at the very moments of the kill and of the start may go either way.
        check(missed >= refused - 3, f"the agent that was down missed {missed} transactions, and the simulated one {refused}")
    compared = run([workspace.patina, "compare", "--json", out, out], cwd=workspace.root, expect=0)
    check_equal(json.loads(compared.stdout)["ks_propagation"], 0, "a run compared with itself")


def kept(report, late=25):
    """What holds of every run however busy the machine is, and what may be late on one that is.

    `late`: milliseconds of the relay's delay error from which the machine counts as slow."""
    verdicts = {each["name"]: (each["valid"], each["detail"]) for each in report["checks"]}
    busy = report["metrics"].get("live.machine_busy_percent", 0)
    # A machine may be slow without looking busy: a container's share of it is used up. The relay feels that.
    is_slow = busy > 80 or report["metrics"]["live.delay_error.p99_ms"] > late or not report["usable"]
    for name, (valid, detail) in verdicts.items():
        if valid is False and name.startswith("eventually") and is_slow:
            print(f"    {name} failed on a machine that was {busy}% busy: {detail}")
        else:
            check(valid is not False, f"{name} failed: {detail}")
    return verdicts


@nightly
def test_many_faults(workspace):
    """Clocks, certificates, a wiped and a restored disk, turned bits, a new schema, lost connections, a slow processor: all in one file."""
    out = workspace.directory / "many"
    live(workspace, write(workspace, MANY), "--json", "--keep", "--out", out, *WIDE, expect=None)
    report = json.loads((out / "report.json").read_text())
    verdicts = kept(report)
    check_equal(verdicts["recordings replay"][0], True, "recordings replay")
    check_equal(report["metrics"]["faults"], 11, "faults that struck: restore-backup is two")
    agents = out / "agents"

    def rows(node, sql):
        with contextlib.closing(sqlite3.connect(f"file:{agents}/node-{node}/state.db?mode=ro", uri=True)) as connection:
            return connection.execute(sql).fetchall()

    # The clock of node:0 jumped ahead, and what it wrote afterwards has that time wherever it arrived.
    stamps = [value for value, in rows(1, "SELECT timestamp >> 32 FROM __patina_versions ORDER BY timestamp")]
    check(stamps[-1] - stamps[0] > 900, f"no version is from after the jump of 1,000 s: {stamps[0]} to {stamps[-1]}")
    for node in range(5):
        columns = [row[1] for row in rows(node, "PRAGMA table_info(items)")]
        check("extra" in columns, f"the schema change did not reach node:{node}: {columns}")
    # A process for each start: the certificates take two, and so do all others that bring a process down.
    for node, lives in ((0, 1), (1, 1), (2, 3), (3, 2), (4, 3)):
        check_equal(len(list((agents / "recordings" / f"node-{node}").iterdir())), lives, f"processes of node:{node}")
    # Who writes on the wiped disk is somebody else: the new schema's backfill aside, nobody wrote there, so ask the recordings.
    log = (agents / "node-0" / "agent.log").read_text() + (agents / "node-1" / "agent.log").read_text()
    check("expired" in log, f"nobody refused the expired certificates of node:2:\n{log[-2000:]}")
    # Settings of [node] reach the agents, in a file that is there only when some differ from the default ones.
    check((agents / "node-0" / "settings").exists(), "the agents were not given swim.period")
    check_page(workspace, out / "report.html")


@nightly
def test_own_sql(workspace: Workspace) -> None:
    """Transactions and rules in SQL come to the same verdicts on agents as simulated, from the same files."""
    for name, holds in (("read-then-write", False), ("clocks-as-versions", False), ("unique-names-repaired", True),
                        ("later-write-lost-repaired", True)):
        scenario = f"scenarios/mistakes/{name}.toml"
        rule, tally, *_ = json.loads(live(workspace, scenario, "--json", *WIDE, expect=None).stdout)["checks"]
        simulated = run([workspace.patina, "sim", "run", scenario, "--json"], cwd=workspace.root, timeout=60, expect=0 if holds else 1)
        check_equal(rule["name"], json.loads(simulated.stdout)["checks"][0]["name"], f"{name}: the rule")
        check_equal((tally["name"], tally["valid"]), ("own SQL runs", True), f"{name}: {tally['detail']}")
        if holds:
            # A busy machine may not have come to rest.
            check(rule["valid"] is not False, f"{name}: {rule}")
            check("violated a constraint" in tally["detail"] or name != "unique-names-repaired", f"{name}: {tally}")
        else:
            check(rule["valid"] is False and "invariant is violated" in rule["detail"], f"{name}: {rule}")


@nightly
def test_thin_uplink(workspace: Workspace) -> None:
    """The relay limits the uplink that a node's connections share, a large value arrives despite a reset, and no transfer stalls."""
    scenario = workspace.directory / "thin.toml"
    scenario.write_text("""
        format = 1
        name = "live-thin"
        about = "A value of 1 MB leaves a node with an uplink of 4 Mbit/s, whose connections are reset meanwhile."
        run = { duration = "14s", warmup = "2s", drain = "9s" }
        topology = { nodes = 3 }
        node.where = [{ select = "node:0", network.uplink = "4Mbit/s" }]
        workload = [{ kind = "sql", once = "2s", at = "node:0", sql = "INSERT INTO items (id, payload) VALUES (1, zeroblob(1000000))" }]
        fault = [{ kind = "connection-reset", select = "node:0", at = "3s" }]
        check = [
            { always = "no-acked-write-lost" },
            { metric = "propagation.p50_ms", at_least = 2000 },
            { metric = "sync.stalled_bytes", at_most = 2000000 },
        ]
        """)
    live(workspace, str(scenario), *WIDE, expect=0)


@nightly
def test_every_rule(workspace: Workspace) -> None:
    """Each kind of rule objects on agents, too."""
    checks = json.loads(live(workspace, "scenarios/negative/rule-of-every-kind.toml", "--json", *WIDE, expect=None).stdout)["checks"]
    for rule in checks[:9]:
        # A busy machine may not have come to rest.
        check(rule["valid"] is False or (rule["valid"] is None and rule["name"].startswith("at-rest")), f"{rule}")
    check_equal((checks[9]["name"], checks[9]["valid"]), ("eventually empty (no stranger)", True), checks[9]["detail"])


@nightly
def test_damaged_database(workspace):
    """An agent whose database is damaged for good stays down, as a fault that the scenario asked for, and the others go on."""
    out = workspace.directory / "damaged"
    short = SCENARIO.replace('duration = "14s"', 'duration = "12s"').split("[[fault]]")[0].replace('rate = "20/s"', 'rate = "60/s"\nat = "node:0-1"')
    # An agent that ends in peace leaves nothing in the log, so that what is in the file itself is read afterwards.
    damage = '[[fault]]\nid = "peace"\nkind = "restart"\nselect = "node:3"\nat = "3s"\ndown = "100ms"\n'
    damage += '[[fault]]\nid = "flipped"\nkind = "bit-flip"\nselect = "node:3"\nfile = "database"\nbits = 20000\nat = "5s"\nfor = "1s"\n'
    checks = '[[check]]\nalways = "no-acked-write-lost"\n[[check]]\nalways = "bookkeeping-matches-rows"\n'
    live(workspace, write(workspace, short + damage + checks), "--keep", "--out", out, *WIDE, expect=None)
    verdicts = kept(json.loads((out / "report.json").read_text()))
    check_equal(verdicts["agents run"][0], True, "an end that a fault brought about")
    log = (out / "agents" / "node-3" / "agent.log").read_text()
    check("malformed" in log or "corrupt" in log or "not a database" in log, f"node:3 does not say that its database is damaged: {log[-1500:]}")


def check_page(workspace, page):
    """The page of a live run as a browser makes it, light and dark: every chart has something in it, and messages go between agents."""
    profile = workspace.directory / "profile"
    dom = run([*browser(), f"--user-data-dir={profile}", "--dump-dom", f"file://{page.resolve()}"], timeout=90).stdout
    figures = {name: body for name, body in re.findall(r'<figure id="([\w-]+)".*?>(.*?)</figure>', dom, re.DOTALL)}
    check_equal(set(figures), FIGURES, "charts on the page")
    for name in ("propagation-cdf", "messages", "bytes", "agreement", "convergence", "timeline", "lamport"):
        check(len(re.findall(r"<(?:path|rect)\b", figures[name])) > 10, f"the chart {name} is nearly empty")
    check(len(re.findall(r"marker-end", figures["lamport"])) > 10, "hardly a message arrives in the diagram of a live run")
    check("real agents" in dom, "the page does not say which engine ran")
    shots = set()
    for name, scheme in (("dark", 0), ("light", 1)):
        shot = workspace.directory / f"{name}.png"
        run([*browser(), f"--user-data-dir={profile}", f"--blink-settings=preferredColorScheme={scheme}", "--window-size=1240,2400",
             f"--screenshot={shot}", f"file://{page.resolve()}"], timeout=90)
        shots.add(shot.read_bytes())
    check_equal(len(shots), 2, "pages that differ between light and dark")


test_many_faults.seconds = 300


@nightly
def test_sixteen_agents(workspace):
    """Sixteen agents on this machine: what they recorded is judged; a machine that is too busy for exact times says so and exits 2."""
    out = workspace.directory / "sixteen"
    done = live(workspace, write(workspace, SIXTEEN), "--json", "--out", out, expect=None)
    report = json.loads((out / "report.json").read_text())
    metrics = report["metrics"]
    print(f"    exit {done.returncode}, delay error of 99%: {metrics['live.delay_error.p99_ms']} ms, "
          f"machine busy: {metrics.get('live.machine_busy_percent')}%, {report['shortcomings']}")
    check_equal(done.returncode == 2, not report["usable"], f"the exit code {done.returncode} and the verdict differ")
    verdicts = kept(report, late=1)
    check_equal(verdicts["recordings replay"][0], True, "recordings replay")
    check("17 processes" in verdicts["recordings replay"][1], f"sixteen agents and a restart: {verdicts['recordings replay'][1]}")
    check(metrics["propagation.count"] > 500, f"only {metrics['propagation.count']} propagations were seen")


test_sixteen_agents.seconds = 300


@nightly
def test_verdicts(workspace):
    """A check that fails exits 1; a machine that is too slow for the bound exits 2 if only a latency check fails."""
    short = SCENARIO.replace('duration = "14s"', 'duration = "6s"').replace('drain = "5s"', 'drain = "1s"').split("[[fault]]")[0]
    impossible = write(workspace, short + '[[check]]\nmetric = "propagation.p50_ms"\nat_most = 1\n')
    done = live(workspace, impossible, *WIDE, expect=None)
    check_equal(done.returncode, 2 if "could not keep up" in done.stderr else 1, f"exit code\n{done.stderr}")
    check("metric propagation.p50_ms" in done.stdout and "FAILED" in done.stdout, f"which check failed?\n{done.stdout}")
    done = live(workspace, impossible, "--delay-error", "0.000001", expect=2)
    check("could not keep up" in done.stderr, f"why is the run unusable?\n{done.stderr}")
    out = workspace.directory / "unusable"
    live(workspace, impossible, "--delay-error", "0.000001", "--out", out, expect=2)
    check("unusable" in (out / "report.html").read_text(), "the page of an unusable run does not say so")


def begun(workspace: Workspace, text: str, *arguments: object) -> subprocess.Popen:
    """A run in the background whose scenario has begun."""
    log = workspace.directory / "live.txt"
    with open(log, "wb") as file:
        process = workspace.spawn(
            [workspace.patina, "live", "run", write(workspace, text), *arguments], stdout=file, stderr=subprocess.STDOUT,
            cwd=workspace.root, env={**os.environ, "TMPDIR": str(workspace.directory)})
    wait_until(lambda: "running the scenario" in log.read_text(), 60, "the run begins")
    return process


@nightly
def test_starved(workspace: Workspace) -> None:
    """A run whose relay hardly ever gets a processor is unusable without anybody naming a bound, although its check holds."""
    short = SCENARIO.replace('duration = "14s"', 'duration = "6s"').replace('drain = "5s"', 'drain = "1s"').split("[[fault]]")[0]
    # Links are longer than the moments in which the relay runs, so that what it holds is overdue when it runs again.
    short = short.replace('latency = "2ms..6ms"', 'latency = "100ms"').replace('warmup = "2s"', 'warmup = "1s"')
    out = workspace.directory / "starved"
    process = begun(workspace, short + '[[check]]\nnever = "malformed-input"\n', "--out", out)
    # Not to the end: a relay that never got a processor in between must find the time to see how late it is.
    for _ in range(8):
        process.send_signal(signal.SIGSTOP)
        time.sleep(0.45)
        process.send_signal(signal.SIGCONT)
        time.sleep(0.02)
    check_equal(process.wait(90), 2, "exit code of a starved run")
    report = json.loads((out / "report.json").read_text())
    check_equal((report["valid"], report["usable"]), (True, False), "the checks hold, and the run is unusable")
    check(any("the relay's delay error" in each for each in report["shortcomings"]), f"why? {report['shortcomings']}")


@nightly
def test_killed(workspace: Workspace) -> None:
    """Each agent is scheduled as a session of its own, and none outlives a run that is killed, not even one that stands still."""
    paused = SCENARIO.replace('duration = "14s"', 'duration = "600s"').split("[[fault]]")[0]
    paused += '[[fault]]\nid = "stop"\nkind = "pause"\nselect = "node:2"\nat = "0s"\nfor = "500s"\n'
    # Kept files are not in memory, where nobody would remove them.
    process = begun(workspace, paused + '[[check]]\nnever = "malformed-input"\n', "--keep", "--out", workspace.directory / "k")
    agents = children(process)
    check_equal([os.getsid(pid) for pid in agents], agents, "the sessions of the agents")
    states = [pathlib.Path(f"/proc/{pid}/stat") for pid in agents]
    wait_until(lambda: any(each.read_text().rpartition(")")[2].split()[0] == "T" for each in states), 60, "an agent stands still")
    process.kill()
    process.wait(20)
    wait_until(lambda: not any(runs(pid) for pid in agents), 60, "all agents are gone")


@nightly
def test_keep(workspace):
    """`--keep` leaves databases, logs and recordings in the folder of the results, and `sim replay` replays them."""
    out = workspace.directory / "kept"
    short = SCENARIO.replace('duration = "14s"', 'duration = "6s"').replace('drain = "5s"', 'drain = "1s"').split("[[fault]]")[0]
    check_text = '[[check]]\nnever = "malformed-input"\n'
    done = live(workspace, write(workspace, short + check_text), "--keep", "--out", out, *WIDE, expect=None)
    check_equal(done.returncode, 2 if "could not keep up" in done.stderr else 0, f"exit code\n{done.stderr}")
    agents = out / "agents"
    for name in ("config.toml", "state.db", "agent.log"):
        check((agents / "node-2" / name).exists(), f"--keep did not keep {name}")
    run([workspace.patina, "sim", "replay", agents / "recordings" / "node-2" / "1"], timeout=60, expect=0)


def test_refusals(workspace):
    """What real agents cannot do is refused before anything starts, with what can be done instead."""
    cases = {
        '[[fault]]\nid = "off"\nkind = "power-loss"\nselect = "node:1"\nat = "3s"\nfor = "1s"\n': (
            "power-loss", "custom file system", "partition-halves"),
        '[[fault]]\nid = "new"\nkind = "rolling-upgrade"\nselect = "*"\nat = "3s"\n': ("rolling-upgrade", "one wire version"),
        "[node.transport]\nconnect_timeout = \"2s\"\n": ("transport.connect_timeout", "no such configuration key"),
    }
    for lines, words in cases.items():
        began = time.monotonic()
        done = live(workspace, write(workspace, SCENARIO + lines), expect=2)
        check(time.monotonic() - began < 5, "the refusal comes late")
        for word in words:
            check(word in done.stderr, f"the refusal does not say {word}: {done.stderr}")
    done = live(workspace, write(workspace), "--nodes", "500", expect=2)
    check("--nodes 16" in done.stderr, f"a number that works is not suggested: {done.stderr}")


@nightly
def test_interrupted(workspace):
    """Ctrl-C in the middle of a run, with one agent stopped: exit 2, and no process is left."""
    paused = SCENARIO + '[[fault]]\nid = "stop"\nkind = "pause"\nselect = "node:2"\nat = "1s"\nfor = "8s"\n'
    scenario = write(workspace, paused)
    log = workspace.directory / "live.txt"
    before = recordings()
    with open(log, "wb") as file:
        process = workspace.spawn(
            [workspace.patina, "live", "run", scenario], stdout=file, stderr=subprocess.STDOUT, cwd=workspace.root,
            env={**os.environ, "TMPDIR": str(workspace.directory)})
    wait_until(lambda: "running the scenario" in log.read_text(), 60, "the run begins")
    time.sleep(2)
    agents = children(process)
    check(len(agents) >= 4, f"only {len(agents)} processes run")
    process.send_signal(signal.SIGINT)
    check_equal(process.wait(20), 2, f"exit code of an interrupted run\n{log.read_text()}")
    wait_until(lambda: not any(runs(pid) for pid in agents), 5, "all agents are gone")
    check_nothing_left(workspace, before)
