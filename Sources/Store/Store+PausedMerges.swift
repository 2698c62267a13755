import PatinaCore

/// Merges remote versions while tables may be paused. A version that touches a paused table is deferred, like one that needs a missing
/// table.
extension Store {
    /// A cheap check that is false unless a table was ever paused, or a chunk changes a control table or may belong to a migration.
    @inline(__always)
    func concernsPauses(_ chunks: [Chunk]) -> Bool {
        catalog.hasPauses || chunks.contains { PauseMark.mayEnd($0.body) || ControlTable.changed(by: $0.body) != nil }
            || replica.shared.isActive && chunks.contains { !$0.id.isComplete || ChunkHeader.beginsWithRecords($0.body) }
    }

    /// Like `apply`, but it merges the control tables first, in their own transactions. A pause then applies to the other chunks, and no
    /// other chunk can hold up a cluster record.
    func applyBesidePauses(_ group: VersionGroup) throws(StoreError) -> StoreReply {
        let (chunks, isShared) = (group.chunks, catalog.isShared)
        var refusals: [RefusedChunk] = []
        func merge(_ part: VersionGroup) throws(StoreError) {
            guard case .applied(let changes, let refused) = try apply(part, without: refusals) else { return }
            replica.pauses.unreported += changes
            refusals += refused
        }
        for table in ControlTable.allCases {
            let own = chunks.filter { $0.controlTable == table && !ledger.contains($0.id) && !$0.staysInGroup(isShared) }
            guard !own.isEmpty else { continue }
            try SchemaEditor(replica).create(table, self)
            if table == .clusterRecords { replica.clusterRecordRevision += 1 }
            try merge(VersionGroup(chunks: own, empties: []))
            if table == .clusterRecords { replica.noticeSchemaRecords() }
        }
        try replica.readPauses()
        var rest: [Chunk] = []
        for var chunk in chunks where chunk.controlTable == nil || chunk.staysInGroup(isShared) {
            if PauseMark.remove(from: &chunk), !ledger.contains(chunk.id), replica.pauses.heldTables(of: chunk).isEmpty {
                let reason = "its sender has paused one of its tables, and this node has not yet; sync will fetch it later"
                refusals.append(RefusedChunk(id: chunk.id, reason: reason, cause: .unknownPause))
            } else {
                rest.append(chunk)
            }
        }
        for part in try replica.commits(for: VersionGroup(chunks: rest, empties: group.empties, required: group.required)) {
            try merge(part)
        }
        let overflowed = Set(refusals.filter { $0.cause == .deferralLimit }.map(\.id))
        for chunk in rest where overflowed.contains(chunk.id) {
            for table in replica.pauses.heldTables(of: chunk) {
                replica.pauses.noteRefused(chunk.id, of: table, actorLimit: options.limits.members)
            }
        }
        if isResuming { replica.pauses.noteArrivals(rest, ledger, now: options.wallClock()) }
        defer { replica.pauses.unreported = [] }
        return .applied(changes: replica.pauses.unreported, refused: refusals)
    }

    // MARK: Background work

    var arePausesDue: Bool { replica.pauses.phase != .idle && replica.pauses.isDue(now: options.wallClock()) }

    /// Takes the next step toward merging the deferred versions of resumed tables. Returns nil when no step is due.
    func resumeTables() throws(StoreError) -> [LedgerChange]? {
        guard arePausesDue else { return nil }
        var changes: [LedgerChange] = []
        switch replica.pauses.phase {
        case .idle: return nil
        case .opened:
            var places: [DeferredPosition] = []
            for table in ControlTable.allCases {
                let own = try deferredMerger.places(of: table)
                if !own.isEmpty { try SchemaEditor(replica).create(table, self) }
                places += own
            }
            // The previous process may have exited between a resumption and its merge.
            let next: PauseState.Phase = catalog.hasPauses ? .merging : .idle
            changes = try deferredMerger.merge(places)
            if !places.isEmpty { replica.noticeSchemaRecords() }
            replica.pauses.phase = next
            if next == .idle, places.isEmpty { return nil }
        case .settling:
            replica.pauses.phase = replica.pauses.lacksVersions ? .fetching(progressed: options.wallClock()) : .merging
            replica.markPausedTables()
            guard replica.pauses.lacksVersions else { return try resumeTables() }
            // This makes sync request them again.
            replica.schemaWork.schemaChanged()
        case .fetching, .merging:
            // One transaction keeps queries from seeing a value that a later version overwrites. Merging newest first avoids even writing
            // it. With tombstone collection, only the original order distinguishes the incarnations of a row.
            let places = try deferredMerger.places()
            changes = try deferredMerger.merge(options.forgetsDeletions ? places : places.reversed())
            for table in replica.pauses.resumed { replica.pauses.refused[table] = nil }
            (replica.pauses.phase, replica.pauses.resumed, replica.pauses.counted) = (.idle, [], [:])
            replica.schemaWork.schemaChanged()
        }
        // The merged changes must be returned even if this fails. The next merge reads the pauses again.
        try? replica.readPauses()
        return changes
    }
}

extension Chunk {
    /// A drop must not overtake the copy that precedes it in its catch-up group.
    func staysInGroup(_ isSchemaShared: Bool) -> Bool { isSchemaShared && ties != .none && displacesData }
}
