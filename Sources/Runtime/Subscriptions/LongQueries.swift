import PatinaFeeds
import PatinaIO
import PatinaProtocol
import PatinaStore
import Synchronization

/// Runs slow subscription queries in the background, each on a low-priority thread with its own connection, so that they do not delay other
/// subscriptions.
final class LongQueries: LongRuns {
    private struct State: Sendable {
        var waiting: [LongRun] = []
        var running: [Running] = []
        var isStopped = false
        var isPaused = false
    }

    private final class Running: Sendable {
        let run: LongRun
        private let cancelled = Atomic(false)
        var isCancelled: Bool { cancelled.load(ordering: .relaxed) }
        /// The run must release its snapshot and restart.
        let isDisplaced = Atomic(false)

        init(_ run: LongRun) { self.run = run }

        func cancel() { cancelled.store(true, ordering: .relaxed) }
    }

    /// The number of concurrent runs. The rest wait, at most one per subscription.
    private static let atOnce = 4

    private let state = Monitor(State())
    private let readers: ReaderSource
    private let finished: @Sendable (UInt64, LongRunResult, Duration) -> Void

    /// - Parameter finished: receives the result of each run that was not cancelled, on the run's thread.
    init(_ readers: ReaderSource, finished: @escaping @Sendable (UInt64, LongRunResult, Duration) -> Void) {
        self.readers = readers
        self.finished = finished
    }

    func begin(_ run: LongRun) {
        let next = state.withLock { state -> Running? in
            state.waiting.append(run)
            return Self.takeNext(&state)
        }
        if let next { startThread(named: "patina-long") { [self] in perform(next) } }
    }

    private static func takeNext(_ state: inout State) -> Running? {
        guard !state.isStopped, !state.isPaused, state.running.count < atOnce, !state.waiting.isEmpty else { return nil }
        let next = Running(state.waiting.removeFirst())
        state.running.append(next)
        return next
    }

    private func perform(_ first: Running) {
        ThreadID.current.lowerPriority()
        CrashRecorder.watchQueryThread()
        var next: Running? = first
        while let running = next {
            let (began, worked) = (Instant.now, Instant.ofThread)
            let deadline = began + running.run.timeLimit
            var restarts = false
            let result = running.run.perform(on: readers) {
                if running.isDisplaced.load(ordering: .relaxed) { restarts = true }
                return restarts || running.isCancelled || .coarseNow > deadline
            }
            let took = min(Instant.now - began, Instant.ofThread - worked)
            next = state.withLockBroadcasting { state in
                state.running.removeAll { $0 === running }
                if restarts, !running.isCancelled { state.waiting.append(running.run) }
                return Self.takeNext(&state)
            }
            if !running.isCancelled, !restarts { finished(running.run.number, result, took) }
        }
    }

    /// Pausing makes all runs release their snapshots and holds back new ones; resuming restarts them. Clients get their changes later, but
    /// miss none.
    func pause(_ isPaused: Bool) {
        state.withLock { state in
            state.isPaused = isPaused
            if isPaused { for running in state.running { running.isDisplaced.store(true, ordering: .relaxed) } }
        }
        while let next = state.withLock({ Self.takeNext(&$0) }) { startThread(named: "patina-long") { [self] in perform(next) } }
    }

    /// No query is running.
    var isIdle: Bool { state.withLock { $0.running.isEmpty } }

    func cancel(_ number: UInt64) {
        state.withLock { state in
            state.waiting.removeAll { $0.number == number }
            for running in state.running where running.run.number == number { running.cancel() }
        }
    }

    /// Cancels all runs, and waits up to `duration` for their connections to close.
    func stop(atMost duration: Duration) {
        state.withLock { state in
            state.isStopped = true
            state.waiting = []
            for running in state.running { running.cancel() }
        }
        let deadline = Instant.now + duration
        _ = state.waitWithDeadline { state -> Monitor<State>.Outcome<Void> in
            state.running.isEmpty || .now > deadline ? .done(()) : .waiting(until: deadline)
        }
    }
}
