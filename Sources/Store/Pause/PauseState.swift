import PatinaCore

/// The store's in-memory state of paused and resuming tables. All names are in lower case.
struct PauseState {
    /// The steps from a resumption to the merge of the deferred versions. Times are nanoseconds since 1970.
    enum Phase: Equatable {
        case idle
        /// An earlier process left deferred versions. An older release may have deferred changes to a control table.
        case opened
        /// Tables were resumed but still defer everything, because the write that fixes their rows may arrive shortly after the resumption.
        case settling(since: Int64)
        /// The tables accept new versions. The deferred ones wait for those that were refused for lack of space, which are newer and may
        /// overwrite them.
        case fetching(progressed: Int64)
        case merging
    }

    static let settleTime: Int64 = 1_000_000_000
    /// If none of the refused versions arrives for this long, they are assumed to be unavailable.
    static let timeout: Int64 = 30_000_000_000
    /// The most ranges of refused versions per actor. Beyond that, they are merged into one.
    private static let rangeLimit = 256

    /// The active pauses, as last read from the database.
    var active: [TablePause] = []
    /// The tables that were resumed, and whose deferred versions are not merged yet.
    var resumed: [String] = []
    var phase = Phase.idle
    /// A pass over the deferred versions is running after a schema change, and must skip those of the `resumed` tables.
    var skipsResumed = false
    /// By table, the versions that were refused for lack of space. After a restart, sync offers them again and they are refused again.
    var refused: BytewiseDictionary<SortedDictionary<ActorID, IntervalSet>> = [:]
    /// Changes that an operation committed before it failed. They are reported with the next operation.
    var unreported: [LedgerChange] = []
    /// Caches the tables of each deferred version by `Bookkeeping.versionID`. An entry is valid while the version's size is unchanged.
    var counted: [Int64: (bytes: Int, tables: [String])] = [:]

    /// Whether remote changes to a table are deferred.
    func holds(_ table: String) -> Bool {
        if active.contains(where: { $0.table === table }) { return true }
        if case .settling = phase { return resumed.containsBytewise(table) }
        return skipsResumed && resumed.containsBytewise(table)
    }

    func heldTables(of chunk: Chunk) -> [String] { PauseMark.tableNames(in: chunk.body).filter(holds) }

    /// Updates the state with the pauses that the database has now.
    mutating func take(_ pauses: [TablePause], now: Int64) {
        let names = BytewiseSet(pauses.map(\.table))
        let ended = active.map(\.table).filter { !names.contains($0) }
        active = pauses
        resumed = resumed.filter { !names.contains($0) } + ended
        if !ended.isEmpty { phase = .settling(since: now) }
    }

    /// Whether the current phase has ended. A clock that was set back also ends it.
    func isDue(now: Int64) -> Bool {
        switch phase {
        case .idle: false
        case .opened, .merging: true
        case .settling(let since): now < since || now - since >= Self.settleTime
        case .fetching(let progressed): !lacksVersions || now < progressed || now - progressed >= Self.timeout
        }
    }

    // MARK: Refused versions

    var lacksVersions: Bool { resumed.contains { refused[$0] != nil } }

    mutating func noteRefused(_ id: ChunkID, of table: String, actorLimit: Int) {
        var actors = refused.removeValue(forKey: table) ?? SortedDictionary()
        defer { refused[table] = actors }
        guard actors[id.actor] != nil || actors.count < actorLimit else { return }
        var versions = actors[id.actor] ?? IntervalSet()
        versions.insert(id.version)
        if versions.ranges.count > Self.rangeLimit, let first = versions.min, let last = versions.max {
            // Skipped numbers never arrive, so a range that spans them would wait for the timeout.
            for gap in versions.gaps(in: first...last).ranges where gap.upperBound - gap.lowerBound < Merge.skip { versions.insert(gap) }
            if versions.ranges.count > Self.rangeLimit { versions.insert(first...last) }
        }
        actors[id.actor] = versions
    }

    /// Removes the refused versions of resumed tables that have arrived. It stops at the first actor with a missing version, to stay cheap.
    mutating func noteArrivals(_ chunks: [Chunk], _ ledger: VersionLedger, now: Int64) {
        for table in resumed {
            guard var actors = refused.removeValue(forKey: table) else { continue }
            let hasCome = chunks.contains { actors[$0.id.actor]?.contains($0.id.version) == true && ledger.contains($0.id) }
            if hasCome, case .fetching = phase { phase = .fetching(progressed: now) }
            while let last = actors.keys.last, let versions = actors[last], Self.areHere(versions, ledger[last]) { actors[last] = nil }
            if !actors.isEmpty { refused[table] = actors }
        }
    }

    /// Whether nothing that was refused for a resumed table is still missing.
    func areRefusedVersionsHere(_ ledger: VersionLedger, besides arrived: VersionSets) -> Bool {
        resumed.allSatisfy { table in
            refused[table]?.allSatisfy { Self.areHere($0.value.subtracting(arrived[$0.key] ?? IntervalSet()), ledger[$0.key]) } ?? true
        }
    }

    /// Whether the versions are merged, or deferred with all their chunks.
    private static func areHere(_ versions: IntervalSet, _ entry: LedgerEntry?) -> Bool {
        guard let entry else { return false }
        return versions.ranges.allSatisfy { range in
            entry.incomplete(in: range).ranges.joined().allSatisfy { entry.partials[$0]?.missing.isEmpty == true }
        }
    }

    // MARK: Summary

    /// A table is paused, or its deferred versions are not merged yet.
    var isPausing: Bool { !active.isEmpty || isResuming }
    var isResuming: Bool { !resumed.isEmpty }
}
