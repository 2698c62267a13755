"""Whether agents tell the truth of themselves while things go wrong: they name what is wrong at that moment, and nothing else."""

import contextlib
import dataclasses
import http.client
import math
import re
import threading
import time
from collections.abc import Iterator
from typing import Any, NamedTuple

from harness import Agent, Client, Failure, check, free_ports, wait_until


class Sign(NamedTuple):
    """What an agent may name: the kind of the trouble, and a part of its sentence."""

    kind: str
    words: str


DISK, FILLING, FULL = Sign("disk", "MiB left"), Sign("disk", "is filling up"), Sign("disk", "cannot be written")
COPY, BEHIND = Sign("other", "was cloned"), Sign("behind", "replication lag on this host")
LACKING = Sign("differing_rows", "dropped and recreated on this node")
# An agent that has just started has not met the others yet. That is among its problems, and is no trouble.
ALONE, SECONDS_TO_MEET = "no other member responds", 10
# Seconds for which a trouble may outlast its cause: news spreads, and a trouble ends only when two looks have not found it.
GRACE = 20


def down(port: int) -> Sign:
    return Sign("cut_off", f"does not respond at 127.0.0.1:{port};")


@dataclasses.dataclass
class Cause:
    sign: Sign
    # Who may name it; None: everybody.
    agent: Agent | None
    until: float = math.inf


class HealthWatch(threading.Thread):
    """Reads problems, metrics and log of each agent once a second, and remembers what they must not say."""

    def __init__(self) -> None:
        super().__init__(daemon=True)
        self.agents: list[Agent] = []
        self.causes: list[Cause] = []
        self.metrics_ports: dict[str, int] = {}
        self.started: dict[int, float] = {}
        # Bytes of each agent's log that were judged.
        self.read: dict[str, int] = {}
        self.false_alarms: list[str] = []
        # How many troubles of each kind have begun.
        self.begun: dict[str, int] = {}
        self.looks, self.is_over = 0, False

    def lines_for(self, name: str) -> str:
        """The end of an agent's configuration."""
        (self.metrics_ports[name],) = free_ports(1)
        return f'\n[telemetry.prometheus]\nbind_addr = "127.0.0.1:{self.metrics_ports[name]}"'

    def explain(self, agent: Agent | None, sign: Sign) -> Cause:
        """From now on the agent may name this."""
        self.causes.append(cause := Cause(sign, agent))
        return cause

    @contextlib.contextmanager
    def causing(self, agent: Agent | None, *signs: Sign) -> Iterator[None]:
        """The agent may name these meanwhile, and for the grace."""
        causes = [self.explain(agent, sign) for sign in signs]
        yield
        for cause in causes:
            cause.until = time.monotonic() + GRACE

    def run(self) -> None:
        while not self.is_over:
            for agent in list(self.agents):
                # An agent that is down says nothing.
                with contextlib.suppress(OSError, Failure, http.client.HTTPException):
                    self.look(agent)
            time.sleep(1)

    def look(self, agent: Agent) -> None:
        process, asked = agent.process, time.monotonic()
        # The log has those too that begin and end between two looks.
        with agent.log.open("rb") as log:
            log.seek(self.read.get(agent.name, 0))
            lines = log.read().rpartition(b"\n")[0]
        self.read[agent.name] = self.read.get(agent.name, 0) + len(lines)
        logged = re.findall(r": health problem: (.*) kind=(\w+)", lines.decode(errors="replace"))
        for text, kind in logged:
            self.begun[kind] = self.begun.get(kind, 0) + 1
            if not any(sign.kind == kind and sign.words in text for sign in self.signs(agent, asked)):
                self.false_alarms.append(f"{agent.name} logs: {text}")
        status = self.status(agent)
        with contextlib.closing(Client(self.metrics_ports[agent.name], timeout=5)) as client:
            counts = re.findall(r'(?m)^patina_trouble\{kind="(\w+)"\} (\S+)', client.request("GET", "/metrics").text)
        signs = self.signs(agent, asked)
        self.looks += bool(counts)
        is_new = asked - self.started.setdefault(process.pid, asked) < SECONDS_TO_MEET
        for problem in status["problems"]:
            if not any(sign.words in problem for sign in signs) and not (is_new and ALONE in problem):
                self.false_alarms.append(f"{agent.name}: {problem}")
        # What the alert rules ask.
        for kind, count in counts:
            if float(count) > 0 and kind not in [sign.kind for sign in signs]:
                self.false_alarms.append(f"{agent.name}: patina_trouble of the kind {kind} is {count}")
        if status["audit"]["mended"] or (status["audit"]["open"] and LACKING not in signs):
            self.false_alarms.append(f"{agent.name}: rows differ: {status['audit']}")

    def signs(self, agent: Agent, moment: float) -> list[Sign]:
        """What has had a cause at the agent since a moment."""
        return [cause.sign for cause in list(self.causes) if cause.agent in (None, agent) and cause.until >= moment]

    def status(self, agent: Agent) -> dict[str, Any]:
        with contextlib.closing(agent.client(timeout=5)) as client:
            return client.request("GET", "/v1/status").json

    def names(self, agent: Agent, sign: Sign) -> bool:
        return any(sign.words in problem for problem in self.status(agent)["problems"])

    def check_names(self, agent: Agent, sign: Sign, seconds: float) -> None:
        """The agent names what is wrong with it."""
        wait_until(lambda: self.names(agent, sign), seconds, f'{agent.name} says "{sign.words}"')
        # Otherwise a reworded log message would turn off the check of the logs without notice.
        wait_until(lambda: sign.kind in self.begun, seconds, f"a health problem of the kind {sign.kind} is found in a log")

    def check_ends(self, agent: Agent, sign: Sign, seconds: float) -> None:
        """The cause is gone, and so is what the agent named."""
        wait_until(lambda: not self.names(agent, sign), seconds, f'{agent.name} no longer says "{sign.words}"')

    def wait_until_well(self, seconds: float) -> None:
        """Each agent has everything that it knows of, at some moment: writes go on, so that there is always something on its way."""
        check(not self.false_alarms, f"agents named what was not so: {self.false_alarms[:5]}")
        for agent in self.agents:
            last: dict[str, Any] = {}

            def is_well(agent: Agent = agent, last: dict[str, Any] = last) -> bool:
                with contextlib.suppress(OSError, http.client.HTTPException):
                    last.update(self.status(agent))
                    return last["caught_up"] and (last["gaps"], last["unapplied"]) == (0, 0)
                return False

            try:
                wait_until(is_well, seconds, f"{agent.name} has caught up")
            except Failure as failure:
                raise Failure(f"{failure}; it says {last}") from failure
