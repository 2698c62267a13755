import PatinaCore

/// Merges where tables may be paused. A version that touches such a table waits like one for which the schema lacks a table.
extension Store {
    /// False for all chunks of a cluster in which nothing was ever paused, and cheap then.
    @inline(__always)
    func concernsPauses(_ chunks: [Chunk]) -> Bool {
        catalog.hasPauses || chunks.contains { PauseMark.mayEnd($0.body) || PauseSwitches.isThrown(by: $0.body) }
    }

    /// As `apply`. Pauses among the chunks come first, in a transaction of their own, so that they hold for the others.
    func applyBesidePauses(_ chunks: [Chunk], _ empties: [EmptyVersions]) throws(StoreError) -> StoreResult {
        var refusals: [RefusedChunk] = []
        func merge(_ chunks: [Chunk], _ empties: [EmptyVersions]) throws(StoreError) {
            guard case .applied(let changes, let refused) = try apply(chunks, empties, without: refusals) else { return }
            pauses.untold += changes
            refusals += refused
        }
        let switches = chunks.filter { PauseSwitches.isThrown(by: $0.body) && !ledger.contains($0.id) }
        if !switches.isEmpty {
            try makePauseTable()
            try merge(switches, [])
        }
        try readPauses()
        var rest: [Chunk] = []
        for var chunk in chunks where !PauseSwitches.isThrown(by: chunk.body) {
            if PauseMark.remove(from: &chunk), !ledger.contains(chunk.id), heldTables(of: chunk).isEmpty {
                refusals.append(
                    RefusedChunk(id: chunk.id, reason: "its sender has paused a table of it, and this node has not: sync brings it later"))
            } else {
                rest.append(chunk)
            }
        }
        try merge(rest, empties)
        let crowded = Set(refusals.filter { $0.cause == .noRoomToWait }.map(\.id))
        for chunk in rest where crowded.contains(chunk.id) {
            for table in heldTables(of: chunk) { pauses.noteRefused(chunk.id, of: table, actorLimit: options.limits.members) }
        }
        if isResuming { pauses.noteArrivals(rest, ledger, now: options.wallClock()) }
        defer { pauses.untold = [] }
        return .applied(changes: pauses.untold, refused: refusals)
    }

    private func heldTables(of chunk: Chunk) -> [String] { PauseMark.tableNames(in: chunk.body).filter(pauses.holds) }

    // MARK: Upkeep

    var arePausesDue: Bool { pauses.phase != .idle && pauses.isDue(now: options.wallClock()) }

    /// The next step toward merging what has waited for a pause; nil when none is due.
    func resumeTables() throws(StoreError) -> [LedgerChange]? {
        guard arePausesDue else { return nil }
        var changes: [LedgerChange] = []
        switch pauses.phase {
        case .idle: return nil
        case .opened:
            let switches = try waitingPlaces(onlySwitches: true)
            guard catalog.hasPauses || !switches.isEmpty else {
                pauses.phase = .idle
                return nil
            }
            try makePauseTable()
            changes = try mergeWaiting(switches)
            // The last process may have ended between a resumption and its merge.
            pauses.phase = .merging
        case .settling:
            pauses.phase = pauses.lacksVersions ? .fetching(progressed: options.wallClock()) : .merging
            markPausedTables()
            guard pauses.lacksVersions else { return try resumeTables() }
            // Has sync ask for them again.
            upkeepState.schemaChanged()
        case .fetching, .merging:
            // One transaction, so that no query sees a value that a later version overwrites. Newest first, so that it is not even written;
            // but where deletions are forgotten, only their order tells a row from its former self.
            let places = try waitingPlaces(onlySwitches: false)
            changes = try mergeWaiting(options.forgetsDeletions ? places : places.reversed())
            for table in pauses.resumed { pauses.refused[table] = nil }
            (pauses.phase, pauses.resumed, pauses.counted) = (.idle, [], [:])
            upkeepState.schemaChanged()
        }
        // What was merged has to be told whatever happens now, and every merge looks again.
        try? readPauses()
        return changes
    }

    /// Runs a step of a pass over the waiting versions, which takes the oldest first and so must not take those of resumed tables.
    func sparingResumed(_ step: () throws(StoreError) -> [LedgerChange]) throws(StoreError) -> [LedgerChange] {
        guard isResuming else { return try step() }
        pauses.sparesResumed = true
        markPausedTables()
        defer {
            pauses.sparesResumed = false
            markPausedTables()
        }
        return try step()
    }

    /// The versions that wait, in the order in which they were written.
    private func waitingPlaces(onlySwitches: Bool) throws(StoreError) -> [WaitingPlace] {
        let statement = try connection.prepareUncached(
            """
            SELECT min(c.timestamp) AS written, w.site, w.version FROM __patina_waiting AS w
            JOIN __patina_chunks AS c ON c.site = w.site AND c.version = w.version
            \(onlySwitches ? "WHERE substr(c.body, 1, length(?1)) = ?1" : "")
            GROUP BY w.site, w.version ORDER BY written, w.site, w.version
            """)
        if onlySwitches { try statement.bind(1, blob: PauseSwitches.heading) }
        var places: [WaitingPlace] = []
        while try statement.step() {
            places.append(WaitingPlace(written: statement.integer(0), site: Int(statement.integer(1)), version: statement.unsigned(2)))
        }
        return places
    }

    /// Those that cannot be merged go on waiting.
    func mergeWaiting(_ places: [WaitingPlace]) throws(StoreError) -> [LedgerChange] {
        guard !places.isEmpty else { return [] }
        if crashGuard.policy.splitsGroups, places.count > 1 { return try mergeWaitingIsolated(places) }
        var batch = ApplyBatch(store: self, usesSavepoints: true)
        return try write(changesMemory: true) { () throws(StoreError) in
            context.stopCapturing()
            for place in places { try batch.retry(site: place.site, version: place.version) }
            try batch.writeRanges()
            context.setCapturing(true)
            return batch.changes
        }
    }
}
