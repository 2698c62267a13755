"""The directory and the processes of one test."""

import contextlib
import os
import pathlib
import random
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterable, Sequence
from functools import partial
from typing import Any

from .agent import START_SECONDS, Agent, Authority, members_alive
from .checks import wait_until


class Workspace:
    """A directory for one test, and everything that the test started."""

    def __init__(self, patina: str | pathlib.Path, debug_patina: str | pathlib.Path | None = None, keep: bool = False) -> None:
        self.patina = pathlib.Path(patina).resolve()
        self.debug_patina = pathlib.Path(debug_patina).resolve() if debug_patina else None
        self.root = pathlib.Path(__file__).resolve().parents[3]
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="patina-e2e-"))
        self.keep = keep
        self.agents: list[Agent] = []
        self.processes: list[subprocess.Popen[Any]] = []
        self.random = random.Random(2026)

    def cluster(self, count: int, authority: Authority | None = None, **options: Any) -> list[Agent]:
        """Starts agents that all know the first one, and waits until each sees all the others."""
        agents: list[Agent] = []
        for number in range(count):
            agents.append(Agent(self, f"node-{number + 1}", agents[:1], authority, **options).start())
        self.wait_for_members(agents)
        return agents

    def wait_for_members(self, agents: Sequence[Agent], seconds: float = START_SECONDS) -> None:
        def sees_all(agent: Agent) -> bool:
            return members_alive(agent) >= len(agents)

        for agent in agents:
            wait_until(partial(sees_all, agent), seconds, f"{agent.name} sees {len(agents)} members\n{agent.log_end()}", pause=0.1)

    def authority(self, name: str = "authority") -> Authority:
        return Authority(self.patina, self.directory / name)

    def spawn(self, arguments: Iterable[object], **options: Any) -> subprocess.Popen[Any]:
        """A child process that the end of the test kills, with everything that it started."""
        process = subprocess.Popen(
            [str(argument) for argument in arguments], stdin=subprocess.DEVNULL, start_new_session=True, **options)
        self.processes.append(process)
        return process

    def close(self) -> None:
        for process in [agent.process for agent in self.agents if agent.process] + self.processes:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(process.pid, signal.SIGKILL)
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(10)
        if self.keep:
            print(f"    kept: {self.directory}")
        else:
            shutil.rmtree(self.directory, ignore_errors=True)
