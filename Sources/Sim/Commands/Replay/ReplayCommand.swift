import PatinaJSON
import PatinaProtocol
import PatinaSimEngine
import PatinaSimMeasures
import PatinaSimReport
import PatinaSimScenario

/// Implements `patina sim replay` for the directory of a simulated run. It repeats the run and compares the traces, or stops at a given
/// point and shows the state.
public struct ReplayCommand: Sendable {
    public var directory: String
    /// Where to stop: a point in time (`12.5s`, `cut.end`), the number of a step, or `violation`. Nil: run to the end and compare.
    public var until: String?
    /// Show this node only.
    public var node: Int?
    /// Compare with this run instead of with a new run by this build.
    public var against: String?
    /// The bug to inject into all nodes. Nil: the one named in the report.
    public var mutant: Mutant?
    /// The release and commit of the executable.
    package var build: String?

    /// How many steps are shown before and after the stopping point, how many nodes, and how many steps of a divergence.
    private static let before = 20
    private static let after = 10
    private static let nodesMaximum = 16
    private static let divergenceMaximum = 64

    public init(directory: String) { self.directory = directory }

    public struct Outcome: Sendable {
        /// False when the traces differ.
        public var isIdentical: Bool
        public var lines: [String]
        /// False when the runs fail different checks.
        package var hasSameVerdict = true

        /// One JSON object.
        public var json: String {
            var writer = IndentedJSONWriter()
            writer.object {
                $0.field("kind", "simulation")
                $0.field("identical", isIdentical)
                $0.field("same_verdict", hasSameVerdict)
                $0.array("lines", of: lines) { line, writer in writer.value(line) }
            }
            return writer.text + "\n"
        }
    }

    public func run() throws(ScenarioError) -> Outcome {
        let recorded = try RunDirectory(directory)
        if let node, node < 0 || node >= recorded.scenario.topology.nodes {
            throw ScenarioError(
                file: directory, line: nil, message: "there is no node \(node); the nodes are 0 to \(recorded.scenario.topology.nodes - 1)")
        }
        if let until { return try show(recorded, until: until) }
        return try compare(recorded)
    }

    // MARK: Comparing

    private func compare(_ recorded: RunDirectory) throws(ScenarioError) -> Outcome {
        let other: (hash: String, digests: DigestList?, name: String, build: String?, failed: [String])
        if let against {
            let second = try RunDirectory(against)
            guard second.scenario.hash == recorded.scenario.hash, second.seed == recorded.seed else {
                throw ScenarioError(file: against, line: nil, message: "cannot compare traces: this run has a different scenario or seed")
            }
            other = (second.traceHash, second.digests, against, second.build, second.failedChecks)
        } else {
            let simulation = Simulation(scenario: recorded.scenario, seed: recorded.seed, mutant: mutant ?? recorded.mutant)
            simulation.startRecording()
            let report = simulation.run()
            other = (
                report.traceHash, simulation.referee.recorder?.digests, "this build", build, report.checks.filter { !$0.valid }.map(\.name)
            )
        }
        let (isIdentical, hasSameVerdict) = (other.hash == recorded.traceHash, other.failed == recorded.failedChecks)
        func verdict(_ failed: [String]) -> String { failed.isEmpty ? "passed" : "failed \(failed.joined(separator: ", "))" }
        var lines = [
            isIdentical
                ? "identical: trace hash \(recorded.traceHash), the same as \(other.name)"
                : "different: trace hash \(recorded.traceHash) recorded, \(other.hash) by \(other.name)"
        ]
        if !hasSameVerdict {
            lines.append("the verdict differs: the recorded run \(verdict(recorded.failedChecks)); \(other.name) \(verdict(other.failed))")
        } else if !isIdentical {
            lines.append("the verdict is the same: both runs \(verdict(other.failed))")
        }
        if !isIdentical {
            if recorded.build != other.build { lines.append(advice(on: recorded)) }
            lines += firstDifference(of: recorded, from: other.digests)
        }
        return Outcome(isIdentical: isIdentical, lines: lines, hasSameVerdict: hasSameVerdict)
    }

    private func advice(on recorded: RunDirectory) -> String {
        "\(recorded.build.map { "patina \($0)" } ?? "another build") made this run, and traces change between builds; "
            + "use that build to repeat it exactly"
    }

    private func firstDifference(of recorded: RunDirectory, from other: DigestList?) -> [String] {
        guard let own = recorded.digests, let other else { return ["cannot locate the first difference without trace.digests"] }
        guard let place = own.divergence(from: other) else {
            return ["the recorded digests agree: the runs diverge in the last \(max(own.stride, other.stride)) steps"]
        }
        return [
            "the first \(place.lowerBound) steps are the same; the first difference is at step \(place.upperBound) at the latest",
            "these steps in this build:",
        ] + steps(recorded, from: place.lowerBound + 1, to: place.upperBound)
    }

