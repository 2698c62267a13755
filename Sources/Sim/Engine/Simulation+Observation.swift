import CSQLite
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
    package func schedulePoll(at time: Instant) { heap.push(.poll, at: time.nanoseconds) }

    package func wasWhole(between left: Int, and right: Int, since start: Instant) -> Bool {
        network.wasWhole(between: left, and: right, since: start)
    }

    package func contentDigest(at host: Host) throws(UnreadableContent) -> Fingerprint? {
        guard let process = host.process, let store = process.store else { return nil }
        // A disk that fails now and then draws for each read.
        let state = host.hasFailingDisk ? nil : VerifiedState(store)
        if let known = process.content, known.of == state { return known.digest }
        do throws(StoreError) {
            let digest = try store.contentFingerprint()
            process.content = state.map { (digest, $0) }
            return digest
        } catch {
            throw UnreadableContent("\(error)")
        }
    }

    package func visitRows(ofTable table: Int, at host: Host, _ visit: ([Value]) -> Void) throws(UnreadableContent) -> Bool {
        let table = scenario.tables[table]
        guard let store = host.process?.store, !losses.wasDropped(table.name) else { return false }
        do throws(StoreError) {
            let reader = try store.makeReader()
            defer { reader.close() }
            guard let copy = try TableCopy(of: table.name, in: reader) else { return false }
            let keys = table.keys.map(\.name)
            let columns = table.values.map { column in
                copy.has(column.name) && !losses.wasDropped(table.name, column: column.name) ? WorkloadTable.quote(column.name) : "NULL"
            }
            let names = (keys.map(WorkloadTable.quote) + columns).joined(separator: ", ")
            let cursor = try reader.prepare(Statement("SELECT \(names) FROM \(WorkloadTable.quote(table.name))"))
            var defaults: [Value?] = []
            while var row = try cursor.next() {
                let key = Array(row.prefix(keys.count))
                if defaults.isEmpty { defaults = table.values.map { copy.stored(nil, in: $0.name, keys: keys, key) } }
                // A column that was never written holds its default, which may look like the number of a write.
                for (place, value) in defaults.enumerated() where row[keys.count + place] == value { row[keys.count + place] = .null }
                visit(row)
            }
        } catch {
            throw UnreadableContent("\(error)")
        }
        return true
    }
}

extension Host: ObservedNode {
    package var isUp: Bool { process != nil }
    package var generation: UInt64? { process.flatMap { $0.store?.generation ?? light?.generation } }
    /// That of a light store is its node's: `Simulation.checkLightStore`.
    package var ledger: VersionLedger? { process.map { $0.store?.ledger ?? $0.node.ledger } }
    /// The last version of its own that the store of the present process has.
    var ownHead: UInt64 { process?.store?.ledger.head(of: identity) ?? UInt64(light?.shelf.places(of: identity).count ?? 0) }
    package var believedLedger: VersionLedger? { process?.node.ledger }
    package var status: NodeStatus? { process?.node.status }
    package var limits: Limits { settings.limits }
    package var members: [Member] { process?.node.members ?? [] }
    package var aliveMembers: [MemberRecord] { process?.node.aliveMembers ?? [] }
    package var ownAttributes: MemberAttributes? { wire == .earlier ? nil : process?.node.configuration.attributes }
    package func condition(of actor: ActorID) -> NodeHealth? { process?.node.health(of: actor)?.health }
    package var tellsCondition: Bool { settings.machine.tellsCondition && wire != .earlier }
}

/// The checks that only a simulator can make: it may ask every store at any moment. Nothing here changes what happens.
extension Simulation {
    /// The regular look: one node at a time, each in its turn.
    package func look() {
        let host = referee.look(at: self)
        if let ledger = host.ledger {
            checkStore(of: host)
            checkOrigin(of: host)
            if referee.checks.watches(.noAcknowledgedWriteLost), !host.hasLostData,
                let missing = referee.acknowledged.missing(from: ledger, onlyHost: host.index)
            {
                referee.checks.violated(.noAcknowledgedWriteLost, at: clock.now, "node:\(host.index) itself lacks \(missing)")
            }
            host.process?.node.checkInvariants()
        }
        heap.push(.look, at: (clock.now + Referee.lookInterval).nanoseconds)
    }

