import PatinaCore
import PatinaPostgresTypes
import PatinaSQLite
import PatinaSchema

extension Translation {
    /// The smallest limit that `Interrupter` sets for a GLOB pattern in a statement with large values.
    private static let safePatternBytes = 32

    /// Analyses the text of an `ExpressionDefinition`.
    func term(_ node: ParseNode, over inputs: [Term]) throws -> Term {
        let level = QueryLevel(parent: nil)
        level.entries = [
            RangeEntry(columns: inputs.enumerated().map { RangeEntry.Column(name: ExpressionDefinition.inputName($0), term: $1) })
        ]
        return try typed(ExpressionAnalyzer(translation: self, level: level, clause: ExpressionAnalyzer.storedClause).term(node))
    }

    /// The `Term.indexKey` of an expression, in the text that an index has for it.
    func indexedExpression(_ term: Term) -> Term? {
        guard term.column == nil, let (source, inputs) = inputs(of: term) else { return nil }
        // The text hides errors, and a partial index has not checked the rows outside of it.
        let usable = term.mayFail ? source.indexes.filter { $0.predicate == nil } : source.indexes
        for indexed in usable.flatMap(\.terms) where !indexed.isColumn && Set(indexed.columns) == Set(inputs.keys) {
            if let text = text(of: term, as: indexed, inputs) { return text }
        }
        guard let name = term.functionName, name == "lower" || name == "upper", term.arguments[0].source?.column.spelling == .ascii,
            term.type.ordering == .native, assumptions.makeCanonical(source)
        else { return nil }
        return Term(sql: "\(name)(\(term.arguments[0].unchecked))", .text)
    }

    /// A condition in the text that the predicate of a partial index has for it.
    func indexPredicate(_ condition: Term) -> Term? {
        guard let (source, inputs) = inputs(of: condition) else { return nil }
        for predicate in source.indexes.compactMap(\.predicate) where inputs.keys.allSatisfy(predicate.columns.contains) {
            if let text = text(of: condition, as: predicate, inputs) { return text }
        }
        return nil
    }

    /// The term's columns by their numbers, if all are of one table with an expression index or a partial one.
    private func inputs(of term: Term) -> (ColumnSource, [Int: Term])? {
        guard term.depths != nil, term.traits.isSubset(of: .collation), let first = term.first(where: { $0.column != nil })?.source,
            first.indexes.contains(where: { $0.predicate != nil || !$0.terms.allSatisfy(\.isColumn) }), !term.hasSubquery
        else { return nil }
        var inputs: [Int: Term] = [:]
        for column in term.columns {
            // For the missing row of an outer join, SQLite 3.40 reads NULL from the index instead of evaluating the expression.
            guard let source = column.source, source.table === first.table, !source.isOptional else { return nil }
            inputs[source.column.number] = column.with(type: source.column.type)
        }
        return (first, inputs)
    }

    private func text(of term: Term, as indexed: Relation.Index.Expression, _ inputs: [Int: Term]) -> Term? {
        guard term.first(where: { $0.isFixed && $0.constant == nil }) == nil else {
            needsLiterals = true
            return nil
        }
        guard let encoded = indexed.definition else { return plainText(of: term) }
        guard term.first(where: printsUnlikeIndexes) == nil else { return nil }
        // A change between these two types keeps the index.
        func family(_ type: PostgresType) -> PostgresType { type.base == .varchar ? .text : type.base }
        let (arguments, scratch) = (
            indexed.columns.compactMap { inputs[$0] }, Translation(scope: scope, context: context, parameterTypes: nil)
        )
        guard let definition = try? ExpressionDefinition(decoding: encoded), definition.result ?? .bool == .bool,
            definition.inputs.map({ family($0.type) }) == arguments.map({ family($0.type) }),
            let own = try? scratch.term(ParseTree.expression(definition.text), over: arguments), own.matches(term),
            own.type.ordering == term.type.ordering
        else { return nil }
        return Term(sql: "\(ExpressionFunctions.total)(\(quotedText(encoded)), \(arguments.map(\.storedValue)))", .text)
    }

    /// An index may convert a float or a `bytea` to text, and does so with the default settings.
    private func printsUnlikeIndexes(_ term: Term) -> Bool {
        guard case .call(let call) = term.kind, call.function.volatility != .immutable else { return false }
        let (kinds, settings) = (term.arguments.map { ($0.type.element ?? $0.type).kind }, context.settings)
        return (term.type.element ?? term.type).kind == .text
            && (settings.extraFloatDigits <= 0 && kinds.contains(.float) || settings.escapesBytea && kinds.contains(.bytea))
    }

    /// The text that CREATE INDEX stores for an expression that is exact in SQLite. SQLite itself compares it with the indexes.
    private func plainText(of term: Term) -> Term? {
        guard term.isExactInSQLite, term.type.ordering == .native, term.type != .float4 else { return nil }
        // The subquery of `= ANY` is already text, and yields working forms.
        func isSearch(_ part: Term) -> Bool {
            if case .syntax(let pieces) = part.kind { pieces.contains { $0.containsBytes(of: "SELECT") } } else { false }
        }
        func hasLongPattern(_ part: Term) -> Bool {
            // GLOB needs brackets around its own wildcards.
            (part.likePattern ?? []).reduce(0) { $0 + ("*?[".utf8.contains($1) ? 3 : 1) } > Self.safePatternBytes
        }
        guard term.first(where: { isSearch($0) || hasLongPattern($0) }) == nil else { return nil }
        // The columns must remain terms. No SQL text has a NUL, so it can delimit their numbers.
        var columns: [Term] = []
        let numbered = term.replacing { part in
            guard var reference = part.column else { return nil }
            reference.sql = "\0\(columns.count)\0"
            columns.append(part.storedValue)
            return Term(.column(reference), type: part.type)
        }
        guard let text = try? StoredExpressionEmitter(position: nil).sql(numbered) else { return nil }
        var sql: TermTemplate = ""
        for (place, bytes) in text.utf8.split(separator: 0, omittingEmptySubsequences: false).enumerated() {
            let piece = String(decoding: bytes, as: UTF8.self)
            if place % 2 == 1, let number = Int(piece) { sql.appendInterpolation(columns[number]) } else { sql.appendLiteral(piece) }
        }
        return Term(sql: sql, .text)
    }
}
