import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario

/// The families of metrics that measure a wait which may never end.
enum LatencyFamily: String {
    case propagation, coverage, subscription, confirmation
    case catchUp = "catch_up"

    init?(metric: String) { self.init(rawValue: String(metric.prefix { $0 != "." })) }
}

/// A wait that had not ended when its process, its subscription or the run did.
struct UnfinishedWait {
    enum Subject {
        case write(node: Int, origin: Int)
        case event(node: Int)
        case confirmation(node: Int)
        case catchUp
    }

    let subject: Subject
    let start: Instant
    let end: Instant

    var length: Duration { end - start }

    var text: String {
        switch subject {
        case .write(let node, let origin): "node:\(node) still lacked at \(end) what node:\(origin) wrote at \(start)"
        case .event(let node): "a subscriber of node:\(node) still lacked at \(end) what was written at \(start)"
        case .confirmation(let node): "node:\(node) still lacked at \(end) the confirmations of what it wrote at \(start)"
        case .catchUp: "the catch-up that began at \(start) was unfinished at \(end)"
        }
    }
}

/// A wait that never ends gives no latency sample. An upper bound must also hold if it counts with the time that it has lasted.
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
            writes[index].end = end(ofProcessAt: write.origin, after: write.start, atLatest: write.end)
        }
        writes.sort { ($0.end, $0.node, $0.origin, $0.name.version) < ($1.end, $1.node, $1.origin, $1.name.version) }
        var all = metrics
        for write in writes { all.assumeApplied(write) }
        let events = unsentEvents(of: writes, at: cluster.now)
        for wait in events { all.subscription.record(wait.length) }
        let confirmations = metrics.unconfirmedWrites.map { write in
            let last = end(ofProcessAt: write.origin, after: write.at, atLatest: cluster.now)
            return UnfinishedWait(subject: .confirmation(node: write.origin), start: write.at, end: last)
        }
        for wait in confirmations { all.confirmation.record(wait.length) }
        let recoveries = catchUps.map { UnfinishedWait(subject: .catchUp, start: $0.begun, end: cluster.now) }
        for wait in recoveries { all.catchUp.record(wait.length) }
        for (check, latency) in checks.latencyBounds {
            let waits: [UnfinishedWait] =
                switch latency {
                case .propagation, .coverage: arrivals(of: writes, matching: checks.condition(of: check), in: cluster)
                case .subscription: events
                case .confirmation: confirmations
                case .catchUp: recoveries
                }
            checks.include(waits, inCheck: check, metrics: all)
        }
    }

    private func arrivals(of writes: [RunMetrics.Undelivered], matching condition: Condition?, in cluster: some ClusterView)
        -> [UnfinishedWait]
    {
        writes.compactMap { write in
            let subject = ConditionSubject(observer: write.node, target: write.origin, from: write.start, to: write.end)
            if let condition, !holds(condition, for: subject, in: cluster) { return nil }
            return UnfinishedWait(subject: .write(node: write.node, origin: write.origin), start: write.start, end: write.end)
        }
    }

    /// What each subscriber still waited for when it left: the writes that its node lacked, and those that it could not pass on.
    private func unsentEvents(of writes: [RunMetrics.Undelivered], at now: Instant) -> [UnfinishedWait] {
        var waits: [UnfinishedWait] = []
        for (subscriber, delayed) in subscribers {
            let (node, last) = (subscriber.node, min(subscriber.to, now))
            for write in writes where write.node == node && subscriber.from <= write.start && write.start < last {
                waits.append(UnfinishedWait(subject: .event(node: node), start: write.start, end: min(write.end, last)))
            }
            for start in delayed where subscriber.from <= start {
                waits.append(
                    UnfinishedWait(subject: .event(node: node), start: start, end: end(ofProcessAt: node, after: start, atLatest: last)))
            }
        }
        return waits
    }

    private func end(ofProcessAt node: Int, after start: Instant, atLatest limit: Instant) -> Instant {
        min(limit, stops.first { $0.node == node && $0.at >= start }?.at ?? limit)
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
