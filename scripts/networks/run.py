#!/usr/bin/env python3
"""Runs the scenarios of thin, lossy and churning networks with many seeds, and compares their main figures with the aims.

Exits 1 if a check fails with any seed. A figure that misses its aim is marked, and does not change the exit code.
"""

import argparse
import json
import pathlib
import subprocess
import sys
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
FOLDER = pathlib.Path("scenarios/networks")
# thin-catch-up.toml transfers 20 MB at 1 Mbit/s.
CATCH_UP_MS = 20_000_000 * 8 / 1_000


def report(patina: str, engine: str, name: str, *options: str) -> dict[str, Any]:
    """The report of one run, whether or not its checks pass."""
    command = [patina, engine, "run", f"scenarios/{name}.toml", "--json", *options]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    if not done.stdout:
        sys.exit(f"{' '.join(command)} exits {done.returncode}: {done.stderr}")
    value: dict[str, Any] = json.loads(done.stdout)
    return value


def reports(patina: str, name: str, seeds: int, *options: str) -> list[dict[str, Any]]:
    return [report(patina, "sim", name, "--seed", str(seed), *options) for seed in range(1, seeds + 1)]


def passes(patina: str, file: pathlib.Path, seeds: int) -> bool:
    command = [patina, "sim", "swarm", str(file), "--from", "1", "--seeds", str(seeds), "--keep-going"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    print(f"{'FAILED' if done.returncode else 'ok':7}{file}, {seeds} seeds", flush=True)
    if done.returncode:
        print(done.stdout + done.stderr, flush=True)
    return done.returncode == 0


def show(figure: str, measured: str, aim: str, *, is_met: bool) -> None:
    print(f"| {figure} | {measured}{'' if is_met else ' (missed)'} | {aim} |", flush=True)


def show_catch_up(patina: str, seeds: int) -> None:
    runs = [each["metrics"] for each in reports(patina, "networks/thin-catch-up", seeds)]
    worst = max(float("inf") if each["catch_up.unfinished"] else each["catch_up.max_ms"] / CATCH_UP_MS for each in runs)
    show("Catch-up over 1 Mbit/s, as a multiple of bytes / bandwidth", f"{worst:.2f}", "1.5", is_met=worst <= 1.5)


def show_slow_peer(patina: str, seeds: int) -> None:
    def p99(*options: str) -> float:
        # Only the check has the latency between the two healthy nodes. Its detail begins with the value.
        checks = [each["checks"][0] for each in reports(patina, "networks/beside-a-slow-peer", seeds, *options)]
        return max(float(check["detail"].split()[0]) for check in checks)

    slow, undisturbed = p99(), p99("--set", "node.where.0.network.uplink=10Gbit/s")
    show("p99 between healthy nodes beside a slow peer", f"{slow:.1f} ms", f"2 x {undisturbed:.1f} ms", is_met=slow <= 2 * undisturbed)


def show_realistic(patina: str, seeds: int) -> None:
    worst = max(each["metrics"]["coverage.p99_ms"] for each in reports(patina, "scale/realistic-propagation", seeds))
    show("p99 to the last node under loss, crashes and load", f"{worst:.0f} ms", "200 ms", is_met=worst <= 200)


def show_accuracy(patina: str) -> None:
    runs = (report(patina, engine, "networks/shared-uplink") for engine in ("sim", "live"))
    simulated, live = (each["metrics"]["propagation.max_ms"] / 1_000 for each in runs)
    measured = f"{simulated:.1f} s against {live:.1f} s"
    is_met = abs(simulated - live) < live / 4
    show("20 MB from 40 Mbit/s to three peers, simulated against live (one run)", measured, "within 25%", is_met=is_met)


def live_passes(patina: str) -> bool:
    # The link's delay is seconds here, so the relay's timing cannot decide the result.
    value = report(patina, "live", "networks/thin-catch-up", "--delay-error", "1000")
    print(f"{'ok' if value['valid'] else 'FAILED':7}thin-catch-up on real agents")
    for check in value["checks"]:
        print(f"       {check['name']}: {check['detail']}")
    return bool(value["valid"])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--patina", required=True, help="the executable")
    parser.add_argument("--seeds", type=int, default=20, help="seeds per scenario (default: 20)")
    parser.add_argument("--swarm-seeds", type=int, default=1_000, help="seeds per swarm (default: 1000)")
    parser.add_argument("--figure-seeds", type=int, default=10, help="each figure is the worst of this many seeds (default: 10)")
    parser.add_argument("--live", action="store_true", help="also run two scenarios on real agents, which takes six minutes")
    arguments = parser.parse_args()
    if min(arguments.seeds, arguments.swarm_seeds, arguments.figure_seeds) < 1:
        parser.error("the number of seeds must be at least 1")
    patina = str(pathlib.Path(arguments.patina).resolve())
    results = [
        passes(patina, FOLDER / path.name, arguments.swarm_seeds if "\n[swarm]" in path.read_text() else arguments.seeds)
        for path in sorted((ROOT / FOLDER).glob("*.toml"))
    ]
    if arguments.live:
        results.append(live_passes(patina))
    print(f"\n| Worst of {arguments.figure_seeds} seeds | Measured | Aim |\n|---|---:|---:|")
    for figure in (show_catch_up, show_slow_peer, show_realistic):
        figure(patina, arguments.figure_seeds)
    if arguments.live:
        show_accuracy(patina)
    print(f"\n{results.count(True)} passed, {results.count(False)} failed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
