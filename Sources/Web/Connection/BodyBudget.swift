import Synchronization

/// Limits the total memory of request bodies across all connections of a server.
///
/// Received bytes count at once. A connection that is over the limit stops reading until other requests complete. One body is always
/// allowed to continue, so waiting bodies cannot deadlock. Memory never exceeds `limit`, plus one body, plus one read per connection.
final class BodyBudget: Sendable {
    /// Identifies a body that is being read.
    struct Owner: Hashable, Sendable {
        let session: ObjectIdentifier
        let number: Int32
    }

    private struct State {
        var favourite: Owner?
        var waiting: [Owner: @Sendable () -> Void] = [:]
    }

    private let limit: Int
    /// The bytes of long, incomplete request heads. They have a separate limit of the same size.
    private let heads = Atomic<Int>(0)
    private let used = Atomic<Int>(0)
    /// True while a body is waiting or is allowed past the limit. Otherwise no lock is needed.
    private let isTight = Atomic<Bool>(false)
    private let state = Mutex(State())

    init(limit: Int) { self.limit = limit }

    var bytes: Int { used.load(ordering: .relaxed) }

    /// Adjusts the count of incomplete head bytes. Returns false if it exceeds the limit.
    func addHead(_ count: Int) -> Bool { heads.add(count, ordering: .relaxed).newValue <= limit }

    /// Counts received body bytes.
    func add(_ count: Int) { used.add(count, ordering: .sequentiallyConsistent) }

    /// True if `owner` may keep reading. Otherwise `wake` is called later, on any thread, when it should try again.
    func mayRead(_ owner: Owner, wake: @escaping @Sendable () -> Void) -> Bool {
        if used.load(ordering: .sequentiallyConsistent) <= limit { return true }
        return state.withLock { state in
            isTight.store(true, ordering: .sequentiallyConsistent)
            // Checks again: a thread that released bytes before the flag was set woke no waiter.
            if used.load(ordering: .sequentiallyConsistent) <= limit { return true }
            if state.favourite == nil { state.favourite = owner }
            if state.favourite == owner { return true }
            state.waiting[owner] = wake
            return false
        }
    }

    /// Releases the bytes of a completed or abandoned request.
    func remove(_ count: Int, of owner: Owner) {
        used.subtract(count, ordering: .sequentiallyConsistent)
        guard isTight.load(ordering: .sequentiallyConsistent) else { return }
        let woken = state.withLock { state in
            if state.favourite == owner { state.favourite = nil }
            state.waiting[owner] = nil
            guard state.favourite == nil || used.load(ordering: .sequentiallyConsistent) <= limit else { return [@Sendable () -> Void]() }
            let woken = Array(state.waiting.values)
            state.waiting = [:]
            if state.favourite == nil { isTight.store(false, ordering: .sequentiallyConsistent) }
            return woken
        }
        for wake in woken { wake() }
    }
}
