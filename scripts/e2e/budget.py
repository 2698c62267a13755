"""What rows, events and requests cost keeps its budget, and who exceeds it is found."""

import pathlib
import re
import sys

from support import Workspace, check, check_equal, cpu_bound, run, time_limit

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "budget"))

from figures import excess


def compare(workspace: Workspace, *options: str, expect: int) -> str:
    program = pathlib.Path(workspace.patina).resolve().parent / "budget"
    return run(
        [sys.executable, workspace.root / "scripts/budget/run.py", "--program", program, *options], cwd=workspace.root, timeout=None,
        expect=expect).stdout


@cpu_bound
@time_limit(1_800)
def test_figures(workspace: Workspace) -> None:
    """Instructions, allocations and bytes are within the budget."""
    compare(workspace, expect=0)


@cpu_bound
@time_limit(1_800)
def test_needless_allocation(workspace: Workspace) -> None:
    """One needless allocation for each row and request is over the budget, and is named."""
    shown = compare(workspace, "--one-more-allocation", "store.insert", "http.query", expect=1)
    for name, unit in (("store.insert", "row"), ("store.insert-many", "row"), ("http.query", "request")):
        check(re.search(rf"^{name}: [\d.]+ allocations per {unit}, where its budget has ", shown, re.MULTILINE),
              f"{name} is not found\n{shown}")
    check_equal(len(re.findall(r"^    \+1\.\d+ per \w+: allocateNeedlessly\(\)$", shown, re.MULTILINE)), 3,
                f"functions that are named in\n{shown}")


def test_comparison(workspace: Workspace) -> None:
    """Functions may move and change their names; what takes more than 2% more is named with the functions that grew."""
    budget = {
        "unit": "row", "units": 10, "instructions": 1_000, "allocations": 1.5, "functions": {"old": 600, "both": 300},
        "allocating": {"old": 1.5}}
    moved = {**budget, "functions": {"new": 620, "both": 300}, "instructions": 1_020, "allocating": {"new": 1.5}}
    check_equal(excess("a", budget, moved), [], "what is moved")
    larger = {**budget, "functions": {"old": 600, "both": 321}, "instructions": 1_021}
    check_equal(
        excess("a", budget, larger),
        ["a: 1,021 instructions, 2.1% more than its budget of 1,000", "    +21 instructions of its own: both"], "what is larger")
    hungry = {**budget, "allocations": 1.56, "allocating": {"old": 1.5, "new": 0.06}}
    check_equal(
        excess("a", budget, hungry), ["a: 1.56 allocations per row, where its budget has 1.5", "    +0.06 per row: new"],
        "what allocates more")
    check_equal(excess("a", budget, {**budget, "allocations": 1.54}), [], "what differs from run to run")
    size = {"unit": "node", "bytes": 1_000}
    check_equal(excess("a", size, {**size, "bytes": 1_020}), [], "what takes hardly more")
    check_equal(excess("a", size, {**size, "bytes": 1_021}), ["a: 1,021 bytes, 2.1% more than its budget of 1,000"], "what takes more")
