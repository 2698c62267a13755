#!/usr/bin/env python3
"""Runs the end-to-end tests against a patina executable: python3 scripts/e2e/run.py --patina PATH [NAME ...]

Every test is a function `test_...` of a module beside this file. It gets a Workspace, has a bound in seconds, and leaves nothing
behind. With `--jobs 2` two run at a time, but for those whose tests take times. Simulations go on beside them all, with the lowest
priority, and nothing beside live scenarios. The last line is `N passed, N failed`; the exit code is 1 when one failed.
"""

import argparse
import functools
import importlib
import inspect
import multiprocessing
import os
import pathlib
import re
import signal
import sys
import time
import traceback

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent))

from harness import Failure, Workspace  # noqa: E402

# Every file beside this one that defines a test. Files without tests are helpers, and may need packages that this Python lacks.
MODULES = [
    importlib.import_module(path.stem)
    for path in sorted(pathlib.Path(__file__).resolve().parent.glob("*.py"))
    if re.search(r"^def test_", path.read_text(), re.MULTILINE)
]
# Their tests run one after the other.
TIMED = {"convergence", "subscriptions", "misfortunes", "health", "exhaustion"}
# Keep every core busy for minutes, and never wait.
CALCULATING = {"simulation", "budget"}
# They measure how busy the machine is.
ALONE = {"live"}
SECONDS = 120


class OutOfTime(Exception):
    pass


def tests():
    for module in MODULES:
        for name, function in inspect.getmembers(module, inspect.isfunction):
            if name.startswith("test_") and function.__module__ == module.__name__:
                yield f"{module.__name__}.{name.removeprefix('test_')}", function


def run_one(name, function, arguments):
    """Runs one test and returns what went wrong, or None."""
    bound = getattr(function, "seconds", SECONDS)

    def ring(*_):
        raise OutOfTime(f"the test took longer than its {bound} s")

    workspace = Workspace(arguments.patina, arguments.debug_patina, arguments.keep)
    previous = signal.signal(signal.SIGALRM, ring)
    signal.alarm(bound)
    try:
        function(workspace)
        return None
    except Failure as failure:
        return str(failure)
    except Exception:  # a test must not stop the others, whatever it runs into
        ended = [agent for agent in workspace.agents if agent.process and agent.process.poll() is not None]
        return traceback.format_exc() + "".join(f"exit code {agent.process.returncode} {agent.log_end(600)}" for agent in ended)
    finally:
        signal.alarm(0)
        signal.signal(signal.SIGALRM, previous)
        workspace.close()


def timed(arguments, name):
    """Runs the test of a name: its name, what went wrong, and how long it took."""
    began = time.monotonic()
    problem = run_one(name, dict(tests())[name], arguments)
    return name, problem, time.monotonic() - began


def results(arguments, names):
    """Runs the tests, those that can in pairs, and yields what `timed` returns, each as soon as it is there."""
    run = functools.partial(timed, arguments)
    if arguments.jobs > 1:
        def of(modules):
            return [name for name in names if name.split(".")[0] in modules]

        fork, apart = multiprocessing.get_context("fork"), of(TIMED | CALCULATING | ALONE)
        with fork.Pool(1, os.nice, (19,)) as background:
            calculated = background.imap(run, of(CALCULATING))
            with fork.Pool(arguments.jobs) as pool:
                yield from pool.imap_unordered(run, [name for name in names if name not in apart])
            yield from map(run, of(TIMED))
            yield from calculated
        names = of(ALONE)
    yield from map(run, names)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--patina", default=".build/release/patina", help="the executable under test")
    parser.add_argument("--debug-patina", help="a debug build, to compare the trace hashes of both")
    parser.add_argument("--jobs", type=int, default=1, help="how many tests may run at a time")
    parser.add_argument("--keep", action="store_true", help="keep the directories of the tests")
    parser.add_argument("--list", action="store_true", help="print the names of the tests and stop")
    parser.add_argument("names", nargs="*", help="run only tests whose names contain one of these")
    arguments = parser.parse_args()

    chosen = [(name, function) for name, function in tests() if not arguments.names or any(part in name for part in arguments.names)]
    if not arguments.names and not arguments.list:
        chosen = [(name, function) for name, function in chosen if not getattr(function, "only_by_name", False)]
    if arguments.list:
        for name, function in chosen:
            print(f"{name:45} {inspect.getdoc(function).splitlines()[0]}")
        return 0
    if not pathlib.Path(arguments.patina).exists():
        print(f"there is no executable {arguments.patina}: run `make release` first", file=sys.stderr)
        print("0 passed, 1 failed")
        return 1

    passed = failed = 0
    for name, problem, took in results(arguments, [name for name, _ in chosen]):
        if problem is None:
            passed += 1
            print(f"ok      {name} ({took:.1f} s)", flush=True)
        else:
            failed += 1
            indented = "\n".join("    " + line for line in problem.rstrip().splitlines())
            print(f"FAILED  {name} ({took:.1f} s)\n{indented}", flush=True)
    if not chosen:
        print("no test has such a name", file=sys.stderr)
        failed = 1
    print(f"{passed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
