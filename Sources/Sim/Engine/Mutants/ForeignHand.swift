import CSQLite
import PatinaStore

/// Another program that writes a node's database, as nobody may: it takes the guards away first.
enum ForeignHand {
    /// Deletes the row of `items` with the greatest key from a database in memory. Nothing happens when there is none.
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
