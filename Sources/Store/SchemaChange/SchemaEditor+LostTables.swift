import PatinaCore

/// Recovery of replicated tables that another program has renamed or dropped, which SQLite cannot prevent.
extension SchemaEditor {
    private struct LostTable {
        var id: Int64
        var name: String
        /// The table's current name; nil when it was dropped.
        var present: String?
    }

    /// Restores the names of renamed tables that the files declare, and discards the metadata of dropped ones so that they can be created
    /// again. Returns messages for the operator.
    func recoverLostTables(_ script: SchemaScript, _ owner: some TransactionOwner) throws(StoreError) -> [String] {
        func isDeclared(_ name: String) -> Bool { script.tables.contains { folded($0.shape.name) === folded(name) } }
        let lost = try lostTables().filter { isDeclared($0.name) }
        if lost.isEmpty { return [] }
        for table in script.tables where lost.contains(where: { folded($0.name) === folded(table.shape.name) }) {
            let view =
                "SELECT count(*) FROM sqlite_schema WHERE type = 'view' AND name = "
                + "\(Value.text(Array(table.shape.name.utf8)).literal) COLLATE NOCASE"
            guard try connection.integer(view) == 0 else {
                throw table.error("another program has replaced table '\(table.shape.name)' with a view: drop the view with sqlite3")
            }
        }
        return try owner.write(changesMemory: true) { () throws(StoreError) in
            try clocks.flushOverlay()
            try ExactValues.unwatch(connection)
            var notes: [String] = []
            for table in lost {
                if let present = table.present, !isDeclared(present) {
                    try connection.execute("ALTER TABLE \(quoted(present)) RENAME TO \(quoted(table.name))")
                    notes.append(
                        "another program had renamed the table \(table.name) to \(present): its name has been restored, and its "
                            + "rows are intact")
                } else {
                    try forget(table)
                    notes.append(
                        "another program had dropped the table \(table.name): it has been recreated, and the next audits "
                            + "restore its rows from other nodes")
                }
            }
            try replica.reloadCatalog()
            return notes
        }
    }

    /// The same for the tables of a shared schema, inside the open transaction.
    ///
    /// - Parameter declarations: those that were in force, by the tables' ids.
    func recoverLostTables(_ declarations: [Int64: DeclaredTable]) throws(StoreError) {
        try clocks.flushOverlay()
        try ExactValues.unwatch(connection)
        for table in try lostTables() {
            guard let declaration = declarations[table.id] else { continue }
            if let present = table.present {
                try connection.execute("ALTER TABLE \(quoted(present)) RENAME TO \(quoted(table.name))")
            } else {
                try forget(table, wireID: declaration.id)
                try DeclarationTable.delete(of: table.id, connection)
            }
        }
        try replica.reloadCatalog()
    }

    /// Discards the metadata of one of Patina's own replicated tables if it was dropped. It runs inside a transaction.
    func forgetIfLost(_ name: String) throws(StoreError) {
        for table in try lostTables() where table.name === name { try forget(table) }
    }

    private func lostTables() throws(StoreError) -> [LostTable] {
        let statement = try connection.prepareUncached(
            """
            SELECT id, name FROM __patina_tables
            WHERE name IS NOT NULL AND name COLLATE NOCASE NOT IN (SELECT name FROM sqlite_schema WHERE type = 'table') ORDER BY id
            """)
        var tables: [LostTable] = []
        while try statement.step() {
            let name = statement.text(1)
            tables.append(LostTable(id: statement.integer(0), name: name, present: try connection.presentName(of: name)))
        }
        return tables
    }

    /// Like dropping the table through a schema file, except that deferred and future changes to it are still merged.
    private func forget(_ table: LostTable, wireID: String? = nil) throws(StoreError) {
        let columns = try SchemaBookkeeping.readColumns(connection, table: table.id)
        try dropGuards(table.name)
        for part in [Table.clockTable(of: table.name), Table.tombstoneTable(of: table.name)] {
            let isThere = "SELECT count(*) FROM sqlite_schema WHERE type = 'table' AND name = \(Value.text(Array(part.utf8)).literal)"
            guard try connection.integer(isThere) > 0 else { continue }
            try dropGuards(part)
            _ = try discard(part)
        }
        try connection.execute("UPDATE __patina_tables SET name = NULL WHERE id = \(table.id)")
        // The drop was unintended, so audits may restore the rows and peers' writes are still accepted.
        let dropped = try SchemaBookkeeping.noteDropped(connection, DroppedName(table: wireID ?? table.name), active: false)
        for (site, actor) in replica.sites.actors.enumerated() {
            for range in replica.ledger[actor]?.complete.ranges ?? [] {
                try SchemaBookkeeping.addThin(
                    connection, dropped: dropped, site: site, range, table: SchemaBookkeeping.lackingByAccident(table.id))
            }
        }
        for case let name? in columns {
            _ = try SchemaBookkeeping.noteDropped(connection, DroppedName(table: wireID ?? table.name, column: name), active: false)
        }
    }
}
