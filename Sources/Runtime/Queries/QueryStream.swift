import PatinaAccess
import PatinaIO
import PatinaProtocol
import PatinaStore
import Synchronization

/// The result of a query: its column names, and its rows as an asynchronous sequence of batches.
///
/// It may be iterated once. The query runs at most a few batches ahead of the consumer. It ends and frees its connection after the last
/// row, when the iterating task is cancelled, or when the stream and its iterator are released. An error is thrown after the rows that
/// precede it.
public struct QueryStream: AsyncSequence, Sendable {
    /// Rows, each with a value for every column. Never empty.
    public typealias Element = [[Value]]
    public typealias Failure = StoreError

    public let columns: [String]
    private let handle: QueryHandle

    fileprivate init(columns: [String], handle: QueryHandle) {
        self.columns = columns
        self.handle = handle
    }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(handle: handle) }

    public struct AsyncIterator: AsyncIteratorProtocol {
        fileprivate let handle: QueryHandle

        /// The next rows; nil after the last.
        public mutating func next() async throws(StoreError) -> [[Value]]? { try await handle.next() }

        /// As `next()`, on whatever executor the caller runs.
        public mutating func next(isolation actor: isolated (any Actor)?) async throws(StoreError) -> [[Value]]? {
            try await handle.next()
        }
    }

    /// The largest number of batches that were ever buffered for this consumer.
    var highWater: Int { handle.rows.highWater }
}

extension ReaderPool {
    /// Starts a query with an asynchronous consumer. The columns are known when this returns.
    func stream(_ statement: Statement, by bearer: Bearer? = nil, timeout: Duration?) async throws(StoreError) -> QueryStream {
        let rows = RowBuffer()
        let handle = QueryHandle(rows: rows, query: query(statement, by: bearer, timeout: timeout, into: rows), pool: self)
        return QueryStream(columns: try await handle.columns(), handle: handle)
    }
}

/// The consumer's reference to a running query. Releasing it cancels the query.
private final class QueryHandle: Sendable {
    let rows: RowBuffer
    private let query: RunningQuery
    private let pool: ReaderPool

    init(rows: RowBuffer, query: RunningQuery, pool: ReaderPool) {
        self.rows = rows
        self.query = query
        self.pool = pool
    }

    deinit { pool.cancel(query) }

    func columns() async throws(StoreError) -> [String] {
        try await withTaskCancellationHandler {
            await rows.opened.wait() ?? .failure(.interrupted)
        } onCancel: {
            pool.cancel(query)
        }.get()
    }

    func next() async throws(StoreError) -> [[Value]]? {
        try await withTaskCancellationHandler {
            await rows.next()
        } onCancel: {
            pool.cancel(query)
        }.get()
    }
}

/// Buffers a few batches of a query's rows between the reader thread and the consuming task.
final class RowBuffer: RowSink {
    typealias Batch = [[Value]]
    fileprivate typealias Answer = Result<Batch?, StoreError>
    fileprivate typealias Consumer = CheckedContinuation<Answer, Never>

    /// A batch is delivered at this many rows, or at about this many bytes.
    static let batchRows = 256
    static let batchBytes = 128 * 1_024
    /// The number of buffered batches at which the query is suspended.
    static let batchLimit = 2

    fileprivate struct State {
        /// Rows that are not passed on yet.
        var rows: Batch = []
        var bytes = 0
        var batches = Queue<Batch>()
        var consumer: Consumer?
        var resume: (@Sendable () -> Void)?
        /// The final result, delivered after the buffered batches.
        var ending: Answer?
        var highWater = 0
    }

    /// The names of the columns, or why there are none.
    let opened = OneShot<Result<[String], StoreError>>()
    private let state = Mutex(State())

    var highWater: Int { state.withLock { $0.highWater } }

    // MARK: The thread's side

    func open(columns: [String]) { opened.complete(.success(columns)) }

    func append(_ row: UnsafeBufferPointer<Cell>) -> Bool {
        let values = row.map(\.value)
        return state.withLock { state in
            state.rows.append(values)
            state.bytes += values.reduce(16) { $0 + $1.approximateBytes }
            return state.rows.count >= Self.batchRows || state.bytes >= Self.batchBytes
        }
    }

    func flush(resume: @escaping @Sendable () -> Void) -> RowSinkState {
        let (consumer, batch, result) = state.withLock { state -> (Consumer?, Batch, RowSinkState) in
            let batch = state.takeRows()
            if let consumer = state.consumer, !batch.isEmpty {
                state.consumer = nil
                return (consumer, batch, .ready)
            }
            if !batch.isEmpty { state.batches.append(batch) }
            state.highWater = max(state.highWater, state.batches.count)
            guard state.batches.count >= Self.batchLimit else { return (nil, [], .ready) }
            state.resume = resume
            return (nil, [], .full)
        }
        consumer?.resume(returning: .success(batch))
        return result
    }

    func close(_ error: StoreError?) {
        opened.complete(.failure(error ?? .interrupted))
        let (consumer, answer) = state.withLock { state -> (Consumer?, Answer?) in
            let rest = state.takeRows()
            if let error { state.ending = .failure(error) } else { state.ending = .success(nil) }
            if !rest.isEmpty { state.batches.append(rest) }
            guard let consumer = state.consumer else { return (nil, nil) }
            state.consumer = nil
            return (consumer, state.next())
        }
        if let consumer, let answer { consumer.resume(returning: answer) }
    }

    // MARK: The consumer's side

    /// The next batch; nil after the last. Only one task may wait at a time.
    func next() async -> Result<Batch?, StoreError> {
        await withCheckedContinuation { continuation in
            let (answer, resume) = state.withLock { state -> (Answer?, (@Sendable () -> Void)?) in
                guard let answer = state.next() else {
                    precondition(state.consumer == nil, "two tasks read the rows of one query at the same time")
                    state.consumer = continuation
                    return (nil, nil)
                }
                defer { state.resume = nil }
                return (answer, state.resume)
            }
            resume?()
            if let answer { continuation.resume(returning: answer) }
        }
    }
}

extension RowBuffer.State {
    fileprivate mutating func takeRows() -> RowBuffer.Batch {
        defer {
            rows = []
            bytes = 0
        }
        return rows
    }

    /// The consumer's next result; nil if it has to wait.
    fileprivate mutating func next() -> RowBuffer.Answer? {
        if let batch = batches.popFirst() { return .success(batch) }
        return ending
    }
}

extension Value {
    /// Memory that the value takes in a batch, roughly.
    fileprivate var approximateBytes: Int {
        switch self {
        case .null, .integer, .real: 16
        case .text(let bytes), .blob(let bytes): 32 + bytes.count
        }
    }
}

extension RowBatches {
    init(_ stream: QueryStream) {
        let source = Source(stream.makeAsyncIterator())
        self.init(columns: stream.columns) { () throws(StoreError) in try await source.iterator.next() }
    }

    /// `Sendable` is unchecked because batches are never requested concurrently.
    private final class Source: @unchecked Sendable {
        var iterator: QueryStream.AsyncIterator

        init(_ iterator: QueryStream.AsyncIterator) { self.iterator = iterator }
    }
}
