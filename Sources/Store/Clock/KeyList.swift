import PatinaCore

/// Builds a key list: the rows that a version touched. It is stored with the version, so that the version can be served to peers.
///
/// For each table, the list has its id and the number of live rows (varints). Each live row is a rowid (the ZigZag difference from the
/// previous one) or, for `Keying.packedKey`, a packed key. The number of deleted rows and their packed keys follow. Keys are
/// length-prefixed.
///
/// An entry is only a hint. The row's clock shows which of its cells still belong to the version.
struct KeyListBuilder {
    private struct Group {
        let table: Int64
        var rows: [UInt8] = []
        var rowCount = 0
        var lastRowid: Int64 = 0
        var deleted: [UInt8] = []
        var deletedCount = 0
    }

    private var groups: [Group] = []
    /// The approximate size of a table's header.
    private static let headBytes = 16

    var isEmpty: Bool { groups.isEmpty }
    /// Rows that are listed, the deleted ones included.
    var rowCount: Int { groups.reduce(0) { $0 + $1.rowCount + $1.deletedCount } }
    /// The ids of the tables.
    var tables: [Int64] { groups.map(\.table) }

    mutating func addRow(_ table: Table, rowid: Int64, key: UnsafeRawBufferPointer) {
        let group = groupIndex(table)
        groups[group].rowCount += 1
        if table.keying == .packedKey {
            appendVarint(UInt64(key.count), to: &groups[group].rows)
            groups[group].rows.append(contentsOf: key)
        } else {
            let difference = rowid &- groups[group].lastRowid
            appendVarint(UInt64(bitPattern: difference << 1 ^ difference >> 63), to: &groups[group].rows)
            groups[group].lastRowid = rowid
        }
    }

    mutating func addDeleted(_ table: Table, key: UnsafeRawBufferPointer) {
        let group = groupIndex(table)
        groups[group].deletedCount += 1
        appendVarint(UInt64(key.count), to: &groups[group].deleted)
        groups[group].deleted.append(contentsOf: key)
    }

    /// Lists the table without any row, because the version may lack dropped cells of it.
    mutating func mention(_ table: Table) { _ = groupIndex(table) }

    /// The held rows, which are listed once they are merged.
    private(set) var heldCount = 0

    mutating func addHeldRow(of table: Table) {
        mention(table)
        heldCount += 1
    }

    /// Adds a row of another list.
    mutating func add(_ row: ListedRow, of table: Table) {
        switch row {
        case .rowid(let rowid): addRow(table, rowid: rowid, key: UnsafeRawBufferPointer(start: nil, count: 0))
        case .packedKey(let key): key.withUnsafeBytes { addRow(table, rowid: 0, key: $0) }
        case .deleted(let key): key.withUnsafeBytes { addDeleted(table, key: $0) }
        }
    }

    /// The list of one row, and nothing else.
    static func ofOneRow(_ table: Table, rowid: Int64, key: UnsafeRawBufferPointer) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(headBytes + (table.keying == .packedKey ? key.count : 0))
        appendVarint(UInt64(table.id), to: &bytes)
        bytes.append(1)
        if table.keying == .packedKey {
            appendVarint(UInt64(key.count), to: &bytes)
            bytes.append(contentsOf: key)
        } else {
            appendVarint(UInt64(bitPattern: rowid << 1 ^ rowid >> 63), to: &bytes)
        }
        bytes.append(0)
        return bytes
    }

    /// The list of one row that was deleted, and nothing else.
    static func ofOneDeletion(_ table: Table, key: UnsafeRawBufferPointer) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(headBytes + key.count)
        appendVarint(UInt64(table.id), to: &bytes)
        bytes.append(0)
        bytes.append(1)
        appendVarint(UInt64(key.count), to: &bytes)
        bytes.append(contentsOf: key)
        return bytes
    }

    private mutating func groupIndex(_ table: Table) -> Int {
        if let last = groups.indices.last, groups[last].table == table.id { return last }
        if let known = groups.firstIndex(where: { $0.table == table.id }) { return known }
        groups.append(Group(table: table.id))
        return groups.count - 1
    }

    func finish() -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(groups.reduce(0) { $0 + $1.rows.count + $1.deleted.count + Self.headBytes })
        for group in groups {
            appendVarint(UInt64(group.table), to: &bytes)
            appendVarint(UInt64(group.rowCount), to: &bytes)
            bytes.append(contentsOf: group.rows)
            appendVarint(UInt64(group.deletedCount), to: &bytes)
            bytes.append(contentsOf: group.deleted)
        }
        return bytes
    }
}

/// A row of a key list.
enum ListedRow: Hashable {
    case rowid(Int64)
    case packedKey([UInt8])
    case deleted([UInt8])
}

