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
        var ranges = unwritten
        return try ranges.reload(connection, sites, ownSite: ownSite)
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
        guard let partial = ledger[actor]?.partials[version], partial.missing.isEmpty, let site = sites.ordinal(of: actor) else {
            return (.notBuffered, [])
        }
        let changes = try sparingResumed { () throws(StoreError) in
            try mergeWaiting([WaitingPlace(written: 0, site: site, version: version)])
        }
        guard ledger.isComplete(actor, version) else { return (.waiting(reason: waitingReason), changes) }
        return (.merged(lastSequence: partial.lastSequence), changes)
    }
}
