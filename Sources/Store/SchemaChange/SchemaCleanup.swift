import CSQLite
import PatinaCore

/// Works through the jobs in `__patina_cleanup`, one short transaction at a time: it empties dropped tables, removes dropped columns from
/// clock records, and looks for the rows that tombstones with a `HashedKey` refer to.
struct SchemaCleanup {
    let replica: ReplicaState

    private var connection: Connection { replica.connection }
    private var catalog: Catalog { replica.catalog }
    private var clocks: ClockTables { replica.clocks }

    /// The rows that are deleted, or the clock records that are examined, in one step.
    private static let cleanedRows = 500
    /// The same for the staging table of an abandoned snapshot. It has no indexes, and its space is needed soon.
    private static let cleanedStagedRows = 16_384
    /// The same for the tables of a rebuild. They have no indexes, unless the rebuild was abandoned.
    private static let cleanedRebuildRows = 8_192
    /// The rows that one statement deletes, and the number of freed pages that ends a step. A single row may occupy hundreds of pages, so
    /// the portions of a step start small, and double while their rows are short.
    private static let portionRows = 4...256
    private static let freedPages: Int64 = 1_024

    /// Does one step of the oldest job.
    ///
    /// - Parameter stagedPrefix: the name prefix of the staging tables of a snapshot that is still arriving.
    func step(keeping stagedPrefix: String?, _ owner: some TransactionOwner) throws(StoreError) {
        let jobs = try connection.statement(
            "SELECT id, kind, name, cursor FROM __patina_cleanup WHERE instr(name, ?1) IS NOT 1 ORDER BY id LIMIT 1")
        // Staging tables are kept while their snapshot is still arriving.
        try jobs.bind(1, stagedPrefix.map { Value.text($0) } ?? .null)
        guard try jobs.step() else {
            replica.schemaWork.mayHaveCleanup = false
            return
        }
        let (id, kind, name) = (jobs.integer(0), CleanupKind(rawValue: Int(jobs.integer(1))), jobs.text(2))
        let cursor = jobs.isNull(3) ? nil : jobs.value(3)
        jobs.reset()
        try owner.write(changesMemory: true) { () throws(StoreError) in
            replica.context.stopCapturing()
            defer { replica.context.setCapturing(true) }
            let isDone =
                switch kind {
                case .emptyTable: try emptyTable(name)
                case .sweepClocks: try sweepClocks(name, job: id, after: cursor)
                case .findDeletedRows: try advance(id, to: try findDeletedRows(in: name, after: cursor, limit: Self.cleanedRows))
                case nil: true
                }
            if isDone { try connection.execute("DELETE FROM __patina_cleanup WHERE id = \(id)") }
        }
    }

    /// Deletes some rows of a discarded table, and drops it once it is empty. Returns true when it is gone.
    private func emptyTable(_ name: String) throws(StoreError) -> Bool {
        guard let shape = try connection.shape(of: name) else { return true }
        let (table, rowid) = (quoted(name), shape.rowidName ?? "rowid")
        let key = shape.keyColumns.map { quoted($0.name) }.joined(separator: ", ")
        let condition =
            shape.isWithoutRowid
            ? "(\(key)) IN (SELECT \(key) FROM \(table) LIMIT ?1)"
            : "\(rowid) <= (SELECT max(\(rowid)) FROM (SELECT \(rowid) AS \(rowid) FROM \(table) ORDER BY 1 LIMIT ?1))"
        let deletion = try connection.prepareUncached("DELETE FROM \(table) WHERE \(condition)")
        var (free, portion) = (try connection.integer("PRAGMA freelist_count"), Self.portionRows.lowerBound)
        let enough = free + Self.freedPages
        var rows = name.hasPrefix(Table.stagedPrefix) ? Self.cleanedStagedRows : Self.cleanedRows
        if name.hasPrefix(Table.rebuildPrefix) { rows = Self.cleanedRebuildRows }
        while rows > 0, free < enough {
            portion = min(portion, rows)
            try deletion.bind(1, Int64(portion))
            try deletion.run()
            guard sqlite3_changes64(connection.handle) == Int64(portion) else {
                try connection.execute("DROP TABLE \(table)")
                try replica.reloadCatalog(changed: [])
                return true
            }
            let before = free
            (rows, free) = (rows - portion, try connection.integer("PRAGMA freelist_count"))
            if free - before <= portion { portion = min(2 * portion, Self.portionRows.upperBound) }
        }
        return false
    }

