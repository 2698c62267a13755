"""The simulator through its command line: determinism, judgement, exit codes.

The runner keeps these tests in one process, so they share their runs: `first_run` and `seeded` execute each command once.
"""

import concurrent.futures
import functools
import json
import pathlib
import re

from harness import check, check_equal, run

KEYS = {
    "scenario", "scenario_hash", "seed", "valid", "trace_hash", "sim_seconds", "wall_seconds", "events", "messages_delivered",
    "bytes_delivered", "checks", "metrics",
}
# Scenarios of more nodes are the business of `make test-scale`.
MOST_NODES = 100
HEAL = "scenarios/smoke/partition-heal.toml"


def scenarios(workspace, folder=""):
    found = sorted(path.relative_to(workspace.root) for path in (workspace.root / "scenarios" / folder).rglob("*.toml"))
    return [scenario for scenario in found if nodes(workspace, scenario) <= MOST_NODES]


def nodes(workspace, scenario):
    """How many nodes the scenario has."""
    return int(re.search(r"^nodes\s*=\s*(\d+)", (workspace.root / scenario).read_text(), re.MULTILINE)[1])


def simulate(workspace, scenario, *options, patina=None, expect=None, timeout=600):
    return run(
        [patina or workspace.patina, "sim", "run", scenario, *options], cwd=workspace.root, timeout=timeout, expect=expect)


def checked(scenario, done, value):
    """Checks the form of a report, and that it agrees with the exit code of its run."""
    check(KEYS <= set(value), f"{scenario}: the report lacks {KEYS - set(value)}")
    check_equal(value["valid"], done.returncode == 0, f"{scenario}: valid against the exit code")
    check(re.fullmatch(r"[0-9a-f]{32}", value["trace_hash"]), f"{scenario}: trace hash {value['trace_hash']!r}")
    for each in value["checks"]:
        check({"name", "valid", "detail"} <= set(each), f"{scenario}: a check is {each}")
    return value


def report(workspace, scenario, *options, **how):
    done = simulate(workspace, scenario, "--json", *options, **how)
    check(done.returncode in (0, 1), f"{scenario} exits {done.returncode}: {done.stderr[-800:]}")
    return checked(scenario, done, json.loads(done.stdout))


def shared(function):
    """Keeps a function's result for later tests. The workspace is not part of the key: all tests use the same executables."""
    results = {}

    @functools.wraps(function)
    def once(workspace, *arguments):
        key = tuple(map(str, arguments))
        if key not in results:
            results[key] = function(workspace, *arguments)
        return results[key]

    return once


@shared
def first_run(workspace, scenario):
    """Runs a scenario as a user does, with its default seed and --out. Returns the report and everything that was printed."""
    out = workspace.directory / "-".join(pathlib.Path(scenario).parts)
    done = simulate(workspace, scenario, "--out", str(out))
    check(done.returncode in (0, 1), f"{scenario} exits {done.returncode}: {done.stderr[-800:]}")
    value = checked(scenario, done, json.loads((out / "report.json").read_text()))
    for word in [each["name"] for each in value["checks"]] + [value["trace_hash"], value["scenario"]]:
        check(word in done.stdout, f"{scenario}: the summary does not say {word}\n{done.stdout}")
    return value, done.stdout + done.stderr


@shared
def seeded(workspace, scenario, seed):
    """The report of `patina sim run SCENARIO --seed SEED --json`, which is never the process of `first_run`."""
    return report(workspace, scenario, "--seed", str(seed))


def report_of(workspace, scenario, seed):
    """The report of one seed, from whichever run has it."""
    return first_run(workspace, scenario)[0] if seed == declared_seeds(workspace, scenario)[0] else seeded(workspace, scenario, seed)


def declared_seeds(workspace, scenario):
    """The seeds that the file names; at most ten."""
    text = (workspace.root / scenario).read_text()
    counted = re.search(r"^seeds\s*=\s*\{\s*from\s*=\s*(\d+),\s*count\s*=\s*(\d+)", text, re.MULTILINE)
    if counted:
        first, count = int(counted[1]), int(counted[2])
        return list(range(first, first + count))[:10]
    listed = re.search(r"^seeds\s*=\s*\[([\d,\s]+)\]", text, re.MULTILINE)
    return [int(seed) for seed in listed[1].split(",")][:10] if listed else [1]


