import PatinaIO
import PatinaProtocol
import PatinaStore
import Synchronization

/// A query on its way through a `ReaderPool`: from waiting for a connection to the last call of its sink.
///
/// Unchecked because it has one owner at a time, the pool's state or the thread that reads it, and moves between them under the pool's
/// lock. `place` and `verdict` are only touched under that lock.
final class RunningQuery: @unchecked Sendable {
    /// Where a query is.
    enum Place {
        case waiting
        /// A thread reads its rows.
        case running
        /// Its thread is about to let it rest; the client wants more already.
        case wanted
        /// Its client is slow. It keeps its connection and needs no thread.
        case resting
        case ended
    }

    let job = JobID.next()
    let statement: Statement
    /// Nil: it may read everything.
    private let bearer: Bearer?
    /// For the wait for a connection, for the first row, and for each that follows; nil: without end.
    let timeout: Duration?
    let sink: any RowSink
    var place = Place.waiting
    /// Why it has to end although there may be more rows; nil: it need not.
    var verdict: StoreError?
    /// Since when it waits or rests.
    var since = Instant.now
    var connection: ReaderConnection?
    private var cursor: RowCursor?
    @exclusivity(unchecked) private var isBeforeFirstRow = true
    private let firstRow = Mutex(FirstRow.here)

    private enum FirstRow {
        /// SQLite looks for it.
        case awaited(since: Instant)
        case here
    }

    init(_ statement: Statement, by bearer: Bearer? = nil, timeout: Duration?, sink: any RowSink) {
        self.statement = statement
        self.bearer = bearer
        self.timeout = timeout
        self.sink = sink
    }

    /// Rows that were taken are passed on after this long, even if they are few: somebody may watch them come.
    static let flushInterval = Duration.milliseconds(10)

    /// Reads rows until there are none (true), or until the sink is full (false).
    ///
    /// - Parameter resume: handed to the sink.
    func advance(resume: @escaping @Sendable () -> Void) throws(StoreError) -> Bool {
        guard let connection else { preconditionFailure("a query runs on a connection") }
        return try connection.reader.interrupter.watching { () throws(StoreError) in try read(connection, resume) }
    }

    private func read(_ connection: ReaderConnection, _ resume: @escaping @Sendable () -> Void) throws(StoreError) -> Bool {
        let gate = connection.gate
        gate.allow(timeout, for: statement.sql)
        let cursor: RowCursor
        if let opened = self.cursor { cursor = opened } else { cursor = try open(connection) }
        var renewed = Instant.coarseNow
        var flushed = renewed
        while let row = try next(cursor) {
            var isDue = sink.append(row)
            let now = Instant.coarseNow
            if now.nanoseconds != renewed.nanoseconds {
                // This clock moves every few milliseconds. Each row by itself would cost more than many a row does.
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

    /// Lets the client have the names of the columns when the first row is long in coming. From another thread than the one that looks for
    /// it, which does not touch the sink meanwhile.
    func passOnColumns(now: Instant) {
        firstRow.withLock { state in
            guard case .awaited(let since) = state, now - since >= Self.flushInterval else { return }
            state = .here
            // A few bytes: there is room for them.
            _ = sink.flush(resume: {})
        }
    }

    private func open(_ connection: ReaderConnection) throws(StoreError) -> RowCursor {
        let reader = connection.reader
        let opened = if let bearer { try reader.prepare(statement, by: bearer) } else { try reader.prepare(statement) }
        cursor = opened
        sink.open(columns: opened.columns)
        return opened
    }

    /// Gives the connection free. Called by the thread that has the query.
    func finish() -> ReaderConnection? {
        cursor?.finish()
        cursor = nil
        defer { connection = nil }
        return connection
    }
}

/// A read-only connection, with what stops it. Used by one thread at a time.
final class ReaderConnection: @unchecked Sendable {
    let reader: StoreReader
    let gate: InterruptGate

    init(_ source: ReaderSource, watchdog: Watchdog) throws(StoreError) {
        reader = try source.make()
        gate = InterruptGate(reader.interrupter, watchdog: watchdog)
    }

    func close(_ watchdog: Watchdog) {
        watchdog.forget(gate)
        reader.close()
    }
}
