import CSQLite
import PatinaCore

/// Classifies store errors. The cases of `StoreError` are released API and cannot be extended, so finer kinds come from SQLite's result
/// codes and from named values.
extension StoreError {
    /// The kind of error, as the HTTP API reports it.
    public var code: ErrorCode {
        switch self {
        case .sqlite(let result, let message, _): Self.code(ofResult: result, message)
        case .schema, .refusedSchema, .notReadOnly: .invalidStatement
        case .statementRefused where self == .keyOfMissingTransaction: .outcomeUnknown
        case .statementRefused: self == .keyOfAnotherTransaction ? .idempotencyKeyReused : .invalidStatement
        case .corrupt: .storageFailed
        case .parameter: .invalidParameter
        case .tooLarge: .limitExceeded
        case .interrupted: .timeout
        case .busy: .overloaded
        case .closed: .unavailable
        }
    }

    /// The idempotency key was already used for different statements.
    public static let keyOfAnotherTransaction = StoreError.statementRefused(
        message: "the idempotency key belongs to another transaction: use a new key for each transaction", sql: "")

    /// The transaction of an idempotency key was committed before a restore. It is lost unless a peer has it.
    package static let keyOfMissingTransaction = StoreError.statementRefused(
        message: "the transaction of this idempotency key was committed before this host was restored, and no peer has sent it back: "
            + "retry once the host has caught up, and use a new key if the transaction is still missing then", sql: "")

    /// An interruption with an explanation, for which `interrupted` has no payload.
    package static func timedOut(_ message: String) -> StoreError { .sqlite(code: SQLITE_INTERRUPT, message: message, sql: nil) }

    /// The caller's token lacks a right, or the statement names a table that is hidden from the token.
    package static func forbidden(_ message: String, sql: String?) -> StoreError { .sqlite(code: authUser, message: message, sql: sql) }

    /// A virtual table cannot know its rows at present. The error is transient, and clients are told to retry.
    package static func rowsUnavailable(_ message: String) -> StoreError { .sqlite(code: lockedVirtualTable, message: message, sql: nil) }

    /// The result code SQLITE_LOCKED_VTAB.
    static let lockedVirtualTable = SQLITE_LOCKED | 2 << 8

    package var isForbidden: Bool { if case .sqlite(Self.authUser, _, _) = self { true } else { false } }

    /// SQLITE_AUTH_USER, SQLite's code for a user who lacks authorization. Swift does not import the macros of extended result codes.
    private static let authUser = SQLITE_AUTH | 1 << 8
    /// The result code SQLITE_CONSTRAINT_DATATYPE.
    private static let constraintDatatype = SQLITE_CONSTRAINT | 12 << 8

    private static func code(ofResult result: Int32, _ message: String) -> ErrorCode {
        switch result & 0xFF {
        case SQLITE_ERROR: detailKind(ofResult: result)?.errorCode ?? code(ofSQLiteMessage: message)
        case SQLITE_AUTH: result == authUser ? .forbidden : .invalidStatement
        case SQLITE_CONSTRAINT: result == constraintDatatype ? .datatypeMismatch : .constraintFailed
        case SQLITE_MISMATCH: .datatypeMismatch
        case SQLITE_RANGE: .invalidParameter
        case SQLITE_TOOBIG: .limitExceeded
        case SQLITE_INTERRUPT: .timeout
        case SQLITE_BUSY, SQLITE_LOCKED, SQLITE_PROTOCOL: .databaseLocked
        case SQLITE_NOMEM, SQLITE_SCHEMA: .overloaded
        case SQLITE_FULL: .diskFull
        default: .storageFailed
        }
    }

    /// SQLite has one result code for all mistakes in a statement, so only its own messages distinguish them.
    private static func code(ofSQLiteMessage message: String) -> ErrorCode {
        if message.hasPrefix("no such table: ") { return .noSuchTable }
        if message.hasPrefix("no such column: ") || message.hasPrefix("table ") && message.contains(" has no column named ") {
            return .noSuchColumn
        }
        let isSyntax = message.hasPrefix("near \"") || message.hasPrefix("unrecognized token: ") || message == "incomplete input"
        return isSyntax ? .syntaxError : .invalidStatement
    }
}
