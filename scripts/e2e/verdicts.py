"""PASSED means that the experiment happened: the manual's bugs fail in every form, and no scenario passes once it is void."""

import copy
import itertools
import random
import re
import tomllib
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from support import Workspace, check, check_equal, cores, cpu_bound, nightly, run, time_limit, timed
from support.scenarios import Document, failed_checks, report, write

# PostgreSQL's dialect exists only with the shared schema.
MODES = ("files", "shared", "postgres")
FACTORS = (1, 3, 10)
# Its warmup grows with the duration, so the partition ends before the first write.
IMPOSSIBLE = {("seats", 3), ("seats", 10)}
RARE_FAULT = {"id": "rare", "kind": "partition-halves", "every": "exp(1000h)", "for": "1s"}


def block(workspace: Workspace, page: str, language: str) -> str:
    return re.search(rf"(?ms)^```{language}\n(.*?)^```", (workspace.root / page).read_text())[1]


def library(workspace: Workspace, *folders: str) -> dict[str, str]:
    return {path.stem: path.read_text() for folder in folders for path in sorted((workspace.root / "scenarios" / folder).glob("*.toml"))}


def failing_examples(workspace: Workspace) -> dict[str, Document]:
    """acceptance.py has the tutorial's, which needs a capture."""
    files = library(workspace, "mistakes", "applications", "migrations")
    examples = {name: tomllib.loads(text) for name, text in files.items() if "\n# fails: " in text}
    examples["seats"] = tomllib.loads(block(workspace, "README.md", "toml"))
    run([workspace.patina, "sim", "new", "--example", "flags", "--force"], cwd=workspace.directory)
    partition = re.search(r"(?ms)<<'EOF'\n(.*?)^EOF", (workspace.root / "docs/getting-started/first-simulation.md").read_text())[1]
    examples["flags"] = tomllib.loads((workspace.directory / "flags.toml").read_text() + partition)
    page = "docs/guides/test-an-application.md"
    examples["shop"] = tomllib.loads(block(workspace, page, "toml")) | {"schema": {"sql": block(workspace, page, "sql")}}
    examples["shop"]["workload"][0]["at"] = "*"
    return examples


def rewritten(value: Any, change: Callable[[str], str]) -> Any:  # noqa: ANN401
    if isinstance(value, dict):
        return {key: rewritten(item, change) for key, item in value.items()}
    return [rewritten(item, change) for item in value] if isinstance(value, list) else change(value) if isinstance(value, str) else value


def variant(workspace: Workspace, name: str, example: Document, mode: str, factor: int = 1) -> Document:
    """With the shared schema, the nodes also join in the default way, which is the slowest."""
    scenario = copy.deepcopy(example)
    scenario["run"]["duration"] = f"{int(scenario['run']['duration'].removesuffix('s')) * factor}s"
    if mode == "files":
        return scenario
    scenario["topology"].pop("join", None)
    if mode == "postgres" and "dialect" not in scenario["schema"]:
        changes = tomllib.loads((workspace.root / "scripts/e2e/vectors/postgres/examples.toml").read_text())
        for pattern, replacement in changes["all"] + changes.get(name, []):
            scenario = rewritten(scenario, lambda text, pair=(pattern, replacement): re.sub(*pair, text))
        scenario["schema"]["dialect"] = "postgres"
    if mode == "shared" and scenario["schema"].pop("dialect", None):
        scenario["schema"]["sql"] = "CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT, created TEXT)"
        scenario["workload"][0]["sql"] = "INSERT INTO users (id, email) VALUES ({id}, 'user' || {id})"
    scenario["schema"]["shared"] = True
    return scenario


def is_violated(result: Document) -> bool:
    return any(" empty (" in name for name in failed_checks(result))


def check_all(work: Callable[[Any], str | None], items: Iterable[Any]) -> None:
    with ThreadPoolExecutor(cores()) as pool:
        problems = [problem for problem in pool.map(work, items) if problem]
    check(not problems, "\n".join(problems))


def check_examples(workspace: Workspace, examples: dict[str, Document], factors: Iterable[int]) -> None:
    def problem(case: tuple[str, str, int]) -> str | None:
        name, mode, factor = case
        result = report(workspace, "sim run", variant(workspace, name, examples[name], mode, factor), "--seeds", 10)
        runs = result.get("runs", [])
        if (name, factor) in IMPOSSIBLE:
            return None if [each["verdict"] for each in runs] == ["none"] * 10 else f"{case} has a verdict"
        count = sum(map(is_violated, runs))
        return None if count >= 8 else f"{case} violates its rule in {count} of 10 seeds: {result.get('cause') or runs[0]['checks']}"

    check_all(problem, itertools.product(examples, MODES, factors))


def check_live(workspace: Workspace, name: str, example: Document, mode: str) -> None:
    scenario = variant(workspace, name, example, mode)
    seed = next(each["seed"] for each in report(workspace, "sim run", scenario, "--seeds", 10)["runs"] if is_violated(each))
    result = report(workspace, "live run", scenario, "--seed", seed)
    check(is_violated(result), f"{name} with {mode} does not violate its rule on agents: {result.get('cause') or result['checks']}")


