// Goal: what a store keeps about its schema from one change to the next equals what the database alone gives.
// Method: two stores run random DDL, rollbacks, merges, rebuilds, purges, restarts and restores. After each step, everything is computed
// again without any earlier result.

import PatinaProtocol
import Testing

@testable import PatinaSchema
@testable import PatinaStore

@Suite struct IncrementalSchemaTests {
    @Test("incremental schema: the kept results equal a full computation (random histories)", arguments: 1...6 as ClosedRange<UInt64>)
    func randomHistory(seed: UInt64) throws {
        let (harness, folders) = (StoreHarness("incremental-\(seed)"), [try DatabaseFolder(), try DatabaseFolder()])
        var (random, actors) = (Random(seed: seed), [1, 2])
        func open(_ node: Int) throws -> Store { try harness.shared(actors[node], at: .file(folders[node].path)) }
        var stores = [try open(0), try open(1)]
        defer { for store in stores { store.close() } }
        try stores[0].run("CREATE TABLE t0 (id INTEGER PRIMARY KEY, c0, c1)", "CREATE TABLE t1 (id INTEGER PRIMARY KEY, c0, c1)")
        try stores[0].fill("t0", 30, with: "i, i, i")
        try stores[1].learn(from: stores[0])
        let backups = folders.map { $0.directory + "/backup" }
        for node in 0...1 { _ = try Backup.write(.file(folders[node].path), to: backups[node]) }
        var (earlier, commits) = ([Catalog](), 0)
        for step in 0..<120 {
            let node = Int(random.below(2))
            let store = stores[node]
            harness.clock.nanoseconds += 1_000_000
            switch random.below(24) {
            case 0..<4: try store.learn(from: stores[1 - node])
            case 4, 5: _ = try store.upkeep()
            case 6: try store.finishUpkeep()
            case 7: try harness.expireDrops(in: store)
            case 8:
                store.close()
                stores[node] = try open(node)
            case 9:
                store.close()
                actors[node] = 3 + step
                _ = try Backup.restore(backups[node], to: folders[node].path, as: .actor(harness.actor(actors[node])))
                stores[node] = try open(node)
            default: if (try? store.transact(Self.transaction(&random).map { Statement($0) }))?.version != nil { commits += 1 }
            }
            earlier.append(stores[node].catalog)
            try check(stores[node], after: earlier[Int(random.below(UInt64(earlier.count)))], "seed \(seed), step \(step)")
        }
        #expect(commits >= 10)
    }

    private static func transaction(_ random: inout Random) -> [String] {
        switch random.below(7) {
        case 0: ["SAVEPOINT s", statement(&random), "ROLLBACK TO s", statement(&random)]
        case 1: [statement(&random), "SELECT * FROM missing"]
        case 2: [statement(&random), statement(&random)]
        case 3: ["ALTER TABLE t1 ADD gone", "ALTER TABLE t1 DROP gone"]
        default: [statement(&random)]
        }
    }

    private static func statement(_ random: inout Random) -> String {
        let (table, other) = ("t\(random.below(3))", "t\(random.below(4))")
        let (column, new, index) = ("c\(random.below(3))", "c\(random.below(5))", "i\(random.below(3))")
        let statements = [
            "CREATE TABLE \(other) (id INTEGER PRIMARY KEY, c0, c1 REFERENCES \(table))",
            "CREATE TABLE \(table) (id TEXT PRIMARY KEY, c0, c2) WITHOUT ROWID", "DROP TABLE \(other)",
            "ALTER TABLE \(table) RENAME TO \(other)", "ALTER TABLE \(table) ADD \(new) DEFAULT \(random.below(9))",
            "ALTER TABLE \(table) ADD \(new) TEXT", "ALTER TABLE \(table) DROP \(column)",
            "ALTER TABLE \(table) RENAME \(column) TO \(new)",
            "ALTER TABLE \(table) ALTER \(column) TYPE INTEGER", "CREATE INDEX \(index) ON \(table) (\(column))", "DROP INDEX \(index)",
            "INSERT INTO \(table) (id) VALUES (\(100 + random.below(100)))", "DELETE FROM \(table) WHERE id = \(random.below(30))",
        ]
        return statements[Int(random.below(UInt64(statements.count)))]
    }

