import Synchronization

/// Counts a store's schema changes, so that its readers know when their compiled statements are out of date.
final class SchemaEpoch: Sendable {
    private let count = Atomic<Int>(0)

    var current: Int { count.load(ordering: .acquiring) }

    /// Records a schema change. Call this after the commit.
    func advance() { count.add(1, ordering: .releasing) }
}