@cpu_bound
def test_some_examples(workspace: Workspace) -> None:
    """The README's bug and two others fail in both dialects and schema modes. A run that outgrows its partition has no verdict."""
    examples = failing_examples(workspace)
    check_examples(workspace, {name: examples[name] for name in ("seats", "flags", "shop")}, (1, 3))


def test_live_example(workspace: Workspace) -> None:
    """Agents have the tables and rows of the earlier migrations at time 0, and give the simulator's verdicts."""
    seats = failing_examples(workspace)["seats"]
    check_live(workspace, "seats", seats, "postgres")
    late = variant(workspace, "seats", seats, "postgres") | {"run": {"duration": "7s", "warmup": "4500ms", "drain": "1s"}}
    late["schema"]["sql"] += "; INSERT INTO bookings VALUES (0, '2B')"
    late["check"].append({"always": "empty", "query": "SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM bookings WHERE id = 0)"})
    for command in ("sim run", "live run"):
        result = report(workspace, command, late)
        causes = [each["detail"] for each in result["checks"] if each["name"] == "faults strike"]
        check(result["verdict"] == "none" and "nothing was written during" in causes[0], f"{command}: {result['checks']}")


def users(*faults: Document) -> Document:
    """Node 1 writes duplicate addresses until 4 s."""
    tables = "CREATE TABLE users (id bigint PRIMARY KEY, email text); CREATE TABLE done (n int PRIMARY KEY)"
    return {
        "format": 1, "name": "users", "about": "Migrations meet duplicates.", "run": {"duration": "12s"}, "topology": {"nodes": 3},
        "schema": {"dialect": "postgres", "sql": tables},
        "workload": [{"kind": "sql", "at": "node:1", "rate": "10/s", "to": "4s", "sql": "INSERT INTO users VALUES ({id}, 'a')"}],
        "fault": list(faults), "check": [{"eventually": "converged", "after": "heal", "within": "2s"}],
    }


def ddl(select: str, at: str, sql: str) -> Document:
    return {"kind": "ddl", "select": select, "at": at, "sql": sql}


def test_migrations_on_several_nodes(workspace: Workspace) -> None:
    """A second run of a migration may fail because of the first, but not because of the rows. One that missed writes is sent again."""
    cut = {"kind": "partition", "sides": [["node:0"], ["rest"]], "at": "1s", "for": "4s"}

    def failures(sql: str, *times: str) -> list[str]:
        faults = [{"kind": "ddl", "select": f"node:{node}", "at": time, "sql": sql} for node, time in enumerate(times)]
        result = report(workspace, "sim run", users(cut, *faults))
        check(result["verdict"] in ("passed", "failed"), str(result))
        return failed_checks(result)

    check_equal(failures("CREATE UNIQUE INDEX one ON users (email)", "4s", "4500ms"), ["migrations run"], "an index on duplicates")
    check_equal(failures("INSERT INTO done VALUES (1); ALTER TABLE users ADD note text", "7s", "8s"), [], "a version table")
    check_equal(failures("ALTER TABLE users DROP email", "4s"), [], "a drop just before the partition ends")
    check_equal(failures("ALTER TABLE users ALTER email TYPE int USING email::int", "4s", "4500ms"), ["migrations run"], "a conversion")


def test_sequences_of_migrations(workspace: Workspace) -> None:
    """Each step counts by itself, even if another has the same text. After one that did not run, errors prove nothing."""
    def verdict(*steps: tuple[str, str], down: str | None = None) -> str:
        faults: list[Document] = [{"kind": "ddl", "select": "node:0", "at": time, "sql": sql} for time, sql in steps]
        faults += [{"kind": "crash", "select": "node:0", "at": down, "for": "1s"}] if down else []
        scenario = users(*faults) | {"run": {"duration": "20s", "warmup": "1s", "drain": "6s"}}
        scenario["workload"][0] |= {"to": "12s", "sql": "INSERT INTO users (id) VALUES ({id})"}
        return str(report(workspace, "sim run", scenario)["verdict"])

    backfill, index = "UPDATE users SET email = 'b' WHERE email IS NULL", "CREATE INDEX one ON users (email)"
    check_equal(verdict(("3s", backfill), ("9s", backfill)), "passed", "two backfills")
    check_equal(verdict(("3s", backfill), ("6s", "ALTER TABLE users DROP email"), ("9s", backfill)), "failed", "the second fails")
    check_equal(verdict(("3s", backfill), ("9s", backfill), down="8500ms"), "none", "the second does not run")
    check_equal(verdict(("3s", index), ("5s", "DROP INDEX one"), ("9s", index + " WHERE id > 0"), down="4500ms"), "none", "a skipped drop")


def test_errors_beside_a_success(workspace: Workspace) -> None:
    """Only the error of a second run is excused by another node's success, in both engines."""
    cut = {"kind": "partition", "sides": [["node:0"], ["rest"]], "at": "1s", "for": "4s"}
    copy_out = "CREATE TABLE emails (address text PRIMARY KEY); INSERT INTO emails SELECT email FROM users"
    convert = "ALTER TABLE users ALTER email TYPE int USING length(trim(email))"

    for verdict, scenario in [
        ("failed", users(cut, ddl("node:0,1", "2s", copy_out))),
        ("failed", users(cut, ddl("node:0", "1500ms", "ALTER TABLE done ADD x int"), ddl("node:0,1", "2s", "UPDATE done SET x = 1"))),
        ("passed", users(ddl("node:0", "5s", convert), ddl("node:1", "7s", convert))),
        ("passed", users(ddl("*", "5s", "INSERT INTO done VALUES (1); ALTER TABLE users ADD note text"))),
    ]:
        check_equal(report(workspace, "sim run", scenario)["verdict"], verdict, f"the verdict of {scenario['fault']}")
    repeated = users(*(ddl(f"node:{node}", f"{5 + node}s", "ALTER TABLE users ADD note text") for node in range(2)))
    check_equal(failed_checks(report(workspace, "live run", repeated)), [], "a second run on agents")


