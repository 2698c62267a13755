import Synchronization

/// Lets large requests be processed one at a time, because a decoded body takes several times its size.
final class LargeRequestQueue: Sendable {
    /// Permission to proceed. Releasing it admits the next request.
    final class Permit: Sendable {
        private let turns: LargeRequestQueue
        fileprivate init(_ turns: LargeRequestQueue) { self.turns = turns }
        deinit { turns.pass() }
    }

    private struct State {
        var isTaken = false
        /// Bounded by the number of concurrent requests.
        var waiting: [CheckedContinuation<Void, Never>] = []
    }

    private let state = Mutex(State())

    func take() async -> Permit {
        await withCheckedContinuation { continuation in
            let isFree = state.withLock { state in
                guard state.isTaken else {
                    state.isTaken = true
                    return true
                }
                state.waiting.append(continuation)
                return false
            }
            if isFree { continuation.resume() }
        }
        return Permit(self)
    }

    private func pass() {
        let next = state.withLock { state -> CheckedContinuation<Void, Never>? in
            guard !state.waiting.isEmpty else {
                state.isTaken = false
                return nil
            }
            return state.waiting.removeFirst()
        }
        next?.resume()
    }
}
