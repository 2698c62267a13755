import PatinaCore

/// Undoes a change of the history.
extension DeclarationEditor {
    mutating func revert(_ entry: SchemaHistoryEntry) throws(DDLError) {
        guard entry.isRevertible else { throw Self.refusal(entry, "it is final, or too large for its history to be complete") }
        plan.table = entry.table
        var hidden: [DeclaredTable] = []
        var reappeared: [String] = []
        // The named table comes first, because the foreign keys of the others need the new ids of its columns.
        for id in entry.tables.filter({ $0 === entry.table }) + entry.tables.filter({ $0 !== entry.table }) {
            guard var current = table(id: id), let records = declarations.records[id] else {
                // The foreign keys of a purged table no longer matter.
                if id !== entry.table { continue }
                throw Self.refusal(entry, "its table was dropped and the retention has expired, or the table has not reached this node")
            }
            // A name that the change kept for the loser of a conflict stays.
            let writes = entry.writes.filter { $0.key.table === id && (id === entry.table || $0.key.attribute != .name) }
            if writes.contains(where: { $0.key.object == .table && $0.key.attribute == .creation }) {
                guard !current.isHidden else { throw Self.refusal(entry, "table '\(current.name)' is already dropped") }
                current.isHidden = true
                store(current)
                hidden.append(current)
            } else if id === entry.table || writes.contains(where: { $0.key.attribute == .removed }) {
                if current.isHidden, id === entry.table, !writes.contains(where: { $0.key.attribute == .hidden }) {
                    throw Self.refusal(entry, "table '\(current.name)' is dropped: revert that first")
                }
                let restored = try restored(current, records, undoing: writes, of: entry)
                store(restored)
                if restored.isHidden, !current.isHidden { hidden.append(restored) }
                if !restored.isHidden, current.isHidden || restored.name !== current.name { reappeared.append(id) }
            }
        }
        guard entry.tables.contains(where: { table(id: $0) != declarations.editableTable(id: $0) }) else {
            throw Self.refusal(entry, "it is no longer in force")
        }
        for table in hidden { releaseForeignKeys(to: table, cascades: false) }
        for table in reappeared.compactMap(table(id:)) { adoptForeignKeys(table) }
    }

    private static func refusal(_ entry: SchemaHistoryEntry, _ reason: String) -> DDLError {
        DDLError(.unsupported, "change \(entry.id) cannot be reverted, because \(reason)")
    }

    private mutating func restored(
        _ current: DeclaredTable, _ records: TableRecords, undoing writes: [SchemaHistoryEntry.Write], of entry: SchemaHistoryEntry
    ) throws(DDLError) -> DeclaredTable {
        var earlier = records
        for write in writes where write.key.attribute != .creation {
            let (object, attribute) = (write.key.object, write.key.attribute)
            if attribute != .removed, attribute != .hidden, let now = records[object][attribute], now.digest != write.digest {
                throw Self.refusal(entry, "change \(now.stamp.id) has replaced it: revert that first")
            }
            earlier.set(object, attribute, to: attribute == .removed ? nil : write.previous)
        }
        guard let resolved = ResolvedTable(earlier) else { throw Self.refusal(entry, "its table is incomplete on this node") }
        let known = Set((declarations.local[current.id]?.displaced ?? []).map(\.claim.object))
        if let clash = resolved.displaced.first(where: { !known.contains($0.claim.object) }) {
            throw Self.refusal(entry, "the name '\(clash.claim.name)' is in use: rename or drop what has it")
        }
        var table = resolved.table
        for loser in declarations.displaced where loser.claim.table === table.id {
            if !writes.contains(where: { $0.key.object == loser.claim.object && $0.key.attribute == .name }) { table.apply(loser) }
        }
        var builder = builder(for: table)
        renewIDs(&builder, absentFrom: current)
        for write in writes.reversed() where write.key.attribute == .creation {
            switch write.key.object {
            case .table: break
            case .rule(let id): builder.table.rules.removeAll { $0.id === id }
            case .column(let id): if let column = builder.table.column(id: id) { try drop(column, from: &builder.table, cascades: false) }
            }
        }
        return builder.table
    }

    /// The removal of an id is final, so what comes back gets a new one. A column comes back as the last.
    private mutating func renewIDs(_ builder: inout TableBuilder, absentFrom current: DeclaredTable) {
        let table = builder.table
        let present = BytewiseSet(current.columns.map(\.id))
        var columns = table.columns.filter { present.contains($0.id) }
        for var column in table.columns where !present.contains(column.id) {
            let old = column.id
            column.id = builder.newColumnID(column, generatedBy: column.generated.map { table.sql(of: $0.expression) })
            columns.append(column)
            plan.restoredColumns.append(RestoredColumn(table: table.id, from: old, to: column.id))
        }
        let restored = plan.restoredColumns
        func renewed(_ id: String, in table: String) -> String { restored.first { $0.table === table && $0.from === id }?.to ?? id }
        for place in columns.indices { columns[place].generated?.expression.replaceColumns { renewed($0, in: table.id) } }
        builder.table.columns = columns
        let rules = BytewiseSet(current.rules.map(\.id))
        let renewedRules = table.rules.map { rule in
            if rules.contains(rule.id) { return rule }
            var rule = rule.replacingColumns { renewed($0, in: table.id) }
            rule.id = builder.newRuleID(rule.name)
            if var key = rule.foreignKey {
                key.parentColumns = key.parentColumns.map { renewed($0, in: key.parentTable) }
                rule.foreignKey = key
            }
            return rule
        }
        builder.table.rules = renewedRules
    }
}
