import PatinaIO
import PatinaProtocol
import PatinaStore

/// The state of one reader thread. It is accessed only under the pool's lock.
final class ReaderThread: @unchecked Sendable {
    var number: ThreadID?
    /// It counts towards `idleThreads`, as it does while it starts.
    @exclusivity(unchecked) var isIdle = true
    /// When the thread's current job started; nil while it is idle.
    @exclusivity(unchecked) var since: Instant?
    /// The thread's priority was lowered because of a long job. That cannot be undone, so the thread exits after the job.
    @exclusivity(unchecked) var isDeprioritised = false
    /// Set while it waits for a client's next request instead of the event loop. It does not count as idle then.
    @exclusivity(unchecked) var loan: Loan?
    /// The query that it read from that client.
    @exclusivity(unchecked) var asked: JobID?
}

extension ReaderPool {
    private enum Work: Sendable {
        case query(RunningQuery)
        case read(Read, ReaderConnection?)
    }

    /// An idle connection, or permission to open one.
    struct Seat { let opened: ReaderConnection? }

    /// The maximum number of idle connections.
    private static let keptConnections = 8

    func startReading(_ state: inout State) {
        let thread = ReaderThread()
        state.threads.append(thread)
        state.idleThreads += 1
        startThread(named: "patina-reader") { [self] in run(thread) }
    }

    private func run(_ thread: ReaderThread) {
        CrashRecorder.watchQueryThread()
        let number = ThreadID.current
        state.withLock { _ in thread.number = number }
        SocketHandoff.serving { handoff in
            while let work = nextOfClient(thread, handoff) ?? next(thread) {
                switch work {
                case .query(let query):
                    // The client sends its next request as soon as it has the result. A deprioritised thread may not run again for a
                    // long time.
                    perform(query) { if state.withLock({ _ in thread.isDeprioritised }) { handoff.retire() } }
                case .read(let read, let connection): perform(read, connection)
                }
            }
        }
        state.withLock { state in
            state.threads.removeAll { $0 === thread }
            // A new thread inherits its creator's priority, so the supervisor starts the replacement for a deprioritised thread.
            guard !thread.isDeprioritised || state.isStopped else { return }
            if state.idleThreads < state.jobs, state.threads.count < usualThreads { startReading(&state) }
        }
        endIfDone()
    }

    // MARK: Finding work

    private enum NextStep: Sendable {
        case nothing
        /// The query that the client sent.
        case own(Work)
        /// Other work is waiting, so the socket must be returned first.
        case other
    }

    /// Waits for the next query on a borrowed socket. Returns nil if there is no such socket, or if other work is waiting.
    private func nextOfClient(_ thread: ReaderThread, _ handoff: SocketHandoff) -> Work? {
        while let loan = handoff.loan() {
            let step = state.withLock { state -> NextStep in
                let asked = thread.asked.take()
                (thread.since, thread.loan) = (nil, nil)
                guard !thread.isDeprioritised, !state.isStopped else { return .other }
                guard state.jobs > 0 else {
                    thread.loan = loan
                    return .nothing
                }
                guard state.jobs == 1, let asked, state.queries.first?.job == asked, let work = take(&state) else { return .other }
                state.taken &+= 1
                thread.since = .now
                return .own(work)
            }
            switch step {
            case .nothing: handoff.waitAndRead()
            case .other: handoff.giveBack()
            case .own(let work):
                handoff.foundWork()
                return work
            }
        }
        return nil
    }

    /// Waits for work; nil if the thread must exit.
    private func next(_ thread: ReaderThread) -> Work? {
        let work: Work?? = state.wait { state -> Work?? in
            (thread.since, thread.loan) = (nil, nil)
            if thread.isIdle { state.idleThreads -= 1 }
            thread.isIdle = false
            guard !thread.isDeprioritised else { return .some(nil) }
            if let work = take(&state) {
                state.taken &+= 1
                thread.since = .now
                return work
            }
            // The threads that were started beside long queries are not needed once the usual number is idle.
            if state.isStopped || state.idleThreads >= usualThreads { return .some(nil) }
            state.idleThreads += 1
            thread.isIdle = true
            return nil
        }
        return work ?? nil
    }

    private func take(_ state: inout State) -> Work? {
        if !state.reads.isEmpty, let connection = takeConnection(&state), let read = state.reads.popFirst() {
            return .read(read, connection.opened)
        }
        if let query = state.resumed.popFirst() {
            query.connection?.gate.enter(query.job)
            return .query(query)
        }
        guard !state.isPaused else { return nil }
        guard state.open.count < bounds.connections - bounds.reserved, !state.queries.isEmpty, let connection = takeConnection(&state),
            let query = state.queries.popFirst()
        else { return nil }
        query.place = .running
        query.connection = connection.opened
        // Under the lock, so that `cancel` finds the query either in the queue or behind the gate.
        connection.opened?.gate.enter(query.job)
        state.open.append(query)
        return .query(query)
    }

