import PatinaCore

/// Reduced and empty versions are correct only together with the versions that overwrote them (`docs/internals/merging.md`, "Catching up").
extension Store {
    /// Merges or buffers chunks from peers and records empty versions. If a refused chunk may have overwritten a part of the others, only
    /// the chunks that depend on no other version are committed. The rest is neither stored nor named as refused.
    ///
    /// - Parameter excluded: chunks of the same group that the caller has refused already. They are not repeated in the result.
    func apply(_ chunks: [Chunk], _ empties: [EmptyVersions], without excluded: [RefusedChunk] = []) throws(StoreError) -> StoreResult {
        let group = VersionGroup(chunks: chunks.filter { !ledger.contains($0.id) }, empties: unknown(among: empties))
        if group.chunks.isEmpty, group.empties.isEmpty { return .applied(changes: [], refused: []) }
        defer { if !courtesy.hasGivenWay { courtesy.end() } }
        var batch = ApplyBatch(store: self, usesSavepoints: false)
        do throws(StoreError) {
            return try merge(group, without: excluded, &batch)
        } catch {
            guard case .groupNotWhole = batch.outcome else { throw error }
        }
        let independent = VersionGroup(chunks: group.independentChunks, empties: [])
        let retried = Set(independent.chunks.map(\.id))
        let refusedBefore = batch.refused.filter { !retried.contains($0.id) }
        batch = ApplyBatch(store: self, usesSavepoints: false)
        _ = try merge(independent, without: [], &batch)
        return .applied(changes: batch.changes, refused: refusedBefore + batch.refused)
    }

    private func merge(_ group: VersionGroup, without others: [RefusedChunk], _ batch: inout ApplyBatch) throws(StoreError) -> StoreResult {
        do throws(StoreError) {
            return try commit(&batch, group, without: others)
        } catch {
            guard case .constraintFailed = batch.outcome else { throw error }
            // Rows of one chunk break a constraint of ours. Again, with a savepoint around each version, to keep the others.
            batch = ApplyBatch(store: self, usesSavepoints: true)
            return try commit(&batch, group, without: others)
        }
    }
}
