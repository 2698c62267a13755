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
        let script = try omittingSuspendedIndexes(from: try SchemaScript(files))
        let notes = try recoverLostTables(script)
        let plan = try plan(script, allowDestructive: allowDestructive)
        var report = try plan.isEmpty ? SchemaReport() : applySparingly(plan, script)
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

    private func applySparingly(_ plan: SchemaPlan, _ script: SchemaScript) throws(StoreError) -> SchemaReport {
        guard canSpare else { return try apply(plan, script) }
        // A table may be larger than the memory.
        return try sparingMemory { () throws(StoreError) in try apply(plan, script) }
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

    private func apply(_ plan: SchemaPlan, _ script: SchemaScript) throws(StoreError) -> SchemaReport {
        var plan = plan
        var notes: [String] = []
        while true {
            var current = plan.tables.startIndex
            do throws(StoreError) {
                var report = try plan.isEmpty ? SchemaReport() : apply(plan, script, &current)
                report.notes += notes
                return report
            } catch {
                // This frees the disk space that the failed transaction took in the log.
                if error.isOutOfSpace { _ = try? moveLog() }
                let moved = error.isOutOfSpace ? plan.tables.filter { $0.movesColumnsAlone } : []
                if !moved.isEmpty {
                    // The other changes can still be applied, and the rows are complete in the old order.
                    plan.tables.removeAll { $0.movesColumnsAlone }
                    notes += moved.map { table in
                        "the columns of table \(table.table.shape.name) are not in their declared order, and there is no room to copy its "
                            + "rows: name the columns in INSERT, make room, and reload the schema"
                    }
                    continue
                }
                // The definitions were tried out, so most likely it is a row: looking at each tells.
                guard error.isRefusedValue || error.isOfSchema, current < plan.tables.endIndex, plan.tables[current].change != nil,
                    !plan.tables[current].movesRowByRow
                else { throw error }
                plan.tables[current].movesRowByRow = true
            }
        }
    }

    /// - Parameter current: the table that is being changed, for whoever catches an error.
    private func apply(_ plan: SchemaPlan, _ script: SchemaScript, _ current: inout Int) throws(StoreError) -> SchemaReport {
        var report = SchemaReport()
        let adopted = plan.tables.filter(\.isAdopted)
        // ALTER TABLE looks at the rows with expressions that it compiles while it runs.
        if plan.tables.contains(where: { $0.change != nil }) { connection.addNewerFunctions() }
        report.adoption = try write(changesMemory: true) { () throws(StoreError) in
            // Records are about the columns as they were, and so are triggers.
            try clocks.fold()
            try ExactValues.unwatch(connection)
            if !adopted.isEmpty, let note = try CorrosionTables.remove(from: connection) { report.notes.append(note) }
            try connection.guardingLater { () throws(StoreError) in
                for table in plan.tables {
                    try apply(table, script, &report)
                    current += 1
                }
            }
            for name in plan.droppedTables { try dropTable(name, &report) }
            for name in plan.foregoneTables { _ = try SchemaBookkeeping.noteDropped(connection, DroppedName(table: name)) }
            try reloadCatalog()
            for rebuilt in report.rebuiltTables {
                guard let table = catalog.table(named: rebuilt.table) else { continue }
                try holdConversions(of: rebuilt.columns, from: rebuilt.old, in: table)
            }
            report.rebuiltTables = []
            var adoption = Adoption(store: self)
            for plan in adopted { try adoption.adopt(plan.table) }
            return adoption.rows
        }
        upkeepState.schemaChanged()
        report.sort()
        return report
    }

    private func apply(_ plan: SchemaPlan.TablePlan, _ script: SchemaScript, _ report: inout SchemaReport) throws(StoreError) {
        let shape = plan.table.shape
        for index in plan.droppedIndexes {
            try connection.execute("DROP INDEX IF EXISTS \(quoted(index.name))")
            report.droppedIndexes.append(index.name)
        }
        var created = plan.createdIndexes
        if let change = plan.change {
            if !change.isEmpty || plan.movesRowByRow { created = try alter(plan, change, script, &report) }
        } else {
            try run(shape.sql, at: (plan.table.file, plan.table.line))
            report.createdTables.append(shape.name)
        }
        if plan.isAdopted { report.adoptedTables.append(shape.name) }
        if plan.isAdopted || plan.change == nil { try makeReplicated(shape) }
        try make(created, of: plan.table, script)
        report.createdIndexes += plan.createdIndexes.map(\.name)
    }

    func make(_ indexes: [IndexShape], of table: SchemaScript.Declaration, _ script: SchemaScript) throws(StoreError) {
        for index in indexes { try run(index.sql ?? "", at: script.indexPlaces[index.name] ?? (table.file, table.line)) }
    }

    /// Runs a statement of a schema file. What SQLite has against it is an error of that place.
    func run(_ sql: String, at place: (file: String, line: Int)) throws(StoreError) {
        do throws(StoreError) {
            try connection.execute(sql)
        } catch {
            guard error.isRefusedValue else { throw error }
            throw .schema(file: place.file, line: place.line, message: error.description)
        }
    }
}

extension StoreError {
    fileprivate var isOfSchema: Bool { if case .schema = self { true } else { false } }
}
