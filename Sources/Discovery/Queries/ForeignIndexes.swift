import PatinaCore
import Synchronization

/// Decides how long a query may block if its index is above that of its topic. Such an index comes from another agent or from before a
/// restart, and says nothing about what the client has seen.
///
/// The query is therefore answered at once. But a client that alternates between idle agents would then never block, so an index that
/// comes again waits briefly. Every cycle over several agents has a step from a higher index to a lower one, so this slows all of them.
final class ForeignIndexes: Sendable {
    static let pause = Duration.seconds(1)
    /// The maximum number of remembered queries. Further ones count as repeated.
    static let limit = 4_096
    /// How long they are remembered at most.
    static let lifetime = Duration.seconds(60)

    private let seen = Mutex<(hashes: Set<Int>, since: Instant)>(([], .zero))

    /// Returns nil if the query must not block.
    func delay(for index: UInt64, of topic: some Hashable, now: Instant) -> Duration? {
        var hasher = Hasher()
        hasher.combine(index)
        hasher.combine(topic)
        let hash = hasher.finalize()
        return seen.withLock { seen in
            if now - seen.since >= Self.lifetime { seen = ([], now) }
            return seen.hashes.count < Self.limit && seen.hashes.insert(hash).inserted ? nil : Self.pause
        }
    }
}
