import PatinaProtocol

extension Store {
    /// Looks at some tombstones and removes those whose deletions are older than the retention.
    func collectTombstones() throws(StoreError) -> Bool {
        // Versions that wait for a schema have arrived, and are not merged: they may have to lose against any of the tombstones.
        guard waiting.versions == 0, !upkeepState.hasRefused else { return false }
        guard let window = tombstoneWindow(written: .zero) else { return false }
        let now = options.wallClock()
        var budget = Self.maintenanceRows
        // In the order of their ids; a table that is gone meanwhile is simply not met.
        let tables = catalog.tables.sorted { $0.id < $1.id }
        for table in tables {
            let cursor = maintenance.tombstone ?? (Int64.min, [])
            guard table.id >= cursor.table, table.mayHaveTombstones else { continue }
            let after = table.id == cursor.table ? cursor.key : []
            let seen = try collect(window, table, after: after, limit: budget, now: now)
            budget -= seen.count
            guard budget > 0 else {
                maintenance.tombstone = (table.id, seen.last)
                return true
            }
        }
        maintenance.tombstone = nil
        return false
    }

    private func collect(
        _ window: TombstoneWindow, _ table: Table, after key: [UInt8], limit: Int, now: Int64
    ) throws(StoreError) -> (count: Int, last: [UInt8]) {
        let statement = try connection.prepareUncached(
            """
            SELECT t.key, t.length, v.timestamp, t.site, t.version FROM \(quoted(table.tombstoneTable)) AS t
            LEFT JOIN __patina_versions AS v ON v.id = (t.site << \(Bookkeeping.versionBits)) | t.version
            WHERE t.key > ?1 ORDER BY t.key LIMIT ?2
            """)
        try statement.bind(1, blob: key)
        try statement.bind(2, limit)
        var (count, last) = (0, key)
        var old: [[UInt8]] = []
        var (length, newest): (UInt64, Int64) = (0, 0)
        while try statement.step() {
            count += 1
            last = statement.blob(0)
            guard !statement.isNull(2) else { continue }
            let timestamp = HybridTimestamp(ntp64: statement.unsigned(2))
            guard timestamp.unixNanoseconds < now - window.retention else { continue }
            // What is not folded yet may know better.
            let current = try clocks.readTombstone(table, last, 0..<last.count)?.sentinel
            guard let current, current.site == Int(statement.integer(3)), current.version == statement.unsigned(4) else { continue }
            old.append(last)
            length = max(length, statement.unsigned(1))
            newest = max(newest, timestamp.unixNanoseconds)
        }
        guard !old.isEmpty else { return (count, last) }
        try write { () throws(StoreError) in
            context.setCapturing(false)
            for key in old { try clocks.deleteTombstone(table, key, 0..<key.count) }
            try window.noteCollected(connection, table, length: length, newest: newest)
            context.setCapturing(true)
        }
        return (count, last)
    }

    /// Nil when tombstones are kept for ever.
    func tombstoneWindow(written: HybridTimestamp) -> TombstoneWindow? {
        guard let retention = options.tombstoneRetention else { return nil }
        return TombstoneWindow(retention: retention, wall: options.wallClock(), written: written.unixNanoseconds)
    }
}

extension StoreOptions {
    /// Where deletions are forgotten, an insertion leaves a sentinel. Otherwise nothing is left of it once all columns were written anew,
    /// and who was away meanwhile, be it for seconds, gets changes of a row that is not there, and cannot tell them from those of a row
    /// that was deleted.
    var marksInsertions: Bool { tombstoneRetention != nil }
}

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
