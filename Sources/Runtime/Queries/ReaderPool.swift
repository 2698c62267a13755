import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore

/// A pool of read-only connections, and the threads that run queries and sync reads on them.
///
/// It normally has one thread per CPU, which is best for short queries. When long queries occupy all threads, more are started and the long
/// ones get a lower priority. A query with a slow client keeps its connection, which is cheap, but no thread. The last connections are
/// reserved for peers' sync reads, so that queries cannot keep the cluster from converging.
final class ReaderPool: Sendable {
    struct Read: Sendable {
        var task: StoreTask
        var completion: @Sendable (StoreReply) -> Void
    }

    struct State: Sendable {
        var queries = Queue<RunningQuery>()
        /// Suspended queries whose clients want more rows.
        var resumed = Queue<RunningQuery>()
        var reads = Queue<Read>()
        /// The queries that hold a connection, running or suspended.
        var open: [RunningQuery] = []
        /// The number of queries that wait for a table's rebuild. They hold no connection.
        var parked = 0
        var idle: [ReaderConnection] = []
        /// Connections that are open, or being opened.
        var connections = 0
        var threads: [ReaderThread] = []
        var idleThreads = 0
        /// Connections that serve peers.
        var reading: [ReaderConnection] = []
        /// The number of jobs that threads have taken.
        var taken: UInt64 = 0
        /// The number of queries submitted.
        var begun: UInt64 = 0
        var supervision = Supervision.none
        var isStopped = false
        /// New queries wait instead of starting.
        var isPaused = false
        /// When a read failure was last logged.
        var warned: Instant?

        var jobs: Int { queries.count + resumed.count + reads.count }

        /// Returns true if a pool thread itself read the request for the only queued query. That thread takes it, and no other is woken.
        func leave(_ job: JobID?, toThreadWith loan: Loan?) -> Bool {
            guard let loan, let job, jobs == 1, queries.first?.job == job, let thread = threads.first(where: { $0.loan === loan }) else {
                return false
            }
            (thread.loan, thread.asked) = (nil, job)
            return true
        }

        /// Makes one thread that waits on a client's socket look for other work.
        func recallThread() { threads.first { $0.loan != nil }?.loan.take()?.recall() }
    }

    let bounds: ReaderLimits
    let state: Monitor<State>
    let source: ReaderSource
    let watchdog: Watchdog
    let logger: Logger
    let fatal: OneShot<StoreError>
    /// Set to true to run the supervisor immediately.
    let alarm = Monitor(false)
    let snapshots = ReadSnapshots()
    let closed = OneShot<Void>()
    /// The number of threads for short queries.
    let usualThreads: Int

    init(source: ReaderSource, bounds: ReaderLimits, watchdog: Watchdog, fatal: OneShot<StoreError>, logger: Logger) {
        precondition(bounds.connections >= 2, "a pool needs a connection for queries and one for sync")
        self.source = source
        self.bounds = bounds
        self.watchdog = watchdog
        self.fatal = fatal
        self.logger = logger
        usualThreads = max(1, min(Processors.usable, bounds.connections))
        state = Monitor(State())
    }

    // MARK: Requests, from any thread

    /// Starts a query whose rows go to `sink`.
    ///
    /// - Parameter timeout: the limit for getting a connection, for the first row, and for each further row; nil for no limit.
    /// - Returns: the handle for `cancel`.
    func query(_ statement: Statement, by bearer: Bearer? = nil, timeout: Duration?, into sink: any RowSink) -> RunningQuery {
        enqueue(RunningQuery(statement, by: bearer, timeout: timeout, sink: sink))
    }

    func enqueue(_ query: RunningQuery) -> RunningQuery {
        let refusal = submit(adding: query.job) { state -> StoreError? in
            if state.isStopped { return .closed }
            state.begun &+= 1
            guard state.queries.count < bounds.waitingQueries else {
                return .busy(message: "too many queries are waiting for the database")
            }
            state.queries.append(query)
            return nil
        }
        if let refusal { query.sink.close(refusal) }
        return query
    }

