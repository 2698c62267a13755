import PatinaHost
import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario
import PatinaStore

/// The implicit checks of a scenario with an agent's defaults (`HostCheck`). They ask whether each result is right, and not only whether
/// the hosts agree. They do not affect the run.
final class AgentChecks {
    let availability: AvailabilityChecker
    let identities: IdentityChecker
    let keys: KeyChecker
    let tokens: TokenChecker
    let drops: DropChecker
    let migrations: MigrationChecker
    let serial: SerialChecker
    let handovers: HandoverChecker
    let reads: ReadChecker
    let positions: PositionChecker
    let recovery: RecoveryChecker
    private let errors: ErrorChecker
    private let latestWrites: LatestWriteChecker
    private let removedWrites: RemovedWriteChecker
    private let oracle: OracleChecker
    private let referee: Referee
    let history: FaultHistory
    /// Nil unless the scenario has services. Unlike the checks, it takes part in the run.
    var services: ServiceCluster?
    let findings: AgentFindings
    private let hosts: [SimulatedHost]
    private let mayDiffer: Bool
    /// The last write of each row, by its table and key. Never iterated.
    private var lastWrites: [[UInt64]: ActorVersion] = [:]

    /// Returns nil unless the scenario selects an agent's defaults.
    init?(
        scenario: Scenario, hosts: [SimulatedHost], clock: VirtualClock, referee: Referee, oracle: OracleChecker,
        transport: SimulatedTransport
    ) {
        guard scenario.node.machine.isAgent else { return nil }
        (self.oracle, self.referee) = (oracle, referee)
        history = FaultHistory(hosts: hosts, transport: transport, expiry: referee.faults.absences(beyond: .tombstones).map(\.end).min())
        findings = AgentFindings(history, clock: clock, referee: referee)
        (self.hosts, mayDiffer) = (hosts, scenario.hasAbsence(beyond: .tombstones))
        availability = AvailabilityChecker(findings, hosts: hosts)
        (identities, keys) = (IdentityChecker(findings), KeyChecker(findings, hosts: hosts, mayDiffer: mayDiffer))
        (tokens, drops) = (TokenChecker(findings), DropChecker(findings, hosts: hosts))
        migrations = MigrationChecker(findings, scenario: scenario, hosts: hosts)
        (serial, handovers) = (SerialChecker(findings, hosts: hosts), HandoverChecker(findings, hosts: hosts))
        reads = ReadChecker(findings, scenario: scenario, hosts: hosts, oracle: oracle)
        recovery = RecoveryChecker(findings, scenario: scenario)
        positions = PositionChecker(findings, hosts: hosts)
        errors = ErrorChecker(findings, scenario: scenario, hosts: hosts)
        (latestWrites, removedWrites) = (LatestWriteChecker(findings, hosts: hosts), RemovedWriteChecker(findings, hosts: hosts))
    }

    var commits: CommitChecker { CommitChecker(findings: findings) }
    var clock: VirtualClock { findings.clock }

    var outcome: HostOutcome {
        get { findings.outcome }
        set { findings.outcome = newValue }
    }

    func started(_ host: SimulatedHost) {
        history.started(host)
        availability.started(host)
        recovery.started(host)
        identities.started(host)
    }

    /// - Parameter isClients: a workload sent the transaction, and not a controller or an operator.
    func committed(_ outcome: TransactionOutcome, version: UInt64, rows: [RowWrite], isClients: Bool, at host: SimulatedHost) {
        history.wrote(version, at: host)
        reads.wrote(ActorVersion(host.identity, version))
        if !rows.isEmpty { latestWrites.wrote(version, at: host) }
        if isClients { removedWrites.wrote(version, at: host) }
        if outcome.chunks.count > 1 { findings.outcome.splitTransactions += 1 }
        for row in rows {
            let previous = lastWrites.updateValue(ActorVersion(host.identity, version), forKey: [UInt64(row.table), row.key])
            if let previous, !host.has(previous) { findings.outcome.conflicts += 1 }
        }
    }

    /// A client reads at a host. That happens once a second, and whenever the store has done something that could split a transaction.
    func read(at host: SimulatedHost, losses: SchemaLosses) {
        reads.check(host, losses: losses)
        if !host.isLeased { readMigrations(at: host) }
        positions.check(host)
    }

    private func readMigrations(at host: SimulatedHost) {
        guard migrations.hasFills, findings.count(.wholeMigrations, isInForce: reads.canRead(host) && !reads.maySplit(at: host)) else {
            return
        }
        migrations.read(at: host)
    }

