import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// Reads a host's rows during the run, and checks that they are what the whole transactions in its ledger produce.
///
/// `?after` returns once the ledger has a version, so this also shows that it never returns an older value. A read covers the rows of the
/// versions that the host has applied since the last one. It needs the log of `matches-oracle`.
final class ReadChecker {
    private let findings: AgentFindings
    private let scenario: Scenario
    private let oracle: OracleChecker
    /// Each host's ledger at its last read.
    private var read: [VersionLedger]
    /// Rows were changed behind a store's back, version numbers were used twice, or a host was too far behind to keep transactions whole.
    var isSuspended = false

    init(_ findings: AgentFindings, scenario: Scenario, hostCount: Int, oracle: OracleChecker) {
        (self.findings, self.scenario, self.oracle) = (findings, scenario, oracle)
        read = Array(repeating: VersionLedger(), count: hostCount)
    }

    func check(_ host: SimulatedHost, losses: SchemaLosses) {
        guard let process = host.process, let store = process.store, let ledger = host.ledger else { return }
        let mayHaveLostCommits = host.isDamaged && host.settings.machine.synchronous == .normal
        if process.node.hasSplitGroups || store.hasWaivedOverdue || mayHaveLostCommits { isSuspended = true }
        guard !isSuspended, ledger.fingerprint != read[host.index].fingerprint, !process.node.skipsRefusals(at: findings.clock.now),
            host.disk.map({ !$0.isDead && $0.faults.readErrors == 0 }) ?? true
        else { return }
        let expected = oracle.log.outcome(ofRowsWrittenBy: read[host.index].unapplied(among: ledger.completeVersions), in: ledger)
        read[host.index] = ledger
        guard expected.tables.contains(where: { !$0.writes.isEmpty }) else { return }
        findings.outcome.checkedReads += 1
        guard !expected.tables.allSatisfy({ isEqual($0, process) }) else { return }
        // This is slow, but it knows about converted values and dropped columns.
        var tables = 0
        let all = oracle.log.outcome { ledger[$0]?.complete ?? IntervalSet() }
        guard let difference = try? oracle.difference(all, store, of: host, losses: losses, &tables) else { return }
        findings.violated(.wholeTransactions, "node:\(host.index), \(difference)")
        isSuspended = true
    }

    private func isEqual(_ table: OracleLog.Outcome.Table, _ process: Process) -> Bool {
        guard let shape = scenario.writtenTables.first(where: { folded($0.name) == folded(table.name) }) else { return true }
        let columns = (table.columns.map(WorkloadTable.quote) + ["1"]).joined(separator: ", ")
        let condition = shape.keys.map { "\(WorkloadTable.quote($0.name)) = ?" }.joined(separator: " AND ")
        let sql = "SELECT \(columns) FROM \(WorkloadTable.quote(table.name)) WHERE \(condition)"
        // unordered: only the conjunction counts.
        return table.writes.keys.allSatisfy { key in
            guard let rows = try? process.rows(of: Statement(sql, .positional(key))) else { return false }
            guard let row = rows.first, let written = table.rows[key] else { return rows.isEmpty && table.rows[key] == nil }
            return zip(written, row).allSatisfy { cell, value in cell.map { !OracleValueOrder.isChange($0, value) } ?? true }
        }
    }
}
