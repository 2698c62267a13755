import PatinaCore

// Re-exports `Statement`, because programs that use the store as a library pass statements to it.
@_exported import struct PatinaCore.Statement

/// The result of one statement of a transaction.
public struct StatementResult: Hashable, Sendable {
    /// Rows that the statement itself inserted, changed or deleted (`sqlite3_changes64`).
    public var rowsAffected: Int
    public var duration: Duration
    /// Nil for a statement without result columns.
    public var rows: ReturnedRows?
    /// This is a retried transaction, and the statement's rows were too large to store, so `rows` is nil.
    public var areRowsLost = false
    /// Remarks on a DDL statement, for the client.
    package var notices: [String] = []

    public init(rowsAffected: Int, duration: Duration, rows: ReturnedRows? = nil) {
        self.rowsAffected = rowsAffected
        self.duration = duration
        self.rows = rows
    }
}

/// The rows that a SELECT inside a transaction, or a RETURNING clause, produced.
public struct ReturnedRows: Hashable, Sendable {
    /// The most bytes of values that one transaction may return. A separate query has no such limit.
    public static let byteLimit = 16 << 20

    public var columns: [String]
    public var rows: [[Value]]

    public init(columns: [String], rows: [[Value]]) {
        self.columns = columns
        self.rows = rows
    }
}

/// The result of a committed local transaction, including the version to broadcast.
public struct TransactionOutcome: Hashable, Sendable {
    /// One result for each statement, in order.
    public var results: [StatementResult]
    /// The version that the transaction became; nil when it changed no replicated row.
    public var version: UInt64?
    public var timestamp: HybridTimestamp
    /// The whole version, ready to be broadcast; empty when `version` is nil.
    public var chunks: [Chunk]
    /// The transaction was already committed under the same `RequestKey`. This is its original result, and nothing was run now.
    public var isRepeated = false
    /// What a transaction without a version may have seen. Only `transact` and `transactTogether` set it.
    package var position: ReadPosition?
    /// The ids of the large tables whose change is not in force yet. `Store.upkeep` rebuilds them, and `SharedSchemaStatus.pending` lists
    /// them until then.
    package var pendingTables: [String] = []

    /// True if the transaction has both changed the shared schema and written rows, while a host lacks `MemberFeatures.migrations`. The
    /// declarations are then a version of their own, just before `version`, and `chunks` has both.
    package var hasTwoVersions: Bool { chunks.first?.id.version != chunks.last?.id.version }

    /// The chunks of each version, in order.
    package var chunksByVersion: [[Chunk]] {
        guard hasTwoVersions else { return chunks.isEmpty ? [] : [chunks] }
        return [chunks.filter { $0.id.version != version }, chunks.filter { $0.id.version == version }]
    }

    public init(results: [StatementResult], version: UInt64?, timestamp: HybridTimestamp, chunks: [Chunk]) {
        self.results = results
        self.version = version
        self.timestamp = timestamp
        self.chunks = chunks
    }
}
