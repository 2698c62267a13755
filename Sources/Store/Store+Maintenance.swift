import PatinaCore

/// Runs the background `MaintenanceTask`s.
extension Store {
    /// Performs one bounded step of a task: a few hundred rows or pages, and at most one commit. It is deterministic, and takes the time
    /// from `StoreOptions.wallClock`.
    ///
    /// - Returns: true when the task has more work; false when the pass has ended.
    public func maintain(_ task: MaintenanceTask) throws(StoreError) -> Bool {
        try checkUsable()
        do throws(StoreError) {
            switch task {
            case .clocks: return try flushClocks(rows: MaintenanceStep.rows)
            case .tombstones: return try tombstones.step(backlog, catchUp, self)
            case .keyLists:
                if try keyLists.step(replica, self) { return true }
                if catalog.mayHaveHeld { replica.schemaWork.held = HeldCursor(isThorough: true) }
                return false
            case .vacuum:
                replica.shared.retryLater()
                if replica.shared.mergeFailure.take() != nil { replica.schemaWork.schemaChanged() }
                try replica.saveClockDoubtIfDue(self)
                return try pruneWriteLog() ? true : Vacuum.step(connection)
            case .ledger:
                if replica.shared.mergeFailure?.isPassing == true, replica.shared.mergeFailure.take() != nil {
                    replica.schemaWork.schemaChanged()
                }
                try writePostponedRanges()
                return false
            }
        } catch {
            note(error)
            throw error
        }
    }

    /// Makes the store doubt its wall clock after a jump, so that nothing expires early. An engine calls this before the first write.
    ///
    /// - Parameter steadyClock: nanoseconds since any moment. It cannot be set, and keeps running while the machine is suspended.
    package func watchClock(against steadyClock: @escaping () -> Int64) throws(StoreError) {
        try checkUsable()
        try replica.watchClock(against: steadyClock)
    }

    /// The time in nanoseconds since 1970, for deciding what has outlived `lifetime`; nil while the clock is in doubt.
    package func trustedTime(for lifetime: Duration) -> Int64? { replica.trustedTime(for: lifetime) }

    /// Records the node's progress in catching up. An engine that sets `StoreOptions.awaitsCatchUp` calls this at the start and every few
    /// seconds, in order with the node's store operations.
    ///
    /// - Parameters:
    ///   - hasFullHistory: `Node.hasFullHistory`.
    ///   - isAudited: an audit has confirmed the rows since the node's absence.
    package func noteProgress(hasFullHistory: Bool, isAudited: Bool) throws(StoreError) {
        guard options.forgetsDeletions else { return }
        try checkUsable()
        try catchUp.noteProgress(hasFullHistory: hasFullHistory, isAudited: isAudited, replica, self)
    }

    /// How long the node was not running, if that was more than half of a retention and no audit has cleared it.
    package var longAbsence: Duration? { catchUp.current.flatMap { $0.absence > 0 ? .nanoseconds($0.absence) : nil } }
    /// The writer of a deferred version that cannot be merged, because it changes a row whose tombstone has expired.
    package var outdatedWriter: ActorID? { backlog.outdatedWriter }
}
