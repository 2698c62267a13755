#!/usr/bin/env python3
"""Measures how often `patina sim why` names the event in which a mutant did its misdeed, and prints the tables of results/why.md.

A case is a mutant in a scenario that names it, with the first seed that fails, and holds without the mutant. An event is *right* when
a sound cluster in the same state would have come out of it otherwise (Sources/Sim/Commands/MutantGroundTruth.swift). Another process
is asked that, after `why` has answered.
"""

import argparse
import json
import random
import re
import resource
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Candidates that count, seeds that a mutant may survive, and the goal.
FIRST = 3
SEEDS = 500
GOAL_SHARE = 0.9
GOAL_SECONDS = 60
# Scenarios without a mistake, in whose runs no duty may be found neglected.
SOUND = [f"scenarios/{name}.toml" for name in ("smoke/swarm-small", "smoke/swarm-five", "smoke/swarm-changes", "copies/swarm")]


@dataclass
class Case:
    scenario: str
    mutant: str
    seed: int
    # Of the first candidate that is right, from 1; None: none is.
    rank: int | None
    # The kinds of findings that speak for that one.
    kinds: list[str]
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


def measure(patina: str, file: Path, mutant: str, first: int, guesses: int) -> Case:
    def run(seed: int, mistake: str = mutant) -> list[str]:
        return [str(file.relative_to(ROOT)), "--seed", str(seed), "--mutant", mistake]

    def fails(seed: int, mistake: str) -> bool:
        return sim(patina, "run", *run(seed, mistake), codes=(0, 1)).returncode == 1

    # As `Mutant.bystander`.
    idle = "backfill-sent" if mutant.startswith("twin") else "twin-stays"
    seed = next((seed for seed in range(first, first + SEEDS) if fails(seed, mutant) and not fails(seed, idle)), None)
    if seed is None:
        sys.exit(f"{mutant} survives {SEEDS} seeds of {file.name}")
    cpu, wall = cpu_of_children(), time.monotonic()
    done = sim(patina, "why", *run(seed), "--json", "--jobs", "2", codes=(0, 2))
    cpu, wall = cpu_of_children() - cpu, time.monotonic() - wall
    if done.returncode == 2:
        if "is not enough" not in done.stderr:
            sys.exit(done.stderr)
        return Case(file.stem, mutant, seed, None, [], 0, True, cpu, wall, [])
    answer = json.loads(done.stdout)
    candidates = answer["candidates"]
    draws = random.Random(f"{file.stem} {mutant}")
    steps = [each["step"] for each in candidates] + [draws.randint(1, answer["open"][-1]["step"]) for _ in range(guesses)]
    truths = [line == "true" for line in sim(patina, "why", *run(seed), "--misdeeds", ",".join(map(str, steps))).stdout.split()]
    rank = next((place + 1 for place, each in enumerate(candidates) if truths[place] and each["is_single_event"]), None)
    kinds = [finding["kind"] for finding in candidates[rank - 1]["findings"]] if rank else []
    return Case(file.stem, mutant, seed, rank, kinds, answer["futures"], answer["budget_exhausted"], cpu, wall, truths[len(candidates):])


def row(case: Case) -> str:
    verdict = f"{case.rank} | {', '.join(case.kinds)}" if case.is_right else "**missed** |"
    futures = f"{case.futures}{' (budget exhausted)' if case.is_exhausted else ''}"
    return f"| `{case.mutant}` | {case.scenario} | {case.seed} | {verdict} | {futures} | {case.wall_seconds:.1f} |"


def summary(cases: list[Case]) -> list[str]:
    right = [case for case in cases if case.is_right]
    guesses = [guess for case in cases for guess in case.guesses]
    seconds = sorted(case.wall_seconds for case in cases)
    return [
        "| Measurement | Result |",
        "|---|---:|",
        f"| Correct event among the first {FIRST} | {len(right)} of {len(cases)} |",
        f"| Correct event ranked first | {sum(case.rank == 1 for case in cases)} |",
        f"| Found only through a violated obligation | {sum(case.kinds == ['neglected'] for case in right)} |",
        f"| Random steps that would have been correct | {sum(guesses)} of {len(guesses)} |",
        f"| Seconds per case with two jobs: median, max | {seconds[len(seconds) // 2]:.1f}, {seconds[-1]:.1f} |",
        f"| CPU seconds per case, max | {max(case.cpu_seconds for case in cases):.1f} |",
    ]


def false_alarms(patina: str, seeds: int) -> int:
    """Prints the duties that are said to be neglected where there is no mistake, and returns how many."""
    files = [path for path in sorted((ROOT / "scenarios").glob("*/*.toml")) if path.parent.name != "scale"]
    runs = [[str(path.relative_to(ROOT))] for path in files]
    runs += [[file, "--swarm", "--seed", str(seed)] for file in SOUND for seed in range(1, seeds + 1)]
    with ThreadPoolExecutor(2) as pool:
        answers = list(pool.map(lambda run: sim(patina, "why", *run, "--lapse").stdout.strip(), runs))
    alarms = [f"{' '.join(run)}: {said}" for run, said in zip(runs, answers, strict=True) if said != "none"]
    print(*alarms, f"{len(alarms)} alarms in {len(files)} scenarios and {len(runs) - len(files)} runs of swarms", sep="\n")
    return len(alarms)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--patina", default=str(ROOT / ".build/release/patina"))
    parser.add_argument("--guesses", type=int, default=4, help="steps of each case that are drawn at random and judged, too")
    parser.add_argument("--from", dest="first", type=int, default=1, help="the seed at which the search for one that fails begins")
    parser.add_argument("--sound", type=int, help="in place of all that: look for false alarms, in so many seeds of each swarm")
    parser.add_argument("only", nargs="*", help="mutants; all without")
    options = parser.parse_args()
    patina = str(Path(options.patina).resolve())
    if options.sound is not None:
        return 1 if false_alarms(patina, options.sound) else 0
    cases = []
    print("| Mutant | Scenario | Seed | Rank | Findings | Forked runs | Seconds |\n|---|---|---:|---|---|---:|---:|")
    for file in sorted((ROOT / "scenarios").glob("*/*.toml")):
        for line in re.findall(r"^# mutants: (.*)$", file.read_text(), re.MULTILINE):
            for mutant in (word.strip() for word in line.split(",")):
                if not options.only or mutant in options.only:
                    cases.append(measure(patina, file, mutant, options.first, options.guesses))
                    print(row(cases[-1]), flush=True)
    if not cases:
        sys.exit("no scenario names such a mutant; patina sim mutants lists them")
    print("", *summary(cases), sep="\n")
    share, slowest = sum(case.is_right for case in cases) / len(cases), max(case.wall_seconds for case in cases)
    print(f"\nright in {share:.0%} (goal: {GOAL_SHARE:.0%}); the slowest took {slowest:.1f} s with two jobs (goal: {GOAL_SECONDS} s)")
    return 0 if share >= GOAL_SHARE and slowest <= GOAL_SECONDS else 1


if __name__ == "__main__":
    sys.exit(main())
