#!/usr/bin/env python3
"""Proves that programs which were written against an earlier commit still compile, and that those of the manual do.

Compares the public declarations of every library with those of the earlier commit, then builds the programs of the manual as a package
of somebody else's, which gets Patina by a git URL, and runs those that need no agent. The last line is `N passed, N failed`.
"""

import argparse
import pathlib
import subprocess
import sys

import interfaces
import outside

ROOT = pathlib.Path(__file__).resolve().parents[2]
WORK = ROOT / ".build" / "api"
ACCEPTED = pathlib.Path(__file__).with_name("accepted.txt")


def unpack(commit: str) -> pathlib.Path:
    """The manifest and the sources of a commit."""
    found = subprocess.run(["git", "rev-parse", "--verify", f"{commit}^{{commit}}"], cwd=ROOT, capture_output=True, text=True, check=False)
    if found.returncode:
        sys.exit(f"make test-api: there is no commit {commit}")
    tree = WORK / found.stdout.strip()[:12]
    tree.mkdir(parents=True, exist_ok=True)
    archive = subprocess.run(["git", "archive", commit, "Package.swift", "Sources"], cwd=ROOT, stdout=subprocess.PIPE, check=True)
    subprocess.run(["tar", "-x", "-C", tree], input=archive.stdout, check=True)
    return tree


def compare(commit: str) -> dict[str, list[str]]:
    """What breaks, by module."""
    tree = unpack(commit)
    earlier, present = interfaces.Package(tree, tree / "modules"), interfaces.Package(ROOT, WORK / "modules")
    accepted = set(ACCEPTED.read_text().splitlines())
    offered = present.offered()
    results = {
        "a type that is taken away is noticed": [] if interfaces.notices_a_break(present.dump(offered[0])) else ["it is not"],
        "all products are there, and pass on what they did": sorted(earlier.names() - present.names()),
    }
    for module in earlier.offered():
        print(f"comparing {module}", flush=True)
        breaks = interfaces.breaks(earlier.dump(module), present.dump(module)) if module in offered else ["it is offered no more"]
        results[f"{module} has all that it had"] = [line for line in breaks if line not in accepted]
    return results


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--previous", required=True, help="the earlier commit")
    parser.add_argument("--only", choices=["declarations", "programs"], help="leave the other part out")
    arguments = parser.parse_args()
    results = {} if arguments.only == "programs" else compare(arguments.previous)
    if arguments.only != "declarations":
        results["the programs of the manual build and run, with the last commit"] = outside.faults(ROOT, WORK / "outside")
    for claim, faults in results.items():
        print("FAILED " if faults else "ok     ", claim, *(f"\n    {fault}" for fault in faults))
    failed = sum(1 for faults in results.values() if faults)
    print(f"{len(results) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
