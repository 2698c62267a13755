import PatinaCore
import PatinaPostgresTypes

/// Subqueries in expressions.
extension ExpressionAnalyzer {
    /// - Parameter pick: For `SET (a, b) = (SELECT ...)`, the column to return and the number of columns that the subquery must have.
    func subquery(_ node: ParseNode, pick: (index: Int, count: Int)? = nil) throws -> Term {
        try node.allow("subLinkType", "testexpr", "operName", "subselect")
        guard clause != Self.defaultClause, clause != Self.storedClause else {
            throw failure("0A000", "cannot use subquery in \(clause)", at: node.position)
        }
        let inner = QueryLevel(parent: level)
        inner.isExistenceTest = node.string("subLinkType") == "EXISTS_SUBLINK"
        let volatileCalls = translation.volatileUses
        var plan = try QueryAnalyzer(translation: translation, level: inner).typedPlan(node.child("subselect"))
        let traits: Term.Traits = translation.volatileUses > volatileCalls ? .volatile : []
        func result(_ sql: TermTemplate, _ type: PostgresType, fields: [PostgresFunction.Column]? = nil) -> Term {
            let kind = Term.Kind.subquery(sql.pieces, source: node, references: inner.outerReferences)
            return Term(kind, sql.terms, type: type, at: node.position, fields: fields, traits: traits)
        }
        // SQLite copies a condition for an index or into a subquery of FROM, and each copy would have its own result.
        let runsOnce = !traits.isEmpty && inner.outerReferences.isEmpty
        func single(_ sql: String) -> String { runsOnce ? "(\(translation.plans.materialized("SELECT \(sql) AS c0")))" : sql }
        if let pick {
            guard plan.outputs.count == pick.count else {
                throw failure("42601", "number of columns does not match number of values", at: node.position)
            }
            guard traits.isEmpty else { throw node.unsupported("assigning several columns from a volatile subquery") }
            translation.plans.project(&plan) { [$0[pick.index]] }
        }

        switch node.string("subLinkType") ?? "" {
        case "EXISTS_SUBLINK":
            // SQLite drops DISTINCT inside EXISTS, although it matters for an OFFSET.
            if plan.isDistinct, plan.limit != nil { plan = translation.plans.wrapping(plan) }
            let sql = single("EXISTS (\(translation.plans.sql(plan, keepsStored: true)))")
            return result("\(sql)", .bool)
        case "EXPR_SUBLINK":
            let (value, sql) = (try onlyOutput(of: plan, node), translation.plans.sql(plan))
            return result("\(single(plan.hasAtMostOneRow ? "(\(sql))" : emitter.onlyValue(of: sql)))", value.type, fields: value.fields)
        case "ARRAY_SUBLINK":
            let (sql, type) = try collected(plan, node)
            return result("\(single(sql))", type)
        case "ANY_SUBLINK", "ALL_SUBLINK":
            let left = try term(node.child("testexpr"))
            let name = node.has("operName") ? try operatorName(node.strings("operName"), node) : "="
            let isAll = node.string("subLinkType") == "ALL_SUBLINK"
            let operands = left.isRow ? left.arguments : [left]
            guard operands.count == plan.outputs.count else {
                let amount = plan.outputs.count > operands.count ? "many" : "few"
                throw failure("42601", "subquery has too \(amount) columns", at: node.position)
            }
            let tests = try zip(operands, plan.outputs).map { try apply(name, $0, $1.term, at: node.position) }
            if name == (isAll ? "<>" : "="), !tests.isEmpty, tests.allSatisfy({ $0.nativeOperator == name }) {
                let indexed = tests.map { isAll ? nil : lookupKey(for: $0.arguments[0]) }
                try translation.plans.project(&plan) { outputs in
                    try outputs.indices.map { place in
                        let value = try translation.convert(outputs[place].asLabel, to: tests[place].arguments[1].type)
                        return try (indexed[place]?.comparand(value, translation) ?? value).key()
                    }
                }
                let keys = try zip(indexed, tests).map { try $0?.term ?? $1.arguments[0].key() }
                let rows = runsOnce ? translation.plans.materialized(translation.plans.sql(plan)) : translation.plans.sql(plan)
                return result("((\(keys)) \(isAll ? "NOT IN" : "IN") (\(rows)))", .bool).with(at: left.position)
            }
            guard !left.isRow, !plan.outputs[0].term.type.isArray else { throw node.unsupported("this comparison with a subquery") }
            let (sql, type) = try collected(plan, node)
            return try quantified(name, refreshed(left), result("\(single(sql))", type), isAll: isAll, isFilter: false, at: node.position)
        case let kind: throw node.unsupported("a subquery of the kind \(kind)")
        }
    }

    private func onlyOutput(of plan: SelectPlan, _ node: ParseNode) throws -> Term {
        guard plan.outputs.count == 1 else { throw failure("42601", "subquery must return only one column", at: node.position) }
        return plan.outputs[0].term
    }

    /// The values of the subquery as an array.
    private func collected(_ plan: SelectPlan, _ node: ParseNode) throws -> (sql: String, type: PostgresType) {
        let element = try onlyOutput(of: plan, node).type
        let aggregate = try positioned(at: node.position) { try translation.library.resolve(function: "array_agg", [element]) }
        let empty = emitter.sql(Term(PostgresArray([]).value, aggregate.resultType))
        let sql = "(SELECT coalesce(patina_aggregate(\(emitter.selector(aggregate)), c0), \(empty)) FROM (\(translation.plans.sql(plan))))"
        return (sql, PostgresType(oid: aggregate.resultType.oid, typmod: element.typmod, enumeration: element.enumeration))
    }
}
