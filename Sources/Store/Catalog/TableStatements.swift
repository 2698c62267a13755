/// The prepared statements of one table, compiled on first use.
final class TableStatements {
    private unowned let connection: Connection
    private let sql: TableSQL

    init(connection: Connection, sql: TableSQL) {
        self.connection = connection
        self.sql = sql
    }

    @exclusivity(unchecked) private var cache: [PreparedStatement?] = Array(repeating: nil, count: Kind.allCases.count)
    /// Inserts and updates of some of the columns.
    @exclusivity(unchecked) private var partialInserts = PartialStatements()
    @exclusivity(unchecked) private var partialUpdates = PartialStatements()

    enum Kind: Int, CaseIterable {
        case readClock, newestClock, insertClock, updateClock, deleteClock, readTombstone, insertTombstone, updateTombstone,
            deleteTombstone, findRow, readValues, readForSync, insertWhole, insertUnlessThere, deleteRow,
            insertManyClocks, insertSomeClocks, putManyClocks, putSomeClocks, readManyClocks, readSomeClocks,
            findWithClock, findWithClocks

        /// The statement writes rows of the user's table.
        var writesRows: Bool { self == .insertWhole || self == .insertUnlessThere }
    }

    func drop() {
        cache = Array(repeating: nil, count: Kind.allCases.count)
        partialInserts.removeAll()
        partialUpdates.removeAll()
    }

    func callAsFunction(_ kind: Kind) throws(StoreError) -> PreparedStatement {
        if let known = cache[kind.rawValue] { return known }
        let statement = try kind.writesRows ? connection.prepareForMerge(sql(kind)) : connection.prepareUncached(sql(kind))
        cache[kind.rawValue] = statement
        return statement
    }

    /// Parameters: the key columns, then the given columns.
    func insert(_ numbers: [Int]) throws(StoreError) -> PreparedStatement {
        if numbers.count == sql.columns.count { return try self(.insertWhole) }
        if let known = partialInserts.find(numbers) { return known }
        let statement = try connection.prepareForMerge(sql.insert(numbers))
        partialInserts.add(statement, numbers)
        return statement
    }

    /// Parameters: the rowid or the key columns, then the given columns.
    func update(_ numbers: [Int]) throws(StoreError) -> PreparedStatement {
        if let known = partialUpdates.find(numbers) { return known }
        let statement = try connection.prepareForMerge(sql.update(numbers))
        partialUpdates.add(statement, numbers)
        return statement
    }

    /// The number of cached partial statements.
    var partialCount: Int { partialInserts.count + partialUpdates.count }
}

/// A small LRU cache of statements that write a subset of a table's columns. A table with 24 columns has 16 million such subsets.
struct PartialStatements {
    static let limit = 32

    private var entries: [(numbers: [Int], statement: PreparedStatement, lastUse: Int)] = []
    private var uses = 0

    var count: Int { entries.count }

    mutating func find(_ numbers: [Int]) -> PreparedStatement? {
        guard let index = entries.indices.first(where: { entries[$0].numbers == numbers }) else { return nil }
        uses += 1
        entries[index].lastUse = uses
        return entries[index].statement
    }

    mutating func add(_ statement: PreparedStatement, _ numbers: [Int]) {
        if entries.count >= Self.limit, let oldest = entries.indices.min(by: { entries[$0].lastUse < entries[$1].lastUse }) {
            entries.remove(at: oldest)
        }
        uses += 1
        entries.append((numbers, statement, uses))
    }

    mutating func removeAll() { entries.removeAll() }
}

/// Generates the SQL for reading and writing one table, its clock table and its tombstone table.
struct TableSQL {
    private let table: String
    private let clock: String
    private let tombstone: String
    private let keying: Keying
    private let keys: [String]
    let columns: [String]
    private let rowid: String
    /// SQL literals for columns that SQLite must not choose a default for.
    private let writtenDefaults: [Int: String]

    /// The batch sizes of the two statements that write several clocks.
    static let clocksTogether = 32
    static let fewClocksTogether = 4
    /// The batch sizes of the two statements that read several clocks.
    static let clocksRead = 32
    static let fewClocksRead = 8
    /// Rows that one statement finds with their clocks.
    static let rowsFound = 16

    init(name: String, keying: Keying, keys: [String], columns: [Column], rowid: String) {
        table = quoted(name)
        clock = quoted(Table.clockTable(of: name))
        tombstone = quoted(Table.tombstoneTable(of: name))
        self.keying = keying
        self.keys = keys.map(quoted)
        self.columns = columns.map { quoted($0.name) }
        var defaults: [Int: String] = [:]
        for (number, column) in columns.enumerated() where column.writesDefault {
            defaults[number] = column.defaultValue?.literal ?? "NULL"
        }
        writtenDefaults = defaults
        self.rowid = keying == .rowidAlias ? quoted(keys[0]) : rowid
    }

    /// Names the row by its rowid as `?1`, or by its key columns from `?1`.
    private var whereRow: String { keying == .packedKey ? whereKey : "\(rowid) = ?1" }
    private var whereKey: String { keys.enumerated().map { "\($1) = ?\($0 + 1)" }.joined(separator: " AND ") }

    func insert(_ numbers: [Int]) -> String {
        var names = keys + numbers.map { columns[$0] }
        var values = names.indices.map { "?\($0 + 1)" }
        for (number, value) in writtenDefaults.sorted(by: { $0.key < $1.key }) where !numbers.contains(number) {
            names.append(columns[number])
            values.append(value)
        }
        // The schema's ON CONFLICT clauses do not apply to merged rows.
        return "INSERT OR ABORT INTO \(table) (\(names.joined(separator: ", "))) VALUES (\(values.joined(separator: ", ")))"
    }

