import PatinaCore

/// The store's part of the defence against rows that crash the process (`docs/guides/quarantine.md`).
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
}

extension GuardedWork {
    /// Whether the work no longer needs to be done, because its version is complete or its definition has changed.
    package func isObsolete(in store: Store) -> Bool {
        if let name = version { return store.ledger.isComplete(name.actor, name.version) }
        guard store.replica.crashGuard.policy.quarantined.contains(self) else { return false }
        switch kind {
        case .schema: return store.isSchemaShared || (store.replica.crashGuard.schemaFiles ?? self) != self
        case .table: return (try? store.declaredSchema())?.tables.contains { GuardedWork(following: $0) == self } == false
        case .derived: return (try? store.derived.isDefined(self)) == false
        case .version, .row, .merges, .snapshot, .template: return false
        }
    }
}

/// Merges a batch so that a crash has one possible cause.
struct IsolatedMerger {
    let store: Store

    private var replica: ReplicaState { store.replica }

    /// Performs `StoreTask.apply` with a transaction for each version. Reduced and empty versions are correct only together with the
    /// versions that overwrote them, so they come last.
    func apply(_ group: VersionGroup) -> StoreReply {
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
            if place >= first.count, store.backlog.deferred.versions > 0 || !store.ledger.hasApplied(others) { break }
            let result = store.execute(StoreTask(VersionGroup(chunks: pieces, empties: []).operation))
            guard case .applied(let changes, let refused) = result else { return result }
            replica.crashGuard.unreported += changes
            hasRefused = hasRefused || !refused.isEmpty
        }
        // This skips what is merged by now, and refuses again what was refused.
        let result = store.execute(StoreTask(group.operation))
        guard case .applied(let changes, let refused) = result else { return result }
        defer { replica.crashGuard.unreported = [] }
        return .applied(changes: replica.crashGuard.unreported + changes, refused: refused)
    }
}
