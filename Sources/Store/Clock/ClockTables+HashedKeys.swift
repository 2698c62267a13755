import PatinaCore

/// Looks up tombstones that were imported from cr-sqlite with only a hash of their key (`HashedKey`).
extension ClockTables {
    /// The last deletion of a missing row, whether it is stored under the key or under a `HashedKey`.
    @inline(__always)
    func readDeletion(_ table: Table, _ bytes: [UInt8], _ key: Range<Int>, hash: UInt64? = nil) throws(StoreError) -> RowClock? {
        guard catalog.mayHaveHashedKeys else { return try readTombstone(table, bytes, key, hash: hash) }
        return try readEitherTombstone(table, Array(bytes[key]))
    }

    /// Like `readDeletion`, for a connection whose catalog does not learn of merged hashed keys.
    func readEitherTombstone(_ table: Table, _ key: [UInt8]) throws(StoreError) -> RowClock? {
        let standIn = HashedKey.make(hash: HashedKey.hash(of: key))
        let (own, hashed) = (try readTombstone(table, key, 0..<key.count), try readTombstone(table, standIn, 0..<standIn.count))
        return (hashed?.causalLength ?? 0) > (own?.causalLength ?? 0) ? hashed : own
    }

    /// Schedules a search for the row of a received tombstone with a hashed key. One search serves all tombstones that arrive before it
    /// starts, so a table has at most two.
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
