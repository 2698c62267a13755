import PatinaCore

/// The SQL for `__patina_declared`, which has the declaration in force for each table of the shared schema. A database gets the table, and
/// with it `DatabaseFormat.shared`, when it starts to follow a shared schema.
enum DeclarationTable {
    static let name = "__patina_declared"

    static func create(_ connection: Connection) throws(StoreError) {
        try connection.execute("CREATE TABLE \(name) (table_id INTEGER PRIMARY KEY, declaration BLOB NOT NULL)")
        try connection.makeGuards(name)
        try Bookkeeping.writeMeta(connection, "format", DatabaseFormat.shared)
    }

    /// The wanted declarations by the ids of `__patina_tables`, as they are stored; nil if the database does not follow a shared schema.
    static func read(_ connection: Connection, of ids: [Int64]) throws(StoreError) -> [Int64: [UInt8]]? {
        guard try Bookkeeping.readMeta(connection, "format") == DatabaseFormat.shared else { return nil }
        let row = try connection.prepareUncached("SELECT declaration FROM \(name) WHERE table_id = ?1")
        var declarations: [Int64: [UInt8]] = [:]
        for id in ids {
            try row.bind(1, id)
            if try row.step() { declarations[id] = row.blob(0) }
            row.reset()
        }
        return declarations
    }

    static func decode(_ bytes: [UInt8], of table: Int64, _ connection: Connection) throws(StoreError) -> DeclaredTable {
        do { return try DeclaredTable(encoded: bytes) } catch {
            throw .corrupt(message: "\(connection.name): the declaration of table \(table) is damaged: \(error.reason)")
        }
    }

    static func write(_ declaration: DeclaredTable, of table: Int64, _ connection: Connection) throws(StoreError) {
        let insert = try connection.statement("INSERT OR REPLACE INTO \(name) VALUES (?1, ?2)")
        try insert.bind(1, table)
        try insert.bind(2, blob: declaration.encoded)
        try insert.run()
    }

    static func delete(of table: Int64, _ connection: Connection) throws(StoreError) {
        try connection.execute("DELETE FROM \(name) WHERE table_id = \(table)")
    }
}
