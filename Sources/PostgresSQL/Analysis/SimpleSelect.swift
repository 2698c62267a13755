import PatinaCore
import PatinaPostgresTypes

/// Analyses a SELECT that is not a set operation, from FROM to ORDER BY.
struct SimpleSelect {
    let query: QueryAnalyzer
    let node: ParseNode

    private var level: QueryLevel { query.level }
    private var translation: Translation { query.translation }
    private var plans: PlanEmitter { query.plans }

    func plan() throws -> SelectPlan {
        var plan = SelectPlan(depth: level.depth)
        plan.from = try FromAnalyzer(translation: translation, level: level).clause(node.nodes("fromClause"))
        let hasCorrelatedSource = !level.outerReferences.isEmpty
        level.windows = node.nodes("windowClause")
        // PostgreSQL analyses the clauses in this order, which decides the types of parameters and which error comes first.
        let projection = query.expressions("SELECT", allowing: [.aggregate, .window, .set])
        plan.outputs = try projection.outputs(node.nodes("targetList"))
        plan.filter = try node.node("whereClause").map { try query.expressions("WHERE").condition($0) }
        plan.having = try node.node("havingClause").map { try query.expressions("HAVING", allowing: .aggregate).condition($0) }
        for sort in node.nodes("sortClause") {
            let term = try projection.sortTerm(sort) { try key($0, in: &plan, clause: "ORDER BY", projection) }
            plan.order.append(term)
        }
        for group in node.nodes("groupClause").flatMap({ $0.isImplicitRow ? $0.nodes("args") : [$0] }) {
            let term = try groupKey(group, in: &plan)
            plan.groups.append(term)
        }
        let distinctKeys = try distinctKeys(&plan, projection)

        let hasAggregates = (plan.projected + distinctKeys).contains { $0.traits.contains(.aggregate) }
        let isGrouped = hasAggregates || !plan.groups.isEmpty || plan.having != nil
        if isGrouped {
            for term in plan.projected + distinctKeys + [plan.having].compactMap({ $0 }) { try checkGrouping(term, plan.groups) }
        }
        try lock(isPlain: !isGrouped && !node.has("distinctClause") && plan.traits.isDisjoint(with: [.window, .set]))
        plan.hasAtMostOneRow = (isGrouped ? plan.groups.isEmpty : plan.from == nil) && !plan.traits.contains(.set)

        let indexed = IndexedSelect(translation: translation)
        if level.isExistenceTest, !isGrouped, !hasCorrelatedSource, !node.has("limitOffset"), let join = indexed.semiJoin(plan) {
            return join
        }
        let wantsFirstRows = !isGrouped && !plan.order.isEmpty && node.has("limitCount")
        if let from = plan.from, !readsOneTable(filter: plan.filter) {
            let sampling = try plans.sampling(plan.filter, depth: level.depth)
            (plan.from, plan.filter) = (from + sampling.join, sampling.rest)
        }
        plan.filter = plan.filter.map(IndexedFilter(translation: translation, wantsFirstRows: wantsFirstRows).rewrite(_:))

        // The keys of DISTINCT ON travel as extra outputs while the plan is rewritten.
        let width = plan.outputs.count
        plan.outputs += distinctKeys.map { SelectPlan.Output(name: "", term: $0) }
        try adapt(&plan, isGrouped: isGrouped)
        let keys = plan.outputs[width...].map(\.term)
        plan.outputs.removeLast(keys.count)
        if !keys.isEmpty { try keepFirstRows(of: &plan, by: keys) }
        indexed.useKeys(in: &plan)
        indexed.separateExtremes(in: &plan, of: node)
        return plan
    }

    /// Whether SQLite needs only one loop. It may turn a view or an EXISTS into a join.
    private func readsOneTable(filter: Term?) -> Bool {
        node.nodes("fromClause").map(\.kind) == ["RangeVar"] && level.entries.first?.columns.first?.term.source?.isSelected == false
            && filter?.hasSubquery != true
    }

    /// A key of ORDER BY, GROUP BY or DISTINCT ON. An untyped output that it refers to becomes a text.
    private func key(_ node: ParseNode, in plan: inout SelectPlan, clause: String, _ expressions: ExpressionAnalyzer) throws -> Term {
        guard let index = try QueryAnalyzer.outputIndex(node, in: plan.outputs, clause: clause) else {
            return try translation.typed(expressions.term(node))
        }
        plan.outputs[index].term = try translation.typed(plan.outputs[index].term)
        return plan.outputs[index].term
    }

