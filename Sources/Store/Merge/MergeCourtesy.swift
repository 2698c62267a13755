import PatinaCore

/// Lets a long merge give way to those who wait to write.
///
/// SQLite has one writer, and nobody may see half of a merge. So one that gives way is taken back, and begins anew behind those who waited.
/// It goes on for four times as long each time before it does so again, so that it ends also under a steady stream of writes.
public struct MergeCourtesy {
    /// Bytes of chunks that are merged before others are thought of: a few tens of milliseconds. Taking back less would not be worth it.
    static let patience = 256 << 10

    /// Asked between two chunks, on the store's thread; nil: nobody waits.
    public var isAwaited: (() -> Bool)?
    /// The last operation was taken back, and is to be performed again.
    public private(set) var hasGivenWay = false
    private var merged = 0
    private var patience = Self.patience

    mutating func begin() { (merged, hasGivenWay) = (0, false) }

    /// The merge is committed, or failed for good.
    mutating func end() { patience = Self.patience }

    /// So many bytes more were merged. Throws `StoreError.interrupted` when somebody else's turn has come.
    mutating func pass(_ bytes: Int) throws(StoreError) {
        merged += bytes
        guard merged >= patience, let isAwaited, isAwaited() else { return }
        hasGivenWay = true
        patience *= 4
        throw .interrupted
    }
}
