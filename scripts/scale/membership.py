"""The parts of results/scale.md about membership: what a node sends, how soon a crash is known, that nobody is buried alive."""

import json

from page import Sweep, figure, percentiles, table
from simulations import Needs, Result, Run, Simulator

LIGHT = "topology.real_stores=1"


def seed(number: int) -> str:
    return f"run.seeds={{from={number},count=1}}"


class Traffic:
    """What a node sends while nobody comes or goes, in the runs that the sweep does anyhow."""

    SMALLEST = 100
    DEVIATION_MAXIMUM = 0.2

    def __init__(self, sweep: Sweep) -> None:
        self.simulator = sweep.simulator
        self.sizes = {nodes: sweep.all[nodes, "default"] for nodes in sweep.SIZES if nodes >= self.SMALLEST}
        self.runs: list[Run] = []

    def _rates(self, metric: str) -> dict[int, float]:
        results = {nodes: result for nodes, run in self.sizes.items() if (result := self.simulator.result(run))}
        return {nodes: result.metric(metric) / nodes / result.report["sim_seconds"] for nodes, result in results.items()}

    def _deviations(self) -> dict[int, float]:
        rates = self._rates("membership.bytes_sent")
        return {nodes: rate / rates[min(rates)] - 1 for nodes, rate in rates.items()}

    def text(self) -> list[str]:
        sent, messages = self._rates("membership.bytes_sent"), self._rates("membership.messages_sent")
        rows = [[f"{nodes:,}", figure(messages[nodes]), figure(sent[nodes]), f"{more:+.1%}"] for nodes, more in self._deviations().items()]
        missing = ", ".join(f"{nodes:,}" for nodes in self.sizes if nodes not in sent)
        head = ["Nodes", "Messages per second", "Bytes per second", "Change from the first row"]
        return [
            "## What membership costs a node", "",
            "These figures come from the default propagation runs above, in which no node joins or leaves. They exclude QUIC overhead.", "",
            *table(head, rows, ()),
            *([f"- Not run: {missing} nodes.", ""] if missing else []),
        ]

    def failures(self) -> list[str]:
        return [
            f"membership: a node among {nodes:,} sends {more:+.0%} of what one in the smallest cluster does"
            for nodes, more in self._deviations().items() if abs(more) > self.DEVIATION_MAXIMUM
        ]


class Detection:
    """The scenario of crashes at its full size, judged by its own checks."""

    NODES = 4_453

    def __init__(self, simulator: Simulator) -> None:
        self.simulator = simulator
        settings = (f"topology.nodes={self.NODES}", LIGHT, 'topology.join={via="formed"}')
        self.runs = [Run("scenarios/scale/detection.toml", settings, Needs.guessed(self.NODES))]

    def text(self) -> list[str]:
        run = self.runs[0]
        lines = ["## Failure detection time", "", "```sh", str(run), "```", ""]
        if (result := self.simulator.result(run)) is None:
            return [*lines, f"- {self.simulator.why_missing(run)}.", ""]
        row = [
            f"{result.metric('membership.known_down.count'):,.0f}", percentiles(result, "membership.known_down"),
            percentiles(result, "membership.detection"),
        ]
        head = ["Crashes", "Until 99% of nodes detect a crash, p50 / p99 ms", "Until an individual node detects it, p50 / p99 ms"]
        return [*lines, *table(head, [row], ())]

    def failures(self) -> list[str]:
        return [f"{run}: {failure}" for run in self.runs if (result := self.simulator.result(run)) for failure in result.failures]


class Return:
    """What the return of a region costs, against the quiet seconds before it. Every member has to object, and every one to hear of it."""

    # Seconds of the scenario.
    QUIET = (34, 40)
    BACK = (40, 60)
    # The whole return may cost what a quiet cluster sends in so many seconds.
    SECONDS_MAXIMUM = 300

    def __init__(self, simulator: Simulator) -> None:
        self.simulator = simulator
        self.runs = [Run("scenarios/scale/region-returns.toml", (LIGHT,), Needs(0.5, 1), is_recorded=True)]

    def _figures(self) -> tuple[float, float, float] | None:
        """For a node: bytes a second while it is quiet, the most in a second, and all that the return adds."""
        if self.simulator.result(self.runs[0]) is None:
            return None
        metrics = json.loads((self.simulator.folder(self.runs[0]) / "metrics.json").read_text())
        interval = metrics["series"]["interval_seconds"]
        rates = [rate / metrics["nodes"] for rate in metrics["series"]["membership.bytes_per_second"]]
        quiet, back = (rates[int(start / interval):int(end / interval)] for start, end in (self.QUIET, self.BACK))
        usual = sum(quiet) / len(quiet)
        return usual, max(back), sum(rate - usual for rate in back) * interval

    def text(self) -> list[str]:
        lines = ["## Membership traffic when a region rejoins", "", "```sh", f"{self.runs[0]} --out runs/back", "```", ""]
        if (figures := self._figures()) is None:
            return [*lines, f"- {self.simulator.why_missing(self.runs[0])}.", ""]
        head = [
            "Idle, bytes/s per node", "Peak, bytes/s per node", "Total extra bytes per node",
            "Equivalent seconds of idle traffic",
        ]
        return [*lines, *table(head, [[figure(value) for value in (*figures, figures[2] / figures[0])]], ())]

    def failures(self) -> list[str]:
        figures = self._figures()
        if figures is None or figures[2] <= self.SECONDS_MAXIMUM * figures[0]:
            return []
        return [f"the return of a region costs as much as {figures[2] / figures[0]:.0f} quiet seconds, not at most {self.SECONDS_MAXIMUM}"]


class Endurance:
    """Hours with lost datagrams and slow nodes, one for each seed, judged by the checks of the scenario."""

    def __init__(self, simulator: Simulator, hours: int) -> None:
        self.simulator = simulator
        self.runs = [
            Run("scenarios/scale/no-false-down.toml", ("run.duration=1h", LIGHT, seed(number)), Needs(0.3, 2))
            for number in range(1, hours + 1)
        ]

    def _results(self) -> dict[Run, Result]:
        return {run: result for run in self.runs if (result := self.simulator.result(run))}

    def text(self) -> list[str]:
        if not self.runs:
            return []
        results = self._results()
        row = [
            figure(sum(result.report["sim_seconds"] for result in results.values()) / 3_600),
            *(
                f"{sum(result.metric(name) for result in results.values()):,.0f}"
                for name in ("network.datagrams_lost", "membership.down_declarations")
            ),
            figure(sum(result.cpu_seconds for result in results.values())),
        ]
        return [
            "## False positives of the failure detector", "", "```sh", str(self.runs[0]), "```", "",
            f"The scenario has packet loss and slow nodes. The figures are totals over seeds 1 to {len(self.runs)}.", "",
            *table(["Simulated hours", "Datagrams lost", "Nodes declared down", "CPU s"], [row], ()),
            *(f"- `{run.settings[-1]}`: {self.simulator.why_missing(run)}." for run in self.runs if run not in results), "",
        ]

    def failures(self) -> list[str]:
        return [f"{run}: {failure}" for run, result in self._results().items() for failure in result.failures]