    /// Nil at the connection limit.
    func takeConnection(_ state: inout State) -> Seat? {
        if let connection = state.idle.popLast() { return Seat(opened: connection) }
        guard state.connections < bounds.connections else { return nil }
        state.connections += 1
        return Seat(opened: nil)
    }

    /// Returns a connection, or the permission to open one.
    private func giveBack(_ connection: ReaderConnection?, keeping limit: Int = keptConnections, _ change: (inout State) -> Void = { _ in })
    {
        let (isKept, isAwaited) = state.withLock { state in
            change(&state)
            if let connection, !state.isStopped, state.idle.count < limit {
                state.idle.append(connection)
                return (true, state.jobs > 0)
            }
            state.connections -= 1
            return (false, state.jobs > 0)
        }
        if isAwaited { state.wakeOne() }
        guard !isKept else { return }
        connection?.close(watchdog)
        // A query on its caller's thread may end after the pool's last thread.
        endIfDone()
    }

    // MARK: Running jobs

    private func perform(_ read: Read, _ known: ReaderConnection?) {
        do throws(StoreError) {
            let connection: ReaderConnection
            if let known { connection = known } else { connection = try ReaderConnection(source, watchdog: watchdog) }
            connection.gate.enter(.next())
            connection.gate.allow(Self.readTimeout)
            state.withLock { $0.reading.append(connection) }
            let result = connection.reader.execute(read.task)
            connection.gate.leave()
            giveBack(connection) { state in state.reading.removeAll { $0 === connection } }
            read.completion(result)
        } catch {
            giveBack(nil)
            read.completion(.failed(reason: error.description))
        }
    }

    /// A sync read that takes longer than this fails, and the peer retries.
    private static let readTimeout = Duration.seconds(30)

    /// - Parameter ending: called just before the sink is closed, unless the query is suspended instead.
    func perform(_ query: RunningQuery, ending: () -> Void) {
        var failure: StoreError?
        do throws(StoreError) {
            guard try read(query) else { return }
        } catch {
            // SQLite does not know why it was interrupted.
            failure = error == .interrupted ? state.withLock { _ in query.verdict } ?? error : error.ofReader
            if case .corrupt = error {
                // No request can cause corruption, and further writes would make it worse.
                fatal.complete(error)
            } else if error.isFatal {
                warn(of: error)
            }
        }
        query.connection?.gate.leave()
        let connection = query.finish()
        ending()
        let isParked = failure == .rebuildPending && reserveParking(for: query)
        if !isParked { query.sink.close(failure) }
        giveBack(connection, keeping: query.hasCallerThread ? callerLimit : Self.keptConnections) { state in
            query.place = isParked ? .waiting : .ended
            state.open.removeAll { $0 === query }
        }
        if isParked { park(query) }
    }

    /// A query that ran out of files, memory or disk space must not stop the agent. The writer finds out whether the disk is sound.
    private func warn(of error: StoreError) {
        let isDue = state.withLock { state in
            if let last = state.warned, .now - last < .seconds(10) { return false }
            state.warned = .now
            return true
        }
        guard isDue else { return }
        logger.warning(
            "a query could not read the database",
            metadata: ["reason": "\(error)", "advice": "run `patina debug db check` to look for corruption"])
    }

    /// Returns true when all rows were delivered, and false if the query was suspended. Another thread may already have resumed it then.
    private func read(_ query: RunningQuery) throws(StoreError) -> Bool {
        if query.connection == nil {
            let connection = try ReaderConnection(source, watchdog: watchdog)
            state.withLock { _ in
                query.connection = connection
                connection.gate.enter(query.job)
            }
        }
        while true {
            if let verdict = state.withLock({ _ in query.verdict }) { throw verdict }
            let isOver = try QueryMemory.counted { () throws(StoreError) in
                try query.advance(resume: { [self] in if query.hasCallerThread { resumeOnThisThread(query) } else { resume(query) } })
            }
            if isOver { return true }
            if rest(query) { return false }
        }
    }

    /// Suspends a query until its client wants more rows. Returns false if the client already does, or the query was cancelled.
    private func rest(_ query: RunningQuery) -> Bool {
        let (isResting, wake) = state.withLock { state -> (Bool, Supervision.Wake) in
            guard query.place == .running, query.verdict == nil else {
                query.place = .running
                return (false, .none)
            }
            query.connection?.gate.leave()
            query.place = .resting
            query.since = .now
            return (true, state.supervision.need(.slow))
        }
        supervise(wake)
        return isResting
    }
}
