import PatinaCore
import PatinaSQLite

/// Who changes the schema, when, and what the node's configuration allows.
package struct DDLContext: Hashable, Sendable {
    /// Since 1970.
    package var milliseconds: Int64
    package var actor: ActorID
    /// Shown in the history.
    package var author: String
    /// Accepts UNIQUE, foreign keys and a primary key that is added later.
    package var allowsLocalConstraints: Bool
    /// The names of the tables that have a setting in the configuration, which stays with them through a rename.
    package var configuredTables: [String] = []

    package init(milliseconds: Int64, actor: ActorID, author: String = "", allowsLocalConstraints: Bool = false) {
        (self.milliseconds, self.actor, self.author, self.allowsLocalConstraints) = (milliseconds, actor, author, allowsLocalConstraints)
    }
}

/// A dropped column that a revert declared again. The values that were archived for the id `from` belong in the column `to`.
package struct RestoredColumn: Hashable, Sendable {
    package let table: String
    package let from: String
    package let to: String
}

/// The outcome of a change to the declarations.
package struct SchemaEdit: Hashable, Sendable {
    /// The records to write in one transaction, including the entry of the history. Empty if nothing changes.
    package var changes: [ClusterRecordChange] = []
    package var changeID: String?
    /// The ids of the tables that changed, appeared or disappeared.
    package var tables: [String] = []
    /// What the client should be told.
    package var notices: [String] = []
    package var restoredColumns: [RestoredColumn] = []
    /// False if it only drops, restores or purges objects.
    package var addsDefinitions = false
}

extension SchemaDeclarations {
    /// Changes the declarations as the statement says. They stay as they are if it throws.
    package mutating func apply(_ statement: DDLStatement, _ context: DDLContext) throws(DDLError) -> SchemaEdit {
        let plan = try DeclarationEditor.plan(self, context) { editor throws(DDLError) in try editor.run(statement.command) }
        return try commit(plan, statement: statement.text, context)
    }

    /// Undoes a change with a new one.
    package mutating func revert(_ entry: SchemaHistoryEntry, _ context: DDLContext) throws(DDLError) -> SchemaEdit {
        let plan = try DeclarationEditor.plan(self, context) { editor throws(DDLError) in try editor.revert(entry) }
        return try commit(plan, statement: "-- revert \(entry.id): \(entry.statement)", context)
    }

    /// Makes the schema shared, and declares the tables of `DeclaredSchema(describing:)` under their ids. It skips ids that were ever used.
    package mutating func seed(_ schema: DeclaredSchema, _ context: DDLContext) throws(DDLError) -> SchemaEdit {
        var plan = SchemaWritePlan(milliseconds: context.milliseconds)
        (plan.sharesSchema, plan.isRevertible) = (!isShared, false)
        let tables = schema.tables.filter { records[$0.id] == nil }
        for var table in tables {
            if !context.allowsLocalConstraints {
                for rule in table.rules where table.localOnly(rule) != nil {
                    plan.notices.append("\(rule.label) of table '\(table.name)' is left out: it needs [db] constraints = \"local\"")
                }
                table.rules = table.rules.filter { table.localOnly($0) == nil }
            }
            guard !([table.id] + table.columns.map(\.id)).contains(where: { $0.utf8.contains(SchemaRecordKey.separator) }) else {
                throw DDLError(.invalidDefinition, "a name in table '\(table.name)' has a control character: rename it", table: table.name)
            }
            plan.write(from: nil, to: table, TableRecords(id: table.id))
        }
        return try commit(plan, statement: "-- share the schema, with \(tables.count) \(tables.count == 1 ? "table" : "tables")", context)
    }

    /// Removes a hidden table for good. It does nothing for any other table.
    package mutating func purge(table id: String, _ context: DDLContext) throws(DDLError) -> SchemaEdit {
        guard let table = table(id: id), table.isHidden else { return SchemaEdit() }
        var plan = SchemaWritePlan(milliseconds: context.milliseconds)
        (plan.table, plan.isRevertible) = (id, false)
        plan.remove(.table, records[id] ?? TableRecords(id: id))
        return try commit(plan, statement: "-- purge the dropped table \(quotedIfNeeded(table.name))", context)
    }

    private mutating func commit(_ plan: SchemaWritePlan, statement: String, _ context: DDLContext) throws(DDLError) -> SchemaEdit {
        var edit = SchemaEdit(notices: plan.notices, restoredColumns: plan.restoredColumns)
        guard plan.sharesSchema || !plan.writes.isEmpty else { return edit }
        var hasher = Fingerprint.Hasher()
        hasher.combine(context.actor)
        hasher.combine(statement)
        let order = max(UInt64(clamping: context.milliseconds), min(latest.order, .max - 1) + 1)
        let stamp = SchemaStamp(order: order, origin: UInt32(truncatingIfNeeded: hasher.finish().low))
        var entry = SchemaHistoryEntry(
            stamp: stamp, milliseconds: context.milliseconds, actor: context.actor,
            author: context.author.prefix(bytes: SchemaHistoryEntry.authorByteLimit),
            statement: statement.prefix(bytes: SchemaHistoryEntry.statementByteLimit), table: plan.table, writes: [],
            isRevertible: plan.isRevertible)
        var written: [ClusterRecord] = []
        if plan.sharesSchema {
            written.append(
                ClusterRecord(kind: .schema, key: SchemaRecordKey.marker, value: SchemaRecordValue(stamp: stamp, payload: []).bytes))
        }
        var room = ClusterRecord.valueByteLimit - 2 * SchemaHistoryEntry.statementByteLimit
        for (key, payload) in plan.writes {
            let value = SchemaRecordValue(stamp: stamp, payload: payload)
            let record = ClusterRecord(kind: .schema, key: key.text, value: value.bytes)
            try Self.checkSize(of: record, table: table(id: key.table)?.name)
            written.append(record)
            let previous = records[key.table]?[key.object][key.attribute]
            room -= record.key.utf8.count + (previous?.payload.count ?? 0) + 32
            if room >= 0 {
                entry.writes.append(SchemaHistoryEntry.Write(key: key, previous: previous, digest: value.digest))
            } else if records[key.table] != nil {
                // The first record of a new table is enough to revert its creation.
                entry.isRevertible = false
            }
        }
        (edit.changes, edit.changeID) = ((written + [entry.record]).map(ClusterRecordChange.put), entry.id)
        edit.tables = update(written)
        edit.addsDefinitions = plan.writes.contains { ![.removed, .hidden, .parent].contains($0.key.attribute) }
        return edit
    }

    private static func checkSize(of record: ClusterRecord, table: String?) throws(DDLError) {
        if record.key.utf8.count > ClusterRecord.keyByteLimit {
            let names = record.key.split(separator: "\u{1F}").first ?? ""
            throw DDLError(
                .limitExceeded,
                "in table '\(table ?? String(names))', the names of the table, a column and an annotation may have "
                    + "\(ClusterRecord.keyByteLimit - 4) bytes together: shorten them", table: table)
        }
        guard record.value.count > ClusterRecord.valueByteLimit else { return }
        throw DDLError(
            .limitExceeded,
            "the definition of one column, index or constraint may have \(ClusterRecord.valueByteLimit) bytes: shorten its default, "
                + "expression or annotations", table: table)
    }
}
