"""`patina sim why`: the events that it names, its files, and what it says when there is nothing to explain."""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
from pathlib import Path
from typing import Any

from harness import Workspace, check, check_equal, run
from support import time_limit

MEETING = "scenarios/mistakes/partial-objects.toml"


def why(workspace: Workspace, *arguments: object, expect: int = 0) -> subprocess.CompletedProcess[str]:
    return run([workspace.patina, "sim", "why", *arguments], cwd=workspace.root, expect=expect, timeout=300)


def having(answer: dict[str, Any], kind: str) -> dict[str, Any]:
    """The first candidate with a finding of this kind."""
    found = [each for each in answer["candidates"] if any(finding["kind"] == kind for finding in each["findings"])]
    check(found, f"no event is said to be '{kind}': {answer['candidates']}")
    return found[0]


def test_two_transactions(workspace: Workspace) -> None:
    """Of a failure that is certain from the start, both transactions are named and the merge that shows it, with any number of jobs."""
    out = workspace.directory / "why"
    text = why(workspace, MEETING, "--seed", "1", "--jobs", "1", "--out", out).stdout
    answer = json.loads(why(workspace, MEETING, "--seed", "1", "--jobs", "3", "--json").stdout)
    check_equal(json.loads((out / "why.json").read_text()), answer, "the answer with one job and with three")
    check(answer["certain_from_start"], f"the scenario fails with every seed: {answer['open']}")
    decided, needed, shows = having(answer, "decided"), having(answer, "needed"), having(answer, "shows")
    check_equal({decided["node"], needed["node"]}, {0, 1}, "the nodes that move the meeting")
    for each in (decided, needed):
        check("UPDATE meetings" in each["event"] and "cut off" in each["event"], each["event"])
    check("merged" in shows["event"] and shows["seconds"] > 3.5, f"it shows before the cut has healed: {shows}")
    page = (out / "why.html").read_text()
    check("<svg" in page and "UPDATE meetings" in page and "<script" not in page, "the page lacks its chart or its events")
    check(decided["event"] in text and "quiet forks" in text, text)


def test_mutant(workspace: Workspace) -> None:
    """The first event that is named is one in which the mutant did something, and the one before is not."""
    options = ["scenarios/negative/acked-write.toml", "--seed", "1", "--mutant", "ack-without-commit"]
    step = json.loads(why(workspace, *options, "--json").stdout)["candidates"][0]["step"]
    check_equal(why(workspace, *options, "--misdeeds", f"{step - 1},{step}").stdout.split(), ["false", "true"], "misdeeds")


# For each duty a mutant that neglects it, its scenario, and what is said.
DUTIES = (
    ("later-kind-spoils-all", "mixed-versions", "sent no acknowledgement"),
    ("suspicion-never-refuted", "buried-alive", "did not refute"),
    ("digest-ignored", "never-caught-up", "did not plan to request"),
    ("sync-never-opened", "never-caught-up", "never opened"),
    ("confirmed-early", "confirmed-early", "which its store does not have"),
    ("served-as-empty", "divergence", "is empty, but a row"),
    ("audit-first-slice", "audit-slices", "did not resume the audit"),
    ("audit-blind", "audit", "reported no difference"),
    ("audit-voteless", "audit", "returned no rows"),
    ("audit-half-row", "audit", "not what the audit decided"),
    ("waiting-forgotten", "waiting-rows", "stopped processing them"),
    ("tombstones-hasty", "storage-code", "collected a tombstone"),
    ("generation-not-raised", "resurrection", "which its previous process had used"),
    ("log-thrown-away", "storage-code", "was missing at the next start"),
    ("twin-overlooked", "twins", "did not start clone resolution"),
    ("twin-stays", "twins", "but kept it"),
    ("twin-forgets", "twins", "left its writes"),
)
# Where the mutant does nothing with seed 1.
SEEDS = {"twin-forgets": "8"}


@time_limit(600)
def test_duties(workspace: Workspace) -> None:
    """Each duty is seen to be neglected by its mutant, and none in the same scenarios without one, or in a swarm."""
    for mutant, scenario, words in DUTIES:
        said = why(workspace, f"scenarios/negative/{scenario}.toml", "--seed", SEEDS.get(mutant, "1"), "--mutant", mutant, "--lapse").stdout
        check(words in said, f"{mutant}: {said}")
    sound = [[f"scenarios/negative/{scenario}.toml"] for scenario in sorted({scenario for _, scenario, _ in DUTIES})]
    # There nodes pass on the confirmations of others, also of versions that they lack themselves.
    sound.append(["scenarios/broadcast/confirmed.toml"])
    for arguments in sound + [["scenarios/smoke/swarm-small.toml", "--swarm", "--seed", seed] for seed in "12345"]:
        check_equal(why(workspace, *arguments, "--lapse").stdout.strip(), "none", f"a lapse in {arguments}")


