import CSQLite
import PatinaCore

/// The cr-sqlite functions that return the version of the open transaction. They are defined on first use, to keep opening fast.
package enum NextVersionFunctions {
    /// In cr-sqlite the first function also consumes the number. In Patina only a transaction with changes does.
    package static let names = ["crsql_next_db_version", "crsql_peek_next_db_version"]

    /// Says why a reader lacks these functions. Other errors are returned unchanged.
    static func explained(_ error: StoreError) -> StoreError {
        guard case .sqlite(let code, let message, let sql) = error, names.contains(where: { folded(message) == "no such function: \($0)" })
        else { return error }
        let reason = "the next version is known only inside a transaction; crsql_db_version() returns the latest one"
        return .sqlite(code: code, message: "\(message): \(reason)", sql: sql)
    }

    /// Has an effect only on the writing connection. Returns false if memory ran out.
    package static func install(on connection: Connection) -> Bool {
        guard connection.nextVersion != nil else { return true }
        let body: @convention(c) (OpaquePointer?, Int32, UnsafeMutablePointer<OpaquePointer?>?) -> Void = { call, _, _ in
            Connection.answer(call) { (connection) throws(StoreError) in
                guard let next = connection.nextVersion else { return .null }
                return .integer(Int64(clamping: try next()))
            }
        }
        let context = Unmanaged.passUnretained(connection).toOpaque()
        return names.allSatisfy {
            sqlite3_create_function_v2(connection.handle, $0, 0, SQLITE_UTF8, context, body, nil, nil, nil) == SQLITE_OK
        }
    }
}

extension Connection {
    /// Runs the body of an SQL function whose user data is its connection, and passes the result or error to SQLite.
    package static func answer(_ call: OpaquePointer?, _ body: (Connection) throws(StoreError) -> Value) {
        guard let context = sqlite3_user_data(call) else { return }
        do throws(StoreError) {
            try body(Unmanaged<Connection>.fromOpaque(context).takeUnretainedValue()).giveResult(to: call)
        } catch {
            if error.isOutOfMemory { return sqlite3_result_error_nomem(call) }
            sqlite3_result_error(call, error.description, -1)
            if case .interrupted = error { sqlite3_result_error_code(call, SQLITE_INTERRUPT) }
        }
    }
}
