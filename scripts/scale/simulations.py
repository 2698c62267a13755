"""Runs of the simulator: what each cost, kept on disk so that none is done twice, and several at a time as far as memory allows."""

import concurrent.futures
import dataclasses
import hashlib
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile
import threading
import time
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]


@dataclasses.dataclass(frozen=True)
class Needs:
    """What a run is expected to take at most."""

    gibibytes: float
    minutes: float

    def __str__(self) -> str:
        return f"{self.gibibytes:.3g} GiB, {self.minutes:.3g} minutes"

    def within(self, budget: "Needs") -> bool:
        return self.gibibytes <= budget.gibibytes and self.minutes <= budget.minutes

    @staticmethod
    def guessed(nodes: int) -> "Needs":
        """Under a light load: each node knows each other one."""
        return Needs(0.2 + nodes**2 * 110 / 2**30, 1 + nodes**2 / 1e7)

    @staticmethod
    def of(scenario: str) -> "Needs":
        """What a file says in a line `# needs: 5 GiB, 6 minutes`; without one, what follows from its size."""
        text = (ROOT / scenario).read_text()
        if said := re.search(r"^# needs: ([\d.]+) GiB, ([\d.]+) minutes$", text, re.MULTILINE):
            return Needs(float(said[1]), float(said[2]))
        nodes = re.search(r"^nodes\s*=\s*([\d_]+)", text, re.MULTILINE)
        return Needs.guessed(int(nodes[1]) if nodes else 0)


@dataclasses.dataclass(frozen=True)
class Run:
    scenario: str
    settings: tuple[str, ...]
    needs: Needs
    # Tells runs apart that are the same on purpose.
    repetition: int = 0
    # Its distributions are wanted; collecting them costs time.
    is_recorded: bool = False

    @property
    def arguments(self) -> list[str]:
        return ["sim", "run", self.scenario, *(word for setting in self.settings for word in ("--set", setting))]

    def __str__(self) -> str:
        return shlex.join(["patina", *self.arguments])


@dataclasses.dataclass(frozen=True)
class Result:
    report: dict[str, Any]
    wall_seconds: float
    cpu_seconds: float
    mebibytes: float

    def metric(self, name: str) -> float:
        return float(self.report["metrics"].get(name, 0))

    @property
    def failures(self) -> list[str]:
        return [f"{check['name']} does not hold: {check['detail']}" for check in self.report["checks"] if check["valid"] is False]


class Simulator:
    def __init__(self, patina: pathlib.Path, cache: pathlib.Path, budget: Needs, jobs: int) -> None:
        self.patina, self.cache, self.budget, self.jobs = patina, cache, budget, jobs
        with patina.open("rb") as file:
            self.digest = hashlib.file_digest(file, "sha256").hexdigest()
        # Runs that ended without a report, a sentence each.
        self.broken: dict[Run, str] = {}
        self._room = threading.Condition()
        self._running: list[Run] = []

    def folder(self, run: Run) -> pathlib.Path:
        files = [ROOT / run.scenario, *sorted((ROOT / "topologies").glob("*.toml"))]
        key = json.dumps([self.digest, run.arguments, run.repetition, run.is_recorded, [file.read_text() for file in files]])
        return self.cache / hashlib.sha256(key.encode()).hexdigest()[:24]

    def result(self, run: Run) -> Result | None:
        path = self.folder(run) / "result.json"
        return Result(**json.loads(path.read_text())) if path.exists() else None

    def perform(self, runs: list[Run], whatever_they_need: bool = False) -> None:
        """Does those that are not done yet and are within the budget, the small ones first."""
        due = [run for run in dict.fromkeys(runs) if self.result(run) is None and (whatever_they_need or run.needs.within(self.budget))]
        with concurrent.futures.ThreadPoolExecutor(self.jobs) as pool:
            list(pool.map(self._perform_when_there_is_room, sorted(due, key=lambda run: run.needs.gibibytes)))

    def _perform_when_there_is_room(self, run: Run) -> None:
        def has_room() -> bool:
            return not self._running or sum(each.needs.gibibytes for each in [run, *self._running]) <= self.budget.gibibytes

        with self._room:
            self._room.wait_for(has_room)
            self._running.append(run)
        try:
            self._perform(run)
        finally:
            with self._room:
                self._running.remove(run)
                self._room.notify_all()

    def _perform(self, run: Run) -> None:
        folder = self.folder(run)
        folder.mkdir(parents=True, exist_ok=True)
        command = [str(self.patina), *run.arguments, "--json", *(["--out", str(folder)] if run.is_recorded else [])]
        started = time.monotonic()
        with tempfile.TemporaryFile() as output:
            process = subprocess.Popen(command, cwd=ROOT, stdout=output)
            _, status, usage = os.wait4(process.pid, 0)
            process.returncode = os.waitstatus_to_exitcode(status)
            output.seek(0)
            text = output.read()
        if process.returncode not in (0, 1):
            self.broken[run] = f"ended with exit code {process.returncode}"
            return
        result = Result(json.loads(text), time.monotonic() - started, usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024)
        # Whole or not at all, whenever this is interrupted.
        (folder / "result.new").write_text(json.dumps(dataclasses.asdict(result)))
        (folder / "result.new").replace(folder / "result.json")
        print(f"{result.cpu_seconds:8.1f} CPU s {result.mebibytes:7,.0f} MiB  {run}", file=sys.stderr, flush=True)

    def why_missing(self, run: Run) -> str:
        return self.broken.get(run, f"left out: it needs about {run.needs}")

    def distances(self, first: Run, second: Run) -> dict[str, Any]:
        """What `patina compare` says of two recorded runs."""
        command = [str(self.patina), "compare", str(self.folder(first)), str(self.folder(second)), "--json"]
        return dict(json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout))