def test_probe_during_join(workspace: Workspace) -> None:
    """A new node rightly refuses a probe that overtakes the answer of its bootstrap peer."""
    file = workspace.directory / "join.toml"
    file.write_text("""format = 1
name = "join"
about = "Node 0 probes node 1 before its answer to the announcement arrives."
run = { duration = "3s" }
topology = { nodes = 2, join = { via = "first", over = "100ms" } }
link = [{ latency = "2ms..10ms" }]
check = [{ always = "no-resurrection" }]
""")
    check_equal(why(workspace, file, "--seed", "1", "--lapse").stdout.strip(), "none", "a violated obligation")


def test_repair_left_undone(workspace: Workspace) -> None:
    """Futures find the fault that needed a repair; the event in which that was due stands behind it, with the names of nodes."""
    options = ["scenarios/negative/buried-alive.toml", "--seed", "1", "--mutant", "suspicion-never-refuted"]
    answer = json.loads(why(workspace, *options, "--json").stdout)
    check('the fault "cut" began' in answer["candidates"][0]["event"], answer["sentence"])
    neglected = having(answer, "neglected")
    check(neglected in answer["candidates"][:3] and "received a membership" in neglected["event"], f"{answer['candidates']}")
    check_equal(why(workspace, *options, "--misdeeds", neglected["step"]).stdout.strip(), "true", "the misdeed")


def test_count_above_its_bound(workspace: Workspace) -> None:
    """A storm that is too large to be run again and again is explained up to where a count passes its bound, and by its fault."""
    answer = json.loads(why(workspace, "scenarios/negative/cert-expiry-storm.toml", "--mutant", "retry-at-once", "--json").stdout)
    check('the fault "expired" began' in having(answer, "decided")["event"], f"too few refusals count as too many: {answer['calm']}")
    check("401.0 is more than 400.0" in answer["objection"] and having(answer, "shows")["seconds"] < 7, answer["objection"])


def test_nothing_to_explain(workspace: Workspace) -> None:
    """A run that holds, a check that does not fail and a budget that is too small are told, with what to do."""
    for arguments, words in (
        (["scenarios/mistakes/partial-objects-repaired.toml"], "patina sim swarm"),
        ([MEETING, "--check", "nothing like it"], "a meeting begins before it ends"),
        ([MEETING, "--budget", "100"], "--budget"),
    ):
        said = why(workspace, *arguments, expect=2).stderr
        check(words in said, f"{arguments}: {said}")


def test_awkward_paths(workspace: Workspace) -> None:
    """A name with a dash and a space, the folder of a run, a folder that is not there yet, and a scenario that is no file."""

    def sim(*arguments: object, expect: int) -> str:
        done = run([workspace.patina, "sim", *arguments], cwd=workspace.directory, expect=expect, timeout=300)
        return done.stdout + done.stderr

    shutil.copy(workspace.root / MEETING, workspace.directory / "-a b.toml")
    other = ["--check", "nothing like it"]
    for said, words in (
        (sim("swarm", "--seeds", "1", "--out", "out", "--", "-a b.toml", expect=1), "sim run './-a b.toml' --seed 1"),
        (sim("why", *other, "--", "-a b.toml", expect=2), "these do"),
        (sim("why", "out/seed-1", *other, expect=2), "these do"),
        (sim("shrink", "out/seed-1", "--runs", "1", "--out", "new/small.toml", expect=0), "sim run new/small.toml"),
        (sim("why", "/dev/stdin", expect=2), "save it to a file"),
        (sim("swarm", "/dev/stdin", expect=2), "save it to a file"),
    ):
        check(words in said and "process survives" not in said, f"{words}: {said}")
    (workspace.directory / "out/seed-1/report.json").write_text('{"seed": 1, "trace_hash": null, "shortcomings": []}')
    check("this is a live run" in sim("replay", "out/seed-1", expect=2), "the folder of a live run")


def test_jobs_by_default(workspace: Workspace) -> None:
    """On one processor of several there is one worker."""
    command = ["taskset", "-c", str(min(os.sched_getaffinity(0))), workspace.patina, "sim", "swarm", MEETING, "--keep-going"]
    with subprocess.Popen([*command, "--seeds", "1000000"], cwd=workspace.root, stderr=subprocess.PIPE, start_new_session=True) as swarm:
        try:
            # All workers are started before the first result is told.
            check(swarm.stderr is not None and b"seeds" in swarm.stderr.readline(), "the swarm has not begun")
            parents = []
            for status in Path("/proc").glob("[0-9]*/status"):
                with contextlib.suppress(OSError):
                    parents += re.findall(rb"PPid:\s+(\d+)", status.read_bytes())
            check_equal(parents.count(b"%d" % swarm.pid), 1, "workers")
        finally:
            os.killpg(swarm.pid, signal.SIGKILL)
