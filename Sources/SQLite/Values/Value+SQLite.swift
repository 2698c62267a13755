import CSQLite
import PatinaCore

/// Conversions between `Value` and SQLite's C interface.
extension Value {
    /// Equal in type and bit pattern. `==` treats 0.0 and -0.0 as equal.
    @inlinable package func isIdentical(to other: Value) -> Bool {
        if case .real(let number) = self, case .real(let otherNumber) = other { return number.bitPattern == otherNumber.bitPattern }
        return self == other
    }

    /// The bytes of a text or blob; eight for a number.
    @inlinable package var contentBytes: Int {
        switch self {
        case .null: 0
        case .integer, .real: 8
        case .text(let content), .blob(let content): content.count
        }
    }

    /// Copies a function argument. The content is empty if SQLite ran out of memory, in which case the statement fails.
    package init(argument: OpaquePointer) {
        switch sqlite3_value_type(argument) {
        case SQLITE_INTEGER: self = .integer(sqlite3_value_int64(argument))
        case SQLITE_FLOAT: self = .real(sqlite3_value_double(argument))
        case SQLITE_TEXT:
            let start = sqlite3_value_text(argument)
            self = .text(Array(UnsafeRawBufferPointer(start: start, count: start == nil ? 0 : Int(sqlite3_value_bytes(argument)))))
        case SQLITE_BLOB:
            let start = sqlite3_value_blob(argument)
            self = .blob(Array(UnsafeRawBufferPointer(start: start, count: start == nil ? 0 : Int(sqlite3_value_bytes(argument)))))
        default: self = .null
        }
    }

    /// Sets the value as the result of a function or of a virtual table column.
    package func giveResult(to call: OpaquePointer?) {
        switch self {
        case .null: sqlite3_result_null(call)
        case .integer(let number): sqlite3_result_int64(call, number)
        case .real(let number): sqlite3_result_double(call, number)
        case .text(let text):
            text.withUnsafeBytes { bytes in
                guard let base = bytes.baseAddress else { return sqlite3_result_text(call, "", 0, nil) }
                sqlite3_result_text64(
                    call, base.assumingMemoryBound(to: CChar.self), UInt64(bytes.count), patina_sqlite3_transient(), UInt8(SQLITE_UTF8))
            }
        case .blob(let blob):
            blob.withUnsafeBytes { bytes in
                guard let base = bytes.baseAddress, bytes.count > 0 else { return sqlite3_result_zeroblob(call, 0) }
                sqlite3_result_blob64(call, base, UInt64(bytes.count), patina_sqlite3_transient())
            }
        }
    }
}
