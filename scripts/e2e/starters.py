"""`patina sim new`, runs with several seeds, and comparisons of swarms and of the folders that ffa9591c wrote."""

import concurrent.futures
import json
import re
import subprocess
from typing import Any

from harness import Workspace, check, check_equal, run
from support import nightly

OLD = "scripts/e2e/vectors/runs-ffa9591c"
AWKWARD = '''
CREATE TABLE "order" ("group" TEXT NOT NULL, n INTEGER NOT NULL, "a ""b"" {c}" BLOB, PRIMARY KEY ("group", n)) WITHOUT ROWID;
CREATE TABLE tags (name BLOB NOT NULL PRIMARY KEY);
CREATE TABLE jobs (
    id INTEGER NOT NULL PRIMARY KEY, state TEXT NOT NULL DEFAULT 'new' CHECK (state IN ('new', 'done')),
    urgent INTEGER NOT NULL DEFAULT 0 CHECK (urgent IN (0, 1)), cost REAL, twice REAL AS (cost * 2)
) STRICT;
CREATE TABLE users (id TEXT NOT NULL PRIMARY KEY CHECK (length(id) = 36), name TEXT);
'''


def patina(workspace: Workspace, *arguments: object, expect: int | None = 0) -> subprocess.CompletedProcess[str]:
    return run([workspace.patina, *map(str, arguments)], cwd=workspace.directory, expect=expect, timeout=120)


def test_from_schema(workspace: Workspace) -> None:
    """A starter for an awkward schema passes, also with its faults enabled, and no file is overwritten without --force."""
    (workspace.directory / "schema").mkdir()
    (workspace.directory / "schema/app.sql").write_text(AWKWARD)
    warning = patina(workspace, "sim", "new", "schema", "--out", "tests/app.toml").stderr
    check("the constraints of users reject" in warning, f"no warning about the disabled workload: {warning}")
    file = workspace.directory / "tests/app.toml"
    text = file.read_text()
    check('files = ["../schema/app.sql"]' in text and '# name = "write-users"' in text, text)
    report = json.loads(patina(workspace, "sim", "run", file, "--json").stdout)
    check(all(each["valid"] for each in report["checks"]), f"not every check passed: {report['checks']}")
    check_equal(re.findall(r"workload.write-(\w+): [1-9]", str(report["checks"])), ["jobs", "order", "tags"], "the tables written")

    enabled = re.sub(r"(?m)^# \[\[(fault|check)\]\]\n(# .*\n)+", lambda block: re.sub(r"(?m)^# ", "", block[0]), text)
    file.write_text(enabled)
    report = json.loads(patina(workspace, "sim", "run", file, "--json", expect=None).stdout)
    check_equal([each["strikes"] for each in report["faults"]], [1, 1], "the enabled faults")
    check_equal(sum("is unique" in each["name"] for each in report["checks"]), 2, "the enabled rules")

    check("--force" in patina(workspace, "sim", "new", "--out", file, expect=2).stderr, "the refusal does not name --force")
    check_equal(file.read_text(), enabled, "the file after a refusal")
    patina(workspace, "sim", "new", "--out", file, "--force")
    check("bookings" in patina(workspace, "sim", "new", "--example", "none", expect=2).stderr, "the examples are not listed")
    (workspace.directory / "bad.sql").write_text("CREATE TABLE t (a, a);")
    check("--example likes" in patina(workspace, "sim", "new", "likes", expect=2).stderr, "no advice for an example's name")
    check("patina schema check bad.sql" in patina(workspace, "sim", "new", "bad.sql", expect=2).stderr, "no advice for a bad schema")


