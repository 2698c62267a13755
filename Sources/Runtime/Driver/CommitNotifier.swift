import PatinaIO
import PatinaProtocol
import Synchronization

/// Wakes the node's event loop after local transactions commit, once per group commit. A node without peers has nothing to broadcast, so it
/// handles its commits in batches a few milliseconds later.
///
/// `Sendable` is unchecked because `nextCheck` is confined to the loop.
final class CommitNotifier: @unchecked Sendable {
    /// How long a node without peers lets commits wait. Any other work for its loop causes them to be handled first.
    private static let batchDelay = Duration.milliseconds(4)
    /// How often a node with peers checks whether it still has any.
    private static let checkInterval = Duration.seconds(1)

    private let loop: EventLoop
    private let isBatching = Atomic(false)
    private var nextCheck = Instant.zero

    init(_ loop: EventLoop) { self.loop = loop }

    /// Called on the writer's thread before it responds to a commit's transactions.
    func ring() { if !isBatching.load(ordering: .sequentiallyConsistent) { loop.wakeForWork() } }

    /// Called on the loop for each transaction.
    func heard(isAlone: @autoclosure () -> Bool) {
        guard !isBatching.load(ordering: .relaxed), Instant.coarseNow >= nextCheck else { return }
        guard isAlone() else {
            nextCheck = .coarseNow + Self.checkInterval
            return
        }
        isBatching.store(true, ordering: .sequentiallyConsistent)
        // The loop checks for pending work after every timer.
        loop.schedule(after: Self.batchDelay) { [self] in isBatching.store(false, ordering: .sequentiallyConsistent) }
    }
}
