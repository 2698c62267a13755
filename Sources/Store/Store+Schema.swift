import PatinaCore

extension Store {
    /// Brings the database's tables in line with schema files, in one transaction: creates tables, adds columns, creates, replaces and
    /// drops indexes of the tables that the files declare. Tables that no file declares are left alone.
    ///
    /// Throws `StoreError.schema` with file and line for what cannot be parsed or replicated, or would lose data. A column that is added
    /// sends nothing to anybody. A table that exists already, and is not replicated yet, becomes replicated with its rows.
    ///
    /// What was dropped is cleared away, and changes of peers that waited for this schema are merged, step by step in `upkeep`.
    ///
    /// - Parameter allowDestructive: also drops columns that are no longer declared and tables that `DROP TABLE IF EXISTS` names, and
    ///   changes columns: what they held is lost on this node.
    public func applySchema(_ files: [SchemaFile], allowDestructive: Bool = false) throws(StoreError) -> SchemaReport {
        try checkUsable()
        let script = try derived.omittingSuspendedIndexes(from: try SchemaScript(files), self)
        let notes = try SchemaEditor(replica).recoverLostTables(script, self)
        let migration = SchemaMigration(script, localVersions)
        let plan = try migration.plan(allowDestructive: allowDestructive)
        var report = SchemaReport()
        if !plan.isEmpty {
            // A table may be larger than the memory.
            report = try withBoundedMemory { () throws(StoreError) in try migration.apply(plan, self) { _ = try? moveLog() } }
        }
        report.notes = notes + report.notes
        return report
    }

    /// True when `applySchema` failed with this error on files that are valid in themselves, and the store can go on with its tables.
    package func canContinue(afterSchemaError error: StoreError) -> Bool {
        guard (try? checkUsable()) != nil, !error.isFatal, !catalog.tables.isEmpty else { return false }
        // Earlier releases accepted such files, and an upgrade must not stop an agent.
        if case .refusedSchema(let refusal) = error { return refusal.isOnlyOfLookalikes }
        return true
    }

    /// `sparingMemory` makes a difference.
    var canSpare: Bool { if case .file = location { !options.simulated } else { false } }

    /// `Connection.sparingMemory`, for what the store does.
    func sparingMemory<Result>(orFails: Bool = false, _ body: () throws(StoreError) -> Result) throws(StoreError) -> Result {
        defer {
            do throws(StoreError) { if failure == nil { try ExactValues.watch(catalog.tables, connection, isFresh: false) } } catch {
                failure = failure ?? error
            }
        }
        return try connection.sparingMemory(orFails: orFails, body)
    }

    func withBoundedMemory<Result>(_ body: () throws(StoreError) -> Result) throws(StoreError) -> Result {
        canSpare ? try sparingMemory(body) : try body()
    }
}
