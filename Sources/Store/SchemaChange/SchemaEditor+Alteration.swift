import PatinaCore

/// Alterations of an existing table.
extension SchemaEditor {
    /// Gives a table its declared form, and returns the indexes that must be created afterwards.
    func alter(
        _ plan: SchemaPlan.TablePlan, _ change: TableChange, _ script: SchemaScript, _ report: inout SchemaReport
    ) throws(StoreError) -> [IndexShape] {
        let (shape, isReplicated) = (plan.table.shape, !plan.isAdopted)
        if isReplicated { try dropGuards(change.present.name) }
        let redefinition = plan.movesRowByRow ? nil : try Redefinition(of: change.present, as: shape)
        var missing = plan.createdIndexes
        var triggers: [(name: String, sql: String)] = []
        if let redefinition {
            try redefine(change.present.name, redefinition.text)
        } else {
            triggers = try connection.foreignTriggers(on: change.present.name)
            missing = try rebuild(plan, change, script, &report)
        }
        if isReplicated { try noteChange(shape, change, hasMoved: redefinition == nil) }
        for trigger in triggers {
            guard change.dropped.isEmpty else {
                // If it named a dropped column, every write to the table would fail.
                report.notes.append("the trigger \(trigger.name) was dropped, because table \(shape.name) lost columns")
                continue
            }
            try connection.execute(trigger.sql)
        }
        report.addedColumns += change.added.map { "\(shape.name).\($0.name)" }
        report.droppedColumns += change.dropped.map { "\(shape.name).\($0)" }
        report.changedColumns += change.changed.map { "\(shape.name).\($0)" }
        if change.changesConstraints || change.changesOrder { report.changedTables.append(shape.name) }
        return missing
    }

    /// Moves the rows into a new table with the declared definition. Returns the indexes that still have to be created.
    private func rebuild(
        _ plan: SchemaPlan.TablePlan, _ change: TableChange, _ script: SchemaScript, _ report: inout SchemaReport
    ) throws(StoreError) -> [IndexShape] {
        let (table, shape) = (plan.table, plan.table.shape)
        let old = try discard(change.present.name)
        try run(shape.sql, at: (table.file, table.line))
        if NormalizedTable(shape).hasAutoincrement {
            // The AUTOINCREMENT counter was renamed with the old table, and may be above every remaining key.
            try connection.execute("UPDATE sqlite_sequence SET name = \(quotedText(shape.name)) WHERE name = \(quotedText(old))")
        }
        let move = try RowMove(into: table, from: change.present, named: old)
        var converted = change.converted
        if plan.movesRowByRow {
            try make(shape.createdIndexes, of: table, script)
            try move.runRowByRow(connection, orRefuse: plan.adviceForRows)
            converted = shape.replicatedColumns.map(\.name).filter { change.present.column(named: $0)?.kind == .ordinary }
        } else {
            try move.run(connection)
        }
        if !plan.isAdopted { report.rebuiltTables.append(.init(table: shape.name, old: old, columns: converted)) }
        return plan.movesRowByRow ? [] : shape.createdIndexes
    }

    /// Replaces a table's definition in `sqlite_schema`, as sqlite.org/lang_altertable.html (section 7) describes. No row is rewritten.
    func redefine(_ table: String, _ sql: String) throws(StoreError) {
        try connection.editSchema { () throws(StoreError) in
            let update = try connection.prepareUncached("UPDATE sqlite_schema SET sql = ?1 WHERE type = 'table' AND name = ?2")
            try update.bind(1, text: sql)
            try update.bind(2, text: table)
            try update.run()
        }
    }

    /// Updates the guards and the bookkeeping of an altered table.
    private func noteChange(_ shape: TableShape, _ change: TableChange, hasMoved: Bool) throws(StoreError) {
        let id = try tableID(shape.name)
        if hasMoved {
            try connection.execute("UPDATE __patina_tables SET name = \(Value.text(Array(shape.name.utf8)).literal) WHERE id = \(id)")
        }
        try makeGuards(shape)
        try registerColumns(shape, table: id)
        for name in change.dropped where change.present.column(named: name)?.kind == .ordinary {
            try noteDropped(DroppedName(table: shape.name, column: name), table: id)
        }
        if !change.dropped.isEmpty { try SchemaBookkeeping.addCleanup(connection, kind: .sweepClocks, name: shape.name) }
        if !change.redefaulted.isEmpty { try applyDefaults(of: change.redefaulted, shape) }
    }
}
