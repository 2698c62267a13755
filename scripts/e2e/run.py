#!/usr/bin/env python3
"""Runs the end-to-end tests and the suites of the client libraries against a patina executable.

A test is a function `test_...` in a module beside this file. It gets a Workspace, and runs in its own process under a time limit. Its
marks (support/marks.py) say when it runs. Without names, the tests of `make test` run. A test that is named runs whatever its marks.
The last line is `N passed, N failed, N skipped`, and the exit code is 1 if a test failed.
"""

import argparse
import contextlib
import dataclasses
import importlib
import inspect
import os
import pathlib
import pickle
import re
import signal
import sys
import tempfile
import textwrap
import threading
import time
import traceback
from collections.abc import AsyncGenerator, Callable, Coroutine, Generator, Iterator
from functools import partial
from typing import IO, NoReturn

from support import Failure, NotInstalled, Skipped, Tally, Workspace, check, cores
from support.processes import fork, interrupt_on_stop_signals, signals_blocked, supervise

# For a test that hangs. Several tests share each core.
DEFAULT_SECONDS = 240
# Most tests wait longer than they compute.
JOBS_PER_CORE = 2
# More jobs would not end sooner than the longest test does.
JOBS_MAXIMUM = 32
# Low enough to yield to the tests that wait, and high enough to make progress while those keep every core busy.
CPU_BOUND_NICENESS = 10


@dataclasses.dataclass(frozen=True)
class Test:
    name: str
    function: Callable[[Workspace], object]

    @property
    def too_slow(self) -> str:
        return f"the test took longer than its {self.seconds} s"

    def has(self, mark: str) -> bool:
        return bool(getattr(self.function, mark, False))

    @property
    def seconds(self) -> int:
        return getattr(self.function, "seconds", DEFAULT_SECONDS)


@dataclasses.dataclass(frozen=True)
class Outcome:
    tally: Tally
    # Why the test failed or was skipped.
    reason: str = ""


@dataclasses.dataclass(frozen=True)
class Lane:
    """Tests that run in order, `jobs` at a time."""

    waiting: list[Test]
    jobs: int


@dataclasses.dataclass(frozen=True)
class Job:
    test: Test
    lane: Lane
    began: float
    outcome_file: IO[bytes]


class OutOfTime(BaseException):
    """Not an Exception, which a test's polling loop may catch."""


def find_tests(folder: pathlib.Path, names: list[str]) -> Iterator[Test]:
    """Imports only the modules with a matching test. Other modules may need packages that this Python lacks."""
    sys.path.insert(0, str(folder))
    for path in sorted(folder.glob("*.py")):
        defined = re.findall(r"(?m)^(?:async )?def test_(\w+)", path.read_text())
        for test in defined:
            name = f"{path.stem}.{test}"
            if not names or any(part in name for part in names):
                check(defined.count(test) == 1, f"{name} is defined more than once")
                module = importlib.import_module(path.stem)
                function = getattr(module, f"test_{test}")
                for mark in getattr(module, "MARKS", []):
                    mark(function)
                yield Test(name, function)


def is_selected(test: Test, arguments: argparse.Namespace) -> bool:
    if arguments.nightly:
        return test.has("nightly")
    return bool(arguments.names or arguments.list) or not (test.has("nightly") or test.has("only_by_name"))


