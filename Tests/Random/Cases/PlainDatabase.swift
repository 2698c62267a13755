import CSQLite
import PatinaProtocol
import PatinaStore

/// A SQLite database without anything of ours: what a statement means is what it does here.
final class PlainDatabase {
    struct Failure: Error { var message: String }

    private let handle: OpaquePointer

    /// - Parameter path: a file that another program may have open; nil: a database of its own in memory.
    init(path: String? = nil) throws(Failure) {
        SQLiteLibrary.prepare()
        var opened: OpaquePointer?
        let flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX
        guard sqlite3_open_v2(path ?? ":memory:", &opened, flags, nil) == SQLITE_OK, let opened else {
            throw Failure(message: "the database cannot be opened")
        }
        handle = opened
        SQLiteLibrary.setRealDigits(on: opened)
        try run("PRAGMA recursive_triggers = ON")
    }

    deinit { sqlite3_close(handle) }

    func run(_ sql: String) throws(Failure) { try run(Statement(sql)) }

    func run(_ statement: Statement) throws(Failure) { _ = try rows(statement) }

    func rows(_ statement: Statement) throws(Failure) -> [[Value]] {
        var compiled: OpaquePointer?
        guard sqlite3_prepare_v2(handle, statement.sql, -1, &compiled, nil) == SQLITE_OK else { throw failure }
        defer { sqlite3_finalize(compiled) }
        if case .positional(let values) = statement.parameters {
            for (index, value) in values.enumerated() { bind(value, Int32(index + 1), compiled) }
        }
        var rows: [[Value]] = []
        while true {
            switch sqlite3_step(compiled) {
            case SQLITE_ROW: rows.append((0..<sqlite3_column_count(compiled)).map { value($0, compiled) })
            case SQLITE_DONE: return rows
            default: throw failure
            }
        }
    }

    private var failure: Failure { Failure(message: String(cString: sqlite3_errmsg(handle))) }

    private func bind(_ value: Value, _ index: Int32, _ statement: OpaquePointer?) {
        let copied = unsafeBitCast(-1, to: sqlite3_destructor_type.self)
        switch value {
        case .null: sqlite3_bind_null(statement, index)
        case .integer(let number): sqlite3_bind_int64(statement, index, number)
        case .real(let number): sqlite3_bind_double(statement, index, number)
        case .text(let bytes):
            _ =
                bytes.isEmpty
                ? sqlite3_bind_text(statement, index, "", 0, copied)
                : bytes.withUnsafeBytes {
                    sqlite3_bind_text(statement, index, $0.baseAddress?.assumingMemoryBound(to: CChar.self), Int32($0.count), copied)
                }
        case .blob(let bytes):
            _ =
                bytes.isEmpty
                ? sqlite3_bind_zeroblob(statement, index, 0)
                : bytes.withUnsafeBytes { sqlite3_bind_blob(statement, index, $0.baseAddress, Int32($0.count), copied) }
        }
    }

    private func value(_ column: Int32, _ statement: OpaquePointer?) -> Value {
        func bytes(_ start: UnsafeRawPointer?) -> [UInt8] {
            let count = Int(sqlite3_column_bytes(statement, column))
            return start.map { Array(UnsafeRawBufferPointer(start: $0, count: count)) } ?? []
        }
        return switch sqlite3_column_type(statement, column) {
        case SQLITE_INTEGER: .integer(sqlite3_column_int64(statement, column))
        case SQLITE_FLOAT: .real(sqlite3_column_double(statement, column))
        case SQLITE_TEXT: .text(bytes(sqlite3_column_text(statement, column)))
        case SQLITE_BLOB: .blob(bytes(sqlite3_column_blob(statement, column)))
        default: .null
        }
    }
}
