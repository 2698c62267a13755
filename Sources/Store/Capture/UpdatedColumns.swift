import PatinaCore

/// The columns that a statement can update, including through triggers and conflict clauses. The authorizer reports them during
/// compilation. Capture then compares only these columns.
final class UpdatedColumns {
    /// The columns to compare in one table.
    struct Scope {
        /// Index into the catalog's tables.
        let table: Int
        /// Numbers of replicated columns, in ascending order.
        let columns: [Int]
        let mayChangeKey: Bool
    }

    private let names: [(table: String, column: String)]
    /// Worked out when the first row of a table changes. The statement does not outlive the catalog.
    @exclusivity(unchecked) private var scopes: [Scope] = []

    init(_ names: [(table: String, column: String)]) { self.names = names }

    func scope(of table: Table, index: Int) -> Scope {
        if let known = scopes.first(where: { $0.table == index }) { return known }
        let named = names.filter { $0.table === table.name }.map(\.column)
        let scope = Scope(
            table: index,
            columns: table.columns.indices.filter { number in named.containsBytewise(table.columns[number].name) },
            mayChangeKey: table.keyColumns.contains { key in named.containsBytewise(key.name) })
        scopes.append(scope)
        return scope
    }
}
