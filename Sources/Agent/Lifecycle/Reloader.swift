import Synchronization

/// Runs the reloads that SIGHUP requests, one at a time. A request during startup is deferred, and one during shutdown is dropped.
final class Reloader: Sendable {
    private struct State {
        var work: (@Sendable () async -> Void)?
        var isRunning = false
        /// A reload was requested during startup or another reload, which may already have read the files.
        var isWanted = false
    }

    private let state = Mutex(State())

    func begin(_ work: @escaping @Sendable () async -> Void) {
        let isWanted = state.withLock { state in
            state.work = work
            return state.isWanted
        }
        if isWanted { reload() }
    }

    func end() { state.withLock { $0.work = nil } }

    func reload() {
        let work = state.withLock { state -> (@Sendable () async -> Void)? in
            state.isWanted = state.isRunning || state.work == nil
            guard !state.isWanted, let work = state.work else { return nil }
            state.isRunning = true
            return work
        }
        guard let work else { return }
        Task {
            await work()
            let isWanted = state.withLock { state in
                state.isRunning = false
                return state.isWanted
            }
            if isWanted { reload() }
        }
    }
}
