import PatinaCore
import PatinaSQLite

/// An index or a generated column that calls `ExpressionFunctions.total` accepts every row, so that no merge fails. CHECK constraints that
/// follow from the declaration report the expression's errors to local writers.
extension DeclaredTable {
    /// Whether a host needs `ExpressionFunctions` for this table.
    package var usesExpressionFunctions: Bool {
        var expressions = indexes.flatMap { $0.terms.map(\.expression) } + indexes.compactMap(\.predicate)
        expressions += columns.compactMap(\.generated?.expression)
        expressions += columns.compactMap(\.defaultSQL).map { DeclaredExpression(parts: [.text($0)]) }
        for constraint in constraints { if case .check(let expression) = constraint.kind { expressions.append(expression) } }
        return expressions.contains(where: \.usesExpressionFunctions)
    }

    /// The declared constraints, after the implied ones.
    package var enforcedConstraints: [DeclaredConstraint] {
        var checks: [DeclaredConstraint] = []
        func add(_ name: String, _ parts: [DeclaredExpression.Part]) {
            checks.append(DeclaredConstraint(id: "", name: name, kind: .check(DeclaredExpression(parts: parts))))
        }
        for column in columns {
            guard let test = column.generated?.expression.evaluationTest else { continue }
            add(column.name, test)
            guard column.isNotNull else { continue }
            add("\(StoreErrorDetail.notNullCheckPrefix)\(name).\(column.name)", [.column(column.id), .text(" IS NOT NULL")])
        }
        for index in indexes {
            if let test = index.predicate?.evaluationTest { add(index.name, test) }
            for test in index.terms.compactMap(\.expression.evaluationTest) {
                guard let predicate = index.predicate?.parts else {
                    add(index.name, test)
                    continue
                }
                add(index.name, Array([[.text("CASE WHEN ")], predicate, [.text(" THEN ")], test, [.text(" END")]].joined()))
            }
        }
        return checks + constraints
    }
}

extension DeclaredExpression {
    package var usesExpressionFunctions: Bool {
        // The name of one function begins with that of the other.
        parts.contains { if case .text(let text) = $0 { folded(text).containsBytes(of: ExpressionFunctions.raising) } else { false } }
    }

    /// For a call of `ExpressionFunctions.total`, a condition that is true or raises the call's error.
    var evaluationTest: [Part]? {
        guard case .text(let text)? = parts.first else { return nil }
        let call = text.drop { $0 == "(" }
        guard call.hasPrefix(ExpressionFunctions.total + "(") else { return nil }
        let start = "typeof(\(text[..<call.startIndex])\(ExpressionFunctions.raising)\(call.dropFirst(ExpressionFunctions.total.count))"
        return [Part.text(start)] + parts.dropFirst() + [Part.text(") <> ''")]
    }
}
