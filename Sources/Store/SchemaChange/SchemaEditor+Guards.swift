import CSQLite
import PatinaCore

/// The auxiliary objects of a replicated table: its clock table, its tombstone table and its guard triggers.
extension SchemaEditor {
    /// Creates the auxiliary objects, and registers the table.
    func makeReplicated(_ shape: TableShape) throws(StoreError) {
        let id = try makeCompanions(shape)
        try SchemaBookkeeping.revive(connection, DroppedName(table: shape.name))
        try registerColumns(shape, table: id)
    }

    /// Creates the auxiliary objects, and returns the id under which the table is registered, without any columns yet.
    func makeCompanions(_ shape: TableShape) throws(StoreError) -> Int64 {
        try connection.execute(Table.clockDefinition(of: shape.name, shape.keying))
        try connection.execute(Table.tombstoneDefinition(of: shape.name))
        for table in [shape.name, Table.clockTable(of: shape.name), Table.tombstoneTable(of: shape.name)] {
            try connection.makeGuards(table)
        }
        let insert = try connection.statement("INSERT INTO __patina_tables (name, keying) VALUES (?1, ?2)")
        try insert.bind(1, text: shape.name)
        try insert.bind(2, Int64(shape.keying.rawValue))
        try insert.run()
        return sqlite3_last_insert_rowid(connection.handle)
    }

    /// Assigns numbers to new columns, and retires those of dropped ones.
    func registerColumns(_ shape: TableShape, table id: Int64) throws(StoreError) {
        let names = shape.replicatedColumns.map(\.name)
        try SchemaBookkeeping.registerColumns(connection, table: id, names)
        for name in names { try SchemaBookkeeping.revive(connection, DroppedName(table: shape.name, column: name)) }
        if shape.isKeyBehindVirtual { try UnsentRows.areNone(in: id, connection) }
    }

    /// Creates missing guard triggers, and replaces the guard index of older releases, which also kept other programs from checking and
    /// copying the database.
    func restoreGuards(_ owner: some TransactionOwner) throws(StoreError) {
        guard replica.options.guardsTables else { return }
        let listed = try connection.prepareUncached(
            "SELECT type, name, tbl_name FROM sqlite_schema WHERE type = 'table' OR instr(name, '\(Table.guardInfix)') > 0 ORDER BY name")
        var (tables, guards): ([String], BytewiseDictionary<Int>) = ([], [:])
        while try listed.step() {
            if listed.text(0) == "table" {
                tables.append(listed.text(1))
            } else {
                guards[listed.text(2), default: 0] += listed.text(0) == "index" ? 9 : 1
            }
        }
        let unguarded = tables.filter { name in
            let isOurs = name.containsBytes(of: Table.reservedInfix) && !name.hasPrefix(Table.discardedPrefix)
            return (isOurs || catalog.table(named: name) != nil) && guards[name] != GuardedEvent.allCases.count
        }
        guard !unguarded.isEmpty else { return }
        try owner.write(changesMemory: true) { () throws(StoreError) in
            try connection.guardingLater { () throws(StoreError) in
                for table in unguarded {
                    try dropGuards(table)
                    try connection.makeGuards(table)
                }
            }
            try replica.reloadCatalog()
        }
    }

    func dropGuards(_ table: String) throws(StoreError) {
        try connection.execute("DROP INDEX IF EXISTS \(quoted(table + Table.guardInfix))")
        for event in GuardedEvent.allCases { try connection.execute("DROP TRIGGER IF EXISTS \(quoted(event.guardName(of: table)))") }
    }

    func makeGuards(_ shape: TableShape) throws(StoreError) { try connection.makeGuards(shape.name) }

    /// A warning for each trigger that another program has created on a replicated table.
    func foreignTriggerWarnings() throws(StoreError) -> [String] {
        guard replica.options.guardsTables else { return [] }
        let triggers = try connection.prepareUncached(
            "SELECT name, tbl_name FROM sqlite_schema WHERE type = 'trigger' AND instr(name, '\(Table.reservedInfix)') = 0 ORDER BY name")
        var sentences: [String] = []
        while try triggers.step() {
            guard let table = catalog.table(named: triggers.text(1)) else { continue }
            sentences.append(
                "the table \(table.name) has the trigger \(triggers.text(0)), which another program created: it does not fire "
                    + "for rows from other nodes, so its effects differ between nodes. Drop it with sqlite3, and restart the agent")
        }
        return sentences
    }
}
