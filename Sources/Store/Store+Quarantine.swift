import PatinaCore

/// The store's part of the defence against rows that crash the process (`docs/internals/quarantine.md`).
extension Store {
    /// From now on, the store records its current merge or schema work in `note`, which has four words and must outlive the store.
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
        let released = replica.crashGuard.policy.quarantined.subtracting(policy.quarantined)
        replica.crashGuard.policy = policy
        guard !released.isEmpty else { return false }
        replica.schemaWork.schemaChanged()
        if released.contains(where: { $0.kind == .table }) { replica.shared.reconsider() }
        // What fails again stays among the reported problems.
        if released.contains(where: { $0.kind == .derived }) { try? derived.retryDerivedData(self) }
        return true
    }

    /// Whether work no longer needs to be done, because its version is complete or its definition has changed.
    package func isObsolete(_ work: GuardedWork) -> Bool {
        if let version = work.version { return ledger.isComplete(version.actor, version.version) }
        guard replica.crashGuard.policy.quarantined.contains(work) else { return false }
        switch work.kind {
        case .schema: return isSchemaShared || (replica.crashGuard.schemaFiles ?? work) != work
        case .table: return (try? declaredSchema())?.tables.contains { GuardedWork(following: $0) == work } == false
        case .derived: return (try? derived.isDefined(work)) == false
        case .version, .row, .merges, .snapshot, .template: return false
        }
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
