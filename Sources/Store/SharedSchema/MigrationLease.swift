import PatinaCore

/// Recognises that a client's open transaction is a migration, and takes the lease for it (`docs/internals/schema.md`, "The lease").
struct MigrationLease {
    let replica: ReplicaState

    private var state: SharedSchemaState { replica.shared }

    /// Whether migrations replicate as one version, with a lease. A peer cannot apply one before the record that shares the schema.
    func isInUse() throws(StoreError) -> Bool {
        let before = if let transaction = state.transaction { transaction.original } else { try replica.declarations() }
        guard state.support != .lacking, before.isShared else { return false }
        if state.support == .complete { return true }
        return try ClusterRecordTable.value(of: DiscardRecord.marker, replica.connection) != nil
    }

    /// Call before the first statement of a client's transaction.
    func begin(_ terms: MigrationTerms, mayRestart: Bool) throws(StoreError) {
        state.client = ClientTransaction(terms: terms, mayRestart: mayRestart)
        guard terms != .none, try isInUse() else { return }
        try takeFirst(terms)
        state.client?.isMigration = true
    }

    /// Takes the lease outside a transaction. It throws `leasePending` until the lease is granted and the members' writes are merged.
    func takeFirst(_ terms: MigrationTerms) throws(StoreError) {
        guard let broker = state.broker, try isInUse() else { return }
        if state.isBehind { throw DDLRunner.behind("run a migration") }
        if state.isHolding { throw .heldByMigration }
        _ = try broker(try claim(.first, of: nil, terms))
    }

    /// The open transaction is a migration from here on. If it can, it starts again, with the lease first.
    func require() throws(StoreError) {
        guard let client = state.client, !client.isMigration, replica.context.bearer?.rights.migrationRefusal == nil, try isInUse() else {
            return
        }
        if let broker = state.broker {
            if client.mayRestart { throw .needsLease }
            if state.isBehind { throw DDLRunner.behind("run a migration") }
            try checkEarlierReads()
            _ = try broker(try claim(.late, of: nil, client.terms))
        }
        state.client?.isMigration = true
    }

    /// Throws if another host has changed a table that the transaction read before it got the writer, or anyone a version table.
    func checkEarlierReads() throws(StoreError) {
        guard let (tables, commit) = state.client?.earlierReads else { return }
        let versionTables = BytewiseSet(replica.options.sharedSchema.versionTables.map(folded))
        if replica.tally?.activity.hasChanged(tables, since: commit, locally: versionTables) == true { throw .migrationMissedWrites }
    }

    /// Call before a statement that is no DDL.
    func willRun(_ statement: Statement) throws(StoreError) {
        state.client?.note(statement.sql)
        guard state.hasTransaction, state.client?.isMigration == false, Self.writes(statement.sql) else { return }
        try require()
    }

    /// Call after statements have run.
    func didRun() throws(StoreError) {
        guard state.client?.isMigration == false else { return }
        guard !state.hasTransaction else { return try writtenTables().isEmpty ? () : require() }
        let versionTables = replica.versionTables
        guard !versionTables.isEmpty, replica.context.buffer.events.contains(where: { versionTables.contains($0.table) }) else { return }
        try require()
    }

    /// The ids of the tables whose rows the open transaction has written, without the control tables.
    func writtenTables() -> [String] {
        WriteLog.counts(of: replica.context.buffer.events).compactMap { counts in
            let pinned = counts.table - CaptureBuffer.firstPinned
            let table = pinned < 0 ? replica.catalog.tables[counts.table].description : state.transaction?.layouts[pinned]
            return table.flatMap { ControlTable.includes($0.name) ? nil : folded($0.wireID) }
        }
    }

    /// Tells the members which tables the transaction has used, and makes sure that it has seen all their writes to those.
    func confirm(tables: [String]) throws(StoreError) -> MigrationClaim.Grant? {
        try state.broker?(try claim(.commit, of: tables, state.client?.terms ?? .none))
    }

    /// - Parameter ids: nil for all of the application's tables.
    private func claim(_ stage: MigrationClaim.Stage, of ids: [String]?, _ terms: MigrationTerms) throws(StoreError) -> MigrationClaim {
        let all = if let ids { ids } else { try replica.declarations().schema.tables.map(\.id) }
        let tables = BytewiseSet(all).sorted().filter { replica.options.builtIn.entry(named: $0) == nil }
        return MigrationClaim(stage, tables: tables, seen: replica.ledger.completeVersions, waivesAbsentHosts: terms == .forced)
    }

    /// A write that changes no row here may have missed the rows of another host. The effect decides for a statement that begins with WITH.
    private static func writes(_ sql: String) -> Bool {
        let text = Array(sql.utf8.prefix(4_096))
        guard let first = SQLScanner.tokens(of: text).first else { return false }
        return ["INSERT", "UPDATE", "DELETE", "REPLACE"].contains(SQLScanner(text).text(of: first))
    }
}

extension Rights {
    /// A migration holds the writes of all hosts, so it needs the right to change the schema.
    package var migrationRefusal: StoreError? { changesSchema ? nil : .forbidden("the token \(name) may not run migrations", sql: nil) }
}

extension ReplicaState {
    /// The places in the catalog of the tables in which migration tools record what they have run.
    fileprivate var versionTables: [Int] {
        if let known = catalog.versionTables { return known }
        let places = options.sharedSchema.versionTables.compactMap(catalog.index(of:))
        catalog.versionTables = places
        return places
    }
}
