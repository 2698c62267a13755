import PatinaFeeds
import PatinaIO
import PatinaProtocol
import PatinaStore
import Synchronization

/// The state of one query in a `ReaderPool`, from waiting for a connection until its sink is closed.
///
/// `Sendable` is unchecked because it has one owner at a time, the pool or a reader thread, and changes owner under the pool's lock.
/// `place` and `verdict` are accessed only under that lock.
final class RunningQuery: @unchecked Sendable {
    /// The stage that a query is in.
    enum Place {
        case waiting
        /// A thread reads its rows.
        case running
        /// The reader thread is about to suspend the query, but the client already wants more rows.
        case wanted
        /// Suspended because its client is slow. It keeps its connection and needs no thread.
        case resting
        case ended
    }

    let job = JobID.next()
    let statement: Statement
    /// Nil allows reading everything.
    let bearer: Bearer?
    /// The limit for getting a connection, for the first row, and for each further row; nil for no limit.
    let timeout: Duration?
    let sink: any RowSink
    /// If set, it runs these queries instead of its own statement.
    private let series: QuerySeries?
    var place = Place.waiting
    /// Why the query was cancelled; nil if it was not.
    var verdict: StoreError?
    /// When the query was queued, suspended, or taken up by its caller.
    var since = Instant.now
    var connection: ReaderConnection?
    /// Its caller has a thread of its own, on which it also resumes the query.
    @exclusivity(unchecked) var hasCallerThread = false
    /// If set, the query is only compiled, and this receives its columns.
    @exclusivity(unchecked) var describe: (([DescribedColumn]) -> Void)?
    /// When it stops waiting for a table's rebuild.
    var rebuildDeadline: Instant?
    private var cursor: RowCursor?
    @exclusivity(unchecked) private var isBeforeFirstRow = true
    private let firstRow = Mutex(FirstRow.here)

    private enum FirstRow {
        /// SQLite is computing it.
        case awaited(since: Instant)
        case here
    }

    init(_ statement: Statement, by bearer: Bearer? = nil, timeout: Duration?, sink: any RowSink, series: QuerySeries? = nil) {
        self.series = series
        self.statement = statement
        self.bearer = bearer
        self.timeout = timeout
        self.sink = sink
    }

    /// Rows are flushed after this long even if there are few, because the client may process them as they arrive.
    static let flushInterval = Duration.milliseconds(10)

    /// Reads rows until none are left (true) or the sink is full (false).
    ///
    /// - Parameter resume: passed to the sink.
    func advance(resume: @escaping @Sendable () -> Void) throws(StoreError) -> Bool {
        guard let connection else { preconditionFailure("a running query must have a connection") }
        if let series {
            try series.advance(on: connection, resume: resume)
            return false
        }
        return try connection.reader.interrupter.watching { () throws(StoreError) in try read(connection, resume) }
    }

    private func read(_ connection: ReaderConnection, _ resume: @escaping @Sendable () -> Void) throws(StoreError) -> Bool {
        let gate = connection.gate
        gate.allow(timeout, for: statement.sql)
        let cursor: RowCursor
        if let opened = self.cursor { cursor = opened } else { cursor = try open(connection) }
        if let describe {
            describe(cursor.describedColumns)
            return true
        }
        var renewed = Instant.coarseNow
        var flushed = renewed
        while let row = try next(cursor) {
            var isDue = sink.append(row)
            let now = Instant.coarseNow
            if now.nanoseconds != renewed.nanoseconds {
                // The coarse clock ticks every few milliseconds. Renewing the deadline for every row would cost more than many rows do.
                gate.allow(timeout)
                renewed = now
                if now - flushed >= Self.flushInterval { isDue = true }
            }
            guard isDue else { continue }
            flushed = now
            switch sink.flush(resume: resume) {
            case .ready: break
            case .full: return false
            case .gone: throw .interrupted
            }
        }
        return true
    }

    private func next(_ cursor: RowCursor) throws(StoreError) -> UnsafeBufferPointer<Cell>? {
        guard isBeforeFirstRow else { return try cursor.nextCells() }
        isBeforeFirstRow = false
        firstRow.withLock { $0 = .awaited(since: .now) }
        defer { firstRow.withLock { $0 = .here } }
        return try cursor.nextCells()
    }

