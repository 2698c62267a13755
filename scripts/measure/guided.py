"""How many seeds a swarm needs to find a mistake, with guidance and without: the tables of results/guided.md.

A search is one `patina sim swarm` that ends at its first failure, or after --cap seeds. Every run up to there counts as a seed, also of
a search that finds nothing. Each search has seeds of its own, and both ways of searching begin at the same one.
"""

import argparse
import concurrent.futures
import dataclasses
import json
import pathlib
import random
import resource
import shlex
import statistics
import subprocess
import tempfile
import zlib

ROOT = pathlib.Path(__file__).resolve().parents[2]
WAYS = {"unguided": [], "guided": ["--guided"]}
# Does nothing where no schema changes. With any mutant transactions share no commit, so without one it would be another run.
IDLE_MUTANT = "backfill-sent"
# Those that an unguided swarm can find, and did not with seed 1.
RARE = {
    "small": [
        "partial-version-shown", "chunk-boundary-off-by-one", "last-chunk-forgotten", "tombstones-hasty", "log-thrown-away",
        "shared-commit-half", "failure-acknowledged", "generation-not-raised", "incarnation-not-raised",
    ],
    "five": [
        "tie-break-reversed", "tombstones-hasty", "shared-commit-half", "failure-acknowledged", "digest-ignored", "incarnation-not-raised",
    ],
}
SQL_SWARM = [
    'swarm.vary=["link.*.latency x0.1..x10", "workload.*.every x0.3..x3", "fault.*"]', 'swarm.faults={ kinds = "15%", strike = "4%" }',
    'swarm.chaos={ sites = "25%", fire = "5%" }',
]
# Mistakes of applications, with so few writes that these seldom meet.
SELDOM = {
    "double-booking": ["workload.0.rate=2/s", "workload.0.keys.n=400"],
    "orphans": ["workload.1.rate=0.1/s"],
    "lost-increments": ["workload.0.rate=2/s", "workload.0.keys.n=100"],
}


@dataclasses.dataclass(frozen=True)
class Target:
    """Something to be found: a mutant in a swarm, or a broken rule."""

    name: str
    file: str
    settings: tuple[str, ...] = ()
    is_mutant: bool = True


@dataclasses.dataclass(frozen=True)
class Search:
    seeds: int
    events: int
    is_found: bool
    # It ended at a failure that is not the one that was looked for.
    is_astray: bool


def targets(group: str, only: list[str]) -> list[Target]:
    if group == "sql":
        return [
            Target(name, f"scenarios/mistakes/{name}.toml", (*settings, *SQL_SWARM), is_mutant=False)
            for name, settings in SELDOM.items() if not only or name in only]
    return [Target(name, f"scenarios/smoke/swarm-{group}.toml") for name in only or RARE[group]]


def report(patina: str, words: list[str]) -> dict:
    done = subprocess.run([patina, *words, "--json"], cwd=ROOT, capture_output=True, text=True, check=False)
    if done.returncode not in (0, 1):
        raise SystemExit(f"patina {shlex.join(words)} ended with {done.returncode}: {done.stderr[-1000:]}")
    return json.loads(done.stdout)


def search(patina: str, target: Target, way: str, repetition: int, cap: int) -> Search:
    first = repetition * 10**10 + zlib.crc32(target.name.encode())
    words = ["sim", "swarm", target.file, "--jobs", "1", "--from", str(first), "--seeds", str(cap), *WAYS[way]]
    words += [word for setting in target.settings for word in ("--set", setting)] + (["--mutant", target.name] if target.is_mutant else [])
    with tempfile.TemporaryDirectory() as directory:
        swarm = report(patina, words + (["--out", directory] if WAYS[way] else []))
        if not swarm["failures"]:
            return Search(swarm["runs"], swarm["events"], is_found=False, is_astray=False)
        failure = swarm["failures"][0]
        names = {check["name"] for check in failure["checks"]}
        if target.is_mutant:
            # A run that fails without the mistake, too, has not found it.
            control = report(patina, [*shlex.split(failure["reproduce"])[1:-1], IDLE_MUTANT])
            is_found = bool(names - {check["name"] for check in control["checks"] if check["valid"] is False})
        else:
            is_found = any(" empty (" in name for name in names)
    return Search(swarm["runs"], swarm["events"], is_found=is_found, is_astray=not is_found)