    func stored(_ task: StoreTask, _ reply: StoreReply, at host: SimulatedHost, losses: SchemaLosses) {
        if case .snapshot(.installed) = reply { return read(at: host, losses: losses) }
        guard case .applied = reply, case .apply(let chunks, let empties) = task, let ledger = host.ledger else { return }
        let group = VersionGroup(chunks: chunks, empties: empties)
        if chunks.contains(where: { $0.controlTable != nil }) { readMigrations(at: host) }
        guard group.omitsCells else { return }
        let isStored =
            group.chunks.allSatisfy { ledger.contains($0.id) }
            && group.empties.allSatisfy { ledger.lacking(IntervalSet($0.versions), of: $0.actor).isEmpty || $0.discardsPieces }
        if !isStored { findings.outcome.withheldGroups += 1 }
        read(at: host, losses: losses)
    }

    func checkPeriodically() {
        history.sample()
        drops.checkPeriodically()
        removedWrites.checkPeriodically()
        serial.checkPeriodically(readable: hosts.filter { $0.isUp && reads.canRead($0) })
        let failing = services?.checkPeriodically()
        for host in hosts where !host.isUp || host.pausedBy > 0 { recovery.check(host, problems: nil) }
        for host in hosts where host.isUp && !host.isStalled {
            let problems = findings.readStatus(of: host)
            recovery.check(host, problems: problems)
            errors.check(host, problems: problems, failing: failing?[host.index])
            reads.checkPartialRows(at: host)
            latestWrites.review(host)
            availability.checkIsolation(of: host)
            tokens.check(host)
        }
    }

    func processEnds(at host: SimulatedHost) {
        findings.readStatus(of: host)
        handovers.processEnds(at: host)
        history.processEnds(at: host)
        host.services?.end()
        host.lastLedger = host.ledger
    }

    /// The number of repairs that the documented limits explain; nil unless the scenario accepts those.
    var explainedRepairs: UInt64? {
        guard hosts[0].settings.acceptsLimits else { return nil }
        let doubtful = oracle.log.rows(writtenBy: history.ambiguous).count + oracle.log.rows(writtenBy: history.endangered).count
        return UInt64(doubtful * hosts.count + hosts.map(\.foreignRows).reduce(0, +))
    }

    /// Tells the final checks of rows what the documented limits allow, if the scenario accepts those.
    func exemptDocumentedLosses() {
        if hosts[0].settings.acceptsLimits { findings.outcome.destroyedVersions = oracle.exemptDestroyed(among: history.endangered) }
        let lacking = oracle.exemptExpiredDeletions()
        // A clone reissues its writes in other versions, which may be among the refused ones.
        for versions in [history.ambiguous, history.reissued] where !lacking.isEmpty {
            referee.acknowledged.exempt(versions: versions, andDeletedRows: false)
        }
        for node in lacking {
            findings.allow(.differences, ifReported: .unappliedWrites, by: [node], since: clock.now, "node:\(node) lacks transactions")
        }
        let rows = referee.acknowledged.rowCounts
        findings.count(Check.always(.noAcknowledgedWriteLost).name, occasions: UInt64(rows.written), judged: UInt64(rows.checked))
        findings.count(Check.always(.matchesOracle).name, occasions: UInt64(oracle.log.rows.count), judged: UInt64(oracle.log.checkedRows))
    }

    /// The removed hosts have been stopped, and the scenario's own checks have ended.
    func finish(in cluster: some ClusterView) -> [SimulationReport.CheckResult] {
        latestWrites.finish(referee, in: cluster)
        checkPeriodically()
        let running = hosts.filter(\.isUp)
        recovery.finish(members: running)
        drops.finish(members: running)
        migrations.finish(members: running.filter(reads.canRead))
        serial.finish(members: running.filter(reads.canRead))
        for host in running {
            keys.checkKeys(of: host)
            findings.outcome.retiredRanges += UInt64(host.process?.agent?.identities.ownRanges.count(where: \.isRetired) ?? 0)
            let collected = try? host.process?.rows(of: Statement("SELECT 1 FROM __patina_meta WHERE key LIKE '%newest%'"))
            if collected?.isEmpty == false { findings.outcome.collectors += 1 }
        }
        if mayDiffer, Set(running.compactMap { try? $0.contentDigest() }).count > 1 {
            findings.allow(.differences, ifReported: .differingRows, since: clock.now, "the rows of the hosts differ")
        }
        return findings.finish(removed: hosts.filter(\.isRemoved).map(\.index))
    }
}
