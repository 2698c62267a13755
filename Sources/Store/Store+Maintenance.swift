import PatinaCore

extension Store {
    /// Free pages that are kept for what comes next, and pages that one step gives back.
    static var keptFreePages: Int64 { 256 }
    static var vacuumPages: Int64 { 64 }

    /// Does one bounded step of a task: a few hundred rows or pages, and at most one commit. Deterministic; the age of things is told by
    /// `StoreOptions.wallClock`.
    ///
    /// - Returns: true when there is more to do at once; false when the pass is over, and the next one may wait.
    public func maintain(_ task: MaintenanceTask) throws(StoreError) -> Bool {
        try checkUsable()
        do throws(StoreError) {
            switch task {
            case .clocks: return try foldClocks(rows: MaintenanceStep.rows)
            case .tombstones: return try tombstones.step(backlog, catchUp, self)
            case .keyLists:
                if try keyLists.step(replica, self) { return true }
                if catalog.mayHaveHeld { replica.upkeepState.held = HeldCursor(isThorough: true) }
                return false
            case .vacuum: return try pruneWriteLog() ? true : vacuum()
            case .ledger:
                try writePostponedRanges()
                return false
            }
        } catch {
            note(error)
            throw error
        }
    }

    private func vacuum() throws(StoreError) -> Bool {
        let free = try connection.integer("PRAGMA freelist_count")
        guard free > Self.keptFreePages else { return false }
        try connection.execute("PRAGMA incremental_vacuum(\(min(free - Self.keptFreePages, Self.vacuumPages)))")
        // A database that was not made by us may not know how.
        let left = try connection.integer("PRAGMA freelist_count")
        return left < free && left > Self.keptFreePages
    }

    /// Takes the node's report on its progress. An engine that sets `StoreOptions.awaitsCatchUp` calls this at the start and every few
    /// seconds, in order with the node's store operations.
    ///
    /// - Parameters:
    ///   - hasFullHistory: `Node.hasFullHistory`.
    ///   - isAudited: the rows are known not to have suffered from an absence.
    package func noteProgress(hasFullHistory: Bool, isAudited: Bool) throws(StoreError) {
        guard options.forgetsDeletions else { return }
        try checkUsable()
        try catchUp.noteProgress(hasFullHistory: hasFullHistory, isAudited: isAudited, replica, self)
    }

    /// How long the node was not running, if that was more than half of a retention and no audit has cleared it.
    package var longAbsence: Duration? { catchUp.current.flatMap { $0.absence > 0 ? .nanoseconds($0.absence) : nil } }
}