def call(test: Test, workspace: Workspace) -> Tally:
    """Calls the test, and raises Failure for what went wrong without an exception in this thread."""
    in_threads: list[str] = []

    def record(error: threading.ExceptHookArgs) -> None:
        # Daemon threads serve and poll, and may lose their connection when the test stops an agent.
        if isinstance(error.exc_value, Failure | AssertionError) or not (error.thread and error.thread.daemon):
            in_threads.append("".join(traceback.format_exception(error.exc_value)))
        else:
            traceback.print_exception(error.exc_value)

    def check_threads_and_agents() -> None:
        # A thread may still fail, or start another one. The test's time limit ends the wait.
        while running := [thread for thread in threading.enumerate() if not thread.daemon and thread is not threading.current_thread()]:
            running[0].join()
        check(not in_threads, f"a thread of the test failed:\n{''.join(in_threads[:1])}")
        for agent in workspace.agents:
            agent.check_no_crash()
            agent.check_no_repaired_result()

    threading.excepthook = record
    try:
        result = test.function(workspace)
    except Skipped:
        check_threads_and_agents()
        raise
    check(not isinstance(result, Generator | AsyncGenerator | Coroutine), "the test did not run: it must not be async or a generator")
    check(result != Tally(), "the suite ran no tests")
    check_threads_and_agents()
    return result if isinstance(result, Tally) else Tally(passed=1)


def run_test(test: Test, workspace: Workspace, is_nightly: bool) -> Outcome:
    def ring(*_: object) -> NoReturn:
        raise OutOfTime(test.too_slow)

    if test.has("needs_root") and os.geteuid() != 0:
        return Outcome(Tally(skipped=1), "needs root")
    if test.has("cpu_bound"):
        os.nice(CPU_BOUND_NICENESS)
    # The simulator checks its invariants after every event, as a debug build does.
    os.environ.setdefault("PATINA_CHECK_INVARIANTS", "1")
    signal.signal(signal.SIGALRM, ring)
    signal.alarm(test.seconds)
    try:
        return Outcome(call(test, workspace))
    except Skipped as reason:
        return Outcome(Tally(failed=1) if is_nightly and isinstance(reason, NotInstalled) else Tally(skipped=1), str(reason))
    except Failure as failure:
        return Outcome(Tally(failed=1), str(failure))
    except (Exception, OutOfTime, SystemExit):
        ended = [agent for agent in workspace.agents if agent.process and agent.process.poll() is not None]
        logs = "".join(f"exit code {agent.started_process.returncode} {agent.log_end(600)}" for agent in ended)
        return Outcome(Tally(failed=1), traceback.format_exc() + logs)
    finally:
        signal.alarm(0)


def run_isolated(test: Test, arguments: argparse.Namespace, outcome_file: IO[bytes]) -> int:
    """Runs a test in a worker process, so that its threads, descriptors and crashes cannot affect other tests. Returns the exit code."""
    def work() -> int:
        interrupt_on_stop_signals()
        pickle.dump(run_test(test, workspace, arguments.nightly), outcome_file)
        outcome_file.flush()
        return 0

    with contextlib.closing(Workspace(arguments.patina, arguments.debug_patina, arguments.keep)) as workspace:
        return supervise(work, test.seconds)


def report(job: Job, status: int, cpu_seconds: float) -> Tally:
    seconds = time.monotonic() - job.began
    with job.outcome_file as file:
        file.seek(0)
        try:
            outcome: Outcome = pickle.load(file)
        except (EOFError, pickle.UnpicklingError):
            cause = f"{job.test.too_slow}, and " if seconds > job.test.seconds else "the test's process "
            outcome = Outcome(Tally(failed=1), f"{cause}ended without a result (exit code {os.waitstatus_to_exitcode(status)})")
    title = f"{job.test.name} ({seconds:.1f} s, {cpu_seconds:.1f} s of CPU)"
    if outcome.tally.failed:
        print(f"FAILED  {title}\n{textwrap.indent(outcome.reason.rstrip(), '    ')}")
    elif outcome.tally.passed:
        print(f"ok      {title}")
    else:
        print(f"skipped {job.test.name}: {outcome.reason}")
    return outcome.tally


