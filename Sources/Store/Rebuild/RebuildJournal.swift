import CSQLite
import PatinaCore

/// The progress of one rebuild, and the names of its auxiliary objects.
struct RebuildRecord {
    enum Phase: Int64 {
        /// Rows are copied to the shadow table in the order of their identity.
        case copying = 0
        /// The sorted runs of the new indexes are merged, one index after the other.
        case sorting = 1
        /// The rows in the change log are copied again.
        case catchingUp = 2
    }

    /// Never reused in a database.
    let number: Int64
    /// `RebuildPlan.signature`.
    let signature: String
    var phase = Phase.copying
    /// The last row that was copied, or the last sample that was merged.
    var cursor: [Value]?
    /// The table's last row when the rebuild began. Later rows are in the change log.
    var lastRow: [Value]?
    var copiedRows: Int64 = 0
    var runs: Int64 = 0
    var sortedIndexes = 0
    /// The newest entry of the change log at the end of the previous step.
    var seenEntry: Int64 = 0

    var shadow: String { "\(Table.rebuildPrefix)\(number)" }
    var log: String { shadow + "_log" }
    /// Holds the rows that the shadow table rejects.
    var rejected: String { shadow + "_rejected" }
    func index(_ place: Int) -> String { "\(shadow)_index_\(place)" }
    func runs(ofIndex place: Int) -> String { "\(shadow)_runs_\(place)" }
    func archive(_ place: Int) -> String { "\(shadow)_archive_\(place)" }
    func trigger(_ event: GuardedEvent) -> String { "\(shadow)_\(event.rawValue)" }
}

/// Stores the rebuilds that are in progress, at most one for each table. It works inside the open transaction.
struct RebuildJournal {
    static let table = "__patina_rebuilds"

    private let connection: Connection

    init(_ connection: Connection) { self.connection = connection }

    /// The local ids of the tables that are being rebuilt, with the number of rows copied so far.
    func progress() throws(StoreError) -> [(table: Int64, copiedRows: Int64)] {
        guard try connection.hasTable(Self.table) else { return [] }
        let rows = try connection.prepareUncached("SELECT table_id, copied_rows FROM \(Self.table) ORDER BY table_id")
        var found: [(table: Int64, copiedRows: Int64)] = []
        while try rows.step() { found.append((rows.integer(0), rows.integer(1))) }
        return found
    }

    func record(ofTable table: Int64) throws(StoreError) -> RebuildRecord? {
        guard try connection.hasTable(Self.table) else { return nil }
        let row = try connection.prepareUncached(
            """
            SELECT number, signature, phase, cursor, last_row, copied_rows, runs, sorted_indexes, seen_entry FROM \(Self.table)
            WHERE table_id = \(table)
            """)
        defer { row.reset() }
        guard try row.step() else { return nil }
        // Such a record matches no plan, so its rebuild starts again.
        let unreadable = RebuildRecord(number: row.integer(0), signature: "")
        guard let phase = RebuildRecord.Phase(rawValue: row.integer(2)), row.integer(7) >= 0 else { return unreadable }
        do {
            return RebuildRecord(
                number: row.integer(0), signature: row.text(1), phase: phase,
                cursor: row.isNull(3) ? nil : try PackedKey.decode(row.blob(3)),
                lastRow: row.isNull(4) ? nil : try PackedKey.decode(row.blob(4)), copiedRows: row.integer(5), runs: row.integer(6),
                sortedIndexes: Int(row.integer(7)), seenEntry: row.integer(8))
        } catch {
            return unreadable
        }
    }

    func add(table: Int64, signature: String) throws(StoreError) -> RebuildRecord {
        if try !connection.hasTable(Self.table) {
            try connection.execute(
                """
                CREATE TABLE \(Self.table) (number INTEGER PRIMARY KEY AUTOINCREMENT, table_id INTEGER NOT NULL, signature TEXT NOT NULL,
                    phase INTEGER, cursor BLOB, last_row BLOB, copied_rows INTEGER, runs INTEGER, sorted_indexes INTEGER,
                    seen_entry INTEGER)
                """)
            try connection.makeGuards(Self.table)
        }
        let insert = try connection.prepareUncached(
            "INSERT INTO \(Self.table) (table_id, signature) VALUES (\(table), ?1) RETURNING number")
        try insert.bind(1, text: signature)
        var number: Int64 = 0
        while try insert.step() { number = insert.integer(0) }
        return RebuildRecord(number: number, signature: signature)
    }

    func save(_ record: RebuildRecord) throws(StoreError) {
        let update = try connection.statement(
            """
            UPDATE \(Self.table) SET phase = ?, cursor = ?, last_row = ?, copied_rows = ?, runs = ?, sorted_indexes = ?, seen_entry = ?
            WHERE number = ?
            """)
        let keys: [Value] = [record.cursor, record.lastRow].map { key in key.map { .blob(PackedKey.encode($0)) } ?? .null }
        let counts: [Int64] = [record.copiedRows, record.runs, Int64(record.sortedIndexes), record.seenEntry, record.number]
        try update.bind([.integer(record.phase.rawValue)] + keys + counts.map { .integer($0) })
        try update.run()
    }

    /// Abandons the rebuild of a table. Returns true if there was one: the caller then reloads the catalog and schedules the cleanup.
    @discardableResult
    func cancel(table: Int64) throws(StoreError) -> Bool {
        guard let record = try record(ofTable: table) else { return false }
        try remove(record, dropsTables: false)
        return true
    }

    /// Abandons all rebuilds, because rows have changed without the triggers that log changes.
    @discardableResult
    func cancelAll() throws(StoreError) -> Bool {
        let tables = try progress().map(\.table)
        for table in tables { try cancel(table: table) }
        return !tables.isEmpty
    }

    func dropTriggers(_ record: RebuildRecord) throws(StoreError) {
        for event in GuardedEvent.allCases { try connection.execute("DROP TRIGGER IF EXISTS \(quoted(record.trigger(event)))") }
    }

    /// Removes a rebuild with its triggers and the auxiliary tables that are not archives.
    ///
    /// - Parameter dropsTables: true for small tables. Otherwise `SchemaCleanup` empties them in short steps.
    func remove(_ record: RebuildRecord, dropsTables: Bool) throws(StoreError) {
        try dropTriggers(record)
        let kept = BytewiseSet(try ColumnArchive(connection).entries().map(\.storage))
        let isOwn = "instr(name || '_', \(quotedText(record.shadow + "_"))) = 1"
        let listed = try connection.prepareUncached(
            "SELECT name FROM sqlite_schema WHERE type = 'table' AND \(isOwn) ORDER BY name"
        )
        var names: [String] = []
        while try listed.step() { names.append(listed.text(0)) }
        for name in names where !kept.contains(name) {
            if dropsTables {
                try connection.execute("DROP TABLE \(quoted(name))")
            } else {
                try SchemaBookkeeping.addCleanup(connection, kind: .emptyTable, name: name)
            }
        }
        try connection.execute("DELETE FROM \(Self.table) WHERE number = \(record.number)")
    }
}
