import PatinaCore
import PatinaSQLite

/// The actions of ALTER TABLE.
extension DeclarationEditor {
    mutating func alter(_ builder: inout TableBuilder, _ alteration: TableAlteration) throws(DDLError) {
        switch alteration {
        case .rename(let name): builder.table.name = name
        case .annotate(let change): builder.table.annotations[key: change.key] = change.value
        case .addColumn(let written, let constraints, let ifNotExists):
            let name = written.column.name
            if ifNotExists, builder.table.column(named: name) != nil { return skip("column '\(name)' already exists") }
            try builder.add(written)
            for constraint in constraints { try builder.add(constraint) }
        case .dropColumn(let name, let ifExists, let cascades):
            guard let column = builder.table.column(named: name) else {
                guard ifExists else { throw .unknownColumn(name, in: builder.table) }
                return skip("column '\(name)' does not exist")
            }
            try drop(column, from: &builder.table, cascades: cascades)
        case .alterColumn(let name, let change):
            guard let place = builder.table.columns.firstIndex(where: { folded($0.name) === folded(name) }) else {
                throw .unknownColumn(name, in: builder.table)
            }
            let before = builder.table
            Self.alter(&builder.table.columns[place], change)
            // Whether the key is the rowid cannot change, and all integer types hold the same values.
            let columns = [before.columns[place], builder.table.columns[place]]
            if before.isRowidAlias != builder.table.isRowidAlias, columns.allSatisfy({ before.affinity(of: $0) == .integer }) {
                builder.table.columns[place].type = columns[0].type
                plan.notices.append("key column '\(name)' keeps the type \(columns[0].type), which holds 64-bit integers too")
            }
        case .addConstraint(let constraint): try builder.add(constraint)
        case .dropConstraint(let name, let ifExists):
            if Self.isKey(name, of: builder.table) { throw Self.fixedKey(of: builder.table) }
            if ifExists, (try? Self.place(of: name, in: builder.table)) == nil { return skip("constraint '\(name)' does not exist") }
            builder.table.rules.remove(at: try Self.place(of: name, in: builder.table))
        case .renameConstraint(let name, let new):
            if Self.isKey(name, of: builder.table) {
                builder.table.primaryKeyName = new
                return
            }
            builder.table.rules[try Self.place(of: name, in: builder.table)].name = new
        case .annotateConstraint(let name, let change):
            builder.table.rules[try Self.place(of: name, in: builder.table)].annotations[key: change.key] = change.value
        }
    }

    private static func alter(_ column: inout DeclaredColumn, _ change: ColumnAlteration) {
        switch change {
        case .rename(let name): column.name = name
        case .type(let type, let collation):
            if folded(type) !== folded(column.type) { column.type = type }
            column.collation = collation
        case .defaultSQL(let text): column.defaultSQL = text
        case .notNull(let isNotNull): column.isNotNull = isNotNull
        case .annotate(let change): column.annotations[key: change.key] = change.value
        }
    }

    private static func isKey(_ name: String, of table: DeclaredTable) -> Bool {
        !table.hasHiddenKey && folded(name) === folded(table.primaryKeyName ?? table.name + "_pkey")
    }

    /// The index into `rules` of a constraint, or of the unique index that a UNIQUE with collations became.
    private static func place(of name: String, in table: DeclaredTable) throws(DDLError) -> Int {
        let place = table.rules.lastIndex { rule in
            if case .index(let index) = rule, !index.isUnique { false } else { folded(rule.name) === folded(name) }
        }
        guard let place else {
            throw DDLError(
                .unknownConstraint, "table '\(table.name)' has no constraint named '\(name)'", table: table.name, constraint: name)
        }
        return place
    }

    private static func fixedKey(of table: DeclaredTable) -> DDLError {
        DDLError(
            .unsupported,
            "the primary key of table '\(table.name)' cannot change, because it identifies rows on every node: \(DDLError.copyAdvice)",
            table: table.name)
    }

    /// Also drops the indexes and constraints that use the column. Generated columns and foreign keys that refer to it need `cascades`.
    mutating func drop(_ column: DeclaredColumn, from table: inout DeclaredTable, cascades: Bool) throws(DDLError) {
        if table.primaryKey.containsBytewise(column.id) { throw Self.fixedKey(of: table) }
        let (tableID, tableName) = (table.id, table.name)
        func dependency(_ dependent: String) -> DDLError {
            DDLError(
                .dependentObjects,
                "cannot drop column '\(column.name)', because \(dependent) depends on it: drop that first, or add CASCADE",
                table: tableName, column: column.name)
        }
        var dropped: BytewiseSet = [column.id]
        table.columns.removeAll { $0.id === column.id }
        while let place = table.columns.firstIndex(where: { $0.generated?.expression.columns.contains(where: dropped.contains) ?? false }) {
            let generated = table.columns.remove(at: place)
            guard cascades else { throw dependency("generated column '\(generated.name)'") }
            dropped.insert(generated.id)
            plan.notices.append("generated column '\(generated.name)' is dropped too")
        }
        guard table.columns.contains(where: { $0.generated == nil }) else {
            throw DDLError(
                .invalidDefinition, "cannot drop '\(column.name)', the last column of table '\(tableName)': drop the table instead",
                table: tableName, column: column.name)
        }
        func refers(_ key: DeclaredForeignKey?) -> Bool {
            key?.parentTable === tableID && key?.parentColumns.contains(where: dropped.contains) == true
        }
        for (id, constraint) in foreignKeys(to: tableID) where refers(constraint.foreignKey) {
            guard let child = self.table(id: id) else { continue }
            guard cascades || child.isHidden else { throw dependency("constraint '\(constraint.name)' of table '\(child.name)'") }
            replace(constraint, of: id, by: nil)
        }
        table.rules = table.rules.filter { rule in
            guard rule.columns.contains(where: dropped.contains) || refers(rule.foreignKey) else { return true }
            plan.notices.append("\(rule.label) is dropped too")
            return false
        }
    }
}
