import PatinaIO
import Synchronization

/// Holds back the answer to a write until it has committed, and until the mirror has it or has taken too long.
///
/// `Sendable` is unchecked because `deadline` is confined to the event loop.
final class PendingKeyWrite: @unchecked Sendable {
    enum Outcome: Equatable {
        case failed(KeyValueError)
        case committed(isMirrored: Bool)
    }

    private let loop: EventLoop
    private let timeout: Duration
    private let answer: @Sendable (Outcome) -> Void
    private let isCommitted = Atomic(false)
    private let isAnswered = Atomic(false)
    private var deadline: Deadline?

    /// Call it on `loop`. The timer starts here, because starting it at the commit would have to wake the loop.
    ///
    /// - Parameter answer: called once, on any thread.
    init(on loop: EventLoop, timeout: Duration, answer: @escaping @Sendable (Outcome) -> Void) {
        (self.loop, self.timeout, self.answer) = (loop, timeout, answer)
        startTimer()
    }

    func noteCommit() { isCommitted.store(true, ordering: .releasing) }

    func finish(_ outcome: Outcome) {
        guard !isAnswered.exchange(true, ordering: .relaxed) else { return }
        answer(outcome)
        loop.leave { [self] in deadline?.cancel() }
    }

    private func startTimer() {
        deadline = loop.schedule(after: timeout) { [self] in
            if isCommitted.load(ordering: .acquiring) { finish(.committed(isMirrored: false)) } else { startTimer() }
        }
    }
}