def seeded(scenario: Document) -> Document:
    scenario["schema"]["sql"] += "; INSERT INTO users VALUES (-1, 'admin')"
    return scenario


def in_sqlite(scenario: Document) -> Document:
    return scenario | {"schema": {"sql": "CREATE TABLE users (id INTEGER NOT NULL PRIMARY KEY, email TEXT)"}}


def check_verdicts(workspace: Workspace, command: str, cases: dict[str, tuple[str, Document]]) -> None:
    for name, (verdict, scenario) in cases.items():
        result = report(workspace, command, scenario)
        check(result["verdict"] == verdict, f"{name} in {command} should be {verdict}: {result.get('cause') or result['checks']}")


def outcomes_by_node() -> dict[str, tuple[str, Document]]:
    cut = {"kind": "partition", "sides": [["node:0"], ["rest"]], "at": "1s", "for": "6500ms"}
    copy_out = "CREATE TABLE IF NOT EXISTS emails (address text PRIMARY KEY); INSERT INTO emails SELECT email FROM users"
    add = "ALTER TABLE users ADD note text; INSERT INTO done VALUES (1)"
    rename = "ALTER TABLE users RENAME note TO memo; INSERT INTO done VALUES (2)"
    rolling = [ddl(f"node:{step // 2}", f"{5000 + 600 * step}ms", sql) for step, sql in enumerate([add, rename] * 2)]
    crash = {"kind": "crash", "select": "node:2", "at": "3s", "for": "3s"}
    return {
        "duplicates on a node without the first run": ("failed", seeded(users(cut, ddl("node:0,1", "4s", copy_out)))),
        "a rolling deployment": ("passed", users(*rolling)),
        "a node that is down": ("none", users(crash, ddl("node:0,2", "5s", add))),
    }


def test_outcomes_by_node(workspace: Workspace) -> None:
    """Each node of a migration must run it, or have received a run that is still in force."""
    index = "CREATE UNIQUE INDEX one ON users (email)"
    again = users(ddl("node:0", "3s", index), ddl("node:0", "4s", "DROP INDEX one"), ddl("node:1", "7s", index))
    again["workload"] = [
        {"kind": "sql", "rate": "20/s", "from": "1s", "sql": "INSERT INTO users VALUES ({id}, 'a' || {id})"},
        {"kind": "sql", "once": "5s", "sql": "INSERT INTO users VALUES (-1, 'b'), (-2, 'b')"},
    ]
    temporary = users(ddl("*", "5s", "ALTER TABLE users ADD note text"), ddl("node:0", "8s", "ALTER TABLE users DROP note"))
    built_in = in_sqlite(users(ddl("1 random", "5s", "ALTER TABLE userz ADD x TEXT")))
    check_verdicts(workspace, "sim run", outcomes_by_node() | {
        "an index that was dropped meanwhile": ("failed", again),
        "a column that is dropped later": ("passed", temporary),
        "an error beside a built-in workload": ("failed", built_in | {"workload": [{"kind": "upsert", "table": "users", "rate": "10/s"}]}),
        "a migration that meets only a seed row": ("none", seeded(users(ddl("node:0", "500ms", index)))),
    })


def unmeasured() -> dict[str, tuple[str, Document]]:
    cut = {"kind": "partition", "sides": [["node:1"], ["rest"]], "at": "2s", "for": "4s"}
    drop = ddl("node:0", "3500ms", "ALTER TABLE users DROP COLUMN email")
    unseen = {"check": [{"metric": "host.unseen_writes", "at_most": 0}, {"always": "queues-bounded"}]}
    rename = ddl("node:0", "5s", "ALTER TABLE users RENAME COLUMN email TO mail")
    each = "SELECT count(*) > 0 AS used, avg(-id) / 7 AS mean FROM users"
    query = "SELECT node FROM answers WHERE used AND used = 't' AND mean < 0"
    return {
        "unseen writes without agent defaults": ("failed", in_sqlite(users(cut, drop)) | unseen),
        "unseen writes that never arrive": ("none", users(cut | {"for": "forever"}, drop) | unseen),
        "booleans and averages": ("failed", users() | {"check": [{"at-rest": "empty", "each": each, "query": query}]}),
        "a quoted name of a renamed column": (
            "none", in_sqlite(users(rename)) | {"check": [{"at-rest": "empty", "query": 'SELECT id FROM users WHERE "email" IS NULL'}]}),
    }


def with_built_in_workload(scenario: Document) -> Document:
    return in_sqlite(scenario) | {"workload": [{"kind": "upsert", "table": "users", "rate": "10/s"}]}


