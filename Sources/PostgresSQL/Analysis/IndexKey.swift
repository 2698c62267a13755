import PatinaCore
import PatinaPostgresTypes
import PatinaSchema

/// A column or an expression, written as an index has it (`Sources/PostgresSQL/indexes.md`).
struct IndexKey {
    enum Form {
        case stored(StoredType)
        /// The `Term.indexKey` of an expression.
        case computed
    }

    let term: Term
    let form: Form

    /// Converts a value with which the key is compared.
    func comparand(_ value: Term, _ translation: Translation) -> Term {
        switch form {
        case .stored(let stored):
            let function = BoundFunction("comparand", [value.type], .text) { try stored.comparand($0[0]) }
            return translation.folded(Term(calling: function, [value]))
        // The affinity of a column would keep SQLite from using the index.
        case .computed: return value.isFixed ? translation.folded(value.indexKey) : Term(sql: "+\(value.indexKey)", .text)
        }
    }
}

extension Term {
    /// The stored value of a column. A subquery gives its numeric outputs the collation of their working form, which no index has.
    var storedValue: Term {
        Term(sql: source?.isSelected == true && type.ordering != .native ? "\(unchecked) COLLATE BINARY" : "\(unchecked)", .text)
    }

    /// The term as the other operand of an index key. SQLite evaluates a subquery once, and a hosted call for every row.
    var searchValue: Term {
        if case .parameter = kind { return self }
        if constant.flatMap(TermEmitter.literal) != nil { return self }
        return isInvariant ? Term(sql: "(SELECT \(self))", .text) : Term(.key, [with(type: .text)], type: .text)
    }
}

extension Translation {
    /// Nil if no index has the term, or if SQLite finds the index without help.
    /// - Parameter isOrdered: Whether the key must also sort as the term does.
    func indexKey(for term: Term, isOrdered: Bool) -> IndexKey? {
        guard let source = term.source else { return indexedExpression(term).map { IndexKey(term: $0, form: .computed) } }
        return source.column.hasSpellingIndex ? storedKey(for: term, isOrdered: isOrdered) : nil
    }

    /// Without a spelling index, testing the key's assumption reads the whole table.
    func storedKey(for term: Term, isOrdered: Bool) -> IndexKey? {
        guard let source = term.source, let stored = source.column.stored, stored.type.kind == term.type.kind else { return nil }
        switch source.column.spelling {
        case nil, .ascii?, .digits?: return nil
        case .inet?, .cidr?: if isOrdered { return nil }
        default: break
        }
        return assumptions.makeCanonical(source) ? IndexKey(term: term.storedValue, form: .stored(stored)) : nil
    }

    /// The operands of a comparison in the form of an index; nil if neither has an index key.
    func indexedOperands(of comparison: Term) -> [Term]? {
        guard let name = comparison.nativeOperator, TermEmitter.comparisons.contains(name), !comparison.traits.contains(.volatile)
        else { return nil }
        let keys = comparison.arguments.map { indexKey(for: $0, isOrdered: name != "=") }
        guard let side = keys.firstIndex(where: { $0 != nil }), let key = keys[side] else { return nil }
        let value = comparison.arguments[1 - side]
        let hasSameForm = value.source?.column.spelling == comparison.arguments[side].source?.column.spelling
        let other = (hasSameForm ? keys[1 - side]?.term : nil) ?? key.comparand(value, self).searchValue
        return side == 0 ? [key.term, other] : [other, key.term]
    }
}

extension ExpressionAnalyzer {
    static let joinClause = "JOIN conditions"
    private static let rangeLimit = 64

    var selectsRows: Bool { clause == "WHERE" || clause == Self.joinClause }

    /// The key for the left operand of IN or `= ANY`.
    func lookupKey(for term: Term) -> IndexKey? { selectsRows ? translation.indexKey(for: term, isOrdered: false) : nil }

    /// `x IN (a, b)` on an index key. SQLite would compare each row with each item of a list that has calls.
    func indexedMembership(of term: Term, _ equalities: [Term]) -> Term? {
        if selectsRows, let column = term.source?.column, column.spelling == .digits, column.hasSpellingIndex {
            // `IndexedFilter` gives each equality its range.
            return equalities.count <= Self.rangeLimit ? Term.joining(equalities, with: "OR") : nil
        }
        let items = equalities.map { $0.arguments[1] }
        guard items.allSatisfy(\.isInvariant), let key = lookupKey(for: term) else { return nil }
        let values = items.map { key.comparand($0, translation) }.map { Term(.key, [$0.with(type: .text)], type: .text) }
        return Term(sql: "(\(key.term) IN (VALUES (\(values, separator: "), ("))))")
    }
}
