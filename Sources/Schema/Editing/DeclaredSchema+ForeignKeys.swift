import PatinaCore
import PatinaSQLite

extension DeclaredSchema {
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