    private func steps(_ recorded: RunDirectory, from first: UInt64, to last: UInt64) -> [String] {
        let simulation = Simulation(scenario: recorded.scenario, seed: recorded.seed, mutant: mutant ?? recorded.mutant)
        simulation.startRecording()
        var number: UInt64 = 0
        var lines: [String] = []
        simulation.advance {
            _ in
            number >= last
        } watch: { now, pending in
            number += 1
            guard number >= first, lines.count <= Self.divergenceMaximum else { return }
            lines.append(
                lines.count == Self.divergenceMaximum ? "  …" : "  step \(number) at \(now): \(simulation.line(pending))")
        }
        return lines.map(simulation.names.named)
    }

    // MARK: Showing

    private enum Place {
        case time(Instant)
        case step(UInt64)
        case violation
    }

    private func place(_ text: String, in simulation: Simulation) throws(ScenarioError) -> Place {
        if text == "violation" { return .violation }
        if let number = UInt64(text) { return .step(number) }
        if let anchor = TimeAnchor.parse(text) {
            let ids = simulation.scenario.faults.map(\.id)
            if let id = anchor.faultID, !ids.contains(id) {
                let choices = ValidChoices(ids)
                throw ScenarioError(
                    file: directory, line: nil, message: "there is no fault \"\(id)\"\(choices.clause)",
                    suggestion: choices.suggestion(for: id))
            }
            guard let time = simulation.faults.time(of: anchor) else {
                throw ScenarioError(file: directory, line: nil, message: "\(text) is not reached in this run")
            }
            return .time(time)
        }
        throw ScenarioError(
            file: directory, line: nil,
            message: "\"\(text)\" is not a position in a run; expected a time such as 12.5s or cut.end, a step number, or violation")
    }

    private func show(_ recorded: RunDirectory, until text: String) throws(ScenarioError) -> Outcome {
        let simulation = Simulation(scenario: recorded.scenario, seed: recorded.seed, mutant: mutant ?? recorded.mutant)
        simulation.startRecording()
        let place = try place(text, in: simulation)
        var number: UInt64 = 0
        var recent: [String] = []
        func watch(_ now: Instant, _ pending: SimulatorEvent) {
            number += 1
            if let node, !simulation.concerns(pending, node: node) { return }
            recent.append("  step \(number) at \(now): \(simulation.line(pending))")
            if recent.count > Self.before { recent.removeFirst() }
        }
        simulation.advance(
            until: { simulation in
                switch place {
                case .time(let time): simulation.timeline.heap.firstTime.map { $0 > time.nanoseconds } ?? true
                case .step(let step): number >= step
                case .violation: simulation.referee.checks.firstViolation != nil
                }
            }, watch: watch)
        var lines = ["stopped after step \(number), at \(simulation.clock.now)"]
        if let own = simulation.referee.recorder?.digests, let place = recorded.digests?.divergence(from: own),
            place.upperBound <= own.count
        {
            lines.append("warning: this shows a new run, which differs from the recorded one after step \(place.lowerBound)")
            if recorded.build != build { lines.append(advice(on: recorded)) }
        }
        let nodes = node.map { [$0] } ?? Array((0..<simulation.hosts.count).prefix(Self.nodesMaximum))
        var states = nodes.flatMap(simulation.state)
        if nodes.count < simulation.hosts.count, node == nil {
            states.append("\(simulation.hosts.count - nodes.count) more nodes: choose one with --node")
        }
        if case .violation = place {
            guard simulation.referee.checks.firstViolation != nil else {
                // The last steps have nothing to do with a check that is evaluated at the end, so they are not shown.
                simulation.advance(to: .zero + simulation.scenario.duration)
                let failures = simulation.finish().checks.filter { !$0.valid }.flatMap(\.lines)
                lines += failures.isEmpty ? ["no check fails in this run"] : ["at the end of the run:"] + failures
                return Outcome(isIdentical: true, lines: lines + [""] + states.map(simulation.names.named))
            }
            lines += simulation.settledChecks.filter { !$0.valid }.flatMap(\.lines) + [""]
        }
        lines += ["what happened before:"] + recent + [""] + states
        recent = []
        var shown = 0
        let stop = number + 10_000
        simulation.advance(
            until: { _ in shown >= Self.after || number >= stop },
            watch: { now, pending in
                let known = recent.count
                watch(now, pending)
                if recent.count > known { shown += 1 }
            })
        lines += ["", "what happens next:"] + recent
        return Outcome(isIdentical: true, lines: lines.map(simulation.names.named))
    }
}
