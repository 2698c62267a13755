"""The simulator through its command line: determinism, judgement, exit codes.

Within a test, `first_run` and `seeded` execute each command once.
"""

import concurrent.futures
import functools
import json
import pathlib
import re

from harness import check, check_equal, run
from support import Skipped, cores, cpu_bound, nightly, only_by_name, time_limit

KEYS = {
    "scenario", "scenario_hash", "seed", "valid", "trace_hash", "sim_seconds", "wall_seconds", "events", "messages_delivered",
    "bytes_delivered", "checks", "metrics",
}
# Scenarios of more nodes are the business of `make test-scale`.
MOST_NODES = 100
HEAL = "scenarios/smoke/partition-heal.toml"
# Nearly every mutant is detected with the first seed.
MUTANT_SEEDS = 500


def scenarios(workspace, folder=""):
    found = sorted(path.relative_to(workspace.root) for path in (workspace.root / "scenarios" / folder).rglob("*.toml"))
    return [scenario for scenario in found if nodes(workspace, scenario) <= MOST_NODES]


def nodes(workspace, scenario):
    """How many nodes the scenario has."""
    return int(re.search(r"^nodes\s*=\s*(\d+)", (workspace.root / scenario).read_text(), re.MULTILINE)[1])


def simulate(workspace, scenario, *options, patina=None, expect=None, timeout=1800):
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
    """Keeps a function's result for the rest of the test."""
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


def in_parallel(workspace, function, found):
    """Calls the function for each scenario, the largest first, so that all cores are busy to the end."""
    with concurrent.futures.ThreadPoolExecutor(cores()) as pool:
        list(pool.map(function, sorted(found, key=lambda scenario: -nodes(workspace, scenario))))


def check_scenario(workspace, scenario, least=1):
    """Checks that a scenario holds, or fails as it must, with at least `least` of the seeds that it names. Returns the reports."""
    fails = must_fail(workspace, scenario)
    must_be_missing = {name for name in fails if name.startswith("sometimes ")}
    seeds = declared_seeds(workspace, scenario)
    if "negative" in scenario.parts:
        seeds = seeds[:3]
    runs, missing = [], None
    for seed in seeds:
        # More seeds run only while an event that must happen in one of them has not.
        if len(runs) >= least and missing == must_be_missing:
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
    return runs


def check_determinism(workspace, scenario, runs):
    """Another seed gives another trace hash. A second process gives the same one, which is checked unless the run is long."""
    # Hashing is randomised by default in every Swift process; nothing here switches that off.
    others = runs[1:] or [seeded(workspace, scenario, 987654321)]
    check(runs[0]["trace_hash"] not in {each["trace_hash"] for each in others}, f"{scenario}: another seed gives the same trace hash")
    if runs[0]["events"] <= 12_000:
        again = seeded(workspace, scenario, runs[0]["seed"])["trace_hash"]
        check_equal(again, runs[0]["trace_hash"], f"{scenario}: trace hash of a second process")


@cpu_bound
@time_limit(2_400)
def test_scenarios(workspace):
    """Every scenario holds, or fails as it must, with its first seed, and the smoke scenarios are deterministic.

    test_negative_scenarios and test_mutants do the same for scenarios/negative."""
    def one(scenario):
        runs = check_scenario(workspace, scenario)
        if "smoke" in scenario.parts:
            check_determinism(workspace, scenario, runs)

    found = [each for each in scenarios(workspace) if each.parts[1] not in ("negative", "scale")]
    check(len(found) >= 6, f"only {len(found)} scenarios")
    in_parallel(workspace, one, found)


@nightly
@cpu_bound
@time_limit(3_000)
def test_further_seeds(workspace):
    """Every scenario, also the small ones of scenarios/scale, holds or fails as it must with two seeds, and is deterministic."""
    def one(scenario):
        check_determinism(workspace, scenario, check_scenario(workspace, scenario, least=2))

    in_parallel(workspace, one, scenarios(workspace))


@only_by_name
@cpu_bound
@time_limit(3_000)
def test_debug_build(workspace):
    """The debug build, with its assertions, gives the trace hashes of the optimised build for all short scenarios."""
    if not workspace.debug_patina:
        raise Skipped("needs --debug-patina")
    compared = []

    def one(scenario):
        value = first_run(workspace, scenario)[0]
        # A debug build takes minutes for the longest.
        if value["events"] <= 6_000 and value["bytes_delivered"] <= 20 << 20:
            debug = report(workspace, scenario, "--seed", str(value["seed"]), patina=workspace.debug_patina)["trace_hash"]
            check_equal(debug, value["trace_hash"], f"{scenario}: trace hash of the debug build")
            compared.append(scenario)

    in_parallel(workspace, one, scenarios(workspace))
    check(compared, "no scenario is short enough")


@cpu_bound
@time_limit(900)
def test_swarm_of_all_features(workspace):
    """A few dozen seeds of `--all` pass. They are too few for every probe, which the nightly run requires."""
    done = run([workspace.patina, "sim", "swarm", "--all", "--seeds", "40", "--json"], cwd=workspace.directory, expect=None, timeout=None)
    value = json.loads(done.stdout)
    check_equal((value["runs"], value["failures"]), (40, []), "the runs and their failures")
    fired = [each["check"] for each in value["coverage"] if each["seeds"]]
    check(len(fired) * 4 > len(value["coverage"]) * 3, f"only these probes fired: {fired}")
    for arguments in ([], ["--all", "swarm-five"]):
        refusal = run([workspace.patina, "sim", "swarm", *arguments], cwd=workspace.directory, expect=2, timeout=60)
        check("--all" in refusal.stderr, f"the refusal of {arguments}: {refusal.stderr}")


