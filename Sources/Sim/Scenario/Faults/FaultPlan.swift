import PatinaProtocol

/// The schedule of all faults of a run. It is computed before the run from the scenario and the seed alone.
package struct FaultPlan {
    /// One scheduled action of a fault.
    package struct Occurrence {
        /// Index into the scenario's faults.
        package let fault: Int
        package let start: Instant
        /// When the fault heals; nil if it is permanent.
        package let end: Instant?
        package let action: any FaultAction
        /// The firing that this action belongs to.
        package let whole: Whole
    }

    /// One firing of a fault. For flapping and rolling faults it spans several occurrences.
    package struct Whole: Hashable {
        package let start: Instant
        /// When the fault heals; nil if it is permanent.
        package let end: Instant?
        /// The nodes chosen for `select`, if the kind has that key.
        package let nodes: [Int]?
    }

    /// Sorted by start time, then in scenario order.
    package internal(set) var occurrences: [Occurrence]
    let scenario: Scenario

    /// The maximum number of occurrences planned for one fault.
    static let occurrencesMaximum = 100_000

    package init(scenario: Scenario, random: Random) {
        self.scenario = scenario
        var planned: [Occurrence] = []
        for (index, fault) in scenario.faults.enumerated() {
            // Fork by ID rather than index, so that adding another fault does not change this one.
            var random = random.fork("fault \(fault.id)")
            var own: [Occurrence] = []
            for start in Self.starts(of: fault, scenario: scenario, planned: planned, random: &random) {
                own += Self.firings(of: fault, index, at: start, scenario: scenario, random: &random)
            }
            planned += own.prefix(Self.occurrencesMaximum)
        }
        occurrences = planned.enumerated().sorted {
            ($0.element.start, $0.element.fault, $0.offset) < ($1.element.start, $1.element.fault, $1.offset)
        }.map(\.element)
    }

    /// The time of an anchor in this run. Nil if it refers to a fault that does not fire, or to the end of one that never ends.
    package func time(of anchor: TimeAnchor) -> Instant? { Self.time(of: anchor, scenario: scenario, planned: occurrences) }

    /// True if the anchor is the end of a fault that fires in this run and never ends.
    package func neverEnds(_ anchor: TimeAnchor) -> Bool {
        guard case .finish(let id) = anchor.base else { return false }
        return occurrences.contains { scenario.faults[$0.fault].id == id && $0.end == nil }
    }

    private static func time(of anchor: TimeAnchor, scenario: Scenario, planned: [Occurrence]) -> Instant? {
        guard let id = anchor.faultID else { return .zero + scenario.time(of: anchor) }
        let own = planned.filter { scenario.faults[$0.fault].id == id }
        switch anchor.base {
        case .start: return own.map(\.start).min().map { $0 + anchor.offset }
        case .finish:
            let ends = own.map(\.end)
            guard !ends.isEmpty, !ends.contains(nil) else { return nil }
            return ends.compactMap(\.self).max().map { $0 + anchor.offset }
        case .beginning, .end, .warmup, .heal: preconditionFailure("anchor \(anchor.text) does not refer to a fault")
        }
    }

    private static func starts(of fault: Fault, scenario: Scenario, planned: [Occurrence], random: inout Random) -> [Instant] {
        switch fault.timing {
        case .once(let anchor):
            return time(of: anchor, scenario: scenario, planned: planned).map { [$0] } ?? []
        case .every(let pause, let from, let to):
            guard var now = time(of: from, scenario: scenario, planned: planned),
                let end = time(of: to, scenario: scenario, planned: planned)
            else { return [] }
            var starts: [Instant] = []
            while starts.count < occurrencesMaximum {
                now = now + length(of: pause, random: &random)
                guard now < end else { break }
                starts.append(now)
            }
            return starts
        }
    }

    static func length(of pause: Fault.Pause, random: inout Random) -> Duration {
        switch pause {
        case .uniform(let range): random.duration(in: range)
        // Enforce a minimum, so that two firings never start at the same instant.
        case .exponential(let mean): max(.milliseconds(1), random.exponential(mean: mean))
        }
    }

    static func firings(
        of fault: Fault, _ index: Int, at start: Instant, scenario: Scenario, random: inout Random
    ) -> [Occurrence] {
        guard let kind = FaultKind.named(fault.kind) else {
            preconditionFailure("a scenario with a fault of the unknown kind \(fault.kind)")
        }
        let heal = Instant.zero + (scenario.duration - scenario.drain)
        let end: Instant? =
            switch fault.length {
            case _ where !kind.lasts: start
            case .forever: nil
            case .untilHeal: max(start, heal)
            case .uniform(let range): max(start, min(heal, start + random.duration(in: range)))
            }
        var planning = FaultPlanning(fault: fault, scenario: scenario, start: start, end: end, random: random)
        let firings = kind.plan(&planning)
        random = planning.random
        let whole = Whole(start: start, end: end, nodes: planning.selected)
        return firings.map { Occurrence(fault: index, start: $0.start, end: $0.end, action: $0.action, whole: whole) }
    }
}
