import PatinaCore

/// Changes replicated tables together with their clock tables, guards and bookkeeping, inside the open transaction.
///
/// A dropped table is only renamed to a reserved name, which takes constant time. `SchemaCleanup` deletes its rows later in short steps.
struct SchemaEditor {
    let replica: ReplicaState

    var connection: Connection { replica.connection }
    var catalog: Catalog { replica.catalog }
    var clocks: ClockTables { replica.clocks }

    init(_ replica: ReplicaState) { self.replica = replica }

    func dropTables(_ names: [String], _ report: inout SchemaReport) throws(StoreError) {
        _ = try discard(names.flatMap { [$0, Table.clockTable(of: $0), Table.tombstoneTable(of: $0)] })
        for name in names { try forgetTable(name, &report) }
    }

    private func forgetTable(_ name: String, _ report: inout SchemaReport) throws(StoreError) {
        let id = try tableID(name)
        // The table's id stays registered, so that key lists can still be decoded.
        try connection.execute("UPDATE __patina_tables SET name = NULL WHERE id = \(id)")
        // The table's held rows must not be merged into a later table of the same name.
        try connection.execute(
            "DELETE FROM __patina_held_rows WHERE table_name = \(Value.text(Array(name.utf8)).literal) COLLATE NOCASE")
        try noteDropped(DroppedName(table: name), table: id)
        // If the table is recreated without some of its columns, peers may still send cells of those.
        for column in catalog.table(named: name)?.columns ?? [] {
            _ = try SchemaBookkeeping.noteDropped(connection, DroppedName(table: name, column: column.name))
        }
        report.droppedTables.append(name)
    }

    func tableID(_ name: String) throws(StoreError) -> Int64 {
        guard let table = catalog.table(named: name) else { preconditionFailure("only replicated tables are changed") }
        return table.id
    }

    /// The id of the next clean-up job, which makes a unique table name.
    func nextCleanupNumber() throws(StoreError) -> Int64 {
        try connection.integer("SELECT coalesce(max(seq), 0) + 1 FROM sqlite_sequence WHERE name = '__patina_cleanup'")
    }

    /// Records a dropped name. Incoming changes to it are discarded from now on, and every stored version counts as thin.
    func noteDropped(_ name: DroppedName, table: Int64) throws(StoreError) {
        let dropped = try SchemaBookkeeping.noteDropped(connection, name)
        for (site, actor) in replica.sites.actors.enumerated() {
            for range in replica.ledger[actor]?.complete.ranges ?? [] {
                try SchemaBookkeeping.addThin(connection, dropped: dropped, site: site, range, table: table)
            }
        }
    }

    /// Writes the current default into rows that have no cell for these columns. All nodes then show the same value, regardless of when
    /// they added the column.
    func applyDefaults(of names: [String], _ shape: TableShape) throws(StoreError) {
        // The old catalog has the columns' numbers in the clock records.
        guard let before = catalog.table(named: shape.name) else { preconditionFailure("only replicated tables are changed") }
        let defaults = DefaultValues()
        for name in names {
            guard let column = shape.column(named: name), let number = before.columnNumbers[name] else { continue }
            let value = try defaults.value(of: column, in: shape).value
            if value == .null, column.isNotNull { continue }
            let keys = shape.keyColumns.map(\.name)
            let rowid = shape.keying == .rowidAlias ? quoted(keys[0]) : shape.rowidName ?? ""
            let row =
                shape.keying == .packedKey
                ? keys.enumerated().map { "\(quoted($1)) = ?\($0 + 2)" }.joined(separator: " AND ") : "\(rowid) = ?2"
            // As in a merge, a CHECK does not apply.
            let update = try connection.prepareForMerge("UPDATE \(quoted(shape.name)) SET \(quoted(name)) = ?1 WHERE \(row)")
            let records = try connection.prepareUncached("SELECT key, clock FROM \(quoted(Table.clockTable(of: shape.name)))")
            while try records.step() {
                let clock = try clocks.decode(records.blob(1)[...], before).clock
                if clock.position(of: number).isPresent { continue }
                try update.bind(1, value)
                if shape.keying == .packedKey {
                    let key: [Value]
                    do { key = try PackedKey.decode(records.blob(0)) } catch {
                        throw .corrupt(message: "a clock record of table \(shape.name) has a damaged key: \(error.reason)")
                    }
                    for (offset, value) in key.enumerated() { try update.bind(Int32(offset + 2), value) }
                } else {
                    try update.bind(2, records.integer(0))
                }
                try update.run()
            }
        }
    }

    /// Creates or alters one table, and its indexes.
    ///
    /// - Parameter discarded: what `beginAlterations` has returned for the table.
    func apply(
        _ plan: SchemaPlan.TablePlan, from discarded: DiscardedTable?, _ script: SchemaScript, _ report: inout SchemaReport
    ) throws(StoreError) {
        let shape = plan.table.shape
        for index in plan.droppedIndexes {
            // The indexes of a discarded table are gone, and another table may have taken their names.
            if discarded == nil { try connection.execute("DROP INDEX IF EXISTS \(quoted(index.name))") }
            report.droppedIndexes.append(index.name)
        }
        var created = plan.createdIndexes
        if let change = plan.change {
            if !change.isEmpty || plan.movesRowByRow { created = try alter(plan, change, from: discarded, script, &report) }
        } else {
            try run(shape.sql, at: (plan.table.file, plan.table.line))
            report.createdTables.append(shape.name)
        }
        if plan.isAdopted { report.adoptedTables.append(shape.name) }
        if plan.isAdopted || plan.change == nil { try makeReplicated(shape) }
        try make(created, of: plan.table, script)
        report.createdIndexes += plan.createdIndexes.map(\.name)
    }

    func make(_ indexes: [IndexShape], of table: SchemaScript.Declaration, _ script: SchemaScript) throws(StoreError) {
        for index in indexes { try run(index.sql ?? "", at: script.indexPlaces[index.name] ?? (table.file, table.line)) }
    }

    /// Runs a statement of a schema file, and reports SQLite's error at that file and line.
    func run(_ sql: String, at place: (file: String, line: Int)) throws(StoreError) {
        do throws(StoreError) {
            try connection.execute(sql)
        } catch {
            guard error.isRefusedValue else { throw error }
            throw .schema(file: place.file, line: place.line, message: error.description)
        }
    }

    /// Creates a control table, unless it exists.
    func create(_ table: ControlTable, _ owner: some TransactionOwner) throws(StoreError) {
        guard catalog.table(named: table.name) == nil else { return }
        try owner.write(changesMemory: true) { () throws(StoreError) in
            try clocks.flushOverlay()
            try ExactValues.unwatch(connection)
            try forgetIfLost(table.name)
            try connection.execute(table == .pauses ? PauseSwitches.definition : ClusterRecordTable.definition)
            guard let shape = try connection.shape(of: table.name) else { preconditionFailure("the table was made just now") }
            try makeReplicated(shape)
            try replica.reloadCatalog()
        }
    }
}