def test_migrations_beside_built_in_workloads(workspace: Workspace) -> None:
    """A migration must run on all of its nodes with any workload, and a skipped one does not hide a later error."""
    crash, add = {"kind": "crash", "select": "*", "at": "4s", "for": "2s"}, "ALTER TABLE users ADD note text"
    partial = with_built_in_workload(users(crash | {"select": "node:1"}, ddl("node:0,1", "5s", add)))
    hidden = with_built_in_workload(users(crash, ddl("1 random", "5s", add), ddl("node:0", "8s", "DROP TABLE absent")))
    whole = with_built_in_workload(users(crash | {"select": "node:1"}, ddl("node:0,2", "5s", add)))
    check_verdicts(workspace, "sim run", {"some nodes": ("none", partial), "a hidden error": ("none", hidden), "all": ("passed", whole)})
    never = with_built_in_workload(users(crash, ddl("node:1", "5s", add))) | {"swarm": {"vary": ["topology.nodes 3..4"]}}
    check_equal(report(workspace, "sim swarm", never, "--seeds", 2)["verdict"], "none", "a swarm whose migration never runs")


def test_checks_that_were_not_evaluated(workspace: Workspace) -> None:
    """The implicit checks do not pass an application in place of its own."""
    cut = {"id": "cut", "kind": "partition", "sides": [["node:1"], ["rest"]], "at": "500ms"}
    other = {"always": "queues-bounded"}
    late = {"eventually": "converged", "after": "cut.end + 10s", "within": "1s"}
    latency = {"metric": "propagation.p99_ms", "at_most": 100}
    check_verdicts(workspace, "sim run", {
        "a deadline after the end": ("none", in_sqlite(users(cut)) | {"check": [late, other]}),
        "nothing to measure": ("none", in_sqlite(users()) | {"check": [latency | {"where": "target in node:2"}, other]}),
        "no stall": ("passed", in_sqlite(users()) | {"check": [{"metric": "sync.stalled_ms", "at_most": 100}]}),
    })
    only_simulated = in_sqlite(users()) | {"run": {"duration": "5s"}, "check": [{"always": "matches-oracle"}]}
    check_verdicts(workspace, "live run", {"no check that agents support": ("none", only_simulated)})


def test_writes_that_never_arrive(workspace: Workspace) -> None:
    """They count against an upper bound for as long as a running node has waited for them."""
    cut = {"kind": "partition", "sides": [["node:2"], ["rest"]], "at": "3s", "for": "forever"}
    crash = {"kind": "permanent-crash", "select": "node:2", "at": "3s"}

    def bounded(metric: str, *faults: Document, **more: object) -> Document:
        scenario = in_sqlite(users(*faults)) | {"check": [{"metric": metric, "at_most": 500} | more]}
        return scenario | {"run": {"duration": "12s", "warmup": "1s"}}

    check_verdicts(workspace, "sim run", {
        "the maximum": ("failed", bounded("propagation.max_ms", cut)),
        "the tail": ("failed", bounded("propagation.p99_ms", cut)),
        "the last node": ("failed", bounded("coverage.p99_ms", cut)),
        "the median": ("passed", bounded("propagation.p50_ms", cut)),
        "no sample at all": ("failed", bounded("propagation.p50_ms", cut | {"sides": [["node:1"], ["rest"]], "at": "500ms"})),
        "the node that is cut off": ("failed", bounded("propagation.max_ms", cut, where="observer in node:2")),
        "another node": ("passed", bounded("propagation.max_ms", cut, where="observer in node:0")),
        "writes before the fault": ("passed", bounded("propagation.undisturbed.max_ms", cut)),
        "a node that is down": ("passed", bounded("propagation.max_ms", crash)),
        "a node that waits and then stops": ("failed", bounded("propagation.max_ms", cut, crash | {"at": "6s"})),
        "a writer that stops": ("passed", bounded("propagation.max_ms", cut | {"sides": [["node:1"], ["rest"]], "at": "3s"},
                                                  crash | {"select": "node:1", "at": "3400ms"})),
    })


def test_waits_that_never_end(workspace: Workspace) -> None:
    """They count against the bounds on catch-ups, confirmations and subscriptions. A wiped writer does not hide its earlier writes."""
    cut = {"kind": "partition", "sides": [["node:2"], ["rest"]], "at": "3s", "for": "forever"}
    healed = cut | {"for": "13s"}
    restart = {"kind": "crash", "select": "node:1", "at": "2s", "for": "500ms"}
    writer = {"kind": "upsert", "table": "users", "rate": "10/s", "at": "node:0"}
    confirmed = writer | {"at": "node:2", "confirm": 1}
    subscriber = {"kind": "subscribe", "table": "users", "at": "node:2"}
    wipe = {"kind": "wipe", "select": "node:0", "at": "6s", "for": "1s"}
    around_wipe = [writer | {"to": "4s"}, writer | {"from": "12s", "rate": "30/s"}]

    def bounded(metric: str, limit: int, workloads: list[Document], *faults: Document) -> Document:
        return in_sqlite(users(*faults)) | {"run": {"duration": "24s", "warmup": "1s", "drain": "8s"}, "workload": workloads,
                                            "check": [{"metric": metric, "at_most": limit}]}

    check_verdicts(workspace, "sim run", {
        "a catch-up that ends": ("passed", bounded("catch_up.max_ms", 4000, [writer], restart)),
        "one that does not": ("failed", bounded("catch_up.max_ms", 4000, [writer], restart, cut | {"at": "7s"},
                                                restart | {"select": "node:2", "at": "6s", "for": "2s"})),
        "confirmed writes": ("passed", bounded("confirmation.p99_ms", 500, [confirmed])),
        "unconfirmed writes": ("failed", bounded("confirmation.p99_ms", 500, [confirmed], cut)),
        "a subscriber": ("passed", bounded("subscription.max_ms", 500, [writer, subscriber])),
        "one beside the cut": ("passed", bounded("subscription.max_ms", 500, [writer, subscriber | {"at": "node:1"}], cut)),
        "one that is cut off": ("none", bounded("subscription.max_ms", 500, [writer, subscriber], cut)),
        "one that leaves at the heal": ("none", bounded("subscription.max_ms", 500, [writer, subscriber], healed)),
        "one that stays": ("failed", bounded("subscription.max_ms", 500, [writer, subscriber | {"to": "end"}], healed)),
        "a wiped writer": ("failed", bounded("propagation.max_ms", 12000, around_wipe, healed, wipe)),
    })


