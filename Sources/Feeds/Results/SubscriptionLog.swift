import PatinaCore
import PatinaStore

/// Stores the changes of all subscriptions and a checkpoint of each result. It lets clients resume after a restart, and lets slow clients
/// catch up without using memory.
///
/// It is a separate SQLite database, written by one thread. It survives a process crash. After a power loss it could lack changes that
/// clients have seen, so it is reset, and clients find their subscriptions unknown.
final class SubscriptionLog {
    /// A stored subscription.
    struct Saved {
        var number: Int64
        var id: SubscriptionID
        var query: Statement
        /// Nil if an earlier release stored the subscription.
        var header: Header?
    }

    /// What clients learn only when their stream starts, and rely on when they resume.
    struct Header {
        var columns: [String]
        /// The change id of the initial rows.
        var epoch: UInt64
    }

    /// A change with the keys of its row.
    struct Entry {
        var change: SubscriptionChange
        var partition: [UInt8]
        var key: [UInt8]
    }

    let connection: Connection
    /// The log did not exist before it was opened.
    private(set) var isNew = false
    /// At least the number of rows in `past_queries`.
    private var pastQueries = 0

    private static let tables = [
        "CREATE TABLE meta (key TEXT PRIMARY KEY, value) WITHOUT ROWID",
        "CREATE TABLE queries (number INTEGER PRIMARY KEY, id BLOB NOT NULL, sql TEXT NOT NULL, parameters BLOB NOT NULL, next_row INTEGER "
            + "NOT NULL, last_change INTEGER NOT NULL)",
        "CREATE TABLE results (number INTEGER NOT NULL, part INTEGER NOT NULL, rows BLOB NOT NULL, PRIMARY KEY (number, part))",
        "CREATE TABLE changes (number INTEGER NOT NULL, first INTEGER NOT NULL, last INTEGER NOT NULL, body BLOB NOT NULL, "
            + "PRIMARY KEY (number, first)) WITHOUT ROWID",
    ]
    /// Tables that earlier releases neither create nor maintain. They can still use the log, so the format is the same.
    private static let addedTables = [
        "CREATE TABLE IF NOT EXISTS headers (number INTEGER PRIMARY KEY, id BLOB NOT NULL, columns BLOB NOT NULL, epoch INTEGER NOT NULL)",
        "CREATE TABLE IF NOT EXISTS past_queries (hash INTEGER PRIMARY KEY)",
        """
        CREATE TABLE IF NOT EXISTS ids (first_id BLOB, id BLOB, run_end INTEGER, reach INTEGER, used INTEGER, PRIMARY KEY (first_id, id))
        WITHOUT ROWID
        """,
    ]
    /// The version of the layout above. A log with another version is reset.
    private static let format: Int64 = 1
    /// The size of one part of a stored result. A part is in memory three times while it is written.
    private static let partBytes = 256 << 10

    /// - Parameters:
    ///   - location: nil keeps the log in memory.
    ///   - boot: the operating system's boot id. A log from another boot is kept only if it was closed cleanly.
    init(_ location: StoreLocation?, boot: String) throws(StoreError) {
        connection = try Connection.beside(location ?? .file(":memory:"))
        do throws(StoreError) {
            // The exclusive lock keeps other processes from reading clients' queries.
            if case .file? = location { try connection.execute("PRAGMA locking_mode = EXCLUSIVE") }
            try connection.execute("PRAGMA journal_mode = WAL")
            try connection.execute("PRAGMA temp_store = MEMORY")
            try connection.execute("PRAGMA cache_size = -2048")
            try connection.execute("PRAGMA synchronous = FULL")
            isNew = try connection.integer("SELECT count(*) FROM sqlite_schema WHERE name = 'meta'") == 0
            if try !continues(boot) { try reset() }
            try connection.execute("BEGIN IMMEDIATE")
            for definition in Self.addedTables { try connection.execute(definition) }
            try closeIDs()
            pastQueries = Int(try connection.integer("SELECT count(*) FROM past_queries"))
            try write(meta: "boot", .text(Array(boot.utf8)))
            try write(meta: "closed", .integer(0))
            try connection.execute("COMMIT")
            try connection.execute("PRAGMA synchronous = OFF")
        } catch {
            connection.close()
            throw error
        }
    }

