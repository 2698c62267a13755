import PatinaCore

/// One change of the shared schema: who made it and when, and the records that it wrote.
package struct SchemaHistoryEntry: Hashable, Sendable {
    struct Write: Hashable, Sendable {
        let key: SchemaRecordKey
        /// The record that it replaced.
        let previous: SchemaRecordValue?
        /// The digest of the new payload.
        let digest: UInt64

        /// The history keeps only the digest of a payload. That is enough here, because every restore writes the same payload.
        var dropsTable: Bool {
            key.attribute == .hidden
                && digest != SchemaRecordValue(stamp: .zero, payload: SchemaPayloadWriter.payload { $0.tableRestore() }).digest
        }
    }

    /// A longer statement or author is cut off.
    package static let (statementByteLimit, authorByteLimit) = (4_096, 256)

    let stamp: SchemaStamp
    /// Since 1970, by the clock of the node that made the change.
    package let milliseconds: Int64
    package let actor: ActorID
    package let author: String
    package let statement: String
    /// The id of the table that the statement names.
    package internal(set) var table: String?
    var writes: [Write]
    /// False if `writes` is incomplete, or if the change is final.
    package internal(set) var isRevertible: Bool
    /// Its transaction also overwrote or deleted existing values of one of its tables. A revert would not bring those back.
    package var hasRewrittenRows = false

    package var id: String { stamp.id }

    /// The ids of the tables whose records the change wrote.
    package var tables: [String] {
        var seen: BytewiseSet = []
        return writes.map(\.key.table).filter { seen.insert($0).inserted }
    }

    package func drops(table id: String) -> Bool { writes.contains { $0.key.table == id && $0.dropsTable } }

    /// The ids of the existing columns of its table to which it gave another PostgreSQL type.
    package var retypedColumns: [String] {
        let own = writes.map(\.key).filter { $0.table === table }
        return own.compactMap { key in
            guard case .column(let id) = key.object, key.attribute == .annotation(PostgresShorthand.typeKey),
                !own.contains(SchemaRecordKey(key.table, key.object, .creation))
            else { return nil }
            return id
        }
    }

    package var record: ClusterRecord {
        let payload = SchemaPayloadWriter.payload { $0.historyEntry(self) }
        return ClusterRecord(kind: .schemaHistory, key: id, value: SchemaRecordValue(stamp: stamp, payload: payload).bytes)
    }

    static func decode(_ record: ClusterRecord) -> SchemaHistoryEntry? {
        guard record.kind == .schemaHistory, let value = SchemaRecordValue(record.value), value.stamp.id == record.key else { return nil }
        return SchemaPayloadReader.read(value.payload) { try $0.historyEntry(stamp: value.stamp) }
    }
}

/// The most recent changes of the shared schema.
package struct SchemaHistory: Hashable, Sendable {
    /// The number and total size of the entries that are kept.
    package static let (entryLimit, byteLimit) = (4_096, 4 << 20)

    /// Oldest first. A change follows all those that its node had seen.
    package let entries: [SchemaHistoryEntry]
    /// The reverts of a drop that came too late: another node had not heard of them, and purged the table.
    package var purgedReverts: [SchemaHistoryEntry] {
        var (purged, restored) = (BytewiseSet(), BytewiseDictionary<Int>())
        for (index, entry) in entries.enumerated() {
            for write in entry.writes where write.key.object == .table {
                if write.key.attribute == .removed { purged.insert(write.key.table) }
                if write.key.attribute == .hidden { restored[write.key.table] = write.dropsTable ? nil : index }
            }
        }
        return purged.sorted().compactMap { restored[$0] }.map { entries[$0] }
    }

    /// The newest rename of each table or column that several nodes created under one name, and then renamed differently. They have
    /// probably meant different objects, which are now one. A later rename or a drop settles it.
    package var divergentRenames: [SchemaHistoryEntry] {
        guard hasRivalNames else { return [] }
        var creators: [SchemaRecordKey: Set<ActorID>] = [:]
        var firstNames: [SchemaRecordKey: UInt64] = [:]
        var open: [(key: SchemaRecordKey, entry: SchemaHistoryEntry)] = []
        // Seeding, which cannot be reverted, declares the same objects on several nodes.
        for entry in entries where entry.isRevertible {
            for write in entry.writes {
                if case .rule = write.key.object { continue }
                let key = SchemaRecordKey(write.key.table, write.key.object, .name)
                switch write.key.attribute {
                case .creation: creators[key, default: []].insert(entry.actor)
                case .name where write.previous == nil:
                    guard creators[key]?.contains(entry.actor) == true, let other = firstNames.updateValue(write.digest, forKey: key),
                        other != write.digest
                    else { continue }
                    open = open.filter { $0.key != key } + [(key, entry)]
                case .name, .removed: open.removeAll { $0.key == key }
                case .hidden: open.removeAll { $0.key.table === key.table }
                default: break
                }
            }
        }
        return open.map(\.entry)
    }

    /// Whether two changes have each been the first to rename one object.
    private var hasRivalNames: Bool {
        var renamed = Set<SchemaRecordKey>()
        for entry in entries {
            for place in entry.writes.indices {
                guard case .name = entry.writes[place].key.attribute, entry.writes[place].previous == nil else { continue }
                if !renamed.insert(entry.writes[place].key).inserted { return true }
            }
        }
        return false
    }

    /// Deletes the oldest entries beyond the limits.
    package let pruning: [ClusterRecordChange]

    package init(records: [ClusterRecord]) { self.init(records: records, entries: records.map(SchemaHistoryEntry.decode)) }

    init(records: [ClusterRecord], entries decoded: [SchemaHistoryEntry?]) {
        let found = zip(records, decoded).compactMap { record, entry in entry.map { (entry: $0, bytes: record.value.count) } }
            .sorted { $0.entry.stamp < $1.entry.stamp }
        entries = found.map(\.entry)
        var bytes = 0
        let kept = found.reversed().prefix(Self.entryLimit).prefix { entry in
            bytes += entry.bytes
            return bytes <= Self.byteLimit
        }
        pruning = entries.dropLast(kept.count).map { .delete(.schemaHistory, key: $0.id) }
    }

    package func entry(id: String) -> SchemaHistoryEntry? { entries.last { $0.id == id } }
}

