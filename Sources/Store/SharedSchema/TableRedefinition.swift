import PatinaCore

/// What a new declaration of a table means for the rows that it has.
struct TableRedefinition {
    let old: DeclaredTable
    let new: DeclaredTable
    /// The ids of the columns that are new, or whose values may show or compare differently.
    private let changed: BytewiseSet

    /// The functions and keywords before a parenthesis that yield a result for every value.
    private static let totalCalls: Set<String> = [
        "AND", "BETWEEN", "CASE", "CAST", "COALESCE", "ELSE", "IFNULL", "IIF", "IN", "IS", "LENGTH", "LOWER", "LTRIM", "MAX", "MIN", "NOT",
        "NULLIF", "OR", "RTRIM", "SUBSTR", "THEN", "TRIM", "TYPEOF", "UPPER", "WHEN",
    ]
    private static let partialOperators: Set<String> = ["->", "->>", "||", "GLOB", "LIKE", "MATCH", "REGEXP"]

    init(from old: DeclaredTable, to new: DeclaredTable) {
        (self.old, self.new) = (old, new)
        let direct = new.columns.filter { column in
            guard let before = old.column(id: column.id) else { return true }
            return old.affinity(of: before) != new.affinity(of: column) || before.collation.map(folded) !== column.collation.map(folded)
        }
        let ids = BytewiseSet(direct.map(\.id))
        changed = ids.isEmpty ? [] : BytewiseSet(new.columns.map(\.id).filter { !ids.isDisjoint(with: new.dependencies(of: [$0])) })
    }

    /// Whether the new definition can reject a row that the old one has accepted, apart from its constraints.
    var mayRejectRows: Bool {
        let generated = new.columns.contains { column in
            guard let expression = column.generated?.expression else { return false }
            guard changed.contains(column.id) else { return column.isNotNull && old.column(id: column.id)?.isNotNull == false }
            return column.isNotNull || new.isStrict || mayFail(expression)
        }
        return generated
            || new.indexes.contains { index in
                (old.physicalIndex(like: index) == nil || !changed.isDisjoint(with: index.columns)) && mayFail(index)
            }
    }

    /// Whether it drops the table or a column with values of its own, or converts such values.
    var displacesData: Bool {
        guard !old.isHidden else { return false }
        return new.isHidden || old.replicatedColumns.contains { new.column(id: $0.id).map(new.affinity(of:)) != old.affinity(of: $0) }
    }

    /// Whether it drops, converts and renames nothing.
    var isAdditive: Bool {
        !displacesData
            && (old.isHidden || old.name === new.name && old.columns.allSatisfy { (new.column(id: $0.id) ?? $0).name === $0.name })
    }

    /// Whether the rows show other columns or values under the new definition.
    var affectsRows: Bool { !new.isHidden && old.columns != new.columns || new.columns.contains { old.column(id: $0.id) == nil } }

    /// Whether a statement can tell the two apart. It cannot if they differ only in indexes that make queries faster.
    var affectsStatements: Bool {
        func essentials(_ table: DeclaredTable) -> DeclaredTable {
            var table = table
            table.indexes.removeAll { !$0.isUnique && !mayFail($0) }
            return table
        }
        return essentials(old) != essentials(new)
    }

    /// The ids of the columns that a query shows differently, or in another place.
    var differingColumns: [String] {
        let kept = old.columns.filter { new.column(id: $0.id) != nil }
        let altered = zip(kept, new.columns).filter { $0.id !== $1.id || $0.name !== $1.name || $0.generated != $1.generated }
        return changed.sorted() + altered.map(\.1.id) + old.columns.map(\.id).filter { new.column(id: $0) == nil }
    }

    /// The ids of the columns for which the new definition may reject a value that the old one accepts.
    var uncheckedColumns: [String] {
        let enforced = old.enforcedConstraints
        let constraints = new.enforcedConstraints.filter { !enforced.contains($0) || !changed.isDisjoint(with: $0.columns) }
        let indexes = new.indexes.filter {
            ($0.isUnique || mayFail($0)) && (old.physicalIndex(like: $0) == nil || !changed.isDisjoint(with: $0.columns))
        }
        let columns = new.columns.filter {
            $0.isNotNull && old.column(id: $0.id)?.isNotNull != true || $0.generated != nil && changed.contains($0.id) && mayRejectRows
        }
        return new.dependencies(of: constraints.flatMap(\.columns) + indexes.flatMap(\.columns) + columns.map(\.id))
    }

    /// Whether a constraint that has to be checked reads a column that the old definition lacks, or stores in another form.
    ///
    /// - Parameter checked: a declaration whose CHECK constraints the rows are known to satisfy.
    func changesConstrainedColumns(since checked: DeclaredTable) -> Bool {
        let satisfied = checked.enforcedConstraints
        let constraints = new.enforcedConstraints.filter { constraint in
            guard case .check = constraint.kind else { return true }
            return !satisfied.contains { $0.kind == constraint.kind }
        }
        return !changed.isDisjoint(with: constraints.flatMap(\.columns) + new.indexes.filter(\.isUnique).flatMap(\.columns))
    }

    private func mayFail(_ index: DeclaredIndex) -> Bool {
        index.terms.contains { mayFail($0.expression) } || index.predicate.map { mayFail($0) } == true
    }

    private func mayFail(_ expression: DeclaredExpression) -> Bool {
        let text = Array(new.sql(of: expression).utf8)
        let (scanner, tokens) = (SQLScanner(text), SQLScanner.tokens(of: text))
        return tokens.indices.contains { place in
            let (token, word) = (tokens[place], scanner.text(of: tokens[place]))
            let isCall = place + 1 < tokens.count && tokens[place + 1].kind == .symbol(UInt8(ascii: "("))
            switch token.kind {
            case .word: return Self.partialOperators.contains(word) || isCall && !Self.totalCalls.contains(word)
            case .quotedName: return isCall
            case .symbol: return Self.partialOperators.contains(word)
            case .string, .blob, .number, .parameter: return false
            }
        }
    }
}
