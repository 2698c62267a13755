import PatinaProtocol
import PatinaSimEngine
import PatinaSimMeasures
import PatinaSimScenario

/// A record of every step of a run up to its failure, for `patina sim why`. Step 0 is the initial state, and step 1 is the first event.
struct RunJournal {
    struct Step {
        var at = Instant.zero
        var node: Int?
        /// The step that scheduled this one.
        var parent = 0
        var isTimer = false
        /// Half of the trace's digest after it.
        var trace: UInt64 = 0
    }

    struct Commit {
        let step: Int
        let node: Int
        let writer: ActorID
        /// Empty when nothing was written.
        let versions: Range<UInt64>
        let transactions: [PlannedTransaction]
        /// True if the process died during the commit. It is then unknown which queued transactions were attempted, so only the first is
        /// listed.
        let endsProcess: Bool
    }

    private(set) var steps = [Step()]
    private(set) var commits: [Commit] = []
    /// The steps with external input, which are commits and fault starts, in ascending order.
    private(set) var landmarks: [Int] = []
    /// The check to explain, or nil if no requested check fails.
    private(set) var failure: SimulationReport.CheckResult?
    /// Without a `failure`: the checks that fail and were not asked for.
    private(set) var others: [String] = []
    /// True if the run exceeded its work limit before the check failed.
    private(set) var isCut = false
    let strikes: [FaultPlan.Occurrence]

    /// The step after which the check has failed or is about to be evaluated.
    var last: Int { steps.count - 1 }

    /// - Parameter wanted: a part of the name of the check; nil: the first that fails.
    init(_ run: FailingRun, check wanted: String?, workMaximum: Int = .max) {
        let simulation = run.begin()
        strikes = simulation.faults.occurrences
        func isWanted(_ check: SimulationReport.CheckResult) -> Bool { !check.valid && wanted.map { check.name.contains($0) } != false }
        var parents = [Int](repeating: 0, count: Int(simulation.timeline.heap.added))
        while failure == nil, let place = simulation.timeline.heap.addedBeforeFirst, let pending = simulation.nextEvent() {
            var step = Step(at: simulation.now, node: simulation.node(at: pending), parent: parents[Int(place)])
            var writer: SimulatedHost?
            switch pending {
            case .timer: step.isTimer = true
            case .faultStarts: landmarks.append(steps.count)
            case .transactionFinishes(let node, _), .hostResumes(let node): writer = simulation.hosts[node]
            default: break
            }
            let (waiting, head) = (writer?.uncommitted ?? [], writer.map(Self.head) ?? 0)
            simulation.process(pending)
            if let writer, writer.uncommitted.count < waiting.count {
                landmarks.append(steps.count)
                let taken = writer.isUp ? waiting.count - writer.uncommitted.count : 1
                commits.append(
                    Commit(
                        step: steps.count, node: writer.index, writer: writer.identity,
                        versions: Self.versions(of: writer, above: head),
                        transactions: Array(waiting.prefix(taken)), endsProcess: !writer.isUp))
            }
            parents += repeatElement(steps.count, count: Int(simulation.timeline.heap.added) - parents.count)
            step.trace = simulation.timeline.trace.digest.low
            steps.append(step)
            if simulation.referee.checks.firstViolation != nil || !simulation.exceededCounts.isEmpty {
                failure = simulation.settledChecks.first(where: isWanted)
            }
            isCut = failure == nil && simulation.work(steps: last) > workMaximum
            if isCut { return }
        }
        guard failure == nil else { return }
        let failures = simulation.failuresAtEnd()
        failure = failures.first(where: isWanted)
        if failure == nil { others = failures.map(\.name) }
    }

    private static func head(of host: SimulatedHost) -> UInt64 { host.ledger?.head(of: host.identity) ?? 0 }

    /// The first commit of a process follows the numbers that it skipped.
    private static func versions(of host: SimulatedHost, above previous: UInt64) -> Range<UInt64> {
        let newest = host.ledger?[host.identity]?.complete.ranges.last ?? 0...0
        return max(previous + 1, newest.lowerBound)..<(max(previous, newest.upperBound) + 1)
    }

    func commit(at step: Int) -> Commit? { commits.first { $0.step == step } }

    /// How many causal ancestors of an event are searched for its origin.
    private static let ancestorsMaximum = 4

    /// The step that set a timer, or else the last one at another node that led to this one.
    func origin(of step: Int) -> Int? {
        var ancestor = step
        for _ in 0..<Self.ancestorsMaximum {
            ancestor = steps[ancestor].parent
            guard let node = steps[ancestor].node else { return nil }
            if steps[step].isTimer || node != steps[step].node { return ancestor }
        }
        return nil
    }
}

extension Simulation {
    /// The machine at which something happens; nil when it is none in particular.
    func node(at pending: SimulatorEvent) -> Int? {
        switch pending {
        case .hostStarts(let node), .hostResumes(let node), .storeBreaks(let node, _, _): node
        default: receiver(of: pending)
        }
    }
}
