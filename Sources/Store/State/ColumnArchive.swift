import PatinaCore

/// Keeps the values of dropped columns on this node, so that a revert can write them again. It works inside the open transaction.
///
/// A rebuild fills one table for each column that it drops, with the cells that differ from the column's fill or were updated.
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
        /// The number of columns that identify a row in `storage`. They are followed by the key, the value and the clock.
        let identityColumns: Int
    }

    struct Row {
        let key: [Value]
        let value: Value
        /// Nil in the archives of earlier releases, and for a row that the dropping transaction had inserted.
        let clock: Clock?
    }

    /// Which incarnation of its row a value belongs to, and which write it comes from.
    struct Clock {
        let causalLength: UInt64
        /// Its column number has no meaning. All its numbers are 0 if the cell was never written.
        let cell: CellClock

        var bytes: [UInt8] {
            var writer = ByteWriter()
            for number in [causalLength, cell.columnVersion, UInt64(cell.site), cell.version, cell.sequence] { writer.writeVarint(number) }
            return writer.bytes
        }

        static func decode(_ bytes: [UInt8]) throws(MalformedInput) -> Clock {
            var reader = ByteReader(bytes)
            return try Clock(
                causalLength: reader.readVarint(),
                cell: CellClock(
                    column: 0, columnVersion: reader.readVarint(), site: Int(clamping: reader.readVarint()), version: reader.readVarint(),
                    sequence: reader.readVarint()))
        }
    }

    static let table = "__patina_archives"
    /// Follows the column's id in that table. Earlier releases then do not find the archive, whose clocks they would restore as values.
    private static let clockMark: Character = "\u{1F}"

    private let connection: Connection

    init(_ connection: Connection) { self.connection = connection }

    /// All archives, oldest first.
    func entries() throws(StoreError) -> [Entry] {
        guard try connection.hasTable(Self.table) else { return [] }
        let rows = try connection.prepareUncached(
            "SELECT table_id, column_id, archived_at, storage, identity_columns FROM \(Self.table) ORDER BY archived_at, storage")
        var entries: [Entry] = []
        while try rows.step() {
            var column = rows.text(1)
            if column.last == Self.clockMark { column.removeLast() }
            entries.append(
                Entry(
                    table: rows.integer(0), column: column, archivedAt: rows.integer(2), storage: rows.text(3),
                    identityColumns: max(1, Int(UInt8(clamping: rows.integer(4))))))
        }
        return entries
    }

    /// Nil if this node never had the column, or if its archive has expired.
    func find(table: Int64, column: String) throws(StoreError) -> Entry? {
        try entries().last { $0.table == table && $0.column === column }
    }

    /// Reads the next values, each with the primary key of its row. `next` is nil after the last one.
    func read(_ entry: Entry, after: [Value]?, limit: Int) throws(StoreError) -> (rows: [Row], next: [Value]?) {
        let (identity, selection) = (numberedNames("i", entry.identityColumns), RowSelection.range(after: after, through: nil))
        let statement = try connection.prepareUncached(
            """
            SELECT * FROM \(quoted(entry.storage)) WHERE \(selection.condition(on: identity))
            ORDER BY \(identity.joined(separator: ", ")) LIMIT \(limit)
            """)
        try selection.bind(to: statement)
        let hasClocks =
            try connection.integer("SELECT count(*) FROM pragma_table_xinfo(\(quotedText(entry.storage)), 'main') WHERE name = 'v1'") != 0
        let last = Int(statement.columnCount) - (hasClocks ? 2 : 1)
        guard last >= identity.count else { throw .corrupt(message: "\(connection.name): the table \(entry.storage) lacks columns") }
        var rows: [Row] = []
        var next: [Value]?
        while try statement.step() {
            next = statement.values(0..<identity.count)
            // The key is stored separately only if it is not the identity.
            let key = statement.values(last > identity.count ? identity.count..<last : 0..<last)
            let clock = hasClocks ? try? Clock.decode(statement.blob(Int32(last + 1))) : nil
            rows.append(Row(key: key, value: statement.value(Int32(last)), clock: clock))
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
        try insert.bind(2, text: entry.column + String(Self.clockMark))
        try insert.run()
    }

    /// Forgets an archive. `SchemaCleanup` deletes its values in short steps.
    func discard(_ entry: Entry) throws(StoreError) {
        try connection.execute("DELETE FROM \(Self.table) WHERE storage = \(quotedText(entry.storage))")
        try SchemaBookkeeping.addCleanup(connection, kind: .emptyTable, name: entry.storage)
    }
}