    /// - Parameter earlier: any catalog of either store, as a reader may have kept it.
    private func check(_ store: Store, after earlier: Catalog, _ place: Comment) throws {
        let status = try store.sharedSchemaStatus()
        let (records, history) = (try storedRecords(.schema, store), SchemaHistory(records: try storedRecords(.schemaHistory, store)))
        let (kept, fresh) = (try store.replica.declarations(), SchemaDeclarations(records: records))
        let tables = fresh.schema.tables
        #expect(try store.clusterRecords(of: .schema) == records && store.schemaHistory() == history, place)
        #expect(kept.schema == fresh.schema && kept.removedTables == fresh.tableIDs.filter(fresh.isRemoved(table:)), place)
        #expect(tables.allSatisfy { kept.removedColumns(ofTable: $0.id) == fresh.local[$0.id]?.removedColumns }, place)
        #expect(status.lost.map(\.reason) == fresh.lostChanges(history).map(\.reason), place)

        let catalog = try Catalog.load(from: store.connection)
        #expect(outline(store.catalog) == outline(catalog), place)
        #expect(try outline(Catalog.load(from: store.connection, after: earlier)) == outline(catalog), place)

        let applier = DeclarationApplier(replica: store.replica, goal: SchemaGoal(fresh))
        let pending = (fresh.removedTables + tables.map(\.id)).filter { id in
            let table = catalog.table(onWire: id)
            guard applier.goal.removedNames(of: id).allSatisfy(catalog.removed.contains) else { return true }
            return fresh.isRemoved(table: id) ? table != nil : table == nil || table?.declaration != table.flatMap(applier.target(of:))
        }
        #expect(status.pending.map(\.id) == pending, place)
        func hash(_ tables: [DeclaredTable]) -> UInt64 {
            var sum = Fingerprint.zero
            for table in tables where !table.isHidden { sum += table.outlineHash }
            return sum.low
        }
        #expect(try status.declaredHash == hash(tables) && store.schemaHash() == hash(catalog.tables.compactMap(\.declaration)), place)
    }

    private func storedRecords(_ kind: ClusterRecord.Kind, _ store: Store) throws -> [ClusterRecord] {
        let rows = try store.connection.prepareUncached(
            "SELECT key, value FROM \(ClusterRecord.table) WHERE kind = '\(kind.name)' AND value IS NOT NULL ORDER BY key")
        var records: [ClusterRecord] = []
        while try rows.step() { records.append(ClusterRecord(kind: kind, key: rows.text(0), value: rows.blob(1))) }
        return records
    }

    private func outline(_ catalog: Catalog) -> [String] {
        catalog.tables.map {
            "\($0.id) \($0.name) \($0.keying) \($0.keyColumns) \($0.columns) \($0.columnsByRecordNumber) \($0.declaration?.encoded ?? [])"
        }
    }

    @Test("incremental schema: reading records reuses only those that are still stored (every pair of states)")
    func reusedRecords() throws {
        let (store, kind) = (try StoreHarness("incremental-records").shared(1), ClusterRecord.Kind("test"))
        // Each of three keys is absent, empty, or has a value.
        let states = (0..<27).map { number in
            zip(["", "a", "ab"], [number % 3, number / 3 % 3, number / 9]).filter { $1 > 0 }
                .map { ClusterRecord(kind: kind, key: $0, value: $1 == 1 ? [] : [7]) }
        }
        for state in states {
            _ = try store.changeClusterRecords(["", "a", "ab"].map { .delete(kind, key: $0) } + state.map(ClusterRecordChange.put))
            for known in states { #expect(try ClusterRecordTable.read(kind, store.connection, reusing: known) == state) }
        }
    }
}