    /// Runs a sync read or an audit step. `completion` is called on a reader thread, or immediately if the task is refused.
    func read(_ task: StoreTask, completion: @escaping @Sendable (StoreReply) -> Void) {
        let refusal = submit { state -> StoreError? in
            if state.isStopped { return .closed }
            guard state.reads.count < bounds.waitingReads else { return .busy(message: "too many reads are waiting for the database") }
            state.reads.append(Read(task: task, completion: completion))
            return nil
        }
        if let refusal { completion(.failed(reason: refusal.description)) }
    }

    /// Cancels a query. Its sink is closed soon, if it is still open.
    func cancel(_ query: RunningQuery, because reason: StoreError = .interrupted) {
        let (isForgotten, gate) = submit { state -> (Bool, InterruptGate?) in
            guard query.verdict == nil else { return (false, nil) }
            query.verdict = reason
            switch query.place {
            case .waiting:
                guard let index = state.queries.firstIndex(where: { $0 === query }) else { return (false, nil) }
                state.queries.remove(at: index)
                query.place = .ended
                return (true, nil)
            case .resting:
                // A reader thread finishes it.
                query.place = .running
                state.resumed.append(query)
                return (false, nil)
            case .running, .wanted: return (false, query.connection?.gate)
            case .ended: return (false, nil)
            }
        }
        if isForgotten { query.sink.close(reason) }
        gate?.interrupt(query.job)
    }

    /// Stops or resumes starting new queries. Reads for peers continue.
    func pause(_ isPaused: Bool) {
        state.withLockBroadcasting { $0.isPaused = isPaused }
        submit { _ in }
    }

    /// Cancels the queries that hold a connection, and returns their number.
    func endOpenQueries(because reason: StoreError) -> Int {
        let open = state.withLock { $0.open }
        for query in open { cancel(query, because: reason) }
        return open.count + snapshots.endAll(because: reason)
    }

    /// No query has a connection.
    var isIdle: Bool { state.withLock { $0.open.isEmpty } && snapshots.isEmpty }

    /// The client of a query wants more rows.
    func resume(_ query: RunningQuery) {
        submit { state in
            switch query.place {
            case .resting:
                query.place = .running
                state.resumed.append(query)
            case .running: query.place = .wanted
            case .waiting, .wanted, .ended: break
            }
        }
    }

    /// Changes the state, and ensures that a thread picks up the resulting work.
    ///
    /// - Parameter job: the ID of the query that the change adds.
    @discardableResult
    private func submit<Result: Sendable>(adding job: JobID? = nil, _ change: (inout State) -> Result) -> Result {
        let reading = SocketHandoff.reading
        let (result, isTaken, wake) = state.withLock { state -> (Result, Bool, Supervision.Wake) in
            let result = change(&state)
            let isTaken = state.leave(job, toThreadWith: reading)
            if !isTaken, state.idleThreads < state.jobs {
                if state.threads.count < usualThreads { startReading(&state) } else { state.recallThread() }
            }
            return (result, isTaken, state.jobs > 0 ? state.supervision.need(.close) : .none)
        }
        if !isTaken { state.wakeOne() }
        supervise(wake)
        return result
    }

    // MARK: Shutdown

    /// Cancels all queries and closes all connections. Returns false if that takes longer than `duration`.
    func close(atMost duration: Duration) async -> Bool {
        let (waiting, reads, open, reading, idle) = state.withLockBroadcasting { state in
            state.isStopped = true
            for thread in state.threads { thread.loan.take()?.recall() }
            defer {
                state.queries.removeAll()
                state.reads.removeAll()
                state.idle.removeAll()
            }
            for query in state.queries { query.place = .ended }
            return (Array(state.queries), Array(state.reads), state.open, state.reading, state.idle)
        }
        snapshots.endAll(because: .closed)
        for query in waiting { query.sink.close(.closed) }
        for query in open { cancel(query) }
        for connection in reading { connection.gate.interruptAny() }
        for read in reads { read.completion(.failed(reason: StoreError.closed.description)) }
        for connection in idle { connection.close(watchdog) }
        endIfDone()
        return await closed.wait(atMost: duration) != nil
    }

    func endIfDone() {
        if state.withLock({ $0.isStopped && $0.threads.isEmpty && $0.open.isEmpty }) { closed.complete(()) }
    }
}
