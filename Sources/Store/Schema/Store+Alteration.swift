import PatinaProtocol

/// Changes of a table that is there.
extension Store {
    /// Gives a table its declared form, and returns the indexes that are to be made afterwards.
    func alter(
        _ plan: SchemaPlan.TablePlan, _ change: TableChange, _ script: SchemaScript, _ report: inout SchemaReport
    ) throws(StoreError) -> [IndexShape] {
        let (table, shape, isReplicated) = (plan.table, plan.table.shape, !plan.isAdopted)
        if isReplicated { try dropGuards(change.present.name) }
        let text = change.movesRows || plan.movesRowByRow ? nil : try Redefinition(of: change.present, as: shape)?.text
        var missing = plan.createdIndexes
        if text == nil || change.changesIndexes {
            for index in change.present.createdIndexes { try connection.execute("DROP INDEX IF EXISTS \(quoted(index.name))") }
            missing = shape.createdIndexes
        }
        if let text {
            try redefine(change.present.name, text)
        } else {
            let old = try putAside(change.present.name)
            try run(shape.sql, at: (table.file, table.line))
            let move = try RowMove(into: table, from: change.present, named: old)
            var converted = change.converted
            if plan.movesRowByRow {
                try make(missing, of: table, script)
                missing = []
                try move.runRowByRow(connection, orRefuse: plan.adviceForRows)
                converted = shape.columns.filter { $0.kind == .ordinary && $0.keyPosition == 0 }.map(\.name)
                converted.removeAll { change.present.column(named: $0)?.kind != .ordinary }
            } else {
                try move.run(connection)
            }
            if isReplicated { report.rebuiltTables.append(.init(table: shape.name, old: old, columns: converted)) }
        }
        if isReplicated { try noteChange(shape, change, hasMoved: text == nil) }
        report.addedColumns += change.added.map { "\(shape.name).\($0.name)" }
        report.droppedColumns += change.dropped.map { "\(shape.name).\($0)" }
        report.changedColumns += change.changed.map { "\(shape.name).\($0)" }
        if change.changesConstraints || change.changesOrder { report.changedTables.append(shape.name) }
        return missing
    }

    /// Exchanges the text of a definition, as sqlite.org/lang_altertable.html (section 7) says: the cost does not depend on the rows.
    private func redefine(_ table: String, _ sql: String) throws(StoreError) {
        try connection.editSchema { () throws(StoreError) in
            let update = try connection.prepareUncached("UPDATE sqlite_schema SET sql = ?1 WHERE type = 'table' AND name = ?2")
            try update.bind(1, text: sql)
            try update.bind(2, text: table)
            try update.run()
        }
    }

    /// What clocks and peers have to know of a changed table.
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

/// The text of a declaration that can take the place of that of a table without a look at its rows.
private struct Redefinition {
    let text: String

    /// Nil when the rows are not stored as such a table would store them.
    init?(of present: TableShape, as declared: TableShape) throws(StoreError) {
        text = Self.rename(declared, as: present.name)
        let scratch = try Connection.scratch()
        defer { scratch.close() }
        try scratch.execute(text)
        guard let shape = try scratch.shape(of: present.name) else { return nil }
        let (old, new) = (Self.layout(present), Self.layout(shape))
        guard new.starts(with: old),
            new.count - old.count
                == shape.columns.count(where: { column in
                    column.kind == .ordinary && present.column(named: column.name) == nil
                })
        else { return nil }
        guard Self.ownIndexes(present) == Self.ownIndexes(shape) else { return nil }
    }

    private static func rename(_ declared: TableShape, as name: String) -> String {
        let text = Array(declared.sql.utf8)
        return "CREATE TABLE \(quoted(name)) (\(String(decoding: text[TableSyntax(text).start...], as: UTF8.self))"
    }

    private struct StoredColumn: Equatable {
        var name: String
        var affinity: Affinity
        var kind: ColumnShape.Kind
    }

    private static func layout(_ shape: TableShape) -> [StoredColumn] {
        shape.columns.filter { $0.kind != .virtualGenerated }.map {
            StoredColumn(name: folded($0.name), affinity: shape.affinity(of: $0), kind: $0.kind)
        }
    }

    /// Those that SQLite makes for constraints, and finds by the order of the constraints.
    private static func ownIndexes(_ shape: TableShape) -> [[String]] {
        shape.indexes.filter { $0.origin != .created }.map { [folded($0.name), $0.entries] }
    }
}
