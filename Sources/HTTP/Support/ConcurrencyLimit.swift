import Synchronization

/// Limits the number of concurrent requests of a route. Excess requests are rejected at once and never queued.
final class ConcurrencyLimit: Sendable {
    let maximum: Int
    private let current = Atomic<Int>(0)

    init(_ maximum: Int) { self.maximum = maximum }

    /// Takes a slot, which `leave()` releases. Returns false if all slots are taken.
    ///
    /// - Parameter exempt: the number of requests that have a slot but do not count, because they wait under a limit of their own.
    func enter(besides exempt: @autoclosure () -> Int = 0) -> Bool {
        let taken = current.add(1, ordering: .relaxed).newValue
        if taken <= maximum || taken - exempt() <= maximum { return true }
        leave()
        return false
    }

    /// Takes a slot even beyond the limit.
    func force() { current.add(1, ordering: .relaxed) }

    func leave() { current.subtract(1, ordering: .relaxed) }

    /// Like `enter`, for a request that can end in several ways. Returns nil if all slots are taken.
    func slot() -> Slot? { enter() ? Slot(self) : nil }

    /// A slot that is released exactly once, at the latest on deinit.
    final class Slot: Sendable {
        private let limit: ConcurrencyLimit
        private let isTaken = Atomic(true)

        fileprivate init(_ limit: ConcurrencyLimit) { self.limit = limit }
        deinit { leave() }

        func leave() { if isTaken.exchange(false, ordering: .relaxed) { limit.leave() } }
    }
}
