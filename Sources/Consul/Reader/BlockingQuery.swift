import PatinaCore
import PatinaIO
import PatinaServices
import PatinaWeb
import Synchronization

/// A blocking query of Consul's API: a request that is answered when its topic changes or its wait time expires.
///
/// `Sendable` is unchecked because `deadline` is confined to the event loop.
final class BlockingQuery: @unchecked Sendable {
    private let exchange: Exchange
    private let isAnswered = Atomic(false)
    private let answer: @Sendable (_ isWoken: Bool) -> Void
    private var deadline: Deadline?

    /// - Parameter answer: called once, on any thread, unless the client disconnects first.
    init(_ exchange: Exchange, _ answer: @escaping @Sendable (_ isWoken: Bool) -> Void) {
        self.exchange = exchange
        self.answer = answer
    }

    /// Call once, on the event loop.
    ///
    /// - Returns: false if the client may lack the topic's present state, in which case `answer` is not called.
    func wait<Source: BlockingQuerySource>(
        for topic: Source.Topic, beyond index: UInt64, in source: Source, atMost duration: Duration, on loop: EventLoop,
        foreign: ForeignIndexes
    ) -> Bool {
        let waiting = foreign.wait(for: topic, beyond: index, in: source, atMost: duration, now: .now) { [self] in
            end(isWoken: true)
            // Otherwise the timer would retain the request until it fires.
            loop.execute { [self] in deadline?.cancel() }
        }
        guard let (number, duration) = waiting else { return false }
        exchange.onGone { [self] in
            if isAnswered.exchange(true, ordering: .relaxed) { return }
            source.forget(number, of: topic)
            loop.execute { [self] in deadline?.cancel() }
        }
        // Jitter keeps clients that started together from returning together.
        let extra = Duration.nanoseconds(Int64.random(in: 0...duration.nanoseconds / 16))
        deadline = loop.schedule(after: duration + extra) { [self] in
            source.forget(number, of: topic)
            end(isWoken: false)
        }
        return true
    }

    private func end(isWoken: Bool) {
        if !isAnswered.exchange(true, ordering: .relaxed) { answer(isWoken) }
    }
}
