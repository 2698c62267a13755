import PatinaCore

/// Keeps updates from creating rows while their inserts are missing (`Sources/Store/merge-rules.md`, "Updates before their inserts").
extension ApplyBatch {
    /// Nil if the version's merge need not be watched.
    func creations(by version: ActorVersion) -> RowCreations? {
        let updates = backlog.waitingUpdates
        updates.beginVersion()
        guard updateRule != .create else { return nil }
        // A migration's tables are already changed, so it cannot wait.
        let isExempt = updates.hasExpired(version) || schema.expected.contains(version)
        return RowCreations(rule: isExempt ? .create : updateRule, updates: updates, waitsForTables: backlog.waitsForTables)
    }

    /// Defers the chunk's version if its merge has failed for lack of a row. Rethrows any other failure.
    mutating func deferUpdate(_ chunk: Chunk, after failure: MergeFailure) throws(MergeFailure) {
        guard usesSavepoints, let reason = backlog.waitingUpdates.wait(ActorVersion(chunk.id.actor, chunk.id.version), after: failure)
        else { throw failure }
        let site = try inStore { () throws(StoreError) in try replica.sites.makeOrdinal(of: chunk.id.actor, replica.connection) }
        try buffer(chunk, try backlog.claimed(by: try Self.decode(chunk), of: chunk.id), site, waitsFor: reason)
    }

    /// Merges the waiting updates whose rows have arrived, in the transaction that brought the rows.
    mutating func mergeReadyUpdates() throws(StoreError) {
        let (updates, rule) = (backlog.waitingUpdates, updateRule)
        guard usesSavepoints, !updates.ready.isEmpty else { return }
        updateRule = .wait
        defer { updateRule = rule }
        // Merging a version may make further ones ready.
        while !updates.ready.isEmpty {
            let ready = updates.ready
            updates.ready = []
            for version in ready { try retry(version) }
        }
        // Versions that were refused or withheld because of these are worth requesting again.
        if backlog.deferred.versions == 0, replica.schemaWork.hasRefused || replica.schemaWork.hasWithheld {
            replica.schemaWork.schemaChanged()
        }
    }

    private mutating func retry(_ version: ActorVersion) throws(StoreError) {
        guard !replica.ledger.isComplete(version.actor, version.version), let site = replica.sites.ordinal(of: version.actor) else {
            return
        }
        try retry(site: site, version: version.version)
    }

    /// Ends the merges of a batch. Throws, which rolls the transaction back, if a group has created a row whose insert may still come.
    mutating func finishUpdates(of group: VersionGroup) throws(StoreError) {
        guard updateRule != .create else { return }
        let updates = backlog.waitingUpdates
        try mergeReadyUpdates()
        guard updateRule == .review, updates.count > 0 || !updates.unreviewed.isEmpty else { return }
        let versions = replica.ledger.unapplied(among: group.required).lazy.flatMap { actor, set in
            set.ranges.joined().lazy.map { ActorVersion(actor, $0) }
        }
        guard versions.allSatisfy(updates.contains) else { return try reviewCreatedRows() }
        // Only waiting updates are left, so the server has no more of their rows than this node.
        for version in versions where usesSavepoints { try retry(version) }
        try mergeReadyUpdates()
    }

    /// Throws, which rolls the transaction back, if a row that updates have created has not got its insert since.
    mutating func reviewCreatedRows() throws(StoreError) {
        let reader = RowMerger(catalog: replica.catalog, clocks: replica.clocks, site: replica.ownSite, version: 0)
        for (change, table, key) in backlog.waitingUpdates.unreviewed
        where try reader.clock(of: change, in: table, key: key)?.mayLackInsert(columns: table.columns.count) == true {
            throw abort(DeferralReason.missingRow(table.name).description, retry: .withIndependentChunks)
        }
    }
}
