import PatinaPostgresTypes

/// Rewrites the parts of a SELECT other than its filter, so that SQLite searches an index where PostgreSQL does.
struct IndexedSelect {
    /// The most calls of `min` and `max` that get a search of their own.
    private static let extremeLimit = 8

    let translation: Translation

    private var plans: PlanEmitter { translation.plans }

    /// Sorts and groups by index keys.
    func useKeys(in plan: inout SelectPlan) {
        guard !plan.isDistinct else { return }
        plan.groups = plan.groups.map { $0.column == nil ? $0 : translation.indexKey(for: $0, isOrdered: false)?.term ?? $0 }
        for (place, sort) in plan.order.enumerated() where plan.groups.isEmpty || sort.term.column != nil {
            guard let key = translation.indexKey(for: sort.term, isOrdered: true) else { continue }
            plan.order[place].term = key.term
            if sort.term.column?.isNotNull == true { plan.order[place].nullsFirst = !sort.isDescending }
        }
    }

    /// SQLite takes `min` or `max` from an index only if it is the query's one aggregate, so each gets a subquery.
    func separateExtremes(in plan: inout SelectPlan, of node: ParseNode) {
        guard plan.traits.subtracting(.collation) == .aggregate, plan.groups.isEmpty, plan.having == nil, plan.order.isEmpty,
            plan.filter?.hasSubquery != true, node.nodes("fromClause").map(\.kind) == ["RangeVar"], translation.volatileUses == 0
        else { return }
        func aggregates(in term: Term) -> [Term] { if case .aggregate = term.kind { [term] } else { term.arguments.flatMap(aggregates) } }
        let calls = plan.projected.flatMap(aggregates)
        let areIndexed = calls.allSatisfy { call in
            guard case .aggregate(let pieces) = call.kind, pieces == ["min(", ")"] || pieces == ["max(", ")"] else { return false }
            return call.columns.count == 1 && call.columns[0].source.map { $0.column.isIndexed && !$0.isSelected } == true
        }
        guard areIndexed, (2...Self.extremeLimit).contains(calls.count) else { return }
        var search = SelectPlan(depth: plan.depth, from: plan.from, filter: plan.filter)
        plan.rewriteProjection { output in
            output.replacing { call in
                guard case .aggregate = call.kind else { return nil }
                search.outputs = [SelectPlan.Output(name: "", term: call)]
                return Term(sql: "(\(plans.sql(search)))", call.type)
            }
        }
        (plan.from, plan.filter) = (nil, nil)
    }

    /// For an EXISTS that is correlated by equalities without an index, a plan that reads the table once.
    ///
    /// SQLite would scan the table for each outer row. It does build an automatic index on a materialized query.
    func semiJoin(_ plan: SelectPlan) -> SelectPlan? {
        guard let filter = plan.filter, !filter.traits.contains(.volatile), plan.traits.isSubset(of: .collation) else { return nil }
        let (depth, name) = (plan.depth, plans.newAlias())
        var inner = SelectPlan(depth: depth, from: plan.from)
        func select(_ term: Term) -> Term {
            inner.outputs.append(SelectPlan.Output(name: "", term: term))
            let column = ColumnReference(sql: "\(name).c\(inner.outputs.count - 1)", depth: depth, stored: term.column?.stored)
            return Term(.column(column), type: term.type, fields: term.fields)
        }
        func key(_ term: Term) -> Term { Term(.key, [term.indexKey], type: term.indexKey.type) }
        let mentioned = filter.columns.filter { $0.column?.depth == depth }.compactMap(\.source)
        var (local, lookups, others) = ([Term](), [Term](), [Term]())
        func afterLookup(_ condition: Term) { others.append(condition.replacing { $0.column?.depth == depth ? select($0) : nil }) }
        // What may fail is evaluated only for the rows that the lookup finds, unless there is no other key.
        for condition in filter.conjuncts.filter({ !$0.mayFail }) + filter.conjuncts.filter(\.mayFail) {
            guard let depths = condition.depths, depths.lowerBound < depth else {
                if condition.mayFail, condition.hasSubquery { return nil }
                if condition.mayFail { afterLookup(condition) } else { local.append(condition) }
                continue
            }
            // An inequality, as in `b.id < a.id`, leaves much of the table to read even if it has an index.
            let searched = condition.nativeOperator ?? "=" == "=" ? condition.columns.filter { $0.column?.depth == depth } : []
            guard !condition.hasSubquery, searched.allSatisfy({ $0.source?.isSearchable(given: mentioned) == false }) else { return nil }
            if condition.nativeOperator == "=", let side = condition.arguments.firstIndex(where: { $0.depths == depth...depth }),
                condition.arguments[1 - side].depths?.contains(depth) == false, lookups.isEmpty || !condition.arguments[side].mayFail
            {
                lookups.append(Term(sql: "(\(select(key(condition.arguments[side]))) = +\(key(condition.arguments[1 - side])))"))
            } else {
                afterLookup(condition)
            }
        }
        guard !lookups.isEmpty, inner.outputs.count <= Translation.maximumOutputs else { return nil }
        if !local.isEmpty { inner.filter = IndexedFilter(translation: translation).rewrite(Term.joining(local, with: "AND")) }
        return SelectPlan(
            depth: depth, commonTables: ["\(name) AS MATERIALIZED (\(plans.subquery(inner)))"], from: name,
            filter: Term.joining(lookups + others, with: "AND"))
    }
}

extension ColumnSource {
    /// Whether an index has the column, and the filter mentions the columns before it and those of the predicate.
    fileprivate func isSearchable(given mentioned: [ColumnSource]) -> Bool {
        let numbers = mentioned.filter { $0.table === table }.map(\.column.number)
        return indexes.contains { index in
            index.predicate?.columns.allSatisfy(numbers.contains) != false
                && index.terms.prefix { $0.columns.allSatisfy(numbers.contains) }.contains { $0.columns.contains(column.number) }
        }
    }
}
