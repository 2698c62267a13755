import PatinaCore
import PatinaHost
import Synchronization

/// Data in memory whose parts have indexes, so that a client can wait for a part to change.
package protocol BlockingQuerySource: Sendable {
    associatedtype Topic: Hashable, Sendable

    func index(of topic: Topic) -> UInt64
    /// Calls `wake` once when the topic changes. Returns a handle for `forget`, or nil if the topic's index already exceeds `index`.
    func wait(for topic: Topic, beyond index: UInt64, _ wake: @escaping @Sendable () -> Void) -> UInt64?
    @discardableResult func forget(_ number: UInt64, of topic: Topic) -> Bool
}

extension ServiceCatalogue: BlockingQuerySource {}

/// Decides how long a query may block if its index is above that of its topic. Such an index comes from another agent or from before a
/// restart, and says nothing about what the client has seen.
///
/// The query is therefore answered at once. But a client that alternates between idle agents would then never block, so an index that
/// comes again waits briefly. Every cycle over several agents has a step from a higher index to a lower one, so this slows all of them.
package final class ForeignIndexes: Sendable {
    static let pause = Duration.seconds(1)
    /// The maximum number of remembered queries. Further ones count as repeated.
    static let limit = 4_096
    /// How long they are remembered at most.
    static let lifetime = Duration.seconds(60)

    private let seen = Mutex<(hashes: Set<Int>, since: Instant)>(([], .zero))
    private let isTrusting: Bool

    package init(mutant: HostMutant? = nil) { isTrusting = mutant == .foreignIndexTrusted }

    /// Begins a blocking query, which calls `wake` when its topic changes.
    ///
    /// - Returns: the handle for `forget`, and the longest wait. Nil if the client may lack the topic's present state.
    package func wait<Source: BlockingQuerySource>(
        for topic: Source.Topic, beyond index: UInt64, in source: Source, atMost duration: Duration, now: Instant,
        _ wake: @escaping @Sendable () -> Void
    ) -> (number: UInt64, duration: Duration)? {
        let present = isTrusting ? index : source.index(of: topic)
        guard let delay = index > present ? delay(for: index, of: topic, now: now) : duration else { return nil }
        return source.wait(for: topic, beyond: min(index, present), wake).map { ($0, min(duration, delay)) }
    }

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