def test_seeds_and_swarms(workspace: Workspace) -> None:
    """--seeds and a swarm give folders that compare pools, and neither mixes in the runs of an earlier command."""
    patina(workspace, "sim", "new")
    runs = json.loads(patina(workspace, "sim", "run", "flags.toml", "--seed", 5, "--seeds", 3, "--out", "a", "--json").stdout)["runs"]
    check_equal([each["seed"] for each in runs], [5, 6, 7], "the seeds")
    for wrong in (["--seeds", 2, "--out", "a"], ["--seeds", 0], ["--seeds", 2, "--seed", 2**64 - 1]):
        patina(workspace, "sim", "run", "flags.toml", *wrong, expect=2)
    for count in (3, 2):
        patina(workspace, "sim", "swarm", "flags.toml", "--seeds", count, "--out", "b")
    compared = json.loads(patina(workspace, "compare", "a", "b", "--json").stdout)
    check_equal((compared["a"]["runs"], compared["b"]["runs"]), (3, 2), "the runs")
    check(compared["verdict"].startswith("Every check passes on both sides"), compared["verdict"])
    check("broadcast.rmr" in patina(workspace, "sim", "run", "flags.toml", "--metrics").stdout, "--metrics prints no metrics")


def test_different_things(workspace: Workspace) -> None:
    """compare names a check that one side lacks, and a deployment's other durability and size."""
    patina(workspace, "sim", "new")
    patina(workspace, "sim", "run", "flags.toml", "--out", "a")
    patina(workspace, "sim", "capture", "--simulated", "flags.toml", "--window", "3s")
    other = ["check.2.name=renamed", "node.disk.synchronous=normal", "topology.nodes=4"]
    printed = patina(workspace, "sim", "run", "flags.toml", *(f"--set={each}" for each in other), "--out", "b/").stdout
    check("b/report.html" in printed, printed)
    verdict = json.loads(patina(workspace, "compare", "a", "b", "--json").stdout)["verdict"]
    check("(the feature is off)” is only in a" in verdict, verdict)
    for side, differs in (("a", False), ("b", True)):
        notes = patina(workspace, "compare", side, "cluster.measured").stdout
        check_equal(["differ in durability" in notes, "differ in size" in notes], [differs, differs], notes)


def fields(value: Any, path: str = "") -> set[str]:  # noqa: ANN401
    """The paths of all keys in a JSON value."""
    if isinstance(value, dict):
        return {each for key, inner in value.items() for each in {f"{path}/{key}"} | fields(inner, f"{path}/{key}")}
    return {each for inner in value for each in fields(inner, path)} if isinstance(value, list) else set()


def test_older_folders(workspace: Workspace) -> None:
    """The files of ffa9591c keep their fields and can be compared, and today both engines count transactions that change nothing."""
    old = workspace.root / OLD
    patina(workspace, "compare", "--run", old / "sim/scenario.toml", "--seeds", 1, "--out", "new")
    for file in (f"{engine}/{name}.json" for engine in ("sim", "live") for name in ("report", "metrics")):
        new = workspace.directory / "new" / file.replace("/", "/seed-1/")
        check_equal(fields(json.loads((old / file).read_text())) - fields(json.loads(new.read_text())), set(), f"fields lost from {file}")

    def acknowledged(left: object, right: object) -> dict[str, Any]:
        compared = json.loads(patina(workspace, "compare", left, right, "--json").stdout)
        lost = fields(json.loads((old / "comparison.json").read_text())) - fields(compared)
        check_equal(lost, set(), "fields lost from compare --json")
        return next(each for each in compared["metrics"] if each["name"] == "transactions.acknowledged")

    before, now = acknowledged(old / "sim", old / "live"), acknowledged(old / "sim", "new/live")
    check(before["b"] < before["a"] and not before["comparable"], f"an older live run counted fewer transactions: {before}")
    check(now["b"] == now["a"] and now["comparable"], f"the engines count different transactions: {now}")


@nightly
def test_overlapping_comparisons(workspace: Workspace) -> None:
    """Two comparisons that run at the same time write to different folders."""
    command = ["compare", "--run", workspace.root / OLD / "sim/scenario.toml", "--seeds", 1, "--seed"]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(lambda seed: patina(workspace, *command, seed), (1, 2)))
    runs = sorted([run.name for run in folder.iterdir()] for folder in workspace.directory.glob("runs/compare-*/sim"))
    check_equal(runs, [["seed-1"], ["seed-2"]], "the runs in each folder")
