#!/usr/bin/env python3
"""Runs the scenarios of scenarios/scale, sweeps the size of a cluster, compares light nodes with real ones, and writes results/scale.md.

With scenarios, which are run whatever they need, or with --set, it only prints what the files showed. Fails when a check does not hold,
when traces differ, when the traffic of a node grows with the cluster, or when light nodes do not agree with real ones.
"""

import argparse
import os
import pathlib
import re
import sys

from membership import Detection, Endurance, Return, Traffic
from page import Agreement, Library, Strain, Sweep, paragraph
from realistic import Realistic
from simulations import ROOT, Needs, Simulator


def available_gibibytes() -> float:
    """What the system could give without swapping, within the limit of a container."""
    said = re.search(r"^MemAvailable: +(\d+) kB$", pathlib.Path("/proc/meminfo").read_text(), re.MULTILINE)
    limits = [int(said[1]) * 1024 if said else 8 * 2**30]
    for path in map(pathlib.Path, ("/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes")):
        if path.exists() and (text := path.read_text().strip()).isdigit():
            limits.append(int(text))
    return min(limits) / 2**30


def options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--patina", required=True, type=pathlib.Path, help="the executable, a release build")
    parser.add_argument("--runs", type=int, default=2, help="runs of each scenario; one of those that take long")
    parser.add_argument("--set", action="append", default=[], help="path=value, as of `patina sim run`")
    parser.add_argument("--largest", type=int, default=10_000, help="the most nodes of the sweep")
    parser.add_argument("--hours", type=int, default=24, help="simulated hours in which nobody may be declared down")
    parser.add_argument(
        "--memory", type=float, default=available_gibibytes(),
        help="GiB for all runs at a time, what is available unless given; what needs more alone is left out")
    parser.add_argument("--minutes", type=float, default=60, help="what needs longer is left out")
    parser.add_argument("--jobs", type=int, default=2, help="runs at a time")
    parser.add_argument("--sweep", default="scenarios/scale/last-node.toml", help="the scenario that is swept")
    parser.add_argument("--cache", type=pathlib.Path, default=ROOT / "runs/scale", help="where results are kept")
    parser.add_argument("--out", type=pathlib.Path, default=ROOT / "results", help="the folder for the page and its plots")
    parser.add_argument("scenarios", nargs="*", help="files; all of scenarios/scale unless given")
    parsed = parser.parse_args()
    if parsed.runs < 1 or parsed.jobs < 1:
        parser.error("--runs and --jobs are at least 1")
    for file in [parsed.patina.resolve(), *(parsed.scenarios or [parsed.sweep])]:
        if not (ROOT / file).is_file():
            parser.error(f"there is no file {file}")
    return parsed


def machine() -> str:
    described = pathlib.Path("/proc/cpuinfo")
    model = re.search(r"^model name\s*: (.+)$", described.read_text(), re.MULTILINE) if described.exists() else None
    return f"{os.cpu_count()} cores" + (f" of {model[1]}" if model else "")


def main() -> None:
    parsed = options()
    simulator = Simulator(parsed.patina.resolve(), parsed.cache.resolve(), Needs(parsed.memory, parsed.minutes), parsed.jobs)
    files = parsed.scenarios or sorted(str(path.relative_to(ROOT)) for path in (ROOT / "scenarios/scale").glob("*.toml"))
    library = Library(simulator, files, tuple(parsed.set), parsed.runs)
    if parsed.scenarios or parsed.set:
        simulator.perform(library.runs, whatever_they_need=bool(parsed.scenarios))
        print("\n".join(library.text(lists_every_check=True)))
        failures = library.failures()
    else:
        sweep = Sweep(simulator, parsed.sweep, parsed.largest)
        parts: list[Sweep | Realistic | Strain | Traffic | Detection | Return | Endurance | Library | Agreement] = [
            sweep, Realistic(simulator), Strain(sweep), Traffic(sweep), Detection(simulator), Return(simulator),
            Endurance(simulator, parsed.hours), library, Agreement(simulator),
        ]
        simulator.perform([run for part in parts for run in part.runs])
        lines = [
            "# Large clusters, simulated", "",
            *paragraph(
                f"[`make test-scale`](../Sources/Sim/testing-patina.md#make-test-scale) generated this page on {machine()}. "
                "Latencies are in simulated "
                "time. Latencies and byte counts are the same on every machine; CPU time and memory are not. These scenarios do not model "
                "congestion control or an uplink that is shared between peers. [sim-to-live.md](sim-to-live.md) compares it with real "
                "agents."),
            *(line for part in parts for line in part.text()),
        ]
        parsed.out.mkdir(parents=True, exist_ok=True)
        page = re.sub(r"\n{3,}", "\n\n", "\n".join(lines)).rstrip() + "\n"
        for name, text in {"scale.md": page, **sweep.pictures()}.items():
            (parsed.out / name).write_text(text)
        print(f"wrote {parsed.out / 'scale.md'}")
        failures = [failure for part in parts for failure in part.failures()]
    failures += [f"{run}: {reason}" for run, reason in simulator.broken.items()]
    for failure in failures:
        print(failure, file=sys.stderr)
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    main()
