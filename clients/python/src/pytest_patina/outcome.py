"""What a simulation has shown."""

from dataclasses import dataclass, field
from pathlib import Path
from typing import Any


@dataclass(frozen=True)
class Failure:
    seed: int
    checks: dict[str, str]
    """What each check that objects says, by its name."""


@dataclass(frozen=True)
class Outcome:
    runs: int
    """How many seeds have run: the first failure ends a swarm."""
    failure: Failure | None
    report: Path | None
    """`report.html` of the failing seed, else of the first; None when that run ends its process, or never ends."""
    metrics: dict[str, float] = field(repr=False)
    """Of that run: docs/reference/simulation-metrics.md."""
    swarm: dict[str, Any] = field(repr=False)
    """What `patina sim swarm --json` has printed."""


class SimulationFailed(AssertionError):
    """A scenario does not do what its test expects. One that cannot be run is no such failure."""

    outcome: Outcome