    private func continues(_ boot: String) throws(StoreError) -> Bool {
        guard !isNew, try read(meta: "format") == .integer(Self.format) else { return false }
        if try read(meta: "closed") == .integer(1) { return true }
        return try read(meta: "boot") == .text(Array(boot.utf8))
    }

    private func reset() throws(StoreError) {
        try connection.execute("BEGIN IMMEDIATE")
        for table in ["changes", "results", "queries", "headers", "past_queries", "ids", "meta"] {
            try connection.execute("DROP TABLE IF EXISTS \(table)")
        }
        for definition in Self.tables { try connection.execute(definition) }
        try write(meta: "format", .integer(Self.format))
        if !isNew { try forgetPastQueries() }
        try connection.execute("COMMIT")
    }

    private func read(meta key: String) throws(StoreError) -> Value {
        let statement = try connection.statement("SELECT value FROM meta WHERE key = ?1")
        try statement.bind(1, text: key)
        defer { statement.reset() }
        return try statement.step() ? statement.value(0) : .null
    }

    private func write(meta key: String, _ value: Value) throws(StoreError) {
        let statement = try connection.statement("INSERT OR REPLACE INTO meta VALUES (?1, ?2)")
        try statement.bind(1, text: key)
        try statement.bind(2, value)
        try statement.run()
    }

    /// Closes the log without marking it as cleanly closed.
    func abandon() { connection.close() }

    /// Syncs and closes the log, so that it also survives a reboot.
    func close() {
        do throws(StoreError) {
            try connection.execute("PRAGMA synchronous = FULL")
            try write(meta: "closed", .integer(1))
            try connection.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        } catch {
            // The log then counts as not cleanly closed.
        }
        connection.close()
    }

    /// Starts a transaction.
    func begin() throws(StoreError) { try connection.statement("BEGIN IMMEDIATE").run() }
    func commit() throws(StoreError) { try connection.statement("COMMIT").run() }
    /// Rolls back the open transaction, if there is one.
    func rollBack() { connection.rollBack() }

    // MARK: Queries

    /// All stored subscriptions, oldest first.
    func saved() throws(StoreError) -> [Saved] {
        // An earlier release may have reused a number, so the id must match too.
        let statement = try connection.statement(
            "SELECT number, id, sql, parameters, columns, epoch FROM queries LEFT JOIN headers USING (number, id) ORDER BY number")
        var result: [Saved] = []
        while try statement.step() {
            guard let id = ActorID(bytes: statement.blob(1)) else { continue }
            let query = Statement(statement.text(2), .positional(Self.values(statement.blob(3))))
            let epoch = UInt64(bitPattern: statement.integer(5))
            let header = statement.value(4) == .null ? nil : Header(columns: Self.names(statement.blob(4)), epoch: epoch)
            result.append(Saved(number: statement.integer(0), id: SubscriptionID(id), query: query, header: header))
        }
        return result
    }

    func delete(_ number: Int64) throws(StoreError) {
        for table in ["changes", "results", "queries", "headers"] {
            let statement = try connection.statement("DELETE FROM \(table) WHERE number = ?1")
            try statement.bind(1, number)
            try statement.run()
        }
    }

    func save(_ header: Header, of number: Int64, _ id: SubscriptionID) throws(StoreError) {
        let statement = try connection.statement("INSERT OR REPLACE INTO headers VALUES (?1, ?2, ?3, ?4)")
        var columns: [UInt8] = []
        for name in header.columns { ValueCodec.append(.text(Array(name.utf8)), to: &columns) }
        try statement.bind(1, number)
        try statement.bind(2, blob: id.bits.bytes)
        try statement.bind(3, blob: columns)
        try statement.bind(4, Int64(bitPattern: header.epoch))
        try statement.run()
    }

    /// The number of cells in a subscription's stored rows. Nil if the log has none.
    func width(of number: Int64) throws(StoreError) -> Int? {
        if let entry = try entries(of: number, from: 0, atMost: 1)?.first { return Self.values(entry.change.row.cells).count }
        let statement = try connection.statement("SELECT rows FROM results WHERE number = ?1 AND part = 0")
        try statement.bind(1, number)
        defer { statement.reset() }
        guard try statement.step() else { return nil }
        var reader = ByteReader(statement.blob(0))
        return (try? Self.readRow(&reader)).map { _, _, _, cells in Self.values(cells).count }
    }

