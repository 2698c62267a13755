import PatinaCore
import PatinaPostgresTypes

/// Analyses a `SelectStmt`: SELECT, VALUES or a set operation, with its WITH, ORDER BY and LIMIT clauses.
struct QueryAnalyzer {
    let translation: Translation
    let level: QueryLevel

    var plans: PlanEmitter { translation.plans }

    func expressions(_ clause: String, allowing allowed: Term.Traits = []) -> ExpressionAnalyzer {
        ExpressionAnalyzer(translation: translation, level: level, clause: clause, allowed: allowed)
    }

    /// The plan, with untyped outputs as texts.
    func typedPlan(_ node: ParseNode) throws -> SelectPlan {
        var plan = try plan(node)
        for index in plan.outputs.indices { plan.outputs[index].term = try translation.typed(plan.outputs[index].term) }
        return plan
    }

    /// Outputs that are literals or parameters stay untyped, so that INSERT or UNION can give them a type.
    func plan(_ node: ParseNode) throws -> SelectPlan {
        guard node.kind == "SelectStmt" || node.kind.isEmpty else { throw node.unsupported("\(node.kind) as a query") }
        if node.has("intoClause") { throw node.unsupported("SELECT INTO") }
        if node.string("limitOption") == "LIMIT_OPTION_WITH_TIES" { throw node.unsupported("FETCH ... WITH TIES") }
        try node.allow(
            "distinctClause", "targetList", "fromClause", "whereClause", "groupClause", "groupDistinct", "havingClause", "windowClause",
            "valuesLists", "sortClause", "limitOffset", "limitCount", "limitOption", "lockingClause", "withClause", "op", "all", "larg",
            "rarg")
        let commonTables = try withClause(node.node("withClause"))
        var plan: SelectPlan
        if node.has("larg") || node.has("valuesLists") {
            plan = node.has("larg") ? try setOperation(node) : try values(node.nodes("valuesLists"))
            try sortResult(&plan, node)
        } else {
            plan = try SimpleSelect(query: self, node: node).plan()
        }
        try limit(&plan, node)
        plans.postponeVolatileOutputs(&plan)
        plan.commonTables = commonTables + plan.commonTables
        return plan
    }

    private func values(_ lists: [ParseNode]) throws -> SelectPlan {
        let expressions = expressions("VALUES")
        var rows = try lists.map { try $0.items.flatMap(expressions.expand).map(\.term) }
        let width = rows.first?.count ?? 0
        if let uneven = rows.first(where: { $0.count != width }) {
            throw failure("42601", "VALUES lists must all be the same length", at: uneven.first?.position)
        }
        for column in 0..<width {
            for (row, term) in try translation.unify(rows.map { $0[column] }, construct: "VALUES").enumerated() { rows[row][column] = term }
        }
        return valuesPlan(rows)
    }

    /// A plan for rows whose columns have the same types.
    func valuesPlan(_ rows: [[Term]]) -> SelectPlan {
        var plan = SelectPlan(depth: level.depth, hasAtMostOneRow: rows.count == 1)
        plan.outputs = rows[0].enumerated().map { SelectPlan.Output(name: "column\($0 + 1)", term: $1) }
        guard rows.count > 1 else { return plan }
        let alias = plans.newAlias()
        let tuples = rows.map { "(" + $0.map { plans.terms.sql($0) + plans.terms.collation(of: $0) }.joined(separator: ", ") + ")" }
        plan.from = "(VALUES \(tuples.joined(separator: ", "))) AS \(alias)"
        if rows.contains(where: { $0.contains { $0.traits.contains(.volatile) } }) {
            plan.from = "(SELECT * FROM (VALUES \(tuples.joined(separator: ", "))) LIMIT -1 OFFSET 0) AS \(alias)"
        }
        for (index, output) in plan.outputs.enumerated() {
            let column = ColumnReference(sql: "\(alias).\(output.name)", depth: level.depth)
            plan.outputs[index].term = Term(.column(column), type: output.term.type, at: output.term.position, fields: output.term.fields)
        }
        return plan
    }

