#!/usr/bin/env python3
"""Looks with libFuzzer for bytes that end, hang or swell whatever reads what strangers write: the targets of Tests/Fuzz.

One target runs per core. Inputs that reach new code are kept in runs/fuzz, and the next run begins with them; those in Tests/Fuzz/Corpus
come with the repository. An input that ends a target is kept too, and the line is printed that plays it again.
"""

import argparse
import concurrent.futures
import os
import pathlib
import re
import subprocess
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from support import cores

ROOT = pathlib.Path(__file__).resolve().parents[2]
FOUND = ROOT / "runs" / "fuzz"
# Files of the repository that are valid input.
SAMPLES = {"scenarios": ["scenarios"], "toml": ["scenarios"]}
DICTIONARIES = {"sql": "schema"}
# So many times fewer inputs for those that take longer: a whole cluster, a database.
SLOWER = {"peers": 200, "rows": 20, "schema": 10, "compressed": 4, "configuration": 4, "scenarios": 4}
# Seconds that one input may take.
PATIENCE = 10
MEMORY = 1_024
# MiB by which a target may grow from a tenth of its inputs to the last. What libFuzzer itself remembers is part of it.
GROWTH = 100


def fuzz(program, name, runs):
    """Runs one target: how many inputs it took, the growth in MiB, and what went wrong."""
    found = FOUND / name
    found.mkdir(parents=True, exist_ok=True)
    folders = [found, ROOT / "Tests" / "Fuzz" / "Corpus" / name, *(ROOT / each for each in SAMPLES.get(name, []))]
    dictionary = ROOT / "Tests" / "Fuzz" / "Dictionaries" / f"{DICTIONARIES.get(name, name)}.txt"
    command = [
        program, f"-runs={runs}", f"-timeout={PATIENCE}", f"-rss_limit_mb={MEMORY}", "-max_len=2048", "-print_final_stats=1",
        f"-artifact_prefix={FOUND}/{name}-", *([f"-dict={dictionary}"] if dictionary.exists() else []),
        *(str(folder) for folder in folders if folder.exists())]
    # Swift's own handler of crashes would keep libFuzzer from writing down the input.
    environment = os.environ | {"FUZZ_TARGET": name, "SWIFT_BACKTRACE": "enable=no"}
    with open(FOUND / f"{name}.log", "w") as log:
        status = subprocess.run(command, check=False, env=environment, stdout=log, stderr=subprocess.STDOUT).returncode
    text = (FOUND / f"{name}.log").read_text(errors="replace")
    memory = [(int(count), int(size)) for count, size in re.findall(r"^#(\d+)\s.*rss: (\d+)Mb", text, re.MULTILINE)]
    inputs = memory[-1][0] if memory else 0
    early = next((size for count, size in memory if count >= runs / 10), 0)
    growth = memory[-1][1] - early if early else 0
    if status:
        reason = next((line for line in text.splitlines() if "Fatal error" in line or "ERROR: libFuzzer" in line), f"exit code {status}")
        kept = re.findall(r"Test unit written to (\S+)", text)
        again = f"; again: FUZZ_TARGET={name} {program} {kept[-1]}" if kept else f"; see {FOUND}/{name}.log"
        return inputs, growth, reason.strip() + again
    return inputs, growth, f"it grew by {growth} MiB" if growth > GROWTH else None


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--program", required=True, help="the executable of Tests/Fuzz")
    parser.add_argument("--runs", type=int, default=1_000_000, help="inputs for each target; slow ones get fewer (1000000)")
    parser.add_argument("names", nargs="*", help="only these targets")
    arguments = parser.parse_args()
    program = str(pathlib.Path(arguments.program).resolve())
    known = subprocess.run([program], capture_output=True, text=True, check=True).stdout.split()
    if strangers := set(arguments.names) - set(known):
        sys.exit(f"no target {', '.join(sorted(strangers))}; there are {', '.join(known)}")

    names = sorted(arguments.names or known, key=lambda name: -SLOWER.get(name, 1))
    total = failed = 0
    with concurrent.futures.ThreadPoolExecutor(cores()) as pool:
        tasks = {pool.submit(fuzz, program, name, max(1, arguments.runs // SLOWER.get(name, 1))): name for name in names}
        for task in concurrent.futures.as_completed(tasks):
            inputs, growth, problem = task.result()
            total += inputs
            failed += problem is not None
            print(f"{'FAILED ' if problem else 'ok     '} {tasks[task]:14} {inputs:>10,} inputs, {growth:+} MiB {problem or ''}", flush=True)
    print(f"{total:,} inputs, {failed} of {len(names)} targets failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
