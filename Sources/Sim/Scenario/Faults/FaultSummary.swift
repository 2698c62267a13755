import PatinaProtocol

/// Summarises what one fault of the scenario did in a run, for the report.
package struct FaultSummary: Hashable, Sendable {
    package let id: String
    package let kind: String
    package private(set) var firings = 0
    /// The affected nodes in ascending order, or nil if the kind does not select nodes.
    package private(set) var nodes: [Int]?
    /// For a partition, the sides of each of its first `cutsMaximum` firings.
    package private(set) var cuts: [[[Int]]] = []
    /// The number of datagrams to running processes that it dropped, changed or delayed. Nil if they were not counted or this is not a
    /// network fault.
    package private(set) var datagrams: UInt64?
    /// The total duration of all firings.
    package private(set) var lasted = Duration.zero
    /// How the fault fell short of what the scenario specifies, if it did.
    package private(set) var shortfall: String?
    /// True if the fault had no effect, and another seed would not have changed that.
    package private(set) var isIdle = false
    /// Nil if the effects were not observed. A fault that replaces disks has had none if it only stopped nodes.
    package fileprivate(set) var hadEffect: Bool?

    static let cutsMaximum = 16

    fileprivate init(_ fault: Fault) { (id, kind) = (fault.id, fault.kind) }

    /// - Parameter end: the end of the firing's last action.
    fileprivate mutating func add(_ whole: FaultPlan.Whole, until end: Instant, nodeCount: Int) {
        firings += 1
        lasted = lasted + (end - min(whole.start, end))
        guard let affected = whole.nodes else { return }
        var mask = [Bool](repeating: false, count: nodeCount)
        for node in affected + (nodes ?? []) { mask[node] = true }
        nodes = mask.indices.filter { mask[$0] }
    }

    fileprivate mutating func add(_ action: any FaultAction, datagrams count: UInt64?) {
        if let cut = action as? PartitionAction, cuts.count < Self.cutsMaximum { cuts.append(cut.partition.groups) }
        if let count, action.isOfNetwork { datagrams = (datagrams ?? 0) + count }
    }

    fileprivate mutating func record(_ findings: [Finding]) {
        guard let main = findings.first(where: \.isIdle) ?? findings.first else { return }
        (shortfall, isIdle) = (main.words, main.isIdle)
    }

    /// Why a fault did less than the scenario specifies, and whether it had no effect at all.
    fileprivate struct Finding {
        let words: String
        var isIdle = true
    }
}

/// Finds the faults of a run that had no effect, or less than the scenario specifies.
private struct FaultEvaluator {
    let plan: FaultPlan
    let scenario: Scenario
    let marks: FaultEffects?

    typealias Finding = FaultSummary.Finding

    private var heal: Duration { scenario.duration - scenario.drain }
    private var tooLate: String { "it would begin after all faults have healed (at \(Quantity.print(heal)); see run.drain)" }

    /// If any fault is random, a fault may have an effect with one seed and none with another.
    private var isDrawn: Bool { scenario.faults.contains(where: \.isDrawn) }

    /// - Parameter own: the indexes of the fault's firings.
    func findings(_ fault: Fault, _ own: [Int]) -> [Finding] {
        if own.isEmpty { return [absence(of: fault)] }
        var findings: [Finding] = []
        if case .once = fault.timing, let first = own.first, let finding = shortfall(of: fault, plan.occurrences[first]) {
            findings.append(finding)
        }
        if let node = fault.sharedNode {
            findings.append(Finding(words: "node:\(node) is listed on two sides, and was placed on the first", isIdle: false))
        }
        if own.allSatisfy({ plan.occurrences[$0].action.isVoid(in: scenario) }) {
            findings.append(Finding(words: "with these values it changes nothing"))
        } else if let marks {
            if !own.contains(where: marks.isMarked) { findings.append(Finding(words: "it found nothing to change", isIdle: !isDrawn)) }
            if fault.replacesDisk, let finding = keptDisks(of: fault, own, marks) { findings.append(finding) }
        }
        return findings
    }

