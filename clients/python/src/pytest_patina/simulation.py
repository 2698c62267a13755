"""Runs a scenario's seeds, compares the result with the test's expectation, and suggests the next commands."""

import contextlib
import json
import os
import shlex
import shutil
import warnings
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from . import running
from .outcome import Failure, Outcome, SimulationFailed
from .progress import Progress

WRITTEN = ("report.html", "report.json", "metrics.json", "trace.json", "trace.digests", "scenario.toml", "swarm.json")
WRITTEN_BY_WHY = ("why.html", "why.json")
"""Files that an earlier run may have left, which must not be mistaken for this run's."""
WITHOUT_REPORT = {"the run ends", "the process survives"}
"""A seed that fails these checks would crash or hang again instead of writing a report."""
BROKEN_RULE = "rules run"
"""The check that fails if a rule's query has an SQL error, which is never the failure that a test expects."""


@dataclass(frozen=True)
class Simulation:
    item: pytest.Item
    executable: str
    file: Path
    overrides: list[str]
    first: int | None
    count: int | None
    jobs: int | None
    fails: bool | str
    folder: Path

    def run(self) -> Outcome:
        __tracebackhide__ = True
        for name in WRITTEN + WRITTEN_BY_WHY:
            (self.folder / name).unlink(missing_ok=True)
        swarm, said = self._swarm()
        if self.fails and swarm["failures"] and not any(map(self._is_expected, _failures(swarm))):
            # Which failure stops a swarm depends on timing, and the verdict must not.
            swarm, said = self._swarm("--keep-going")
        (self.folder / "swarm.json").write_text(json.dumps(swarm, indent=2) + "\n", encoding="utf-8")
        failures = _failures(swarm)
        failure = next(filter(self._is_expected, failures), failures[0] if failures else None)
        seed = failure.seed if failure else swarm["from"]
        run: dict[str, Any] = {}
        if not failure or WITHOUT_REPORT.isdisjoint(failure.checks):
            arguments = [str(self.file), "--seed", str(seed), "--swarm", *self._sets(), "--out", str(self.folder)]
            run = self._ask("run", arguments)[0]
        outcome = Outcome(swarm["runs"], failure, self.folder / "report.html" if run else None, run.get("metrics", {}), swarm)
        if outcome.report:
            self.item.user_properties.append(("patina_report", str(outcome.report)))
        if failure:
            self.item.user_properties.append(("patina_seed", failure.seed))
        if lines := self._complaint(outcome, run, said):
            error = SimulationFailed("\n".join(lines + ([f"report:  {self._short(outcome.report)}"] if outcome.report else [])))
            error.outcome = outcome
            raise error
        if not failure:
            for line in _unjudged(swarm):
                warnings.warn(f"{self.file.name} passes, but {line}", stacklevel=3)
        return outcome

    def _swarm(self, *more: str) -> tuple[dict[str, Any], str]:
        __tracebackhide__ = True
        arguments = [str(self.file), *self._sets(), *more]
        for option, value in (("--from", self.first), ("--seeds", self.count), ("--jobs", self.jobs)):
            arguments += [] if value is None else [option, str(value)]
        return self._ask("swarm", arguments)

    def _ask(self, verb: str, arguments: list[str]) -> tuple[dict[str, Any], str]:
        __tracebackhide__ = True
        with contextlib.closing(Progress(self.item, self.file.name)) as progress:
            answer = running.run([self.executable, "sim", verb, *arguments, "--json"], self._here, progress.show)
        if answer.document is None:
            pytest.fail(f"{answer.said}\n(`{self.executable} sim {verb}` has ended with {answer.code})".lstrip(), pytrace=False)
        return answer.document, answer.said

    def _is_expected(self, failure: Failure) -> bool:
        if isinstance(self.fails, str):
            return any(self.fails in name for name in failure.checks)
        return self.fails and WITHOUT_REPORT.isdisjoint(failure.checks) and set(failure.checks) != {BROKEN_RULE}

    def _complaint(self, outcome: Outcome, run: dict[str, Any], said: str) -> list[str]:
        name, failure, swarm = self.file.name, outcome.failure, outcome.swarm
        expected = f"fail {self.fails!r}" if isinstance(self.fails, str) else "fail a check"
        if failure and self._is_expected(failure):
            return []
        if failure:
            lines = [f"{name} fails with seed {failure.seed}: {', '.join(failure.checks)}"]
            lines += [f"  {check}: {detail}" for check, detail in failure.checks.items()]
            lines += [f"It was expected to {expected}, and no seed does."] if self.fails else []
            return lines + ([] if outcome.report else said.splitlines()) + self._commands(failure.seed, outcome)
        if not run["checks"] or swarm.get("runs_unjudged") == outcome.runs:
            return [f"{name} has no verdict with any seed", *(f"  {line}" for line in _unjudged(swarm))]
        if swarm.get("verdict") == "none":
            faults = " or ".join(each["fault"] for each in swarm["verdicts_by_fault"] if not each["seeds"])
            return [f"{name} has no verdict with any seed in which {faults} has an effect", *(f"  {line}" for line in _unjudged(swarm))]
        if self.fails:
            return [f"{name} was expected to {expected}, but passes with all {outcome.runs} seeds from {swarm['from']}"]
        # A single replayed seed need not cover what a whole swarm must.
        if not swarm["covered"] and self.item.config.getoption("patina_seed") is None:
            missed = ", ".join(each["check"] for each in swarm["coverage"] if not each["seeds"])
            return [f"{name} requires this to happen, but it happens in none of {outcome.runs} seeds: {missed}"]
        return []

    def _commands(self, seed: int, outcome: Outcome) -> list[str]:
        """Returns commands for a shell in the directory where pytest was started."""
        on_path = shutil.which("patina")
        program = "patina" if on_path and os.path.samefile(on_path, self.executable) else self.executable
        source = [self._short(self.file), "--seed", str(seed), "--swarm", *self._sets()]
        commands = {"replay: ": ["run", *source], "shrink: ": ["shrink", *source, "--out", self._short(self.folder / "small.toml")]}
        if outcome.report:
            commands["explain:"] = ["why", *source, "--out", self._short(self.folder)]
        return [f"{purpose} {shlex.join([program, 'sim', *words])}" for purpose, words in commands.items()]

    def _sets(self) -> list[str]:
        return [word for override in self.overrides for word in ("--set", override)]

    @property
    def _here(self) -> Path:
        return self.item.config.invocation_params.dir

    def _short(self, path: Path) -> str:
        return str(path.relative_to(self._here) if path.is_relative_to(self._here) else path)


def _failures(swarm: dict[str, Any]) -> list[Failure]:
    return [Failure(each["seed"], {check["name"]: check["detail"] for check in each["checks"]}) for each in swarm["failures"]]


def _unjudged(swarm: dict[str, Any]) -> list[str]:
    """The checks that some seeds did not evaluate, if that cost them their verdict or concerns at least half of them."""
    return [
        f"{each['seeds']} of {swarm['runs']} seeds did not evaluate {each['check']}; seed {each['seed']}: {each['detail']}"
        for each in swarm.get("unjudged", [])
        if swarm.get("runs_unjudged") or 2 * each["seeds"] >= swarm["runs"]
    ]