def test_scenarios(workspace):
    """Every scenario holds, or fails as it must, with the first seeds that it names, and each seed gives another trace hash. A second
    process gives the same hash: the debug build for short scenarios, the release build for medium ones. Long ones run once."""
    # Hashing is randomised by default in every Swift process; nothing here switches that off.
    def one(scenario):
        fails = must_fail(workspace, scenario)
        must_be_missing = {name for name in fails if name.startswith("sometimes ")}
        seeds = declared_seeds(workspace, scenario)
        if "negative" in scenario.parts:
            seeds = seeds[:3]
        runs, missing = [], None
        for seed in seeds:
            # Two tell enough, unless what must happen in one of them has not.
            if len(runs) >= 2 and missing == must_be_missing:
                break
            value = report_of(workspace, scenario, seed)
            check_equal(value["seed"], seed, f"{scenario}: seed of the report")
            never = {each["name"] for each in value["checks"] if each["name"].startswith("sometimes ") and each["occurrences"] == 0}
            missing = never if missing is None else missing & never
            runs.append(value)

        for seed, value in zip(seeds, runs):
            wrong = [each["name"] for each in value["checks"] if not each["valid"]]
            check_equal(value["valid"], fails == must_be_missing, f"{scenario} with seed {seed}: valid; violated: {wrong}")
        check_equal(missing, must_be_missing, f"{scenario}: in none of the seeds {seeds}")

        others = runs[1:] or [seeded(workspace, scenario, 987654321)]
        check(runs[0]["trace_hash"] not in {each["trace_hash"] for each in others}, f"{scenario}: another seed gives the same trace hash")
        # A debug build takes minutes for the longest.
        is_long = runs[0]["events"] > 6_000 or runs[0]["bytes_delivered"] > 20 << 20
        if workspace.debug_patina and not is_long:
            debug = report(workspace, scenario, "--seed", str(seeds[0]), patina=workspace.debug_patina)["trace_hash"]
            check_equal(debug, runs[0]["trace_hash"], f"{scenario}: trace hash of the debug build")
        elif runs[0]["events"] <= 12_000:
            again = seeded(workspace, scenario, seeds[0])["trace_hash"]
            check_equal(again, runs[0]["trace_hash"], f"{scenario}: trace hash of a second process")

    found = scenarios(workspace)
    check(len(found) >= 6, f"only {len(found)} scenarios")
    # The longest first, so that both cores are busy to the end.
    found.sort(key=lambda scenario: -nodes(workspace, scenario))
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for _ in pool.map(one, found):
            pass


test_scenarios.seconds = 1800


def test_thin_swarm(workspace):
    """A few seeds of the swarm of thin links pass. `make test-networks` runs a thousand."""
    run([workspace.patina, "sim", "swarm", "scenarios/networks/swarm-thin.toml", "--seeds", "10"], cwd=workspace.root, expect=0, timeout=50)


def must_fail(workspace, scenario):
    """The checks that a scenario must fail without a mutant."""
    return set() if mutants(workspace, scenario) else set(failing(workspace, scenario))


def failing(workspace, scenario):
    """The checks that a scenario says it must fail."""
    text = (workspace.root / scenario).read_text()
    lines = re.findall(r"^# fails: (.*)$", text, re.MULTILINE)
    return [name.strip() for line in lines for name in line.split(",")]


def mutants(workspace, scenario):
    """The mistakes with which a scenario must fail; none for one that fails by itself."""
    text = (workspace.root / scenario).read_text()
    return [name.strip() for line in re.findall(r"^# mutants: (.*)$", text, re.MULTILINE) for name in line.split(",")]


def test_mutants(workspace):
    """Each scenario that names mutants holds without them, and fails with each of them within 500 seeds, at one that holds without."""
    found = [each for each in scenarios(workspace, "negative") if mutants(workspace, each)]
    check(found, "no scenario names a mutant")
    listed = run([workspace.patina, "sim", "mutants", "--list"], cwd=workspace.root, expect=0, timeout=60).stdout
    for scenario in found:
        check(report_of(workspace, scenario, 1)["valid"], f"{scenario} fails without a mutant")
        for name in mutants(workspace, scenario):
            check(f"`{name}`" in listed, f"{scenario}: {name} is not listed")
        table = run([workspace.patina, "sim", "mutants", scenario, "--seeds", "500"], cwd=workspace.root, expect=0, timeout=900).stdout
        deaths = re.findall(r"^\| `(.*)` \| .* \| (\d+) \|", table, re.MULTILINE)
        check_equal([name for name, _ in deaths], mutants(workspace, scenario), f"{scenario}: the mutants that die")
        for name, seed in deaths:
            print(f"    {name} dies in {scenario} at seed {seed}")
    done = simulate(workspace, scenario, "--seed", seed, "--mutant", name, expect=1)
    check(f"--mutant {name}" in done.stdout, f"{scenario} with {name}: the line that reproduces it does not name it")
    # It fails by itself, and what fails so finds no mutant.
    (workspace.directory / "vain.toml").write_text(
        (workspace.root / found[0]).read_text() + '\n[[check]]\nmetric = "transactions.acknowledged"\nat_most = 0\n')
    table = run([workspace.patina, "sim", "mutants", "vain.toml", "--seeds", "1"], cwd=workspace.directory, expect=1, timeout=120).stdout
    check("none of 1" in table, f"a failure without the mistake counts as a find: {table}")
    done = run([workspace.patina, "sim", "run", found[0], "--mutant", "none-such"], cwd=workspace.root, expect=2, timeout=60)
    check("none-such" in done.stderr, f"an unknown mutant: {done.stderr}")


