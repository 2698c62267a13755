import PatinaCore

/// A UNIQUE constraint, a unique index or a primary key that was added later. Its index in the database is not unique, because merges
/// must never fail.
struct UniqueRule {
    let table: DeclaredTable
    let index: DeclaredIndex

    static func all(of table: DeclaredTable) -> [UniqueRule] {
        var indexes = table.indexes.filter(\.isUnique)
        for constraint in table.constraints {
            switch constraint.kind {
            case .unique(let columns), .primaryKey(let columns):
                indexes.append(DeclaredIndex(id: constraint.id, name: constraint.name, terms: columns.map { .init(column: $0) }))
            case .check, .foreignKey: break
            }
        }
        return indexes.map { UniqueRule(table: table, index: $0) }
    }

    /// The SQL of the indexed values, with their collations.
    var terms: [String] { index.terms.map { "(\(table.sql(of: $0.expression)))" + Self.collating($0.collation) } }
    var predicate: String { "(\(index.predicate.map(table.sql(of:)) ?? "1"))" }

    static func collating(_ collation: String?) -> String { collation.map { " COLLATE \(quoted($0))" } ?? "" }

    /// A condition for the rows that have these values in the terms.
    func matches(_ values: [String]) -> String {
        var conditions: [String] = zip(terms, values).map { "\($0) = \($1)" }
        if endsInDecimalText, let term = terms.last, let value = values.last {
            let shortest = Self.withoutTrailingZeros(value)
            // The range lets the index find all spellings. Only a blob is above the padded text.
            let limit = "max(\(value), \(shortest) || CASE WHEN instr(\(shortest), '.') THEN '' ELSE '.' END || '00000000000000000001')"
            conditions[conditions.count - 1] =
                "\(term) BETWEEN \(shortest) AND \(limit) AND \(Self.withoutTrailingZeros(term)) = \(shortest)"
        }
        return (conditions + [predicate]).joined(separator: " AND ")
    }

    /// PostgreSQL's `numeric` without a scale is stored as text, in which `10` and `10.00` are the same number. Only the last term is
    /// compared in that way, because an index cannot search the terms that follow a range.
    var endsInDecimalText: Bool {
        guard let column = index.terms.last?.column.flatMap(table.column(id:)) else { return false }
        return column.annotations[key: "pg.type"] == "numeric" && folded(column.type) == "numeric text"
    }

    private static func withoutTrailingZeros(_ value: String) -> String {
        let isFraction = "instr(\(value), '.') AND NOT instr(lower(\(value)), 'e')"
        return "CASE WHEN \(isFraction) THEN rtrim(rtrim(\(value), '0'), '.') ELSE CAST(\(value) AS TEXT) END"
    }

    /// The terms as a list of expressions that are equal for duplicates.
    var comparedTerms: String {
        var list = terms
        if endsInDecimalText, let last = list.popLast() { list.append(Self.withoutTrailingZeros(last)) }
        return list.joined(separator: ", ")
    }

    /// The indexed values of a row that is not in the table. They are NULL if the row does not satisfy the predicate.
    ///
    /// - Parameter value: the SQL for the row's value in a column.
    func terms(ofRow value: (DeclaredColumn) -> String) -> [String] {
        let row = (["0"] + usedColumns.map { "\(value($0))\(Self.collating($0.collation)) AS \(quoted($0.name))" }).joined(separator: ", ")
        return terms.map { "(SELECT \($0) FROM (SELECT \(row)) WHERE \(predicate))" }
    }

    var usedColumns: [DeclaredColumn] { table.columns.filter { index.columns.containsBytewise($0.id) } }

    /// Returns the indexed values of the row with the given identity if it has a duplicate.
    func duplicateQuery(in physical: Table) -> String {
        let identity = physical.identityColumns.joined(separator: ", ")
        let parameters = physical.identityColumns.indices.map { "?\($0 + 1)" }.joined(separator: ", ")
        let own = terms.enumerated().map { "\($1) AS term\($0)" }.joined(separator: ", ")
        return """
            SELECT * FROM (SELECT \(own) FROM \(quoted(physical.name)) WHERE (\(identity)) = (\(parameters)) AND \(predicate)) AS own
            WHERE EXISTS (SELECT 1 FROM \(quoted(physical.name))
                WHERE \(matches(terms.indices.map { "own.term\($0)" })) AND (\(identity)) <> (\(parameters)))
            """
    }

    /// Selects the values that occur more than once in a table or subquery.
    func repeatedValues(in source: String) -> String {
        let list = comparedTerms
        let condition = ([predicate] + terms.map { "\($0) IS NOT NULL" }).joined(separator: " AND ")
        return "SELECT \(list) FROM \(source) WHERE \(condition) GROUP BY \(list) HAVING count(*) > 1"
    }

    private var termNames: [String] {
        index.terms.map { term in term.column.flatMap(table.column(id:))?.name ?? table.sql(of: term.expression) }
    }

    /// It begins like SQLite's message for its own UNIQUE constraints.
    var message: String {
        "UNIQUE constraint failed: \(termNames.map { "\(table.name).\($0)" }.joined(separator: ", ")) (constraint \(index.name))"
    }

    func violation(_ cause: ViolatedKey.Cause, _ values: [Value], advice: String = "") -> StoreError {
        let error = StoreError(
            StoreErrorDetail(.uniqueViolation, table: table.name, column: termNames.joined(separator: ", "), constraint: index.name),
            message + advice)
        return ViolatedKey(cause: cause, table: table.name, columns: termNames, values: values).attached(to: error)
    }
}
