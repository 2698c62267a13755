import CSQLite
import PatinaCore

/// What a replicated table has beside itself: clock records, tombstones, and guards against writers that are not us.
extension Store {
    /// Makes all of it, and registers the table.
    func makeReplicated(_ shape: TableShape) throws(StoreError) {
        let clock = quoted(Table.clockTable(of: shape.name))
        if shape.keying == .packedKey {
            try connection.execute("CREATE TABLE \(clock) (key BLOB NOT NULL PRIMARY KEY, clock BLOB NOT NULL) WITHOUT ROWID")
        } else {
            try connection.execute("CREATE TABLE \(clock) (key INTEGER PRIMARY KEY, clock BLOB NOT NULL)")
        }
        try connection.execute(
            """
            CREATE TABLE \(quoted(Table.tombstoneTable(of: shape.name))) (key BLOB NOT NULL PRIMARY KEY, length INTEGER NOT NULL,
                site INTEGER NOT NULL, version INTEGER NOT NULL, sequence INTEGER NOT NULL) WITHOUT ROWID
            """)
        for table in [shape.name, Table.clockTable(of: shape.name), Table.tombstoneTable(of: shape.name)] {
            try connection.makeGuards(table)
        }
        let insert = try connection.statement("INSERT INTO __patina_tables (name, keying) VALUES (?1, ?2)")
        try insert.bind(1, text: shape.name)
        try insert.bind(2, Int64(shape.keying.rawValue))
        try insert.run()
        let id = sqlite3_last_insert_rowid(connection.handle)
        try SchemaBookkeeping.revive(connection, DroppedName(table: shape.name))
        try registerColumns(shape, table: id)
    }

    /// Gives numbers to new columns and retires those that are gone.
    func registerColumns(_ shape: TableShape, table id: Int64) throws(StoreError) {
        let names = shape.replicatedColumns.map(\.name)
        try SchemaBookkeeping.registerColumns(connection, table: id, names)
        for name in names { try SchemaBookkeeping.revive(connection, DroppedName(table: shape.name, column: name)) }
        if shape.isKeyBehindVirtual { try UnsentRows.areNone(in: id, connection) }
    }

    /// Makes the guards of tables that lack them, or have those of an earlier build: an index, which kept other programs from checking and
    /// copying the database too.
    func restoreGuards() throws(StoreError) {
        guard options.guardsTables else { return }
        let listed = try connection.prepareUncached(
            "SELECT type, name, tbl_name FROM sqlite_schema WHERE type = 'table' OR instr(name, '\(Table.guardInfix)') > 0 ORDER BY name")
        var (tables, guards): ([String], [String: Int]) = ([], [:])
        while try listed.step() {
            if listed.text(0) == "table" {
                tables.append(listed.text(1))
            } else {
                guards[listed.text(2), default: 0] += listed.text(0) == "index" ? 9 : 1
            }
        }
        let unguarded = tables.filter { name in
            let isOurs = name.contains(Table.reservedInfix) && !name.hasPrefix(Self.discardedPrefix)
            return (isOurs || catalog.table(named: name) != nil) && guards[name] != GuardedEvent.allCases.count
        }
        guard !unguarded.isEmpty else { return }
        try write(changesMemory: true) { () throws(StoreError) in
            try connection.guardingLater { () throws(StoreError) in
                for table in unguarded {
                    try dropGuards(table)
                    try connection.makeGuards(table)
                }
            }
            try reloadCatalog()
        }
    }

    func dropGuards(_ table: String) throws(StoreError) {
        try connection.execute("DROP INDEX IF EXISTS \(quoted(table + Table.guardInfix))")
        for event in GuardedEvent.allCases { try connection.execute("DROP TRIGGER IF EXISTS \(quoted(event.guardName(of: table)))") }
    }

    func makeGuards(_ shape: TableShape) throws(StoreError) { try connection.makeGuards(shape.name) }