    /// Writes a checkpoint of a subscription's full result, replacing the previous one.
    func save(_ number: Int64, _ id: SubscriptionID, _ query: Statement, _ result: QueryResult, lastChange: UInt64) throws(StoreError) {
        let statement = try connection.statement("INSERT OR REPLACE INTO queries VALUES (?1, ?2, ?3, ?4, ?5, ?6)")
        try statement.bind(1, number)
        try statement.bind(2, blob: id.bits.bytes)
        try statement.bind(3, text: query.sql)
        var parameters: [UInt8] = []
        if case .positional(let values) = query.parameters { for value in values { ValueCodec.append(value, to: &parameters) } }
        try statement.bind(4, blob: parameters)
        try statement.bind(5, Int64(bitPattern: result.nextRow))
        try statement.bind(6, Int64(bitPattern: lastChange))
        try statement.run()
        let old = try connection.statement("DELETE FROM results WHERE number = ?1")
        try old.bind(1, number)
        try old.run()
        let insert = try connection.statement("INSERT INTO results VALUES (?1, ?2, ?3)")
        var part: [UInt8] = []
        var count: Int64 = 0
        func write() throws(StoreError) {
            guard !part.isEmpty else { return }
            try insert.bind(1, number)
            try insert.bind(2, count)
            try insert.bind(3, blob: part)
            try insert.run()
            count += 1
            part.removeAll(keepingCapacity: true)
        }
        for (partition, row) in result.keyedRows {
            Self.append(row.id, partition, row.key, row.cells, to: &part)
            if part.count > Self.partBytes { try write() }
        }
        try write()
    }

    /// The result as of the last logged change, that change's id, and the id of the last checkpoint.
    func result(of number: Int64) throws(StoreError) -> (result: QueryResult, lastChange: UInt64, savedChange: UInt64) {
        var result = QueryResult()
        let query = try connection.statement("SELECT next_row, last_change FROM queries WHERE number = ?1")
        try query.bind(1, number)
        var lastChange: UInt64 = 0
        if try query.step() {
            result.reserve(UInt64(bitPattern: query.integer(0)))
            lastChange = UInt64(bitPattern: query.integer(1))
        }
        query.reset()
        let savedChange = lastChange
        let rows = try connection.statement("SELECT rows FROM results WHERE number = ?1 ORDER BY part")
        try rows.bind(1, number)
        while try rows.step() {
            var reader = ByteReader(rows.blob(0))
            do throws(MalformedInput) {
                while !reader.isAtEnd {
                    let (id, partition, key, cells) = try Self.readRow(&reader)
                    result.restore(QueryResult.Row(id: id, key: key, cells: cells), in: partition)
                }
            } catch { throw .corrupt(message: "the subscription log is corrupted: \(error.reason)") }
        }
        while let next = try entries(of: number, from: lastChange + 1, atMost: 1 << 20), let last = next.last {
            for entry in next {
                let row = entry.change.row
                result.reserve(row.id + 1)
                if entry.change.kind != .insert { result.remove(row.id, in: entry.partition) }
                if entry.change.kind != .delete { result.restore(.init(id: row.id, key: entry.key, cells: row.cells), in: entry.partition) }
            }
            lastChange = last.change.id
        }
        return (result, lastChange, savedChange)
    }

    // MARK: Past queries

    /// Records that a query has a subscription. Returns true if it certainly had none before.
    ///
    /// - Parameter limit: the number of queries that are recorded. Beyond it, every query counts as known.
    func recordQuery(_ hash: UInt64, limit: Int) throws(StoreError) -> Bool {
        guard try read(meta: "lost_queries") == .null else { return false }
        guard pastQueries < limit else {
            try forgetPastQueries()
            try connection.execute("DELETE FROM past_queries")
            pastQueries = 0
            return false
        }
        let statement = try connection.statement("INSERT OR IGNORE INTO past_queries VALUES (?1)")
        try statement.bind(1, Int64(bitPattern: hash))
        try statement.run()
        guard try connection.integer("SELECT changes()") > 0 else { return false }
        pastQueries += 1
        return true
    }

    /// Notes that the record of past queries is incomplete.
    func forgetPastQueries() throws(StoreError) { try write(meta: "lost_queries", .integer(1)) }

    // MARK: Changes

