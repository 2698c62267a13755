import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// A write that never arrives gives no latency sample. An upper bound must also hold if it counts with the time that it has waited.
extension Referee {
    /// Called when a process ends, because what its successor receives counts as catch-up.
    func noteUndelivered(to node: some ObservedNode, at now: Instant) {
        guard !checks.latencyBounds.isEmpty, let ledger = node.ledger else { return }
        stops.append((node.index, now))
        note(lacking(metrics.openWrites, in: ledger), to: node, at: now)
    }

    func checkLatencyBounds(_ cluster: some ClusterView) {
        guard !checks.latencyBounds.isEmpty else { return }
        let open = metrics.openWrites
        // Most nodes have the same versions. Neither collection is iterated.
        var gaps: [Fingerprint: [RunMetrics.OpenWrite]] = [:]
        var lost = Set(open.map(\.name))
        for node in cluster.observed {
            guard let ledger = node.ledger else { continue }
            let gap = gaps[ledger.fingerprint] ?? lacking(open, in: ledger)
            if gaps.updateValue(gap, forKey: ledger.fingerprint) == nil { lost.formIntersection(gap.map(\.name)) }
            note(gap, to: node, at: cluster.now)
        }
        // Removed hosts receive nothing, and a clone's writes reappear under another actor ID.
        var writes = undelivered.filter { !cluster.observed[$0.node].isRemoved && !cluster.isShared($0.name.actor) }
        // A write that ended with its writer is lost rather than late.
        for (index, write) in writes.enumerated() where lost.contains(write.name) {
            if let stop = stops.first(where: { $0.node == write.origin && $0.at >= write.start }) {
                writes[index].end = min(write.end, stop.at)
            }
        }
        writes.sort { ($0.end, $0.node, $0.origin, $0.name.version) < ($1.end, $1.node, $1.origin, $1.name.version) }
        var all = metrics
        for write in writes { all.assumeApplied(write) }
        for check in checks.latencyBounds {
            let matching = writes.filter { write in
                let subject = ConditionSubject(observer: write.node, target: write.origin, from: write.start, to: write.end)
                return checks.condition(of: check).map { holds($0, for: subject, in: cluster) } ?? true
            }
            checks.include(undelivered: matching, inCheck: check, metrics: all)
        }
    }

    private func lacking(_ writes: [RunMetrics.OpenWrite], in ledger: VersionLedger) -> [RunMetrics.OpenWrite] {
        writes.filter { !ledger.isComplete($0.name.actor, $0.name.version) }
    }

    private func note(_ writes: [RunMetrics.OpenWrite], to node: some ObservedNode, at now: Instant) {
        for write in writes where write.origin != node.index && node.upSince <= write.at {
            undelivered.append(metrics.undelivered(write, to: node.index, at: now, quietSince: quietSince))
        }
    }
}
