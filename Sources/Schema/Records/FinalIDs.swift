import PatinaCore
import PatinaSQLite

/// The ids under which a transaction commits the tables and columns that it has both created and renamed.
///
/// An id derives from the name at creation, so unrelated objects that two nodes create under one temporary name would merge. A final id
/// also has a hash of the final name.
package struct FinalIDs: Sendable {
    private var tables: BytewiseDictionary<String> = [:]
    /// By the provisional id of the table, and then by that of the column.
    private var columns: BytewiseDictionary<BytewiseDictionary<String>> = [:]
    package private(set) var isEmpty = true

    /// `~` and six hexadecimal digits.
    private static let suffixBytes = 7
    /// The annotations in which the PostgreSQL port marks a table as a sequence, view or type, and keeps the ids of a sequence's column.
    private static let (kindKey, ownerKey) = ("pg.kind", "pg.owner")

    package init() {}

    /// - Parameter changed: the ids of the tables that the transaction has changed.
    package init(of changed: [String], from original: SchemaDeclarations, to current: SchemaDeclarations) {
        for id in BytewiseSet(changed).sorted() {
            // A sequence has no rows to merge, and its counter belongs to its id.
            guard let table = current.table(id: id), !table.isHidden, table.annotations[key: Self.kindKey] == nil,
                let records = current.records[id]
            else { continue }
            func finalID(_ object: SchemaRecordKey.Object, _ provisional: String, _ name: String) -> String? {
                guard records[object][.name] != nil, original.records[id]?.contains(object) != true else { return nil }
                let first = records[object].read(.creation) { try object == .table ? $0.table(id: id).name : $0.column(id: id).column.name }
                // A seeded object has its name as its id, and peers already know it by that.
                guard let first, folded(first) !== folded(name), folded(first) !== provisional else { return nil }
                var hasher = Fingerprint.Hasher()
                hasher.combine(folded(name))
                return provisional + "~" + String(hasher.finish().low & 0xFF_FFFF | 1 << 24, radix: 16).dropFirst()
            }
            tables[id] = finalID(.table, id, table.name)
            // All tables with one id must have the same key.
            for column in table.columns where !table.primaryKey.containsBytewise(column.id) {
                if let final = finalID(.column(column.id), column.id, column.name) { columns[id, default: [:]][column.id] = final }
            }
            if changes(table: id) { isEmpty = false }
        }
    }

    /// The id that a final id has replaced; nil for any other id. It counts as used, which keeps final ids unique.
    static func provisional(of id: String) -> String? {
        guard id.utf8.dropLast(suffixBytes - 1).last == UInt8(ascii: "~") else { return nil }
        return String(decoding: id.utf8.dropLast(suffixBytes), as: UTF8.self)
    }

    private func changes(table id: String) -> Bool { tables[id] != nil || columns[id] != nil }

    package func table(_ id: String) -> String { tables[id] ?? id }

    /// - Parameter table: the provisional id.
    package func column(_ id: String, of table: String) -> String { columns[table]?[id] ?? id }

    // MARK: Declarations

    package func applied(to old: DeclaredTable) -> DeclaredTable {
        var new = old
        new.id = table(old.id)
        new.columns = old.columns.map { applied(to: $0, of: old.id) }
        new.rules = old.rules.map { applied(to: $0, of: old.id) }
        new.annotations[key: Self.ownerKey] = old.annotations[key: Self.ownerKey].map(owner)
        return new
    }

    private func applied(to old: DeclaredColumn, of table: String) -> DeclaredColumn {
        var new = old
        new.id = column(old.id, of: table)
        new.generated?.expression.replaceColumns { column($0, of: table) }
        return new
    }

    private func applied(to old: DeclaredRule, of table: String) -> DeclaredRule {
        var new = old.replacingColumns { column($0, of: table) }
        new.foreignKey = new.foreignKey.map(withFinalParent)
        return new
    }

    private func withFinalParent(_ old: DeclaredForeignKey) -> DeclaredForeignKey {
        var new = old
        (new.parentTable, new.parentColumns) = (table(old.parentTable), old.parentColumns.map { column($0, of: old.parentTable) })
        return new
    }

    private func owner(_ text: String) -> String {
        let bytes = Array(text.utf8)
        let ids = SQLScanner.tokens(of: bytes).map(SQLScanner(bytes).name(of:))
        guard ids.count == 2, changes(table: ids[0]) else { return text }
        return quoted(table(ids[0])) + " " + quoted(column(ids[1], of: ids[0]))
    }

    // MARK: Records

    /// The transaction's records that no peer may see, and the records to write instead. Those of the history come last.
    ///
    /// - Parameter history: the transaction's own entries.
    package func rewrite(from original: SchemaDeclarations, to current: SchemaDeclarations, history: SchemaHistory)
        -> (withdrawn: [ClusterRecord], written: [ClusterRecord])
    {
        var (withdrawn, written) = ([ClusterRecord](), [ClusterRecord]())
        for records in current.tableIDs.compactMap({ current.records[$0] }) {
            for object in records.objects {
                for (attribute, value) in records[object].entries where original.latest < value.stamp {
                    let key = SchemaRecordKey(records.id, object, attribute)
                    let (newKey, newValue) = (applied(to: key), applied(to: value, at: key))
                    guard newKey != key || newValue != value else { continue }
                    if newKey != key { withdrawn.append(ClusterRecord(kind: .schema, key: key.text, value: value.bytes)) }
                    written.append(ClusterRecord(kind: .schema, key: newKey.text, value: newValue.bytes))
                }
            }
        }
        // An entry has only the digest of what it wrote. The value is the current one, or the one that the next write replaced.
        var replaced: [SchemaRecordKey: SchemaRecordValue] = [:]
        var entries: [ClusterRecord] = []
        for var entry in history.entries.reversed() {
            withdrawn.append(entry.record)
            entry.table = entry.table.map(table)
            entry.writes = entry.writes.map { write in
                let key = write.key
                let value = replaced[key] ?? current.records[key.table]?[key.object][key.attribute]
                replaced[key] = write.previous
                return SchemaHistoryEntry.Write(
                    key: applied(to: key), previous: write.previous.map { applied(to: $0, at: key) },
                    digest: value.map { applied(to: $0, at: key).digest } ?? write.digest)
            }
            entries.append(entry.record)
        }
        return (withdrawn, written + entries.reversed())
    }

    private func applied(to key: SchemaRecordKey) -> SchemaRecordKey {
        var new = SchemaRecordKey(table(key.table), key.object, key.attribute)
        if case .column(let id) = key.object { new.object = .column(column(id, of: key.table)) }
        return new
    }

    private func applied(to value: SchemaRecordValue, at key: SchemaRecordKey) -> SchemaRecordValue {
        let payload = SchemaPayloadReader.read(value.payload) { reader -> [UInt8] in
            switch (key.object, key.attribute) {
            case (.table, .creation):
                let head = try reader.table(id: key.table)
                return SchemaPayloadWriter.payload { $0.table(applied(to: head)) }
            case (.column(let id), .creation):
                let (column, position) = try reader.column(id: id)
                return SchemaPayloadWriter.payload { $0.column(applied(to: column, of: key.table), position: position) }
            case (.rule(let id), .creation):
                let rule = try reader.rule(id: id)
                return SchemaPayloadWriter.payload { $0.rule(applied(to: rule, of: key.table)) }
            case (_, .parent):
                let reference = try DeclaredForeignKey(columns: [], parentTable: reader.text(), parentColumns: reader.texts())
                return SchemaPayloadWriter.payload { $0.parent(withFinalParent(reference)) }
            case (.table, .annotation(Self.ownerKey)):
                let text = try reader.optional()
                return SchemaPayloadWriter.payload { $0.optional(text.map(owner)) }
            default: return value.payload
            }
        }
        return SchemaRecordValue(stamp: value.stamp, payload: payload ?? value.payload)
    }
}
