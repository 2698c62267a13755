"""The parts of results/scale.md. Each names the runs that it wants, says what they showed, and what of that is a failure."""

import pathlib
import textwrap
from collections.abc import Callable
from types import MappingProxyType

from plot import Line, plot
from simulations import Needs, Result, Run, Simulator


def table(head: list[str], rows: list[list[str]], words: tuple[int, ...] = (0,)) -> list[str]:
    """Columns are numbers, but for those of `words`."""
    rule = "|" + "|".join("---" if column in words else "---:" for column in range(len(head))) + "|"
    lines = ["| " + " | ".join(cell.replace("|", "\\|") for cell in row) + " |" for row in [head, *rows]]
    return [lines[0], rule, *lines[1:], ""]


def paragraph(text: str) -> list[str]:
    return [*textwrap.wrap(text, 140, break_long_words=False, break_on_hyphens=False), ""]


def figure(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def percentiles(result: Result, name: str) -> str:
    if not result.metric(f"{name}.count"):
        return "none"
    return f"{figure(result.metric(f'{name}.p50_ms'))} / {figure(result.metric(f'{name}.p99_ms'))}"


class Sweep:
    """One scenario at many sizes, for each way to broadcast. Its checks are for the file as it is; the bounds here are judged."""

    # Milliseconds of the 99th percentile, for clusters of up to so many nodes.
    LAST_NODE_MAXIMUM = ((100, 150), (2_000, 170), (10_000, 250))
    PAYLOADS_MAXIMUM = MappingProxyType({"default": 2.1, "one tree": 1.1})
    SIZES = (10, 30, 100, 300, 1_000, 2_000, 10_000)
    SHORT_CUTS = ("topology.real_stores=20", 'topology.join={via="formed"}')
    # With how many times the time of the default each is expected to take.
    WAYS: tuple[tuple[str, tuple[str, ...], int], ...] = (
        ("default", (), 1),
        ("one tree", ("node.broadcast.trees=1",), 1),
        ("ring", ("node.broadcast.kind=ring",), 1),
        ("Plumtree", ("node.broadcast.kind=plumtree",), 1),
        ("flooding", ("node.broadcast.kind=flood",), 3),
    )

    def __init__(self, simulator: Simulator, scenario: str, largest: int) -> None:
        self.simulator, self.scenario, self.largest = simulator, scenario, largest
        self.all: dict[tuple[int, str], Run] = {}
        for nodes in self.SIZES:
            usual = Needs.guessed(nodes)
            for way, settings, factor in self.WAYS:
                needs = Needs(usual.gibibytes, usual.minutes * factor)
                self.all[nodes, way] = Run(scenario, (f"topology.nodes={nodes}", *self.SHORT_CUTS, *settings), needs)
        self.runs = [run for (nodes, _), run in self.all.items() if nodes <= largest]

    @classmethod
    def last_node_maximum(cls, nodes: int) -> int:
        return next(milliseconds for most, milliseconds in cls.LAST_NODE_MAXIMUM if nodes <= most)

    @staticmethod
    def bytes_of_write(nodes: int, result: Result) -> float:
        sent = result.metric("broadcast.bytes_sent") + result.metric("sync.bytes_sent")
        return sent / max(1, result.metric("transactions.acknowledged")) / (nodes - 1)

    def _results(self) -> dict[tuple[int, str], Result]:
        return {key: result for key, run in self.all.items() if (result := self.simulator.result(run))}

    def pictures(self) -> dict[str, str]:
        results = self._results()

        def lines(value: Callable[[int, Result], float]) -> list[Line]:
            return [
                Line(way, [(nodes, value(nodes, result)) for (nodes, name), result in results.items() if name == way])
                for way, _, _ in self.WAYS
            ]

        def last_node(percentile: str) -> str:
            # The links and the writes are the same for every way.
            light = {nodes: result.metric(f"light_bound.{percentile}_ms") for (nodes, _), result in results.items()}
            measured = lines(lambda _, result: result.metric(f"coverage.{percentile}_ms"))
            bound = Line("direct link", list(light.items()), is_bound=True)
            return plot(f"Propagation to the last node, {percentile}", "nodes", "milliseconds", [*measured, bound])

        return {
            "scale-last-node-p50.svg": last_node("p50"),
            "scale-last-node-p99.svg": last_node("p99"),
            "scale-bytes.svg": plot("Bytes sent per write and receiving node", "nodes", "bytes", lines(self.bytes_of_write)),
        }

    def text(self) -> list[str]:
        results = self._results()
        rows = [
            [
                f"{nodes:,}", way, percentiles(result, "coverage"), percentiles(result, "light_bound"),
                f"{result.metric('coverage.count'):,.0f} of {result.metric('transactions.acknowledged'):,.0f}",
                f"{1 + result.metric('broadcast.rmr'):.2f}", figure(self.bytes_of_write(nodes, result)),
            ]
            for (nodes, way), result in results.items()
        ]
        missing: dict[tuple[int, str], list[str]] = {}
        for (nodes, way), run in self.all.items():
            if (nodes, way) not in results:
                reason = f"left out: `--largest` is {self.largest:,}" if nodes > self.largest else self.simulator.why_missing(run)
                missing.setdefault((nodes, reason), []).append(way)
        settings = "; ".join(f"{way}: `--set {settings[0]}`" for way, settings, _ in self.WAYS if settings)
        return [
            "## Propagation latency and traffic", "",
            *paragraph(
                "The table shows the time from the acknowledgement of a write until the last node has it. **These figures are a best "
                "case: they are simulated, without packet loss, crashes or CPU time.** The writes are small, the cluster is already "
                "formed, and link latency follows from the distance between nineteen regions. Each row is one seed, so its p99 rests on "
                "the few slowest writes. The next section gives the figure under realistic conditions."),
            "```sh", str(self.all[100, "default"]), "```", "",
            *paragraph(
                f"The other broadcast algorithms each add one option ({settings}). The direct-link latency (`light_bound`) is the typical "
                "latency from the writer to the farthest node. Bytes include broadcast and sync, but not QUIC overhead."),
            *(line for name in self.pictures() for line in (f"![{name.removeprefix('scale-').removesuffix('.svg')}]({name})", "")),
            *table(
                ["Nodes", "Broadcast", "Last node, p50 / p99 ms", "Direct link, p50 / p99 ms", "Writes that reached all nodes",
                 "Payloads per node", "Bytes per write and node"], rows, words=(1,)),
            *(f"- {nodes:,} nodes ({', '.join(ways)}): {reason}." for (nodes, reason), ways in missing.items()), "",
        ]

    def failures(self) -> list[str]:
        found = []
        for (nodes, way), result in self._results().items():
            if way not in self.PAYLOADS_MAXIMUM:
                continue
            name, slowest = f"{way}, {nodes:,} nodes", result.metric("coverage.p99_ms")
            if result.metric("coverage.count") != result.metric("transactions.acknowledged"):
                found.append(f"{name}: not every write reached all")
            if slowest > (bound := self.last_node_maximum(nodes)):
                found.append(f"{name}: the last node has a write after {slowest:.0f} ms (p99), not within {bound}")
            # Below the size at which the regional trees begin, the ring sends every chunk twice.
            if nodes >= 30 and (payloads := 1 + result.metric("broadcast.rmr")) > self.PAYLOADS_MAXIMUM[way]:
                found.append(f"{name}: {payloads:.2f} payloads a node, not at most {self.PAYLOADS_MAXIMUM[way]}")
        return found


class Strain:
    """The default broadcast at the sizes that have a goal: with a write of every node, and with loss and crashes."""

    SIZES = (30, 100, 2_000, 10_000)
    FAULTS = "scenarios/scale/last-node-faults.toml"
    FAULTS_MAXIMUM = 400
    EVERY, SPOILT = "every node writes", "2% loss, 2% of nodes just crashed"

    def __init__(self, sweep: Sweep) -> None:
        self.simulator = sweep.simulator
        self.all: dict[tuple[str, int], Run] = {}
        sizes = [nodes for nodes in self.SIZES if nodes <= sweep.largest]
        for nodes in sizes:
            usual, settings = Needs.guessed(nodes), (f"topology.nodes={nodes}", *Sweep.SHORT_CUTS)
            # Writes come at random times for ten seconds: a tenth more than there are nodes.
            turns = ("workload.0.in_turn=true", f"workload.0.rate={max(20, nodes // 9)}/s")
            # Its messages grow with the square of the size: 2,000 nodes take three minutes, and 10,000, which gather, 22.
            self.all[self.EVERY, nodes] = Run(sweep.scenario, settings + turns, Needs(usual.gibibytes * 2, usual.minutes * 3))
            self.all[self.SPOILT, nodes] = Run(self.FAULTS, settings, usual)
        self.runs = list(self.all.values())

    def _results(self) -> dict[tuple[str, int], Result]:
        return {key: result for key, run in sorted(self.all.items()) if (result := self.simulator.result(run))}

    def _bound(self, case: str, nodes: int) -> int:
        return self.FAULTS_MAXIMUM if case == self.SPOILT else Sweep.last_node_maximum(nodes)

    def text(self) -> list[str]:
        results = self._results()
        rows = [
            [
                case, f"{nodes:,}", percentiles(result, "coverage"),
                f"{result.metric('coverage.count'):,.0f} of {result.metric('transactions.acknowledged'):,.0f}",
                f"{1 + result.metric('broadcast.rmr'):.2f}",
            ]
            for (case, nodes), result in results.items()
        ]
        return [
            "## Propagation with loss, crashes or many writers", "",
            "```sh", *{case: str(run) for (case, _), run in self.all.items()}.values(), "```", "",
            *table(
                ["Conditions", "Nodes", "Last node, p50 / p99 ms", "Writes that reached all nodes", "Payloads per node"],
                rows),
            *(f"- {key[0]}, {key[1]:,} nodes: {self.simulator.why_missing(run)}." for key, run in self.all.items() if key not in results),
            "",
        ]

    def failures(self) -> list[str]:
        found = []
        for (case, nodes), result in self._results().items():
            name, slowest, writes = f"{case}, {nodes:,} nodes", result.metric("coverage.p99_ms"), result.metric("transactions.acknowledged")
            if result.metric("coverage.count") != writes:
                found.append(f"{name}: not every write reached all")
            if case == self.EVERY and writes < nodes:
                found.append(f"{name}: only {writes:.0f} have written")
            if slowest > self._bound(case, nodes):
                found.append(f"{name}: the last node has a write after {slowest:.0f} ms (p99), not within {self._bound(case, nodes)}")
        return found


class Library:
    """Scenario files as they are, each several times: the traces are equal, and every check holds."""

    # What needs longer runs once.
    REPEATED_MINUTES = 15

    def __init__(self, simulator: Simulator, scenarios: list[str], settings: tuple[str, ...], repetitions: int) -> None:
        self.simulator = simulator
        self.groups: dict[str, list[Run]] = {}
        for file in scenarios:
            needs = Needs.of(file)
            count = repetitions if needs.minutes <= self.REPEATED_MINUTES else 1
            self.groups[file] = [Run(file, settings, needs, number) for number in range(count)]
        self.runs = [run for runs in self.groups.values() for run in runs]

    def _results(self, scenario: str) -> list[Result]:
        return [result for run in self.groups[scenario] if (result := self.simulator.result(run))]

    def text(self, lists_every_check: bool = False) -> list[str]:
        costs, checks, missing = [], [], []
        for scenario, runs in self.groups.items():
            name = f"`{pathlib.Path(scenario).stem}`"
            results = self._results(scenario)
            if not results:
                missing.append(f"- {name}: {self.simulator.why_missing(runs[0])}.")
                continue
            best = min(results, key=lambda result: result.cpu_seconds)
            report, cpu = best.report, best.cpu_seconds
            traces = ", ".join(f"`{trace}`" for trace in sorted({result.report["trace_hash"] for result in results}))
            costs.append([
                name, str(len(results)), figure(cpu), figure(report["sim_seconds"] / cpu), figure(report["messages_delivered"] / cpu),
                f"{best.mebibytes:,.0f}", traces,
            ])
            listed = [each for each in report["checks"] if lists_every_check or not each["valid"] or each["name"].startswith("metric ")]
            for number, check in enumerate(listed):
                verdict = {True: "passed", False: "**failed**", None: "not evaluated"}[check["valid"]]
                checks.append(["" if number else name, check["name"], verdict, check["detail"]])
        head = ["Scenario", "Runs", "CPU s", "Simulated s per CPU s", "Messages per CPU s", "Peak memory, MiB", "Trace hash"]
        return [
            "## Scenario cost and checks", "",
            "The command is `patina sim run scenarios/scale/NAME.toml`. CPU time is the user and system time of the fastest run.", "",
            *table(head, costs, (0, 6)),
            *missing, "",
            *([] if lists_every_check else ["The next table lists the checks on metrics. Every check that is not listed passed.", ""]),
            *table(["Scenario", "Check", "Result", "Value"], checks, (0, 1, 2, 3)),
        ]

    def failures(self) -> list[str]:
        found = []
        for scenario in self.groups:
            results = self._results(scenario)
            found += [f"{scenario}: {failure}" for result in results[:1] for failure in result.failures]
            if len({result.report["trace_hash"] for result in results}) > 1:
                found.append(f"{scenario}: the traces of its runs differ")
        return found


class Agreement:
    """Whether light nodes may stand in for real ones."""

    SCENARIO = "scenarios/scale/headline.toml"
    SETTINGS = ("topology.nodes=200", "run.duration=10s")
    DISTRIBUTIONS = ("subscription", "propagation", "coverage")
    DISTANCE_MAXIMUM = 0.05

    def __init__(self, simulator: Simulator) -> None:
        self.simulator = simulator
        self.runs = [Run(self.SCENARIO, (*self.SETTINGS, f"topology.real_stores={real}"), Needs(3, 8), 0, True) for real in (20, 200)]

    def _rows(self) -> list[tuple[str, Result, Result, float | None]]:
        few, every = (self.simulator.result(run) for run in self.runs)
        if few is None or every is None:
            return []
        distances = self.simulator.distances(*self.runs)
        return [(name, few, every, distances.get(f"ks_{name}")) for name in self.DISTRIBUTIONS]

    def text(self) -> list[str]:
        rows = [
            [f"`{name}`", percentiles(few, name), percentiles(every, name), "none" if distance is None else f"{distance:.3f}"]
            for name, few, every, distance in self._rows()
        ]
        missing = [f"- `{run.settings[-1]}`: {self.simulator.why_missing(run)}." for run in self.runs if not self.simulator.result(run)]
        head = ["Latency", "20 real stores, p50 / p99 ms", "200 real stores, p50 / p99 ms", "KS distance"]
        return [
            "## Accuracy of light nodes", "",
            *paragraph(
                "In large simulations most nodes are light: they run the real protocol but keep a set of versions instead of an SQLite "
                "database. This test compares their latencies with those of real stores by the Kolmogorov-Smirnov (KS) distance."),
            "```sh", *(f"{run} --out runs/{name}" for run, name in zip(self.runs, ("few", "all"), strict=True)),
            "patina compare runs/few runs/all", "```", "",
            *(table(head, rows) if rows else [*missing, ""]),
        ]

    def failures(self) -> list[str]:
        return [
            f"light nodes: the KS distance of {name} is {distance}, and not at most {self.DISTANCE_MAXIMUM}"
            for name, _, _, distance in self._rows() if distance is None or distance > self.DISTANCE_MAXIMUM
        ]