    private func groupKey(_ node: ParseNode, in plan: inout SelectPlan) throws -> Term {
        let expressions = query.expressions("GROUP BY", allowing: .set)
        // Unlike ORDER BY, GROUP BY prefers an input column to an output of the same name.
        let isInput = try node.simpleName.flatMap { try level.column(named: $0, searchesOuter: false, at: node.position) } != nil
        let term = isInput ? try expressions.term(node) : try key(node, in: &plan, clause: "GROUP BY", expressions)
        if term.traits.contains(.aggregate) { throw failure("42803", "aggregate functions are not allowed in GROUP BY", at: term.position) }
        if term.traits.contains(.window) { throw failure("42P20", "window functions are not allowed in GROUP BY", at: term.position) }
        _ = try term.key()
        return term
    }

    /// Sets plain DISTINCT in the plan if SQLite can do it. Otherwise it returns the terms by which rows have to be distinct.
    private func distinctKeys(_ plan: inout SelectPlan, _ projection: ExpressionAnalyzer) throws -> [Term] {
        let nodes = node.nodes("distinctClause")
        guard let first = nodes.first else { return [] }
        if !first.kind.isEmpty {
            let keys = try nodes.map { try key($0, in: &plan, clause: "DISTINCT ON", projection) }
            let leading = plan.order.prefix { sort in keys.contains { $0.matches(sort.term) } }
            if leading.count < plan.order.count, let stray = keys.first(where: { key in !leading.contains { $0.term.matches(key) } }) {
                throw failure("42P10", "SELECT DISTINCT ON expressions must match initial ORDER BY expressions", at: stray.position)
            }
            return keys
        }
        for index in plan.outputs.indices {
            plan.outputs[index].term = try translation.typed(plan.outputs[index].term)
            _ = try plan.outputs[index].term.key()
        }
        let outputs = plan.outputs.map(\.term)
        if let stray = plan.order.first(where: { sort in !outputs.contains { $0.matches(sort.term) } }) {
            throw failure("42P10", "for SELECT DISTINCT, ORDER BY expressions must appear in select list", at: stray.term.position)
        }
        if outputs.contains(where: { $0.type.ordering == .key }) { return outputs }
        plan.isDistinct = true
        return []
    }

    /// Requires every column outside an aggregate to be determined by the groups. SQLite would take it from an arbitrary row.
    private func checkGrouping(_ term: Term, _ groups: [Term]) throws {
        guard term.depths?.contains(level.depth) == true, !groups.contains(where: term.matches) else { return }
        switch term.kind {
        case .aggregate: return
        case .column(let column):
            if !column.primaryKey.isEmpty, column.primaryKey.allSatisfy({ key in groups.contains { $0.column?.sql === key } }) {
                return translation.bind(grouped: term, in: level)
            }
            let names = level.entries.lazy.compactMap { entry in
                entry.columns.first { $0.term.matches(term) }.map { "\(entry.name ?? "").\($0.name)" }
            }
            throw failure(
                "42803", "column \"\(names.first ?? "")\" must appear in the GROUP BY clause or be used in an aggregate function",
                at: term.position)
        case .subquery(_, _, let references): for reference in references { try checkGrouping(reference, groups) }
        default: break
        }
        for argument in term.arguments { try checkGrouping(argument, groups) }
    }

    /// FOR UPDATE and its variants. The transaction takes the node's one writer, which covers every row, so no row is ever skipped.
    private func lock(isPlain: Bool) throws {
        for clause in node.nodes("lockingClause") {
            guard isPlain else {
                throw failure("0A000", "FOR UPDATE is not allowed with DISTINCT, GROUP BY, aggregates, window or set-returning functions")
            }
            for table in clause.nodes("lockedRels") where !level.entries.contains(where: { $0.name === table.string("relname") }) {
                throw failure(
                    "42P01", "relation \"\(table.string("relname") ?? "")\" in FOR UPDATE clause not found in FROM clause",
                    at: table.position)
            }
            translation.locksRows = true
        }
    }

