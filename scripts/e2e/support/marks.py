"""Decorators that tell run.py when and how to run a test. A module's list `MARKS = [nightly, timed]` applies to all of its tests."""

from collections.abc import Callable
from typing import TypeVar

Test = TypeVar("Test", bound=Callable[..., object])


def _marked(test: Test, name: str, value: object = True) -> Test:
    setattr(test, name, value)
    return test


def nightly(test: Test) -> Test:
    """`make test` leaves the test to `make test-nightly`, because it is slow or needs a large outside program."""
    return _marked(test, "nightly")


def only_by_name(test: Test) -> Test:
    """The test runs only when it is named, because it needs the preparation of its own make target or nightly part."""
    return _marked(test, "only_by_name")


def timed(test: Test) -> Test:
    """The result depends on timing, so no other test runs at the same time."""
    return _marked(test, "timed")


def cpu_bound(test: Test) -> Test:
    """The test computes on every core and never waits. It runs at a low priority, in the time that other tests leave idle."""
    return _marked(test, "cpu_bound")


def needs_root(test: Test) -> Test:
    """The test is skipped for other users."""
    return _marked(test, "needs_root")


def time_limit(seconds: int) -> Callable[[Test], Test]:
    """Replaces the default time limit. Tests with higher limits start first."""
    return lambda test: _marked(test, "seconds", seconds)
