import PatinaCore
import PatinaHost
import PatinaIO
import Synchronization

/// A thread-safe `KeyValueIndex` that knows whether it matches the table, and wakes blocking queries. `KeyValueStore` keeps it up to date.
package final class KeyValueMirror: BlockingQuerySource {
    /// A key with its new cell, or with nil if it was deleted.
    typealias Change = (key: [UInt8], cell: KeyValueCell?)

    private struct Waiter {
        var number: UInt64
        var wake: @Sendable () -> Void
    }

    private enum Phase {
        /// Changes may have been missed.
        case stale
        /// The table is being read, and changes arrive meanwhile.
        case loading
        case current
        case failed(String)
    }

    private struct State {
        var index: KeyValueIndex
        var phase = Phase.stale
        /// While loading: the keys that were read or changed so far.
        var seen: Set<[UInt8]> = []
        /// Completed once the phase is `current` or `failed`.
        var outcome = OneShot<Void>()
        var keyWaiters: [[UInt8]: [Waiter]] = [:]
        var prefixWaiters: [[UInt8]: [Waiter]] = [:]
        var nextWaiter: UInt64 = 0

        subscript(topic: KeyValueTopic) -> [Waiter]? {
            get {
                switch topic {
                case .key(let key): keyWaiters[key]
                case .prefix(let prefix): prefixWaiters[prefix]
                }
            }
            set {
                switch topic {
                case .key(let key): keyWaiters[key] = newValue
                case .prefix(let prefix): prefixWaiters[prefix] = newValue
                }
            }
        }
    }

    /// Up to this many waiters are woken on the thread that reports the change, which saves a thread switch.
    private static let directWaiters = 8

    private let state: Mutex<State>

    /// - Parameter now: milliseconds since 1970.
    init(_ limits: KeyValueIndex.Limits, now: Int64) {
        state = Mutex(State(index: KeyValueIndex(limits, index: initialIndex(at: now))))
    }

    // MARK: Reading

    /// Nil unless the mirror matches the table.
    func listing(of topic: KeyValueTopic) -> KeyValueListing? {
        state.withLock { state in
            guard case .current = state.phase else { return nil }
            return state.index.listing(of: topic)
        }
    }

    /// Why the table cannot be mirrored.
    var failure: String? { state.withLock { if case .failed(let reason) = $0.phase { reason } else { nil } } }

    /// Completed when the mirror is current or has failed.
    var outcome: OneShot<Void> { state.withLock { $0.outcome } }

    func hasRoom(for key: [UInt8]) -> Bool { state.withLock { !$0.index.isFull || !$0.index.listing(of: .key(key)).entries.isEmpty } }

    // MARK: Waiting

    package func index(of topic: KeyValueTopic) -> UInt64 { state.withLock { $0.index.index(of: topic) } }

    /// Calls `wake` once, on any thread, when the topic changes.
    ///
    /// - Returns: a handle for `forget`, or nil if the topic's index is already greater than `index`.
    package func wait(for topic: KeyValueTopic, beyond index: UInt64, _ wake: @escaping @Sendable () -> Void) -> UInt64? {
        state.withLock { state in
            guard state.index.index(of: topic) <= index else { return nil }
            state.nextWaiter += 1
            var waiters = state[topic].take() ?? []
            waiters.append(Waiter(number: state.nextWaiter, wake: wake))
            state[topic] = waiters
            return state.nextWaiter
        }
    }

    /// - Returns: false when the waiter was woken, or is about to be.
    @discardableResult
    package func forget(_ number: UInt64, of topic: KeyValueTopic) -> Bool {
        state.withLock { state in
            var waiters = state[topic].take() ?? []
            let place = waiters.firstIndex { $0.number == number }
            if let place { waiters.remove(at: place) }
            if !waiters.isEmpty { state[topic] = waiters }
            return place != nil
        }
    }

    // MARK: Following the table

    /// Applies committed changes, in their order.
    func apply(_ changes: [Change]) {
        update { state in
            switch state.phase {
            case .stale, .failed: return []
            case .loading: state.seen.formUnion(changes.lazy.map(\.key))
            case .current: break
            }
            return changes
        }
    }

    /// Call when all later commits will reach `apply`.
    func beginLoading() { enter(.loading) }

    /// Takes rows of the table. A key that has changed since `beginLoading` keeps that change, which may be newer than the row.
    func load(_ rows: [Change]) {
        update { state in
            guard case .loading = state.phase else { return [] }
            return rows.filter { state.seen.insert($0.key).inserted }
        }
    }

    /// Deletes the keys that the table no longer has.
    func finishLoading() {
        update { state in
            guard case .loading = state.phase else { return [] }
            let gone = state.index.keys.filter { !state.seen.contains($0) }
            Self.enter(.current, &state)
            return gone.map { ($0, nil) }
        }
    }

    func invalidate() { enter(.stale) }
    func fail(_ reason: String) { enter(.failed(reason)) }

    private func enter(_ phase: Phase) { state.withLock { Self.enter(phase, &$0) } }

    private static func enter(_ phase: Phase, _ state: inout State) {
        (state.phase, state.seen) = (phase, [])
        switch phase {
        case .current, .failed: state.outcome.complete(())
        case .stale, .loading: if state.outcome.current != nil { state.outcome = OneShot() }
        }
    }

    /// Applies the changes that `select` returns as one step, and wakes their waiters.
    private func update(_ select: (inout State) -> [Change]) {
        let woken = state.withLock { state -> [Waiter] in
            state.index.advance()
            var woken: [Waiter] = []
            let changed = select(&state).filter { state.index.set($0.key, to: $0.cell) }.map(\.key)
            for key in changed where !state.keyWaiters.isEmpty { woken += state.keyWaiters.removeValue(forKey: key) ?? [] }
            for prefix in state.prefixWaiters.keys.filter({ prefix in changed.contains { $0.starts(with: prefix) } }) {
                woken += state.prefixWaiters.removeValue(forKey: prefix) ?? []
            }
            state.index.forgetDeletedKeysIfMany()
            if state.index.isOverflowing {
                state.index.removeAll()
                Self.enter(.failed("the table \(KeyValueTable.name) has too many keys to serve: delete some"), &state)
            }
            return woken
        }
        guard woken.count > Self.directWaiters else {
            for waiter in woken { waiter.wake() }
            return
        }
        Task { [wakes = woken.map(\.wake)] in for wake in wakes { wake() } }
    }
}
