import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// The check `matches-oracle`: at the end, each live node that has all versions known to any live node must have the rows that the oracle
/// computes. The check also fails if no node has them all.
///
/// Values are compared after conversion to the column's current type. Tables and columns that a node lacks, or that it recreated after a
/// drop, are skipped (see `SchemaLosses`). Data that no live node has any more, because of a dropped column or a restored backup, is not
/// required. Data that one live node has is required on all.
final class OracleChecker {
    var log = OracleLog()
    private let scenario: Scenario
    private let hosts: [SimulatedHost]
    private let clock: VirtualClock
    private let referee: Referee
    /// True if some host is or will be a clone, which may use a version number a second time.
    private let hasClones: Bool
    /// The versions that a host may lack.
    private var refused = VersionSets()

    init(scenario: Scenario, faults: FaultPlan, hosts: [SimulatedHost], clock: VirtualClock, referee: Referee) {
        (self.scenario, self.hosts, self.clock, self.referee) = (scenario, hosts, clock, referee)
        hasClones = faults.occurrences.contains { ($0.action as? DiskAction)?.isClone == true }
        log.tombstoneRetention = scenario.node.machine.tombstoneRetention
        log.exemptsDeletedRows = scenario.node.acceptsLimits && scenario.hasAbsence(beyond: .tombstones)
    }

    func record(_ chunks: [Chunk], version: UInt64, by host: SimulatedHost) {
        guard referee.checks.watches(.matchesOracle) else { return }
        do throws(MalformedInput) {
            try log.record(actor: host.identity, version: version, chunks: chunks, again: hasClones)
        } catch {
            referee.checks.violated(.matchesOracle, at: clock.now, "node:\(host.index) wrote a chunk that cannot be read: \(error)")
        }
    }

    /// Records versions that exist after a restart although their commit failed, which a power loss during the write can cause. Their rows
    /// are not overwritten yet, so the store can still return them in full.
    func noteSurvivors(of host: SimulatedHost) {
        guard referee.checks.watches(.matchesOracle), host.disk != nil, let store = host.process?.store else { return }
        let (actor, head) = (store.actor, store.ledger.head(of: store.actor))
        guard head > 0, !log.knows(actor, head) else { return }
        // Enough for a group commit, plus skipped version numbers.
        let newest = (head > 255 ? head - 255 : 1)...head
        let request = ReadRequest(wants: [.versions(actor, newest)], byteLimit: .max)
        guard case .read(let chunks, _, _) = store.perform(.read(request)) else { return }
        for version in Set(chunks.map(\.id.version)).sorted() where !log.knows(actor, version) {
            record(chunks.filter { $0.id.version == version }, version: version, by: host)
        }
    }

    /// Exempts the deleted rows from the final checks, and the transactions that some live hosts have and others have refused or withheld.
    /// Returns the hosts that lack such a transaction, which must report that.
    func exemptExpiredDeletions() -> [Int] {
        guard log.exemptsDeletedRows else { return [] }
        var lacking: Set<Int> = []
        let known = knownVersions
        for actor in known.keys.sorted() {
            for version in log.versions(of: actor) where known[actor]?.contains(version) == true {
                let without = hosts.filter { $0.ledger?.isComplete(actor, version) == false }
                if without.isEmpty { continue }
                refused.insert(IntervalSet(version...version), of: actor)
                lacking.formUnion(without.map(\.index))
            }
        }
        for row in log.rows(writtenBy: refused) { log.exempt(row) }
        referee.acknowledged.exempt(versions: refused, andDeletedRows: true)
        return lacking.sorted()
    }

    /// Exempts those of some transactions that no live host has from the final checks, with their rows. Returns their number.
    func exemptDestroyed(among endangered: VersionSets) -> UInt64 {
        var (lost, count) = (VersionSets(), UInt64(0))
        let known = knownVersions
        for (actor, versions) in endangered {
            let gone = versions.subtracting(known[actor] ?? IntervalSet())
            lost.insert(gone, of: actor)
            count += gone.count
        }
        for row in log.rows(writtenBy: lost) { log.exempt(row) }
        referee.acknowledged.exempt(versions: lost, andDeletedRows: false)
        return count
    }

    /// The versions that any live node has.
    private var knownVersions: Versions {
        var known: [ActorID: IntervalSet] = [:]
        for host in hosts {
            guard let ledger = host.process?.store?.ledger else { continue }
            for actor in ledger.actors {
                if let complete = ledger[actor]?.complete { known[actor, default: IntervalSet()].insert(complete) }
            }
        }
        return known
    }