test_mutants.seconds = 1500


def test_negative_scenarios(workspace):
    """A negative scenario exits 1, names the violated property, and prints one line that fails again with the same trace."""
    found = [each for each in scenarios(workspace, "negative") if not mutants(workspace, each)]
    check(found, "there is no negative scenario without a mutant")
    # That something never happens is not a matter of one seed: `sim swarm` says so.
    vacuous = [each for each in found if all(name.startswith("sometimes ") for name in must_fail(workspace, each))]
    check(vacuous, "there is no negative scenario for `sometimes`")
    for scenario in vacuous:
        done = run([workspace.patina, "sim", "swarm", scenario, "--seeds", "3", "--jobs", "1"], cwd=workspace.root, expect=1, timeout=300)
        for name in must_fail(workspace, scenario):
            check(name in done.stdout + done.stderr, f"{scenario}: the swarm does not name {name}\n{done.stdout}")
    for scenario in [each for each in found if each not in vacuous]:
        value, shown = first_run(workspace, scenario)
        check(not value["valid"], f"{scenario} passes")
        violated = [each["name"] for each in value["checks"] if not each["valid"]]
        expected = [name for name in must_fail(workspace, scenario) if not name.startswith("sometimes ")]
        check_equal(sorted(violated), sorted(expected), f"{scenario}: violated checks")
        for name in violated:
            check(name in shown, f"{scenario}: the output does not name {name}\n{shown}")
        lines = [line.strip() for line in shown.splitlines() if "patina sim run" in line]
        check_equal(len(lines), 1, f"{scenario}: lines that reproduce the run\n{shown}")
        command = lines[0][lines[0].index("patina sim run"):].split()
        check_equal(command[3:], [str(scenario), "--seed", str(value["seed"])], f"{scenario}: the line that reproduces the run")
        again = seeded(workspace, scenario, value["seed"])
        check_equal((again["valid"], again["trace_hash"]), (False, value["trace_hash"]), f"{scenario}: the reproduced run")


test_negative_scenarios.seconds = 300


def test_typos(workspace):
    """A scenario with a typo, a wrong type or bad TOML, and bad flags: exit 2, naming line and suggestion."""
    text = (workspace.root / HEAL).read_text()
    number = next(index for index, line in enumerate(text.splitlines(), 1) if line.startswith("duration"))
    lines = text.splitlines()
    lines[number - 1] = lines[number - 1].replace("duration", "duraton", 1)
    misspelt = workspace.directory / "misspelt.toml"
    misspelt.write_text("\n".join(lines) + "\n")
    done = simulate(workspace, misspelt, expect=2)
    for word in (f"misspelt.toml:{number}", "duraton", "duration"):
        check(word in done.stderr, f"a typo: stderr does not say {word!r}: {done.stderr}")

    broken = workspace.directory / "broken.toml"
    broken.write_text(text + "\n[run\n")
    done = simulate(workspace, broken, expect=2)
    check("broken.toml" in done.stderr, f"broken TOML: {done.stderr}")
    # A reader that asserts what a text may well not be ends the process on these.
    for poison in ("[=]", "[.]", "at = 10:2", "at = 2026-11-22T1"):
        broken.write_text(poison + "\n" + text)
        done = simulate(workspace, broken, expect=2)
        check("broken.toml:1: not valid TOML" in done.stderr, f"{poison}: {done.stderr}")
    done = simulate(workspace, workspace.directory / "nothing.toml", expect=2)
    check("nothing.toml" in done.stderr, f"no file: {done.stderr}")

    for options, word in (
        (["--set", "run.duraton=5s"], "duration"),
        (["--set", "run.duration"], "--set"),
        (["--set", "run.duration=soon"], "soon"),
        (["--seed", "many"], "--seed"),
        (["--seed", "-1"], "--seed"),
        (["--sede", "1"], "--sede"),
    ):
        done = simulate(workspace, HEAL, *options, expect=2)
        check(word in done.stderr, f"{options}: stderr does not say {word!r}: {done.stderr}")
        check(done.stdout == "", f"{options}: output of a run that was not judged: {done.stdout[:200]}")


