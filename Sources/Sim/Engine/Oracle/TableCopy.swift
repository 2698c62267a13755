import CSQLite
import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// An empty copy of a node's table in a scratch database. Checks use it to list the columns and to see how SQLite converts a value, which
/// matters after a column's type has changed.
final class TableCopy {
    private let connection: Connection
    private var database: OpaquePointer { connection.handle }
    private let table: String
    private let columns: Set<String>

    /// Nil when the node has no such table.
    init?(of table: String, in reader: StoreReader) throws(StoreError) {
        let cursor = try reader.prepare(
            Statement("SELECT sql FROM sqlite_schema WHERE type = 'table' AND name = ?1 COLLATE NOCASE", .positional([.text(table)])))
        var definition: String?
        while let row = try cursor.next() { if case .text(let text)? = row.first { definition = String(decoding: text, as: UTF8.self) } }
        guard let definition else { return nil }
        connection = try Connection.scratch()
        connection.addBackportedFunctions()
        // The merge does not enforce CHECK constraints.
        try connection.execute("PRAGMA ignore_check_constraints = ON")
        try connection.execute(definition)
        self.table = WorkloadTable.quote(table)
        var present: Set<String> = []
        Self.run(connection.handle, "SELECT name FROM pragma_table_info(?1)", [.text(table)]) { value in
            if case .text(let name) = value { present.insert(String(decoding: name, as: UTF8.self).lowercased()) }
        }
        columns = present
    }

    func has(_ column: String) -> Bool { columns.contains(column.lowercased()) }

    /// The column's content after storing `value` in a row with this key, or its default if `value` is nil. Returns nil if the table
    /// rejects the value.
    func stored(_ value: Value?, in column: String, keys: [String], _ key: [Value]) -> Value? {
        let names = (value == nil ? keys : keys + [column]).map(WorkloadTable.quote)
        let marks = names.indices.map { "?\($0 + 1)" }.joined(separator: ", ")
        defer { Self.run(database, "DELETE FROM \(table)", []) }
        let insertion = "INSERT INTO \(table) (\(names.joined(separator: ", "))) VALUES (\(marks))"
        guard Self.run(database, insertion, key + (value.map { [$0] } ?? [])) else { return nil }
        var stored: Value?
        Self.run(database, "SELECT \(WorkloadTable.quote(column)) FROM \(table)", []) { stored = $0 }
        return stored
    }

    /// Runs a statement and visits the first column of each row. Returns false on failure.
    @discardableResult
    private static func run(_ database: OpaquePointer, _ sql: String, _ values: [Value], _ visit: (Value) -> Void = { _ in }) -> Bool {
        var statement: OpaquePointer?
        guard sqlite3_prepare_v2(database, sql, -1, &statement, nil) == SQLITE_OK else { return false }
        defer { sqlite3_finalize(statement) }
        for (index, value) in values.enumerated() where bind(value, to: statement, Int32(index + 1)) != SQLITE_OK { return false }
        while true {
            switch sqlite3_step(statement) {
            case SQLITE_ROW: visit(value(of: statement))
            case SQLITE_DONE: return true
            default: return false
            }
        }
    }

    private static func bind(_ value: Value, to statement: OpaquePointer?, _ index: Int32) -> Int32 {
        switch value {
        case .null: return sqlite3_bind_null(statement, index)
        case .integer(let number): return sqlite3_bind_int64(statement, index, number)
        case .real(let number): return sqlite3_bind_double(statement, index, number)
        case .text(let text):
            // Append a byte so that an empty value still has a non-null address.
            return (text + [0]).withUnsafeBytes { bytes in
                sqlite3_bind_text(
                    statement, index, bytes.baseAddress?.assumingMemoryBound(to: CChar.self), Int32(text.count), patina_sqlite3_transient())
            }
        case .blob(let blob):
            return (blob + [0]).withUnsafeBytes { bytes in
                sqlite3_bind_blob(statement, index, bytes.baseAddress, Int32(blob.count), patina_sqlite3_transient())
            }
        }
    }

    private static func value(of statement: OpaquePointer?) -> Value {
        switch sqlite3_column_type(statement, 0) {
        case SQLITE_INTEGER: return .integer(sqlite3_column_int64(statement, 0))
        case SQLITE_FLOAT: return .real(sqlite3_column_double(statement, 0))
        case SQLITE_TEXT, SQLITE_BLOB:
            let isText = sqlite3_column_type(statement, 0) == SQLITE_TEXT
            let count = Int(sqlite3_column_bytes(statement, 0))
            let bytes = Array(UnsafeRawBufferPointer(start: sqlite3_column_blob(statement, 0), count: count))
            return isText ? .text(bytes) : .blob(bytes)
        default: return .null
        }
    }
}