    func append(_ entries: [Entry], of number: Int64) throws(StoreError) {
        guard let first = entries.first, let last = entries.last else { return }
        var body: [UInt8] = []
        for entry in entries {
            body.append(entry.change.kind.rawValue)
            Self.append(entry.change.row.id, entry.partition, entry.key, entry.change.row.cells, to: &body)
        }
        let statement = try connection.statement("INSERT INTO changes VALUES (?1, ?2, ?3, ?4)")
        try statement.bind(1, number)
        try statement.bind(2, Int64(bitPattern: first.change.id))
        try statement.bind(3, Int64(bitPattern: last.change.id))
        try statement.bind(4, blob: body)
        try statement.run()
    }

    /// The changes from `id` on, in whole batches until they reach `limit` bytes. Nil if there are none.
    func entries(of number: Int64, from id: UInt64, atMost limit: Int) throws(StoreError) -> [Entry]? {
        let statement = try connection.statement(
            """
            SELECT first, body FROM changes WHERE number = ?1
            AND first >= coalesce((SELECT max(first) FROM changes WHERE number = ?1 AND first <= ?2), 0) ORDER BY first
            """)
        try statement.bind(1, number)
        try statement.bind(2, Int64(bitPattern: id))
        defer { statement.reset() }
        var result: [Entry] = []
        var size = 0
        while size < limit, try statement.step() {
            var next = UInt64(bitPattern: statement.integer(0))
            let body = statement.blob(1)
            size += body.count
            var reader = ByteReader(body)
            do throws(MalformedInput) {
                while !reader.isAtEnd {
                    guard let kind = SubscriptionChange.Kind(rawValue: try reader.readByte()) else {
                        throw MalformedInput("an unknown change")
                    }
                    let (row, partition, key, cells) = try Self.readRow(&reader)
                    if next >= id {
                        let change = SubscriptionChange(kind: kind, row: SubscriptionRow(id: row, cells: cells), id: next)
                        result.append(Entry(change: change, partition: partition, key: key))
                    }
                    next += 1
                }
            } catch { throw .corrupt(message: "the subscription log is corrupted: \(error.reason)") }
        }
        return result.isEmpty ? nil : result
    }

    /// The oldest retained change, or nil if there is none.
    func firstChange(of number: Int64) throws(StoreError) -> UInt64? {
        let statement = try connection.statement("SELECT min(first) FROM changes WHERE number = ?1")
        try statement.bind(1, number)
        defer { statement.reset() }
        return try statement.step() && statement.value(0) != .null ? UInt64(bitPattern: statement.integer(0)) : nil
    }

    /// The newest change, whether it is retained or only in the checkpoint.
    func lastChange(of number: Int64) throws(StoreError) -> UInt64 {
        let statement = try connection.statement(
            "SELECT max(last_change, coalesce((SELECT max(last) FROM changes WHERE number = ?1), 0)) FROM queries WHERE number = ?1")
        try statement.bind(1, number)
        defer { statement.reset() }
        return try statement.step() ? UInt64(bitPattern: statement.integer(0)) : 0
    }

    /// Deletes the batches that end before `id`.
    func forget(_ number: Int64, before id: UInt64) throws(StoreError) {
        let statement = try connection.statement("DELETE FROM changes WHERE number = ?1 AND last < ?2")
        try statement.bind(1, number)
        try statement.bind(2, Int64(bitPattern: id))
        try statement.run()
    }

    // MARK: Encoding

    private static func append(_ id: UInt64, _ partition: [UInt8], _ key: [UInt8], _ cells: [UInt8], to bytes: inout [UInt8]) {
        appendVarint(id, to: &bytes)
        for part in [partition, key, cells] {
            appendVarint(UInt64(part.count), to: &bytes)
            bytes += part
        }
    }

    private static func readRow(_ reader: inout ByteReader) throws(MalformedInput) -> (UInt64, [UInt8], [UInt8], [UInt8]) {
        let id = try reader.readVarint()
        return (id, Array(try reader.readBytes()), Array(try reader.readBytes()), Array(try reader.readBytes()))
    }

    private static func names(_ bytes: [UInt8]) -> [String] {
        values(bytes).compactMap { if case .text(let name) = $0 { String(decoding: name, as: UTF8.self) } else { nil } }
    }

    private static func values(_ bytes: [UInt8]) -> [Value] {
        var reader = ByteReader(bytes)
        var values: [Value] = []
        while !reader.isAtEnd, let value = try? ValueCodec.read(from: &reader) { values.append(value) }
        return values
    }
}
