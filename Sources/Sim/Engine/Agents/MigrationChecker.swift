import PatinaProtocol
import PatinaSimMeasures
import PatinaSimScenario
import PatinaStore

/// Follows the rows of `MigrationRecipe` through its migrations. It keeps its own account of what each migration had seen.
final class MigrationChecker {
    /// An acknowledged transaction, with its host's `SimulatedHost.writer` at the time.
    private struct Commit {
        let version: ActorVersion
        let host: Int
        let writer: Int
    }

    private struct Row {
        let key: Int
        let table: DeclaredTable
        let commit: Commit
    }

    /// A migration that created a table or column and filled it.
    private struct Fill {
        let table: String
        let column: String?
        let hasRows: Bool
        let commit: Commit
    }

    private struct Drop {
        let table: String
        let column: String?
        /// The id of the table that got the rows.
        let successor: String?
        let changeID: String?
        let seen: VersionLedger
        let commit: Commit
    }

    private let findings: AgentFindings
    private let hosts: [SimulatedHost]
    /// Migrations replicate as in release 0.5.0 while a host may run that.
    private let mayBeOld: Bool
    private var rows: [Row] = []
    private var fills: [Fill] = []
    private var drops: [Drop] = []
    /// The ids of the tables that were migrated as in release 0.5.0.
    private var exempt: [String] = []
    /// The hosts that got declarations before the record that shares the schema, and have not created those tables yet.
    private var joining: [Int] = []

    init(_ findings: AgentFindings, scenario: Scenario, hosts: [SimulatedHost]) {
        (self.findings, self.hosts) = (findings, hosts)
        mayBeOld = scenario.faults.contains { $0.kind.hasSuffix("upgrade") }
    }

    // MARK: Transactions

    /// - Parameters:
    ///   - seen: the host's ledger before the transaction.
    ///   - old: the table as it was then.
    ///   - unseen: the writes that the host reported then.
    func committed(
        _ recipe: MigrationRecipe, mark: Int, _ outcome: TransactionOutcome, seen: VersionLedger, old: DeclaredTable?,
        unseen: [UnseenWrite], at host: SimulatedHost
    ) throws(StoreError) {
        guard let version = outcome.version, let process = host.process, let store = process.store, let old else { return }
        let commit = Commit(version: ActorVersion(host.identity, version), host: host.index, writer: host.writer)
        let (schema, isChecked) = (try store.declaredSchema(), !mayBeOld || store.migrations.support == .complete)
        let hasRows = outcome.results.contains { $0.rowsAffected > 0 }
        func dropped(_ column: String?, successor: String? = nil) throws(StoreError) {
            checkReadiness(of: host)
            let change = try store.schemaHistory().entries.last?.id
            guard isChecked else { return exempt.append(old.id) }
            drops.append(Drop(table: old.id, column: column, successor: successor, changeID: change, seen: seen, commit: commit))
        }
        switch recipe {
        case .create, .readNewColumn: break
        case .insert: rows.append(Row(key: mark, table: old, commit: commit))
        case .replaceTable:
            guard let new = schema.tables.first(where: { $0.id.hasPrefix(MigrationRecipe.newName(mark: mark) + "@") }) else { return }
            if isChecked { fills.append(Fill(table: new.id, column: nil, hasRows: hasRows, commit: commit)) }
            try dropped(nil, successor: new.id)
        case .backfill(_, let source, let dropsSource):
            guard let new = schema.table(id: old.id)?.column(named: MigrationRecipe.newName(mark: mark)) else { return }
            if isChecked { fills.append(Fill(table: old.id, column: new.id, hasRows: hasRows, commit: commit)) }
            if dropsSource { try dropped(old.column(named: source.name)?.id) }
        case .dropColumn(_, let column): try dropped(old.column(named: column.name)?.id)
        case .revert(let entry): try checkRevert(of: entry, unseen: unseen, old: old, schema, process, at: host)
        }
    }

    private func checkReadiness(of host: SimulatedHost) {
        guard let view = host.process?.core.controllers?.view, !view.isReady, view.evidence != .noPeers else { return }
        findings.violated(.caughtUpMigrations, "node:\(host.index) dropped data before it had caught up")
    }

    func failed(_ recipe: MigrationRecipe, _ error: StoreError, at host: SimulatedHost) {
        guard case .readNewColumn = recipe, error.code == .noSuchColumn else { return }
        findings.violated(.newDefinitions, "a statement at node:\(host.index) did not see its transaction's new column: \(error)")
    }

    /// Each row that the drop had seen must have its value again. So must each one whose report the revert has ended.
    private func checkRevert(
        of entry: SchemaHistoryEntry, unseen: [UnseenWrite], old: DeclaredTable, _ schema: DeclaredSchema, _ process: Process,
        at host: SimulatedHost
    ) throws(StoreError) {
        guard let drop = drops.last(where: { $0.changeID == entry.id }), let column = drop.column, let table = schema.table(id: drop.table),
            table.id == old.id, let restored = table.columns.last, old.column(id: restored.id) == nil
        else { return }
        findings.outcome.revertedColumns += 1
        let left = Set(host.unseenWrites.map(\.number))
        let settled = Set(unseen.filter { !left.contains($0.number) }.map(\.version))
        for row in rows where row.table.id == table.id && row.table.column(id: column) != nil && isIntact(row.commit) {
            guard drop.seen.isComplete(row.commit.version.actor, row.commit.version.version) || settled.contains(row.commit.version) else {
                continue
            }
            let query = "SELECT \(quoted(restored.name)) FROM \(quoted(table.physicalName)) WHERE k = \(row.key)"
            guard case let found = try process.rows(of: Statement(query)), found != [[.text("m\(row.key)")]] else { continue }
            return findings.violated(.revertedValues, "node:\(host.index) reverted \(entry.id), and \(query) returns \(found)")
        }
    }

