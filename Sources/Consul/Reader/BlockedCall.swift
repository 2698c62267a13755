import PatinaCore
import PatinaIO
import PatinaServices
import PatinaWeb
import Synchronization

/// A call that is answered when something changes, or when its time is over.
///
/// Unchecked because `deadline` belongs to the loop.
final class BlockedCall: @unchecked Sendable {
    private let exchange: Exchange
    private let isAnswered = Atomic(false)
    private let answer: @Sendable (_ isWoken: Bool) -> Void
    private var deadline: Deadline?

    /// - Parameter answer: called once, from any thread, unless the client goes away before.
    init(_ exchange: Exchange, _ answer: @escaping @Sendable (_ isWoken: Bool) -> Void) {
        self.exchange = exchange
        self.answer = answer
    }

    /// To be called once, on the loop.
    ///
    /// - Returns: false when there is nothing to wait for: `answer` is not called then.
    func wait(
        for topic: CatalogueTopic, beyond index: UInt64, in catalogue: ServiceCatalogue, atMost duration: Duration, on loop: EventLoop
    ) -> Bool {
        let number = catalogue.wait(for: topic, beyond: index) { [self] in
            end(isWoken: true)
            // Else the deadline would hold on to the request until it is due.
            loop.execute { [self] in deadline?.cancel() }
        }
        guard let number else { return false }
        exchange.onGone { [self] in
            if isAnswered.exchange(true, ordering: .relaxed) { return }
            catalogue.forget(number, of: topic)
            loop.execute { [self] in deadline?.cancel() }
        }
        // Clients that began together do not come back together.
        let extra = Duration.nanoseconds(Int64.random(in: 0...duration.nanoseconds / 16))
        deadline = loop.schedule(after: duration + extra) { [self] in
            catalogue.forget(number, of: topic)
            end(isWoken: false)
        }
        return true
    }

    private func end(isWoken: Bool) {
        if !isAnswered.exchange(true, ordering: .relaxed) { answer(isWoken) }
    }
}
