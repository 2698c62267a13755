import Synchronization

/// An outcome that is set once, and that one task awaits. Wait with `DiscoveryHost.wait(for:atMost:)`.
final class Signal: Sendable {
    private let state = Mutex<(outcome: Bool?, waiter: CheckedContinuation<Bool, Never>?)>((nil, nil))

    var outcome: Bool? { state.withLock { $0.outcome } }

    /// Later calls are ignored.
    @Sendable func complete(_ outcome: Bool) {
        let waiter = state.withLock { state in
            state.outcome = state.outcome ?? outcome
            return state.waiter.take()
        }
        waiter?.resume(returning: outcome)
    }

    func wait() async -> Bool {
        await withCheckedContinuation { continuation in
            let outcome = state.withLock { state in
                if state.outcome == nil { state.waiter = continuation }
                return state.outcome
            }
            if let outcome { continuation.resume(returning: outcome) }
        }
    }
}