    // MARK: Reads

    var hasFills: Bool { !fills.isEmpty }

    /// A host has a migration's table or column exactly if it has the migration's rows.
    func read(at host: SimulatedHost) {
        guard let store = host.process?.store, let declared = try? store.declaredSchema(),
            let inForce = try? store.schemaInForce()
        else { return }
        func has(_ fill: Fill, in schema: DeclaredSchema) -> Bool {
            schema.table(id: fill.table).map { table in !table.isHidden && fill.column.map { table.column(id: $0) != nil } ?? true }
                ?? false
        }
        if !store.isSchemaShared {
            if !joining.contains(host.index) { joining.append(host.index) }
        } else if declared.tables.allSatisfy({ $0.isHidden || inForce.table(id: $0.id) != nil }) {
            joining.removeAll { $0 == host.index }
        }
        for fill in fills where isIntact(fill.commit) && has(fill, in: declared) {
            let (name, version) = (fill.column ?? fill.table, fill.commit.version)
            if !host.has(version) {
                findings.violated(.wholeMigrations, "node:\(host.index) declares \(name) without the rows of version \(version.version)")
            } else if !joining.contains(host.index), !has(fill, in: inForce),
                fill.column == nil || fill.hasRows && inForce.table(id: fill.table) != nil
            {
                // A column without values may wait for an online rebuild.
                findings.violated(.wholeMigrations, "node:\(host.index) has applied version \(version.version) and lacks its \(name)")
            }
        }
    }

    // MARK: The end

    private func isIntact(_ commit: Commit) -> Bool {
        let host = hosts[commit.host]
        return host.writer == commit.writer && !host.hasLostData && !host.isRemoved && host.identity == commit.version.actor
            && !findings.history.ambiguous.includes(commit.version)
    }

    /// Every acknowledged row is in the table that replaced its own, or is reported. So is each value of a dropped column.
    func finish(members: [SimulatedHost]) {
        guard let process = members.first?.process, process.store?.acceptsDDL == true else { return }
        let reported = members.flatMap(\.unseenWrites)
        findings.outcome.unseenWrites += UInt64(Set(reported.map(\.version)).count)
        guard !rows.isEmpty, let schema = try? process.store?.declaredSchema() else { return }
        func isReported(_ row: Row, _ version: ActorVersion, by drops: [Drop]) {
            let detail =
                "version \(version.version) of node:\(row.commit.host) wrote row \(row.key), which the drop of "
                + "\(drops[0].column ?? drops[0].table) had not seen"
            guard reported.contains(where: { $0.version == version && $0.row?.key == [.integer(Int64(row.key))] }) else {
                return findings.violated(.migratedWrites, "no host keeps the write: " + detail)
            }
            findings.allow(.migratedWrites, ifReported: .unseenWrites, since: findings.clock.now, detail)
        }
        func follow(_ row: Row, in id: String, writtenBy commit: Commit) {
            let (version, all) = (commit.version, drops.filter { $0.table == id })
            let isInForce =
                isIntact(commit) && !exempt.contains(id) && all.allSatisfy { isIntact($0.commit) }
                && members.allSatisfy { member in member.has(version) && all.allSatisfy { member.has($0.commit.version) } }
            guard findings.count(.migratedWrites, isInForce: isInForce) else { return }
            func saw(_ drop: Drop) -> Bool { drop.seen.isComplete(version.actor, version.version) }
            guard let table = schema.table(id: id), !table.isHidden else {
                let ofTable = all.filter { $0.column == nil }
                // If one drop had seen the row, the table may have been purged before the other arrived.
                if !ofTable.allSatisfy(saw), schema.table(id: id) != nil || !ofTable.contains(where: saw) {
                    isReported(row, version, by: ofTable)
                }
                for drop in ofTable.filter(saw) { if let next = drop.successor { follow(row, in: next, writtenBy: drop.commit) } }
                return
            }
            // A column that was added later lacks the value if its backfill had not seen the row.
            let written = id == row.table.id ? table.replicatedColumns.filter { row.table.column(id: $0.id) != nil } : []
            let conditions = ["k = \(row.key)"] + written.map { "\(quoted($0.name)) = 'm\(row.key)'" }
            let query = "SELECT 1 FROM \(quoted(table.physicalName)) WHERE " + conditions.joined(separator: " AND ")
            if (try? process.rows(of: Statement(query)))?.isEmpty == true {
                findings.violated(.migratedWrites, "table \(table.name) lacks the acknowledged row \(row.key), or one of its values")
            }
            for column in id == row.table.id ? row.table.replicatedColumns : [] {
                let ofColumn = all.filter { $0.column == column.id }
                if !ofColumn.isEmpty, !ofColumn.contains(where: saw), !wasReverted(ofColumn, process) {
                    isReported(row, version, by: ofColumn)
                }
            }
        }
        for row in rows { follow(row, in: row.table.id, writtenBy: row.commit) }
    }

    /// A revert restores the unseen values that its host has.
    private func wasReverted(_ drops: [Drop], _ process: Process) -> Bool {
        let history = (try? process.store?.schemaHistory().entries) ?? []
        return drops.compactMap(\.changeID).contains { id in history.contains { $0.statement.hasPrefix("-- revert \(id)") } }
    }
}

extension SimulatedHost {
    /// What `patina schema unseen` would list.
    package var unseenWrites: [UnseenWrite] {
        var all: [UnseenWrite] = []
        while let next = try? process?.store?.migrations.unseenWrites(after: all.last?.number ?? 0), !next.isEmpty { all += next }
        return all
    }
}
