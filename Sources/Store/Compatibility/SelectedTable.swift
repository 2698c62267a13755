import PatinaCore

/// A virtual table that is defined by a query, like a view. It provides Corrosion's metadata tables.
final class SelectedTable: VirtualTable {
    let name: String
    let columns: String
    let searchable: [SearchableColumn] = []
    private let query: String
    private let connection: Connection
    private let row: (PreparedStatement) -> [Value]

    /// - Parameter row: converts a row of the query to a row of the table.
    init(
        _ name: String, _ columns: String, _ connection: Connection, query: String,
        row: @escaping (PreparedStatement) -> [Value] = { found in (0..<found.columnCount).map { found.value($0) } }
    ) {
        self.row = row
        self.name = name
        self.columns = columns
        self.connection = connection
        self.query = query
    }

    func makeRows() -> any VirtualTableCursor { SelectedRows(connection, query, row) }

    // MARK: Corrosion's metadata tables

    static func all(_ connection: Connection, _ notes: LedgerNotes) -> [SelectedTable] {
        [
            members(connection, notes), state(connection), schema(connection),
            SelectedTable(
                "crsql_master", "key TEXT PRIMARY KEY, value ANY", connection,
                query: "VALUES ('crsqlite_version', 170000), ('config.merge-equal-values', 1)"),
            // Empty in Corrosion as well.
            SelectedTable(
                "crsql_tracked_peers", "site_id BLOB NOT NULL, version INTEGER NOT NULL, seq INTEGER, tag INTEGER, event INTEGER",
                connection, query: "SELECT NULL, NULL, NULL, NULL, NULL LIMIT 0"),
        ]
    }

    /// The other members as this node knows them.
    private static func members(_ connection: Connection, _ notes: LedgerNotes) -> SelectedTable {
        SelectedTable(
            "__corro_members",
            "actor_id BLOB PRIMARY KEY NOT NULL, address TEXT NOT NULL, foca_state JSON, rtt_min INTEGER, updated_at DATETIME NOT NULL",
            connection, query: MemberDetails.query
        ) { (notes.members ?? MemberDetails(cluster: 0, member: nil, hasCorrosionForms: false)).row($0) }
    }

    private static func state(_ connection: Connection) -> SelectedTable {
        SelectedTable("__corro_state", "key TEXT NOT NULL PRIMARY KEY, value", connection, query: ClusterChoice.corrosionRows)
    }

    private static func schema(_ connection: Connection) -> SelectedTable {
        SelectedTable(
            "__corro_schema", "tbl_name TEXT NOT NULL, type TEXT NOT NULL, name TEXT NOT NULL, sql TEXT NOT NULL, source TEXT NOT NULL",
            connection,
            query: """
                SELECT s.tbl_name, s.type, s.name, s.sql, 'api'
                FROM __patina_tables AS t JOIN sqlite_schema AS s ON s.tbl_name = t.name COLLATE NOCASE
                WHERE s.type IN ('table', 'index') AND s.sql IS NOT NULL AND instr(s.name, '\(Table.reservedInfix)') = 0 ORDER BY 1, 2, 3
                """)
    }
}

/// The cursor of `SelectedTable`.
private final class SelectedRows: VirtualTableCursor {
    private let connection: Connection
    private let query: String
    private let row: (PreparedStatement) -> [Value]
    private var statement: PreparedStatement?

    init(_ connection: Connection, _ query: String, _ row: @escaping (PreparedStatement) -> [Value]) {
        self.row = row
        self.connection = connection
        self.query = query
    }

    func search(_ terms: [SearchTerm]) throws(StoreError) { statement = try connection.prepareUncached(query) }

    func next() throws(StoreError) -> [Value]? {
        guard let statement, try statement.step() else {
            statement = nil
            return nil
        }
        return row(statement)
    }
}
