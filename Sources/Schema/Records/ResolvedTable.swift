import PatinaCore
import PatinaSQLite

/// An object's claim to a name.
struct NameClaim: Hashable, Sendable {
    @Bytewise private(set) var table: String
    let object: SchemaRecordKey.Object
    @Bytewise private(set) var name: String
    let stamp: SchemaStamp

    /// A claim that lost, and the name that the object has instead.
    struct Displaced: Hashable, Sendable {
        let claim: NameClaim
        let name: String
    }

    /// The earliest claim keeps a name. The others get the suffix `_conflict`, with a number if that name is taken too.
    /// - Parameter claims: in an order that is the same on every node.
    static func displaced(among claims: [NameClaim]) -> [Displaced] {
        var taken = BytewiseSet(claims.map { folded($0.name) })
        guard taken.count < claims.count else { return [] }
        var granted: BytewiseSet = []
        var result: [Displaced] = []
        for place in claims.indices.sorted(by: { (claims[$0].stamp, $0) < (claims[$1].stamp, $1) }) {
            let claim = claims[place]
            if granted.insert(folded(claim.name)).inserted { continue }
            var (name, number) = (claim.name + "_conflict", 1)
            while !taken.insert(folded(name)).inserted {
                number += 1
                name = "\(claim.name)_conflict\(number)"
            }
            result.append(Displaced(claim: claim, name: name))
        }
        return result
    }
}

/// What the records of one table declare, before the other tables are considered.
struct ResolvedTable: Sendable {
    /// Has all foreign keys, and the names that the table and its indexes claim.
    private(set) var table: DeclaredTable
    private(set) var removedColumns: [RemovedColumn] = []
    /// Columns and constraints that lost their name.
    private(set) var displaced: [NameClaim.Displaced] = []
    /// The changes whose objects were left out.
    private(set) var losses: [(stamp: SchemaStamp, reason: String)] = []
    /// The claims of a visible table and its indexes, which share one namespace with all others.
    private(set) var claims: [NameClaim] = []

    /// Nil if the table was removed, or if the records of the table or its key have not arrived.
    init?(_ records: TableRecords) {
        guard !records.isRemoved, let head = records.head else { return nil }
        table = head
        for column in records.columns {
            let attributes = records[.column(column.id)]
            if attributes[.removed] != nil, !head.primaryKey.containsBytewise(column.id) {
                removedColumns.append(RemovedColumn(column: column, removedAt: attributes.read(.removed) { try $0.number() } ?? 0))
            } else {
                table.columns.append(column)
            }
        }
        table.rules = records.rules
        omitDanglingObjects(records)
        guard table.keyColumns.count == table.primaryKey.count else { return nil }
        omitSecondKeys(records)
        settleNames(records)
    }

    private mutating func lose(_ object: SchemaRecordKey.Object, _ records: TableRecords, _ reason: String) {
        losses.append((records[object][.creation]?.stamp ?? .zero, reason))
    }

    private mutating func omitDanglingObjects(_ records: TableRecords) {
        var present = BytewiseSet(table.columns.map(\.id))
        let removed = BytewiseSet(removedColumns.map(\.column.id))
        // A column whose record has not arrived yet is no conflict.
        func isFinal(_ columns: [String]) -> Bool { columns.contains { removed.contains($0) } }
        while let place = table.columns.firstIndex(where: { $0.generated?.expression.columns.allSatisfy(present.contains) == false }) {
            let column = table.columns.remove(at: place)
            present.remove(column.id)
            guard isFinal(column.generated?.expression.columns ?? []) else { continue }
            lose(.column(column.id), records, "generated column '\(column.name)' reads a column that was dropped concurrently")
        }
        for rule in table.rules where isFinal(rule.columns) {
            lose(.rule(rule.id), records, "\(rule.label) uses a column that was dropped concurrently")
        }
        table.rules = table.rules.filter { $0.columns.allSatisfy(present.contains) }
    }

    private mutating func omitSecondKeys(_ records: TableRecords) {
        let keys = table.constraints.filter { $0.addedKey != nil }
        let first = keys.min { records[.rule($0.id)][.creation]?.stamp ?? .zero < records[.rule($1.id)][.creation]?.stamp ?? .zero }
        for key in keys where key.id !== first?.id {
            lose(.rule(key.id), records, "constraint '\(key.name)' is a second primary key, and the other one was added earlier")
            table.constraints.removeAll { $0.id === key.id }
        }
    }

    private mutating func settleNames(_ records: TableRecords) {
        func claim(_ object: SchemaRecordKey.Object, _ name: String) -> NameClaim {
            NameClaim(table: records.id, object: object, name: name, stamp: records[object].nameStamp)
        }
        displaced = NameClaim.displaced(among: table.columns.map { claim(.column($0.id), $0.name) })
        displaced += NameClaim.displaced(among: table.constraints.map { claim(.rule($0.id), $0.name) })
        for loser in displaced { table.apply(loser) }
        if !table.isHidden { claims = [claim(.table, table.name)] + table.indexes.map { claim(.rule($0.id), $0.name) } }
    }
}

extension DeclaredTable {
    /// Gives an object the name that it got in a conflict.
    mutating func apply(_ displaced: NameClaim.Displaced) {
        switch displaced.claim.object {
        case .table: name = displaced.name
        case .column(let id):
            guard let place = columns.firstIndex(where: { $0.id === id }) else { return }
            columns[place].name = displaced.name
            // No client knows the new name, so the column must not make their inserts fail.
            if columns[place].defaultSQL == nil, !primaryKey.containsBytewise(id) { columns[place].isNotNull = false }
        case .rule(let id):
            if let place = rules.firstIndex(where: { $0.id === id }) { rules[place].name = displaced.name }
        }
    }
}
