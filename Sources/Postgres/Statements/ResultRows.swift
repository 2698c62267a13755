import PatinaCore
import PatinaIO
import PatinaPostgresTypes
import PatinaStore

/// Receives a query's rows in batches. The query runs only while the session waits for the next batch, so the functions that it calls
/// can use the session's state without locks.
///
/// `Sendable` is unchecked because `encoder` and `messages` change only while nothing else refers to the sink.
final class BatchSink: RowSink, @unchecked Sendable {
    /// A session's sink of its last short result. A new one costs seven allocations.
    struct Spare {
        /// A larger buffer would have to be charged to the session.
        private static let keptBytes = 4 << 10

        private var sink: BatchSink?

        mutating func take(for encoder: DataRowEncoder?) -> BatchSink {
            guard let encoder, isKnownUniquelyReferenced(&sink), let sink = sink.take(), isKnownUniquelyReferenced(&sink.messages),
                sink.messages?.count == 0
            else { return BatchSink(encoder) }
            sink.encoder = encoder
            sink.state.withLock { $0 = State() }
            return sink
        }

        /// - Parameter used: its query has succeeded within one batch.
        mutating func keep(_ used: BatchSink) { if let messages = used.messages, messages.byteCount <= Self.keptBytes { sink = used } }
    }

    private struct State: Sendable {
        var rows: [[Value]] = []
        var bytes = 0
        var resume: Resume?
        var isClosed = false
        var failure: StoreError?
        var encodingFailure: (any Error)?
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
    @exclusivity(unchecked) private var encoder: DataRowEncoder?
    /// With an encoder, the rows go here instead of into the batches.
    @exclusivity(unchecked) private(set) var messages: DataRows?

    init(_ encoder: DataRowEncoder?) { (self.encoder, messages) = (encoder, encoder.map { _ in DataRows() }) }

    /// Why the sink has ended the query. For an interruption, the query's own failure has the reason.
    var encodingFailure: (any Error)? {
        state.withLock { $0.encodingFailure }.flatMap { $0 as? StoreError == .interrupted ? nil : $0 }
    }

    func open(columns: [String]) {}

    func append(_ row: UnsafeBufferPointer<Cell>) -> Bool {
        if let encoder, let messages {
            do { try encoder.append(row, to: messages) } catch {
                state.withLock { $0.encodingFailure = error }
                return true
            }
            return messages.byteCount >= PostgresLimits.encodedBatchBytes
        }
        let values = row.map(\.value)
        return state.withLock { state in
            state.rows.append(values)
            state.bytes += values.memoryBytes
            return state.bytes >= PostgresLimits.batchBytes
        }
    }

    func flush(resume: @escaping @Sendable () -> Void) -> RowSinkState {
        state.withLockSignalling { state in
            if state.encodingFailure != nil { return .gone }
            guard state.bytes >= PostgresLimits.batchBytes || messages?.byteCount ?? 0 >= PostgresLimits.encodedBatchBytes else {
                return .ready
            }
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
    /// Set if the query encodes its rows as it reads them. Only `send` can then take them.
    private var messages: DataRows?
    /// Encodes the rows before `convert`, in the formats of their portal.
    var encoder: DataRowEncoder?
    /// Converts the stored values among the rows.
    var convert: (([Value]) throws -> [Value])?
    /// The rows belong to a write that has committed, so sending them must not fail. Each field is NULL, or a blob in the client's format.
    private(set) var isEncoded = false

    init(_ rows: [[Value]], messages: DataRows? = nil, failure: (any Error)? = nil, then query: Suspended? = nil) {
        (self.rows, self.messages, self.failure, self.query) = (rows, messages, failure, query)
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
    var immediateFailure: (any Error)? { rows.isEmpty && messages?.count ?? 0 == 0 ? failure : nil }

    func next() throws -> [Value]? { try nextUnconverted().map { try convert?($0) ?? $0 } }

    /// Sends rows with the encoder, and returns their number; nil if they need the general conversion.
    func send(limit: Int?, to connection: SessionConnection) throws -> Int? {
        if let messages { return try sendAll(messages, to: connection) }
        guard let encoder, !connection.output.isLatin1 else { return nil }
        let message = DataRows()
        var count = 0
        while count != limit {
            try connection.control.checkInterruption()
            guard let row = try nextUnconverted() else { break }
            try encoder.append(row, to: message)
            count += message.move(to: &connection.output.bytes)
            try connection.flushIfFull()
        }
        return count
    }

    private func sendAll(_ messages: DataRows, to connection: SessionConnection) throws -> Int {
        // The portal may outlive its request, and is not charged for the buffer.
        self.messages = nil
        var count = 0
        do {
            while true {
                try connection.control.checkInterruption()
                count += messages.move(to: &connection.output.bytes)
                try connection.flushIfFull()
                guard query != nil else { break }
                _ = advance()
            }
        } catch {
            query.take()?.cancel()
            failure = error
        }
        if let failure { throw failure }
        return count
    }

    private func nextUnconverted() throws -> [Value]? {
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
        return rows[position - 1]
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
