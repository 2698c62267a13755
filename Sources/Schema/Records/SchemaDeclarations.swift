import PatinaCore
import PatinaSQLite

/// What the records declare about one table. It is replaced only when that changes, so the same object needs no second comparison.
package final class TableDeclaration: Sendable {
    package let table: DeclaredTable
    package let removedColumns: [RemovedColumn]

    fileprivate init(_ table: DeclaredTable, removedColumns: [RemovedColumn]) {
        (self.table, self.removedColumns) = (table, removedColumns)
    }
}

/// The records of the shared schema, and the schema that they resolve to.
///
/// The result depends only on the set of records, and every set has one. `Sources/Schema/schema-records.md` gives the rules. A table or
/// column can be absent because its records have not arrived, so only `isRemoved(table:)` and `removedColumns(ofTable:)` justify deleting
/// data.
package struct SchemaDeclarations: Sendable {
    /// The cluster's schema is shared.
    package private(set) var isShared = false
    /// The ids of all tables that have records, in order.
    private(set) var tableIDs: [String] = []
    /// Those of the removed tables.
    package private(set) var removedTables: [String] = []
    private(set) var records: BytewiseDictionary<TableRecords> = [:]
    private(set) var local: BytewiseDictionary<ResolvedTable> = [:]
    private var resolved: BytewiseDictionary<TableDeclaration> = [:]
    /// The visible tables and their indexes, by their case-folded names.
    private(set) var owners: BytewiseDictionary<NameClaim> = [:]
    /// Tables and indexes that lost their name.
    private(set) var displaced: [NameClaim.Displaced] = []
    /// The tables that have or had a foreign key to a table, by `DeclaredForeignKey.parentTable`.
    private(set) var children: BytewiseDictionary<[String]> = [:]
    private(set) var latest = SchemaStamp.zero
    /// The ids of tables that `FinalIDs` have replaced.
    private var provisionalIDs: BytewiseSet = []

    /// One transaction deletes the obsolete records of further tables until it has this many.
    private static let obsoleteRecordLimit = 1_024

    /// Ignores records of other kinds, and those that this release cannot read.
    package init(records all: [ClusterRecord] = []) {
        for record in all where record.kind == .schema { insert(record) }
        tableIDs.sort { $0.precedes($1) }
        for id in tableIDs { resolveLocally(id) }
        _ = resolveAll()
    }

    /// Takes time linear in the number of tables.
    package var schema: DeclaredSchema { DeclaredSchema(tables: all.map(\.table)) }

    /// The tables of `schema`, without copying them.
    package var all: [TableDeclaration] { tableIDs.compactMap { resolved[$0] } }

    package func declaration(id: String) -> TableDeclaration? { resolved[id] }

    package func table(id: String) -> DeclaredTable? { resolved[id]?.table }

    /// The visible table with this name, ignoring case.
    package func table(named name: String) -> DeclaredTable? {
        owners[folded(name)].flatMap { $0.object == .table ? table(id: $0.table) : nil }
    }

    /// The visible table that has an index with this name, ignoring case.
    package func table(ofIndex name: String) -> DeclaredTable? {
        owners[folded(name)].flatMap { $0.object == .table ? nil : table(id: $0.table) }
    }

    /// When a hidden table was dropped, in milliseconds since 1970.
    package func droppedAt(table id: String) -> Int64? { resolved[id]?.table.isHidden == true ? records[id]?.droppedAt : nil }

    /// True if the table's retention has expired and a node has purged it. That is final.
    package func isRemoved(table id: String) -> Bool { records[id]?.isRemoved ?? false }

    /// Deletes the next records that removed tables no longer need. A table's own ones stay, so that its id counts as used on a node that
    /// learns of these deletions before the removal.
    package var obsoleteRecords: [ClusterRecordChange] {
        var changes: [ClusterRecordChange] = []
        for id in removedTables {
            guard changes.count < Self.obsoleteRecordLimit, let table = records[id] else { break }
            for object in table.objects {
                for (attribute, _) in table[object].entries {
                    guard object != .table || attribute.isAnnotation else { continue }
                    changes.append(.delete(.schema, key: SchemaRecordKey(id, object, attribute).text))
                }
            }
        }
        return changes
    }

    package func removedColumns(ofTable id: String) -> [RemovedColumn] { resolved[id]?.removedColumns ?? [] }

    /// True if the column was dropped, even if its other records have not arrived. That is final.
    package func isRemoved(column: String, ofTable id: String) -> Bool {
        records[id]?[.column(column)][.removed] != nil && resolved[id]?.table.primaryKey.containsBytewise(column) != true
    }

    /// The ids of the hidden tables that were dropped before a time in milliseconds since 1970.
    package func expiredTables(droppedBefore limit: Int64) -> [String] {
        tableIDs.filter { droppedAt(table: $0).map { $0 < limit } ?? false }
    }

    /// Adds or replaces records, and resolves only what they affect.
    /// - Returns: the ids of the tables that changed, appeared or disappeared.
    package mutating func update(_ changed: [ClusterRecord]) -> [String] {
        let known = tableIDs.count
        var seen: BytewiseSet = []
        let ids = changed.compactMap { $0.kind == .schema ? insert($0) : nil }.filter { seen.insert($0).inserted }
        if tableIDs.count == known + 1, let id = tableIDs.popLast() {
            var (low, high) = (0, known)
            while low < high {
                let middle = (low + high) / 2
                if tableIDs[middle].precedes(id) { low = middle + 1 } else { high = middle }
            }
            tableIDs.insert(id, at: low)
        } else if tableIDs.count > known {
            tableIDs.sort { $0.precedes($1) }
        }
        for claim in ids.flatMap({ local[$0]?.claims ?? [] }) { owners[folded(claim.name)] = nil }
        for id in ids { resolveLocally(id) }
        var hasClash = !displaced.isEmpty
        for claim in ids.flatMap({ local[$0]?.claims ?? [] }) where owners.updateValue(claim, forKey: folded(claim.name)) != nil {
            hasClash = true
        }
        if hasClash { return resolveAll() }
        return (ids + ids.flatMap { children[$0] ?? [] }.filter { seen.insert($0).inserted }).filter { link($0, displaced: []) }
    }

    func hasUsed(table id: String) -> Bool { records[id] != nil || provisionalIDs.contains(id) }

    /// The table with its current names and with all foreign keys, including those that are not in force.
    func editableTable(id: String) -> DeclaredTable? {
        guard var table = table(id: id), let constraints = local[id]?.table.constraints else { return nil }
        table.constraints = constraints
        return table
    }

    /// Returns the id of the record's table.
    @discardableResult private mutating func insert(_ record: ClusterRecord) -> String? {
        if record.key == SchemaRecordKey.marker { isShared = true }
        guard let value = SchemaRecordValue(record.value) else { return nil }
        latest = max(latest, value.stamp)
        guard let key = SchemaRecordKey(record.key) else { return nil }
        if records[key.table] == nil {
            tableIDs.append(key.table)
            if let id = FinalIDs.provisional(of: key.table) { provisionalIDs.insert(id) }
        }
        if key.object == .table, key.attribute == .removed, !isRemoved(table: key.table) {
            let last = removedTables.lastIndex { $0.precedes(key.table) }
            removedTables.insert(key.table, at: last.map { $0 + 1 } ?? 0)
        }
        records[key.table, default: TableRecords(id: key.table)].set(key.object, key.attribute, to: value)
        return key.table
    }

    private mutating func resolveLocally(_ id: String) {
        let before = BytewiseSet(local[id]?.table.constraints.compactMap(\.foreignKey?.parentTable) ?? [])
        local[id] = records[id].flatMap(ResolvedTable.init)
        var parents = before
        for key in local[id]?.table.constraints.compactMap(\.foreignKey) ?? [] where parents.insert(key.parentTable).inserted {
            children[key.parentTable, default: []].append(id)
        }
    }

    /// Returns the ids of the tables that changed.
    private mutating func resolveAll() -> [String] {
        let claims = tableIDs.flatMap { local[$0]?.claims ?? [] }
        displaced = NameClaim.displaced(among: claims)
        let names = Dictionary(displaced.map { ($0.claim, $0.name) }) { first, _ in first }
        owners = BytewiseDictionary(claims.map { (folded(names[$0] ?? $0.name), $0) })
        let byTable = Dictionary(grouping: displaced) { Bytewise($0.claim.table) }
        return tableIDs.filter { link($0, displaced: byTable[Bytewise($0)] ?? []) }
    }

    /// Completes a table with what depends on other tables. Returns true if it changed.
    private mutating func link(_ id: String, displaced: [NameClaim.Displaced]) -> Bool {
        var table = local[id]?.table
        for loser in displaced { table?.apply(loser) }
        table?.constraints.removeAll { constraint in
            guard let key = constraint.foreignKey else { return false }
            guard let parent = local[key.parentTable]?.table, !parent.isHidden || parent.id === id else { return true }
            return key.parentColumns.count != key.columns.count || key.parentColumns.contains { parent.column(id: $0) == nil }
        }
        let (old, removedColumns) = (resolved[id], local[id]?.removedColumns ?? [])
        let isChanged = table != old?.table
        if isChanged || removedColumns != old?.removedColumns ?? [] {
            resolved[id] = table.map { TableDeclaration($0, removedColumns: removedColumns) }
        }
        return isChanged
    }
}

extension SchemaRecordKey.Attribute {
    fileprivate var isAnnotation: Bool { if case .annotation = self { true } else { false } }
}
