import PatinaIO
import PatinaProtocol
import PatinaStore

/// Queries of callers that have a thread of their own and would only wait for the pool.
extension ReaderPool {
    /// How many queries may run before further callers use the pool's threads. As many connections stay open for them.
    var callerLimit: Int { max(16, usualThreads) }

    /// Runs a query on the calling thread until it ends or its sink is full, which saves two thread switches. The sink's `resume`
    /// continues it in the same way. If the pool is paused or overloaded, the query is queued as usual.
    ///
    /// - Parameter started: receives the handle for `cancel` before any work is done.
    func queryOnThisThread(_ statement: Statement, by bearer: Bearer?, into sink: any RowSink, started: (RunningQuery) -> Void) {
        let query = RunningQuery(statement, by: bearer, timeout: nil, sink: sink)
        query.hasCallerThread = true
        let isSeated = state.withLock { state in
            // Queued work keeps its claim to a connection.
            guard !state.isPaused, state.open.count + state.queries.count + state.reads.count < bounds.connections - bounds.reserved,
                admitsCaller(state, now: query.since), let seat = takeConnection(&state)
            else { return false }
            state.begun &+= 1
            (query.place, query.connection) = (.running, seat.opened)
            seat.opened?.gate.enter(query.job)
            state.open.append(query)
            return true
        }
        guard isSeated else { return started(enqueue(query)) }
        started(query)
        perform(query) {}
    }

    func resumeOnThisThread(_ query: RunningQuery) {
        let now = Instant.now
        let isSeated = state.withLock { state in
            guard query.place == .resting, admitsCaller(state, now: now) else { return false }
            (query.place, query.since) = (.running, now)
            query.connection?.gate.enter(query.job)
            return true
        }
        if isSeated { perform(query) {} } else { resume(query) }
    }

    /// Only the pool's threads can lose priority, so many or long queries go there. They would otherwise starve the node and the writer.
    private func admitsCaller(_ state: State, now: Instant) -> Bool {
        guard !state.isStopped else { return false }
        let longLimit = max(4, usualThreads)
        if state.open.count < longLimit { return true }
        var (running, long) = (0, 0)
        for query in state.open where query.hasCallerThread && query.place != .resting {
            running += 1
            if now - query.since > Self.long { long += 1 }
        }
        return running < callerLimit && long < longLimit
    }

    /// Compiles a query without running it. Blocks the calling thread.
    func describe(_ statement: Statement, by bearer: Bearer?) throws(StoreError) -> [DescribedColumn] {
        let sink = DescriptionSink()
        let query = RunningQuery(statement, by: bearer, timeout: DescriptionSink.timeout, sink: sink)
        query.describe = { columns in sink.columns.withLock { $0 = columns } }
        _ = enqueue(query)
        let ending: Result<Void, StoreError> = sink.ending.wait { $0 }
        try ending.get()
        return sink.columns.withLock { $0 }
    }
}

private final class DescriptionSink: RowSink {
    static let timeout = Duration.seconds(30)

    let columns = Monitor<[DescribedColumn]>([])
    let ending = Monitor<Result<Void, StoreError>?>(nil)

    func open(columns: [String]) {}
    func append(_ row: UnsafeBufferPointer<Cell>) -> Bool { false }
    func flush(resume: @escaping @Sendable () -> Void) -> RowSinkState { .ready }
    func close(_ error: StoreError?) { ending.withLockSignalling { $0 = error.map { .failure($0) } ?? .success(()) } }
}
