"""The scenarios, run folders and JSON output of a released testbed keep working."""

import json
import pathlib
import shutil
import tarfile
import tempfile
from typing import Any

from support import Workspace, check, check_equal, run, time_limit
from support.releases import for_each_release

# Release c1130ce5 could not evaluate this rule. Later ones run agents for it, which changes the scenario's canonical form.
SERVICES_RULE = '[[check]]\nat-rest = "empty"\nquery = "SELECT 1 UNION ALL SELECT 2 FROM __patina_services"\n'
# Each runs with --json. A command's folders are under OUT, and those that it reads are the release's.
COMMANDS = [
    "sim run failing.toml --out OUT/failed",
    "sim run passing.toml --seeds 2 --out OUT/passed",
    "sim run starter.toml",
    "sim swarm failing.toml --seeds 1 --jobs 1 --out OUT/swarm",
    "sim capture --simulated passing.toml --window 2s --out OUT/captured.toml",
    "sim why old/failed --budget 100000 --jobs 1",
    "sim replay old/failed --against old/failed",
    "sim merge old/swarm/swarm.json",
    "compare old/passed old/live",
    "compare old/passed old/captured.measured",
    "sim faults",
    "sim checks",
    "sim metrics",
]


def outputs(patina: pathlib.Path, folder: pathlib.Path, out: str) -> dict[str, Any]:
    """The exit code and the JSON of each command."""
    found = {}
    for command in COMMANDS:
        done = run([patina, *command.replace("OUT", out).split(), "--json"], cwd=folder, expect=None, timeout=600)
        check(done.stdout, f"`{command}` printed no JSON: {done.stderr}")
        found[command] = [done.returncode, json.loads(done.stdout)]
    return found


def shape(value: object, path: str = "") -> set[str]:
    """The path of each member, and the type of each that is not null."""
    if isinstance(value, dict):
        return {path}.union(*(shape(each, f"{path}.{key}") for key, each in value.items()))
    if isinstance(value, list):
        return {path}.union(*(shape(each, f"{path}[]") for each in value))
    return {path} if value is None else {path, f"{path}: {type(value).__name__.replace('int', 'float')}"}


def unpack(workspace: Workspace, path: pathlib.Path) -> pathlib.Path:
    with tarfile.open(path) as archive:
        archive.extractall(workspace.directory)
    return workspace.directory


@time_limit(600)
def test_json(workspace: Workspace) -> None:
    """Commands have the release's exit codes, and their JSON and files have all of its members, with the same types."""
    for_each_release(workspace, "runs.tar.xz", check_json)


def check_json(workspace: Workspace, archive: pathlib.Path) -> None:
    folder = unpack(workspace, archive)
    recorded = json.loads((folder / "outputs.json").read_text())
    for command, (status, document) in outputs(workspace.patina, folder, "new").items():
        check_equal(status, recorded[command][0], f"the exit code of `{command}`")
        check_equal(shape(recorded[command][1]) - shape(document), set(), f"what `{command}` no longer prints")
    for name in ("failed/report.json", "failed/metrics.json", "swarm/swarm.json"):
        old, new = (json.loads((folder / side / name).read_text()) for side in ("old", "new"))
        check_equal(shape(old) - shape(new), set(), f"what {name} no longer has")
        check_equal(new["scenario_hash"], old["scenario_hash"], f"the scenario's hash in {name}")


@time_limit(600)
def test_folders(workspace: Workspace) -> None:
    """The release's runs can be inspected, shrunk and compared. Replay says why their traces differ, and whether their verdicts do."""
    for_each_release(workspace, "runs.tar.xz", check_folders)


def check_folders(workspace: Workspace, archive: pathlib.Path) -> None:
    folder = unpack(workspace, archive)

    def patina(command: str, expect: int = 0) -> str:
        return run([workspace.patina, *command.split()], cwd=folder, expect=expect, timeout=600).stdout

    report = json.loads(patina("sim run old/live/scenario.toml --out new --json"))
    # Release c1130ce5 did not name its build. The traces of the latest release stay identical until the simulator changes.
    old_build = json.loads((folder / "old/failed/report.json").read_text()).get("build")
    blame = f"patina {old_build} made this run" if old_build else "another build made this run"
    for name, is_same in (("failed", True), ("passed/seed-1", True), ("swarm/seed-1", True), ("services", bool(old_build))):
        done = run([workspace.patina, "sim", "replay", f"old/{name}", "--json"], cwd=folder, expect=None, timeout=600)
        replay = json.loads(done.stdout)
        check_equal((done.returncode, replay["same_verdict"]), (0 if replay["identical"] else 1, is_same), f"the replay of {name}")
        check(replay["identical"] or old_build == report["build"] or blame in replay["lines"][2], str(replay))
    shown = patina("sim replay old/failed --until violation")
    check((old_build or "this shows a new run" in shown) and "every like counts" in shown, shown)
    check("every like counts" in patina("sim shrink old/failed --runs 3 --jobs 1"), "the shrunk scenario lacks the rule")
    patina("sim show old/captured.toml")

    patina("compare old/live new --html comparison.html")
    check("warning" not in patina("sim replay new --until 2s"), "a run of this build gets a warning")
    for build, is_named in ((report["build"], False), ("9.9.9", True)):
        (folder / "new/report.json").write_text(json.dumps(report | {"build": build, "trace_hash": "0" * 32}))
        check_equal(f"patina {build} made this run" in patina("sim replay new", expect=1), is_named, f"whether {build} is blamed")


def record(patina: pathlib.Path, scenarios: pathlib.Path, archive: pathlib.Path) -> None:
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        shutil.copy(scenarios / "mistakes/lost-increments.toml", folder / "failing.toml")
        shutil.copy(scenarios / "mistakes/lost-increments-repaired.toml", folder / "passing.toml")
        (folder / "services.toml").write_text((folder / "passing.toml").read_text() + SERVICES_RULE)
        for command, status in (
            ("sim new --example flags --out starter.toml", 0),
            ("sim run services.toml --out old/services", 1),
            ("live run passing.toml --out old/live", 0),
        ):
            run([patina, *command.split()], cwd=folder, expect=status, timeout=600)
        (folder / "outputs.json").write_text(json.dumps(outputs(patina, folder, "old")))
        # No command reads the pages and the Perfetto traces, which are large.
        files = [file for file in sorted(folder.rglob("*")) if file.is_file() and file.name not in ("report.html", "trace.json")]
        with tarfile.open(archive, "w:xz") as packed:
            for file in files:
                packed.add(file, file.relative_to(folder))
