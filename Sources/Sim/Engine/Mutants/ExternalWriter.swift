import CSQLite
import PatinaStore

/// For the mutant `foreign-hand`: another program that drops a guard trigger and writes to a node's database directly.
enum ExternalWriter {
    /// Deletes the row of `items` with the greatest key, if any, from an in-memory database.
    static func deleteRow(at name: String) {
        guard let connection = try? Connection.unguarded(.memory(name: name)) else { return }
        defer { connection.close() }
        let sql = """
            DROP TRIGGER IF EXISTS items__patina_guard_delete;
            DELETE FROM items WHERE id = (SELECT max(id) FROM items)
            """
        sqlite3_exec(connection.handle, sql, nil, nil, nil)
    }
}
