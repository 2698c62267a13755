"""The outcomes of a test, and the functions that check, wait and run commands."""

import dataclasses
import glob
import os
import re
import shutil
import subprocess
import time
from collections.abc import Callable, Iterable, Mapping
from typing import TypeVar

Value = TypeVar("Value")


class Failure(Exception):
    """A test found that something does not hold."""


class Skipped(Exception):
    """A test cannot run on this machine. The message gives the reason."""


class NotInstalled(Skipped):
    """A test needs what only `make deps-nightly` installs. With --nightly, that is a failure."""


@dataclasses.dataclass(frozen=True)
class Tally:
    """Numbers of tests. A test that runs a whole suite returns the suite's tally."""

    passed: int = 0
    failed: int = 0
    skipped: int = 0

    def __add__(self, other: "Tally") -> "Tally":
        return Tally(self.passed + other.passed, self.failed + other.failed, self.skipped + other.skipped)

    def __str__(self) -> str:
        return f"{self.passed} passed, {self.failed} failed, {self.skipped} skipped"

    @staticmethod
    def of(output: str) -> "Tally":
        """The sum of all lines of the output that are tallies."""
        lines = re.findall(r"(?m)^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$", output)
        return sum((Tally(*(int(number or 0) for number in line)) for line in lines), Tally())


def check(condition: object, message: str) -> None:
    if not condition:
        raise Failure(message)


def check_equal(found: object, expected: object, what: str) -> None:
    check(found == expected, f"{what}: expected {expected!r}, found {found!r}")


def nightly_dependency(*candidates: str) -> str:
    """The path of the first candidate that is installed: a program on the PATH, or the last match of an absolute glob pattern."""
    for candidate in candidates:
        if found := max(glob.glob(candidate), default=None) if os.path.isabs(candidate) else shutil.which(candidate):
            return found
    raise NotInstalled(f"needs {candidates[0]}: run `make deps-nightly`")


def wait_until(condition: Callable[..., Value | None], seconds: float, what: str, pause: float = 0.05) -> Value:
    """Waits until the condition returns a true value, and returns that value."""
    deadline = time.monotonic() + seconds
    while True:
        if value := condition():
            return value
        if time.monotonic() >= deadline:
            raise Failure(f"after {seconds} s, still not so: {what}")
        time.sleep(pause)


def run(
    arguments: Iterable[object], cwd: str | os.PathLike[str] | None = None, timeout: float | None = 60, expect: int | None = 0,
    environment: Mapping[str, str] | None = None,
) -> subprocess.CompletedProcess[str]:
    """Runs a command to its end. `expect` is the exit code that it must have, or None for any."""
    words = [str(argument) for argument in arguments]
    done = subprocess.run(
        words, cwd=cwd, timeout=timeout, stdin=subprocess.DEVNULL, capture_output=True, env={**os.environ, **(environment or {})},
        text=True, errors="replace")
    if expect is not None and done.returncode != expect:
        raise Failure(
            f"`{' '.join(words)}` exited {done.returncode}, not {expect}\nstdout: {done.stdout[-1500:]}\nstderr: {done.stderr[-1500:]}")
    return done