    /// Guards are triggers, and this connection runs none: they cost it nothing. Where somebody has made other triggers, it runs them all.
    func settleTriggers() throws(StoreError) {
        guard options.guardsTables else { return }
        let others = try connection.integer(
            "SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE type = 'trigger' AND instr(name, '\(Table.guardInfix)') = 0)")
        _ = patina_sqlite3_db_config_flag(connection.handle, SQLITE_DBCONFIG_ENABLE_TRIGGER, Int32(others))
        connection.isForeignlyShaped = try hasStatisticsOfOthers() || others != 0
    }
}

extension Store {
    /// A sentence for each trigger that another program has made on a replicated table.
    func triggersOfOthers() throws(StoreError) -> [String] {
        guard options.guardsTables else { return [] }
        let triggers = try connection.prepareUncached(
            "SELECT name, tbl_name FROM sqlite_schema WHERE type = 'trigger' AND instr(name, '\(Table.guardInfix)') = 0 ORDER BY name")
        var sentences: [String] = []
        while try triggers.step() {
            guard let table = catalog.table(named: triggers.text(1)) else { continue }
            sentences.append(
                "the table \(table.name) has the trigger \(triggers.text(0)), which another program has made: it does not run when rows "
                    + "come from other nodes, so what it writes is not the same everywhere. Drop it with sqlite3, and start again")
        }
        return sentences
    }
}

/// What a guard keeps other programs from.
enum GuardedEvent: String, CaseIterable {
    case insert, update, delete

    func guardName(of table: String) -> String { "\(table)\(Table.guardInfix)_\(rawValue)" }
}

extension Connection {
    /// The guards make a program that is not us fail while it compiles a statement that would write: it does not know their function.
    func makeGuards(_ table: String) throws(StoreError) {
        guard makesGuards else { return }
        guard unguarded == nil else {
            unguarded?.append(table)
            return
        }
        for event in GuardedEvent.allCases { try execute(Self.guardText(event, table)) }
    }

    /// The triggers that other programs have created on a table.
    func foreignTriggers(on table: String) throws(StoreError) -> [(name: String, sql: String)] {
        let rows = try prepareUncached(
            """
            SELECT name, sql FROM sqlite_schema
            WHERE type = 'trigger' AND tbl_name = ?1 COLLATE NOCASE AND instr(name, '\(Table.reservedInfix)') = 0 ORDER BY rowid
            """)
        try rows.bind(1, text: table)
        var triggers: [(name: String, sql: String)] = []
        while try rows.step() { triggers.append((rows.text(0), rows.text(1))) }
        return triggers
    }

    private static func guardText(_ event: GuardedEvent, _ table: String) -> String {
        """
        CREATE TRIGGER \(quoted(event.guardName(of: table))) BEFORE \(event.rawValue.uppercased()) ON \(quoted(table))
        WHEN \(guardFunction)() BEGIN SELECT 1; END
        """
    }

    /// Makes the guards of all tables of `body` when it is done, within the open transaction.
    ///
    /// Each CREATE looks through the whole schema, where the guards are most of it: one by one, their cost grows with the square of the
    /// number of tables. So they are written into the schema as SQLite would, as for `redefine`.
    func guardingLater(_ body: () throws(StoreError) -> Void) throws(StoreError) {
        unguarded = []
        defer { unguarded = nil }
        try body()
        guard let tables = unguarded, !tables.isEmpty else { return }
        try editSchema { () throws(StoreError) in
            let insert = try prepareUncached(
                "INSERT INTO sqlite_schema (type, name, tbl_name, rootpage, sql) VALUES ('trigger', ?1, ?2, 0, ?3)")
            for table in tables {
                for event in GuardedEvent.allCases {
                    try insert.bind(1, text: event.guardName(of: table))
                    try insert.bind(2, text: table)
                    try insert.bind(3, text: Self.guardText(event, table))
                    try insert.run()
                }
            }
        }
    }
}
