import PatinaProtocol
import PatinaSimScenario

/// What each node has done with the migrations of `ddl` faults.
package struct MigrationLog {
    package enum Outcome {
        /// The version is nil if the transaction changed nothing.
        case committed(ActorVersion?)
        /// The ledger is what the node had at that moment.
        case refused(SQLFailure, VersionLedger?)
    }

    /// How a migration went on one node, or on all nodes of its fault.
    enum Status: Equatable {
        /// It was committed, or refused because it had already run.
        case done
        case missed(String)
        case failed(String)
    }

    /// In the order in which they ended.
    private var runs: [(firing: Int, node: Int, outcome: Outcome, time: Instant)] = []

    package mutating func record(_ outcome: Outcome, of firing: Int, at node: Int, now: Instant) {
        runs.append((firing, node, outcome, now))
    }

    func lastCommit(ofFault fault: Int, _ plan: FaultPlan) -> Instant? {
        runs.last { run in
            if case .committed = run.outcome { plan.occurrences[run.firing].fault == fault } else { false }
        }?.time
    }

    /// An error on any node fails the migration. Otherwise it needs one firing that all of its nodes have run.
    func status(ofFault fault: Int, in scenario: Scenario, _ plan: FaultPlan) -> Status? {
        let firings = plan.occurrences.indices.filter { plan.occurrences[$0].fault == fault }.map { firing in
            ((plan.occurrences[firing].action as? MigrationAction)?.nodes ?? []).map { status(of: firing, at: $0, scenario, plan) }
        }
        if let failure = firings.joined().first(where: { if case .failed = $0 { true } else { false } }) { return failure }
        return firings.contains { !$0.isEmpty && $0.allSatisfy { $0 == .done } } ? .done : firings.joined().last { $0 != .done }
    }

    private func status(of firing: Int, at node: Int, _ scenario: Scenario, _ plan: FaultPlan) -> Status {
        func text(_ firing: Int) -> String { scenario.faults[plan.occurrences[firing].fault].script?.text ?? "" }
        guard let outcome = runs.last(where: { $0.firing == firing && $0.node == node })?.outcome else {
            return .missed("node:\(node) did not finish it")
        }
        guard case .refused(let failure, let ledger) = outcome else { return .done }
        guard failure.kind != .temporary else { return .missed(failure.message) }
        let received = runs.compactMap { run -> String? in
            guard case .committed(let name?) = run.outcome, ledger?.isComplete(name.actor, name.version) == true else { return nil }
            return text(run.firing)
        }
        return scenario.rehearsal.isRepeat(text(firing), after: received) ? .done : .failed(failure.message)
    }
}
