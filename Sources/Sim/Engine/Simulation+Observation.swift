import PatinaProtocol
import PatinaSimDisk
import PatinaSimMeasures
import PatinaSimScenario
import PatinaStore

/// Gives the `Referee`, which evaluates the checks, read access to the simulated cluster.
extension Simulation: ClusterView {
    package var now: Instant { clock.now }
    package var observed: [SimulatedHost] { hosts }
    package func node(of actor: ActorID) -> Int? { hostOf[actor] }
    package func isShared(_ actor: ActorID) -> Bool { sharedIdentities.contains(actor) }
    package func schedulePoll(at time: Instant) { timeline.heap.push(.poll, at: time.nanoseconds) }

    package func contentDigest(at host: SimulatedHost) throws(UnreadableContent) -> Fingerprint? { try host.contentDigest() }

    package func visitRows(ofTable table: Int, at host: SimulatedHost, _ visit: ([Value]) -> Void) throws(UnreadableContent) -> Bool {
        try host.visitRows(of: scenario.tables[table], losses: losses, visit)
    }

    package func wasWhole(between left: Int, and right: Int, since start: Instant) -> Bool {
        transport.network.wasWhole(between: left, and: right, since: start)
    }
}

/// The periodic and final checks, and the report. Nothing here affects the run.
extension Simulation {
    /// The periodic invariant check, of one node at a time in round-robin order.
    package func checkInvariants() {
        let host = referee.checkNextNode(at: self)
        if let ledger = host.ledger {
            if !host.awaitsRepair { stores.checkStore(of: host) }
            stores.checkOrigin(of: host)
            if referee.checks.watches(.noAcknowledgedWriteLost), !host.hasLostData,
                let missing = referee.acknowledged.missing(from: ledger, onlyHost: host.index)
            {
                referee.checks.violated(.noAcknowledgedWriteLost, at: clock.now, "node:\(host.index) itself lacks \(missing)")
            }
            host.process?.node.checkInvariants()
        }
        removals?.checkMembers(in: self)
        agents?.checkPeriodically()
        if agents?.services != nil { for host in hosts { markBackendFailures(at: host) } }
        trust?.checkPeriodically()
        if let agents { for host in hosts { agents.read(at: host, losses: losses) } }
        timeline.heap.push(.invariantCheck, at: (clock.now + Referee.checkInterval).nanoseconds)
    }

    /// Adds the audit counters of a process that is ending to the metrics.
    func count(_ audit: AuditStatus) {
        referee.metrics.auditedRows += audit.rows
        referee.metrics.repairedRows += audit.repaired
        referee.metrics.refusedRepairs += audit.refused
        // Other causes, such as dropped columns and expired tombstones, are expected.
        referee.metrics.openRows += UInt64(audit.unresolved.count { $0.cause == .differs })
    }

    package func finish() -> SimulationReport {
        if let setupProblem { return report(of: [setupProblem], metrics: []) }
        for host in hosts { SimulatedWriter(self, host).evict() }
        removals?.finish(in: self)
        // The final checks concern the running hosts.
        for host in hosts where host.isRemoved { crash(host) }
        for host in hosts {
            guard let process = host.process else { continue }
            process.node.checkInvariants()
            count(process.node.auditStatus)
            stores.checkStore(of: host)
            stores.checkOrigin(of: host)
            if referee.checks.watches(.ledgerMatchesStore), let store = process.store,
                let problem = LedgerComparison.difference(process.node, store)
            {
                referee.checks.violated(.ledgerMatchesStore, at: clock.now, "node:\(host.index): \(problem)")
            }
        }
        referee.metrics.transactionsWaiting = hosts.reduce(0) { $0 + UInt64($1.waiting.count) }
        var marks = faultEffects
        marks.add(transport.network.marks)
        referee.marks = marks
        agents?.exemptDocumentedLosses()
        referee.subscribers = subscribers.clients.map { ($0.subscriber, $0.delayed) }
        referee.finish(self)
        trust?.finish()
        oracle.check(losses: losses)
        let ofAgents = agents?.finish(in: self) ?? []
        stores.markUnevaluatedWithoutStores(hasSubscribers: !subscribers.clients.isEmpty)
        let own = (sqlRunner?.finish(in: self) ?? []) + referee.workloads.results
        // The recorder normally learns of a violation with the next message, and there will be none.
        if let first = referee.checks.firstViolation { referee.recorder?.violated(at: first) }
        let numbers = ReportMetrics.all.compactMap { SimulationReport.Metric($0, of: referee.metrics) }
        var results = referee.checks.results(metrics: numbers) + own
        referee.requireOwnChecks(in: &results)
        if let first = stores.failures.first {
            // An implicit check: a store error that no fault explains invalidates the run.
            results.append(
                SimulationReport.CheckResult(
                    name: "stores work", valid: false, detail: "\(stores.failures.count) failures; first: \(first)"))
        }
        if mutant == nil, let differing = stores.differingReplicas(losses: losses, explained: agents?.explainedRepairs) {
            results.append(differing)
        }
        let absent = faults.absences(beyond: .tombstones).flatMap(\.nodes)
        results += (removals?.failures ?? []) + (sharedSchema?.failures(without: absent) ?? []) + ofAgents
        results += referee.separation.failures + referee.faultChecks
        return report(of: results, metrics: numbers)
    }

    private func report(of results: [SimulationReport.CheckResult], metrics numbers: [SimulationReport.Metric]) -> SimulationReport {
        let metrics = referee.metrics
        var report = SimulationReport(
            scenario: scenario.name, scenarioHash: scenario.hash, seed: seed, traceHash: timeline.trace.digest.description,
            simulatedTime: scenario.duration, wallTime: nil, events: events, messagesDelivered: metrics.deliveredMessages,
            bytesDelivered: metrics.deliveredBytes, checks: results, metrics: numbers,
            chaos: scenario.chaos.points.map { SimulationReport.Strikes(point: $0.name, count: metrics.strikes(of: $0)) })
        (report.faults, report.writes) = (referee.faultOutcomes, referee.workloads.writes)
        report.coverage = agents?.findings.coverage ?? []
        report.durability = scenario.durability
        names.rename(in: &report)
        return report
    }
}

extension Simulation {
    package var names: NodeNames {
        NodeNames(writer: node(of:), listener: { [count = hosts.count] in SimulatedAddress.index(of: $0, among: count) })
    }
}
