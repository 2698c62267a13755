"""Whether agents tell the truth of themselves while things go wrong: they name what is wrong, and nothing else."""

import contextlib
import http.client
import threading
import time

from harness import Failure, check, wait_until

# What an agent may name, by a part of the sentence, and which misfortune explains it.
DISK, FULL, COPY, ALONE = "MiB left", "cannot be written", "was copied", "no other member answers"
LACKING = "dropped here and made again"
# Agents are killed all the time.
DOWN = "is down since"
# An agent that has just started has not met the others yet.
SECONDS_TO_MEET = 10


class HealthWatch(threading.Thread):
    """Reads the status of each agent once a second, and remembers what it must not say."""

    def __init__(self):
        super().__init__(daemon=True)
        self.agents, self.explained, self.started = [], {}, {}
        self.looks, self.false_alarms, self.is_over = 0, [], False

    def explain(self, agent, sentence):
        """From now on the agent may name this."""
        self.explained.setdefault(agent.name, set()).add(sentence)

    def check_ends(self, agent, sentence, seconds):
        """The cause is gone, and so is what the agent named."""

        def is_silent():
            return not any(sentence in problem for problem in agent.client(timeout=5).request("GET", "/v1/status").json["problems"])

        wait_until(is_silent, seconds, f'{agent.name} no longer says "{sentence}"')
        self.explained[agent.name].discard(sentence)

    def run(self):
        while not self.is_over:
            for agent in list(self.agents):
                # An agent that is down says nothing, and one that has just come back is not asked for its past.
                with contextlib.suppress(OSError, Failure, http.client.HTTPException):
                    self.look(agent)
            time.sleep(1)

    def look(self, agent):
        process = agent.process
        status = agent.client(timeout=5).request("GET", "/v1/status").json
        began = self.started.setdefault(process.pid, time.monotonic())
        self.looks += 1
        explained = {DOWN, *self.explained.get(agent.name, ())}
        if time.monotonic() - began < SECONDS_TO_MEET:
            explained.add(ALONE)
        for problem in status["problems"]:
            if not any(part in problem for part in explained):
                self.false_alarms.append(f"{agent.name}: {problem}")
        if status["audit"]["mended"] or (status["audit"]["open"] and LACKING not in explained):
            self.false_alarms.append(f"{agent.name}: rows differ: {status['audit']}")

    def wait_until_well(self, seconds):
        """Each agent has everything that it knows of, at some moment: writes go on, so that there is always something on its way."""
        check(not self.false_alarms, f"agents named what was not so: {self.false_alarms[:5]}")
        for agent in self.agents:
            last = {}

            def is_well(agent=agent, last=last):
                with contextlib.suppress(OSError, http.client.HTTPException):
                    last.update(agent.client(timeout=5).request("GET", "/v1/status").json)
                    return last["caught_up"] and (last["gaps"], last["unapplied"]) == (0, 0)
                return False

            try:
                wait_until(is_well, seconds, f"{agent.name} has caught up")
            except Failure as failure:
                raise Failure(f"{failure}; it says {last}") from failure

    def check_names(self, agent, sentence, seconds):
        """The agent names what is wrong with it."""
        self.explain(agent, sentence)

        def names():
            return any(sentence in problem for problem in agent.client(timeout=5).request("GET", "/v1/status").json["problems"])

        wait_until(names, seconds, f'{agent.name} says "{sentence}"')
