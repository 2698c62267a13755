import PatinaCore

/// What one step of `Store.upkeep` did.
public struct StoreUpkeep: Hashable, Sendable {
    /// For the node's copy of the ledger.
    public var changes: [LedgerChange] {
        get { update.encoded }
        set { update = StoreUpdate(encoded: newValue) }
    }
    /// The form of `changes` that the simulator and the runtime use.
    package var update = StoreUpdate()
    /// Another step has something to do.
    public var hasMore = false

    public init() {}
}

extension Store {
    /// True when `upkeep` has something to do: right after opening, after the schema changed, and after a table was resumed.
    public var needsUpkeep: Bool {
        replica.upkeepState.retried != nil || replica.upkeepState.held != nil || replica.upkeepState.mayHaveCleanup || arePausesDue
    }

    /// Does a bounded part of what a change of the schema leaves to be done, in one short transaction: merges versions that waited for
    /// it, then clears away what was dropped. To be called whenever there is nothing better to do, until it says that there is no more.
    /// When it is cut off by a crash, it goes on after the next start.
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

    /// Nil when there is nothing of that kind to do.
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
