import PatinaIO
import PatinaProtocol
import PatinaStore

/// A thread that reads. Its members are only touched under the pool's lock.
final class ReaderThread: @unchecked Sendable {
    var number: ThreadNumber?
    /// Since when it does what it does; nil while it waits.
    @exclusivity(unchecked) var since: Instant?
    /// It gives way to others, because its job takes long. Nobody can take that back, so it ends with the job.
    @exclusivity(unchecked) var isSpent = false
    /// Set while it waits for the next request of a client, in the place of the event loop. It is not counted as idle then.
    @exclusivity(unchecked) var loan: Loan?
    /// The query that it has read from that client.
    @exclusivity(unchecked) var asked: JobID?
}

extension ReaderPool {
    private enum Work: Sendable {
        case query(RunningQuery)
        case read(Read, ReaderConnection?)
    }

    /// A connection that is free, or the right to open one.
    private struct Seat { let opened: ReaderConnection? }

    /// Connections that stay open while nobody needs them.
    private static let keptConnections = 8

    func startReading(_ state: inout State) {
        let thread = ReaderThread()
        state.threads.append(thread)
        startThread(named: "patina-reader") { [self] in run(thread) }
    }

    private func run(_ thread: ReaderThread) {
        CrashRecorder.watchQueryThread()
        let number = ThreadNumber.current
        state.withLock { _ in thread.number = number }
        Attendant.serving { attendant in
            while let work = nextOfClient(thread, attendant) ?? next(thread) {
                switch work {
                case .query(let query): perform(query, on: thread, attendant)
                case .read(let read, let connection): perform(read, connection)
                }
            }
        }
        state.withLock { state in
            state.threads.removeAll { $0 === thread }
            // A thread inherits the priority of the one that starts it: in the place of a spent one the supervisor does.
            guard !thread.isSpent || state.isStopped else { return }
            if state.idleThreads < state.jobs, state.threads.count < usualThreads { startReading(&state) }
        }
        endIfDone()
    }

    // MARK: Finding something to do

    private enum Look: Sendable {
        case nothing
        /// What the client has asked for.
        case own(Work)
        /// The socket has to go back first.
        case other
    }

    /// Waits for the next query of the client that the thread keeps answering; nil when there is no such client, or other work.
    private func nextOfClient(_ thread: ReaderThread, _ attendant: Attendant) -> Work? {
        while let loan = attendant.loan() {
            let look = state.withLock { state -> Look in
                let asked = thread.asked.take()
                (thread.since, thread.loan) = (nil, nil)
                guard !thread.isSpent, !state.isStopped else { return .other }
                guard state.jobs > 0 else {
                    thread.loan = loan
                    return .nothing
                }
                guard state.jobs == 1, let asked, state.queries.first?.job == asked, let work = take(&state) else { return .other }
                state.taken &+= 1
                thread.since = .now
                return .own(work)
            }
            switch look {
            case .nothing: attendant.attend()
            case .other: attendant.giveBack()
            case .own(let work):
                attendant.foundWork()
                return work
            }
        }
        return nil
    }

    /// Waits for work; nil when the thread is to end.
    private func next(_ thread: ReaderThread) -> Work? {
        var isIdle = false
        let work: Work?? = state.wait { state -> Work?? in
            (thread.since, thread.loan) = (nil, nil)
            guard !thread.isSpent else { return .some(nil) }
            if let work = take(&state) {
                if isIdle { state.idleThreads -= 1 }
                state.taken &+= 1
                thread.since = .now
                return work
            }
            if state.isStopped {
                if isIdle { state.idleThreads -= 1 }
                return .some(nil)
            }
            if !isIdle { state.idleThreads += 1 }
            isIdle = true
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

    /// Nil when there are too many.
    private func takeConnection(_ state: inout State) -> Seat? {
        if let connection = state.idle.popLast() { return Seat(opened: connection) }
        guard state.connections < bounds.connections else { return nil }
        state.connections += 1
        return Seat(opened: nil)
    }

    /// Gives a connection back, or the right to have one.
    private func giveBack(_ connection: ReaderConnection?, _ change: (inout State) -> Void = { _ in }) {
        let (isKept, isAwaited) = state.withLock { state in
            change(&state)
            if let connection, !state.isStopped, state.idle.count < Self.keptConnections {
                state.idle.append(connection)
                return (true, state.jobs > 0)
            }
            state.connections -= 1
            return (false, state.jobs > 0)
        }
        if isAwaited { state.wakeOne() }
        if !isKept { connection?.close(watchdog) }
    }

    // MARK: Doing it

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

    /// A sync read that takes longer than this is given up; the peer asks again.
    private static let readTimeout = Duration.seconds(30)

    private func perform(_ query: RunningQuery, on thread: ReaderThread, _ attendant: Attendant) {
        var failure: StoreError?
        do throws(StoreError) {
            guard try read(query) else { return }
        } catch {
            // SQLite does not know why it was interrupted.
            failure = error == .interrupted ? state.withLock { _ in query.verdict } ?? error : error.ofReader
            if case .corrupt = error {
                // Pages are damaged, which no request can bring about: whoever goes on writing makes it worse.
                fatal.complete(error)
            } else if error.isFatal {
                warn(of: error)
            }
        }
        query.connection?.gate.leave()
        let connection = query.finish()
        // The client asks again as soon as it has the end. A thread that gives way may not run again for long after sending that.
        if state.withLock({ _ in thread.isSpent }) { attendant.retire() }
        query.sink.close(failure)
        giveBack(connection) { state in
            query.place = .ended
            state.open.removeAll { $0 === query }
        }
    }

    /// A query that got no file, memory or room cannot end the agent: whether the disk is sound the writer finds out.
    private func warn(of error: StoreError) {
        let isDue = state.withLock { state in
            if let last = state.warned, .now - last < .seconds(10) { return false }
            state.warned = .now
            return true
        }
        guard isDue else { return }
        logger.warning("a query could not read the database", metadata: ["reason": "\(error)", "advice": "patina db check finds damage"])
    }

    /// True when all rows were given; false when the query rests, and somebody else may have it already.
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
            let isOver = try QueryMemory.counted { () throws(StoreError) in try query.advance(resume: { [self] in resume(query) }) }
            if isOver { return true }
            if rest(query) { return false }
        }
    }

    /// Lets a query rest until its client wants more; false when it does already, or has gone.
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
