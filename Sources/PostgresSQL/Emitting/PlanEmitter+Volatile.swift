import PatinaPostgresTypes

/// Makes SQLite call volatile functions as often as PostgreSQL does, and in the same order.
extension PlanEmitter {
    /// The query's rows, which SQLite computes once unless they depend on an outer query. All copies that its planner makes share them.
    func materialized(_ query: String) -> String {
        let name = newAlias()
        return "WITH \(name) AS MATERIALIZED (\(query)) SELECT * FROM \(name)"
    }

    /// Splits off the conditions such as `random() < 0.1`, which use no column of the query. SQLite would test them in the outermost loop
    /// of a join, and so keep or drop whole groups of rows.
    /// - Returns: The other conditions, and a join that applies these to each row of the items before it.
    func sampling(_ filter: Term?, depth: Int) throws -> (rest: Term?, join: String) {
        func isSampling(_ term: Term) -> Bool { term.callsVolatileFunction && term.depths?.upperBound != depth }
        guard let conditions = filter?.conjuncts, conditions.contains(where: isSampling) else { return (filter, "") }
        let (test, others) = (Term.joining(conditions.filter(isSampling), with: "AND"), conditions.filter { !isSampling($0) })
        let (identity, alias) = (BoundFunction("sample", [.bool], .bool) { $0[0] }, newAlias())
        let source = try terms.rows(of: [(identity, [test])], at: test.position)
        return (others.isEmpty ? nil : Term.joining(others, with: "AND"), " CROSS JOIN \(source) AS \(alias) ON \(alias).c0")
    }

    /// Computes each volatile key of GROUP BY once for each row, as a column of a joined function. SQLite would compute the key again
    /// wherever the grouped query uses it.
    func joinVolatileGroups(_ plan: inout SelectPlan) throws {
        while let key = plan.groups.first(where: \.callsVolatileFunction) {
            let alias = newAlias()
            let reference = ColumnReference(sql: "\(alias).c0", depth: plan.depth)
            func replace(_ term: Term) -> Term {
                if term.matches(key) { return Term(.column(reference), type: term.type, at: term.position, fields: term.fields) }
                if case .aggregate = term.kind { return term }
                return term.first(where: key.matches) == nil ? term : term.with(arguments: term.arguments.map(replace))
            }
            plan.groups = plan.groups.map { $0.matches(key) ? replace($0) : $0 }
            plan.having = plan.having.map(replace)
            plan.rewriteProjection(replace)
            let identity = BoundFunction("group key", [key.type], key.type) { $0[0] }
            let source = try terms.rows(of: [(identity, [key])], at: key.position)
            plan.from = (plan.from.map { $0 + " CROSS JOIN " } ?? "") + "\(source) AS \(alias)"
        }
    }

    /// Moves the sort and the limit into a subquery, and leaves the volatile outputs that are not sort keys outside. SQLite would
    /// compute them for every row before it sorts.
    func postponeVolatileOutputs(_ plan: inout SelectPlan) {
        let order = plan.order
        func isPostponed(_ term: Term) -> Bool {
            // A correlated subquery is already text, which names the items of the present FROM clause.
            term.callsVolatileFunction && !order.contains { $0.term.matches(term) } && term.first(where: \.isCorrelatedSubquery) == nil
        }
        guard !order.isEmpty, !plan.isDistinct, plan.outputs.contains(where: { isPostponed($0.term) }) else { return }
        var inner = plan
        (inner.outputs, inner.commonTables) = ([], [])
        let alias = newAlias()
        func move(_ term: Term) -> Term {
            if term.isFixed { return term }
            let known = term.traits.contains(.volatile) ? nil : inner.outputs.firstIndex { $0.term.matches(term) }
            let column = ColumnReference(sql: "\(alias).c\(known ?? inner.outputs.count)", depth: inner.depth, stored: term.column?.stored)
            if known == nil { inner.outputs.append(SelectPlan.Output(name: "", term: term)) }
            return Term(.column(column), type: term.type, at: term.position, fields: term.fields)
        }
        func moveInputs(_ term: Term) -> Term {
            switch term.kind {
            case .column, .aggregate, .window: move(term)
            default: term.with(arguments: term.arguments.map(moveInputs))
            }
        }
        var outer = SelectPlan(depth: plan.depth, commonTables: plan.commonTables, outputs: plan.outputs)
        outer.rewriteProjection { isPostponed($0) ? moveInputs($0) : move($0) }
        // The OFFSET keeps SQLite from merging the subquery into its parent. A limit of a volatile plan already has one.
        if inner.limit == nil { inner.limit = " LIMIT -1 OFFSET 0" }
        (outer.from, outer.hasAtMostOneRow) = ("(\(subquery(inner))) AS \(alias)", plan.hasAtMostOneRow)
        plan = outer
    }
}

extension Term {
    /// Whether each evaluation may call a volatile function again. An uncorrelated subquery is materialized.
    var callsVolatileFunction: Bool {
        traits.contains(.volatile) && first { $0.isVolatileCall || $0.isCorrelatedSubquery && $0.traits.contains(.volatile) } != nil
    }

    fileprivate var isCorrelatedSubquery: Bool { if case .subquery(_, _, let references) = kind { !references.isEmpty } else { false } }
}
