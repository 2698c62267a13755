import CSQLite
import PatinaCore

/// One value of the row that a cursor is on. The bytes of text and blobs belong to SQLite, until the cursor moves.
public enum Cell {
    case null
    case integer(Int64)
    case real(Double)
    /// As SQLite has it, which need not be UTF-8.
    case text(UnsafeRawBufferPointer)
    case blob(UnsafeRawBufferPointer)

    /// The value with bytes of its own.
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
    /// A value of the row that a statement is on, counted from 0.
    @inline(__always)
    @inlinable package init(column: Int32, of statement: OpaquePointer) {
        // Each `sqlite3_column_…` looks for the value anew, and for errors. No other thread uses the connection meanwhile.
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
