import PatinaCore

/// What a store with a tombstone retention knows about the completeness of its history. Times are nanoseconds since 1970.
struct CatchUpRecord {
    /// The part that is kept in `__patina_meta`.
    struct Stored: Equatable {
        /// When this node last joined, returned from a long absence or merged late versions. Its peers may have forgotten deletions by
        /// then, and older versions may still be on their way.
        var catchUpAt: Int64
        /// When the node was last known to run.
        var runningAt: Int64
        /// The length of an absence that was too long and that no audit has cleared; 0 when there is none.
        var absence: Int64 = 0
    }

    static let catchUpKey = "catch-up-at"
    static let runningKey = "running-at"
    static let absenceKey = "absence"
    /// `runningAt` is written at least this often.
    static let heartbeat: Int64 = 60_000_000_000

    /// Nil before the first report of the node.
    var current: Stored?
    var written: Stored?
    /// The node has reported a full history since the store was opened, and since it last merged a late version.
    var isCaughtUp = false
}

extension Store {
    /// Takes the node's report on its progress. An engine that sets `StoreOptions.awaitsCatchUp` calls this at the start and every few
    /// seconds, in order with the node's store operations.
    ///
    /// - Parameters:
    ///   - hasFullHistory: `Node.hasFullHistory`.
    ///   - isAudited: the rows are known not to have suffered from an absence.
    package func noteProgress(hasFullHistory: Bool, isAudited: Bool) throws(StoreError) {
        guard let reach = options.shortestReach else { return }
        try checkUsable()
        let now = options.wallClock()
        var record = if let current = catchUp.current { current } else { try readCatchUpRecord(now: now, reach: reach) }
        // A clock that was set back must not extend the hold on tombstones.
        (record.catchUpAt, record.runningAt) = (min(record.catchUpAt, now), now)
        if isAudited { record.absence = 0 }
        catchUp.current = record
        if hasFullHistory { catchUp.isCaughtUp = true }
        if let written = catchUp.written, written.catchUpAt == record.catchUpAt, written.absence == record.absence,
            (0..<min(CatchUpRecord.heartbeat, reach / 16)).contains(now &- written.runningAt)
        {
            return
        }
        try save(record)
    }

    /// How long the node was not running, if that was more than half of a retention and no audit has cleared it.
    package var longAbsence: Duration? { catchUp.current.flatMap { $0.absence > 0 ? .nanoseconds($0.absence) : nil } }

    /// Whether tombstones with this retention have to stay because older versions may still arrive.
    ///
    /// The hold expires one retention after the last progress, so that a gap which no member can fill does not keep them for ever.
    func isCatchingUp(retention: Duration) -> Bool {
        guard let record = catchUp.current else { return true }
        return !catchUp.isCaughtUp && Duration.nanoseconds(options.wallClock() &- record.catchUpAt) < retention
    }

    /// Chunks were committed. One that is older than half of a retention shows that the node is catching up.
    func noteLateVersions(among chunks: [Chunk]) {
        guard let reach = options.shortestReach else { return }
        let horizon = options.wallClock() - reach
        if chunks.contains(where: { $0.timestamp.unixNanoseconds < horizon && ledger.contains($0.id) }) { beginCatchingUp() }
    }

    func beginCatchingUp() {
        catchUp.isCaughtUp = false
        catchUp.current?.catchUpAt = options.wallClock()
    }

    /// Records when the node stopped.
    func closeCatchUpRecord() throws(StoreError) {
        guard var record = catchUp.current else { return }
        record.runningAt = options.wallClock()
        try save(record)
    }

    private func readCatchUpRecord(now: Int64, reach: Int64) throws(StoreError) -> CatchUpRecord.Stored {
        guard let catchUpAt = try Bookkeeping.readMeta(connection, CatchUpRecord.catchUpKey),
            let runningAt = try Bookkeeping.readMeta(connection, CatchUpRecord.runningKey)
        else { return CatchUpRecord.Stored(catchUpAt: now, runningAt: now) }
        let absence = try Bookkeeping.readMeta(connection, CatchUpRecord.absenceKey) ?? 0
        guard now &- runningAt > reach else { return CatchUpRecord.Stored(catchUpAt: catchUpAt, runningAt: now, absence: absence) }
        return CatchUpRecord.Stored(catchUpAt: now, runningAt: now, absence: max(absence, now &- runningAt))
    }

    private func save(_ record: CatchUpRecord.Stored) throws(StoreError) {
        try write { () throws(StoreError) in
            context.setCapturing(false)
            try Bookkeeping.writeMeta(connection, CatchUpRecord.catchUpKey, record.catchUpAt)
            try Bookkeeping.writeMeta(connection, CatchUpRecord.runningKey, record.runningAt)
            try Bookkeeping.writeMeta(connection, CatchUpRecord.absenceKey, record.absence)
            context.setCapturing(true)
        }
        catchUp.written = record
    }
}

extension StoreOptions {
    /// Half of the shortest retention, in nanoseconds; nil when no table forgets deletions.
    fileprivate var shortestReach: Int64? {
        let shortest = tombstoneRules.reduce(tombstoneRetention) { min($0 ?? $1.retention, $1.retention) }
        return shortest.map { TombstoneWindow(retention: $0, at: TombstoneWindow.Times(wall: 0)).reach }
    }
}