    func check(losses: SchemaLosses) {
        guard referee.checks.watches(.matchesOracle) else { return }
        let known = knownVersions
        let actors = known.keys.sorted()
        let outcome = log.outcome { known[$0] ?? IntervalSet() }
        var (compared, tables) = (0, 0)
        for host in hosts {
            guard let store = host.process?.store else { continue }
            let isCurrent = actors.allSatisfy { actor in
                (known[actor] ?? IntervalSet()).subtracting(refused[actor] ?? IntervalSet())
                    .subtracting(store.ledger[actor]?.complete ?? IntervalSet()).isEmpty
            }
            guard isCurrent else { continue }
            compared += 1
            do throws(StoreError) {
                if let difference = try difference(outcome, store, of: host, losses: losses, &tables) {
                    return referee.checks.violated(.matchesOracle, at: clock.now, "node:\(host.index), \(difference)")
                }
            } catch {
                return referee.checks.violated(.matchesOracle, at: clock.now, "node:\(host.index) cannot be read: \(error)")
            }
        }
        if compared == 0 {
            referee.checks.violated(.matchesOracle, at: clock.now, "no live node has every version, so nothing was compared")
        } else if tables == 0, !outcome.tables.isEmpty {
            referee.checks.markUnevaluated(
                .matchesOracle, "every table that was written has been migrated, dropped, or dropped and recreated on some node")
        }
    }

    /// - Parameter compared: incremented for each table that is compared.
    func difference(
        _ outcome: OracleLog.Outcome, _ store: Store, of host: SimulatedHost, losses: SchemaLosses, _ compared: inout Int
    ) throws(StoreError) -> String? {
        let reader = try store.makeReader()
        defer { reader.close() }
        let initial = scenario.origin == nil ? [] : scenario.schema.flatMap(\.tableNames)
        let declared = initial.isEmpty ? [] : try store.declaredSchema().visibleTables.filter { initial.contains($0.name) }
        for (index, table) in outcome.tables.enumerated() where !ControlTable.includes(table.name) {
            // Changes have the IDs of the tables and columns that the earlier migrations created.
            let definition = declared.first { $0.id == table.name }
            let (name, names) = (definition?.name ?? table.name, table.columns.map { definition?.column(id: $0)?.name ?? $0 })
            guard let shape = scenario.writtenTables.first(where: { folded($0.name) == folded(name) }) else {
                // `SharedSchemaChecker` covers the tables that DDL has created.
                if scenario.sharesSchema { continue }
                return "table \(name) was written, but not by any workload"
            }
            guard losses.isWhole(name, at: host.index), let copy = try TableCopy(of: name, in: reader) else { continue }
            compared += 1
            // A table without a primary key has its rowid as the key.
            let keys = shape.keys.isEmpty ? ["rowid"] : shape.keys.map(\.name)
            let checked = names.indices.filter { column in
                copy.has(names[column]) && losses.isWhole(name, column: names[column], at: host.index)
            }
            let columns = (keys + checked.map { names[$0] }).map(WorkloadTable.quote).joined(separator: ", ")
            let cursor = try reader.prepare(Statement("SELECT \(columns) FROM \(WorkloadTable.quote(name))"))
            var rows: [(key: [Value], values: [Value])] = []
            while let row = try cursor.next() { rows.append((Array(row.prefix(keys.count)), Array(row.dropFirst(keys.count)))) }
            let lost = try lostVersions(of: name, columns: names, at: host, losses: losses)
            let difference = outcome.difference(
                table: index, columns: checked, rows: rows,
                stored: { value, column, key in copy.stored(value, in: names[column], keys: keys, key) },
                mayLack: { writes, column in
                    writes.contains { write in
                        let isOfRow = lost.ofTable[write.actor]?.contains(write.version) ?? false
                        guard let column, write.columns.contains(column) else { return isOfRow }
                        return isOfRow || lost.ofColumns[column][write.actor]?.contains(write.version) ?? false
                    }
                })
            if let difference { return difference }
        }
        return nil
    }

    private typealias Versions = [ActorID: IntervalSet]

    /// The versions that a node accepted without their cells for a table or its columns, because no live node has those cells.
    private func lostVersions(
        of table: String, columns: [String], at host: SimulatedHost, losses: SchemaLosses
    ) throws(StoreError) -> (ofTable: Versions, ofColumns: [Versions]) {
        if losses.isEmpty { return ([:], columns.map { _ in [:] }) }
        var ofColumns: [Versions] = []
        for column in columns { ofColumns.append(try lostVersions(of: table, column: column, at: host)) }
        return (try lostVersions(of: table, column: nil, at: host), ofColumns)
    }

    private func lostVersions(of table: String, column: String?, at host: SimulatedHost) throws(StoreError) -> Versions {
        var lost = try host.process?.store?.versionsLacking(table, column: column) ?? [:]
        let name = (column.map { "\(table).\($0)" } ?? table).lowercased()
        for other in hosts where other !== host && !lost.isEmpty {
            guard let store = other.process?.store, store.tableAndColumnNames.contains(where: { $0.lowercased() == name }) else { continue }
            let lacking = try store.versionsLacking(table, column: column)
            for actor in lost.keys.sorted() {
                lost[actor]?.remove((store.ledger[actor]?.complete ?? IntervalSet()).subtracting(lacking[actor] ?? IntervalSet()))
            }
        }
        return lost
    }
}
