import PatinaCore

/// What is known of the tombstones of a table that were removed.
struct CollectedTombstones {
    /// The greatest causal length among them; 0: none was removed.
    var length: UInt64 = 0
    /// When the newest of the deletions happened, in nanoseconds since 1970.
    var newest: Int64 = 0

    init(of table: Table, _ connection: Connection) throws(StoreError) {
        if let stored = try Bookkeeping.readMeta(connection, Self.key(table, "length")) { length = UInt64(bitPattern: stored) }
        if let stored = try Bookkeeping.readMeta(connection, Self.key(table, "newest")) { newest = stored }
    }

    static func key(_ table: Table, _ what: String) -> String { "collected-\(what)-\(table.id)" }
}