/// Decodes a key list, the stored list of the rows that a version touched. `KeyListBuilder` describes the format.
enum KeyList {
    /// The ids of the tables that a list names.
    static func tables(_ bytes: [UInt8], in catalog: Catalog) throws(MalformedInput) -> [Int64] {
        if KeyPages.isHead(bytes) { return try KeyPages.tables(ofHead: bytes) }
        var reader = ByteReader(bytes)
        var tables: [Int64] = []
        while !reader.isAtEnd { tables.append(try skipGroup(&reader, in: catalog)) }
        return tables
    }

    /// The same list, or head, with only the tables that the catalog still has.
    static func withoutRemovedTables(_ bytes: [UInt8], in catalog: Catalog) throws(MalformedInput) -> [UInt8] {
        if KeyPages.isHead(bytes) { return KeyPages.head(try KeyPages.tables(ofHead: bytes).filter { catalog.table(withID: $0) != nil }) }
        var (reader, result) = (ByteReader(bytes), [UInt8]())
        while !reader.isAtEnd {
            let start = bytes.count - reader.remaining
            let table = try skipGroup(&reader, in: catalog)
            if catalog.table(withID: table) != nil { result += bytes[start..<bytes.count - reader.remaining] }
        }
        return result
    }

    /// Reads past the rows of one table, and returns its id.
    private static func skipGroup(_ reader: inout ByteReader, in catalog: Catalog) throws(MalformedInput) -> Int64 {
        let table = Int64(bitPattern: try reader.readVarint())
        guard let keying = catalog.keying(ofID: table) else { throw MalformedInput("a key list names the unknown table \(table)") }
        for _ in 0..<(try reader.readCount(limit: reader.remaining, of: "number of listed rows")) {
            if keying == .packedKey { _ = try reader.readBytes() } else { _ = try reader.readSignedVarint() }
        }
        for _ in 0..<(try reader.readCount(limit: reader.remaining, of: "number of listed deletions")) { _ = try reader.readBytes() }
        return table
    }

    /// The same list with other numbers for the rows of one table.
    static func renumbered(
        _ bytes: [UInt8], table: Int64, in catalog: Catalog, _ number: (Int64) -> Int64
    ) throws(MalformedInput) -> [UInt8] {
        var reader = ByteReader(bytes)
        var result: [UInt8] = []
        while !reader.isAtEnd {
            let group = Int64(bitPattern: try reader.readVarint())
            guard let keying = catalog.keying(ofID: group) else { throw MalformedInput("a key list names the unknown table \(group)") }
            appendVarint(UInt64(bitPattern: group), to: &result)
            let rows = try reader.readCount(limit: reader.remaining, of: "number of listed rows")
            appendVarint(UInt64(rows), to: &result)
            var (rowid, last): (Int64, Int64) = (0, 0)
            for _ in 0..<rows {
                if keying == .packedKey {
                    append(try reader.readBytes(), to: &result)
                    continue
                }
                rowid &+= try reader.readSignedVarint()
                let changed = group == table ? number(rowid) : rowid
                let difference = changed &- last
                appendVarint(UInt64(bitPattern: difference << 1 ^ difference >> 63), to: &result)
                last = changed
            }
            let deletions = try reader.readCount(limit: reader.remaining, of: "number of listed deletions")
            appendVarint(UInt64(deletions), to: &result)
            for _ in 0..<deletions { append(try reader.readBytes(), to: &result) }
        }
        return result
    }

    private static func append(_ key: ArraySlice<UInt8>, to bytes: inout [UInt8]) {
        appendVarint(UInt64(key.count), to: &bytes)
        bytes.append(contentsOf: key)
    }

    /// Calls `body` with each row's table id and the row, in the order of the list.
    static func forEach(_ bytes: [UInt8], in catalog: Catalog, _ body: (Int64, ListedRow) -> Void) throws(MalformedInput) {
        var reader = ByteReader(bytes)
        while !reader.isAtEnd {
            let table = Int64(bitPattern: try reader.readVarint())
            guard let keying = catalog.keying(ofID: table) else { throw MalformedInput("a key list names the unknown table \(table)") }
            var rowid: Int64 = 0
            for _ in 0..<(try reader.readCount(limit: reader.remaining, of: "number of listed rows")) {
                if keying == .packedKey {
                    body(table, .packedKey(Array(try reader.readBytes())))
                } else {
                    rowid &+= try reader.readSignedVarint()
                    body(table, .rowid(rowid))
                }
            }
            for _ in 0..<(try reader.readCount(limit: reader.remaining, of: "number of listed deletions")) {
                body(table, .deleted(Array(try reader.readBytes())))
            }
        }
    }
}

extension Catalog {
    /// Whether a key list, or the head of a paged one, names a table in `lost`.
    func listsLost(_ keys: [UInt8]) -> Bool {
        guard !lost.isEmpty, let tables = try? KeyList.tables(keys, in: self) else { return false }
        return tables.contains { lost.contains($0) }
    }
}