    /// Whether a disk is spared depends on the writes in flight, so it fails no run. But an application gets no verdict from a fault that
    /// replaced none.
    private func keptDisks(of fault: Fault, _ own: [Int], _ marks: FaultEffects) -> Finding? {
        let replaced = own.flatMap(marks.replacedNodes)
        if replaced.isEmpty {
            return Finding(words: "it did not replace any disk", isIdle: scenario.testsApplication && !fault.isAddedBySwarm)
        }
        var kept = Set(own.map { plan.occurrences[$0].whole }).flatMap { $0.nodes ?? [] }
        let selected = kept.count
        for node in replaced { if let index = kept.firstIndex(of: node) { kept.remove(at: index) } }
        guard !kept.isEmpty else { return nil }
        let names = Set(kept).sorted().map { "node:\($0)" }.joined(separator: ", ")
        return Finding(words: "it did not replace \(kept.count) of \(selected) disks, on \(names)", isIdle: false)
    }

    /// Explains why a fault never fired.
    private func absence(of fault: Fault) -> Finding {
        switch fault.timing {
        case .once(let anchor):
            guard let time = plan.time(of: anchor) else {
                return Finding(words: "\(anchor.text) is never reached", isIdle: plan.neverEnds(anchor))
            }
            return Finding(words: time >= .zero + heal ? tooLate : "no node is left to select", isIdle: !isDrawn)
        case .every(let pause, let from, let to):
            guard let start = plan.time(of: from), let end = plan.time(of: to) else {
                return Finding(words: "its time is not reached in this run", isIdle: plan.neverEnds(from) || plan.neverEnds(to))
            }
            if case .uniform(let range) = pause, start + range.lowerBound >= end, from.faultID == nil, to.faultID == nil {
                return Finding(words: "its first interval does not end before \(end)")
            }
            return Finding(words: "it did not fire in this run", isIdle: start >= end && from.faultID == nil && to.faultID == nil)
        }
    }

    /// Compares the only firing of a fault with its specification.
    private func shortfall(of fault: Fault, _ firing: FaultPlan.Occurrence) -> Finding? {
        let whole = firing.whole
        if whole.start >= .zero + scenario.duration { return Finding(words: "it would begin after the end of the run") }
        if whole.nodes?.isEmpty ?? false { return Finding(words: "no node is left to select") }
        if let cut = firing.action as? PartitionAction, !cut.partition.isSplit { return Finding(words: "all nodes are on one side") }
        guard let end = whole.end, FaultKind.named(fault.kind)?.lasts ?? false else { return nil }
        switch fault.length {
        case .forever: return nil
        case .untilHeal: return end == whole.start ? Finding(words: tooLate, isIdle: !isDrawn) : nil
        case .uniform(let range):
            guard end - whole.start < range.lowerBound else { return nil }
            if end == whole.start, firing.action.needsTime { return Finding(words: tooLate) }
            let length = Quantity.print(end - whole.start)
            return .init(
                words: "it ended after \(length), because all faults heal at \(Quantity.print(heal)) (see run.drain)", isIdle: false)
        }
    }
}

extension FaultPlan {
    /// Summarises each fault, in scenario order.
    ///
    /// - Parameter marks: the observed effects of the firings. If nil, only the plan is evaluated.
    package func accounts(of scenario: Scenario, marks: FaultEffects? = nil) -> [FaultSummary] {
        let last = Instant.zero + scenario.duration
        var accounts = scenario.faults.map { FaultSummary($0) }
        var own = [[Int]](repeating: [], count: accounts.count)
        // One firing may consist of many occurrences, interleaved with those of other faults.
        var open: [(whole: Whole, end: Instant)?] = .init(repeating: nil, count: accounts.count)
        func close(_ fault: Int) {
            if let (whole, end) = open[fault] { accounts[fault].add(whole, until: end, nodeCount: scenario.topology.nodes) }
            open[fault] = nil
        }
        for (firing, occurrence) in occurrences.enumerated() {
            let fault = occurrence.fault
            own[fault].append(firing)
            accounts[fault].add(occurrence.action, datagrams: marks?.datagrams(of: firing))
            let end = min(occurrence.end ?? last, last)
            if let present = open[fault], present.whole == occurrence.whole {
                open[fault]?.end = max(present.end, end)
                continue
            }
            close(fault)
            open[fault] = (occurrence.whole, end)
        }
        let evaluator = FaultEvaluator(plan: self, scenario: scenario, marks: marks)
        for fault in accounts.indices {
            close(fault)
            let replacesDisk = scenario.faults[fault].replacesDisk
            accounts[fault].hadEffect = marks.map { marks in
                own[fault].contains { replacesDisk ? !marks.replacedNodes(of: $0).isEmpty : marks.isMarked($0) }
            }
            accounts[fault].record(evaluator.findings(scenario.faults[fault], own[fault]))
        }
        return accounts
    }
}

