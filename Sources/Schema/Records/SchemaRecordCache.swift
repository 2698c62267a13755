import PatinaCore

/// Decodes the records of the shared schema, and reuses the work for those that it was given last time.
///
/// Each result depends only on the argument, so the cache is never invalidated. It holds one set of records of each kind.
package struct SchemaRecordCache: Sendable {
    private var resolved = (records: [ClusterRecord](), declarations: SchemaDeclarations())
    private var decoded = (records: [ClusterRecord](), entries: [SchemaHistoryEntry?](), history: SchemaHistory(records: []))

    package init() {}

    /// The records of this kind that it was given last. Passing the same array again costs nothing.
    package func records(of kind: ClusterRecord.Kind) -> [ClusterRecord] {
        kind == .schema ? resolved.records : kind == .schemaHistory ? decoded.records : []
    }

    /// - Parameter records: all of the kind `schema`, ordered by key.
    package mutating func declarations(of records: [ClusterRecord]) -> SchemaDeclarations {
        guard records != resolved.records else { return resolved.declarations }
        if !resolved.records.isEmpty, let changed = Self.additions(from: resolved.records, to: records) {
            if !changed.isEmpty { _ = resolved.declarations.update(changed) }
        } else {
            resolved.declarations = SchemaDeclarations(records: records)
        }
        resolved.records = records
        return resolved.declarations
    }

    /// The records that are new or later; nil if one was deleted or went back, which `SchemaDeclarations.update` cannot undo.
    private static func additions(from old: [ClusterRecord], to new: [ClusterRecord]) -> [ClusterRecord]? {
        var (changed, place) = ([ClusterRecord](), 0)
        for record in new {
            guard place < old.count, old[place].key === record.key else {
                changed.append(record)
                continue
            }
            if old[place].value != record.value {
                guard old[place].value.lexicographicallyPrecedes(record.value), SchemaRecordValue(record.value) != nil else { return nil }
                changed.append(record)
            }
            place += 1
        }
        return place == old.count ? changed : nil
    }

    /// - Parameter records: all of the kind `schema_history`, ordered by key.
    package mutating func history(of records: [ClusterRecord]) -> SchemaHistory {
        guard records != decoded.records else { return decoded.history }
        let old = decoded
        var place = 0
        let entries = records.map { record in
            while place < old.records.count, old.records[place].key !== record.key, old.records[place].key.precedes(record.key) {
                place += 1
            }
            return place < old.records.count && old.records[place] == record ? old.entries[place] : SchemaHistoryEntry.decode(record)
        }
        decoded = (records, entries, SchemaHistory(records: records, entries: entries))
        return decoded.history
    }
}
