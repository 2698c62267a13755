import PatinaCore

/// What the writer keeps in memory about the shared schema. All of it can be derived from the database again.
final class SharedSchemaState {
    /// Statements are examined for DDL: the store is configured for a shared schema, or has records of one.
    @exclusivity(unchecked) var isActive: Bool
    /// Why DDL is refused at present.
    var refusal: String?
    /// See `Store.purgeHorizon`.
    var purgeHorizon = Int64.max
    /// The resolved records; nil when they must be read again.
    var declarations: SchemaDeclarations? { didSet { (discards, unseen) = (nil, nil) } }
    var decoded = SchemaRecordCache()
    /// Each is nil when it must be read again.
    var discards: Discards?
    var unseen: UnseenGroups?
    /// The schema changes of the open transaction; nil if it has made none.
    var transaction: SchemaTransaction? { didSet { hasTransaction = transaction != nil } }
    @exclusivity(unchecked) private(set) var hasTransaction = false

    /// The tables must be compared with their declarations.
    @exclusivity(unchecked) var isDue = false
    /// The ids of the tables that have everything that needs no rebuild, in the order in which they are rebuilt.
    @exclusivity(unchecked) var rebuilding: [String] = []
    /// Why a table's last step failed, by id. Such a table is skipped until the next retry.
    var failures: BytewiseDictionary<StoreError> = [:]
    /// The steps that each table has had since the last retry, by id.
    var attempts: BytewiseDictionary<Int> = [:]
    /// After a batch of tables has failed, this many are changed one by one.
    var isolatedSteps = 0
    /// There may be values to restore, or dropped objects whose retention has expired.
    @exclusivity(unchecked) var mayHaveWrites = false

    /// The last result of `SchemaDescriber.inForce`, and the revisions for which it holds.
    var inForce: (revision: UInt64, version: Int64, schema: DeclaredSchema, hash: UInt64)?
    /// The changes that lost; nil when they must be computed again.
    var lost: SharedSchemaStatus.LostChanges?

    /// See `Store.isBehindPeers`.
    var isBehind = false
    /// See `Store.migrations.support` and `Store.migrations.broker`.
    var support = MigrationSupport.complete
    var broker: MigrationClaim.Broker?
    /// See `StoreMigrations.terms`.
    var terms = MigrationTerms.none
    /// The open transaction, if it is a client's.
    var client: ClientTransaction?
    /// The migration for which tables are held may have committed.
    var isHoldFinal = false
    /// The ids of the tables that another host is migrating.
    var heldTables = BytewiseSet() { didSet { isHolding = !heldTables.isEmpty } }
    @exclusivity(unchecked) private(set) var isHolding = false
    /// See `StoreMigrations.count`.
    @exclusivity(unchecked) var migrations: UInt64 = 0
    /// Why a peer's migration was deferred although this node has all that it needs.
    var mergeFailure: StoreError?
    /// See `StoreMigrations.expressionSupport`.
    var expressionSupport = MigrationSupport.complete

    /// See `StoreMigrations.guardDefinitions`.
    @exclusivity(unchecked) var guardsDefinitions = false
    let gate = DefinitionGate()
    /// The last result of `DefinitionGaps`, and whether the gate has exactly that.
    var gaps: (revision: UInt64?, found: [DefinitionGap], isPublished: Bool) = (nil, [], true)

    init(isActive: Bool) { self.isActive = isActive }

    var hasWork: Bool { isDue || !rebuilding.isEmpty || mayHaveWrites }

    /// Called periodically, so that failed steps are retried and retentions expire.
    func retryLater() {
        if !failures.isEmpty { reconsider() }
        if declarations?.isShared == true { mayHaveWrites = true }
    }

    /// Makes `Store.upkeep` examine every table again, including those that have failed.
    func reconsider() {
        (isDue, mayHaveWrites, isolatedSteps, lost) = (true, true, 0, nil)
        (rebuilding, failures, attempts) = ([], [:], [:])
    }
}

/// The schema changes of one local transaction.
struct SchemaTransaction {
    /// The tables as they were when rows were captured (`CaptureBuffer.pinTables`).
    var layouts: [TableDescription] = []
    /// The ids of the tables whose declarations it has changed.
    var tables: [String] = []
    /// The ids of those that were too large to be rebuilt at once. A later statement may have rebuilt them since.
    var postponed: [String] = []
    /// It has done more than drop and purge, which are exempt from the limits on the records.
    var addsDefinitions = false
    /// `CaptureBuffer.rollbacks` after the last statement.
    var rollbacks: Int
    /// The size of the records before the transaction.
    var usage: ClusterRecordTable.Usage
    /// The declarations before it.
    let original: SchemaDeclarations
    /// By table, the id of its last change of that table.
    var changeIDs: BytewiseDictionary<String> = [:]
    /// The tables before it.
    let originalTables: [TableDescription]
    /// It began before its last statement, whose rows subscribers are therefore not told.
    var hasUnrecordedRows = true
    /// The number of its `DiscardRecord`s.
    var recordedDiscards = 0
    /// The ids of all its changes, including those that were rolled back.
    var history: [String] = []
    /// Translates the ids in `layouts`.
    var finalIDs = FinalIDs()
    /// The keys of records, and the position before which their captured events are not replicated.
    var withdrawn: (keys: Set<[Value]>, end: Int) = ([], 0)
}

extension ReplicaState {
    /// The resolved declarations, including those of the open transaction.
    func declarations() throws(StoreError) -> SchemaDeclarations {
        if let known = shared.declarations { return known }
        let resolved = shared.decoded.declarations(of: try records(of: .schema))
        shared.declarations = resolved
        return resolved
    }

    func records(of kind: ClusterRecord.Kind) throws(StoreError) -> [ClusterRecord] {
        guard catalog.table(named: ClusterRecord.table) != nil else { return [] }
        return try ClusterRecordTable.read(kind, connection, reusing: shared.decoded.records(of: kind))
    }

    /// Must be called after the cluster records may have changed other than by local DDL.
    func noticeSchemaRecords() {
        shared.declarations = nil
        if !shared.isActive, catalog.table(named: ClusterRecord.table) != nil {
            // If the records cannot be read now, `Store.upkeep` reads them later.
            shared.isActive = catalog.isShared || (try? ClusterRecordTable.usage(of: .schema, connection).count) != 0
        }
        if shared.isActive { shared.reconsider() }
    }
}