    /// Parameters: the key and the record of each clock. Existing clocks are left unchanged.
    private func insertClocks(_ count: Int) -> String { "INSERT OR IGNORE INTO \(clock) VALUES \(Self.rows(count, width: 2))" }

    /// The same, but it replaces existing clocks.
    private func putClocks(_ count: Int) -> String {
        "INSERT INTO \(clock) (key, clock) VALUES \(Self.rows(count, width: 2)) ON CONFLICT (key) DO UPDATE SET clock = excluded.clock"
    }

    /// Parameters: `count` rowids. Returns one row for each, in that order, with its clock or NULL.
    private func readClocks(_ count: Int) -> String {
        "SELECT c.clock FROM (VALUES \(Self.rows(count, width: 1))) AS wanted LEFT JOIN \(clock) AS c ON c.key = wanted.column1"
    }

    /// Parameters: the key columns, and for `Keying.packedKey` the packed key. Columns: the rowid, the clock or NULL, 0.
    private var findWithClock: String {
        let (row, key) = keying == .packedKey ? ("0", "?\(keys.count + 1)") : ("r.\(rowid)", "r.\(rowid)")
        let wanted = keys.enumerated().map { "r.\($1) = ?\($0 + 1)" }.joined(separator: " AND ")
        return "SELECT \(row), c.clock, 0 FROM \(table) AS r LEFT JOIN \(clock) AS c ON c.key = \(key) WHERE \(wanted)"
    }

    /// The same parameters for each of `rowsFound` rows. For each of them: the rowid or NULL, the clock or NULL, its place among them.
    private var findWithClocks: String {
        let width = keys.count + (keying == .packedKey ? 1 : 0)
        let values = (0..<Self.rowsFound).map { row in "(\(row)\((1...width).map { ", ?\(row * width + $0)" }.joined()))" }
        let row = keying == .packedKey ? "CASE WHEN r.\(keys[0]) IS NOT NULL THEN 0 END" : "r.\(rowid)"
        let wanted = keys.enumerated().map { "r.\($1) = w.column\($0 + 2)" }.joined(separator: " AND ")
        return "SELECT \(row), c.clock, w.column1 FROM (VALUES \(values.joined(separator: ", "))) AS w LEFT JOIN \(table) AS r "
            + "ON \(wanted) LEFT JOIN \(clock) AS c ON c.key = \(keying == .packedKey ? "w.column\(width + 1)" : row)"
    }

    /// `(?1, ?2), (?3, ?4)`…
    private static func rows(_ count: Int, width: Int) -> String {
        (0..<count).map { row in "(\((1...width).map { "?\(row * width + $0)" }.joined(separator: ", ")))" }.joined(separator: ", ")
    }

    func update(_ numbers: [Int]) -> String {
        let first = keying == .packedKey ? keys.count + 1 : 2
        let assignments = numbers.enumerated().map { "\(columns[$1]) = ?\(first + $0)" }.joined(separator: ", ")
        return "UPDATE OR ABORT \(table) SET \(assignments) WHERE \(whereRow)"
    }

    func callAsFunction(_ kind: TableStatements.Kind) -> String {
        switch kind {
        case .readClock: return "SELECT clock FROM \(clock) WHERE key = ?1"
        case .newestClock: return "SELECT key FROM \(clock) ORDER BY key DESC LIMIT 1"
        case .insertClock: return "INSERT OR IGNORE INTO \(clock) VALUES (?1, ?2)"
        case .updateClock: return "UPDATE \(clock) SET clock = ?2 WHERE key = ?1"
        case .deleteClock: return "DELETE FROM \(clock) WHERE key = ?1"
        case .readTombstone: return "SELECT length, site, version, sequence FROM \(tombstone) WHERE key = ?1"
        case .insertTombstone: return "INSERT OR IGNORE INTO \(tombstone) VALUES (?1, ?2, ?3, ?4, ?5)"
        case .updateTombstone: return "UPDATE \(tombstone) SET length = ?2, site = ?3, version = ?4, sequence = ?5 WHERE key = ?1"
        case .deleteTombstone: return "DELETE FROM \(tombstone) WHERE key = ?1"
        case .insertWhole: return insert(Array(columns.indices))
        case .deleteRow: return "DELETE FROM \(table) WHERE \(whereRow)"
        case .insertUnlessThere: return insert(Array(columns.indices)) + " ON CONFLICT (\(keys.joined(separator: ", "))) DO NOTHING"
        case .insertManyClocks: return insertClocks(Self.clocksTogether)
        case .insertSomeClocks: return insertClocks(Self.fewClocksTogether)
        case .putManyClocks: return putClocks(Self.clocksTogether)
        case .putSomeClocks: return putClocks(Self.fewClocksTogether)
        case .readManyClocks: return readClocks(Self.clocksRead)
        case .readSomeClocks: return readClocks(Self.fewClocksRead)
        case .findWithClock: return findWithClock
        case .findWithClocks: return findWithClocks
        case .findRow:
            // Parameters: the key columns. Columns: rowid, key columns. An index answers it, where the key has one.
            let row = keying == .packedKey ? "0" : rowid
            return "SELECT \(row)\(keys.map { ", \($0)" }.joined()) FROM \(table) WHERE \(whereKey)"
        case .readValues:
            // Parameters: the rowid, or the key columns. Columns: the columns.
            return "SELECT \(columns.isEmpty ? "0" : columns.joined(separator: ", ")) FROM \(table) WHERE \(whereRow)"
        case .readForSync:
            // Parameters: the rowid, or the key columns. Columns: the columns, then the key columns.
            return "SELECT \((columns + keys).joined(separator: ", ")) FROM \(table) WHERE \(whereRow)"
        }
    }
}