def test_writes_after_a_migration(workspace: Workspace) -> None:
    """A migration that breaks one workload does not pass, whatever the others do, and whatever nodes without the migration accept."""
    old = {"kind": "sql", "rate": "10/s", "sql": "INSERT INTO users (id, email) VALUES ({id}, 'a')"}
    new = {"kind": "sql", "rate": "10/s", "from": "5s", "sql": "INSERT INTO users (id) VALUES ({id})"}
    drop = "ALTER TABLE users DROP email"
    required = "ALTER TABLE users ADD x int NOT NULL DEFAULT 1; ALTER TABLE users ALTER x DROP DEFAULT"
    purge = old | {"sql": "DELETE FROM users WHERE id = (SELECT min(id) FROM users)", "rate": "3/s"}
    sometimes = old | {"read": "SELECT 1 WHERE {key} % 2 = 0"}
    duplicates = old | {"sql": "INSERT INTO users (id) VALUES (CASE WHEN {key} % 2 = 0 THEN 0 ELSE {id} END)"}
    cut = {"kind": "partition", "sides": [["node:2"], ["rest"]], "at": "2s"}
    files = {"kind": "schema-change", "select": "*", "at": "3s", "destructive": "yes",
             "sql": ["CREATE TABLE users (id INTEGER NOT NULL PRIMARY KEY, note TEXT)"]}
    rule = {"always": "empty", "query": "SELECT id FROM users WHERE email = 'b'"}

    def migrated(sql: str, *workloads: Document, faults: Iterable[Document] = ()) -> Document:
        scenario = users(ddl("node:0", "3s", sql) | {"id": "change"}, *faults)
        scenario["check"] = [{"always": "queues-bounded"}]
        return scenario | {"run": {"duration": "14s", "warmup": "1s", "drain": "4s"}, "workload": list(workloads)}

    check_verdicts(workspace, "sim run", {
        "a dropped column": ("none", migrated(drop, old)),
        "a required column": ("none", migrated(required, old)),
        "beside a delete": ("none", migrated(drop, old, purge)),
        "beside a new release": ("none", migrated(drop, old, new)),
        "a query": ("none", migrated(drop, new | {"from": "1s"}, old | {"sql": "SELECT email FROM users"})),
        "a client that sometimes writes nothing": ("none", migrated(drop, sometimes)),
        "a node that learns of it late": ("none", migrated(required, old, faults=[cut])),
        "a node that never learns of it": ("none", migrated(required, old, faults=[cut | {"for": "forever"}])),
        "schema files": ("none", in_sqlite(migrated(drop, old)) | {"fault": [files]}),
        "a rule that they break": ("none", in_sqlite(migrated(drop, new | {"from": "1s"})) | {"fault": [files], "check": [rule]}),
        "some rejections": ("passed", migrated(drop, duplicates)),
        "a new release that takes over": ("passed", migrated(drop, old | {"to": "change.start"}, new)),
        "a release that stops first": ("passed", migrated(drop, old | {"to": "change.start"})),
    })


def test_rules_that_read_the_clock(workspace: Workspace) -> None:
    """A row grows old on a node that receives nothing, although no change prompts the rule there."""
    stale = {"always": "empty", "query": "SELECT id FROM beats WHERE seen < now() - interval '1 second'", "after": "2s"}

    def beating(*faults: Document) -> Document:
        beat = "INSERT INTO beats VALUES (1, now()) ON CONFLICT (id) DO UPDATE SET seen = now()"
        return users(*faults) | {
            "run": {"duration": "8s", "warmup": "1s", "drain": "2s"}, "check": [stale],
            "schema": {"dialect": "postgres", "sql": "CREATE TABLE beats (id int PRIMARY KEY, seen timestamptz)"},
            "workload": [{"kind": "sql", "at": "node:0", "rate": "20/s", "to": "end", "sql": beat}]}

    dated = {"at-rest": "empty", "each": "SELECT now() AS asked", "query": "SELECT node FROM answers WHERE julianday(asked) > 0"}
    check_verdicts(workspace, "sim run", {
        "no outage": ("passed", beating()),
        "an outage": ("failed", beating({"kind": "clog", "select": "node:2", "at": "3s", "for": "1500ms"})),
        "a date function on the answers": ("failed", users() | {"check": [dated]}),
    })