    /// Removes the cells of dropped columns from the next clock records. Returns true after the last one.
    private func sweepClocks(_ name: String, job: Int64, after cursor: Value?) throws(StoreError) -> Bool {
        guard let table = catalog.table(named: name), table.recordNumbers != nil else { return true }
        let condition = cursor == nil ? "" : "WHERE key > ?1"
        let records = try connection.prepareUncached(
            "SELECT key, clock FROM \(quoted(table.clockTable)) \(condition) ORDER BY key LIMIT \(Self.cleanedRows)")
        if let cursor { try records.bind(1, cursor) }
        let update = try connection.prepareUncached("UPDATE \(quoted(table.clockTable)) SET clock = ?2 WHERE key = ?1")
        var rewritten: [(key: Value, record: [UInt8])] = []
        var last: Value?
        var count = 0
        var record: [UInt8] = []
        while try records.step() {
            count += 1
            let key = records.value(0)
            last = key
            let stored = records.blob(1)
            let decoded = try clocks.decode(stored[...], table)
            ClockRecord.encode(table.recorded(decoded.clock), hash: decoded.hash, into: &record)
            if record != stored { rewritten.append((key, record)) }
        }
        for (key, record) in rewritten {
            try update.bind(1, key)
            try update.bind(2, blob: record)
            try update.run()
        }
        return try advance(job, to: count == Self.cleanedRows ? last : nil)
    }

    /// Stores a job's position. Returns true when there is none, because the job is done.
    private func advance(_ job: Int64, to last: Value?) throws(StoreError) -> Bool {
        guard let last else { return true }
        let progress = try connection.prepareUncached("UPDATE __patina_cleanup SET cursor = ?2 WHERE id = ?1")
        try progress.bind(1, job)
        try progress.bind(2, last)
        try progress.run()
        return false
    }

    /// Examines the next rows of a table, and deletes those that match a tombstone with a `HashedKey`.
    ///
    /// - Returns: the key at which to resume; nil after the last row.
    private func findDeletedRows(in name: String, after cursor: Value?, limit: Int) throws(StoreError) -> Value? {
        guard let table = catalog.table(named: name) else { return nil }
        var start: [Value] = []
        if case .blob(let key)? = cursor { start = (try? KeyFit.values(key, in: table)) ?? [] }
        let audited = AuditedTable(table)
        let filter = start.isEmpty ? "" : "WHERE " + audited.bound(">")
        let rows = try connection.prepareUncached(
            "SELECT \(audited.order) FROM \(quoted(table.name)) \(filter) ORDER BY \(audited.order) LIMIT \(limit)")
        for (offset, value) in start.enumerated() { try rows.bind(Int32(offset + 1), value) }
        var keys: [[Value]] = []
        while try rows.step() { keys.append((0..<rows.columnCount).map { rows.value($0) }) }
        for key in keys { try deleteIfTombstoned(key, in: table) }
        return keys.count == limit ? keys.last.map { .blob(PackedKey.encode($0)) } : nil
    }

    /// Merges the deletion under the row's real key, and adds that key to its version's key list.
    private func deleteIfTombstoned(_ key: [Value], in table: Table) throws(StoreError) {
        let packed = PackedKey.encode(key)
        let standIn = HashedKey.make(hash: HashedKey.hash(of: packed))
        guard let tombstone = try clocks.readTombstone(table, standIn, 0..<standIn.count), let origin = tombstone.sentinel,
            let stored = try Bookkeeping.readVersion(
                connection, site: origin.site, origin.version, actor: replica.sites.actors[origin.site])
        else { return }
        let deletion = RowChange(
            table: 0, key: packed, causalLength: tombstone.causalLength,
            sentinel: RowChange.Sentinel(columnVersion: tombstone.causalLength, sequence: origin.sequence), cells: [])
        var merger = RowMerger(catalog: catalog, clocks: clocks, site: origin.site, version: origin.version)
        if replica.options.forgetsDeletions {
            merger.times = TombstoneWindow.Times(wall: replica.options.wallClock(), written: stored.timestamp.unixNanoseconds)
        }
        try merger.mergeRow(deletion, table, key, nil)
        replica.tally?.isIncomplete = true
        try clocks.deleteTombstone(table, standIn, 0..<standIn.count)
        guard !merger.keys.isEmpty else { return }
        try KeyPages.add(merger.keys.finish(), to: stored, deletion, connection)
        replica.context.recorder?.endVersion(stored.actor, stored.version)
    }
}
