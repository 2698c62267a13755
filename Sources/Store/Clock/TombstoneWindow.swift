import PatinaCore

/// What holds for changes and deletions that are far apart in time, once tombstones are removed after `retention`.
///
/// Half of the retention is the *reach*: how late a change may arrive, and how long a node may not hear of a deletion. All nodes have to be
/// configured alike. `docs/internals/tombstones.md` has the argument.
struct TombstoneWindow {
    /// Nanoseconds.
    let retention: Int64
    /// The time now, in nanoseconds since 1970.
    let wall: Int64
    /// When the version that is being merged was written, in nanoseconds since 1970.
    let written: Int64

    var reach: Int64 { retention / 2 }

    /// `wall` and `written`, which are the same for all tables.
    struct Times {
        var wall: Int64
        var written: Int64 = 0
    }

    init(retention: Duration, at times: Times) {
        let (seconds, attoseconds) = retention.components
        let nanoseconds = seconds.multipliedReportingOverflow(by: 1_000_000_000)
        self.retention = nanoseconds.overflow ? .max / 4 : min(.max / 4, nanoseconds.partialValue + attoseconds / 1_000_000_000)
        (wall, written) = (times.wall, times.written)
    }

    /// What becomes of an incoming row.
    enum Verdict: Equatable {
        case merge
        /// As if the tombstone that is here were not.
        case mergeWithoutTombstone
        /// The deletion is older than the row by more than the reach.
        case ignore
        case refuse(String)
    }

    /// Decides about a row whose causal length alone would make it lose against a tombstone, or that might have lost against one that is
    /// not here any more, or that deletes a row. Everything else merges as always.
    ///
    /// - Parameter local: the clock of the row here; `exists` when it is live, `causalLength` 0 when nothing is known of it.
    func verdict(_ row: RowChange, of table: Table, local: RowClock, _ connection: Connection) throws(StoreError) -> Verdict {
        if row.causalLength & 1 == 0 {
            guard local.exists else { return try verdict(ofDeletion: row, beside: local, connection) }
            guard row.causalLength > local.causalLength, written < wall - reach else { return .merge }
            guard let oldest = try oldestWrite(local, connection), written < oldest - reach else { return .merge }
            return .ignore
        }
        if local.exists { return .merge }
        var collected = try readCollected(connection, table)
        var verdict = Verdict.merge
        // A life that the tombstone says nothing of: its end may have been forgotten before the row was inserted anew.
        let isAnotherLife = row.causalLength > local.causalLength
        if !isAnotherLife {
            guard let sentinel = local.sentinel, let deleted = try time(sentinel.site, sentinel.version, connection),
                written > deleted + reach
            else { return .merge }
            collected.length = max(collected.length, local.causalLength)
            verdict = .mergeWithoutTombstone
        }
        guard row.causalLength < collected.length else { return verdict }
        // Corrosion's rules are for keys that are used once: an insertion after all that was forgotten is of a new row, however late.
        if table.retention?.isByRule == true, row.sentinel != nil, written > collected.newest { return verdict }
        // What was forgotten under a shorter retention is younger than this one allows, and must not make all that is new seem late.
        if isAnotherLife, written <= collected.newest + reach, written < wall - reach || written <= collected.newest {
            return .refuse(
                "table \(table.name): a change that is more than half of the tombstone retention late, of a row that is not here and "
                    + "may have been deleted meanwhile; restore the node that made it from a backup of another one")
        }
        guard isWhole(row) else {
            return .refuse(
                "table \(table.name): a change of a row that is not here; it may have been deleted while the node that made the change "
                    + "was away for longer than half of the tombstone retention: then restore that node from a backup of another one")
        }
        return verdict
    }

    /// Of two deletions the tombstone has to be that of the later one: an insertion between them is older than it, and would otherwise
    /// bring the row back. Lengths say which one that is only where no deletion was forgotten between the two.
    private func verdict(ofDeletion row: RowChange, beside local: RowClock, _ connection: Connection) throws(StoreError) -> Verdict {
        guard local.causalLength > 0, let sentinel = local.sentinel,
            let deleted = try time(sentinel.site, sentinel.version, connection)
        else { return .merge }
        let distance = row.causalLength == local.causalLength ? 0 : reach
        if written > deleted + distance { return .mergeWithoutTombstone }
        return written < deleted - distance ? .ignore : .merge
    }

    /// An insertion, rather than a change of a row that somebody else inserted.
    private func isWhole(_ row: RowChange) -> Bool {
        if row.causalLength > 1 { return row.sentinel != nil }
        return row.sentinel != nil || row.cells.allSatisfy { $0.columnVersion == 1 }
    }

    private func oldestWrite(_ clock: RowClock, _ connection: Connection) throws(StoreError) -> Int64? {
        var oldest: Int64?
        if let sentinel = clock.sentinel, !sentinel.isDerived, let at = try time(sentinel.site, sentinel.version, connection) {
            oldest = at
        }
        for cell in clock.cells {
            if let at = try time(cell.site, cell.version, connection) { oldest = min(oldest ?? at, at) }
        }
        return oldest
    }

    private func time(_ site: Int, _ version: UInt64, _ connection: Connection) throws(StoreError) -> Int64? {
        let statement = try connection.statement("SELECT timestamp FROM __patina_versions WHERE id = ?1")
        try statement.bind(1, Bookkeeping.versionID(site, version))
        guard try statement.step() else { return nil }
        defer { statement.reset() }
        return HybridTimestamp(ntp64: statement.unsigned(0)).unixNanoseconds
    }

    // MARK: What was collected

    private func readCollected(_ connection: Connection, _ table: Table) throws(StoreError) -> CollectedTombstones {
        if let known = table.collected { return known }
        let found = try CollectedTombstones(of: table, connection)
        table.collected = found
        return found
    }

    func noteCollected(_ connection: Connection, _ table: Table, length: UInt64, newest: Int64) throws(StoreError) {
        var collected = try readCollected(connection, table)
        if length <= collected.length, newest <= collected.newest { return }
        collected.length = max(collected.length, length)
        collected.newest = max(collected.newest, newest)
        try Bookkeeping.writeMeta(connection, CollectedTombstones.key(table, "length"), Int64(bitPattern: collected.length))
        try Bookkeeping.writeMeta(connection, CollectedTombstones.key(table, "newest"), collected.newest)
        table.collected = collected
    }
}

extension TableRetention {
    /// Nil for a key whose deletions are never forgotten: it merges as always.
    func window(of key: [Value], at times: TombstoneWindow.Times) throws(StoreError) -> TombstoneWindow? {
        if let filter, try !filter.mayMatch(key) { return nil }
        return TombstoneWindow(retention: duration, at: times)
    }
}