def run_lanes(lanes: list[Lane], arguments: argparse.Namespace) -> Iterator[tuple[Test, Tally]]:
    """Runs the lanes side by side."""
    jobs: dict[int, Job] = {}
    try:
        while True:
            for lane in lanes:
                while lane.waiting and sum(job.lane is lane for job in jobs.values()) < lane.jobs:
                    job = Job(lane.waiting.pop(0), lane, time.monotonic(), tempfile.TemporaryFile())
                    with signals_blocked():
                        jobs[fork(partial(run_isolated, job.test, arguments, job.outcome_file))] = job
            if not jobs:
                return
            process, status, usage = os.wait4(-1, 0)
            if ended := jobs.pop(process, None):
                yield ended.test, report(ended, status, usage.ru_utime + usage.ru_stime)
    finally:
        for process in jobs:
            with contextlib.suppress(ProcessLookupError):
                os.kill(process, signal.SIGTERM)
        with contextlib.suppress(ChildProcessError):
            while jobs:
                jobs.pop(os.wait()[0], None)


def run_all(tests: list[Test], arguments: argparse.Namespace) -> Iterator[tuple[Test, Tally]]:
    # Long tests start first, so that none is left to run on its own at the end.
    shared = sorted((test for test in tests if not test.has("timed")), key=lambda test: -test.seconds)
    waiting = Lane([test for test in shared if not test.has("cpu_bound")], arguments.jobs)
    computing = Lane([test for test in shared if test.has("cpu_bound")], 1)
    yield from run_lanes([waiting, computing], arguments)
    yield from run_lanes([Lane([test for test in tests if test.has("timed")], 1)], arguments)


def refuse(reason: str) -> int:
    print(reason, file=sys.stderr)
    print(Tally(failed=1))
    return 1


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--patina", default=".build/release/patina", help="the executable under test")
    parser.add_argument("--debug-patina", help="a debug build, for simulation.debug_build")
    parser.add_argument("--jobs", type=int, default=min(JOBS_PER_CORE * cores(), JOBS_MAXIMUM),
                        help="how many tests run at a time, beside one that is marked cpu_bound (default: two per core)")
    parser.add_argument("--nightly", action="store_true", help="run only tests that are marked as nightly; a missing program fails")
    parser.add_argument("--keep", action="store_true", help="keep the directories of the tests")
    parser.add_argument("--list", action="store_true", help="print the names and marks of the tests, and stop")
    parser.add_argument("--folder", type=pathlib.Path, default=pathlib.Path(__file__).resolve().parent, help="the folder of the tests")
    parser.add_argument("names", nargs="*", help="run only tests whose names contain one of these; each must match a test")
    arguments = parser.parse_args()
    if arguments.jobs < 1:
        parser.error("--jobs must be at least 1")
    interrupt_on_stop_signals()
    # A child process would otherwise repeat or lose what is buffered.
    sys.stdout = open(sys.stdout.fileno(), "w", buffering=1, closefd=False)

    try:
        tests = [test for test in find_tests(arguments.folder, arguments.names) if is_selected(test, arguments)]
    except (Exception, SystemExit):
        return refuse(f"cannot load the tests:\n{traceback.format_exc()}")
    if unmatched := [name for name in arguments.names if not any(name in test.name for test in tests)]:
        return refuse(f"no test matches {', '.join(unmatched)}: --list prints the names")
    if arguments.list:
        for test in tests:
            marks = "".join(f"[{mark}] " for mark in ("nightly", "only_by_name", "timed", "cpu_bound", "needs_root") if test.has(mark))
            summary = (inspect.getdoc(test.function) or "").partition("\n")[0]
            print(f"{test.name:45} {marks}{summary}")
        return 0
    if not tests or not pathlib.Path(arguments.patina).exists():
        return refuse(f"there is no executable {arguments.patina}: run `make release` first" if tests else "no test is selected")

    results = list(run_all(tests, arguments))
    if failed := [test.name for test, tally in results if tally.failed]:
        print(f"failed tests: {' '.join(failed)}")
    print(sum((tally for _, tally in results), Tally()))
    return 1 if failed else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(refuse("the run was interrupted"))
