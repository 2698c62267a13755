import PatinaCore

/// The result of one step of background schema work (`Store.upkeep`).
public struct StoreUpkeep: Hashable, Sendable {
    /// The changes for the node's copy of the ledger.
    public var changes: [LedgerChange] {
        get { update.encoded }
        set { update = StoreUpdate(encoded: newValue) }
    }
    /// The form of `changes` that the simulator and the runtime use.
    package var update = StoreUpdate()
    /// The local version that the step has written, if any, to be broadcast. `update` reports it as complete.
    package var written: [Chunk] = []
    /// More work remains.
    public var hasMore = false

    public init() {}
}

extension Store {
    /// True when `upkeep` has work: after opening, after a schema change, and after a table was resumed.
    public var needsUpkeep: Bool {
        replica.schemaWork.retried != nil || replica.schemaWork.held != nil || replica.schemaWork.mayHaveCleanup || arePausesDue
            || replica.shared.hasWork && !isTakingSharedSnapshot
    }

    /// The tables must stay as the snapshot's sender has them until it is installed or abandoned.
    var isTakingSharedSnapshot: Bool { snapshots.incoming?.head?.declarations != nil }

    /// Performs one step of the background work that follows a schema change, in one short transaction. It puts the shared
    /// schema's declarations into force, merges deferred versions, retries held values, rebuilds tables, and removes dropped data.
    ///
    /// Call it whenever the writer is idle, until it reports that no work remains. After a crash, the work resumes at the next start.
    public func upkeep() throws(StoreError) -> StoreUpkeep {
        try checkUsable()
        var done = StoreUpkeep()
        var turns = replica.schemaWork.turns
        if replica.shared.hasWork, !isTakingSharedSnapshot, try followSharedSchema(&done) { turns = [] }
        for (place, work) in turns.enumerated() {
            do throws(StoreError) {
                guard let changes = try takeStep(of: work) else { continue }
                done.update.changes = changes
                if !changes.isEmpty { replica.clusterRecordRevision += 1 }
            } catch {
                replica.schemaWork.turn = turns[(place + 1) % turns.count]
                throw error
            }
            break
        }
        if replica.schemaWork.mayTakeRefused {
            done.update.mayAcceptRefused = true
            (replica.schemaWork.hasRefused, replica.schemaWork.hasWithheld, replica.schemaWork.mayTakeRefused) = (false, false, false)
        }
        if heldValues + waitingUpdates == 0, replica.schemaWork.held?.isThorough == false { replica.schemaWork.held = nil }
        backlog.waitingUpdates?.tidy(hasDeferredVersions: waitingVersions > 0)
        done.hasMore = needsUpkeep
        return done
    }

    /// Takes a step that must precede the other kinds of work. Returns false if there is none.
    private func followSharedSchema(_ done: inout StoreUpkeep) throws(StoreError) -> Bool {
        try refreshStaleMemory()
        if replica.shared.isDue {
            try SchemaReconciler(replica, self).step()
        } else if replica.shared.mayHaveWrites, replica.schemaWork.retried == nil {
            done.written = try sharedSchema.writeForSharedSchema()
            if let id = done.written.first?.id { done.update.changes = [.completed(id.actor, versions: id.version...id.version)] }
        } else {
            return false
        }
        return true
    }

    /// Returns nil when there is no work of that kind.
    private func takeStep(of work: SchemaWorkState.Work) throws(StoreError) -> [LedgerChange]? {
        switch work {
        case .waiting:
            if let changes = try resumeTables() { return changes }
            guard let last = replica.schemaWork.retried else { return nil }
            if last == .start { backlog.deferralReasons = DeferralReasons() }
            let changes = try replica.skippingResumedTables { () throws(StoreError) in try deferredMerger.retry(after: last) }
            // An earlier release may have deferred these versions.
            createBuiltInTables(forRemote: backlog.deferralReasons.missingTables)
            return changes
        case .held:
            guard let cursor = replica.schemaWork.held, heldValues + waitingUpdates > 0 || cursor.isThorough else { return nil }
            replica.schemaWork.held = try HeldValueRetrier(replica: replica).retryHeld(cursor, backlog, self)
        case .rebuild:
            guard !replica.shared.rebuilding.isEmpty, !isTakingSharedSnapshot else { return nil }
            try SchemaReconciler(replica, self).rebuildStep()
        case .cleanup:
            guard replica.schemaWork.mayHaveCleanup else { return nil }
            try SchemaCleanup(replica: replica).step(keeping: snapshots.incoming?.prefix, self)
        }
        return []
    }
}
