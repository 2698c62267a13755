import CSQLite
import PatinaCore

/// Turns the existing rows of newly replicated tables into local versions, as if they had just been inserted. It creates versions of
/// bounded size, all inside the open transaction.
struct Adoption {
    /// The size of keys and values at which a new version starts.
    static let versionBytes = 1 << 20
    /// The most bytes of chunks that are kept for broadcast.
    static let broadcastBytes = 4 << 20

    private let writer: LocalVersionWriter
    private var replica: ReplicaState { writer.replica }
    private(set) var rows: AdoptedRows?
    private var keptBytes = 0

    init(writer: LocalVersionWriter) { self.writer = writer }

    mutating func adopt(_ declaration: SchemaScript.Declaration) throws(StoreError) {
        guard let index = replica.catalog.index(of: declaration.shape.name) else { return }
        let table = replica.catalog.tables[index]
        let rowid = table.keying == .packedKey ? "0" : table.keying == .rowidAlias ? quoted(table.keyColumns[0].name) : table.rowidName
        let columns = (table.keyColumns.map(\.name) + table.columns.map(\.name)).map(quoted).joined(separator: ", ")
        let rows = try replica.connection.prepareUncached("SELECT \(rowid), \(columns) FROM \(quoted(table.name))")
        let rules = AdoptableRow(
            declaration, valueBytes: replica.options.limits.valueBytes, remedy: "with sqlite3 before the table is replicated")
        replica.context.beginTransaction()
        while try rows.step() {
            try rules.check(rows, from: 1)
            replica.context.buffer.recordAdopted(rows, from: 1, table, index: index, rowid: rows.integer(0))
            if replica.context.buffer.bytes.count >= Self.versionBytes { try finishVersion() }
        }
        try finishVersion()
    }

    private mutating func finishVersion() throws(StoreError) {
        let outcome = try writer.flush([], areNew: false)
        // Memory is updated before the commit, so that the next version gets the next number. `Store.write` undoes that on failure.
        writer.committed(outcome)
        replica.context.beginTransaction()
        guard let version = outcome.version else { return }
        let bytes = outcome.chunks.reduce(0) { $0 + $1.body.count }
        let isKept = keptBytes + bytes <= Self.broadcastBytes || rows == nil
        keptBytes += bytes
        rows = AdoptedRows(
            versions: (rows?.versions.lowerBound ?? version)...version, chunks: (rows?.chunks ?? []) + (isKept ? outcome.chunks : []))
    }
}

/// Checks that an existing row can be replicated. It applies the limits of a client's write, since peers would never receive other rows.
struct AdoptableRow {
    private let declaration: SchemaScript.Declaration
    private let keyColumns: [(name: String, affinity: Affinity)]
    private let columns: [ColumnShape]
    private let valueBytes: Int
    private let remedy: String

    /// - Parameter remedy: tells the operator how and when to change the offending rows.
    init(_ declaration: SchemaScript.Declaration, valueBytes: Int, remedy: String) {
        (self.declaration, self.valueBytes, self.remedy) = (declaration, valueBytes, remedy)
        keyColumns = declaration.shape.keyColumns.map { ($0.name, declaration.shape.affinity(of: $0)) }
        columns = declaration.shape.replicatedColumns
    }

    /// The row's columns are the key columns, then the columns.
    func check(_ row: PreparedStatement, from first: Int32) throws(StoreError) {
        var keyBytes = 0
        for (offset, column) in keyColumns.enumerated() {
            let index = first + Int32(offset)
            switch sqlite3_column_type(row.handle, index) {
            case SQLITE_NULL:
                throw refusal("has a row without a key: its column '\(column.name)' is NULL", finding: "\(quoted(column.name)) IS NULL")
            case SQLITE_FLOAT where column.affinity.confuses(key: sqlite3_column_double(row.handle, index)):
                throw refusal(
                    "has the key \(key(of: row, from: first)), a REAL that SQLite treats as equal to the integer but "
                        + "replication does not; write the integer",
                    finding: "typeof(\(quoted(column.name))) = 'real'")
            case SQLITE_TEXT, SQLITE_BLOB: keyBytes += Int(sqlite3_column_bytes(row.handle, index))
            default: break
            }
        }
        // The packed form of a key is slightly longer.
        let limit = valueBytes / CaptureBuffer.keyShare
        if keyBytes + 16 * keyColumns.count > limit {
            var packed: [UInt8] = [UInt8(keyColumns.count)]
            for offset in keyColumns.indices { row.appendKeyColumn(first + Int32(offset), to: &packed) }
            if packed.count > limit {
                let size = keyColumns.map { "length(CAST(\(quoted($0.name)) AS BLOB))" }.joined(separator: " + ")
                let longest = limit - (packed.count - keyBytes)
                throw refusal("has a key of \(keyBytes) bytes; at most \(longest) can be replicated", finding: "\(size) > \(longest)")
            }
        }
        for (offset, column) in columns.enumerated() {
            let index = first + Int32(keyColumns.count + offset)
            let type = sqlite3_column_type(row.handle, index)
            guard type == SQLITE_TEXT || type == SQLITE_BLOB else { continue }
            let bytes = Int(sqlite3_column_bytes(row.handle, index))
            guard bytes > valueBytes else { continue }
            throw refusal(
                "has \(bytes) bytes in column '\(column.name)' of the row \(key(of: row, from: first)); at most \(valueBytes) "
                    + "can be replicated",
                finding: "length(CAST(\(quoted(column.name)) AS BLOB)) > \(valueBytes)")
        }
    }

    private func refusal(_ reason: String, finding condition: String) -> StoreError {
        declaration.error(
            "table '\(declaration.shape.name)' exists and \(reason). Change or delete such rows \(remedy): "
                + "SELECT * FROM \(quoted(declaration.shape.name)) WHERE \(condition)")
    }

    /// The key as SQL, with long values truncated.
    func key(of row: PreparedStatement, from first: Int32) -> String {
        let values = keyColumns.indices.map { offset in
            switch row.cell(first + Int32(offset)) {
            case .null: "NULL"
            case .integer(let number): "\(number)"
            case .real(let number): "\(number)"
            case .text(let bytes):
                bytes.count <= Self.shownBytes
                    ? "'\(String(decoding: bytes, as: UTF8.self))'" : "'\(String(decoding: bytes.prefix(Self.shownBytes), as: UTF8.self))…'"
            case .blob(let bytes):
                "x'" + bytes.prefix(Self.shownBytes / 2).map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
                    + (bytes.count <= Self.shownBytes / 2 ? "'" : "…'")
            }
        }
        return "(" + values.joined(separator: ", ") + ")"
    }

    private static let shownBytes = 60
}
