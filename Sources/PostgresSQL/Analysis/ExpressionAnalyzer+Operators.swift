import PatinaCore
import PatinaPostgresTypes

/// Operators, and the constructs that PostgreSQL builds from them.
extension ExpressionAnalyzer {
    func operation(_ node: ParseNode, isFilter: Bool) throws -> Term {
        try node.allow("kind", "name", "lexpr", "rexpr")
        let name = try operatorName(node.strings("name"), node)
        let left = try node.node("lexpr").map { try term($0) }
        return try operation(node, name, left, isFilter: isFilter).with(at: left?.position)
    }

    private func operation(_ node: ParseNode, _ name: String, _ left: Term?, isFilter: Bool) throws -> Term {
        let (rightNode, position) = (try node.child("rexpr"), node.position)
        guard let left else { return try apply(name, nil, term(rightNode), at: position) }
        switch node.string("kind") ?? "" {
        case "AEXPR_OP" where left.isRow && rightNode.kind == "SubLink" && rightNode.string("subLinkType") == "EXPR_SUBLINK":
            throw node.unsupported("comparing a row with a subquery")
        case "AEXPR_OP", "AEXPR_LIKE", "AEXPR_ILIKE", "AEXPR_SIMILAR": return try compare(name, left, term(rightNode), at: position)
        case "AEXPR_OP_ANY": return try quantified(name, left, term(rightNode), isAll: false, isFilter: isFilter, at: position)
        case "AEXPR_OP_ALL": return try quantified(name, left, term(rightNode), isAll: true, isFilter: false, at: position)
        case "AEXPR_DISTINCT": return try distinct(left, term(rightNode), at: position)
        case "AEXPR_NOT_DISTINCT": return Term(sql: "(NOT \(try distinct(left, term(rightNode), at: position)))")
        case "AEXPR_NULLIF": return try nullIf(left, term(rightNode), at: position)
        case "AEXPR_IN":
            let test = try membership(left, terms(rightNode.items), node)
            return name == "=" ? test : Term(sql: "(NOT \(test))")
        case "AEXPR_BETWEEN", "AEXPR_NOT_BETWEEN", "AEXPR_BETWEEN_SYM", "AEXPR_NOT_BETWEEN_SYM":
            let bounds = try terms(rightNode.items)
            var ranges = [bounds]
            if name.hasSuffix("SYMMETRIC") { ranges.append(bounds.reversed()) }
            let tests = try ranges.map { range in
                Term.joining(try zip([">=", "<="], range).map { try compare($0, refreshed(left), $1, at: position) }, with: "AND")
            }
            let test = Term.joining(tests, with: "OR")
            return name.hasPrefix("NOT") ? Term(sql: "(NOT \(test))") : test
        case let kind: throw node.unsupported("an operator of the kind \(kind)")
        }
    }

    func operatorName(_ names: [String], _ node: ParseNode) throws -> String {
        guard names.count == 1 || names.dropLast() == ["pg_catalog"], let name = names.last else {
            throw failure("42883", "operator does not exist: \(names.joined(separator: "."))", at: node.position)
        }
        return name
    }

    /// A parameter with the type that it has received since it was analysed.
    func refreshed(_ term: Term) -> Term {
        guard term.isUntyped, case .parameter(let number) = term.kind else { return term }
        return term.with(type: translation.parameterTypes?[number - 1])
    }

    /// Chooses an operator, and casts the operands to its types.
    func resolve(_ name: String, _ left: Term?, _ right: Term, at position: Int?) throws -> (BoundFunction, [Term]) {
        let function = try translation.resolve(operator: name, left?.type, right.type, at: position)
        if function.function.native != nil, let first = left?.fields, let second = right.fields,
            first.map(\.type.oid) != second.map(\.type.oid)
        {
            throw failure("42804", "cannot compare records with dissimilar column types", at: position)
        }
        return (function, try zip((left.map { [$0] } ?? []) + [right], function.argumentTypes).map(translation.convert))
    }

    func apply(_ name: String, _ left: Term?, _ right: Term, at position: Int?) throws -> Term {
        let (function, operands) = try resolve(name, left, right, at: position)
        if operands[0].type.kind == .enumeration, name == "=" || name == "<>" {
            return try apply(name, operands[0].asLabel, operands[1].asLabel, at: position)
        }
        return Term(calling: function, operands)
    }

    /// Like `apply`, but it compares two row constructors field by field.
    private func compare(_ name: String, _ left: Term, _ right: Term, at position: Int?) throws -> Term {
        guard left.isRow, right.isRow else { return try apply(name, left, right, at: position) }
        let pairs = try fieldPairs(left, right, at: position)
        let tests = try pairs.map { try apply(name, $0, $1, at: position) }
        if name == "=" || name == "<>" { return Term.joining(tests, with: name == "=" ? "AND" : "OR") }
        guard TermEmitter.comparisons.contains(name), tests.allSatisfy({ $0.nativeOperator == name }) else {
            throw PostgresError.unsupported("the row comparison \(name) for these types", position: position)
        }
        let operands = try tests.map { try (selectsRows ? translation.indexedOperands(of: $0) : nil) ?? $0.arguments.map { try $0.key() } }
        let sides = [0, 1].map { side in operands.map { $0[side] } }
        return Term(sql: "((\(sides[0])) \(name) (\(sides[1])))")
    }

