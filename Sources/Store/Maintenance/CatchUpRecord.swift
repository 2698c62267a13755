import PatinaCore

/// Tracks whether a node with a tombstone retention has caught up, so that tombstones are not collected while old versions may still
/// arrive. Times are nanoseconds since 1970.
struct CatchUpRecord {
    /// The part that is kept in `__patina_meta`.
    struct Stored: Equatable {
        /// When this node last joined, returned from a long absence or merged late versions. Its peers may have collected tombstones by
        /// then, and older versions may still arrive.
        var catchUpAt: Int64
        /// When the node was last known to run.
        var runningAt: Int64
        /// The length of an absence that was too long and that no audit has cleared; 0 when there is none.
        var absence: Int64 = 0
    }

    static let runningKey = "running-at"
    static let absenceKey = "absence"
    /// `runningAt` is written at least this often.
    static let heartbeat: Int64 = 60_000_000_000

    /// Nil before the first report of the node.
    var current: Stored?
    var written: Stored?
    /// The node has reported a full history since the store was opened, and since it last merged a late version.
    var isCaughtUp = false

    /// Records the node's progress report; see `Store.noteProgress`.
    mutating func noteProgress(hasFullHistory: Bool, isAudited: Bool, _ replica: ReplicaState, _ owner: some TransactionOwner)
        throws(StoreError)
    {
        guard let reach = replica.options.shortestReach else { return }
        let now = replica.options.wallClock()
        var record = if let current { current } else { try read(replica, now: now, reach: reach) }
        // A clock that was set back must not extend the hold on tombstones.
        (record.catchUpAt, record.runningAt) = (min(record.catchUpAt, now), now)
        if isAudited { record.absence = 0 }
        current = record
        if hasFullHistory { isCaughtUp = true }
        if let written, written.catchUpAt == record.catchUpAt, written.absence == record.absence,
            (0..<min(Self.heartbeat, reach / 16)).contains(now &- written.runningAt)
        {
            return
        }
        try save(record, replica, owner)
    }

    /// Whether tombstones with this retention have to stay because older versions may still arrive.
    ///
    /// The hold expires one retention after the last progress, so that a gap which no member can fill does not keep them for ever.
    func isCatchingUp(retention: Duration, _ options: StoreOptions) -> Bool {
        guard let record = current else { return true }
        return !isCaughtUp && Duration.nanoseconds(options.wallClock() &- record.catchUpAt) < retention
    }

    /// Called after chunks were committed. A chunk older than half of the retention shows that the node is catching up.
    mutating func noteLateVersions(among chunks: [Chunk], _ replica: ReplicaState) {
        guard let reach = replica.options.shortestReach else { return }
        let horizon = replica.options.wallClock() - reach
        if chunks.contains(where: { $0.timestamp.unixNanoseconds < horizon && replica.ledger.contains($0.id) }) { begin(replica.options) }
    }

    mutating func begin(_ options: StoreOptions) {
        isCaughtUp = false
        current?.catchUpAt = options.wallClock()
    }

    /// Records when the node stopped.
    mutating func close(_ replica: ReplicaState, _ owner: some TransactionOwner) throws(StoreError) {
        guard var record = current else { return }
        record.runningAt = replica.options.wallClock()
        try save(record, replica, owner)
    }

    private func read(_ replica: ReplicaState, now: Int64, reach: Int64) throws(StoreError) -> Stored {
        guard let catchUpAt = try Bookkeeping.readMeta(replica.connection, Bookkeeping.catchUpKey),
            let runningAt = try Bookkeeping.readMeta(replica.connection, Self.runningKey)
        else { return Stored(catchUpAt: now, runningAt: now) }
        let absence = try Bookkeeping.readMeta(replica.connection, Self.absenceKey) ?? 0
        guard now &- runningAt > reach else { return Stored(catchUpAt: catchUpAt, runningAt: now, absence: absence) }
        return Stored(catchUpAt: now, runningAt: now, absence: max(absence, now &- runningAt))
    }

    private mutating func save(_ record: Stored, _ replica: ReplicaState, _ owner: some TransactionOwner) throws(StoreError) {
        try owner.write(changesMemory: false) { () throws(StoreError) in
            replica.context.setCapturing(false)
            try Bookkeeping.writeMeta(replica.connection, Bookkeeping.catchUpKey, record.catchUpAt)
            try Bookkeeping.writeMeta(replica.connection, Self.runningKey, record.runningAt)
            try Bookkeeping.writeMeta(replica.connection, Self.absenceKey, record.absence)
            replica.observeClock()
            try replica.saveClockDoubt()
            replica.context.setCapturing(true)
        }
        written = record
    }
}

extension StoreOptions {
    /// Half of the shortest retention, in nanoseconds; nil when no table has a retention.
    fileprivate var shortestReach: Int64? {
        let shortest = tombstoneRules.reduce(tombstoneRetention) { min($0 ?? $1.retention, $1.retention) }
        return shortest.map { TombstoneWindow(retention: $0, at: TombstoneWindow.Times(wall: 0)).reach }
    }
}
