import PatinaProtocol
import PatinaSimDisk
import PatinaSimMeasures
import PatinaSimScenario
import PatinaStore

/// What the simulator shows the referee.
extension Simulation: ClusterView {
    package var now: Instant { clock.now }
    package var observed: [Host] { hosts }
    package func node(of actor: ActorID) -> Int? { hostOf[actor] }
    package func isShared(_ actor: ActorID) -> Bool { sharedIdentities.contains(actor) }
    package func schedulePoll(at time: Instant) { timeline.heap.push(.poll, at: time.nanoseconds) }

    package func contentDigest(at host: Host) throws(UnreadableContent) -> Fingerprint? { try host.contentDigest() }

    package func visitRows(ofTable table: Int, at host: Host, _ visit: ([Value]) -> Void) throws(UnreadableContent) -> Bool {
        try host.visitRows(of: scenario.tables[table], losses: losses, visit)
    }

    package func wasWhole(between left: Int, and right: Int, since start: Instant) -> Bool {
        transport.network.wasWhole(between: left, and: right, since: start)
    }
}

/// The checks that only a simulator can make: it may ask every store at any moment. Nothing here changes what happens.
extension Simulation {
    /// The regular look: one node at a time, each in its turn.
    package func look() {
        let host = referee.look(at: self)
        if let ledger = host.ledger {
            stores.checkStore(of: host)
            stores.checkOrigin(of: host)
            if referee.checks.watches(.noAcknowledgedWriteLost), !host.hasLostData,
                let missing = referee.acknowledged.missing(from: ledger, onlyHost: host.index)
            {
                referee.checks.violated(.noAcknowledgedWriteLost, at: clock.now, "node:\(host.index) itself lacks \(missing)")
            }
            host.process?.node.checkInvariants()
        }
        timeline.heap.push(.look, at: (clock.now + Referee.lookInterval).nanoseconds)
    }

    /// Adds up what the audits of a process that ends have found.
    func count(_ audit: AuditStatus) {
        referee.metrics.auditedRows += audit.rows
        referee.metrics.mendedRows += audit.repaired
        // What was dropped, or deleted and forgotten, explains the others.
        referee.metrics.openRows += audit.refused + UInt64(audit.unresolved.count { $0.cause == .differs })
    }

    /// Faults that change rows past the store, or take versions back that others have.
    private static let spoilers: Set<String> = ["foreign-write", "bit-flip", "restore-backup", "clone"]

    /// No scenario asks for this one: where nobody wrote past a store, or dropped what others have kept, rows that an audit finds to differ
    /// were merged wrongly.
    private var differingReplicas: SimulationReport.CheckResult? {
        let (mended, open) = (referee.metrics.mendedRows, referee.metrics.openRows)
        let isSpoilt = !losses.isEmpty || scenario.faults.contains { Self.spoilers.contains($0.kind) }
        guard mended + open > 0, mutant == nil, !isSpoilt else { return nil }
        return SimulationReport.CheckResult(
            name: "replicas agree", valid: false, detail: "audits had to mend \(mended) rows, and left \(open) that differ")
    }

    package func finish() -> SimulationReport {
        for host in hosts {
            guard let process = host.process else { continue }
            process.node.checkInvariants()
            count(process.node.auditStatus)
            stores.checkStore(of: host)
            stores.checkOrigin(of: host)
            if referee.checks.watches(.ledgerMatchesStore), let store = process.store,
                let problem = LedgerCopy.difference(process.node, store)
            {
                referee.checks.violated(.ledgerMatchesStore, at: clock.now, "node:\(host.index): \(problem)")
            }
        }
        referee.metrics.transactionsWaiting = hosts.reduce(0) { $0 + UInt64($1.waiting.count) }
        var marks = strikes
        marks.add(transport.network.marks)
        referee.marks = marks
        referee.finish(self)
        oracle.check(losses: losses)
        stores.doubtWithoutStores(hasSubscribers: !subscribers.clients.isEmpty)
        let own = ownSQL?.finish(in: self) ?? []
        // No message follows that would bring it to the recorder.
        if let first = referee.checks.firstViolation { referee.recorder?.violated(at: first) }
        let metrics = referee.metrics
        let numbers = ReportMetrics.all.compactMap { SimulationReport.Metric($0, of: metrics) }
        var results = referee.checks.results(metrics: numbers) + own
        if let first = stores.failures.first {
            // No scenario asks for this one: a store that fails by itself invalidates every run.
            results.append(
                SimulationReport.CheckResult(
                    name: "stores work", valid: false, detail: "\(stores.failures.count) failures; first: \(first)"))
        }
        if let differing = differingReplicas { results.append(differing) }
        results += referee.idleFaults
        var report = SimulationReport(
            scenario: scenario.name, scenarioHash: scenario.hash, seed: seed, traceHash: timeline.trace.digest.description,
            simulatedTime: scenario.duration, wallTime: nil, events: events, messagesDelivered: metrics.deliveredMessages,
            bytesDelivered: metrics.deliveredBytes, checks: results, metrics: numbers,
            chaos: scenario.chaos.points.map { SimulationReport.Strikes(point: $0.name, count: metrics.strikes(of: $0)) })
        report.faults = referee.faultOutcomes
        names.rename(in: &report)
        return report
    }
}

extension Simulation {
    package var names: NodeNames {
        NodeNames(writer: node(of:), listener: { [count = hosts.count] in SimulatedAddress.index(of: $0, among: count) })
    }
}
