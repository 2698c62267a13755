"""Guided swarms on several processes."""

import json
import shlex

from support import Workspace, check, check_equal, nightly, run

SWARM = "scenarios/smoke/swarm-small.toml"


def test_jobs(workspace: Workspace) -> None:
    """A guided swarm is the same with any number of jobs, and is another one than without guidance."""
    def swarm(*options: str) -> dict:
        words = [workspace.patina, "sim", "swarm", workspace.root / SWARM, "--seeds", "9", "--json", *options]
        return {**json.loads(run(words, cwd=workspace.directory, timeout=300).stdout), "wall_seconds": None}

    one = swarm("--guided", "--jobs", "1")
    check_equal(swarm("--guided", "--jobs", "3"), one, "the report of three jobs against that of one")
    check(one["guided"]["discoveries"] > 1, f"runs that covered new fault states: {one['guided']}")
    unguided = swarm()
    check("guided" not in unguided and unguided["digest"] != one["digest"], f"without guidance: {unguided}")
    check(not (workspace.directory / "runs").exists(), "a swarm without a failure has left a folder")


test_jobs.seconds = 600


@nightly
def test_failure(workspace: Workspace) -> None:
    """A rare conflict in somebody's own SQL is found by a mixed draw; its line fails again, and replay and shrink take its folder."""
    def patina(*words: str, expect: int | None) -> str:
        return run([workspace.patina, *words], cwd=workspace.directory, expect=expect, timeout=300).stdout

    file = str(workspace.root / "scenarios/mistakes/double-booking.toml")
    words = ["sim", "swarm", file, "--guided", "--seeds", "400", "--json", "--set", "workload.0.rate=2/s", "--set", "workload.0.keys.n=400"]
    patina(*words, expect=2)
    words += ["--set", 'swarm.vary=["workload.*.every x0.3..x3", "fault.*"]', "--set", 'swarm.faults={ kinds = "15%" }']
    patina(*words, "--shard", "1/2", expect=2)
    swarm = json.loads(patina(*words, "--jobs", "3", expect=1))
    alone = json.loads(patina(*words, "--jobs", "1", expect=1))
    check_equal((swarm["runs"], swarm["failures"]), (alone["runs"], alone["failures"]), "where three jobs stop against where one does")
    (failure,) = swarm["failures"]
    again = json.loads(patina(*shlex.split(failure["reproduce"])[1:], "--json", expect=1))
    seen = [{"name": each["name"], "detail": each["detail"]} for each in again["checks"] if not each["valid"]]
    check(all(each in seen for each in failure["checks"]), f"the swarm saw {failure['checks']}, its line {seen}")
    folder = f"{swarm['guided']['directory']}/seed-{failure['seed']}"
    patina("sim", "replay", folder, expect=0)
    patina("sim", "shrink", folder, "--runs", "12", "--out", "small.toml", expect=0)
    patina("sim", "run", "small.toml", expect=1)


test_failure.seconds = 600
