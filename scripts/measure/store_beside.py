#!/usr/bin/env python3
"""Today's benchmark of the store, with today's store and with that of an earlier commit, in turn: both as shares of plain SQLite."""

import argparse
import json
import pathlib
import runpy
import statistics
import subprocess
import tempfile

from common import machine, print_fragment

ROOT = pathlib.Path(__file__).resolve().parents[2]


def link(previous: str, program: pathlib.Path) -> None:
    """Compiles today's benchmark against the release objects of a commit, or of a tree that has them already."""
    tree = pathlib.Path(previous)
    if not tree.is_dir():
        tree = runpy.run_path(str(ROOT / "scripts/upgrade/run.py"))["build"](previous).parents[2]
    release = tree / ".build/release"
    maps = [tree / "Sources/CSQLite/module.modulemap", ROOT / "Tests/Budget/CCallgrind/module.modulemap"]
    subprocess.run(
        ["swiftc", "-O", "-wmo", "-parse-as-library", "-module-name", "StoreBenchmark", "-swift-version", "6", "-static-stdlib",
         "-I", release / "Modules", *(word for path in maps for word in ("-Xcc", f"-fmodule-map-file={path}")),
         *sorted((ROOT / "Benchmarks/Sources/StoreBenchmark").glob("*.swift")),
         *(path for module in ("Core", "Protocol", "JSON", "SQLite", "Schema", "Store")
           for path in sorted((release / f"Patina{module}.build").glob("*.o"))),
         "-lsqlite3", "-lm", "-o", program], check=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--previous", required=True, help="a commit, a tree with its release build, or a benchmark that is linked with one")
    parser.add_argument("--benchmark", default="Benchmarks/.build/release/StoreBenchmark", help="the one of this build")
    parser.add_argument("--only", default="write8,merge8", help="groups of measurements (default: write8,merge8)")
    parser.add_argument("--rows", default="50000", help="rows of a round (default: 50000)")
    parser.add_argument("--rounds", type=int, default=5, help="how often each is measured (default: 5)")
    arguments = parser.parse_args()
    shares: dict[str, tuple[list[float], list[float]]] = {}
    with tempfile.TemporaryDirectory() as directory:
        former = pathlib.Path(arguments.previous)
        if not former.is_file():
            former = pathlib.Path(directory) / "StoreBenchmark"
            link(arguments.previous, former)
        programs = [pathlib.Path(arguments.benchmark).resolve(), former.resolve()]
        for number in range(arguments.rounds):
            # Who comes first changes from round to round.
            for build in (0, 1) if number % 2 else (1, 0):
                command = [programs[build], "--only", arguments.only, "--rows", arguments.rows, "--rounds", "1", "--directory", directory]
                for line in map(json.loads, subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.splitlines()):
                    # Versions that are known already take no time that could be compared.
                    if line["ratio_to_plain"] is not None and not line["name"].startswith("merge-duplicate"):
                        shares.setdefault(line["name"], ([], []))[build].append(line["ratio_to_plain"])
    print_fragment(
        f"Beside {arguments.previous}", f"Shares of plain SQLite's rate, medians of {arguments.rounds} rounds, on {machine()}.",
        ["name", "today", arguments.previous],
        [[f"`{name}`", *(f"{statistics.median(values):.2f}" for values in pair)] for name, pair in shares.items()])


if __name__ == "__main__":
    main()
