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
    let handovers: HandoverChecker
    private let findings: AgentFindings
    private let hosts: [SimulatedHost]
    private let mayDiffer: Bool
    /// The last write of each row, by its table and key. Never iterated.
    private var lastWrites: [[UInt64]: ActorVersion] = [:]

    /// Returns nil unless the scenario selects an agent's defaults.
    init?(scenario: Scenario, hosts: [SimulatedHost], clock: VirtualClock, referee: Referee) {
        guard scenario.node.machine.isAgent else { return nil }
        findings = AgentFindings(hostCount: hosts.count, clock: clock, referee: referee)
        (self.hosts, mayDiffer) = (hosts, scenario.hasAbsence(beyond: .tombstones))
        availability = AvailabilityChecker(findings, hosts: hosts)
        (identities, keys) = (IdentityChecker(findings), KeyChecker(findings, hosts: hosts))
        (tokens, drops) = (TokenChecker(findings), DropChecker(findings, hosts: hosts))
        handovers = HandoverChecker(findings, hosts: hosts)
    }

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

    func checkPeriodically() {
        drops.checkPeriodically()
        for host in hosts where host.isUp && !host.isStalled {
            findings.readStatus(of: host)
            availability.checkIsolation(of: host)
            tokens.check(host)
        }
    }

    func processEnds(at host: SimulatedHost) {
        findings.readStatus(of: host)
        handovers.processEnds(at: host)
        host.lastLedger = host.ledger
    }

    /// The removed hosts have been stopped.
    func finish() -> [SimulationReport.CheckResult] {
        checkPeriodically()
        let running = hosts.filter(\.isUp)
        drops.finish(members: running)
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
