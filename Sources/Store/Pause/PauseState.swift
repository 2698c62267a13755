import PatinaCore

/// What a store knows of paused tables. All names are in small letters.
struct PauseState {
    /// How far it is to the merge of what has waited. Times are nanoseconds since 1970.
    enum Phase: Equatable {
        case idle
        /// Versions wait that an earlier process has left. A build that knew no pauses may have kept one among them.
        case opened
        /// Tables were resumed, and still keep everything back: what mends their rows may be a little behind the resumption.
        case settling(since: Int64)
        /// They take what comes. What has waited goes on waiting for what found no room, which is newer and may overwrite it.
        case fetching(progressed: Int64)
        case merging
    }

    static let settleTime: Int64 = 1_000_000_000
    /// After so long without any of the versions that found no room, nobody is taken to have them.
    static let patience: Int64 = 30_000_000_000
    /// Ranges of such versions of one actor. Beyond that they are one range, from the first to the last.
    private static let rangeLimit = 256

    /// As the database had them at the last look.
    var thrown: [TablePause] = []
    /// Tables that are paused no more, and whose waiting versions are not merged yet.
    var resumed: [String] = []
    var phase = Phase.idle
    /// A pass over the waiting versions for the sake of a schema is under way, which has to leave those of `resumed` alone.
    var sparesResumed = false
    /// By table: versions that found no room. Not kept over a restart; sync offers them again then, and they are refused again.
    var refused: [String: SortedDictionary<ActorID, IntervalSet>] = [:]
    /// What was committed for an operation that failed afterwards: the node hears of it with the next one.
    var untold: [LedgerChange] = []
    /// The tables of waiting versions, by `Bookkeeping.versionID`, as they were when the version had so many bytes.
    var counted: [Int64: (bytes: Int, tables: [String])] = [:]

    /// Whether changes of others to a table wait.
    func holds(_ table: String) -> Bool {
        if thrown.contains(where: { $0.table == table }) { return true }
        if case .settling = phase { return resumed.contains(table) }
        return sparesResumed && resumed.contains(table)
    }

    /// The database has these pauses now.
    mutating func take(_ pauses: [TablePause], now: Int64) {
        let names = Set(pauses.map(\.table))
        let ended = thrown.map(\.table).filter { !names.contains($0) }
        thrown = pauses
        resumed = resumed.filter { !names.contains($0) } + ended
        if !ended.isEmpty { phase = .settling(since: now) }
    }

    /// Whether the phase is over. A clock that was set back ends it, too.
    func isDue(now: Int64) -> Bool {
        switch phase {
        case .idle: false
        case .opened, .merging: true
        case .settling(let since): now < since || now - since >= Self.settleTime
        case .fetching(let progressed): !lacksVersions || now < progressed || now - progressed >= Self.patience
        }
    }

    // MARK: What found no room

    var lacksVersions: Bool { resumed.contains { refused[$0] != nil } }

    mutating func noteRefused(_ id: ChunkID, of table: String, actorLimit: Int) {
        var actors = refused.removeValue(forKey: table) ?? SortedDictionary()
        defer { refused[table] = actors }
        guard actors[id.actor] != nil || actors.count < actorLimit else { return }
        var versions = actors[id.actor] ?? IntervalSet()
        versions.insert(id.version)
        if versions.ranges.count > Self.rangeLimit, let first = versions.min, let last = versions.max { versions.insert(first...last) }
        actors[id.actor] = versions
    }

    /// Forgets those of resumed tables that have come. It stops at the first actor of which something is missing, so that it costs little
    /// with each merge.
    mutating func noteArrivals(_ chunks: [Chunk], _ ledger: VersionLedger, now: Int64) {
        for table in resumed {
            guard var actors = refused.removeValue(forKey: table) else { continue }
            let hasCome = chunks.contains { actors[$0.id.actor]?.contains($0.id.version) == true && ledger.contains($0.id) }
            if hasCome, case .fetching = phase { phase = .fetching(progressed: now) }
            while let last = actors.keys.last, let versions = actors[last], Self.areHere(versions, ledger[last]) { actors[last] = nil }
            if !actors.isEmpty { refused[table] = actors }
        }
    }

    /// Merged, or waiting with all of their chunks.
    private static func areHere(_ versions: IntervalSet, _ entry: LedgerEntry?) -> Bool {
        guard let entry else { return false }
        return versions.ranges.allSatisfy { range in
            entry.incomplete(in: range).ranges.joined().allSatisfy { entry.partials[$0]?.missing.isEmpty == true }
        }
    }

    // MARK: Summary

    /// A table is paused, or its deferred versions are not merged yet.
    var isPausing: Bool { !thrown.isEmpty || isResuming }
    var isResuming: Bool { !resumed.isEmpty }
}
