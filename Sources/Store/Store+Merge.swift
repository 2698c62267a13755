import PatinaCore

/// Merges remote versions. Versions that arrive without their overwritten cells (reduced or empty versions) are correct only together with
/// the versions that overwrote them (`docs/internals/merging.md`).
extension Store {
    /// Merges or buffers chunks from peers, and records empty versions. If a refused chunk may have overwritten a part of the others, only
    /// the chunks that depend on no other version are committed. The rest is neither stored nor reported as refused.
    ///
    /// - Parameter excluded: chunks of the same group that the caller has already refused. They are not repeated in the result.
    func apply(_ chunks: [Chunk], _ empties: [EmptyVersions], without excluded: [RefusedChunk] = []) throws(StoreError) -> StoreReply {
        let group = VersionGroup(chunks: chunks.filter { !ledger.contains($0.id) }, empties: unknown(among: empties))
        if group.chunks.isEmpty, group.empties.isEmpty { return .applied(changes: [], refused: []) }
        defer { if !backlog.courtesy.hasGivenWay { backlog.courtesy.end() } }
        var batch = ApplyBatch(backlog, usesSavepoints: false)
        do throws(StoreError) {
            return try merge(group, without: excluded, &batch)
        } catch {
            guard batch.suggestedRetry == .withIndependentChunks else { throw error }
        }
        let independent = VersionGroup(chunks: group.independentChunks, empties: [])
        let retried = Set(independent.chunks.map(\.id))
        let refusedBefore = batch.refused.filter { !retried.contains($0.id) }
        batch = ApplyBatch(backlog, usesSavepoints: false)
        _ = try merge(independent, without: [], &batch)
        return .applied(changes: batch.changes, refused: refusedBefore + batch.refused)
    }

    private func merge(_ group: VersionGroup, without others: [RefusedChunk], _ batch: inout ApplyBatch) throws(StoreError) -> StoreReply {
        do throws(StoreError) {
            return try commit(&batch, group, without: others)
        } catch {
            guard batch.suggestedRetry == .withSavepoints else { throw error }
            // A chunk violates a local constraint. Retry with a savepoint around each version, so that the others are kept.
            batch = ApplyBatch(backlog, usesSavepoints: true)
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
        let result = try write(changesMemory: true) { () throws(StoreError) in
            context.stopCapturing()
            let before = connection.writtenRows
            var rest = chunks[...]
            while let chunk = rest.first {
                // The chunks of a version usually arrive consecutively.
                let pieces = rest.prefix { $0.id.actor == chunk.id.actor && $0.id.version == chunk.id.version }
                rest = rest.dropFirst(pieces.count)
                try backlog.courtesy.pass(pieces.reduce(0) { $0 + $1.body.count })
                if try batch.applyTogether(pieces) { continue }
                for piece in pieces { try batch.apply(piece) }
            }
            for empty in empties { try batch.apply(empty) }
            if options.forgetsDeletions { try batch.applyRefusedAgain(chunks) }
            if !batch.refused.isEmpty || !excluded.isEmpty { try batch.checkWhole(group, without: excluded) }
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

    /// The empty versions that the ledger does not have yet.
    private func unknown(among empties: [EmptyVersions]) -> [EmptyVersions] { empties.compactMap(clamped).filter { !isKnown($0) } }

    /// Clamps a peer's range to the valid version numbers.
    private func clamped(_ empty: EmptyVersions) -> EmptyVersions? {
        let (first, last) = (max(empty.versions.lowerBound, 1), min(empty.versions.upperBound, replica.numbers.accepted(of: empty.actor)))
        return first <= last ? EmptyVersions(actor: empty.actor, versions: first...last) : nil
    }

    private func isKnown(_ empty: EmptyVersions) -> Bool { ledger[empty.actor]?.incomplete(in: empty.versions).isEmpty ?? false }

    /// The number of deferred versions, which wait for the schema, for cells that a peer had dropped, or for a paused table.
    public var waitingVersions: Int { backlog.deferred.versions }
    /// The total size of their chunks.
    public var waitingBytes: Int { backlog.deferred.bytes }
    /// Why the deferred versions are deferred, such as `unknown table t, unknown column u.c`; nil when they have not been examined yet.
    public var waitingReason: String? { backlog.deferralReasons.text }
    /// The tables that deferred versions need and the local schema lacks.
    package var missingTables: [String] { backlog.deferralReasons.missingTables }
    /// The number of held values and rows, which the local tables reject. They are retried when the schema or their row changes.
    public var heldValues: Int { catalog.held.values + catalog.held.rows }

    var deferredMerger: DeferredVersionMerger<Store> { DeferredVersionMerger(backlog, self) }
}
