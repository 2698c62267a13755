import PatinaCore

/// What came of an operator's wish to have a buffered version merged.
package enum BufferedOutcome: Hashable, Sendable {
    /// It is merged already, parts of it are missing, or nothing of it is here.
    case notBuffered
    /// All of it is here, and it goes on waiting; what versions wait for, as far as that is known.
    case waiting(reason: String?)
    case merged(lastSequence: UInt64)
}

/// What operators ask of the bookkeeping.
extension Store {
    /// What the next start would know: read from the database, with what is postponed. Costs a few statements for each actor.
    package func storedLedger() throws(StoreError) -> VersionLedger {
        try checkUsable()
        var ranges = replica.unwritten
        return try ranges.reload(connection, replica.sites, ownSite: replica.ownSite)
    }

    /// Writes down what is postponed, and reads `ledger` anew from the database.
    package func reconcileLedger() throws(StoreError) {
        try checkUsable()
        try writePostponedRanges()
        try reloadLedger()
    }

    /// Tries to merge a version of which all chunks are buffered, now. `upkeep` does so by itself after each change of the schema.
    ///
    /// - Returns: also what has changed for the node's copy of the ledger.
    package func mergeBuffered(_ actor: ActorID, version: UInt64) throws(StoreError) -> (BufferedOutcome, [LedgerChange]) {
        try checkUsable()
        guard let partial = ledger[actor]?.partials[version], partial.missing.isEmpty, let site = replica.sites.ordinal(of: actor) else {
            return (.notBuffered, [])
        }
        let changes = try replica.sparingResumed { () throws(StoreError) in
            try deferredMerger.merge([WaitingPlace(written: 0, site: site, version: version)])
        }
        guard ledger.isComplete(actor, version) else { return (.waiting(reason: waitingReason), changes) }
        return (.merged(lastSequence: partial.lastSequence), changes)
    }

    /// The complete versions of an actor that a process which ends now finds again when it is started.
    package func lastingVersions(of actor: ActorID) -> IntervalSet {
        var versions = ledger[actor]?.complete ?? IntervalSet()
        for (site, postponed) in replica.unwritten.postponed.sites where replica.sites.actors[site] == actor { versions.remove(postponed) }
        return versions
    }

    /// Writes what is known of versions of which nothing won. Does nothing when there is nothing of the kind.
    func writePostponedRanges() throws(StoreError) {
        let postponed = replica.unwritten.postponed
        guard !postponed.isEmpty else { return }
        try replica.writeRanges(self) { () throws(StoreError) in try replica.unwritten.write(postponed.sites, replica.books) }
        replica.unwritten.postponed = PostponedRanges()
    }

    /// Keeps what is known of numbers that were skipped, for the next start: a node that has just begun could not tell them from versions
    /// that it lacks.
    package func keep(_ versions: AbsentVersions) throws(StoreError) {
        try checkUsable()
        try write { () throws(StoreError) in try AbsentVersions.write(versions.bytes, connection) }
    }

    /// What was kept last; empty when nothing was.
    package func absentVersions() throws(StoreError) -> [UInt8] { try AbsentVersions.read(connection) }
}
