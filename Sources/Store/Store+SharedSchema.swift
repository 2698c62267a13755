import PatinaCore

/// The shared schema (`Sources/Store/schema-rules.md`).
extension Store {
    /// True once this database follows a shared schema, or has the record that makes the cluster's schema shared. `applySchema` then only
    /// reports differences.
    package var isSchemaShared: Bool {
        catalog.isShared || replica.shared.isActive && !isClosed && (try? replica.declarations().isShared) == true
    }

    /// Why DDL is refused at present, such as a member with an older release; nil if it is accepted. The engine sets it.
    package var ddlRefusal: String? {
        get { replica.shared.refusal }
        set { replica.shared.refusal = newValue }
    }

    /// While the engine sets this, the store refuses to drop or convert data, and to change the schema and rows together.
    package var isBehindPeers: Bool {
        get { replica.shared.isBehind }
        set { replica.shared.isBehind = newValue }
    }

    /// A dropped table is purged only if its retention expired before this time, in milliseconds since 1970. A purge deletes the table on
    /// every node, so the engine advances the time only when this node cannot have missed a revert.
    package var purgeHorizon: Int64 {
        get { replica.shared.purgeHorizon }
        set { replica.shared.purgeHorizon = newValue }
    }

    /// Changes whenever `schemaInForce` may have changed, also inside a transaction and with its rollback. It never repeats.
    package var schemaRevision: UInt64 { replica.schemaRevision }

    /// The schema is shared, or will be once this node has synced.
    package var acceptsDDL: Bool { replica.shared.isActive }

    /// The visible tables as this node has them now, in both modes and including the effects of an open transaction.
    package func schemaInForce() throws(StoreError) -> DeclaredSchema { try describer().inForce().schema }

    /// Like `schemaInForce`, but with the tables in the order in which this node created them. Tables that it does not replicate are last.
    /// A table that waits for a rebuild already has its new definition, if no statement can see the old one.
    package func schemaInCreationOrder() throws(StoreError) -> DeclaredSchema { try describer().inCreationOrder() }

    /// A hash of the visible replicated tables without the built-in ones, and 0 if there are none. It is equal on two nodes with the same
    /// schema, in both modes.
    package func schemaHash() throws(StoreError) -> UInt64 { try describer().inForce().hash }

    /// The resolved declarations, including hidden tables. They are empty while the schema is not shared.
    ///
    /// - Parameter names: tables, in lower case, to which foreign keys are listed even while they are not declared.
    package func declaredSchema(withForeignKeysTo names: Set<String> = []) throws(StoreError) -> DeclaredSchema {
        try checkUsable()
        let declarations = try replica.declarations()
        return names.isEmpty ? declarations.schema : declarations.schema(withForeignKeysTo: names)
    }

    package func sharedSchemaStatus() throws(StoreError) -> SharedSchemaStatus { try describer().status() }

    package func schemaHistory() throws(StoreError) -> SchemaHistory { try describer().history() }

    /// The files as a seed, if only `seedSharedSchema` can create their tables, and this database has none of its own yet.
    package func schemaSeed(in files: [SchemaFile]) throws(StoreError) -> SchemaSeed? {
        guard options.sharedSchema.isEnabled, !files.isEmpty, !isSchemaShared, try schemaHash() == 0 else { return nil }
        return try SchemaSeed(files, allowsLocalConstraints: options.sharedSchema.allowsLocalConstraints)
    }

    /// Creates the tables of the files, declares all replicated tables, and makes the cluster's schema shared. The report's
    /// `adoption` includes the version with the declarations. If the schema is shared already, it only reports differences.
    package func seedSharedSchema(_ files: [SchemaFile] = []) throws(StoreError) -> SchemaReport {
        try sharedSchema.seed(files)
    }

    /// Undoes a change of the history by a new change. The outcome's only result has the notices.
    ///
    /// - Parameter acceptsGaps: restores a dropped column although this node may lack some of its values.
    package func revertSchemaChange(_ id: String, by token: String? = nil, acceptsGaps: Bool = false) throws(StoreError)
        -> TransactionOutcome
    {
        try checkUsable()
        return try sharedSchema.changeSchema { runner throws(StoreError) in try runner.revert(id, by: token, acceptsGaps: acceptsGaps) }
    }

    package var migrations: StoreMigrations { StoreMigrations(store: self) }

    func describer() throws(StoreError) -> SchemaDescriber {
        try checkUsable()
        if !connection.isInTransaction { try refreshStaleMemory() }
        return SchemaDescriber(replica: replica)
    }

    var sharedSchema: SharedSchemaDriver { SharedSchemaDriver(store: self) }

    /// Runs a client's statements inside the open transaction.
    @inline(__always)
    func runStatements(_ statements: [Statement], _ willRun: () -> Void) throws(StoreError) -> [StatementResult] {
        var returned = 0
        guard replica.shared.isActive else { return try statementRunner.run(statements, willRun, &returned) }
        return try sharedSchema.runWithDDL(statements, willRun)
    }
}
