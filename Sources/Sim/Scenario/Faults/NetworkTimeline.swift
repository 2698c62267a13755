import PatinaProtocol

/// The network faults of a plan as a chronological list of changes. A live run's relay applies it while the agents run, and the checks
/// replay it when they read the recordings.
package struct NetworkTimeline: Sendable {
    /// The start or end of one fault.
    package struct Change: Sendable {
        /// The time since the run began.
        package let at: Instant
        /// The index of the occurrence in the plan.
        package let firing: Int
        package let kind: Kind
    }

    package enum Kind: Sendable {
        case cut(Partition)
        case heal
        case disturb(LinkDisturbance)
        case calm
    }

    package private(set) var changes: [Change] = []

    /// Extracts the network faults from a plan.
    package init(_ plan: FaultPlan) {
        for (firing, occurrence) in plan.occurrences.enumerated() {
            switch occurrence.action {
            case let action as PartitionAction: add(occurrence, firing, .cut(action.partition), .heal)
            case let action as LinkAction: add(occurrence, firing, .disturb(action.disturbance), .calm)
            default: break
            }
        }
        changes = changes.enumerated().sorted { ($0.element.at, $0.offset) < ($1.element.at, $1.offset) }.map(\.element)
    }

    /// True if the occurrence affects only the network.
    package static func covers(_ occurrence: FaultPlan.Occurrence) -> Bool {
        occurrence.action is PartitionAction || occurrence.action is LinkAction
    }

    private mutating func add(_ occurrence: FaultPlan.Occurrence, _ firing: Int, _ begin: Kind, _ end: Kind) {
        changes.append(Change(at: occurrence.start, firing: firing, kind: begin))
        if let time = occurrence.end { changes.append(Change(at: time, firing: firing, kind: end)) }
    }
}

extension NetworkTimeline {
    /// How many changes there are.
    package var count: Int { changes.count }

    /// When a change is due.
    package func time(of change: Int) -> Instant { changes[change].at }
}

extension NetworkTimeline {
    /// True if the change ends a partition or a clog, after which nodes may have to catch up.
    package func ends(_ number: Int) -> Bool {
        switch changes[number].kind {
        case .heal: true
        case .calm:
            changes.contains { change in
                guard change.firing == changes[number].firing, case .disturb(let disturbance) = change.kind else { return false }
                if case .clog = disturbance.change { return true }
                return false
            }
        case .cut, .disturb: false
        }
    }
}
