import PatinaCore

/// Merges remote versions. Versions that arrive without their overwritten cells (reduced or empty versions) are correct only together with
/// the versions that overwrote them (`docs/internals/anti-entropy.md`).
extension Store {
    /// Merges or buffers chunks from peers, and records empty versions. If a version that is not applied may have overwritten a part of
    /// them, only the harmless chunks are stored. The rest is *withheld*: it is neither stored nor reported as refused.
    ///
    /// - Parameter excluded: chunks of the same group that the caller has already refused. They are not repeated in the result.
    func apply(_ offered: VersionGroup, without excluded: [RefusedChunk] = []) throws(StoreError) -> StoreReply {
        try backlog.noteDroppedNames(in: offered.chunks, self)
        let group = replica.unknownPart(of: offered)
        if group.chunks.isEmpty, group.empties.isEmpty { return .applied(changes: [], refused: []) }
        defer { if !backlog.courtesy.hasGivenWay { backlog.courtesy.end() } }
        backlog.waitingUpdates?.tidy(hasDeferredVersions: waitingVersions > 0)
        let wasPending = backlog.waitingUpdates?.pending.willMerge(group.chunks, replica) == true
        var batch = ApplyBatch(backlog, usesSavepoints: !group.required.isEmpty && waitingVersions > 0, source: .group)
        do throws(StoreError) {
            let reply = try merge(group, without: excluded, &batch)
            if !batch.refused.isEmpty { notePendingRows(of: group.chunks) }
            return reply
        } catch {
            guard batch.suggestedRetry == .withIndependentChunks else {
                if wasPending { notePendingRows(of: group.chunks) }
                throw error
            }
        }
        let (harmless, refusedBefore) = batch.salvage(group)
        let harmlessIDs = Set(harmless.map(\.id))
        notePendingRows(of: group.chunks.filter { !harmlessIDs.contains($0.id) })
        // This makes sync try again as soon as the schema changes or a table is resumed.
        if !batch.deferred.isEmpty || backlog.deferred.versions > 0 { replica.schemaWork.hasWithheld = true }
        batch = ApplyBatch(backlog, usesSavepoints: false)
        if !harmless.isEmpty { _ = try merge(VersionGroup(chunks: harmless, empties: []), without: [], &batch) }
        notePendingRows(of: harmless)
        return .applied(changes: batch.changes, refused: refusedBefore + batch.refused)
    }

    /// Remembers the rows of the withheld and refused chunks, because updates of them have to wait.
    private func notePendingRows(of chunks: [Chunk]) {
        for chunk in chunks where !ledger.contains(chunk.id) {
            backlog.waitingUpdates?.pending.note(chunk, replica)
        }
    }

    private func merge(_ group: VersionGroup, without others: [RefusedChunk], _ batch: inout ApplyBatch) throws(StoreError) -> StoreReply {
        do throws(StoreError) {
            return try commit(&batch, group, without: others)
        } catch {
            guard batch.suggestedRetry == .withSavepoints else { throw error }
            // A chunk violates a local constraint. Retry with a savepoint around each version, so that the others are kept.
            batch = ApplyBatch(backlog, usesSavepoints: true, source: batch.groupSource)
            return try commit(&batch, group, without: others)
        }
    }

