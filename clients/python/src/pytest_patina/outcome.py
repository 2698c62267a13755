"""The result of a simulation."""

from dataclasses import dataclass, field
from pathlib import Path
from typing import Any


@dataclass(frozen=True)
class Failure:
    seed: int
    checks: dict[str, str]
    """The message of each failed check, by name."""


@dataclass(frozen=True)
class Outcome:
    runs: int
    """How many seeds ran. A swarm stops at the first failure."""
    failure: Failure | None
    report: Path | None
    """`report.html` of the failing seed, else of the first. None if that run crashes or hangs."""
    metrics: dict[str, float] = field(repr=False)
    """The metrics of that run; see docs/reference/simulation-metrics.md."""
    swarm: dict[str, Any] = field(repr=False)
    """The output of `patina sim swarm --json`."""


class SimulationFailed(AssertionError):
    """A scenario did not behave as its test expects. Not raised for a scenario that cannot be run."""

    outcome: Outcome
