/// The table column whose existing rows a `ColumnReference` reads. The new rows of RETURNING and EXCLUDED have no source.
struct ColumnSource {
    /// Shares a relation between its columns.
    final class Table {
        let relation: Relation

        init(_ relation: Relation) { self.relation = relation }
    }

    let table: Table
    /// The position in `Relation.columns`.
    let place: Int
    /// Whether the reference is to the output of a subquery.
    var isSelected = false
    /// Whether an outer join can leave the table without a row.
    var isOptional = false

    var column: RelationColumn { table.relation.columns[place] }
    var indexes: [Relation.Index] { table.relation.indexes }
}

extension Term {
    var source: ColumnSource? { column?.source }

    /// The columns outside of subqueries, with repeats.
    var columns: [Term] { column == nil ? arguments.flatMap(\.columns) : [self] }

    var hasSubquery: Bool { first { if case .subquery = $0.kind { true } else { false } } != nil }

    /// Whether it has one value for the whole statement, and can be evaluated anywhere in it.
    var isInvariant: Bool { depths == nil && traits.isSubset(of: .collation) && !hasSubquery }

    /// Whether it has a call that might fail for some rows only, such as a cast or an addition.
    var mayFail: Bool {
        guard depths != nil else { return false }
        if case .call(let call) = kind, call.function.native == nil, !Self.totalFunctions.contains(call.function.name) { return true }
        return arguments.contains(where: \.mayFail)
    }

    private static let totalFunctions: Set = ["lower", "upper", "length", "btrim", "md5", "->", "->>"]

    var functionName: String? { if case .call(let call) = kind { call.function.name } else { nil } }

    /// Whether `Term.joining` has made the term with this connective.
    func isJoined(with connective: String) -> Bool {
        if case .syntax(let pieces) = kind { pieces.count > 2 && pieces[1] == " \(connective) " } else { false }
    }

    var conjuncts: [Term] { isJoined(with: "AND") ? arguments.flatMap(\.conjuncts) : [self] }

    /// Replaces the outermost subterms for which `replacement` returns a term.
    func replacing(_ replacement: (Term) -> Term?) -> Term {
        replacement(self) ?? (arguments.isEmpty ? self : with(arguments: arguments.map { $0.replacing(replacement) }))
    }
}
