import PatinaCore

// Programs that use the store as a library pass statements to it.
@_exported import struct PatinaCore.Statement

/// What one statement of a transaction did.
public struct StatementResult: Hashable, Sendable {
    /// Rows that the statement itself inserted, changed or deleted (`sqlite3_changes64`).
    public var rowsAffected: Int
    public var duration: Duration
    /// Nil for a statement that returns none by nature.
    public var rows: ReturnedRows?
    /// The transaction is a repeated one, and the rows that this statement returned were too many to be kept: `rows` is nil.
    public var areRowsLost = false

    public init(rowsAffected: Int, duration: Duration, rows: ReturnedRows? = nil) {
        self.rowsAffected = rowsAffected
        self.duration = duration
        self.rows = rows
    }
}

/// What a SELECT within a transaction, or a RETURNING clause, gave.
public struct ReturnedRows: Hashable, Sendable {
    /// Bytes of values that all statements of one transaction may return; a query of its own has no such bound.
    public static let byteLimit = 16 << 20

    public var columns: [String]
    public var rows: [[Value]]

    public init(columns: [String], rows: [[Value]]) {
        self.columns = columns
        self.rows = rows
    }
}

/// A committed local transaction.
public struct TransactionOutcome: Hashable, Sendable {
    /// One result for each statement, in order.
    public var results: [StatementResult]
    /// The version that the transaction became; nil when it changed no replicated row.
    public var version: UInt64?
    public var timestamp: HybridTimestamp
    /// The whole version, ready to be broadcast; empty when `version` is nil.
    public var chunks: [Chunk]
    /// The transaction had been committed before, under the same `RequestKey`: this is what it did then, and nothing was done now.
    public var isRepeated = false

    public init(results: [StatementResult], version: UInt64?, timestamp: HybridTimestamp, chunks: [Chunk]) {
        self.results = results
        self.version = version
        self.timestamp = timestamp
        self.chunks = chunks
    }
}
