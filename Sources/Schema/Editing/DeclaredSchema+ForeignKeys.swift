import PatinaCore
import PatinaSQLite

extension SchemaDeclarations {
    /// The schema, including the foreign keys that wait for a table with one of these lower-case names.
    package func schema(withForeignKeysTo names: Set<String>) -> DeclaredSchema {
        var schema = schema
        for (place, table) in schema.tables.enumerated() {
            schema.tables[place].constraints = (editableTable(id: table.id) ?? table).constraints.filter { constraint in
                constraint.foreignKey?.unboundName.map(names.contains) ?? table.constraints.contains(constraint)
            }
        }
        return schema
    }
}

extension DeclaredSchema {
    /// Leaves out the tables with these lower-case names. Foreign keys to them stay, and refer to them by name.
    package mutating func omitTables(named names: Set<String>) {
        let omitted = DeclaredSchema(tables: tables.filter { names.contains(folded($0.name)) })
        tables.removeAll { names.contains(folded($0.name)) }
        for (place, table) in tables.enumerated() {
            for (number, constraint) in table.constraints.enumerated() {
                guard var key = constraint.foreignKey, let parent = omitted.table(id: key.parentTable) else { continue }
                key.parentTable = DeclaredForeignKey.unbound(parent.name)
                key.parentColumns = key.parentColumns.map { parent.column(id: $0)?.name ?? $0 }
                tables[place].constraints[number].kind = .foreignKey(key)
            }
        }
    }

    /// Removes the foreign keys for which `current` has none on the same columns, and returns their names.
    ///
    /// Foreign keys have no effect in schema files. A cluster that refuses them in DDL therefore ignores them when it compares files with
    /// its shared schema, as it did when the files seeded it.
    @discardableResult
    package mutating func removeForeignKeys(absentFrom current: DeclaredSchema) -> [String] {
        func label(_ constraint: DeclaredConstraint, _ table: DeclaredTable) -> String? {
            constraint.foreignKey.map { folded("\(table.name) (\(table.nameList($0.columns)))") }
        }
        let present = BytewiseSet(current.visibleTables.flatMap { table in table.constraints.compactMap { label($0, table) } })
        var removed: [String] = []
        for (index, table) in tables.enumerated() {
            let absent = table.constraints.filter { label($0, table).map { !present.contains($0) } ?? false }
            tables[index].constraints.removeAll(where: absent.contains)
            removed += absent.map(\.name)
        }
        return removed
    }
}
