import PatinaCore

/// Brings the database in line with a set of schema files: it plans the changes, and applies the plan in one transaction.
struct SchemaMigration {
    private let script: SchemaScript
    /// Turns the rows of newly replicated tables into local versions.
    private let writer: LocalVersionWriter

    private var replica: ReplicaState { writer.replica }
    private var connection: Connection { replica.connection }
    private var catalog: Catalog { replica.catalog }

    init(_ script: SchemaScript, _ writer: LocalVersionWriter) {
        self.script = script
        self.writer = writer
    }

    /// Plans the changes, without making any.
    ///
    /// - Throws: the reason why the files cannot be applied, with advice if it concerns a built-in table.
    func plan(allowDestructive: Bool) throws(StoreError) -> SchemaPlan {
        var current = ""
        do throws(StoreError) {
            return try SchemaPlan(script, connection, catalog, allowDestructive: allowDestructive) { current = $0 }
        } catch {
            guard case .schema(let file, let line, let message) = error, let table = try builtInTable(named: current) else { throw error }
            throw .schema(
                file: file, line: line,
                message:
                    "\(message). Agents make \(table) by themselves where no file declares it: declare it as `patina consul schema` prints "
                    + "it, if need be with columns of your own, and nothing has to be lost")
        }
    }

    /// The name of the built-in table, if it exists exactly as agents create it.
    private func builtInTable(named name: String) throws(StoreError) -> String? {
        guard !replica.options.builtInTables.isEmpty else { return nil }
        for made in try SchemaScript(replica.options.builtInTables).tables where folded(made.shape.name) === folded(name) {
            guard let present = try connection.shape(of: made.shape.name),
                let change = try? TableChange(made, present, DefaultValues(), allowDestructive: false), change.isEmpty
            else { continue }
            return made.shape.name
        }
        return nil
    }

    /// Applies the plan. After a failure it tries again with a plan that needs less disk space, or that names the row at fault.
    ///
    /// - Parameter checkpoint: called when the disk is full.
    func apply(_ plan: SchemaPlan, _ owner: some TransactionOwner, checkpoint: () -> Void) throws(StoreError) -> SchemaReport {
        var plan = plan
        var notes: [String] = []
        while true {
            var current = plan.tables.startIndex
            do throws(StoreError) {
                var report = try plan.isEmpty ? SchemaReport() : apply(plan, owner, &current)
                report.notes += notes
                return report
            } catch {
                // This frees the disk space that the failed transaction took in the WAL.
                if error.isOutOfSpace { checkpoint() }
                let moved = error.isOutOfSpace ? plan.tables.filter { $0.movesColumnsAlone } : []
                if !moved.isEmpty {
                    // The other changes can still be applied, and the rows are complete in the old order.
                    plan.tables.removeAll { $0.movesColumnsAlone }
                    notes += moved.map { table in
                        "the columns of table \(table.table.shape.name) are not in their declared order, and there is not "
                            + "enough disk space to copy its rows: name the columns in INSERT statements, free up space, and reload "
                            + "the schema"
                    }
                    continue
                }
                // The definitions were validated, so a row is the likely cause. Copying row by row identifies it.
                guard error.isRefusedValue || error.isOfSchema, current < plan.tables.endIndex, plan.tables[current].change != nil,
                    !plan.tables[current].movesRowByRow
                else { throw error }
                plan.tables[current].movesRowByRow = true
            }
        }
    }

    /// - Parameter current: the index of the table that is being changed, for the caller's error handling.
    private func apply(_ plan: SchemaPlan, _ owner: some TransactionOwner, _ current: inout Int) throws(StoreError) -> SchemaReport {
        var report = SchemaReport()
        let editor = SchemaEditor(replica)
        let adopted = plan.tables.filter(\.isAdopted)
        // ALTER TABLE validates the rows with expressions that it compiles while it runs.
        if plan.tables.contains(where: { $0.change != nil }) { connection.addBackportedFunctions() }
        report.adoption = try owner.write(changesMemory: true) { () throws(StoreError) in
            // Unflushed clocks and temporary triggers refer to the old columns.
            try replica.clocks.flushOverlay()
            try ExactValues.unwatch(connection)
            if !adopted.isEmpty, let note = try CorrosionTables.remove(from: connection) { report.notes.append(note) }
            try connection.guardingLater { () throws(StoreError) in
                let discarded = try editor.beginAlterations(plan.tables)
                for (place, table) in plan.tables.enumerated() {
                    try editor.apply(table, from: discarded[place], script, &report)
                    current += 1
                }
            }
            try editor.dropTables(plan.droppedTables, &report)
            for name in plan.absentDroppedTables { _ = try SchemaBookkeeping.noteDropped(connection, DroppedName(table: name)) }
            try replica.reloadCatalog()
            try SpellingIndexRepair(replica).run()
            for rebuilt in report.rebuiltTables {
                guard let table = catalog.table(named: rebuilt.table) else { continue }
                try HeldValueRetrier(replica: replica).holdConversions(of: rebuilt.columns, from: rebuilt.old, in: table)
            }
            report.rebuiltTables = []
            var adoption = Adoption(writer: writer)
            for plan in adopted { try adoption.adopt(plan.table) }
            return adoption.rows
        }
        replica.schemaWork.schemaChanged()
        report.sort()
        return report
    }
}

extension StoreError {
    fileprivate var isOfSchema: Bool { if case .schema = self { true } else { false } }
}