/// A change that is not in force, or not all of it, because of a concurrent change.
package struct LostSchemaChange: Hashable, Sendable {
    package let changeID: String
    /// The table's current name.
    package let table: String
    package let reason: String
}

extension SchemaDeclarations {
    /// The changes of the history that lost a conflict, oldest first.
    package func lostChanges(_ history: SchemaHistory) -> [LostSchemaChange] {
        var reasons: [SchemaStamp: [(table: String, reason: String)]] = [:]
        for id in tableIDs {
            for loss in local[id]?.losses ?? [] { reasons[loss.stamp, default: []].append((id, loss.reason)) }
            for loss in lostForeignKeys(of: id) { reasons[loss.stamp, default: []].append((id, loss.reason)) }
        }
        for loser in displaced + tableIDs.flatMap({ local[$0]?.displaced ?? [] }) {
            let reason = "an earlier concurrent change took the name '\(loser.claim.name)', so this one got '\(loser.name)'"
            reasons[loser.claim.stamp, default: []].append((loser.claim.table, reason))
        }
        var replaced: [SchemaRecordKey: Set<SchemaStamp>] = [:]
        for write in history.entries.flatMap(\.writes) {
            if let previous = write.previous { replaced[write.key, default: []].insert(previous.stamp) }
        }
        return history.entries.flatMap { entry -> [LostSchemaChange] in
            let overridden = entry.writes.compactMap { write in
                replaced[write.key]?.contains(entry.stamp) == true ? nil : reason(write, entry.stamp).map { (write.key.table, $0) }
            }
            var reported: BytewiseSet = []
            return ((reasons[entry.stamp] ?? []) + overridden).filter { reported.insert($0.1).inserted }.compactMap { id, reason in
                table(id: id).map { LostSchemaChange(changeID: entry.id, table: $0.name, reason: reason) }
            }
        }
    }

    private func lostForeignKeys(of id: String) -> [(stamp: SchemaStamp, reason: String)] {
        (local[id]?.table.constraints ?? []).compactMap { constraint in
            guard let key = constraint.foreignKey, key.parentColumns.contains(where: { isRemoved(column: $0, ofTable: key.parentTable) }),
                let stamp = records[id]?[.rule(constraint.id)][.creation]?.stamp
            else { return nil }
            return (stamp, "constraint '\(constraint.name)' refers to a column that was dropped concurrently")
        }
    }

    /// Why a write that no later change replaced is not in force; nil if it is.
    private func reason(_ write: SchemaHistoryEntry.Write, _ stamp: SchemaStamp) -> String? {
        guard write.key.attribute != .removed, let table = records[write.key.table] else { return nil }
        let attributes = table[write.key.object]
        guard let current = attributes[write.key.attribute] else { return nil }
        if current.stamp != stamp {
            // Two drops agree although their payloads differ.
            if current.digest == write.digest || (write.dropsTable && table.droppedAt != nil) { return nil }
            return "the concurrent change \(current.stamp.id) set \(subject(write.key)) differently"
        }
        let seenByDrop = table[.table].read(.hidden) { try $0.latestSeenByTableDrop() }
        if let seenByDrop, seenByDrop < stamp, ![.hidden, .parent].contains(write.key.attribute), table[.table][.hidden]?.stamp != stamp {
            return "the table was dropped concurrently"
        }
        let seen = attributes.read(.removed) { try $0.seenByRemoval() }
        guard let seen, !seen.contains(stamp), write.key.object != .table else { return nil }
        return "\(label(write.key)) was dropped concurrently"
    }

    private func subject(_ key: SchemaRecordKey) -> String {
        let attribute =
            switch key.attribute {
            case .creation, .parent: "the definition"
            case .name: "the name"
            case .type: "the type"
            case .notNull: "NOT NULL"
            case .defaultSQL: "the default"
            case .keyName: "the name of the key"
            case .hidden, .removed: "the existence"
            case .annotation(let name): "the annotation '\(name)'"
            }
        return "\(attribute) of \(label(key))"
    }

    private func label(_ key: SchemaRecordKey) -> String {
        let attributes = records[key.table]?[key.object]
        switch key.object {
        case .table: return "the table"
        case .column(let id):
            let column = table(id: key.table)?.column(id: id) ?? removedColumns(ofTable: key.table).first { $0.column.id === id }?.column
            return "column '\(column?.name ?? id)'"
        case .rule(let id):
            let rule = table(id: key.table)?.rules.first { $0.id === id } ?? attributes?.read(.creation) { try $0.rule(id: id) }
            return rule?.label ?? "'\(id)'"
        }
    }
}
