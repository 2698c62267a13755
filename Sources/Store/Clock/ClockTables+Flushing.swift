import CSQLite
import PatinaCore

/// Flushes the in-memory `ClockOverlay` to the clock tables.
extension ClockTables {
    /// Flushes the whole overlay to the clock tables, in page order, inside the open transaction. That costs about one table write per
    /// changed row, however often the row changed.
    func flushOverlay() throws(StoreError) {
        guard overlay.last > overlay.flushed else { return }
        try flush(overlay.sortedPositions()[...])
        try finishFlush(through: overlay.last)
        overlay.restart(at: overlay.last)
    }

    /// Flushes up to `limit` clocks, inside the open transaction. Until a pass ends, the versions and the overlay stay unchanged and take
    /// precedence over the tables, which may be ahead of `flushed`. Later local changes wait for the next pass.
    ///
    /// - Returns: false when a pass has ended.
    func flushStep(_ limit: Int) throws(StoreError) -> Bool {
        guard overlay.last > overlay.flushed else { return false }
        overlay.noteStep()
        var pass = overlay.pass ?? FlushPass(positions: overlay.sortedPositions(), end: overlay.last)
        let next = min(pass.positions.count, pass.done + max(1, limit))
        try flush(pass.positions[pass.done..<next])
        pass.done = next
        overlay.pass = pass
        guard next == pass.positions.count else { return true }
        try finishFlush(through: pass.end)
        overlay.retire(through: pass.end)
        return false
    }

    private func flush(_ positions: ArraySlice<Int>) throws(StoreError) {
        var (last, newest): (Table?, Int64) = (nil, .min)
        var batch = ClockBatch(self)
        for position in positions {
            let entry = overlay.entries[position]
            // The clocks of a dropped table are gone too.
            guard let table = last?.id == entry.table ? last : catalog.table(withID: entry.table) ?? catalog.renamed[entry.table]
            else { continue }
            if table !== last { (last, newest) = (table, try newestClock(table)) }
            switch entry.kind {
            case .rowidClock, .keyClock: try flushClock(entry, table, newest: newest, &batch)
            case .tombstone: try flushTombstone(entry, table)
            }
        }
        try batch.finish()
    }

    private func finishFlush(through id: Int64) throws(StoreError) {
        for large in overlay.largeLogs where large <= id {
            let trim = try connection.statement("UPDATE __patina_versions SET clocks = NULL WHERE id = ?1")
            try trim.bind(1, large)
            try trim.run()
        }
        try Bookkeeping.writeMeta(connection, "folded", id)
    }

    /// - Parameter newest: the highest rowid that the table has a clock of. Rows beyond it are new.
    private func flushClock(_ entry: ClockOverlay.Entry, _ table: Table, newest: Int64, _ batch: inout ClockBatch) throws(StoreError) {
        try overlay.bytes.withBytes { (all) throws(StoreError) in
            let key = UnsafeRawBufferPointer(rebasing: all[entry.key])
            if !entry.record.isEmpty {
                let record = UnsafeRawBufferPointer(rebasing: all[entry.record])
                let isNew = entry.kind == .rowidClock && entry.rowid > newest
                return try batch.put(table, rowid: entry.rowid, key: key, record: record, isNew: isNew)
            }
            let statement = try table.statements(.deleteClock)
            if entry.kind == .rowidClock { try statement.bind(1, entry.rowid) } else { try statement.bindBorrowed(1, blob: key) }
            try statement.run()
        }
    }

    /// The highest rowid that a table has a clock of.
    private func newestClock(_ table: Table) throws(StoreError) -> Int64 {
        guard table.keying != .packedKey else { return 0 }
        let statement = try table.statements(.newestClock)
        defer { statement.reset() }
        return try statement.step() ? statement.integer(0) : .min
    }

    private func flushTombstone(_ entry: ClockOverlay.Entry, _ table: Table) throws(StoreError) {
        if !entry.record.isEmpty {
            let tombstone = try decodeTombstone(overlay.bytes[entry.record], table)
            guard let sentinel = tombstone.sentinel else { preconditionFailure("a tombstone has a sentinel") }
            return try put(table, tombstone: overlay.bytes, entry.key, causalLength: tombstone.causalLength, sentinel)
        }
        let statement = try table.statements(.deleteTombstone)
        try overlay.bytes.withBytes { (all) throws(StoreError) in
            try statement.bindBorrowed(1, blob: UnsafeRawBufferPointer(rebasing: all[entry.key]))
            try statement.run()
        }
    }

    /// Updates the overlay from the versions that the connection sees.
    ///
    /// - Parameter fromStart: rebuilds it completely, because it may contain a transaction that was rolled back.
    func refresh(fromStart: Bool) throws(StoreError) {
        guard let flushed = try Bookkeeping.readMeta(connection, "folded") else {
            throw .corrupt(message: "\(connection.name): the row 'folded' of __patina_meta is missing")
        }
        if fromStart || flushed != overlay.flushed { overlay.restart(at: flushed) }
        let site = Int(flushed >> Int64(Bookkeeping.versionBits))
        let statement = try connection.statement("SELECT id, clocks FROM __patina_versions WHERE id > ?1 AND id <= ?2 ORDER BY id")
        try statement.bind(1, overlay.last)
        try statement.bind(2, Bookkeeping.versionID(site, Bookkeeping.lastVersion))
        defer { statement.reset() }
        while try statement.step() {
            let id = statement.integer(0)
            guard !statement.isNull(1) else {
                overlay.took(id, logBytes: nil)
                continue
            }
            do {
                try ClockLog.replay(statement.blob(1), of: id, into: overlay)
            } catch {
                throw .corrupt(
                    message: "\(connection.name): the clocks of version \(Bookkeeping.version(ofID: id)) are damaged: \(error.reason)")
            }
        }
        noteTombstones()
    }

    /// Sets `mayHaveTombstones` for deletions that are only in the overlay.
    func noteTombstones() {
        for entry in overlay.entries where entry.kind == .tombstone { catalog.table(withID: entry.table)?.mayHaveTombstones = true }
    }
}
