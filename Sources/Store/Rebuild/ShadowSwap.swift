import PatinaCore

/// Puts a complete shadow table in the place of its table, in time that does not depend on the number of rows.
///
/// The two tables exchange their root pages in `sqlite_schema`. The table thus keeps its name, its triggers, the index of its key and all
/// other unchanged indexes, and the shadow table is left with the old rows.
struct ShadowSwap {
    let replica: ReplicaState
    let plan: RebuildPlan
    let record: RebuildRecord

    private var connection: Connection { replica.connection }
    private var name: String { plan.table.name }

    /// - Parameter register: records the new declaration, and reloads the catalog.
    func run(register: () throws(StoreError) -> Void) throws(StoreError) {
        // Unflushed clocks and temporary triggers refer to the old columns.
        try replica.clocks.flushOverlay()
        try ExactValues.unwatch(connection)
        try RebuildJournal(connection).dropTriggers(record)
        let identity = numberedNames("i", plan.oldIdentity.count).joined(separator: ", ")
        let rejected = "SELECT \(identity) FROM \(quoted(record.rejected))"
        // This removes the rejected rows from the kept indexes.
        try connection.execute(
            "DELETE FROM \(quoted(name)) WHERE (\(plan.oldIdentity.joined(separator: ", "))) IN (\(rejected))"
        )
        try dropOutdatedObjects()
        try exchange()
        let now = replica.options.wallClock() / 1_000_000
        for (place, column) in plan.dropped.enumerated() {
            try ColumnArchive(connection).add(
                .init(
                    table: plan.table.id, column: column.id, archivedAt: now, storage: record.archive(place),
                    identityColumns: plan.oldIdentity.count))
        }
        try register()
        replica.context.stopCapturing()
        try restoreRejectedRows()
    }

    private func names(where condition: String) throws(StoreError) -> [String] {
        let rows = try connection.prepareUncached("SELECT name FROM sqlite_schema WHERE \(condition) ORDER BY name")
        var names: [String] = []
        while try rows.step() { names.append(rows.text(0)) }
        return names
    }

    private var isIndexOfTable: String { "type = 'index' AND tbl_name = \(quotedText(name)) COLLATE NOCASE" }

    private func dropOutdatedObjects() throws(StoreError) {
        let kept = BytewiseSet(plan.keptIndexes.map { folded($0.presentName) })
        for index in try names(where: "\(isIndexOfTable) AND sql IS NOT NULL") where !kept.contains(folded(index)) {
            try connection.execute("DROP INDEX \(quoted(index))")
        }
        // A trigger of another program that names a dropped column would make every write fail.
        if plan.from.columns.contains(where: { plan.to.column(id: $0.id) == nil }) {
            for trigger in try connection.foreignTriggers(on: name) { try connection.execute("DROP TRIGGER \(quoted(trigger.name))") }
        }
        // SQLite could not load a schema in which two objects have one name.
        let wanted = (plan.keptIndexes.map(\.index) + plan.newIndexes).map { quotedText($0.name) }.joined(separator: ", ")
        if let taken = try names(where: "type <> 'trigger' AND NOT (\(isIndexOfTable)) AND name COLLATE NOCASE IN (\(wanted))").first {
            throw .statementRefused(message: "table \(name) cannot get the index \(taken), because that name is in use", sql: "")
        }
    }

