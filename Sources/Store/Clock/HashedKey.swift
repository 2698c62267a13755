import PatinaCore

/// What stands for the key of a deleted row of which cr-sqlite 0.18 has kept a hash alone: the packed key (NULL, hash), which no row has.
///
/// Its tombstone is stored, served and forgotten as any other. Each key that comes later is hashed and compared
/// (`ClockTables.readDeletion`), and a node that gets such a tombstone looks through the table for the row (`SchemaCleanup`).
enum HashedKey {
    static let hashBytes = 10
    /// The row of `__patina_meta` that is there once the database has had such a tombstone.
    static let metaKey = "hashed-keys"
    /// Two columns: NULL, and a blob with one byte for its length.
    private static let prefix: [UInt8] = [2, 5, 1 << 3 | 4, UInt8(hashBytes)]

    /// cr-sqlite's `hashed_pk` of a packed key.
    static func hash(of key: [UInt8]) -> [UInt8] {
        let digest = XXH3.hash128(key)
        return Array(withUnsafeBytes(of: (digest.high.bigEndian, digest.low.bigEndian)) { Array($0) }.prefix(hashBytes))
    }

    static func make(hash: [UInt8]) -> [UInt8] { prefix + hash }
    static func isOne(_ key: [UInt8]) -> Bool { key.count == prefix.count + hashBytes && key.starts(with: prefix) }
}

extension ClockTables {
    /// The last deletion of a row that is not there, be it known by its key or by a hash of it.
    @inline(__always)
    func readDeletion(_ table: Table, _ bytes: [UInt8], _ key: Range<Int>, hash: UInt64? = nil) throws(StoreError) -> RowClock? {
        guard catalog.mayHaveHashedKeys else { return try readTombstone(table, bytes, key, hash: hash) }
        return try readEitherTombstone(table, Array(bytes[key]))
    }

    /// As `readDeletion`, on a connection whose catalog is not told what merges bring.
    func readEitherTombstone(_ table: Table, _ key: [UInt8]) throws(StoreError) -> RowClock? {
        let standIn = HashedKey.make(hash: HashedKey.hash(of: key))
        let (own, hashed) = (try readTombstone(table, key, 0..<key.count), try readTombstone(table, standIn, 0..<standIn.count))
        return (hashed?.causalLength ?? 0) > (own?.causalLength ?? 0) ? hashed : own
    }

    /// A peer has brought a tombstone with a hashed key: its row may be here. One search serves all that come before it begins, so a table
    /// has two at most.
    func askForSearch(of table: Table) throws(StoreError) {
        try Bookkeeping.writeMeta(connection, HashedKey.metaKey, 1)
        let job = try connection.statement(
            """
            INSERT INTO __patina_cleanup (kind, name) SELECT ?1, ?2
            WHERE NOT EXISTS (SELECT 1 FROM __patina_cleanup WHERE kind = ?1 AND name = ?2 AND cursor IS NULL)
            """)
        try job.bind(1, CleanupKind.findDeletedRows.rawValue)
        try job.bind(2, text: table.name)
        try job.run()
        (catalog.mayHaveHashedKeys, catalog.isSearchDue) = (true, true)
    }
}
