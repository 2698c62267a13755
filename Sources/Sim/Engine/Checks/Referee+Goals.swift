import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// The `eventually` checks, and the measurement of recovery time.
extension Referee {
    package func checkBegins(_ check: Int, in cluster: some ClusterView) {
        checks.begin(check, goal: tracker(of: nodes(of: check, in: cluster), in: cluster))
        poll(cluster)
    }

    /// Starts measuring how long all nodes take to catch up after a partition heals or a process restarts.
    package func catchUpBegins(in cluster: some ClusterView) {
        guard cluster.now >= .zero else { return }
        catchUps.append(tracker(of: cluster.observed, in: cluster))
        schedulePoll(in: cluster)
    }

    /// Called when a clone gives up its actor ID. Versions above `floor` that no remaining node has will reappear under the new ID, so
    /// goals stop requiring them. The same goes for the versions that only a removed host has.
    package func renumbered(_ actor: ActorID, above floor: UInt64, in cluster: some ClusterView) {
        guard floor < .max else { return }
        var gone = IntervalSet((floor + 1)...(.max))
        for node in cluster.observed where !node.isRemoved { gone.remove(node.ledger?[actor]?.complete ?? IntervalSet()) }
        checks.withdraw(gone, of: actor)
        for index in catchUps.indices { catchUps[index].withdraw(gone, of: actor) }
    }

    private func tracker<Cluster: ClusterView>(of nodes: [Cluster.Observed], in cluster: Cluster) -> GoalTracker {
        GoalTracker(begun: cluster.now, nodes: cluster.observed.count, ledgers: nodes.compactMap { $0.isRemoved ? nil : $0.ledger })
    }

    /// The nodes that a check applies to: all that are not removed, unless its `where` clause selects some.
    private func nodes<Cluster: ClusterView>(of check: Int, in cluster: Cluster) -> [Cluster.Observed] {
        let members = cluster.observed.filter { !$0.isRemoved }
        guard let condition = checks.condition(of: check) else { return members }
        let now = cluster.now
        return members.filter { holds(condition, for: ConditionSubject(observer: $0.index, from: now, to: now), in: cluster) }
    }

    /// How often pending goals are evaluated. This is also the precision of the reported times.
    private func pollInterval(_ nodes: Int) -> Duration {
        switch nodes {
        case ...32: .milliseconds(20)
        case ...256: .milliseconds(100)
        default: .milliseconds(500)
        }
    }

    private func schedulePoll(in cluster: some ClusterView) {
        guard !pollIsScheduled else { return }
        pollIsScheduled = true
        // Poll no later than the next deadline, so that a goal reached in time is seen in time.
        let now = cluster.now
        var next = now + pollInterval(cluster.observed.count)
        if let deadline = checks.nextDeadline(at: now), deadline > now { next = min(next, deadline) }
        cluster.schedulePoll(at: next)
    }

    /// Called at the time that was passed to `ClusterView.schedulePoll`.
    package func pollIsDue(in cluster: some ClusterView) {
        pollIsScheduled = false
        poll(cluster)
    }

    func poll(_ cluster: some ClusterView) {
        let now = cluster.now
        for index in catchUps.indices.reversed() where missing(&catchUps[index], at: cluster.observed, in: cluster) == nil {
            metrics.catchUp.record(now - catchUps[index].begun)
            catchUps.remove(at: index)
        }
        for (check, goal) in checks.pending(at: now) {
            let nodes = nodes(of: check, in: cluster)
            checks.evaluate(check, at: now) { tracker in
                // Without a live node the goal would hold vacuously.
                guard nodes.contains(where: \.isUp) else {
                    return cluster.observed.contains(where: \.isUp) ? "no live node matches the where clause" : "no node is live"
                }
                return switch goal {
                case .caughtUp: missing(&tracker, at: nodes, in: cluster)
                case .converged: Agreement.difference(between: nodes, in: cluster)
                case .membersAgree: MemberAgreement.difference(in: cluster)
                }
            }
        }
        if !catchUps.isEmpty || !checks.pending(at: now).isEmpty { schedulePoll(in: cluster) }
    }

    /// Describes versions of a goal that some live node still lacks, or returns nil.
    private func missing<Cluster: ClusterView>(_ goal: inout GoalTracker, at nodes: [Cluster.Observed], in cluster: Cluster) -> String? {
        func name(_ actor: ActorID) -> String { cluster.node(of: actor).map { "node:\($0)" } ?? "\(actor)" }
        for node in nodes where !node.isRemoved {
            guard let ledger = node.ledger else {
                if node.isStarting { return "node:\(node.index) has not started yet" }
                continue
            }
            if let lacking = goal.missing(at: node.index, ledger, name: name) { return "node:\(node.index) lacks versions \(lacking)" }
        }
        return nil
    }
}
