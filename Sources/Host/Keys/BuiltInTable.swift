import PatinaStore

/// A replicated table that needs no schema file, other than the three of `ServiceTables`. The store creates it on the first write, local or
/// remote, so a query that finds no such table must treat it as empty.
///
/// Nodes up to 0.2.0 defer every transaction that writes to such a table, so a transaction must not write to other tables too. A released
/// definition can never gain a column, for the same reason.
package struct BuiltInTable: Sendable {
    package let name: String
    package let sql: String
    /// The latest write wins in this table, whatever `db.latest_write_wins` says.
    package let latestWriteWins: Bool

    package init(name: String, sql: String, latestWriteWins: Bool = false) {
        self.name = name
        self.sql = sql
        self.latestWriteWins = latestWriteWins
    }

    package var file: SchemaFile { SchemaFile(path: "the built-in table \(name)", text: sql) }

    /// One line for each table.
    package static let all: [BuiltInTable] = [
        .details,
        .keyValues,
        .queries,
    ]

    /// Prepared queries, as `PreparedQuerySet` describes.
    package static let queries = BuiltInTable(
        name: "consul_queries", sql: "CREATE TABLE consul_queries (name TEXT NOT NULL PRIMARY KEY, definition TEXT);\n",
        latestWriteWins: true)

    /// What was registered beyond the columns of the service tables (`RecordDetails`).
    package static let details = BuiltInTable(
        name: "consul_details",
        sql: """
            CREATE TABLE consul_details (
                node TEXT NOT NULL,
                kind TEXT NOT NULL,
                id TEXT NOT NULL,
                details TEXT NOT NULL DEFAULT '{}',
                PRIMARY KEY (node, kind, id)
            );

            """)

    /// Consul's key-value store, as `KeyValueTable` describes.
    package static let keyValues = BuiltInTable(
        name: "consul_kv",
        sql: """
            CREATE TABLE consul_kv (
                key TEXT NOT NULL PRIMARY KEY,
                value TEXT,
                deleted_at INTEGER
            );

            """, latestWriteWins: true)
}