    /// Flushes the column names to the client if the first row is slow. Another thread calls this while the reader thread is inside SQLite
    /// and does not use the sink.
    func passOnColumns(now: Instant) {
        firstRow.withLock { state in
            guard case .awaited(let since) = state, now - since >= Self.flushInterval else { return }
            state = .here
            // These few bytes cannot fill the sink.
            _ = sink.flush(resume: {})
        }
    }

    private func open(_ connection: ReaderConnection) throws(StoreError) -> RowCursor {
        let opened = try connection.prepare(statement, by: bearer)
        cursor = opened
        sink.open(columns: opened.columns)
        return opened
    }

    /// Releases the connection. Called by the thread that owns the query.
    func finish() -> ReaderConnection? {
        series?.finish()
        cursor?.finish()
        cursor = nil
        defer { connection = nil }
        return connection
    }
}

/// The queries of one snapshot. To the pool they are a single query that is suspended in between, so they share its limits and timeouts.
///
/// `Sendable` is unchecked because only the thread that owns that query uses `snapshot`.
final class QuerySeries: RowSink, @unchecked Sendable {
    private let watch: QueryWatch
    private let state = Mutex<(query: RunningQuery?, isOver: Bool)>((nil, false))
    private var snapshot: (end: () -> Void, relations: Relations)?

    init(_ watch: QueryWatch) { self.watch = watch }

    /// Returns the reason if the query cannot run.
    func add(_ query: RunningQuery) -> StoreError? {
        state.withLock { state -> StoreError? in
            if state.isOver { return .busy(message: "the snapshot has ended: end it, and begin again") }
            if state.query != nil { return .busy(message: "a snapshot runs one query at a time") }
            state.query = query
            return nil
        }
    }

    func isRunning(_ query: RunningQuery) -> Bool { state.withLock { $0.query === query } }

    /// Continues the current query. Throws only if the snapshot must end.
    func advance(on connection: ReaderConnection, resume: @escaping @Sendable () -> Void) throws(StoreError) {
        guard let query = state.withLock({ $0.query }) else { return }
        if snapshot == nil {
            snapshot = (try connection.beginSnapshot(), Relations())
            snapshot?.relations = try connection.reader.relations()
        }
        if query.connection == nil, let relations = snapshot?.relations {
            query.connection = connection
            watch.note(query.statement.sql, relations, rights: query.bearer?.rights)
        }
        var failure: StoreError?
        do throws(StoreError) {
            guard try query.advance(resume: resume) else { return }
        } catch {
            if error == .interrupted || error.isFatal { throw error }
            failure = error.ofReader
        }
        _ = query.finish()
        state.withLock { $0.query = nil }
        query.sink.close(failure)
    }

    /// Releases everything that uses the connection.
    func finish() {
        _ = state.withLock { $0.query }?.finish()
        snapshot?.end()
        snapshot = nil
    }

    func open(columns: [String]) {}
    func append(_ row: UnsafeBufferPointer<Cell>) -> Bool { false }
    func flush(resume: @escaping @Sendable () -> Void) -> RowSinkState { .ready }

    func close(_ error: StoreError?) {
        let query = state.withLock { state in
            state.isOver = true
            return state.query.take()
        }
        query?.sink.close(error ?? .interrupted)
    }
}

/// A read-only connection with its interrupt gate. One thread uses it at a time.
final class ReaderConnection: @unchecked Sendable {
    let reader: StoreReader
    let gate: InterruptGate
    private let definitions: DefinitionGate
    /// The gaps of its open snapshot, which the end of a rebuild does not close.
    @exclusivity(unchecked) private var snapshotGaps: [DefinitionGap]?

    init(_ source: ReaderSource, watchdog: Watchdog) throws(StoreError) {
        (reader, definitions) = (try source.make(), source.definitions)
        gate = InterruptGate(reader.interrupter, watchdog: watchdog)
    }

    /// Compiles a client's query.
    func prepare(_ statement: Statement, by bearer: Bearer?) throws(StoreError) -> RowCursor {
        try (snapshotGaps ?? definitions.current).admit(statement)
        return if let bearer { try reader.prepare(statement, by: bearer) } else { try reader.prepare(statement) }
    }

    /// - Returns: a function that ends the snapshot.
    func beginSnapshot() throws(StoreError) -> () -> Void {
        let (before, end) = (definitions.current, try reader.beginSnapshot())
        snapshotGaps = before + definitions.current
        return { [self] in
            snapshotGaps = nil
            end()
        }
    }

    func close(_ watchdog: Watchdog) {
        watchdog.forget(gate)
        reader.close()
    }
}
