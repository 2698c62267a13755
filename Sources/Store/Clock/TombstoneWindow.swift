import PatinaCore

/// The merge rules for changes and deletions that are far apart in time, when tombstones are collected after `retention`.
///
/// Half of the retention is the *reach*: the longest allowed delay of a change or a deletion. All nodes need the same retention.
/// `Sources/Store/merge-rules.md` explains why the rules converge.
struct TombstoneWindow {
    /// The retention, in nanoseconds.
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

    /// What to do with an incoming row.
    enum Verdict: Equatable {
        case merge
        /// Merge it as if the local tombstone did not exist.
        case mergeWithoutTombstone
        /// The deletion is older than the row by more than the reach.
        case ignore
        case refuse(String)
    }

    /// Decides about an incoming deletion, or a row that would lose against a tombstone by its causal length, or one that might have lost
    /// against a collected tombstone. All other rows merge as usual.
    ///
    /// - Parameter local: the row's local clock. Its causal length is 0 when the row is unknown.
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
        // The tombstone does not cover this incarnation of the row, whose own tombstone may have been collected before a later insertion.
        let isAnotherIncarnation = row.causalLength > local.causalLength
        if !isAnotherIncarnation {
            guard let sentinel = local.sentinel, let deleted = try time(sentinel.site, sentinel.version, connection),
                written > deleted + reach
            else { return .merge }
            collected.length = max(collected.length, local.causalLength)
            verdict = .mergeWithoutTombstone
        }
        guard row.causalLength < collected.length else { return verdict }
        // Corrosion's rules assume that keys are used once, so an insertion newer than all collected tombstones is a new row, however late.
        if table.retention?.isByRule == true, row.sentinel != nil, written > collected.newest { return verdict }
        // Tombstones collected under a shorter retention are newer than this one allows, and must not make all new changes look late.
        if isAnotherIncarnation, written <= collected.newest + reach, written < wall - reach || written <= collected.newest {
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

    /// Of two deletions, the tombstone must be the later one, or an insertion between them would bring the row back. Causal lengths give
    /// that order only if no tombstone was collected in between.
    private func verdict(ofDeletion row: RowChange, beside local: RowClock, _ connection: Connection) throws(StoreError) -> Verdict {
        guard local.causalLength > 0, let sentinel = local.sentinel,
            let deleted = try time(sentinel.site, sentinel.version, connection)
        else { return .merge }
        let distance = row.causalLength == local.causalLength ? 0 : reach
        if written > deleted + distance { return .mergeWithoutTombstone }
        return written < deleted - distance ? .ignore : .merge
    }

    /// True for an insertion, as opposed to an update.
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
        try Bookkeeping.readTimestamp(connection, id: Bookkeeping.versionID(site, version))?.unixNanoseconds
    }

    // MARK: Collected tombstones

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
    /// Nil for a key whose tombstone is never collected, and which therefore merges as usual.
    func window(of key: [Value], at times: TombstoneWindow.Times) throws(StoreError) -> TombstoneWindow? {
        if let filter, try !filter.mayMatch(key) { return nil }
        return TombstoneWindow(retention: duration, at: times)
    }
}
