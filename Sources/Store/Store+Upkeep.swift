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
    /// More work remains.
    public var hasMore = false

    public init() {}
}

extension Store {
    /// True when `upkeep` has work: after opening, after a schema change, and after a table was resumed.
    public var needsUpkeep: Bool {
        replica.upkeepState.retried != nil || replica.upkeepState.held != nil || replica.upkeepState.mayHaveCleanup || arePausesDue
    }

    /// Performs one step of the background work that follows a schema change, in one short transaction. It merges deferred versions,
    /// retries held values, and removes dropped data.
    ///
    /// Call it whenever the writer is idle, until it reports that no work remains. After a crash, the work resumes at the next start.
    public func upkeep() throws(StoreError) -> StoreUpkeep {
        try checkUsable()
        var done = StoreUpkeep()
        let turns = replica.upkeepState.turns
        for (place, work) in turns.enumerated() {
            do throws(StoreError) {
                guard let changes = try takeStep(of: work) else { continue }
                done.update.changes = changes
            } catch {
                replica.upkeepState.turn = turns[(place + 1) % turns.count]
                throw error
            }
            break
        }
        if replica.upkeepState.mayTakeRefused {
            done.update.mayAcceptRefused = true
            (replica.upkeepState.hasRefused, replica.upkeepState.mayTakeRefused) = (false, false)
        }
        if heldValues == 0, replica.upkeepState.held?.isThorough == false { replica.upkeepState.held = nil }
        done.hasMore = needsUpkeep
        return done
    }

    /// Returns nil when there is no work of that kind.
    private func takeStep(of work: UpkeepState.Work) throws(StoreError) -> [LedgerChange]? {
        switch work {
        case .waiting:
            if let changes = try resumeTables() { return changes }
            guard let last = replica.upkeepState.retried else { return nil }
            if last == .start { backlog.waitingReasons = WaitingReasons() }
            return try replica.sparingResumed { () throws(StoreError) in try deferredMerger.retry(after: last) }
        case .held:
            guard let cursor = replica.upkeepState.held, heldValues > 0 || cursor.isThorough else { return nil }
            replica.upkeepState.held = try HeldValueRetrier(replica: replica).retryHeld(cursor, backlog, self)
        case .cleanup:
            guard replica.upkeepState.mayHaveCleanup else { return nil }
            try SchemaCleanup(replica: replica).step(keeping: copies.taken?.prefix, self)
        }
        return []
    }
}
