import PatinaCore
import PatinaSQLite

/// The differences between an existing table and its declaration.
package struct TableChange {
    package let present: TableShape
    /// Dropped columns, by their existing names.
    package private(set) var dropped: [String] = []
    /// Columns that change, under their declared names.
    package private(set) var changed: [String] = []
    /// The changed columns that get a different default in rows where they were never written.
    package private(set) var redefaulted: [String] = []
    /// The changed columns that may not be able to store every existing value unchanged.
    package private(set) var converted: [String] = []
    package private(set) var added: [ColumnShape] = []
    /// Table-level constraints change.
    package private(set) var changesConstraints = false
    /// The common columns are in a different order. The order has to match on all nodes, because `SELECT *` and INSERT without column names
    /// depend on it.
    package private(set) var changesOrder = false

    package var isEmpty: Bool { !changesOrder && changesNothingElse }
    var changesOrderAlone: Bool { changesOrder && changesNothingElse }
    private var changesNothingElse: Bool { dropped.isEmpty && changed.isEmpty && added.isEmpty && !changesConstraints }

    /// Throws for an impossible change, and for a destructive one unless it is allowed.
    package init(_ table: SchemaScript.Declaration, _ present: TableShape, _ defaults: DefaultValues, allowDestructive: Bool)
        throws(StoreError)
    {
        self.present = present
        let (declared, before, after) = (table.shape, NormalizedTable(present), NormalizedTable(table.shape))
        try Self.checkKey(table, present)
        for column in present.columns {
            guard let new = declared.column(named: column.name) else {
                guard column.kind != .ordinary || allowDestructive else {
                    throw table.error(
                        "won't remove column without the destructive flag set (table: '\(declared.name)', column: '\(column.name)'): "
                            + "to delete its data on this node, \(Self.advice)")
                }
                dropped.append(column.name)
                continue
            }
            let name = folded(column.name)
            let (old, other) = (before.columns[name] ?? .init(), after.columns[name] ?? .init())
            guard (new.kind == .ordinary) == (column.kind == .ordinary) else {
                throw table.error(
                    "won't let column '\(new.name)' of table '\(declared.name)' become, or stop being, generated: declare a "
                        + "new column instead", column: new.name)
            }
            if let difference = try note(column, old, new, other, declared, defaults) {
                guard allowDestructive else {
                    throw table.error(
                        """
                        won't change column without the destructive flag set (table: '\(declared.name)', column: '\(new.name)'): \
                        \(difference); to do it, \(Self.advice)
                        """, column: new.name)
                }
            }
        }
        added = declared.columns.filter { present.column(named: $0.name) == nil }
        changesConstraints = before.constraints !== after.constraints
        changesOrder =
            present.columns.map { folded($0.name) }.filter { declared.column(named: $0) != nil }
            !== declared.columns.map { folded($0.name) }.filter { present.column(named: $0) != nil }
    }

    static let advice = "reload with --allow-destructive or set db.allow_destructive_schema"
    private static let newTableAdvice = "declare a new table and copy the rows"

    private static func checkKey(_ table: SchemaScript.Declaration, _ present: TableShape) throws(StoreError) {
        let name = table.shape.name
        guard table.shape.keyColumns.map({ folded($0.name) }) === present.keyColumns.map({ folded($0.name) }) else {
            let (old, new) = (
                present.keyColumns.map(\.name).joined(separator: ", "), table.shape.keyColumns.map(\.name).joined(separator: ", ")
            )
            throw table.error("won't change the primary key of table '\(name)' from (\(old)) to (\(new)): \(newTableAdvice)")
        }
        for (new, old) in zip(table.shape.keyColumns, present.keyColumns)
        where table.shape.affinity(of: new) != present.affinity(of: old) || (present.isStrict && folded(new.type) !== folded(old.type)) {
            throw table.error(
                "won't change the type of primary key column '\(new.name)' of table '\(name)' from '\(old.type)' to '\(new.type)': "
                    + newTableAdvice, column: new.name)
        }
        guard table.shape.isWithoutRowid == present.isWithoutRowid, table.shape.isRowidAlias == present.isRowidAlias,
            table.shape.isStrict == present.isStrict
        else {
            throw table.error(
                """
                won't change whether table '\(name)' is STRICT or WITHOUT ROWID, or what its primary key is made of: \(newTableAdvice)
                """)
        }
    }

    /// Records how a column changes. Returns a description if the change could lose data.
    private mutating func note(
        _ old: ColumnShape, _ oldMeaning: NormalizedTable.Column, _ new: ColumnShape, _ newMeaning: NormalizedTable.Column,
        _ declared: TableShape,
        _ defaults: DefaultValues
    ) throws(StoreError) -> String? {
        var isChanged = false
        var difference: String?
        if oldMeaning.type !== newMeaning.type {
            isChanged = true
            // A STRICT table accepts only values of the exact type.
            if present.affinity(of: old) != declared.affinity(of: new) || present.isStrict {
                converted.append(new.name)
                if old.kind == .ordinary { difference = "type from '\(old.type)' to '\(new.type)'" }
            }
        }
        if old.kind != new.kind || oldMeaning.generated !== newMeaning.generated || oldMeaning.collation !== newMeaning.collation {
            isChanged = true
        }
        let (before, after) = (try defaults.value(of: old, in: present), try defaults.value(of: new, in: declared))
        if before != after || (before.varies && oldMeaning.defaultExpression !== newMeaning.defaultExpression) {
            isChanged = true
            if before.value != after.value, old.keyPosition == 0 { redefaulted.append(new.name) }
        }
        // The rowid is never NULL.
        if old.isNotNull != new.isNotNull, !(present.isRowidAlias && old.keyPosition > 0) {
            isChanged = true
            if new.isNotNull { converted.append(new.name) }
        } else if oldMeaning.notNullConflict !== newMeaning.notNullConflict {
            isChanged = true
        }
        if isChanged { changed.append(new.name) }
        return difference
    }
}
