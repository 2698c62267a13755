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
    /// For each committed version, when it first arrived at each node. Never iterated.
    private var arrivals: [ActorVersion: [Int: Instant]] = [:]
    /// What each running node has at the end. Never iterated.
    var finalLedgers: [Int: VersionLedger] = [:]

    package mutating func record(_ outcome: Outcome, of firing: Int, at node: Int, now: Instant) {
        runs.append((firing, node, outcome, now))
        if case .committed(let name?) = outcome { arrivals[name] = [node: now] }
    }

    mutating func applied(_ name: ActorVersion, at node: Int, now: Instant) {
        guard let known = arrivals[name], known[node] == nil else { return }
        arrivals[name]?[node] = now
    }

    /// The nodes that the last commit of a fault has reached, and when. The time of the commit stands for an arrival that was not seen.
    func reach(ofFault fault: Int, among nodes: Int, _ plan: FaultPlan) -> [(node: Int, time: Instant)] {
        for run in runs.reversed() where plan.occurrences[run.firing].fault == fault {
            guard case .committed(let version) = run.outcome else { continue }
            return (0..<nodes).compactMap { node -> (node: Int, time: Instant)? in
                guard let name = version else { return (node, run.time) }
                if let time = arrivals[name]?[node] { return (node, time) }
                return finalLedgers[node]?.isComplete(name.actor, name.version) == false ? nil : (node, run.time)
            }
        }
        return []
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
