/// The definitions of the tables for held values and held rows: replicated writes that the local table rejects or converts. See
/// `docs/internals/merging.md`.
enum HeldTables {
    /// - Parameter temporary: creates them for this connection only, in a database of an older format.
    static func definitions(temporary: Bool = false) -> [String] {
        let create = temporary ? "CREATE TEMP TABLE" : "CREATE TABLE"
        let tables = [
            // The original values of cells. `number` is the column's number in clock records. Without a `reason`, the table shows a
            // converted value.
            """
            \(create) __patina_held (table_id INTEGER NOT NULL, key BLOB NOT NULL, number INTEGER NOT NULL, site INTEGER NOT NULL,
                version INTEGER NOT NULL, sequence INTEGER NOT NULL, value, reason TEXT, key_text TEXT,
                bytes INTEGER NOT NULL, PRIMARY KEY (table_id, key, number)) WITHOUT ROWID
            """,
            // Changes to rows that cannot exist here, each stored as a changeset of that one row.
            """
            \(create) __patina_held_rows (site INTEGER NOT NULL, version INTEGER NOT NULL, sequence INTEGER NOT NULL,
                table_name TEXT NOT NULL, key BLOB NOT NULL, key_text TEXT NOT NULL, reason TEXT NOT NULL,
                bytes INTEGER NOT NULL, body BLOB NOT NULL, PRIMARY KEY (site, version, sequence)) WITHOUT ROWID
            """,
        ]
        return tables + (temporary ? ["CREATE TEMP VIEW \(view)"] : [waitingIndex, rowIndex, "CREATE VIEW \(view)"])
    }

    /// There may be a converted value in every row. This index finds the rejected values without scanning those.
    private static let waitingIndex = "CREATE INDEX __patina_held_waiting ON __patina_held (table_id, key, number) WHERE reason IS NOT NULL"
    private static let rowIndex = "CREATE INDEX __patina_held_rows_key ON __patina_held_rows (table_name, key)"

    /// Lists every received change that no table shows, for operators who inspect the database with SQL.
    private static let view = """
        __patina_unapplied (table_name, key, column_name, reason, actor, version, bytes) AS
        SELECT t.name, h.key_text, c.name, h.reason, lower(hex(s.actor)), h.version, h.bytes
            FROM __patina_held AS h JOIN __patina_tables AS t ON t.id = h.table_id JOIN __patina_sites AS s ON s.ordinal = h.site
            JOIN __patina_columns AS c ON c.table_id = h.table_id AND c.number = h.number
            WHERE h.reason IS NOT NULL AND t.name IS NOT NULL AND c.name IS NOT NULL
        UNION ALL SELECT r.table_name, r.key_text, NULL, r.reason, lower(hex(s.actor)), r.version, r.bytes
            FROM __patina_held_rows AS r JOIN __patina_sites AS s ON s.ordinal = r.site
        UNION ALL SELECT NULL, NULL, NULL, 'the schema here does not have a table or column of it', lower(hex(s.actor)), w.version, w.bytes
            FROM __patina_waiting AS w JOIN __patina_sites AS s ON s.ordinal = w.site
        """
}