    /// Rewrites what SQLite cannot evaluate in one SELECT.
    private func adapt(_ plan: inout SelectPlan, isGrouped: Bool) throws {
        func isCorrelated(_ term: Term) -> Bool { term.depths.map { $0.lowerBound < level.depth } ?? false }
        while plan.groups.contains(where: { $0.traits.contains(.set) }) { try joinInnermostSets(&plan, ofGroups: true) }
        try plans.joinVolatileGroups(&plan)
        let hasSets = plan.traits.contains(.set)
        // SQLite aggregates only if the select list has an aggregate or there is a GROUP BY clause.
        let hidesAggregation = isGrouped && plan.groups.isEmpty && !plan.outputs.contains { $0.term.traits.contains(.aggregate) }
        // Its GROUP BY and ORDER BY cannot use the columns of outer queries, except through an output.
        let correlatedGroups = plan.groups.filter(isCorrelated)
        let needsSubquery = plan.order.contains {
            isCorrelated($0.term) || $0.term.traits.contains(.volatile) && $0.term.type.ordering == .key
        }
        if hidesAggregation || needsSubquery || !correlatedGroups.isEmpty || hasSets && (isGrouped || plan.traits.contains(.window)) {
            let keys = try correlatedGroups.map { Term(sql: "\(try $0.key())", $0.type.ordering == .key ? .bytea : $0.type) }
            plan.groups = plan.groups.filter { !isCorrelated($0) } + keys
            let count = isGrouped && plan.groups.isEmpty ? [Term(.aggregate(["count(*)"]), type: .int8)] : []
            plans.nest(&plan, extra: keys + count)
        }
        while plan.traits.contains(.set) { try joinInnermostSets(&plan) }
    }

    /// Moves the set-returning calls that contain no others from the select list to FROM.
    /// - Parameter ofGroups: Whether to move only the calls of GROUP BY, which are evaluated before the grouping.
    private func joinInnermostSets(_ plan: inout SelectPlan, ofGroups: Bool = false) throws {
        let alias = plans.newAlias()
        var calls: [(term: Term, function: BoundFunction, value: Term)] = []
        var (width, acceptsNewCalls) = (0, true)
        func replace(_ term: Term) -> Term {
            guard term.traits.contains(.set) else { return term }
            guard case .set(let function) = term.kind, !term.arguments.contains(where: { $0.traits.contains(.set) }) else {
                return term.with(arguments: term.arguments.map(replace))
            }
            if let known = calls.first(where: { $0.term.matches(term) }) { return known.value.with(type: term.type) }
            guard acceptsNewCalls else { return term }
            let columns = function.columns.enumerated().map {
                Term(.column(ColumnReference(sql: "\(alias).c\(width + $0)", depth: level.depth)), type: $1.type)
            }
            width += columns.count
            let value = columns.count == 1 ? columns[0].with(type: term.type) : Term(row: columns, names: function.columns.map(\.name))
            calls.append((term, function, value))
            return value
        }
        plan.groups = plan.groups.map(replace)
        acceptsNewCalls = !ofGroups
        plan.rewriteProjection(replace)
        let source = try plans.terms.rows(of: calls.map { ($0.function, $0.term.arguments) }, at: calls.first?.term.position)
        // CROSS JOIN keeps the function in the inner loop, so the rows come in PostgreSQL's order.
        plan.from = (plan.from.map { $0 + " CROSS JOIN " } ?? "") + "\(source) AS \(alias)"
    }

    /// DISTINCT ON: keeps the first row, in the order of ORDER BY, for each value of the keys.
    private func keepFirstRows(of plan: inout SelectPlan, by keys: [Term]) throws {
        var keys = keys
        if (plan.projected + keys).contains(where: { !$0.traits.isDisjoint(with: [.window, .volatile]) }) {
            keys = plans.nest(&plan, extra: keys)
        }
        let sql: TermTemplate = "row_number() OVER (\(template: try SortTerm.window(partition: keys, order: plan.order)))"
        let number = plans.nest(&plan, extra: [Term(.window(sql.pieces), sql.terms, type: .int8)])
        plan.filter = Term(sql: "\(number) = 1")
    }
}

extension ParseNode {
    /// `(a, b)`, which GROUP BY treats as two keys.
    fileprivate var isImplicitRow: Bool { kind == "RowExpr" && string("row_format") == "COERCE_IMPLICIT_CAST" }
}
