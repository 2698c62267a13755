import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// What has to come true: the checks `eventually`, and how long the cluster takes to recover.
extension Referee {
    package func checkBegins(_ check: Int, in cluster: some ClusterView) {
        checks.begin(check, goal: tracker(of: nodes(of: check, in: cluster), in: cluster))
        poll(cluster)
    }

    /// A cut has healed or a process has been started again: how long until everybody is up to date?
    package func catchUpBegins(in cluster: some ClusterView) {
        guard cluster.now >= .zero else { return }
        catchUps.append(tracker(of: cluster.observed, in: cluster))
        schedulePoll(in: cluster)
    }

    /// A process has ended to give up its identity. What it alone had of the numbers that it shared with its twin comes under other ones.
    func renumbered(_ actor: ActorID, above floor: UInt64, in cluster: some ClusterView) {
        guard floor < .max else { return }
        var gone = IntervalSet((floor + 1)...(.max))
        for node in cluster.observed { gone.remove(node.ledger?[actor]?.complete ?? IntervalSet()) }
        checks.withdraw(gone, of: actor)
        for index in catchUps.indices { catchUps[index].withdraw(gone, of: actor) }
    }

    private func tracker<Cluster: ClusterView>(of nodes: [Cluster.Observed], in cluster: Cluster) -> GoalTracker {
        GoalTracker(begun: cluster.now, nodes: cluster.observed.count, ledgers: nodes.compactMap(\.ledger))
    }

    /// Those that a check is about: all, unless its `where` names a core.
    private func nodes<Cluster: ClusterView>(of check: Int, in cluster: Cluster) -> [Cluster.Observed] {
        guard let condition = checks.condition(of: check) else { return cluster.observed }
        let now = cluster.now
        return cluster.observed.filter { holds(condition, for: Happened(observer: $0.index, from: now, to: now), in: cluster) }
    }

    /// How often goals are looked at while one is pending: their times are exact to this.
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
        // Not later than the next deadline: what comes true in time must be seen in time.
        let now = cluster.now
        var next = now + pollInterval(cluster.observed.count)
        if let deadline = checks.nextDeadline(at: now), deadline > now { next = min(next, deadline) }
        cluster.schedulePoll(at: next)
    }

    /// The time has come that `ClusterView.schedulePoll` was told.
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
            checks.look(check, at: now) { tracker in
                // Nobody contradicts, and nobody agrees.
                guard nodes.contains(where: \.isUp) else {
                    return cluster.observed.contains(where: \.isUp) ? "no live node is among those that where names" : "no node is live"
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

    /// What some live node still lacks of a goal.
    private func missing<Cluster: ClusterView>(_ goal: inout GoalTracker, at nodes: [Cluster.Observed], in cluster: Cluster) -> String? {
        func name(_ actor: ActorID) -> String { cluster.node(of: actor).map { "node:\($0)" } ?? "\(actor)" }
        for node in nodes {
            guard let ledger = node.ledger else {
                if node.isStarting { return "node:\(node.index) has not started yet" }
                continue
            }
            if let lacking = goal.missing(at: node.index, ledger, name: name) { return "node:\(node.index) lacks \(lacking)" }
        }
        return nil
    }
}
