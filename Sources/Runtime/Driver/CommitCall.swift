import PatinaIO
import PatinaProtocol
import Synchronization

/// Wakes the node's loop for local transactions that were left for it: once for a commit, however many share it. A node that knows no
/// other has nobody to tell of them, and takes them in a few milliseconds later, many at a time.
///
/// Unchecked because `nextLook` belongs to the loop.
final class CommitCall: @unchecked Sendable {
    /// How long a node without peers lets commits wait. Whatever else is handed to its loop has them handled first.
    private static let doze = Duration.milliseconds(4)
    /// Between two looks of a node with peers whether it still has some.
    private static let lookInterval = Duration.seconds(1)

    private let loop: EventLoop
    private let isDozing = Atomic(false)
    private var nextLook = Instant.zero

    init(_ loop: EventLoop) { self.loop = loop }

    /// On the writer's thread, after the answers of a commit.
    func ring() { if !isDozing.load(ordering: .sequentiallyConsistent) { loop.wakeForWork() } }

    /// On the loop, for each transaction.
    func heard(isAlone: @autoclosure () -> Bool) {
        guard !isDozing.load(ordering: .relaxed), Instant.coarseNow >= nextLook else { return }
        guard isAlone() else {
            nextLook = .coarseNow + Self.lookInterval
            return
        }
        isDozing.store(true, ordering: .sequentiallyConsistent)
        // The loop looks for work after every deadline.
        loop.schedule(after: Self.doze) { [self] in isDozing.store(false, ordering: .sequentiallyConsistent) }
    }
}
