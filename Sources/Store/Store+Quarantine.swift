import PatinaCore

/// The store's part of the defence against rows that crash the process (`docs/internals/quarantine.md`).
extension Store {
    /// From now on, the store records its current merge in `note`, which has four words and must outlive the store.
    ///
    /// - Parameter recordFatalError: called when the recorded work has caused a fatal error.
    package func guardMerges(note: UnsafeMutablePointer<UInt64>, recordFatalError: @escaping () -> Void) {
        replica.crashGuard.note = note
        replica.crashGuard.recordFatalError = recordFatalError
    }

    /// Sets the merge policy. Returns true when work was released from quarantine. `upkeep` then retries what is stored here, and sync has
    /// to fetch the rest.
    @discardableResult
    package func adopt(_ policy: MergePolicy) -> Bool {
        let hasReleased = !replica.crashGuard.policy.quarantined.isSubset(of: policy.quarantined)
        replica.crashGuard.policy = policy
        if hasReleased { replica.schemaWork.schemaChanged() }
        return hasReleased
    }

    /// Performs `StoreTask.apply` with a transaction for each version. Reduced and empty versions are correct only together with the
    /// versions that overwrote them, so they come last.
    func applyIsolated(_ group: VersionGroup) -> StoreReply {
        replica.crashGuard.isSplitting = true
        defer { replica.crashGuard.isSplitting = false }
        var (control, whole, reduced): ([[Chunk]], [[Chunk]], [[Chunk]]) = ([], [], [])
        for pieces in group.chunksByVersion {
            if pieces.allSatisfy({ $0.controlTable != nil }) {
                control.append(pieces)
            } else if pieces.contains(where: { $0.ties == .reduced }) {
                reduced.append(pieces)
            } else {
                whole.append(pieces)
            }
        }
        // A pause must apply to the rest of its batch.
        let first = control + whole
        var others = group.required
        for pieces in reduced { others.remove(pieces[0].id.versions, of: pieces[0].id.actor) }
        for empty in group.empties { others.remove(empty.versions, of: empty.actor) }
        var hasRefused = false
        for (place, pieces) in (first + reduced).enumerated() {
            if place >= first.count, hasRefused || !replica.crashGuard.policy.splitsGroups { break }
            if place >= first.count, backlog.deferred.versions > 0 || !ledger.hasApplied(others) { break }
            let result = execute(StoreTask(VersionGroup(chunks: pieces, empties: []).operation))
            guard case .applied(let changes, let refused) = result else { return result }
            replica.crashGuard.unreported += changes
            hasRefused = hasRefused || !refused.isEmpty
        }
        // This skips what is merged by now, and refuses again what was refused.
        let result = execute(StoreTask(group.operation))
        guard case .applied(let changes, let refused) = result else { return result }
        defer { replica.crashGuard.unreported = [] }
        return .applied(changes: replica.crashGuard.unreported + changes, refused: refused)
    }
}
