import PatinaIO
import PatinaProtocol
import PatinaStore

/// How often the reader pool's supervisor thread runs. It does not run while the pool is idle.
enum Supervision: Sendable {
    case none
    /// Only suspended queries need checking.
    case slow
    /// Jobs are queued or running, and one may turn out to be slow.
    case close

    /// What the caller must do to get the supervisor's attention.
    enum Wake: Sendable { case none, start, hurry }

    var interval: Duration { self == .close ? .milliseconds(10) : .milliseconds(250) }

    mutating func need(_ wanted: Supervision) -> Wake {
        switch (self, wanted) {
        case (.none, _):
            self = wanted
            return .start
        case (.slow, .close):
            self = .close
            return .hurry
        case (_, .none), (.slow, .slow), (.close, _): return .none
        }
    }
}

/// The supervisor thread, which keeps slow queries and slow clients from blocking others.
extension ReaderPool {
    /// The thread of a job that runs longer than this gets a lower priority.
    static let long = Duration.milliseconds(50)
    /// The number of idle checks after which the supervisor exits.
    private static let supervisorIdleChecks = 100

    func supervise(_ wake: Supervision.Wake) {
        switch wake {
        case .none: break
        case .hurry: alarm.withLockSignalling { $0 = true }
        case .start: startThread(named: "patina-pool") { [self] in runSupervisor() }
        }
    }

    private func runSupervisor() {
        var taken: UInt64 = 0
        var idleChecks = 0
        var warned: Instant?
        while true {
            let interval = state.withLock { $0.supervision.interval }
            let deadline = Instant.now + interval
            _ = alarm.waitWithDeadline { isHurried -> Monitor<Bool>.Outcome<Void> in
                guard isHurried else { return .waiting(until: deadline) }
                isHurried = false
                return .done(())
            }
            let now = Instant.now
            let (running, expired, isSaturated, isOver) = state.withLock { state -> ([RunningQuery], [RunningQuery], Bool, Bool) in
                let isBusy = lowerPriority(&state, now)
                // No job was taken since the last check, and no thread is about to take one, so all have long jobs.
                let jobs = state.jobs - (state.isPaused ? state.queries.count : 0)
                let isStuck = jobs > 0 && state.idleThreads == 0 && state.taken == taken && state.threads.count < bounds.connections
                if isStuck || (state.idleThreads < jobs && state.threads.count < usualThreads) { startReading(&state) }
                taken = state.taken
                let isSaturated = !state.queries.isEmpty && state.open.count >= bounds.connections - bounds.reserved
                endResting(&state, now, idleTimeout: isSaturated ? bounds.contendedIdleTimeout : bounds.idleTimeout)
                let expired = takeExpired(&state, now)
                if state.idleThreads < state.jobs { state.recallThread() }
                let isClose = state.jobs > 0 || isBusy
                idleChecks = isClose ? 0 : idleChecks + 1
                state.supervision = isClose ? .close : state.open.isEmpty ? state.supervision : .slow
                let isOver = state.isStopped || (idleChecks > Self.supervisorIdleChecks && state.open.isEmpty)
                if isOver { state.supervision = .none }
                return (state.open.filter { $0.place == .running }, expired, isSaturated, isOver)
            }
            // A cancelled query needs a thread to finish it.
            if !running.isEmpty { state.withLockSignalling { _ in } }
            for query in running { query.passOnColumns(now: now) }
            for query in expired {
                query.sink.close(.busy(message: "no database connection became free within \(query.timeout ?? .zero)"))
            }
            if isSaturated, warned.map({ .now - $0 > .seconds(10) }) ?? true {
                warned = .now
                logger.warning(
                    "queries are waiting because all database connections are in use", metadata: ["connections": "\(bounds.connections)"])
            }
            if isOver { return }
        }
    }

    /// Lowers the priority of threads with long jobs. Returns true if any thread has a job.
    private func lowerPriority(_ state: inout State, _ now: Instant) -> Bool {
        var isBusy = false
        for thread in state.threads {
            guard let since = thread.since else { continue }
            isBusy = true
            guard now - since > Self.long, !thread.isDeprioritised, let number = thread.number else { continue }
            thread.isDeprioritised = true
            number.lowerPriority()
        }
        return isBusy
    }

    /// Queues for cancellation the queries whose clients have read nothing for `idleTimeout`.
    private func endResting(_ state: inout State, _ now: Instant, idleTimeout: Duration) {
        for query in state.open where query.place == .resting && now - query.since > idleTimeout {
            query.verdict = .busy(message: "the query was cancelled because its client read no rows for \(idleTimeout)")
            query.place = .running
            state.resumed.append(query)
        }
    }

    /// Removes the queries that timed out waiting for a connection.
    private func takeExpired(_ state: inout State, _ now: Instant) -> [RunningQuery] {
        var expired: [RunningQuery] = []
        var index = 0
        while index < state.queries.count {
            let query = state.queries[index]
            if let timeout = query.timeout, now - query.since > timeout {
                query.place = .ended
                expired.append(query)
                state.queries.remove(at: index)
            } else {
                index += 1
            }
        }
        return expired
    }
}
