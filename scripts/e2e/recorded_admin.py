"""The admin socket answers as Corrosion's did, but for the cases that stand here with their reason."""

import copy
import re
import time
from collections.abc import Callable

from admin_player import CASES, SETUPS, Document, Stage
from harness import Workspace, check, check_equal

Change = Callable[[Document], None]


def answer(*frames: object, exchange: int = 0, start: int = 0) -> Change:
    """These frames come in place of the recorded ones from `start` on."""
    def change(case: Document) -> None:
        case["exchanges"][exchange]["receive"][start:] = frames
    return change


def error(pattern: str) -> Document:
    return {"Error": {"msg": re.compile(pattern)}}


def fields(**values: object) -> Change:
    """The document of each exchange has these values in place of the recorded ones."""
    def change(case: Document) -> None:
        for exchange in case["exchanges"]:
            exchange["receive"][0]["Json"].update(values)
    return change


def subscription(*tables: str) -> Change:
    runs = [{table: re.compile(r"(?s)^SELECT .* FROM todo\b")} for table in tables]
    return fields(path="DIR/state.db-subscriptions", statements=runs)


CONSISTENT = {
    "ok": True, "in_memory_actors": 3, "db_actors": 3, "only_in_db_actors": [], "only_in_memory_actors": [], "value_mismatch_actors": []}
TREES = fields(num_eager_target=8, min_lazy_target=0, max_lazy_target=8, seen_cache_size=3)

# For each reason the cases, and what is expected of them here.
DIFFERENT: dict[str, dict[str, Change]] = {
    "asking for an unknown actor leaves no entry behind, with which every later check would fail": {
        "sync-check-after-buffered": answer({"Json": CONSISTENT}, "Success", start=1),
        "actor-nobody-after-buffered": answer(error("^unknown actor id: 1{8}2{4}")),
    },
    "a wrong filter is answered once, and changes nothing": {"log-set-wrong-syntax": answer(error(r"invalid log filter .*a=b=c"))},
    "all subscriptions have one file, and other statements keep them up to date": {
        "subs-info-id": subscription("todo"), "subs-info-hash": subscription("todo", "tag"), "subs-info-key-missing": subscription("todo"),
    },
    "what is wrong with a schema is said with file and line": {
        name: answer(error(rf"20-more\.sql:\d+: .*{words}"), start=1) for name, words in {
            "reload-syntax": "TABEL", "reload-view": "(?i:view)", "reload-no-key": "primary key", "reload-no-default": "(?i:default)",
            "reload-unique": "(?i:unique)", "reload-unique-index": "(?i:unique)", "reload-drop-column": "due", "reload-change-type": "v",
        }.items()
    },
    "names that begin with crsql_ are those of computed tables": {"reload-reserved-crsql": answer(error("reserved"), start=1)},
    "the numbers are those of our trees": {"plumtree-stats-b": TREES, "plumtree-stats-c": TREES},
}
CHANGES = {name: change for cases in DIFFERENT.values() for name, change in cases.items()}
# Its history writes rows into Corrosion's own tables, which no file has here. `AdminBookkeepingTests` plants the same versions our way.
NOT_PLAYED = "planted"
# Recorded some seconds after their `before`: asked until they are so.
AWAITED = {"members-after-kill", "plumtree-stats-b", "plumtree-stats-c"}


def play(workspace: Workspace, setup: str) -> None:
    stage, problems = Stage(workspace, setup), []
    cases = [copy.deepcopy(case) for case in CASES if case["setup"] == setup]
    for case in cases:
        if case["id"] in CHANGES:
            CHANGES[case["id"]](case)
        stage.prepare(case)
        deadline = time.monotonic() + (30 if case["id"] in AWAITED else 0)
        while (problem := stage.play(case)) and time.monotonic() < deadline:
            time.sleep(0.05)
        if problem:
            problems.append(f"{case['id']}: {problem}")
        stage.take(case.get("then", []), case["node"])
    check(cases and not problems, f"{len(problems)} of {len(cases)} cases differ:\n" + "\n".join(problems))


def test_cluster(workspace: Workspace) -> None:
    """Three agents answer commands, and frames that are none, as recorded."""
    check_equal(set(SETUPS), {"cluster", "plumtree", NOT_PLAYED}, "the set-ups")
    check_equal((CHANGES.keys() | AWAITED) - {case["id"] for case in CASES}, set(), "listed cases that were not recorded")
    play(workspace, "cluster")


def test_plumtree(workspace: Workspace) -> None:
    """Three agents with Plumtree and a dictionary in their configuration answer as recorded."""
    play(workspace, "plumtree")
