#!/usr/bin/env python3
"""What tracing costs an agent, when it is off and when it samples one request in a hundred."""

import contextlib
import itertools
import pathlib
import time
from collections.abc import Callable

from common import arguments, machine, print_fragment

# isort: split
from postgres_dialogues import request
from postgres_frames import encode
from postgres_server import Server, session
from support import Workspace, check
from traces import Receiver

SAMPLED = "1 in 100"
REQUESTS_PER_TURN = 25
SELECT = "SELECT payload FROM rows WHERE id = "


class Pair:
    """Two agents, and clients of the first."""

    def __init__(self, workspace: Workspace, patina: str, endpoint: str | None = None) -> None:
        self.agents: list[Server] = []
        for _ in range(2):
            agent = Server(workspace, f"node-{len(workspace.agents)}", *self.agents)
            agent.patina = pathlib.Path(patina).resolve()
            if endpoint:
                agent.configure("telemetry.open-telemetry", f'exporter.endpoint = "{endpoint}"', "sample_ratio = 0.01")
            self.agents.append(agent.start())
        workspace.wait_for_members(self.agents)
        self.http, self.postgres, self.keys = self.agents[0].client(), session(self.agents[0].port)[0], itertools.count(1)
        self.messages = b"".join(encode(request(text)) for text in (f"P : {SELECT}$1", "B :: 1", "E :", "S"))

    def cpu_seconds(self) -> float:
        # The clock that clock_getcpuclockid(3) returns, which is far finer than the ticks in /proc.
        return sum(time.clock_gettime(~agent.started_process.pid << 3 | 2) for agent in self.agents)

    def write(self) -> None:
        self.http.execute(["INSERT INTO rows (id, payload) VALUES (?, 'text')", [next(self.keys)]])

    def query(self) -> None:
        self.http.query([f"{SELECT}?", [1]])

    def query_postgres(self) -> None:
        self.postgres.socket.sendall(self.messages)
        check(any(message["t"] == "DataRow" for message in self.postgres.take_until_ready()), "the query failed")


def measure(pairs: dict[str, Pair], send: Callable[[Pair], None], seconds: float) -> dict[str, float]:
    """CPU seconds per request. The pairs take short turns in every order, so that other load affects them alike."""
    before, count, end = {name: pair.cpu_seconds() for name, pair in pairs.items()}, 0, time.monotonic() + seconds
    orders = itertools.cycle(itertools.permutations(pairs.values()))
    while time.monotonic() < end:
        for pair in next(orders):
            for _ in range(REQUESTS_PER_TURN):
                send(pair)
        count += REQUESTS_PER_TURN
    return {name: (pair.cpu_seconds() - before[name]) / count for name, pair in pairs.items()}


def main() -> None:
    parsed = arguments(__doc__, previous=("", "an executable from before tracing"), seconds=(17, "seconds for each kind of request"))
    comparisons = [(SAMPLED, "off"), ("off again", "off"), *([("off", "previous")] if parsed.previous else [])]
    rows = []
    with contextlib.closing(Workspace(parsed.patina)) as workspace:
        receiver = Receiver(workspace)
        pairs = {name: Pair(workspace, parsed.patina) for name in ("off", "off again")}
        pairs[SAMPLED] = Pair(workspace, parsed.patina, f"http://127.0.0.1:{receiver.ports['grpc']}")
        if parsed.previous:
            pairs["previous"] = Pair(workspace, parsed.previous)
        for title, send in (("HTTP write and merge", Pair.write), ("HTTP query", Pair.query), ("PostgreSQL query", Pair.query_postgres)):
            measure(pairs, send, 1)
            cost = measure(pairs, send, parsed.seconds)
            rows.append([title, f"{cost['off'] * 1e6:.1f} µs", *(f"{cost[new] / cost[old] - 1:+.1%}" for new, old in comparisons)])
        exported = len(receiver.wait())
    print_fragment(
        "The cost of tracing",
        f"CPU time of two agents per single-row request from one client, including the export of {exported} spans over gRPC. The "
        f"comparison of two pairs without tracing shows the noise. A host with more peers examines more messages per write. "
        f"Measured on {machine()}.",
        ["request", "off", *(f"{new}, against {old}" for new, old in comparisons)], rows)


if __name__ == "__main__":
    main()