def test_partition_heal_seeds(workspace):
    """25 random seeds of partition-heal hold, 20 nodes each."""
    seeds = [workspace.random.randrange(1 << 63) for _ in range(25)]
    text = (workspace.root / HEAL).read_text()
    check(re.search(r"^nodes\s*=\s*20\b", text, re.MULTILINE), "partition-heal does not have 20 nodes")

    def one(seed):
        value = report(workspace, HEAL, "--seed", str(seed))
        check_equal(value["seed"], seed, "seed of the report")
        broken = [(each["name"], each["detail"]) for each in value["checks"] if not each["valid"]]
        check(value["valid"], f"seed {seed}: {broken}")
        return value["trace_hash"]

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        hashes = list(pool.map(one, seeds))
    check_equal(len(set(hashes)), len(seeds), "distinct trace hashes of 25 seeds")


test_partition_heal_seeds.seconds = 600


def test_output_directory(workspace):
    """--out writes the report and what is needed to run it again; --set changes the run and its scenario hash."""
    out = workspace.directory / "out"
    value = report(workspace, HEAL, "--out", str(out))
    stored = json.loads((out / "report.json").read_text())
    check_equal(stored["trace_hash"], value["trace_hash"], "trace hash of the stored report")
    check((out / "scenario.toml").exists(), "the output has no scenario.toml")
    shorter = report(workspace, HEAL, "--set", "topology.nodes=6")
    check(shorter["scenario_hash"] != value["scenario_hash"], "--set does not change the scenario hash")
    check(shorter["trace_hash"] != value["trace_hash"], "--set does not change the trace hash")
    unwritable = workspace.directory / "file"
    unwritable.write_text("")
    done = simulate(workspace, HEAL, "--out", str(unwritable / "below"), expect=2)
    check("below" in done.stderr, f"an output directory that cannot be made: {done.stderr}")


def test_working_directory(workspace):
    """A scenario runs from any directory, to the same hash."""
    here = first_run(workspace, HEAL)[0]["trace_hash"]
    done = run([workspace.patina, "sim", "run", workspace.root / HEAL, "--json"], cwd=pathlib.Path("/"), expect=0, timeout=120)
    check_equal(json.loads(done.stdout)["trace_hash"], here, "trace hash from another directory")


def test_built_in(workspace):
    """Outside a checkout, built-in scenarios and topologies run by name or by path. A file on disk takes precedence."""
    def patina(*words, expect=0):
        return run([workspace.patina, "sim", *words], cwd=workspace.directory, expect=expect, timeout=120)

    def hashes(done):
        value = json.loads(done.stdout)
        return value["scenario_hash"], value["trace_hash"]

    path = "scenarios/smoke/restart-three.toml"
    expected = hashes(simulate(workspace, path, "--json"))
    check_equal(hashes(patina("run", path, "--json")), expected, "a built-in scenario by its path")
    check_equal(hashes(patina("run", "restart-three", "--json", "--out", "restart-three")), expected, "a built-in scenario by its name")
    patina("replay", "restart-three")
    failed = patina("run", "restart-three", "--mutant", "ack-without-commit", expect=1)
    (line,) = [line for line in (failed.stdout + failed.stderr).splitlines() if "patina sim run" in line]
    patina(*line[line.index("patina sim run"):].split()[2:], expect=1)
    regions = ["--set", "topology.regions=fly-19", "--json"]
    check_equal(hashes(patina("run", path, *regions)), hashes(simulate(workspace, path, *regions)), "a built-in topology")
    unknown = patina("run", "none-such", expect=2).stderr
    check("partition-heal" in unknown and "restart-three" in unknown, f"an unknown name does not list the built-in ones: {unknown}")

    (workspace.directory / path).parent.mkdir(parents=True)
    (workspace.directory / path).write_text((workspace.root / path).read_text().replace('"restart-three"', '"edited"'))
    check_equal(json.loads(patina("run", path, "--json").stdout)["scenario"], "edited", "the name in the file on disk")
    (workspace.directory / "topologies").mkdir()
    (workspace.directory / "topologies/fly-19.toml").write_text('regions = [{ name = "moon" }]\n')
    patina("run", path, *regions, "--out", "own")
    check("moon" in (workspace.directory / "own/scenario.toml").read_text(), "the topology on disk was not used")
