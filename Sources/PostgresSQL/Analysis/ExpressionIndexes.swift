import PatinaCore
import PatinaPostgresTypes
import PatinaSQLite

extension Translation {
    /// Analyses the text of an `ExpressionDefinition`.
    func term(_ node: ParseNode, over inputs: [Term]) throws -> Term {
        let level = QueryLevel(parent: nil)
        level.entries = [
            RangeEntry(columns: inputs.enumerated().map { RangeEntry.Column(name: ExpressionDefinition.inputName($0), term: $1) })
        ]
        return try typed(ExpressionAnalyzer(translation: self, level: level, clause: ExpressionAnalyzer.storedClause).term(node))
    }
}

extension ExpressionAnalyzer {
    /// Lets SQLite use an index for `expression = value` in WHERE, by repeating the condition with the index's own text.
    func usingExpressionIndex(_ comparison: Term) -> Term {
        guard clause == "WHERE", comparison.nativeOperator == "=", !comparison.traits.contains(.volatile),
            let side = comparison.arguments.firstIndex(where: { $0.depths != nil && $0.column == nil })
        else { return comparison }
        let (expression, value) = (comparison.arguments[side], comparison.arguments[1 - side])
        guard value.depths == nil, value.type.oid == expression.type.oid || value.type.ordering == .native else { return comparison }
        // A change between these two types keeps the index.
        func family(_ type: PostgresType) -> PostgresType { type.base == .varchar ? .text : type.base }
        for entry in level.entries where !entry.isOptional {
            for index in entry.indexedExpressions {
                let inputs = index.columns.map { entry.columns[$0 - 1].term }
                let scratch = Translation(scope: translation.scope, context: translation.context, parameterTypes: nil)
                guard let definition = try? ExpressionDefinition(decoding: index.definition), definition.result == nil,
                    definition.inputs.map({ family($0.type) }) == inputs.map({ family($0.type) }),
                    let indexed = try? scratch.term(ParseTree.expression(definition.text), over: inputs), indexed.matches(expression),
                    indexed.type.ordering == expression.type.ordering
                else { continue }
                let call = Term(sql: "\(ExpressionFunctions.total)(\(quotedText(index.definition)), \(inputs.map(\.unchecked)))")
                return Term.joining([Term(sql: "(\(call) = \(value.indexKey))"), comparison], with: "AND")
            }
        }
        return comparison
    }
}
