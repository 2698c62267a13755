import PatinaCore

/// Lets a long merge yield to local transactions that are waiting.
///
/// SQLite has one writer, and readers must not see half of a merge. A merge that yields is therefore rolled back and queued again. Its
/// budget quadruples each time, so it finishes even under a steady stream of writes.
public struct MergeCourtesy {
    /// The bytes of chunks that a merge may process before it yields, which takes a few tens of milliseconds. Rolling back less would not
    /// pay.
    static let budget = 256 << 10

    /// Whether a transaction is waiting. It is called between two chunks, on the store's thread. Nil disables yielding.
    public var isAwaited: (() -> Bool)?
    /// The last operation yielded and must be performed again.
    public private(set) var hasGivenWay = false
    private var merged = 0
    private var budget = Self.budget

    mutating func begin() { (merged, hasGivenWay) = (0, false) }

    /// Resets the budget after the merge has committed or failed.
    mutating func end() { budget = Self.budget }

    /// Counts merged bytes. Throws `StoreError.interrupted` when the merge should yield.
    mutating func pass(_ bytes: Int) throws(StoreError) {
        merged += bytes
        guard merged >= budget, let isAwaited, isAwaited() else { return }
        hasGivenWay = true
        budget *= 4
        throw .interrupted
    }
}