def per_find(searches: list[Search], cost: str = "seeds") -> float:
    """Where nothing was found this is a lower bound."""
    return sum(getattr(each, cost) for each in searches) / max(1, sum(each.is_found for each in searches))


def ratio(pairs: list[tuple[list[Search], list[Search]]], cost: str = "seeds") -> float:
    return statistics.geometric_mean(per_find(other, cost) / per_find(unguided, cost) for unguided, other in pairs)


def interval(pairs: list[tuple[list[Search], list[Search]]]) -> str:
    """Nine of ten ratios lie here when the repetitions are drawn again from those that there are."""
    draws = random.Random(1)

    def again(unguided: list[Search], other: list[Search]) -> tuple[list[Search], list[Search]]:
        places = draws.choices(range(len(unguided)), k=len(unguided))
        return [unguided[place] for place in places], [other[place] for place in places]

    ratios = sorted(ratio([again(*pair) for pair in pairs]) for _ in range(1000))
    return f"{ratios[50]:.2f} to {ratios[949]:.2f}"


def cell(searches: list[Search]) -> str:
    found = sum(each.is_found for each in searches)
    if not found:
        return f"none in {sum(each.seeds for each in searches)}"
    return f"{per_find(searches):.1f}" + ("" if found == len(searches) else f" ({found} of {len(searches)})")


def measure(options: argparse.Namespace, group: str) -> list[dict[str, list[Search]]]:
    ways = options.ways.split(",")
    repetitions = range(options.first, options.first + options.repetitions)
    print(f"\n{group}: seeds for one find; repetitions {repetitions[0]} to {repetitions[-1]}, at most {options.cap} seeds each\n")
    print(f"| mistake | {' | '.join(ways)} |\n|---|{'---:|' * len(ways)}")
    rows: list[dict[str, list[Search]]] = []
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        for target in targets(group, options.only):
            begun = {way: [pool.submit(search, options.patina, target, way, each, options.cap) for each in repetitions] for way in ways}
            rows.append({way: [each.result() for each in begun[way]] for way in ways})
            print(f"| `{target.name}` | {' | '.join(cell(rows[-1][way]) for way in ways)} |", flush=True)
    print()
    sum_up(rows, ways)
    return rows


def sum_up(rows: list[dict[str, list[Search]]], ways: list[str]) -> None:
    for way in ways:
        searches = [each for row in rows for each in row[way]]
        line = (
            f"- {way}: {sum(each.seeds for each in searches)} seeds, {sum(each.is_found for each in searches)} finds in {len(searches)} "
            f"searches, {sum(each.is_astray for each in searches)} other failures")
        if way != "unguided" and "unguided" in ways:
            pairs = [(row["unguided"], row[way]) for row in rows]
            line += f"; against unguided {ratio(pairs):.2f} of the seeds ({interval(pairs)}), {ratio(pairs, 'events'):.2f} of the events"
        print(line, flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--patina", required=True, type=lambda path: str(pathlib.Path(path).resolve()))
    parser.add_argument("--groups", default="small,five,sql", help="small and five: mutants in that swarm; sql: mistakes of applications")
    parser.add_argument("--only", nargs="+", default=[], metavar="NAME", help="these mutants, or these mistakes")
    parser.add_argument("--ways", default=",".join(WAYS), help="the searches to compare")
    parser.add_argument("--first", type=int, default=101, help="the first repetition; those below 100 are for trying things out")
    parser.add_argument("--repetitions", type=int, default=8)
    parser.add_argument("--cap", type=int, default=100, help="seeds after which a search gives up")
    parser.add_argument("--jobs", type=int, default=2, help="searches at the same time")
    options = parser.parse_args()
    groups = {group: measure(options, group) for group in options.groups.split(",")}
    if groups.keys() >= RARE.keys():
        print("\nthe mutants of both swarms together\n")
        sum_up([row for group in RARE for row in groups[group]], options.ways.split(","))
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    print(f"\n{usage.ru_utime + usage.ru_stime:.0f} CPU seconds")


if __name__ == "__main__":
    main()
