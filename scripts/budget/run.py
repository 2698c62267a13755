#!/usr/bin/env python3
"""Compares what fixed pieces of work cost with Tests/Budget/figures.json: instructions, allocations and bytes, which are the same on a busy
machine.

More than 2% over a figure of instructions or bytes fails, and so does one allocation more in twenty rows, events or requests. A change
that is worth its cost raises the figures in the same commit (--write), and says why.
"""

import argparse
import concurrent.futures
import json
import pathlib
import subprocess
import sys

import callgrind
from figures import Figures, excess, measure

FIGURES = pathlib.Path(__file__).resolve().parents[2] / "Tests" / "Budget" / "figures.json"


def line(name: str, budget: Figures, found: Figures) -> str:
    """One line of the table."""
    figure = "bytes" if "bytes" in found else "instructions"
    change = f"{100 * found[figure] / budget[figure] - 100:+.2f}%"
    rest = f"{found['allocations']} allocations per {found['unit']}" if "units" in found else f"per {found['unit']}"
    return f"{name:20} {found[figure]:15,} {figure:12} {change:>8}  {rest}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--program", default=".build/release/budget", help="the executable of Tests/Budget, a release build")
    parser.add_argument("--write", action="store_true", help="make the figures of this build the budget")
    parser.add_argument("--one-more-allocation", action="store_true",
                        help="add a needless allocation to each unit of work, to see it found")
    parser.add_argument("names", nargs="*", help="only work whose name contains one of these")
    arguments = parser.parse_args()
    program = pathlib.Path(arguments.program).resolve()
    if not program.exists():
        sys.exit(f"there is no executable {arguments.program}: `make budget` builds it")
    options = ["--one-more-allocation"] if arguments.one_more_allocation else []
    listed = [each.split(" ", 2) for each in callgrind.run([program, "--list"]).splitlines()]
    chosen = [each for each in listed if not arguments.names or any(part in each[0] for part in arguments.names)]
    budget = json.loads(FIGURES.read_text()) if FIGURES.exists() else {}

    found, over = {}, []
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for (name, *_), figures in zip(chosen, pool.map(lambda each: measure(program, *each, options), chosen), strict=False):
            found[name] = figures
            print(line(name, budget.get(name, figures), figures), flush=True)
            over += excess(name, budget[name], figures) if name in budget else [f"{name}: it has no budget yet"]
    if arguments.write:
        # What is no longer counted goes.
        kept = {name: {**budget, **found}[name] for name, *_ in listed if name in budget or name in found}
        FIGURES.write_text(json.dumps(kept, indent=1, ensure_ascii=False) + "\n")
        return 0
    if over:
        print("\n".join(over))
        print("If that is worth it: `make budget OPTIONS=--write` makes the new figures the budget, and the commit says why.")
    return 1 if over else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (RuntimeError, subprocess.CalledProcessError) as error:
        sys.exit(str(error))
