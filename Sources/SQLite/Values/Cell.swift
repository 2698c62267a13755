import CSQLite
import PatinaCore

/// A borrowed column value of a cursor's current row. Text and blob bytes belong to SQLite and are valid until the cursor moves.
public enum Cell {
    case null
    case integer(Int64)
    case real(Double)
    /// The stored bytes, which may not be valid UTF-8.
    case text(UnsafeRawBufferPointer)
    case blob(UnsafeRawBufferPointer)

    /// An owned copy of the value.
    @inlinable public var value: Value {
        switch self {
        case .null: .null
        case .integer(let number): .integer(number)
        case .real(let number): .real(number)
        case .text(let bytes): .text(Array(bytes))
        case .blob(let bytes): .blob(Array(bytes))
        }
    }
}

extension Cell {
    /// Reads a zero-based column of a statement's current row.
    @inline(__always)
    @inlinable package init(column: Int32, of statement: OpaquePointer) {
        // Each `sqlite3_column_…` call repeats the lookup and error check. The value API is safe because no other thread uses the
        // connection.
        let value = sqlite3_column_value(statement, column)
        switch sqlite3_value_type(value) {
        case SQLITE_INTEGER: self = .integer(sqlite3_value_int64(value))
        case SQLITE_FLOAT: self = .real(sqlite3_value_double(value))
        case SQLITE_TEXT:
            let text = sqlite3_value_text(value) ?? sqlite3_column_text(statement, column)
            self = .text(UnsafeRawBufferPointer(start: text, count: text == nil ? 0 : Int(sqlite3_value_bytes(value))))
        case SQLITE_BLOB:
            let blob = sqlite3_column_blob(statement, column)
            self = .blob(UnsafeRawBufferPointer(start: blob, count: Int(sqlite3_column_bytes(statement, column))))
        default: self = .null
        }
    }
}
