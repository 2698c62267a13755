import CSQLite
import Glibc
import PatinaCore

/// A per-thread empty database on which Patina's SQL functions call the built-in functions that they shadow. Opened on first use.
final class SideConnection {
    private let connection: Connection
    /// The expressions that are compiled.
    private var known: BytewiseSet = []

    /// The number of cached statements. The cache is emptied when it is exceeded.
    private static let statementLimit = 64

    private static let ofThread: pthread_key_t = makeThreadKey { key in
        pthread_key_create(key) { side in if let side { Unmanaged<SideConnection>.fromOpaque(side).release() } }
    }

    private init() throws(StoreError) { connection = try Connection.unguarded() }

    deinit { connection.close() }

    /// The value of a parameter. Both kinds are copied.
    enum Parameter {
        case value(OpaquePointer?)
        case text(UnsafeRawBufferPointer)
    }

    /// One evaluation of an expression.
    struct Evaluation {
        fileprivate let statement: PreparedStatement

        /// - Parameter number: from 1.
        func bind(_ number: Int, _ parameter: Parameter) throws(CallFailure) {
            let code: Int32
            switch parameter {
            case .value(let value): code = sqlite3_bind_value(statement.handle, Int32(number), value)
            case .text(let text):
                guard let start = text.baseAddress?.assumingMemoryBound(to: CChar.self) else {
                    code = sqlite3_bind_text(statement.handle, Int32(number), "", 0, nil)
                    break
                }
                code = sqlite3_bind_text(statement.handle, Int32(number), start, Int32(clamping: text.count), patina_sqlite3_transient())
            }
            guard code == SQLITE_OK else { throw .code(code) }
        }

        /// Returns the result, which is valid until `SideConnection.evaluate` returns.
        func answer() throws(CallFailure) -> OpaquePointer? {
            do { _ = try statement.step() } catch { throw SideConnection.failure(error) }
            return sqlite3_column_value(statement.handle, 0)
        }
    }

    /// Passes a compiled expression to `body`, with the length limit of the calling connection. Calls must not be nested.
    static func evaluate<Result>(
        _ expression: String, for call: OpaquePointer?, _ body: (Evaluation) throws(CallFailure) -> Result
    ) throws(CallFailure) -> Result {
        let statement: PreparedStatement
        do { statement = try current().statement(expression) } catch { throw failure(error) }
        defer { statement.clear() }
        let limit = sqlite3_limit(sqlite3_context_db_handle(call), SQLITE_LIMIT_LENGTH, -1)
        sqlite3_limit(statement.connection.handle, SQLITE_LIMIT_LENGTH, limit)
        return try body(Evaluation(statement: statement))
    }

    private static func current() throws(StoreError) -> SideConnection {
        if let found = pthread_getspecific(ofThread) { return Unmanaged<SideConnection>.fromOpaque(found).takeUnretainedValue() }
        let side = try SideConnection()
        pthread_setspecific(ofThread, Unmanaged.passRetained(side).toOpaque())
        return side
    }

    private func statement(_ expression: String) throws(StoreError) -> PreparedStatement {
        if known.insert(expression).inserted, known.count > Self.statementLimit {
            connection.dropStatements()
            known = [expression]
        }
        return try connection.statement("SELECT \(expression)")
    }

    private static func failure(_ error: StoreError) -> CallFailure {
        if case .sqlite(let code, _, _) = error, code == SQLITE_NOMEM || code == SQLITE_TOOBIG { return .code(code) }
        return .message(error.description)
    }
}
