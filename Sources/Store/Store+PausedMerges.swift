import PatinaCore

/// Merges where tables may be paused. A version that touches such a table waits like one for which the schema lacks a table.
extension Store {
    /// False for all chunks of a cluster in which nothing was ever paused, and cheap then.
    @inline(__always)
    func concernsPauses(_ chunks: [Chunk]) -> Bool {
        catalog.hasPauses || chunks.contains { PauseMark.mayEnd($0.body) || PauseSwitches.isThrown(by: $0.body) }
    }

    /// As `apply`. Pauses among the chunks come first, in a transaction of their own, so that they hold for the others.
    func applyBesidePauses(_ chunks: [Chunk], _ empties: [EmptyVersions]) throws(StoreError) -> StoreReply {
        var refusals: [RefusedChunk] = []
        func merge(_ chunks: [Chunk], _ empties: [EmptyVersions]) throws(StoreError) {
            guard case .applied(let changes, let refused) = try apply(chunks, empties, without: refusals) else { return }
            replica.pauses.untold += changes
            refusals += refused
        }
        let switches = chunks.filter { PauseSwitches.isThrown(by: $0.body) && !ledger.contains($0.id) }
        if !switches.isEmpty {
            try SchemaEditor(replica).makePauseTable(self)
            try merge(switches, [])
        }
        try replica.readPauses()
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
            for table in heldTables(of: chunk) { replica.pauses.noteRefused(chunk.id, of: table, actorLimit: options.limits.members) }
        }
        if isResuming { replica.pauses.noteArrivals(rest, ledger, now: options.wallClock()) }
        defer { replica.pauses.untold = [] }
        return .applied(changes: replica.pauses.untold, refused: refusals)
    }

    private func heldTables(of chunk: Chunk) -> [String] { PauseMark.tableNames(in: chunk.body).filter(replica.pauses.holds) }

    // MARK: Upkeep

    var arePausesDue: Bool { replica.pauses.phase != .idle && replica.pauses.isDue(now: options.wallClock()) }

    /// The next step toward merging what has waited for a pause; nil when none is due.
    func resumeTables() throws(StoreError) -> [LedgerChange]? {
        guard arePausesDue else { return nil }
        var changes: [LedgerChange] = []
        switch replica.pauses.phase {
        case .idle: return nil
        case .opened:
            let switches = try deferredMerger.places(onlySwitches: true)
            guard catalog.hasPauses || !switches.isEmpty else {
                replica.pauses.phase = .idle
                return nil
            }
            try SchemaEditor(replica).makePauseTable(self)
            changes = try deferredMerger.merge(switches)
            // The last process may have ended between a resumption and its merge.
            replica.pauses.phase = .merging
        case .settling:
            replica.pauses.phase = replica.pauses.lacksVersions ? .fetching(progressed: options.wallClock()) : .merging
            replica.markPausedTables()
            guard replica.pauses.lacksVersions else { return try resumeTables() }
            // Has sync ask for them again.
            replica.upkeepState.schemaChanged()
        case .fetching, .merging:
            // One transaction, so that no query sees a value that a later version overwrites. Newest first, so that it is not even written;
            // but where deletions are forgotten, only their order tells a row from its former self.
            let places = try deferredMerger.places(onlySwitches: false)
            changes = try deferredMerger.merge(options.forgetsDeletions ? places : places.reversed())
            for table in replica.pauses.resumed { replica.pauses.refused[table] = nil }
            (replica.pauses.phase, replica.pauses.resumed, replica.pauses.counted) = (.idle, [], [:])
            replica.upkeepState.schemaChanged()
        }
        // What was merged has to be told whatever happens now, and every merge looks again.
        try? replica.readPauses()
        return changes
    }
}