    private func checkOrigin(of host: Host) {
        guard referee.checks.watches(.noVersionFromNowhere), let ledger = host.process?.node.ledger else { return }
        let open = hosts.filter(\.isUp).map { (host: $0.index, actor: $0.identity, head: $0.ownHead) }
        if let problem = origins.problem(ledger, open: open) {
            referee.checks.violated(.noVersionFromNowhere, at: clock.now, "node:\(host.index) \(problem)")
        }
    }

    private func checkStore(of host: Host) {
        if let store = host.process?.store { checkBookkeeping(of: store, at: host) } else { checkLightStore(of: host) }
    }

    private func checkBookkeeping(of store: Store, at host: Host) {
        guard referee.checks.watches(.bookkeepingMatchesRows) else { return }
        // What was right is right as long as nothing is written.
        if let state = VerifiedState(store), host.process?.verified == state { return }
        do throws(StoreError) {
            let problems = try store.verify()
            host.process?.verified = VerifiedState(store)
            if let first = problems.first {
                referee.checks.violated(
                    .bookkeepingMatchesRows, at: clock.now, "node:\(host.index), \(problems.count) problems: \(first)")
            }
        } catch {
            // Reading may need room for the log's index: that there is none, or that a fault of the scenario refuses it, says nothing of
            // the rows. The next look will.
            if case .sqlite(let code, _, _) = error, code & 0xFF == SQLITE_FULL { return }
            if let disk = host.disk, disk.isDead || disk.faults != SimulatedDisk.Faults() { return }
            referee.checks.violated(.bookkeepingMatchesRows, at: clock.now, "node:\(host.index) cannot be verified: \(error)")
        }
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
            checkStore(of: host)
            checkOrigin(of: host)
            if referee.checks.watches(.ledgerMatchesStore), let store = process.store,
                let problem = LedgerCopy.difference(process.node, store)
            {
                referee.checks.violated(.ledgerMatchesStore, at: clock.now, "node:\(host.index): \(problem)")
            }
        }
        referee.metrics.transactionsWaiting = hosts.reduce(0) { $0 + UInt64($1.waiting.count) }
        var marks = strikes
        marks.add(network.marks)
        referee.marks = marks
        referee.finish(self)
        checkOracle()
        doubtWithoutStores()
        let own = finishOwnSQL()
        // No message follows that would bring it to the recorder.
        if let first = referee.checks.firstViolation { referee.recorder?.violated(at: first) }
        let metrics = referee.metrics
        let numbers = ReportMetrics.all.compactMap { SimulationReport.Metric($0, of: metrics) }
        var results = referee.checks.results(metrics: numbers) + own
        if let first = storeFailures.first {
            // No scenario asks for this one: a store that fails by itself invalidates every run.
            results.append(
                SimulationReport.CheckResult(name: "stores work", valid: false, detail: "\(storeFailures.count) failures; first: \(first)"))
        }
        if let differing = differingReplicas { results.append(differing) }
        results += referee.idleFaults
        var report = SimulationReport(
            scenario: scenario.name, scenarioHash: scenario.hash, seed: seed, traceHash: trace.digest.description,
            simulatedTime: scenario.duration, wallTime: nil, events: events, messagesDelivered: metrics.deliveredMessages,
            bytesDelivered: metrics.deliveredBytes, checks: results, metrics: numbers,
            chaos: scenario.chaos.points.map { SimulationReport.Strikes(point: $0.name, count: metrics.strikes(of: $0)) })
        report.faults = referee.faultOutcomes
        names.rename(in: &report)
        return report
    }
}