    /// Merges or buffers the chunks of a group and records its empty versions, in one transaction.
    ///
    /// - Parameter excluded: chunks of the group that the caller has already refused.
    private func commit(_ batch: inout ApplyBatch, _ group: VersionGroup, without excluded: [RefusedChunk]) throws(StoreError)
        -> StoreReply
    {
        let (chunks, empties) = (group.chunks, group.empties)
        var (isPostponed, isFoundByRows) = (false, false)
        let result = try batch.write(self) { batch throws(StoreError) in
            context.stopCapturing()
            let before = connection.writtenRows
            try batch.prepareSchema(for: chunks, deferred: try batch.deferredVersions(requiredBy: group, deferredMerger))
            var rest = chunks[...]
            while let chunk = rest.first {
                // The chunks of a version usually arrive consecutively.
                let pieces = rest.prefix { $0.id.actor == chunk.id.actor && $0.id.version == chunk.id.version }
                rest = rest.dropFirst(pieces.count)
                // Giving way would repeat the rebuilds of a migration.
                if batch.schema.expected.isEmpty { try backlog.courtesy.pass(pieces.reduce(0) { $0 + $1.body.count }) }
                if try batch.applyTogether(pieces) { continue }
                for piece in pieces { try batch.apply(piece) }
            }
            for empty in empties { try batch.apply(empty) }
            if options.forgetsDeletions { try batch.applyRefusedAgain(chunks) }
            var group = group
            if backlog.deferred.versions > 0, !group.required.isEmpty {
                if batch.usesSavepoints { try batch.mergeDeferred(requiredBy: &group, deferredMerger) }
                try batch.mergeExpectedVersions()
                if options.forgetsDeletions { try batch.applyRefusedAgain(chunks) }
                try batch.waiveOverdue(requiredBy: &group, deferredMerger)
            }
            if !batch.refused.isEmpty || !excluded.isEmpty || !group.required.isEmpty { try batch.checkWhole(group, without: excluded) }
            try batch.mergeWaitingUpdates(omitsCells: !group.required.isEmpty && group.omitsCells)
            backlog.waitingUpdates?.noteOmissions(of: group)
            // If only the ledger has changed, the transaction ends without a write.
            isPostponed =
                connection.writtenRows == before && batch.isPostponable && replica.unwritten.postponed.count < PostponedRanges.limit
            // If every completed version has a row, its range can be derived, which saves a page write.
            isFoundByRows = !isPostponed && batch.isPostponable && batch.allHaveRows && replica.unwritten.areFoundByRows(batch.completed)
            if !isPostponed, !isFoundByRows {
                try batch.writeRanges()
                if replica.unwritten.foundByRow >= UnwrittenRanges.foundByRowLimit / 2 {
                    try replica.unwritten.writeFoundByRows(replica.rangeTarget)
                }
            }
            context.setCapturing(true)
            return StoreReply.applied(changes: batch.changes, refused: batch.refused)
        }
        if options.forgetsDeletions { catchUp.noteLateVersions(among: chunks, replica) }
        if isFoundByRows { replica.unwritten.leaveToRows(batch.completed) }
        if isPostponed { replica.unwritten.postponed.add(batch.completed) } else { replica.unwritten.postponed = PostponedRanges() }
        return result
    }

    /// The number of deferred versions, which wait for the schema, for cells that a peer had dropped, or for a paused table.
    public var waitingVersions: Int { backlog.deferred.versions }
    /// The total size of their chunks.
    public var waitingBytes: Int { backlog.deferred.bytes }
    /// Why the deferred versions are deferred, such as `unknown table t, unknown column u.c`; nil when they have not been examined yet.
    public var waitingReason: String? { backlog.deferralReasons.text }
    /// The tables that deferred versions need and the local schema lacks.
    package var missingTables: [String] { backlog.deferralReasons.missingTables }
    /// Whether versions were committed without deferred ones that may have overwritten them, because those were too old.
    package var hasWaivedOverdue: Bool { backlog.hasWaivedOverdue }
    /// The number of held values and rows, which the local tables reject. They are retried when the schema or their row changes.
    public var heldValues: Int { catalog.held.values + catalog.held.rows }

    /// The number of updates that wait for their rows' inserts.
    package var waitingUpdates: Int { catalog.held.waiting }

    /// Lets `upkeep` merge the waiting updates whose inserts are lost. Call it once a second while there are any.
    package func reviewWaitingUpdates(expecting expected: ExpectedVersions) {
        guard backlog.waitingUpdates?.review(expected) == true, replica.schemaWork.held == nil else { return }
        replica.schemaWork.held = HeldCursor(hasOnlyWaiting: true)
    }

    var deferredMerger: DeferredVersionMerger<Store> { DeferredVersionMerger(backlog, self) }
}
