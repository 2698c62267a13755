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
    let handovers: HandoverChecker
    let reads: ReadChecker
    let positions: PositionChecker
    let recovery: RecoveryChecker
    /// Nil unless the scenario has services. Unlike the checks, it takes part in the run.
    var services: ServiceCluster?
    let findings: AgentFindings
    private let hosts: [SimulatedHost]
    private let mayDiffer: Bool
    /// The last write of each row, by its table and key. Never iterated.
    private var lastWrites: [[UInt64]: ActorVersion] = [:]

    /// Returns nil unless the scenario selects an agent's defaults.
    init?(scenario: Scenario, hosts: [SimulatedHost], clock: VirtualClock, referee: Referee, oracle: OracleChecker) {
        guard scenario.node.machine.isAgent else { return nil }
        findings = AgentFindings(hostCount: hosts.count, clock: clock, referee: referee)
        (self.hosts, mayDiffer) = (hosts, scenario.hasAbsence(beyond: .tombstones))
        availability = AvailabilityChecker(findings, hosts: hosts)
        (identities, keys) = (IdentityChecker(findings), KeyChecker(findings, hosts: hosts, mayDiffer: mayDiffer))
        (tokens, drops) = (TokenChecker(findings), DropChecker(findings, hosts: hosts))
        migrations = MigrationChecker(findings, scenario: scenario, hosts: hosts)
        handovers = HandoverChecker(findings, hosts: hosts)
        reads = ReadChecker(findings, scenario: scenario, hostCount: hosts.count, oracle: oracle)
        recovery = RecoveryChecker(findings, scenario: scenario)
        positions = PositionChecker(findings, hosts: hosts)
    }

    var commits: CommitChecker { CommitChecker(findings: findings) }
    var clock: VirtualClock { findings.clock }

    var outcome: HostOutcome {
        get { findings.outcome }
        set { findings.outcome = newValue }
    }

    func committed(_ outcome: TransactionOutcome, version: UInt64, rows: [RowWrite], at host: SimulatedHost) {
        if outcome.chunks.count > 1 { findings.outcome.splitTransactions += 1 }
        for row in rows {
            let previous = lastWrites.updateValue(ActorVersion(host.identity, version), forKey: [UInt64(row.table), row.key])
            if let previous, !host.has(previous) { findings.outcome.conflicts += 1 }
        }
    }

    /// A client reads at a host. That happens once a second, and whenever the store has done something that could split a transaction.
    func read(at host: SimulatedHost, losses: SchemaLosses) {
        reads.check(host, losses: losses)
        if !reads.isSuspended, !host.isLeased { migrations.read(at: host) }
        positions.check(host)
    }

    func stored(_ task: StoreTask, _ reply: StoreReply, at host: SimulatedHost, losses: SchemaLosses) {
        if case .snapshot(.installed) = reply { return read(at: host, losses: losses) }
        guard case .applied = reply, case .apply(let chunks, let empties) = task, let ledger = host.ledger else { return }
        let group = VersionGroup(chunks: chunks, empties: empties)
        if !reads.isSuspended, chunks.contains(where: { $0.controlTable != nil }) { migrations.read(at: host) }
        guard group.omitsCells else { return }
        let isStored =
            group.chunks.allSatisfy { ledger.contains($0.id) }
            && group.empties.allSatisfy { ledger.lacking(IntervalSet($0.versions), of: $0.actor).isEmpty || $0.discardsPieces }
        if !isStored { findings.outcome.withheldGroups += 1 }
        read(at: host, losses: losses)
    }

    func checkPeriodically() {
        drops.checkPeriodically()
        services?.checkPeriodically()
        for host in hosts where !host.isUp || host.pausedBy > 0 { recovery.check(host, problems: nil) }
        for host in hosts where host.isUp && !host.isStalled {
            recovery.check(host, problems: findings.readStatus(of: host))
            availability.checkIsolation(of: host)
            tokens.check(host)
        }
    }

    func processEnds(at host: SimulatedHost) {
        findings.readStatus(of: host)
        handovers.processEnds(at: host)
        services?.processEnds(at: host)
        host.lastLedger = host.ledger
    }

    /// The removed hosts have been stopped.
    func finish() -> [SimulationReport.CheckResult] {
        checkPeriodically()
        let running = hosts.filter(\.isUp)
        recovery.finish(members: running)
        drops.finish(members: running)
        if !reads.isSuspended { migrations.finish(members: running) }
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
