#!/usr/bin/env python3
"""Measures how often `patina sim why` names the event in which a mutant did its misdeed, and prints the tables of results/why.md.

A case is a mutant in a scenario that names it, with the first seed that fails. An event is *right* when a sound cluster in the same state
would have come out of it otherwise (Sources/Sim/Commands/MutantMisdeeds.swift). Another process is asked that, after `why` has answered.
"""

import argparse
import json
import random
import re
import resource
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Candidates that count, seeds that a mutant may survive, and the goal.
FIRST = 3
SEEDS = 500
GOAL_SHARE = 0.9
GOAL_SECONDS = 60
# Mutants that fail to deal with a fault, and the faults of their scenarios that they fail to deal with. To name one of these is to name
# the occasion and not the misdeed: it is counted apart, and never as right.
OCCASIONS = {
    "audit-": ("changed", "deleted"),
    "twin-": ("copy",),
    "sync-never-opened": ("cut", "crash"),
    "digest-ignored": ("cut", "crash"),
    "suspicion-never-refuted": ("cut",),
    "waiting-forgotten": ("most", "last"),
    "later-": ("upgrade",),
    "retry-at-once": ("expired",),
    "stall-spreads": ("stall",),
}


@dataclass
class Case:
    scenario: str
    mutant: str
    seed: int
    # Of the first candidate that is right, from 1; None: none is.
    rank: int | None
    names_occasion: bool
    first: str
    futures: int
    is_exhausted: bool
    cpu_seconds: float
    wall_seconds: float
    guesses: list[bool]

    @property
    def is_right(self) -> bool:
        return self.rank is not None and self.rank <= FIRST


def cpu_of_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def sim(patina: str, *arguments: str, codes: tuple[int, ...] = (0,)) -> subprocess.CompletedProcess[str]:
    done = subprocess.run([patina, "sim", *arguments], cwd=ROOT, capture_output=True, text=True, check=False)
    if done.returncode not in codes:
        sys.exit(f"patina sim {' '.join(arguments)} ended with {done.returncode}: {done.stderr}")
    return done


def measure(patina: str, file: Path, mutant: str, guesses: int) -> Case:
    def run(seed: int) -> list[str]:
        return [str(file.relative_to(ROOT)), "--seed", str(seed), "--mutant", mutant]

    seed = next((seed for seed in range(1, SEEDS + 1) if sim(patina, "run", *run(seed), codes=(0, 1)).returncode == 1), None)
    if seed is None:
        sys.exit(f"{mutant} survives {SEEDS} seeds of {file.name}")
    cpu, wall = cpu_of_children(), time.monotonic()
    done = sim(patina, "why", *run(seed), "--json", "--jobs", "2", codes=(0, 2))
    cpu, wall = cpu_of_children() - cpu, time.monotonic() - wall
    if done.returncode == 2:
        if "is not enough" not in done.stderr:
            sys.exit(done.stderr)
        return Case(file.stem, mutant, seed, None, False, "none: the run is too large for the budget", 0, False, cpu, wall, [])
    answer = json.loads(done.stdout)
    candidates = answer["candidates"]
    draws = random.Random(f"{file.stem} {mutant}")
    steps = [each["step"] for each in candidates] + [draws.randint(1, answer["open"][-1]["step"]) for _ in range(guesses)]
    truths = [line == "true" for line in sim(patina, "why", *run(seed), "--misdeeds", ",".join(map(str, steps))).stdout.split()]
    rank = next((place + 1 for place, each in enumerate(candidates) if truths[place] and each["is_single_event"]), None)
    faults = [fault for prefix, faults in OCCASIONS.items() if mutant.startswith(prefix) for fault in faults]
    occasion = any(each["event"].startswith(f'the fault "{fault}"') for each in candidates[:FIRST] for fault in faults)
    return Case(file.stem, mutant, seed, rank, occasion, candidates[0]["event"] if candidates else "none", answer["futures"],
                answer["budget_exhausted"], cpu, wall, truths[len(candidates):])


def row(case: Case) -> str:
    verdict = f"{case.rank}." if case.is_right else "no, its occasion" if case.names_occasion else "no"
    futures = f"{case.futures}{' (all of the budget)' if case.is_exhausted else ''}"
    return f"| `{case.mutant}` | {case.scenario} | {case.seed} | {verdict} | {futures} | {case.cpu_seconds:.1f} | {case.first} |"


def summary(cases: list[Case]) -> list[str]:
    right = sum(case.is_right for case in cases)
    guesses = [guess for case in cases for guess in case.guesses]
    seconds = sorted(case.cpu_seconds for case in cases)
    return [
        "| of the cases | |",
        "|---|---:|",
        f"| the right event is among the first {FIRST} | {right} of {len(cases)} |",
        f"| it is the first | {sum(case.rank == 1 for case in cases)} |",
        f"| it is not, and the fault that the mutant fails to deal with is | {sum(c.names_occasion and not c.is_right for c in cases)} |",
        f"| steps drawn at random that would have been right | {sum(guesses)} of {len(guesses)} |",
        f"| CPU seconds of one explanation: median, most | {seconds[len(seconds) // 2]:.1f}, {seconds[-1]:.1f} |",
    ]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--patina", default=str(ROOT / ".build/release/patina"))
    parser.add_argument("--guesses", type=int, default=4, help="steps of each case that are drawn at random and judged, too")
    parser.add_argument("only", nargs="*", help="mutants; all without")
    options = parser.parse_args()
    cases = []
    print("| mutant | scenario | seed | right | futures | CPU s | the first event that is named |\n|---|---|---:|---|---:|---:|---|")
    for file in sorted((ROOT / "scenarios").glob("*/*.toml")):
        for line in re.findall(r"^# mutants: (.*)$", file.read_text(), re.MULTILINE):
            for mutant in (word.strip() for word in line.split(",")):
                if not options.only or mutant in options.only:
                    cases.append(measure(str(Path(options.patina).resolve()), file, mutant, options.guesses))
                    print(row(cases[-1]), flush=True)
    if not cases:
        sys.exit("no scenario names such a mutant; patina sim mutants lists them")
    print("", *summary(cases), sep="\n")
    share, slowest = sum(case.is_right for case in cases) / len(cases), max(case.wall_seconds for case in cases)
    print(f"\nright in {share:.0%} (goal: {GOAL_SHARE:.0%}); the slowest took {slowest:.1f} s with two jobs (goal: {GOAL_SECONDS} s)")
    return 0 if share >= GOAL_SHARE and slowest <= GOAL_SECONDS else 1


if __name__ == "__main__":
    sys.exit(main())