extension Fault {
    /// True if the fault's time, duration or nodes depend on the seed.
    fileprivate var isDrawn: Bool {
        if case .every = timing { return true }
        if case .uniform(let range) = length, range.lowerBound < range.upperBound { return true }
        return values.entries.contains { entry in
            switch entry.value {
            case .selector(let selector): !selector.isFixed
            case .sides(let sides): sides.joined().contains { !$0.isFixed && $0 != .rest }
            default: false
            }
        }
    }

    /// The first node that is listed on two sides of a partition, if any.
    fileprivate var sharedNode: Int? {
        guard case .sides(let sides)? = values["sides"] else { return nil }
        var seen: [ClosedRange<Int>] = []
        for side in sides {
            let named = side.compactMap { if case .nodes(let range) = $0 { range } else { nil } }
            for range in named {
                if let other = seen.first(where: { $0.overlaps(range) }) { return max(other.lowerBound, range.lowerBound) }
            }
            seen += named
        }
        return nil
    }
}

extension FaultAction {
    /// True if the action has no effect when its duration is zero. A crash, in contrast, always loses the process's memory.
    fileprivate var needsTime: Bool { self is PartitionAction || self is LinkAction || self is PauseAction || self is SlowAction }

    fileprivate var isOfNetwork: Bool { self is PartitionAction || self is LinkAction || self is CertificateAction }

    /// True if the action cannot have an effect in any run.
    fileprivate func isVoid(in scenario: Scenario) -> Bool {
        switch self {
        case let link as LinkAction: link.disturbance.change.isVoid
        case let slow as SlowAction: slow.eventCost == .zero
        case let clock as ClockAction: clock.steps.allSatisfy { $0.by == .zero }
        case let drift as DriftAction: drift.partsPerMillion == 0
        case let disk as DiskAction:
            switch disk.fault {
            case .errors(_, let share): share == 0
            case .slow(let sync): sync.upperBound == .zero
            default: false
            }
        case is ClientAwayAction, is ClientSlowAction: !scenario.workloads.contains { $0.kind == .subscribe }
        default: false
        }
    }
}

extension LinkDisturbance.Change {
    fileprivate var isVoid: Bool {
        switch self {
        case .loss(let share), .duplicate(let share), .corrupt(let share): share == 0
        case .bursts(let bursts): bursts.goodToBad == 0 || bursts.loss == 0
        case .reorder(let share, let delay): share == 0 || delay == .zero
        case .latency(let added): added.upperBound == .zero
        case .bandwidth, .nodeBandwidth, .clog, .narrow: false
        }
    }
}

extension Partition {
    /// False if all nodes are on the same side.
    fileprivate var isSplit: Bool {
        guard case .sides(let sides, _) = shape else { return true }
        return sides.contains { $0 != Partition.noSide && $0 != sides.first { $0 != Partition.noSide } }
    }

    /// The nodes of each side in ascending order. For a ring, all nodes in ring order.
    fileprivate var groups: [[Int]] {
        switch shape {
        case .sides(let sideOf, _):
            let count = sideOf.reduce(0) { $1 == Partition.noSide ? $0 : max($0, Int($1) + 1) }
            return (0..<count).map { side in sideOf.indices.filter { Int(sideOf[$0]) == side } }
        case .ring(let places, _): return [places.indices.sorted { places[$0] < places[$1] }]
        case .alone(let mask): return mask.indices.filter { mask[$0] }.map { [$0] }
        }
    }
}
