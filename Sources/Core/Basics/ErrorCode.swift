/// A stable, machine-readable name for a kind of error. Programs branch on the code; messages are for people and may change.
///
/// The agent sends the code in the `patina-error-code` response header. Later releases may add codes, so handle unknown ones.
public struct ErrorCode: RawRepresentable, Hashable, Sendable, CustomStringConvertible {
    public let rawValue: String

    public init(rawValue: String) { self.rawValue = rawValue }

    public var description: String { rawValue }

    /// The HTTP request is malformed: its method, a header, a query parameter or the JSON body.
    public static let badRequest = ErrorCode(rawValue: "bad_request")
    /// The route or the subscription does not exist.
    public static let notFound = ErrorCode(rawValue: "not_found")
    /// The request has no token, or the agent does not know the token.
    public static let unauthenticated = ErrorCode(rawValue: "unauthenticated")
    /// The token or the web origin lacks a right.
    public static let forbidden = ErrorCode(rawValue: "forbidden")
    /// SQLite cannot parse the statement.
    public static let syntaxError = ErrorCode(rawValue: "syntax_error")
    public static let noSuchTable = ErrorCode(rawValue: "no_such_table")
    public static let noSuchColumn = ErrorCode(rawValue: "no_such_column")
    /// The statement is wrong in another way, or is not allowed where it was sent.
    public static let invalidStatement = ErrorCode(rawValue: "invalid_statement")
    /// The parameters do not match the statement's placeholders.
    public static let invalidParameter = ErrorCode(rawValue: "invalid_parameter")
    /// A PRIMARY KEY, NOT NULL or CHECK constraint failed, or a trigger raised an error.
    public static let constraintFailed = ErrorCode(rawValue: "constraint_failed")
    /// A value has the wrong type for an INTEGER PRIMARY KEY or for a column of a STRICT table.
    public static let datatypeMismatch = ErrorCode(rawValue: "datatype_mismatch")
    /// The idempotency key was already used for different statements.
    public static let idempotencyKeyReused = ErrorCode(rawValue: "idempotency_key_reused")
    /// A request, value, transaction or result exceeds a size limit.
    public static let limitExceeded = ErrorCode(rawValue: "limit_exceeded")
    /// The request or statement ran out of time.
    public static let timeout = ErrorCode(rawValue: "timeout")
    /// A queue is full, or the agent is short of memory, file descriptors or temporary space.
    public static let overloaded = ErrorCode(rawValue: "overloaded")
    /// Another process holds a lock on the database.
    public static let databaseLocked = ErrorCode(rawValue: "database_locked")
    /// The agent is shutting down, has not caught up, or fails a health check.
    public static let unavailable = ErrorCode(rawValue: "unavailable")
    /// The disk is full, or a quota or file size limit was reached.
    public static let diskFull = ErrorCode(rawValue: "disk_full")
    /// The agent cannot read or write its files, or they are corrupted.
    public static let storageFailed = ErrorCode(rawValue: "storage_failed")
    /// The transaction may or may not be committed.
    public static let outcomeUnknown = ErrorCode(rawValue: "outcome_unknown")
    /// A stream cannot continue from the client's position.
    public static let historyLost = ErrorCode(rawValue: "history_lost")
    /// The agent dropped the request without a response. A transaction may or may not be committed.
    public static let internalError = ErrorCode(rawValue: "internal_error")

    /// Every code that this release sends, in the order of `docs/reference/errors.md`.
    package static let all: [ErrorCode] = [
        badRequest, notFound, unauthenticated, forbidden, syntaxError, noSuchTable, noSuchColumn, invalidStatement, invalidParameter,
        constraintFailed, datatypeMismatch, idempotencyKeyReused, limitExceeded, timeout, overloaded, databaseLocked, unavailable, diskFull,
        storageFailed, outcomeUnknown, historyLost, internalError,
    ]
}