@cpu_bound
@time_limit(600)
def test_swarm_after_long_absence(workspace):
    """A seed with an absence beyond the retention of tombstones exempts only some rows, so it still notices lost writes."""
    seed = ["swarm-all", "--swarm", "--seed", "90210000"]
    check('beyond = "tombstones"' in run([workspace.patina, "sim", "show", *seed]).stdout, "the seed draws no such absence")
    run([workspace.patina, "sim", "run", *seed], timeout=None)
    for mutant, name in (("ack-without-commit", "no-acked-write-lost"), ("cell-dropped", "matches-oracle")):
        text = run([workspace.patina, "sim", "run", *seed, "--mutant", mutant], expect=1, timeout=None).stdout
        check(re.search(rf"(?m)^FAILED +always {name}", text), text)


@cpu_bound
@time_limit(900)
def test_thin_swarm(workspace):
    """A few seeds of the swarm of thin links pass. `make test-networks` runs a thousand."""
    run([workspace.patina, "sim", "swarm", "scenarios/networks/swarm-thin.toml", "--seeds", "10"], cwd=workspace.root, expect=0, timeout=None)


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


def with_mutants(workspace):
    found = [each for each in scenarios(workspace, "negative") if mutants(workspace, each)]
    check(found, "no scenario names a mutant")
    return found


def check_search(workspace, scenario):
    """`sim mutants` detects every mutant of a scenario. Returns their names and seeds."""
    table = run([workspace.patina, "sim", "mutants", scenario, "--seeds", MUTANT_SEEDS], cwd=workspace.root, expect=0, timeout=None).stdout
    deaths = re.findall(r"^\| `(.*)` \| .* \| (\d+) \|", table, re.MULTILINE)
    check_equal([name for name, _ in deaths], mutants(workspace, scenario), f"{scenario}: the mutants that die")
    return deaths


@cpu_bound
@time_limit(1_800)
def test_mutants(workspace):
    """Each scenario that names mutants holds without them, and fails with each of them at a seed that holds without."""
    listed = run([workspace.patina, "sim", "mutants", "--list"], cwd=workspace.root, expect=0, timeout=60).stdout

    def kills(scenario, name, seed):
        is_detected = not report(workspace, scenario, "--seed", str(seed), "--mutant", name)["valid"]
        return is_detected and report_of(workspace, scenario, seed)["valid"]

    def one(scenario):
        check_scenario(workspace, scenario)
        for name in mutants(workspace, scenario):
            check(f"`{name}`" in listed, f"{scenario}: {name} is not listed")
            check(any(kills(scenario, name, seed) for seed in range(1, MUTANT_SEEDS + 1)), f"{scenario}: {name} survives")

    in_parallel(workspace, one, with_mutants(workspace))


@nightly
@cpu_bound
@time_limit(1_800)
def test_mutant_search(workspace):
    """`sim mutants` finds a seed that detects each mutant of each scenario."""
    def one(scenario):
        for name, seed in check_search(workspace, scenario):
            print(f"    {name} dies in {scenario} at seed {seed}")

    in_parallel(workspace, one, with_mutants(workspace))


def test_mutant_commands(workspace):
    """`sim mutants` finds the seed of a mutant, whose failure can be reproduced, and does not count other failures."""
    scenario = "scenarios/negative/acked-write.toml"
    name, seed = check_search(workspace, scenario)[0]
    done = simulate(workspace, scenario, "--seed", seed, "--mutant", name, expect=1)
    check(f"--mutant {name}" in done.stdout, f"{scenario} with {name}: the line that reproduces it does not name it")
    # It fails by itself, and what fails so finds no mutant.
    (workspace.directory / "vain.toml").write_text(
        (workspace.root / scenario).read_text() + '\n[[check]]\nmetric = "transactions.acknowledged"\nat_most = 0\n')
    table = run([workspace.patina, "sim", "mutants", "vain.toml", "--seeds", "1"], cwd=workspace.directory, expect=1, timeout=120).stdout
    check("none of 1" in table, f"a failure without the mistake counts as a find: {table}")
    done = run([workspace.patina, "sim", "run", scenario, "--mutant", "none-such"], cwd=workspace.root, expect=2, timeout=60)
    check("none-such" in done.stderr, f"an unknown mutant: {done.stderr}")


@cpu_bound
@time_limit(1_800)
def test_negative_scenarios(workspace):
    """A negative scenario exits 1, names the violated property, and prints one line that fails again with the same trace."""
    found = [each for each in scenarios(workspace, "negative") if not mutants(workspace, each)]
    check(found, "there is no negative scenario without a mutant")
    in_parallel(workspace, functools.partial(check_scenario, workspace), found)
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


@nightly
@cpu_bound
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

    with concurrent.futures.ThreadPoolExecutor(cores()) as pool:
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