    private func fieldPairs(_ left: Term, _ right: Term, at position: Int?) throws -> [(Term, Term)] {
        guard left.arguments.count == right.arguments.count else {
            throw failure("42601", "unequal number of entries in row expressions", at: position)
        }
        guard !left.arguments.isEmpty else { throw failure("0A000", "cannot compare rows of zero length", at: position) }
        return Array(zip(left.arguments, right.arguments))
    }

    private func distinct(_ left: Term, _ right: Term, at position: Int?) throws -> Term {
        if left.isRow, right.isRow {
            return Term.joining(try fieldPairs(left, right, at: position).map { try distinct($0, $1, at: position) }, with: "OR")
        }
        for (null, other) in [(left, right), (right, left)] where null.isUntyped && null.constant == .null {
            return Term(sql: "(\(other.unchecked) IS NOT NULL)")
        }
        let (equals, operands) = try resolve("=", left, right, at: position)
        if operands[0].type.kind == .enumeration { return try distinct(operands[0].asLabel, operands[1].asLabel, at: position) }
        if equals.function.native == "=" { return Term(sql: "(\(try operands[0].key()) IS NOT \(try operands[1].key()))") }
        let function = BoundFunction("is distinct from", equals.argumentTypes, .bool, isStrict: false) { call in
            .boolean(call.values.contains(.null) ? call[0] != call[1] : try equals.call(call.values, call.context) != .integer(1))
        }
        return Term(calling: function, operands)
    }

    /// `x IN (a, b)`.
    private func membership(_ left: Term, _ items: [Term], _ node: ParseNode) throws -> Term {
        var items = items
        // PostgreSQL gives the items that have no columns a common type, if there are several and they have one.
        let fixed = items.indices.filter { items[$0].depths?.contains(level.depth) != true }
        if fixed.count > 1, !left.isRow,
            let type = try? FunctionLibrary.commonType([left.type] + fixed.map { items[$0].type }, construct: "IN")
        {
            for index in fixed { items[index] = try translation.cast(items[index], to: type.base, .implicit) ?? items[index] }
        }
        let tests = try items.map { try compare("=", refreshed(left), $0, at: node.position) }
        if tests.count > 1, let shared = Self.sharedOperand(of: tests) {
            if let search = indexedMembership(of: shared, tests) { return search }
            return Term(sql: "(\(try shared.key()) IN (\(try tests.map { try $0.arguments[1].key() })))")
        }
        guard tests.count == 1 || !left.traits.contains(.volatile) else { throw node.unsupported("IN on a volatile value of this type") }
        return Term.joining(tests, with: "OR")
    }

    /// `x op ANY (array)` and `x op ALL (array)`.
    func quantified(_ name: String, _ left: Term, _ array: Term, isAll: Bool, isFilter: Bool, at position: Int?) throws -> Term {
        guard let element = array.isUntyped ? .unknown : array.type.element else {
            throw failure("42809", "op ANY/ALL (array) requires array on right side", at: position)
        }
        let comparison = try translation.resolve(operator: name, left.type, element, at: position)
        guard comparison.resultType == .bool else {
            throw failure("42809", "op ANY/ALL (array) requires operator to yield boolean", at: position)
        }
        let elementType = comparison.argumentTypes[1]
        guard let arrayType = elementType.array else {
            throw failure("42704", "could not find array type for data type \(elementType)", at: position)
        }
        let value = try translation.convert(left, to: comparison.argumentTypes[0])
        let values = element.oid == elementType.oid ? array : try translation.convert(array, to: arrayType)

        if elementType.kind == .enumeration, name == "=" || name == "<>" {
            return try quantified(name, value.asLabel, values.with(type: .textArray), isAll: isAll, isFilter: isFilter, at: position)
        }
        // IN can use an index. It gives false where ANY gives NULL for a NULL array, which makes no difference in a filter.
        if isFilter, comparison.function.native == "=", values.depths == nil, values.traits.isEmpty,
            case let key = lookupKey(for: value), key != nil || value.column != nil
        {
            let unnest = try translation.library.resolve(function: "unnest", [values.type])
            let item = Term(.column(ColumnReference(sql: "c0", depth: level.depth)), type: elementType)
            let source = try emitter.rows(of: [(unnest, [values])], at: position)
            let (searched, listed) = (try key?.term ?? value.key(), key?.comparand(item, translation) ?? item)
            return Term(sql: "(\(searched) IN (SELECT \(emitter.key(listed)) FROM \(source)))")
        }
        var function = FunctionLibrary.quantified(comparison, isAll: isAll)
        (function.function.name, function.function.native) = (TermEmitter.quantifiedName(name, isAll: isAll), nil)
        return Term(calling: function, [value, values])
    }
}