def test_verdicts_of_several_seeds(workspace: Workspace) -> None:
    """Seeds do not pass for want of a fault, a shard or an event that must happen."""
    def verdict(command: str, scenario: Document, *options: object) -> str:
        return str(report(workspace, command, scenario, "--seeds", 8, *options)["verdict"])

    sound, void = (users(ddl("node:0", at, "ALTER TABLE users ADD note text")) | {"swarm": {"vary": ["fault.*"]}} for at in ("5s", "500ms"))
    check_equal((verdict("sim swarm", sound), verdict("sim swarm", void)), ("passed", "none"), "swarms that drop a migration")
    late = with_built_in_workload(users({"kind": "partition-one", "at": "10s", "for": "1s"}))
    late["swarm"] = {"vary": ["topology.nodes 3..4"]}
    check_equal(verdict("sim swarm", late), "none", "a swarm whose fault comes too late in every seed")
    crash = {"kind": "permanent-crash", "select": "node:0", "at": "1s"}
    dead = users(crash, {"kind": "pause", "select": "node:0", "at": "3s", "for": "1s..2s"}) | {"swarm": {"vary": ["topology.nodes 3..4"]}}
    check_equal(verdict("sim swarm", dead), "none", "a swarm whose random fault finds its node down in every seed")
    for name, scenario, code in (("sound", sound, 0), ("void", void, 2)):
        for shard in (1, 2):
            verdict("sim swarm", scenario, "--shard", f"{shard}/2", "--out", f"{name}-{shard}")
        merge = [workspace.patina, "sim", "merge", f"{name}-1/swarm.json"]
        run([*merge, f"{name}-2/swarm.json"], cwd=workspace.directory, expect=code)
        run(merge, cwd=workspace.directory, expect=2)
    check_equal(verdict("sim run", in_sqlite(users()) | {"check": [{"sometimes": "malformed-input"}]}), "failed", "an event of no seed")


def test_unmeasured_checks(workspace: Workspace) -> None:
    """A check does not pass for lack of a metric, a column or a comparable value."""
    other = in_sqlite(users()) | {"check": [{"metric": "host.reported_losses", "at_most": 0}, {"always": "queues-bounded"}]}
    check_verdicts(workspace, "sim run", unmeasured() | {"an absent metric": ("none", other)})


@nightly
@timed
@time_limit(600)
def test_same_verdicts_live(workspace: Workspace) -> None:
    """Agents give the same verdicts for the outcomes of migrations, and for checks that lack their input."""
    check_verdicts(workspace, "live run", outcomes_by_node() | unmeasured())


def test_several_transactions(workspace: Workspace) -> None:
    """A migration of several transactions is not tested as one, wherever that is written."""
    first, second = users()["schema"]["sql"], "ALTER TABLE users ADD a int; ALTER TABLE users ADD b int"
    for tool, (one, two, settings, key) in {
        "flyway": ("V1__a.sql", "V2__b.sql", "V2__b.sql.conf", "executeInTransaction"),
        "diesel": ("1_a/up.sql", "2_b/up.sql", "2_b/metadata.toml", "run_in_transaction"),
    }.items():
        for value, verdict in (("false", "refused"), ("true", "passed")):
            folder = workspace.directory / tool
            for name, text in ((one, first), (two, second), (settings, f"# {key} = false\n{key} = {value}\n")):
                (folder / name).parent.mkdir(parents=True, exist_ok=True)
                (folder / name).write_text(text)
            fault = {"kind": "ddl", "select": "node:0", "at": "5s"}
            in_folder = users(fault | {"migration": "2"}) | {"schema": {"dialect": "postgres", "migrations": str(folder)}}
            by_path = users(fault | {"migration": str(folder / two)})
            check_verdicts(workspace, "sim run", {tool: (verdict, in_folder), two: (verdict, by_path)})
    blocks = users(ddl("node:0", "5s", f"BEGIN; {second.replace(';', '; COMMIT; BEGIN;')}; COMMIT"))
    check_verdicts(workspace, "sim run", {"two blocks": ("refused", blocks)})


def test_sound_experiments(workspace: Workspace) -> None:
    """Single writes may be the experiment, and a migration may name a table that is still empty."""
    catch_up = tomllib.loads((workspace.root / "scenarios/networks/thin-catch-up.toml").read_text())
    check_equal(report(workspace, "sim run", catch_up)["verdict"], "passed", "a host that is down during single writes")
    scenario = users({"kind": "ddl", "select": "node:0", "at": "5s", "sql": "ALTER TABLE users ADD step int REFERENCES done (n)"})
    scenario["workload"].append({"kind": "sql", "rate": "5/s", "from": "7s", "sql": "INSERT INTO done VALUES ({n: 1..1000000})"})
    check_equal(report(workspace, "sim run", scenario)["verdict"], "passed", "a reference to an empty table")


