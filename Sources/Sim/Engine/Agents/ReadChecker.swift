import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario
import PatinaStore

/// Reads a host's rows during the run. It needs the log of `matches-oracle`.
///
/// - The rows are what those whole transactions produce for which `?after` returns at once. A read covers the rows of the transactions that
///   have become visible since the last one.
/// - A row whose insert is missing may be absent. It shows only values that a client wrote, unless the insert is out of reach.
final class ReadChecker {
    private static let clockError = Duration.seconds(2)

    private let findings: AgentFindings
    private let history: FaultHistory
    private let scenario: Scenario
    private let hosts: [SimulatedHost]
    private let oracle: OracleChecker
    /// Each host's ledger at its last read.
    private var read: [VersionLedger]
    /// The rows that each host has shown without their insert.
    private var partial: [[(row: OracleRowName, since: Instant)]]
    /// With a tombstone retention, the transactions that hosts still wait for, oldest first, and those that they do not.
    private var recent: [(version: ActorVersion, at: Instant)] = []
    private var overdue = VersionSets()
    /// For each process that had to split a catch-up, when it first did, and the transactions that existed then. Never iterated.
    private var splits: [[Int]: (at: Instant, existing: VersionSets)] = [:]
    private var hasFailed = false

    init(_ findings: AgentFindings, scenario: Scenario, hosts: [SimulatedHost], oracle: OracleChecker) {
        (self.findings, history, self.scenario, self.hosts, self.oracle) = (findings, findings.history, scenario, hosts, oracle)
        (read, partial) = (hosts.map { _ in VersionLedger() }, hosts.map { _ in [] })
    }

    /// False if the host's rows were damaged behind its back, or its disk cannot be read.
    func canRead(_ host: SimulatedHost) -> Bool {
        host.foreignRows == 0 && !history[host].isCorrupted && host.disk.map { !$0.isDead && $0.faults.readErrors == 0 } ?? true
    }

    func wrote(_ version: ActorVersion) {
        if scenario.node.machine.tombstoneRetention != nil { recent.append((version, findings.clock.now)) }
    }

    /// Whether a host may show a transaction before the later ones that have overwritten parts of it
    /// (`docs/getting-started/consistency.md`).
    func maySplit(at host: SimulatedHost) -> Bool { isOutrun(host) || lacksOldTransaction(host) }

    /// The host has just reached a limit of catching up, and still lacks a transaction from that time.
    private func isOutrun(_ host: SimulatedHost) -> Bool {
        guard host.process?.node.hasSplitGroups == true else { return false }
        let process = [host.index, host.processID]
        func existing() -> VersionSets { hosts.compactMap(\.ledger).reduce(into: VersionSets()) { $0.insert($1.completeVersions) } }
        let split = splits[process] ?? (findings.clock.now, existing())
        splits[process] = split
        return !history.isPast(split.at) && host.ledger?.hasApplied(split.existing) == false
    }

    /// The host lacks a transaction that is a quarter of the tombstone retention old.
    private func lacksOldTransaction(_ host: SimulatedHost) -> Bool {
        guard let retention = scenario.node.machine.tombstoneRetention else { return false }
        // The host dates it by the clocks, which may differ.
        let aged = recent.prefix { findings.clock.now - $0.at >= retention / 4 - Self.clockError }
        for (version, _) in aged { overdue.insert(IntervalSet(version.version...version.version), of: version.actor) }
        recent.removeFirst(aged.count)
        return host.ledger?.hasApplied(overdue) == false
    }

    func check(_ host: SimulatedHost, losses: SchemaLosses) {
        guard let process = host.process, let store = process.store, let ledger = host.ledger, !hasFailed,
            ledger.fingerprint != read[host.index].fingerprint
        else { return }
        guard canRead(host) else {
            findings.count(.wholeTransactions, isInForce: false)
            return
        }
        let rows = oracle.log.rows(writtenBy: read[host.index].unapplied(among: ledger.completeVersions))
        read[host.index] = ledger
        guard !rows.isEmpty else { return }
        findings.outcome.checkedReads += 1
        for row in rows
        where oracle.log.missingInsert(of: row, in: ledger) != nil && !partial[host.index].contains(where: { $0.row == row }) {
            partial[host.index].append((row, findings.clock.now))
        }
        let maySplit = maySplit(at: host)
        let waiting = store.waitingUpdates == 0 ? [] : (try? process.rows(of: Statement("SELECT key FROM __patina_held_rows"))) ?? []
        let waitingKeys = Set(waiting.compactMap(\.first))
        func isExempt(_ row: OracleRowName) -> Bool {
            let isWaiting = waitingKeys.contains(.blob(PackedKey.encode(row.key)))
            return self.isExempt(row, in: ledger, maySplit: maySplit || isWaiting) || isWaiting && mayAwaitGap(row, in: ledger, store)
        }
        let checked = rows.filter { !isExempt($0) }
        findings.count(HostCheck.wholeTransactions.rawValue, occasions: UInt64(rows.count), judged: UInt64(checked.count))
        guard !oracle.log.outcome(of: checked, in: ledger).tables.allSatisfy({ isEqual($0, process) }) else { return }
        // This is slow, but it knows about converted values and dropped columns.
        var (tables, log) = (0, oracle.log)
        for row in log.rows where isExempt(row) { log.exempt(row) }
        let all = log.outcome { ledger[$0]?.complete ?? IntervalSet() }
        guard let difference = try? oracle.difference(all, store, of: host, losses: losses, &tables) else { return }
        findings.violated(.wholeTransactions, "node:\(host.index), \(difference)")
        hasFailed = true
    }

