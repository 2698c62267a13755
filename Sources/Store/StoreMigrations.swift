import PatinaCore

/// What an engine uses of a store for migrations: the lease, and the unseen writes (`docs/internals/schema.md`).
package struct StoreMigrations {
    let store: Store

    private var replica: ReplicaState { store.replica }

    /// Unless all hosts can follow, a transaction with DDL replicates as in release 0.5.0. The engine sets it.
    package var support: MigrationSupport {
        get { replica.shared.support }
        nonmutating set { replica.shared.support = newValue }
    }

    /// Whether the other hosts have `MemberFeatures.storedExpressions`. The engine sets it.
    package var expressionSupport: MigrationSupport {
        get { replica.shared.expressionSupport }
        nonmutating set { replica.noteExpressionSupport(newValue) }
    }

    /// Whether DDL may use `ExpressionFunctions`.
    package func allowsExpressionFunctions() throws(StoreError) -> Bool {
        guard ExpressionFunctions.areProvided else { return false }
        return try replica.allowsExpressionFunctions()
    }

    /// Without one, migrations take no lease.
    package var broker: MigrationClaim.Broker? {
        get { replica.shared.broker }
        nonmutating set { replica.shared.broker = newValue }
    }

    /// Applies to the transactions that begin from now on, except those of `transactTogether`, which have their own.
    package var terms: MigrationTerms {
        get { replica.shared.terms }
        nonmutating set { replica.shared.terms = newValue }
    }

    /// Takes the lease for a transaction that is about to begin with these terms. It throws `leasePending` until that is granted.
    package func takeLease(_ terms: MigrationTerms) throws(StoreError) {
        try store.checkUsable()
        try store.refreshStaleMemory()
        if replica.shared.isActive { try MigrationLease(replica: replica).takeFirst(terms) }
    }

    /// Grows with each commit that merges a peer's migration, installs a snapshot, or converts a column here.
    package var count: UInt64 { replica.shared.migrations }

    package var versionTables: [String] { replica.options.sharedSchema.versionTables }
    package var isRebuilding: Bool { !replica.shared.rebuilding.isEmpty }
    package var isHoldingTables: Bool { replica.shared.isHolding }
    /// It holds only the tables that the migration has used.
    package var isHoldFinal: Bool { replica.shared.isHoldFinal }

    /// From now on, a client's statement fails if it would notice that a table differs from its declaration. The engine runs it again
    /// after `StoreError.rebuildPending`, and checks its readers' statements with the same `gate`. Call it after each transaction.
    package func guardDefinitions() throws(StoreError) {
        replica.shared.guardsDefinitions = true
        guard replica.shared.isActive else { return }
        try store.checkUsable()
        try store.refreshStaleMemory()
        try DefinitionGaps(replica: replica).publish(isCommitting: false)
    }

    package var gate: DefinitionGate { replica.shared.gate }

    /// Refuses the clients' writes to these tables from now on, and to no others. While any table is held, DDL is refused too.
    package func hold(tables ids: [String], isFinal: Bool = true) {
        replica.shared.isHoldFinal = isFinal
        replica.shared.heldTables = BytewiseSet(ids.filter { replica.options.builtIn.entry(named: $0) == nil })
        // A restore of a column may have waited.
        if ids.isEmpty { replica.shared.mayHaveWrites = true }
    }

    /// What this node's own versions, apart from those in `seen`, have done to the held tables and to the schema.
    ///
    /// - Parameter others: versions of other writers to look through as well.
    package func missed(by seen: IntervalSet, others: VersionSets = VersionSets()) throws(StoreError) -> MigrationClaim.Missed {
        try store.checkUsable()
        try store.refreshStaleMemory()
        var (unseen, missed) = (others, MigrationClaim.Missed.nothing)
        unseen.insert((replica.ledger[replica.actor]?.complete ?? IntervalSet()).subtracting(seen), of: replica.actor)
        try replica.readStored(unseen) { chunk throws(StoreError) in
            if PauseMark.tableNames(in: chunk.body).contains(where: replica.shared.heldTables.contains) { missed = .writes }
            if IncomingDeclarations.changesSchema(chunk) { missed = .migration }
            return missed != .migration
        }
        return missed
    }

    /// The next of the writes that a drop or a conversion had not seen; empty after the last one.
    package func unseenWrites(after number: Int64 = 0) throws(StoreError) -> [UnseenWrite] {
        try store.describer().unseenWrites(after: number)
    }

    /// Clears the problem for those unseen writes of a change that this node has, on all nodes. `rowsAffected` is their number.
    package func dismissUnseenWrites(of changeID: String) throws(StoreError) -> TransactionOutcome {
        try store.checkUsable()
        var count = 0
        var outcome = try store.sharedSchema.changeSchema { runner throws(StoreError) in
            count = try runner.dismissUnseenWrites { $0.discard.changeID == changeID }
            guard count == 0 else { return [] }
            throw StoreError(
                StoreErrorDetail(.unknownChange), "this host has no unseen writes of change \(changeID): see `patina schema unseen`")
        }
        outcome.results[0].rowsAffected = count
        return outcome
    }
}