    private func exchange() throws(StoreError) {
        let (table, shadow) = (quotedText(name), quotedText(record.shadow))
        let both = "type = 'table' AND name IN (\(table), \(shadow))"
        guard try names(where: both).count == 2, try connection.shape(of: name)?.isWithoutRowid == plan.to.isWithoutRowid else {
            throw .statementRefused(message: "another program has changed table \(name) during its rebuild", sql: "")
        }
        let roots = try connection.integer("SELECT sum(rootpage) FROM sqlite_schema WHERE \(both)")
        let keyIndex = try connection.shape(of: name)?.indexes.first { $0.origin == .primaryKey }?.name ?? ""
        // A table that began in a schema file may have UNIQUE clauses, whose indexes cannot be dropped by name.
        let automatic = try names(where: "\(isIndexOfTable) AND sql IS NULL AND name <> \(quotedText(keyIndex))")
        let leftovers = automatic.indices.map { "\(record.shadow)_leftover_\($0)" }
        var indexes: [(present: String, name: String, table: String, sql: String?)] = zip(automatic, leftovers).map {
            ($0, $1, record.shadow, "CREATE INDEX \(quoted($1)) ON \(quoted(record.shadow)) (0)")
        }
        if plan.table.keying == .rowid { indexes.append((keyIndex, "sqlite_autoindex_\(name)_1", name, nil)) }
        for (present, index) in plan.keptIndexes + plan.newIndexes.enumerated().map({ (record.index($0), $1) }) {
            indexes.append(
                (
                    present, index.name, name,
                    PhysicalSchemaText.createIndex(index.declaration, of: plan.to, name: index.name, tableName: name)
                ))
        }
        // Rows are addressed by rowid, because indexes may exchange their names.
        var edits: [String] = []
        for index in indexes {
            let row = try connection.integer(
                "SELECT rowid FROM sqlite_schema WHERE type = 'index' AND name = \(quotedText(index.present)) COLLATE NOCASE")
            guard row != 0 else { throw .statementRefused(message: "another program has dropped the index \(index.present)", sql: "") }
            // SQLite loads the schema in the order of rowids, so a moved index has to follow its new table.
            edits.append(
                """
                UPDATE sqlite_schema SET name = \(quotedText(index.name)), tbl_name = \(quotedText(index.table)),
                    sql = \(index.sql.map(quotedText) ?? "NULL"), rowid = (SELECT max(rowid) + 1 FROM sqlite_schema) WHERE rowid = \(row)
                """)
        }
        let (old, new) = (plan.definition(storing: plan.from, name: record.shadow), PhysicalSchemaText.createTable(plan.to, name: name))
        edits.append(
            """
            UPDATE sqlite_schema SET rootpage = \(roots) - rootpage,
                sql = CASE name WHEN \(table) THEN \(quotedText(new)) ELSE \(quotedText(old)) END
            WHERE \(both)
            """)
        try connection.editSchema { () throws(StoreError) in
            for edit in edits { try connection.execute(edit) }
        }
        for index in leftovers { try connection.execute("DROP INDEX \(quoted(index))") }
    }

    /// Inserts the rejected rows with their fills, and then applies or holds each written value as a merge would.
    private func restoreRejectedRows() throws(StoreError) {
        let rows = try connection.prepareUncached("SELECT * FROM \(quoted(record.rejected))")
        guard try rows.step() else { return }
        defer { rows.reset() }
        guard let table = replica.catalog.table(withID: plan.table.id) else {
            throw .statementRefused(message: "table \(name) is missing after its rebuild", sql: "")
        }
        let (identities, first) = (plan.oldIdentity.count, plan.oldIdentity.count + plan.separateKey.count)
        let values = (0..<first).map { _ in "?" } + plan.to.replicatedColumns.map { plan.to.shownFill(of: $0).literal }
        let insert = try connection.prepareForMerge("\(plan.insertion(into: name)) VALUES (\(values.joined(separator: ", ")))")
        let common = NameIndex(plan.commonColumns.map(\.name))
        let clocks = replica.clocks
        repeat {
            do throws(StoreError) {
                try insert.bind(rows.values(0..<first))
                try insert.run()
            } catch {
                throw error.isRefusedValue ? ShadowCopier.unfitRow(error, plan, record) : error
            }
            let key = rows.values(first > identities ? identities..<first : 0..<first)
            let (rowid, packed) = (table.keying == .packedKey ? 0 : rows.integer(0), PackedKey.encode(key))
            guard let clock = try clocks.readUnchecked(table, rowid: rowid, packed, 0..<packed.count)?.clock else {
                // Only a value with a clock can be held.
                throw .statementRefused(message: "a row of table \(name) does not fit the new definition: change the row first", sql: "")
            }
            let held = try HeldCells(clocks: clocks).read(table, key: packed).filter { $0.isCurrent(in: clock) }
            let written = clock.cells.map { cell in
                held.first { $0.isOf(cell) }?.value ?? common[table.columns[cell.column].name].map { rows.value(Int32(first + $0)) }
                    ?? .null
            }
            try RowSettlement(clocks: clocks, table: table, rowid: rowid, key: key, packedKey: packed)
                .settle(clock, written: written, held: held)
        } while try rows.step()
    }
}