    private func isExempt(_ row: OracleRowName, in ledger: VersionLedger, maySplit: Bool) -> Bool {
        guard maySplit || !history.ambiguous.isEmpty || !history.endangered.isEmpty else { return false }
        return oracle.log.writes(of: row).contains { write in
            history.ambiguous.includes(write)
                || (maySplit || history.endangered.includes(write)) && !ledger.isComplete(write.actor, write.version)
        }
    }

    /// A host cannot know that an overwritten insert is in none of its gaps. It may wait, if `?after` waits for each remote write of the
    /// row. A local insert is concurrent with those, and is shown alone until the next review merges them.
    private func mayAwaitGap(_ row: OracleRowName, in ledger: VersionLedger, _ store: Store) -> Bool {
        let writes = oracle.log.writes(of: row)
        let remote = writes.filter { $0.actor != store.actor }
        guard remote.count < writes.count || ledger.scattered.contains(where: { ledger[$0]?.gaps.isEmpty == false }) else { return false }
        guard !remote.isEmpty else { return false }
        return remote.allSatisfy { write in
            var versions = VersionSets()
            versions.insert(IntervalSet(write.version...write.version), of: write.actor)
            return (try? store.hidesRows(of: versions)) == true
        }
    }

    /// Call once a second.
    func checkPartialRows(at host: SimulatedHost) {
        guard let process = host.process, let ledger = host.ledger, oracle.log.hasWrites else { return }
        var isInForce = canRead(host)
        partial[host.index].removeAll { row, since in
            guard let insert = oracle.log.missingInsert(of: row, in: ledger) else { return true }
            guard history.isPast(since) else { return false }
            guard let writer = hosts.first(where: { $0.identity == insert.version.actor }), canRead(host),
                !history.hasExpiredTombstones,
                history.isPast(max(history.inTouchSince(host, writer), history.runsSince(writer), history.runsSince(host))),
                !history.ambiguous.includes(insert.version), writer.has(insert.version)
            else {
                isInForce = false
                return false
            }
            let unwritten = insert.cells.first { cell in
                // The host may lack the column.
                guard let value = try? rows(of: insert.table, columns: [cell.column], key: row.key, process)?.first?.first else {
                    return false
                }
                return cell.values.allSatisfy { OracleValueOrder.isChange($0, value) }
            }
            guard let column = unwritten?.column else { return false }
            let detail = "node:\(host.index) has shown a row of \(insert.table) since \(since) whose \(column) no client wrote"
            findings.violated(.writtenValues, detail)
            return true
        }
        findings.count(.writtenValues, isInForce: isInForce)
    }

    /// Nil if no workload writes the table.
    private func rows(of table: String, columns: [String], key: [Value], _ process: Process) throws(StoreError) -> [[Value]]? {
        guard let shape = scenario.writtenTables.first(where: { folded($0.name) == folded(table) }) else { return nil }
        // SQLite would take an unknown column without its table for a string.
        let columns = (columns.map { "t.\(WorkloadTable.quote($0))" } + ["1"]).joined(separator: ", ")
        let condition = shape.keys.map { "\(WorkloadTable.quote($0.name)) = ?" }.joined(separator: " AND ")
        return try process.rows(
            of: Statement("SELECT \(columns) FROM \(WorkloadTable.quote(table)) AS t WHERE \(condition)", .positional(key)))
    }

    private func isEqual(_ table: OracleLog.Outcome.Table, _ process: Process) -> Bool {
        guard !table.writes.isEmpty, scenario.writtenTables.contains(where: { folded($0.name) == folded(table.name) }) else { return true }
        // unordered: only the conjunction counts.
        return table.writes.keys.allSatisfy { key in
            guard let rows = try? rows(of: table.name, columns: table.columns, key: key, process) else { return false }
            guard let row = rows.first, let written = table.rows[key] else { return rows.isEmpty && table.rows[key] == nil }
            return zip(written, row).allSatisfy { cell, value in cell.map { !OracleValueOrder.isChange($0, value) } ?? true }
        }
    }
}