def test_set_up_beside_early_faults(workspace: Workspace) -> None:
    """The tables exist at time 0 whatever happens then. The oracle knows them, and `why` does not blame the set-up."""
    seats = failing_examples(workspace)["seats"]
    for mode, fault in itertools.product(("shared", "postgres"), ({"kind": "loss", "share": "20%"}, {"kind": "crash", "select": "node:2"})):
        scenario = variant(workspace, "seats", seats, mode) | {"fault": [fault | {"at": "0s", "for": "3s"}]}
        scenario["workload"][0] |= {"at": "node:0", "rate": "20/s"}
        scenario["check"].append({"always": "matches-oracle"})
        result = report(workspace, "sim run", scenario)
        check(all(each["valid"] is True for each in result["checks"]), f"{mode}, {fault}: {result['checks']}")
    late = variant(workspace, "seats", seats, "shared") | {"topology": {"nodes": 3, "join": {"over": "5s"}}}
    check(report(workspace, "sim run", late, "--seeds", 10)["verdict"] != "passed", "the bug passes with a late node")
    file = write(workspace, variant(workspace, "seats", seats, "postgres"))
    explained = run([workspace.patina, "sim", "why", file, "--budget", 100_000], cwd=workspace.directory, timeout=600).stdout
    check("liveness" not in explained, explained)


@nightly
@cpu_bound
@time_limit(3_600)
def test_all_examples(workspace: Workspace) -> None:
    """Each bug of the manual fails in at least 8 of 10 seeds: in both dialects and schema modes, and for 1, 3 and 10 times its duration."""
    check_examples(workspace, failing_examples(workspace), FACTORS)


@nightly
@timed
@time_limit(1_800)
def test_all_examples_live(workspace: Workspace) -> None:
    """Each bug of the manual fails on agents too."""
    for (name, example), mode in zip(failing_examples(workspace).items(), itertools.cycle(MODES), strict=False):
        check_live(workspace, name, example, mode)


def tables(scenario: Document) -> list[str]:
    return re.findall(r"CREATE TABLE (\w+)", str(scenario["schema"]["sql"]))


def misspell(part: Document, scenario: Document, chance: random.Random) -> None:
    name = chance.choice([name for name in tables(scenario) if re.search(rf"(FROM|INTO|UPDATE) {name}\b", str(part))])
    part.update(rewritten(part, lambda text: re.sub(rf"(FROM|INTO|UPDATE) {name}\b", rf"\1 {name}x", text)))


def add_fault(scenario: Document, kind: str, at: str, **keys: object) -> None:
    scenario.setdefault("fault", []).append({"kind": kind, "at": at, **keys})


def any_fault(chance: random.Random, at: str) -> Document:
    kinds = [{"kind": "partition-halves"}, {"kind": "crash", "select": "node:1"}, {"kind": "pause", "select": "node:2"}]
    return chance.choice(kinds) | {"at": at, "for": f"{chance.randint(100, 400)}ms"}


