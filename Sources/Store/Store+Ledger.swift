import PatinaCore

/// The result of an operator's request to merge a buffered version.
package enum BufferedOutcome: Hashable, Sendable {
    /// The version is already merged, incomplete or unknown.
    case notBuffered
    /// The version is still deferred. The reason is that of all deferred versions, if known.
    case waiting(reason: String?)
    case merged(lastSequence: UInt64)
}

/// Access to the stored ledger, for operators and engines.
extension Store {
    /// Reads the ledger from the database, and adds the postponed ranges. It costs a few statements for each actor.
    package func storedLedger() throws(StoreError) -> VersionLedger {
        try checkUsable()
        var ranges = replica.unwritten
        return try ranges.reload(connection, replica.sites, ownSite: replica.ownSite)
    }

    /// Writes the postponed ranges, and reloads `ledger` from the database.
    package func reconcileLedger() throws(StoreError) {
        try checkUsable()
        try writePostponedRanges()
        try reloadLedger()
    }

    /// Tries now to merge a version whose chunks are all buffered. `upkeep` does this automatically after each schema change.
    ///
    /// - Returns: the outcome, and the changes for the node's copy of the ledger.
    package func mergeBuffered(_ actor: ActorID, version: UInt64) throws(StoreError) -> (BufferedOutcome, [LedgerChange]) {
        try checkUsable()
        guard let partial = ledger[actor]?.partials[version], partial.missing.isEmpty, let site = replica.sites.ordinal(of: actor) else {
            return (.notBuffered, [])
        }
        replica.clusterRecordRevision += 1
        let changes = try replica.skippingResumedTables { () throws(StoreError) in
            try deferredMerger.merge([DeferredPosition(written: 0, site: site, version: version)])
        }
        guard ledger.isComplete(actor, version) else { return (.waiting(reason: waitingReason), changes) }
        return (.merged(lastSequence: partial.lastSequence), changes)
    }

    /// Whether readers may lack a row of these complete versions, because an update of that row waits for its insert.
    package func hidesRows(of versions: VersionSets) throws(StoreError) -> Bool {
        guard waitingUpdates > 0 else { return false }
        try checkUsable()
        for (actor, set) in versions {
            guard let site = replica.sites.ordinal(of: actor) else { continue }
            for version in set.ranges.joined() where try hidesRows(of: version, by: actor, site: site) { return true }
        }
        return false
    }

    private func hidesRows(of version: UInt64, by actor: ActorID, site: Int) throws(StoreError) -> Bool {
        func firstWaiting(in table: String?) throws(StoreError) -> UInt64? {
            let statement = try connection.statement(
                """
                SELECT version FROM __patina_held_rows
                WHERE site = ?1 AND version >= ?2 AND reason = ?3 AND ?4 IN ('', table_name) ORDER BY version LIMIT 1
                """)
            defer { statement.reset() }
            try statement.bind(1, site)
            try statement.bind(2, version)
            try statement.bind(3, text: HeldTotals.waitingReason)
            try statement.bind(4, text: table ?? "")
            return try statement.step() ? statement.unsigned(0) : nil
        }
        let first = try firstWaiting(in: nil)
        let mayLackAnyTable = backlog.waitingUpdates?.reduced[actor]?.contains(version) == true
        guard first != nil || mayLackAnyTable else { return false }
        // Nothing says which version has overwritten a cell, so any later waiting update of the same writer and table may have.
        guard first != version, let stored = try Bookkeeping.readVersion(connection, site: site, version, actor: actor),
            let tables = try? KeyList.tables(stored.keys, in: catalog)
        else { return true }
        if !KeyPages.isHead(stored.keys), try VersionRows(stored, clocks: clocks, thin: nil).ties != .reduced { return false }
        if mayLackAnyTable { return true }
        for table in tables.compactMap(catalog.table(withID:)) where try firstWaiting(in: table.wireID) != nil { return true }
        return false
    }

    /// The complete versions of an actor that would survive a crash of the process now.
    package func durableVersions(of actor: ActorID) -> IntervalSet {
        var versions = ledger[actor]?.complete ?? IntervalSet()
        for (site, postponed) in replica.unwritten.postponed.sites where replica.sites.actors[site] == actor { versions.remove(postponed) }
        return versions
    }

    /// Writes the `PostponedRanges`, if there are any.
    func writePostponedRanges() throws(StoreError) {
        let postponed = replica.unwritten.postponed
        guard !postponed.isEmpty else { return }
        try replica.writeRanges(self) { () throws(StoreError) in try replica.unwritten.write(postponed.sites, replica.rangeTarget) }
        replica.unwritten.postponed = PostponedRanges()
    }

    /// Stores the version numbers that are known to be skipped. After a restart, the node could not tell them from missing versions.
    package func keep(_ versions: AbsentVersions) throws(StoreError) {
        try checkUsable()
        try write { () throws(StoreError) in try AbsentVersions.write(versions.bytes, connection) }
    }

    /// The bytes that `keep` stored last; empty when there are none.
    package func absentVersions() throws(StoreError) -> [UInt8] { try AbsentVersions.read(connection) }
}
