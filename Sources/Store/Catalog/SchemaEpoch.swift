import Synchronization

/// Counts the changes of a store's schema, for its readers: what they compiled before the last one describes tables as they were.
final class SchemaEpoch: Sendable {
    private let count = Atomic<Int>(0)

    var current: Int { count.load(ordering: .acquiring) }

    /// To be called after the commit.
    func advance() { count.add(1, ordering: .releasing) }
}
