import PatinaPostgresTypes

/// Writes plans as SELECT statements with the columns `c0`, `c1` and so on, and puts one plan inside another.
final class PlanEmitter {
    let terms = TermEmitter()
    private var aliasCount = 0

    /// The target of a write has no alias, because SQLite's RETURNING cannot use one. The space keeps aliases apart from its name.
    func newAlias() -> String {
        aliasCount += 1
        return "\" \(aliasCount)\""
    }

    static func withClause(_ definitions: [String]) -> String { definitions.isEmpty ? "" : "WITH \(definitions.joined(separator: ", ")) " }

    /// - Parameter keepsStored: Whether an output that is a table's column keeps its stored form, so that indexes work through the query.
    func sql(_ plan: SelectPlan, keepsStored: Bool = false) -> String {
        if let compound = plan.compound { return Self.withClause(plan.commonTables) + compound }
        let outputs = plan.outputs.enumerated().map { index, output in
            let value = keepsStored && !plan.isDistinct ? terms.unchecked(output.term) : terms.sql(output.term)
            return "\(value)\(terms.collation(of: output.term)) AS c\(index)"
        }
        var sql = Self.withClause(plan.commonTables) + (plan.isDistinct ? "SELECT DISTINCT " : "SELECT ")
        sql += outputs.isEmpty ? "NULL AS c0" : outputs.joined(separator: ", ")
        if let from = plan.from { sql += " FROM " + from }
        if let filter = plan.filter { sql += " WHERE " + terms.sql(filter) }
        if !plan.groups.isEmpty { sql += " GROUP BY " + plan.groups.map { key($0, in: plan) }.joined(separator: ", ") }
        if let having = plan.having { sql += " HAVING " + terms.sql(having) }
        if !plan.order.isEmpty { sql += " ORDER BY " + plan.order.map { key($0.term, in: plan) + $0.direction }.joined(separator: ", ") }
        return sql + (plan.limit ?? "")
    }

    /// A key of GROUP BY or ORDER BY. It refers to an output by number where possible, so that the expression is evaluated once.
    private func key(_ term: Term, in plan: SelectPlan) -> String {
        // SQLite would read an integer as the number of an output.
        if term.isFixed { return "NULL" }
        if term.type.ordering != .key, term.column?.stored == nil || plan.isDistinct,
            let index = plan.outputs.firstIndex(where: { $0.term === term })
                ?? plan.outputs.firstIndex(where: { $0.term.matches(term) && $0.term.type.ordering == term.type.ordering })
        {
            return String(index + 1)
        }
        return terms.key(term)
    }

    /// The plan as a subquery in FROM or WITH, whose columns `columns(of:)` describes.
    func subquery(_ plan: SelectPlan) -> String {
        var plan = plan
        // An OFFSET keeps SQLite from merging the subquery into its parent, which would repeat volatile calls and drop the order.
        // It does not keep a join from running the subquery again. `FromAnalyzer` prevents that.
        if plan.hasVolatileArm { plan.compound = nil }
        if plan.compound == nil, plan.hasVolatileArm || plan.traits.contains(.volatile) || !plan.order.isEmpty, plan.limit == nil {
            plan.limit = " LIMIT -1 OFFSET 0"
        }
        return sql(plan, keepsStored: true)
    }

    func columns(of plan: SelectPlan, alias: String, depth: Int, keepsStored: Bool = true) -> [SelectPlan.Output] {
        plan.outputs.enumerated().map { index, output in
            var column = ColumnReference(sql: "\(alias).c\(index)", depth: depth)
            if keepsStored, !plan.isDistinct { (column.stored, column.source) = (output.term.column?.stored, output.term.source) }
            column.source?.isSelected = true
            column.isNotNull = output.term.column?.isNotNull ?? false
            let term = Term(.column(column), type: output.term.type, at: output.term.position, fields: output.term.fields)
            return SelectPlan.Output(name: output.name, term: term, origin: output.origin)
        }
    }

    /// A plan that selects every column from `plan`.
    func wrapping(_ plan: SelectPlan) -> SelectPlan {
        var inner = plan
        inner.commonTables = []
        let alias = newAlias()
        var outer = SelectPlan(depth: plan.depth, commonTables: plan.commonTables, from: "(\(subquery(inner))) AS \(alias)")
        outer.outputs = columns(of: inner, alias: alias, depth: plan.depth)
        for (index, output) in plan.outputs.enumerated() where output.term.isFixed { outer.outputs[index].term = output.term }
        outer.hasAtMostOneRow = plan.hasAtMostOneRow
        return outer
    }

    /// Moves FROM, WHERE, the grouping and the projected terms into a subquery. Only set-returning calls stay outside.
    /// - Returns: The columns for `extra`, which the subquery also computes.
    @discardableResult
    func nest(_ plan: inout SelectPlan, extra: [Term] = []) -> [Term] {
        var inner = SelectPlan(depth: plan.depth, from: plan.from, filter: plan.filter, groups: plan.groups, having: plan.having)
        let alias = newAlias()
        // Two outputs with the same volatile call have different values. A sort key or an unnamed output refers to one of them.
        let separate = plan.outputs.filter { !$0.name.isEmpty && $0.term.traits.contains(.volatile) }.map(\.term)
        func move(_ term: Term) -> Term {
            if term.isFixed { return term }
            if term.traits.contains(.set) { return term.with(arguments: term.arguments.map(move)) }
            let isSeparate = separate.contains { $0 === term }
            let index =
                inner.outputs.firstIndex { $0.term === term } ?? inner.outputs.firstIndex { !isSeparate && $0.term.matches(term) }
                ?? inner.outputs.count
            if index == inner.outputs.count { inner.outputs.append(SelectPlan.Output(name: "", term: term)) }
            let column = ColumnReference(sql: "\(alias).c\(index)", depth: inner.depth, stored: term.column?.stored)
            return Term(.column(column), type: term.type, at: term.position, fields: term.fields)
        }
        plan.rewriteProjection(move)
        let moved = extra.map(move)
        (plan.from, plan.filter, plan.groups, plan.having, plan.compound) = ("(\(subquery(inner))) AS \(alias)", nil, [], nil, nil)
        return moved
    }

    /// Replaces the outputs with terms that are computed from them after DISTINCT, ORDER BY and LIMIT.
    func project(_ plan: inout SelectPlan, _ transform: ([Term]) throws -> [Term]) rethrows {
        var terms = try transform(plan.outputs.map(\.term))
        if terms.count == plan.outputs.count, zip(terms, plan.outputs).allSatisfy({ $0.matches($1.term) }) {
            for index in terms.indices { plan.outputs[index].term = terms[index] }
            return
        }
        let isUngroupedAggregate = plan.groups.isEmpty && plan.traits.contains(.aggregate)
        if plan.isDistinct || !plan.order.isEmpty || plan.limit != nil || isUngroupedAggregate {
            plan = wrapping(plan)
            terms = try transform(plan.outputs.map(\.term))
        }
        plan.compound = nil
        plan.outputs = terms.enumerated().map { SelectPlan.Output(name: $0 < plan.outputs.count ? plan.outputs[$0].name : "", term: $1) }
    }
}
