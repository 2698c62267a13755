import PatinaCore

/// The records that a change writes, before it has a stamp.
struct SchemaWritePlan {
    /// The time of drops.
    let milliseconds: Int64
    private(set) var writes: [(key: SchemaRecordKey, payload: [UInt8])] = []
    /// The id of the table that the statement names.
    var table: String?
    var sharesSchema = false
    var isRevertible = true
    var notices: [String] = []
    var restoredColumns: [RestoredColumn] = []

    init(milliseconds: Int64) { self.milliseconds = milliseconds }

    mutating func put(_ key: SchemaRecordKey, _ body: (inout SchemaPayloadWriter) -> Void) {
        writes.append((key, SchemaPayloadWriter.payload(body)))
    }

    /// The record lists the changes to the object that the node had seen, so that concurrent ones can be reported.
    mutating func remove(_ object: SchemaRecordKey.Object, _ records: TableRecords) {
        let seen = records[object].entries.map(\.value.stamp).sorted()
        put(SchemaRecordKey(records.id, object, .removed)) { [milliseconds] in $0.removal(at: milliseconds, seen: seen) }
    }

    /// Adds the records that turn one version of a table into another.
    mutating func write(from old: DeclaredTable?, to new: DeclaredTable, _ records: TableRecords) {
        func key(_ attribute: SchemaRecordKey.Attribute) -> SchemaRecordKey { SchemaRecordKey(new.id, .table, attribute) }
        if let old {
            write(new.id, .table, from: (old.name, old.annotations), to: (new.name, new.annotations))
            if old.primaryKeyName !== new.primaryKeyName { put(key(.keyName)) { $0.optional(new.primaryKeyName) } }
            if !old.isHidden, new.isHidden {
                // The latest stamp that the node had seen for the table marks later ones as concurrent.
                let seen = records.objects.flatMap { records[$0].entries.map(\.value.stamp) }.max() ?? .zero
                put(key(.hidden)) { [milliseconds] in $0.tableDrop(at: milliseconds, latestSeen: seen) }
            } else if old.isHidden, !new.isHidden {
                put(key(.hidden)) { $0.tableRestore() }
            }
        } else {
            put(key(.creation)) { $0.table(new) }
        }
        writeColumns(from: old?.columns ?? [], to: new.columns, records)
        writeRules(from: old?.rules ?? [], to: new.rules, records)
    }

    private mutating func writeColumns(from old: [DeclaredColumn], to new: [DeclaredColumn], _ records: TableRecords) {
        var remaining = BytewiseDictionary(old.map { ($0.id, $0) })
        var position = Int64(records.objects.count { if case .column = $0 { true } else { false } })
        for column in new {
            func key(_ attribute: SchemaRecordKey.Attribute) -> SchemaRecordKey {
                SchemaRecordKey(records.id, .column(column.id), attribute)
            }
            guard let before = remaining.removeValue(forKey: column.id) else {
                put(key(.creation)) { $0.column(column, position: position) }
                position += 1
                continue
            }
            write(records.id, .column(column.id), from: (before.name, before.annotations), to: (column.name, column.annotations))
            if before.type !== column.type || before.collation !== column.collation { put(key(.type)) { $0.typeAndCollation(of: column) } }
            if before.isNotNull != column.isNotNull { put(key(.notNull)) { $0.flag(column.isNotNull) } }
            if before.defaultSQL !== column.defaultSQL { put(key(.defaultSQL)) { $0.optional(column.defaultSQL) } }
        }
        for column in old where remaining[column.id] != nil { remove(.column(column.id), records) }
    }

    private mutating func writeRules(from old: [DeclaredRule], to new: [DeclaredRule], _ records: TableRecords) {
        var remaining = BytewiseDictionary(old.map { ($0.id, $0) })
        for rule in new {
            guard let before = remaining.removeValue(forKey: rule.id) else {
                put(SchemaRecordKey(records.id, .rule(rule.id), .creation)) { $0.rule(rule) }
                continue
            }
            write(records.id, .rule(rule.id), from: (before.name, before.annotations), to: (rule.name, rule.annotations))
            if let key = rule.foreignKey, key != before.foreignKey {
                put(SchemaRecordKey(records.id, .rule(rule.id), .parent)) { $0.parent(key) }
            }
        }
        for rule in old where remaining[rule.id] != nil { remove(.rule(rule.id), records) }
    }

    private typealias Labels = (name: String, annotations: [Annotation])

    private mutating func write(_ table: String, _ object: SchemaRecordKey.Object, from old: Labels, to new: Labels) {
        if old.name !== new.name { put(SchemaRecordKey(table, object, .name)) { $0.text(new.name) } }
        guard old.annotations != new.annotations else { return }
        let dropped = old.annotations.map(\.key).filter { new.annotations[key: $0] == nil }
        for key in dropped + new.annotations.map(\.key) where old.annotations[key: key] !== new.annotations[key: key] {
            put(SchemaRecordKey(table, object, .annotation(key))) { $0.optional(new.annotations[key: key]) }
        }
    }
}