def damage(scenario: Document, kind: str, chance: random.Random) -> None:
    """Voids the experiment in one of the ways of `DAMAGES`."""
    workload, rule = chance.choice(scenario["workload"]), chance.choice([each for each in scenario["check"] if "query" in each])
    statements = [workload["sql"]] if isinstance(workload["sql"], str) else workload["sql"]
    match kind:
        case "misspelled table":
            misspell(chance.choice([workload, rule]), scenario, chance)
        case "fault before the workloads":
            scenario.setdefault("fault", []).append(any_fault(chance, f"{chance.randint(100, 500)}ms"))
        case "fault beside other writes":
            scenario["schema"]["sql"] += "CREATE TABLE side (id INTEGER NOT NULL PRIMARY KEY);"
            for timing in (chance.choice([{"once": "150ms"}, {"from": "0s", "rate": "50/s"}]), {"rate": "10/s"}):
                scenario["workload"].append({"kind": "sql", "sql": "INSERT INTO side (id) VALUES ({id})", **timing})
            scenario.setdefault("fault", []).append(any_fault(chance, "100ms"))
        case "migration before the workloads":
            scenario["schema"]["sql"] += "CREATE TABLE side (id INTEGER NOT NULL PRIMARY KEY, a INTEGER);"
            start, time = chance.choice([("warmup", "500ms"), ("warmup", "warmup"), ("warmup + 500ms", "warmup + 400ms")])
            scenario["workload"].append({"kind": "sql", "rate": "10/s", "from": start, "sql": "INSERT INTO side (id, a) VALUES ({id}, 1)"})
            add_fault(scenario, "ddl", time, select="node:0", sql="CREATE UNIQUE INDEX side_a ON side (a)")
        case "fault beside a seed row":
            scenario["schema"]["sql"] += "CREATE TABLE side (id INTEGER NOT NULL PRIMARY KEY);"
            insert = {"kind": "sql", "sql": "INSERT INTO side (id) VALUES ({id})"}
            scenario["run"] |= {"duration": "40s", "warmup": "8s"}
            scenario["workload"] = [insert | {"once": "1050ms"}, insert | {"rate": "20/s", "from": "warmup + 1s"}]
            scenario["fault"] = [any_fault(chance, "1s")]
        case "fault while only a dead node lags":
            scenario["run"] |= {"duration": "40s", "warmup": "1s"}
            for each in scenario["workload"]:
                each |= {} if "once" in each else {"to": "5s"}
            scenario["fault"] = [{"kind": "crash", "select": "node:1", "at": "3s"}, {"kind": "partition-halves", "at": "25s", "for": "1s"}]
        case "migration after an empty backfill":
            scenario["schema"] = {
                "dialect": "postgres", "sql": "CREATE TABLE side (id bigint PRIMARY KEY, a int); UPDATE side SET a = 0"}
            scenario["workload"] = [{"kind": "sql", "rate": "10/s", "from": "2s", "sql": "INSERT INTO side (id, a) VALUES ({id}, 1)"}]
            scenario["check"] = [{"at-rest": "empty", "query": "SELECT id FROM side WHERE a IS NULL"}]
            scenario["fault"] = [{"kind": "ddl", "select": "node:0", "at": "1s", "sql": "CREATE UNIQUE INDEX side_a ON side (a)"}]
        case "fault after the workloads":
            scenario["run"]["duration"] = "40s"
            for each in scenario["workload"]:
                each |= {} if "once" in each else {"to": "4s"}
            scenario.setdefault("fault", []).append(any_fault(chance, f"{chance.randint(25, 29)}s"))
        case "fault that never fires":
            scenario.setdefault("fault", []).append(RARE_FAULT)
        case "rule on a dropped column":
            scenario["schema"]["sql"] += "CREATE TABLE side (id INTEGER NOT NULL PRIMARY KEY, a INTEGER, b INTEGER);"
            scenario["check"].append({chance.choice(["at-rest", "always"]): "empty", "query": "SELECT b FROM side"})
            add_fault(scenario, "ddl", "1500ms", select="node:0", sql="ALTER TABLE side DROP COLUMN b")
        case "rule that is never due":
            scenario.setdefault("fault", []).append(RARE_FAULT)
            scenario["check"].append({"always": "empty", "after": "rare.start", "query": "SELECT 1 WHERE false"})
        case "rule on a dead node":
            rule["at"] = "node:2"
            add_fault(scenario, "permanent-crash", "0s", select="node:2")
        case "workload that always fails":
            scenario["schema"]["sql"] += "CREATE TABLE side (id INTEGER NOT NULL PRIMARY KEY);"
            workload["sql"] = [*statements, "INSERT INTO side (id) VALUES (1), (1)"]
        case "workload on a dead node":
            workload["at"] = "node:2"
            add_fault(scenario, "permanent-crash", "0s", select="node:2")
        case "workload that changes nothing":
            scenario["workload"].append({"kind": "sql", "rate": "10/s", "sql": f"DELETE FROM {tables(scenario)[0]} WHERE false"})
        case "workload of a later schema":
            scenario["workload"] = [{"kind": "sql", "rate": "10/s", "to": "6s", "sql": "INSERT INTO side (id) VALUES ({id})"}]
            scenario["run"]["duration"], scenario["fault"] = "20s", [any_fault(chance, "2s")]
            add_fault(scenario, "ddl", "5s", select="node:0", sql="CREATE TABLE side (id INTEGER NOT NULL PRIMARY KEY)")
        case "no workload":
            scenario["workload"] = []
        case "migration on a dead node":
            add_fault(scenario, "crash", "2100ms", select="node:1", **{"for": "1s"})
            add_fault(scenario, "ddl", "2500ms", select="node:1", sql="CREATE TABLE side (id INTEGER NOT NULL PRIMARY KEY)")
        case "sides that never merge":
            scenario["check"].append({"at-rest": "empty", "query": "SELECT 1 WHERE false"})
            add_fault(scenario, "partition", "warmup", sides=[["node:0"], ["rest"]], **{"for": "forever"})


DAMAGES = (
    "misspelled table", "fault before the workloads", "fault after the workloads", "fault that never fires", "rule on a dropped column",
    "rule that is never due", "rule on a dead node", "workload that always fails", "workload on a dead node",
    "workload that changes nothing", "workload of a later schema", "no workload", "migration on a dead node", "sides that never merge",
    "fault beside other writes", "migration before the workloads", "fault beside a seed row", "fault while only a dead node lags",
    "migration after an empty backfill",
)


def check_damaged(workspace: Workspace, count: int) -> None:
    files = {name: text for name, text in library(workspace, "mistakes").items() if name.endswith("-repaired")}
    sound = [variant(workspace, name, tomllib.loads(text), mode) for name, text in files.items() for mode in ("files", "shared")]
    seats = failing_examples(workspace)["seats"]
    seats["workload"][0] |= {"at": "node:0", "rate": "20/s"}
    seats["schema"]["sql"] += ";"
    sound += [variant(workspace, "seats", seats, mode) for mode in MODES]
    check_all(lambda each: None if (result := report(workspace, "sim run", each))["verdict"] == "passed" else str(result), sound)
    judged = set()

    def problem(number: int) -> str | None:
        chance = random.Random(number)
        scenario = copy.deepcopy(chance.choice(sound))
        kind = DAMAGES[number % len(DAMAGES)]
        damage(scenario, kind, chance)
        result = report(workspace, "sim run", scenario, "--seed", number + 1)
        if result["verdict"] != "refused":
            judged.add(kind)
        return f"damage {number}, {kind}, has passed: {scenario}" if result["verdict"] == "passed" else None

    check_all(problem, range(count))
    check_equal(set(DAMAGES) - judged, {"misspelled table"}, "the damages that never got beyond the reader of the file")


@cpu_bound
def test_some_damaged_scenarios(workspace: Workspace) -> None:
    """A scenario that passes does not once its experiment is void."""
    check_damaged(workspace, 100)


@nightly
@cpu_bound
@time_limit(1_200)
def test_damaged_scenarios(workspace: Workspace) -> None:
    """The same for 500 scenarios."""
    check_damaged(workspace, 500)
