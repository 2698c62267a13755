import PatinaCore

/// Records in `__patina_meta` whether the database has ever caught up with a cluster.
///
/// A database without a mark was written by a release up to 0.2.0, or imported from Corrosion.
package enum SyncMark: Hashable, Sendable {
    case never
    /// The database was restored from a backup, and has not caught up since.
    case restored
    /// The number is the one that peers must share: the cluster ID combined with the member ID.
    case cluster(UInt16)

    private static let key = "synced"

    static func read(_ connection: Connection) throws(StoreError) -> SyncMark? {
        try Bookkeeping.readMeta(connection, key).map { $0 == -2 ? .restored : UInt16(exactly: $0).map(SyncMark.cluster) ?? .never }
    }

    func write(_ connection: Connection) throws(StoreError) {
        let number: Int64 =
            switch self {
            case .never: -1
            case .restored: -2
            case .cluster(let cluster): Int64(cluster)
            }
        try Bookkeeping.writeMeta(connection, Self.key, number)
    }

    /// Marks a new or restored database, in the transaction that opens it and before a backup is given its identity.
    static func open(_ connection: Connection, isNew: Bool) throws(StoreError) {
        if isNew { return try never.write(connection) }
        // An import after a crash counts as restored too, but has never been opened.
        let isRestored = try Bookkeeping.readMeta(connection, Bookkeeping.restoredKey) ?? 0 != 0
        let wasOpened = try Bookkeeping.readMeta(connection, "generation") ?? 0 > 0
        let isBackup = try Bookkeeping.readMeta(connection, Bookkeeping.copyKey) != nil
        if isBackup || (isRestored && wasOpened) { try restored.write(connection) }
    }
}
