import Synchronization

/// For how long that which a token was allowed may go on.
package final class TokenLease: Sendable {
    private struct State {
        var isOver = false
        /// One for each request under way, of which the servers bound the number.
        var watchers: [UInt64: @Sendable () -> Void] = [:]
        var next: UInt64 = 0
    }

    private let state = Mutex(State())

    package init() {}

    /// Has `body` called when the lease ends, on the thread that ends it; at once when it is over.
    ///
    /// - Returns: what has `body` forgotten.
    package func watch(_ body: @escaping @Sendable () -> Void) -> @Sendable () -> Void {
        let number = state.withLock { state -> UInt64? in
            guard !state.isOver else { return nil }
            state.next += 1
            state.watchers[state.next] = body
            return state.next
        }
        guard let number else {
            body()
            return {}
        }
        return { [self] in _ = state.withLock { $0.watchers.removeValue(forKey: number) } }
    }

    package func end() {
        let watchers = state.withLock { state in
            defer { state = State(isOver: true) }
            return Array(state.watchers.values)
        }
        for body in watchers { body() }
    }

    /// How many wait for its end.
    package var watcherCount: Int { state.withLock { $0.watchers.count } }
}
