import PatinaIO
import PatinaProtocol
import PatinaStore

/// How closely a pool is looked after. In quiet times nobody does.
enum Supervision: Sendable {
    case none
    /// Only queries that rest are to be looked at.
    case slow
    /// There are jobs, one of which may take long.
    case close

    /// What has to be done to have somebody look after it.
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

/// What keeps one query from standing in the way of others: a thread that wakes a few times a second while there is reason to.
extension ReaderPool {
    /// A job that takes longer gives way to others.
    private static let long = Duration.milliseconds(50)
    /// Looks without a reason before supervision ends.
    private static let patienceOfSupervisor = 100

    func supervise(_ wake: Supervision.Wake) {
        switch wake {
        case .none: break
        case .hurry: alarm.withLockSignalling { $0 = true }
        case .start: startThread(named: "patina-pool") { [self] in watchOver() }
        }
    }

    private func watchOver() {
        var taken: UInt64 = 0
        var idleLooks = 0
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
            let (running, expired, isCrowded, isOver) = state.withLock { state -> ([RunningQuery], [RunningQuery], Bool, Bool) in
                let isBusy = giveWay(&state, now)
                // Nobody was free since the last look: all threads have long jobs.
                let jobs = state.jobs - (state.isPaused ? state.queries.count : 0)
                let isStuck = jobs > 0 && state.taken == taken && state.threads.count < bounds.connections
                if isStuck || (state.idleThreads < jobs && state.threads.count < usualThreads) { startReading(&state) }
                taken = state.taken
                let isCrowded = !state.queries.isEmpty && state.open.count >= bounds.connections - bounds.reserved
                endResting(&state, now, patience: isCrowded ? bounds.pressedPatience : bounds.patience)
                let expired = takeExpired(&state, now)
                if state.idleThreads < state.jobs { state.recallThread() }
                let isClose = state.jobs > 0 || isBusy
                idleLooks = isClose ? 0 : idleLooks + 1
                state.supervision = isClose ? .close : state.open.isEmpty ? state.supervision : .slow
                let isOver = state.isStopped || (idleLooks > Self.patienceOfSupervisor && state.open.isEmpty)
                if isOver { state.supervision = .none }
                return (state.open.filter { $0.place == .running }, expired, isCrowded, isOver)
            }
            // A query that has to end is work for a thread that waits.
            if !running.isEmpty { state.withLockSignalling { _ in } }
            for query in running { query.passOnColumns(now: now) }
            for query in expired {
                query.sink.close(.busy(message: "no connection to the database was free within \(query.timeout ?? .zero)"))
            }
            if isCrowded, warned.map({ .now - $0 > .seconds(10) }) ?? true {
                warned = .now
                logger.warning(
                    "queries wait, because others have all connections to the database", metadata: ["connections": "\(bounds.connections)"])
            }
            if isOver { return }
        }
    }

    /// Lets threads with long jobs give way to all others. True when any thread has a job.
    private func giveWay(_ state: inout State, _ now: Instant) -> Bool {
        var isBusy = false
        for thread in state.threads {
            guard let since = thread.since else { continue }
            isBusy = true
            guard now - since > Self.long, !thread.isSpent, let number = thread.number else { continue }
            thread.isSpent = true
            number.giveWay()
        }
        return isBusy
    }

    /// Queries whose clients took nothing for longer than `patience` are ended by a thread.
    private func endResting(_ state: inout State, _ now: Instant, patience: Duration) {
        for query in state.open where query.place == .resting && now - query.since > patience {
            query.verdict = .busy(message: "nobody took a row of this query for \(patience)")
            query.place = .running
            state.resumed.append(query)
        }
    }

    /// Queries that have waited for a connection for as long as they may.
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
