import PatinaCore
import PatinaIO
import PatinaPostgresTypes
import PatinaStore

/// Receives a query's rows in batches. The query runs only while the session waits for the next batch, so the functions that it calls
/// can use the session's state without locks.
final class BatchSink: RowSink {
    private struct State: Sendable {
        var rows: [[Value]] = []
        var bytes = 0
        var resume: Resume?
        var isClosed = false
        var failure: StoreError?
    }

    private struct Resume: Sendable {
        let call: @Sendable () -> Void
    }

    struct Batch: Sendable {
        var rows: [[Value]]
        /// Continues the query; nil after the last batch.
        var resume: (@Sendable () -> Void)?
        var failure: StoreError?
    }

    private let state = Monitor(State())

    func open(columns: [String]) {}

    func append(_ row: UnsafeBufferPointer<Cell>) -> Bool {
        let values = row.map(\.value)
        return state.withLock { state in
            state.rows.append(values)
            state.bytes += values.memoryBytes
            return state.bytes >= PostgresLimits.batchBytes
        }
    }

    func flush(resume: @escaping @Sendable () -> Void) -> RowSinkState {
        state.withLockSignalling { state in
            guard state.bytes >= PostgresLimits.batchBytes else { return .ready }
            state.resume = Resume(call: resume)
            return .full
        }
    }

    func close(_ error: StoreError?) { state.withLockSignalling { ($0.isClosed, $0.failure) = (true, error) } }

    /// Blocks until the query is suspended or has ended.
    func take() -> Batch {
        state.wait { state in
            guard state.isClosed || state.resume != nil else { return nil }
            defer { (state.rows, state.bytes, state.resume) = ([], 0, nil) }
            return Batch(rows: state.rows, resume: state.isClosed ? nil : state.resume?.call, failure: state.failure)
        }
    }
}

/// The rows of a result, in their working forms. An error is thrown after the rows that precede it.
final class ResultRows {
    /// A query that has more rows.
    struct Suspended {
        let cancel: @Sendable () -> Void
        /// Runs the query up to its next batch.
        let advance: (_ resume: @Sendable () -> Void) -> (batch: BatchSink.Batch, failure: (any Error)?)
        var resume: @Sendable () -> Void
    }

    private var rows: [[Value]]
    private var position = 0
    private var failure: (any Error)?
    private var query: Suspended?
    private var generator: (() throws -> [Value]?)?
    private var charge: SessionCharge?
    /// Converts the stored values of a statement in SQLite's dialect.
    var convert: (([Value]) throws -> [Value])?
    /// The rows belong to a write that has committed, so sending them must not fail. Each field is NULL, or a blob in the client's format.
    private(set) var isEncoded = false

    init(_ rows: [[Value]], failure: (any Error)? = nil, then query: Suspended? = nil) {
        (self.rows, self.failure, self.query) = (rows, failure, query)
    }

    convenience init(encoded rows: [[Value]], charge: SessionCharge) {
        self.init(rows)
        (self.charge, isEncoded) = (charge, true)
    }

    /// Rows that are produced one at a time.
    convenience init(generator: @escaping () throws -> [Value]?) {
        self.init([])
        self.generator = generator
    }

    deinit { query?.cancel() }

    /// Whether a read connection is in use for further rows.
    var isStreaming: Bool { query != nil }

    /// The error of a query that has returned no rows.
    var immediateFailure: (any Error)? { rows.isEmpty ? failure : nil }

    func next() throws -> [Value]? {
        if let generator { return try generator() }
        while position == rows.count {
            (rows, position, charge) = ([], 0, nil)
            guard query != nil else {
                if let failure { throw failure }
                return nil
            }
            rows = advance()
        }
        position += 1
        return try convert?(rows[position - 1]) ?? rows[position - 1]
    }

    /// Accounts for the rows of a portal that outlives its request.
    ///
    /// - Parameter readsAhead: first reads up to `PostgresLimits.portalBytes`, which usually releases the connection.
    func retain(in memory: SessionMemory, readsAhead: Bool) throws {
        guard charge == nil || (readsAhead && isStreaming) else { return }
        let charge = self.charge ?? SessionCharge(memory)
        self.charge = charge
        var bytes = rows.reduce(0) { $0 + $1.memoryBytes }
        try charge.set(bytes, for: "the rows of a portal")
        while readsAhead, isStreaming, bytes < PostgresLimits.portalBytes {
            let more = advance()
            rows += more
            bytes += more.reduce(0) { $0 + $1.memoryBytes }
            try charge.set(bytes, for: "the rows of a portal")
        }
    }

    private func advance() -> [[Value]] {
        guard let running = query else { return [] }
        let (batch, error) = running.advance(running.resume)
        failure = error
        if let resume = batch.resume { query?.resume = resume } else { query = nil }
        return batch.rows
    }
}
