import PatinaCore

/// The virtual table `NAME__crsql_pks`: the primary keys of all rows of a table, including deleted ones.
final class KeyTable: VirtualTable {
    let name: String
    let columns: String
    let searchable: [SearchableColumn]
    private let clocks: ReaderClocks
    private let table: String

    init(_ table: Table, _ clocks: ReaderClocks) {
        self.table = table.name
        self.clocks = clocks
        name = table.name + Table.keyTableSuffix
        columns = (["__crsql_key INTEGER PRIMARY KEY"] + table.keyColumns.map { quoted($0.name) }).joined(separator: ", ")
        // SQLite itself checks the columns beyond what a plan can encode.
        searchable = table.keyColumns.indices.prefix(SearchableColumn.limit - 1).map { SearchableColumn(index: 1 + $0) }
    }

    func makeRows() -> any VirtualTableCursor { KeyRows(clocks, table: table) }

    /// The `__crsql_key` of a packed key: a stable hash with a negligible chance of collision.
    static func number(of key: [UInt8]) -> Int64 { Int64(key.withUnsafeBytes { keyHash($0) } >> 1) }
}

/// The cursor of `KeyTable`.
private final class KeyRows: VirtualTableCursor {
    private let source: ReaderClocks
    private let name: String
    private var clocks: ClockTables?
    /// Live rows are returned first, then tombstones.
    private var rows: PreparedStatement?
    private var tombstones: PreparedStatement?
    /// Packed keys that are found already.
    private var found: [[UInt8]] = []

    init(_ source: ReaderClocks, table: String) {
        self.source = source
        name = table
    }

    func search(_ terms: [SearchTerm]) throws(StoreError) {
        (rows, tombstones, found) = (nil, nil, [])
        let clocks = try source.current()
        guard let table = clocks.catalog.table(named: name) else { throw .sqlite(code: 1, message: "no such table: \(name)", sql: nil) }
        self.clocks = clocks
        try clocks.refresh(fromStart: false)
        if let key = Self.key(table, terms) {
            if try isKnown(key, table, clocks) { found = [PackedKey.encode(key)] }
            return
        }
        let columns = table.keyColumns.map { quoted($0.name) }.joined(separator: ", ")
        rows = try clocks.connection.prepareUncached("SELECT \(columns) FROM \(quoted(table.name))")
        tombstones = try clocks.connection.prepareUncached("SELECT key FROM \(quoted(table.tombstoneTable))")
    }

    /// The single key that the conditions select; nil if several may match.
    private static func key(_ table: Table, _ terms: [SearchTerm]) -> [Value]? {
        var key: [Value] = []
        for offset in table.keyColumns.indices {
            // 1 and 1.0 are equal, and have different packed keys.
            guard let value = terms.value(of: 1 + offset), value != .null else { return nil }
            if case .real = value { return nil }
            key.append(value)
        }
        return key
    }

    private func isKnown(_ key: [Value], _ table: Table, _ clocks: ClockTables) throws(StoreError) -> Bool {
        let packed = PackedKey.encode(key)
        if try clocks.readTombstone(table, packed, 0..<packed.count) != nil { return true }
        let row = try table.statements(.findRow)
        for (offset, value) in key.enumerated() { try row.bind(Int32(offset + 1), value) }
        defer { row.clear() }
        // Column affinity may have converted the value, which makes it a different key.
        return try row.step() && key.indices.allSatisfy { row.value(Int32($0 + 1)) == key[$0] }
    }

    func next() throws(StoreError) -> [Value]? {
        guard let clocks, let table = clocks.catalog.table(named: name) else { return nil }
        if let rows {
            if try rows.step() {
                var key: [UInt8] = [UInt8(table.keyColumns.count)]
                for offset in table.keyColumns.indices { rows.appendKeyColumn(Int32(offset), to: &key) }
                return try row(key)
            }
            self.rows = nil
        }
        while let tombstones {
            guard try tombstones.step() else {
                self.tombstones = nil
                found = try clocks.unfoldedTombstones(of: table)
                break
            }
            let key = tombstones.blob(0)
            if !HashedKey.isOne(key), try clocks.readTombstone(table, key, 0..<key.count) != nil { return try row(key) }
        }
        return try found.popLast().map { (key) throws(StoreError) in try row(key) }
    }

    private func row(_ key: [UInt8]) throws(StoreError) -> [Value] {
        do { return [.integer(KeyTable.number(of: key))] + (try PackedKey.decode(key)) } catch {
            throw .corrupt(message: "a tombstone of table \(name) has a damaged key: \(error.reason)")
        }
    }
}

extension ClockTables {
    /// The keys of tombstones that have not been flushed to the tombstone table yet.
    fileprivate func unfoldedTombstones(of table: Table) throws(StoreError) -> [[UInt8]] {
        let statement = try table.statements(.readTombstone)
        var keys: [[UInt8]] = []
        for entry in overlay.entries where entry.kind == .tombstone && entry.table == table.id && !entry.record.isEmpty {
            let key = Array(overlay.bytes[entry.key])
            try statement.bind(1, blob: key)
            if !(try statement.step()) { keys.append(key) }
            statement.reset()
        }
        return keys
    }
}
