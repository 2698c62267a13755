import PatinaCore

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
