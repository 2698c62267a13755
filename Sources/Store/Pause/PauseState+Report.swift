import PatinaCore

/// Reports the replication state of tables to operators.
extension PauseState {
    /// See `Store.tableReplication`.
    mutating func tableReplication(_ catalog: Catalog, _ connection: Connection) throws(StoreError) -> (
        tables: [TableReplication], waitingVersions: Int
    ) {
        var spreads = BytewiseDictionary<TableReplication>()
        for table in catalog.tables where !Table.isInternal(table.name) {
            spreads[folded(table.wireID)] = TableReplication(name: table.name)
        }
        let states = resumed.map { ($0, TableReplication.State.resuming) } + active.map { ($0.table, .paused($0)) }
        for (table, state) in states {
            let name = spreads[table]?.name ?? catalog.table(onWire: table)?.declaration?.name ?? table
            spreads[table] = TableReplication(name: name, state: state, isOverflown: refused[table] != nil)
        }
        var total = 0
        for version in states.isEmpty ? [] : try tablesOfDeferredVersions(connection) {
            let held = version.tables.filter { (spreads[$0]?.state ?? .flowing) != .flowing }
            for table in held {
                spreads[table]?.waitingVersions += 1
                spreads[table]?.waitingBytes += version.bytes
            }
            if !held.isEmpty { total += 1 }
        }
        let tables = spreads.sortedKeys.compactMap { spreads[$0] }
        return (catalog.isShared ? tables.sorted { folded($0.name) < folded($1.name) } : tables, total)
    }

    private mutating func tablesOfDeferredVersions(_ connection: Connection) throws(StoreError) -> [(bytes: Int, tables: [String])] {
        let statement = try connection.statement("SELECT site, version, bytes FROM __patina_waiting")
        defer { statement.reset() }
        let chunks = try connection.statement("SELECT body FROM __patina_chunks WHERE site = ?1 AND version = ?2")
        var found: [(id: Int64, version: (bytes: Int, tables: [String]))] = []
        while try statement.step() {
            let id = Bookkeeping.versionID(Int(statement.integer(0)), statement.unsigned(1))
            let bytes = Int(statement.integer(2))
            if let known = counted[id], known.bytes == bytes {
                found.append((id, known))
                continue
            }
            try chunks.bind(1, statement.integer(0))
            try chunks.bind(2, statement.integer(1))
            defer { chunks.reset() }
            var tables = BytewiseSet()
            while try chunks.step() { tables.formUnion(PauseMark.tableNames(in: chunks.blob(0))) }
            found.append((id, (bytes, tables.sorted())))
        }
        counted = Dictionary(found.map { ($0.id, $0.version) }, uniquingKeysWith: { first, _ in first })
        return found.map(\.version)
    }
}
