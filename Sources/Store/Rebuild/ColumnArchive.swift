import PatinaCore

/// Keeps the values of dropped columns on this node, so that a revert can write them again. It works inside the open transaction.
///
/// A rebuild fills one table for each column that it drops, with the rows whose value differs from the column's fill.
struct ColumnArchive {
    struct Entry: Hashable {
        /// The local id of the table.
        let table: Int64
        /// The id of the dropped column.
        let column: String
        /// In milliseconds since the Unix epoch.
        let archivedAt: Int64
        /// The name of the table that has the values.
        let storage: String
        /// The number of columns that identify a row in `storage`. They are followed by the key, and then by the value.
        let identityColumns: Int
    }

    static let table = "__patina_archives"

    private let connection: Connection

    init(_ connection: Connection) { self.connection = connection }

    /// All archives, oldest first.
    func entries() throws(StoreError) -> [Entry] {
        guard try connection.hasTable(Self.table) else { return [] }
        let rows = try connection.prepareUncached(
            "SELECT table_id, column_id, archived_at, storage, identity_columns FROM \(Self.table) ORDER BY archived_at, storage")
        var entries: [Entry] = []
        while try rows.step() {
            entries.append(
                Entry(
                    table: rows.integer(0), column: rows.text(1), archivedAt: rows.integer(2), storage: rows.text(3),
                    identityColumns: max(1, Int(UInt8(clamping: rows.integer(4))))))
        }
        return entries
    }

    /// Nil if this node never had the column, or if its archive has expired.
    func find(table: Int64, column: String) throws(StoreError) -> Entry? {
        try entries().last { $0.table == table && $0.column === column }
    }

    /// Reads the next values, each with the primary key of its row. `next` is nil after the last one.
    func read(_ entry: Entry, after: [Value]?, limit: Int) throws(StoreError) -> (rows: [(key: [Value], value: Value)], next: [Value]?) {
        let (identity, selection) = (numberedNames("i", entry.identityColumns), RowSelection.range(after: after, through: nil))
        let statement = try connection.prepareUncached(
            """
            SELECT * FROM \(quoted(entry.storage)) WHERE \(selection.condition(on: identity))
            ORDER BY \(identity.joined(separator: ", ")) LIMIT \(limit)
            """)
        try selection.bind(to: statement)
        let last = Int(statement.columnCount) - 1
        guard last >= identity.count else { throw .corrupt(message: "\(connection.name): the table \(entry.storage) lacks columns") }
        var rows: [(key: [Value], value: Value)] = []
        var next: [Value]?
        while try statement.step() {
            next = statement.values(0..<identity.count)
            // The key is stored separately only if it is not the identity.
            rows.append((statement.values(last > identity.count ? identity.count..<last : 0..<last), statement.value(Int32(last))))
        }
        return (rows, rows.count == limit ? next : nil)
    }

    func add(_ entry: Entry) throws(StoreError) {
        if try !connection.hasTable(Self.table) {
            try connection.execute(
                """
                CREATE TABLE \(Self.table) (storage TEXT NOT NULL PRIMARY KEY, table_id INTEGER NOT NULL, column_id TEXT NOT NULL,
                    archived_at INTEGER NOT NULL, identity_columns INTEGER NOT NULL) WITHOUT ROWID
                """)
            try connection.makeGuards(Self.table)
        }
        let insert = try connection.prepareUncached(
            "INSERT INTO \(Self.table) VALUES (?1, \(entry.table), ?2, \(entry.archivedAt), \(entry.identityColumns))")
        try insert.bind(1, text: entry.storage)
        try insert.bind(2, text: entry.column)
        try insert.run()
    }

    /// Forgets an archive. `SchemaCleanup` deletes its values in short steps.
    func discard(_ entry: Entry) throws(StoreError) {
        try connection.execute("DELETE FROM \(Self.table) WHERE storage = \(quotedText(entry.storage))")
        try SchemaBookkeeping.addCleanup(connection, kind: .emptyTable, name: entry.storage)
    }
}
