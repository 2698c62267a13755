import PatinaCore

/// A summary of the tombstones of one table that have been garbage-collected. Merges use it to recognise changes that come too late.
struct CollectedTombstones {
    /// The greatest causal length among them; 0 when none was collected.
    var length: UInt64 = 0
    /// When the newest of the deletions happened, in nanoseconds since 1970.
    var newest: Int64 = 0

    init(of table: Table, _ connection: Connection) throws(StoreError) {
        if let stored = try Bookkeeping.readMeta(connection, Self.key(table, "length")) { length = UInt64(bitPattern: stored) }
        if let stored = try Bookkeeping.readMeta(connection, Self.key(table, "newest")) { newest = stored }
    }

    static func key(_ table: Table, _ what: String) -> String { "collected-\(what)-\(table.id)" }
}