    /// ORDER BY after VALUES or a set operation, which sees only the result columns.
    private func sortResult(_ plan: inout SelectPlan, _ node: ParseNode) throws {
        if node.has("lockingClause") { throw failure("0A000", "FOR UPDATE is not allowed with VALUES, UNION, INTERSECT or EXCEPT") }
        guard node.has("sortClause") else { return }
        if plan.from == nil { plan = plans.wrapping(plan) }
        let outputs = plan.outputs
        level.entries = [RangeEntry(columns: outputs.map { RangeEntry.Column(name: $0.name, term: $0.term) })]
        let expressions = expressions("ORDER BY")
        plan.compound = nil
        plan.order = try node.nodes("sortClause").map { sort in
            try expressions.sortTerm(sort) { key in
                if let index = try Self.outputIndex(key, in: outputs, clause: "ORDER BY") { return outputs[index].term }
                let term = try expressions.term(key)
                guard node.has("larg") else { return term }
                throw failure(
                    "0A000", "invalid UNION/INTERSECT/EXCEPT ORDER BY clause", hint: "Use only the names of result columns.", at: key.start)
            }
        }
    }

    /// The output that a key of ORDER BY, GROUP BY or DISTINCT ON refers to by number or by name.
    static func outputIndex(_ key: ParseNode, in outputs: [SelectPlan.Output], clause: String) throws -> Int? {
        if key.kind == "A_Const" {
            guard let number = key.integerValue else { throw failure("42601", "non-integer constant in \(clause)", at: key.position) }
            guard outputs.indices.contains(number - 1) else {
                throw failure("42P10", "\(clause) position \(number) is not in select list", at: key.position)
            }
            return number - 1
        }
        guard let name = key.simpleName, let index = outputs.firstIndex(where: { $0.name === name }) else { return nil }
        guard outputs.allSatisfy({ $0.name !== name || $0.term.matches(outputs[index].term) }) else {
            throw failure("42702", "\(clause) \"\(name)\" is ambiguous", at: key.position)
        }
        return index
    }

    private func limit(_ plan: inout SelectPlan, _ node: ParseNode) throws {
        guard node.has("limitCount") || node.has("limitOffset") else { return }
        let offset = try rowCount(node.node("limitOffset"), clause: "OFFSET", ifNull: 0, code: "2201X")
        let count = try rowCount(node.node("limitCount"), clause: "LIMIT", ifNull: -1, code: "2201W")
        // Without an OFFSET, SQLite may merge a subquery into its parent and repeat its volatile calls.
        let hasOffset = offset.constant != .integer(0) || plan.traits.contains(.volatile) || plan.hasVolatileArm
        if offset.constant != .integer(0), plan.outputs.contains(where: \.term.callsVolatileFunction) {
            // PostgreSQL also computes the rows that it skips.
            plans.postponeVolatileOutputs(&plan)
            plan = plans.wrapping(plan)
        }
        plan.limit = plans.terms.sql(hasOffset ? " LIMIT \(count) OFFSET \(offset)" : " LIMIT \(count)")
        plan.compound = nil
        if count.constant == .integer(1) { plan.hasAtMostOneRow = true }
    }

    private func rowCount(_ node: ParseNode?, clause: String, ifNull: Int64, code: String) throws -> Term {
        guard let node else { return Term(.integer(ifNull), .int8) }
        let count = try translation.argument(expressions(clause).term(node), of: clause, as: .int8)
        if let depths = count.depths {
            guard depths.upperBound == level.depth else { throw node.unsupported("a column of an outer query in \(clause)") }
            throw failure("42P10", "argument of \(clause) must not contain variables", at: count.position)
        }
        let check = BoundFunction(clause, [.int8], .int8, isStrict: false) { call in
            guard call[0] != .null else { return .integer(ifNull) }
            guard try call.integer(0) >= 0 else { throw failure(code, "\(clause) must not be negative") }
            return call[0]
        }
        return translation.folded(Term(calling: check, [count]))
    }
}
