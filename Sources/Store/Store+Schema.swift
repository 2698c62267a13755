import PatinaCore

/// Applies schema files to the database.
extension Store {
    /// Brings the database's tables in line with the schema files, in one transaction. It creates tables, adds columns, and creates,
    /// replaces and drops indexes. Tables that no file declares are left unchanged.
    ///
    /// Adding a column replicates nothing. An existing table that is not replicated yet becomes replicated, with its rows. `upkeep` later
    /// removes dropped data and merges the versions that were deferred for this schema.
    ///
    /// Once the cluster's schema is shared, it changes nothing, and the report's notes say how the files differ.
    ///
    /// - Parameter allowDestructive: also changes columns, and drops undeclared columns and the tables that `DROP TABLE IF EXISTS` names.
    ///   Their data is lost on this node.
    /// - Throws: `StoreError.schema`, with file and line, for a declaration that cannot be parsed or replicated, or that would lose data.
    public func applySchema(_ files: [SchemaFile], allowDestructive: Bool = false) throws(StoreError) -> SchemaReport {
        try checkUsable()
        if isSchemaShared {
            if !derived.problems.isEmpty { try derived.retryDerivedData(self) }
            return try sharedSchema.compareWithSharedSchema(files)
        }
        var report = try apply(files, allowDestructive: allowDestructive)
        let declared = BytewiseSet(files.flatMap(\.tableNames).map(folded))
        report.undeclaredTables = SchemaDescriber(replica: replica).applicationTables.map(\.name).filter { !declared.contains(folded($0)) }
        return report
    }

    func apply(_ files: [SchemaFile], allowDestructive: Bool) throws(StoreError) -> SchemaReport {
        let work = files.allSatisfy(options.builtInTables.contains) ? nil : GuardedWork(applying: files)
        if let work { replica.crashGuard.schemaFiles = work }
        let script = try derived.omittingSuspendedIndexes(from: try SchemaScript(files), self)
        let notes = try SchemaEditor(replica).recoverLostTables(script, self)
        let migration = SchemaMigration(script, localVersions)
        let plan = try migration.plan(allowDestructive: allowDestructive)
        var report = SchemaReport()
        if !plan.isEmpty {
            report = try replica.guarding(work) { () throws(StoreError) in
                // A table may be larger than the memory.
                try withBoundedMemory { () throws(StoreError) in try migration.apply(plan, self) { _ = try? checkpoint() } }
            }
        }
        report.notes = notes + report.notes
        return report
    }

    /// True when `applySchema` failed with this error on files that are valid in themselves, and the store can continue with its tables.
    package func canContinue(afterSchemaError error: StoreError) -> Bool {
        guard (try? checkUsable()) != nil, !error.isFatal, !catalog.tables.isEmpty else { return false }
        // Earlier releases accepted such files, and an upgrade must not stop an agent.
        if case .refusedSchema(let refusal) = error { return refusal.isOnlyOfLookalikes }
        return true
    }

    /// Whether `sparingMemory` can help, which requires a real file.
    var canBoundMemory: Bool { if case .file = location { !options.simulated } else { false } }

    /// Calls `Connection.sparingMemory`, and then recreates the temporary triggers that it drops.
    func sparingMemory<Result>(orFails: Bool = false, _ body: () throws(StoreError) -> Result) throws(StoreError) -> Result {
        defer {
            do throws(StoreError) { if failure == nil { try ExactValues.watch(catalog.tables, connection, isFresh: false) } } catch {
                failure = failure ?? error
            }
        }
        return try connection.sparingMemory(orFails: orFails, body)
    }

    func withBoundedMemory<Result>(_ body: () throws(StoreError) -> Result) throws(StoreError) -> Result {
        canBoundMemory ? try sparingMemory(body) : try body()
    }
}
