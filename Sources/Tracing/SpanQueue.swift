import PatinaProtocol
import Synchronization

/// The finished spans that wait for the exporter. A span that finds the queue full is dropped, so no request ever waits for a collector.
package final class SpanQueue: Sendable {
    package struct Counters: Hashable, Sendable {
        package var exported = 0
        package var overflowed = 0
        package var undelivered = 0
        package var rejected = 0
    }

    private struct State {
        var spans = Queue<SpanRecord>()
        var counters = Counters()
        var waiter: (count: Int, wake: @Sendable () -> Void)?
    }

    private let capacity: Int
    private let state = Mutex(State())

    init(capacity: Int) { self.capacity = capacity }

    package var counters: Counters { state.withLock { $0.counters } }

    package func count(_ change: (inout Counters) -> Void) { state.withLock { change(&$0.counters) } }

    func append(_ span: SpanRecord) {
        update { if $0.spans.count < capacity { $0.spans.append(span) } else { $0.counters.overflowed += 1 } }
    }

    /// Calls `wake` once, as soon as this many spans wait or the queue is full. It replaces an earlier request.
    package func notify(at count: Int, _ wake: @escaping @Sendable () -> Void) { update { $0.waiter = (min(count, capacity), wake) } }

    package func take(atMost count: Int) -> [SpanRecord] {
        state.withLock { state in (0..<min(count, state.spans.count)).compactMap { _ in state.spans.popFirst() } }
    }

    private func update(_ change: (inout State) -> Void) {
        let due = state.withLock { state in
            change(&state)
            return state.spans.count >= state.waiter?.count ?? .max ? state.waiter.take() : nil
        }
        due?.wake()
    }
}
