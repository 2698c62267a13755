import PatinaCore
import PatinaPostgresTypes

/// Set operations and WITH.
extension QueryAnalyzer {
    private var nested: QueryAnalyzer { QueryAnalyzer(translation: translation, level: QueryLevel(parent: level)) }

    func setOperation(_ node: ParseNode) throws -> SelectPlan {
        let (name, isAll) = (String(node.string("op")?.dropFirst("SETOP_".count) ?? ""), node.flag("all"))
        let volatileUses = translation.volatileUses
        var arms = [try nested.plan(node.child("larg")), try nested.plan(node.child("rarg"))]
        let types = try commonTypes(arms, name)
        for index in arms.indices { try convert(&arms[index], to: types) }

        var result = SelectPlan(depth: level.depth)
        result.outputs = arms[0].outputs.map { output in
            SelectPlan.Output(
                name: output.name,
                term: Term(.constant(.null), type: output.term.type, at: output.term.position, fields: output.term.fields))
        }
        let alias = plans.newAlias()
        result.outputs = plans.columns(of: result, alias: alias, depth: level.depth)
        let keys = name == "UNION" && isAll ? [] : try result.outputs.map { try $0.term.key() }

        if isAll ? name == "UNION" : !types.contains(where: { $0.ordering == .key }) {
            let compound = "\(operand(arms[0], isFirst: true)) \(name)\(isAll ? " ALL" : "") \(operand(arms[1], isFirst: false))"
            (result.from, result.compound) = ("(\(compound)) AS \(alias)", compound)
            result.hasVolatileArm = translation.volatileUses > volatileUses
            return result
        }
        // SQLite has no INTERSECT ALL or EXCEPT ALL, and cannot compare by keys, so group the rows of both sides instead.
        // With ALL, the nth copy of a row on one side pairs with the nth copy on the other.
        guard !keys.isEmpty else { throw node.unsupported("\(name) ALL without columns") }
        let copy = isAll ? plans.terms.sql("row_number() OVER (PARTITION BY \(keys))") : "0"
        let sides = arms.enumerated().map { "SELECT *, \($0) AS side, \(copy) AS copy FROM (\(plans.sql($1))) AS \(alias)" }
        var grouped = result
        grouped.from = "(\(sides.joined(separator: " UNION ALL "))) AS \(alias)"
        grouped.groups = result.outputs.map(\.term) + [Term(sql: "\(alias).copy", .int8)]
        if name != "UNION" { grouped.having = Term(sql: name == "EXCEPT" ? "max(side) = 0" : "min(side) < max(side)") }
        return plans.wrapping(grouped)
    }

    private func commonTypes(_ arms: [SelectPlan], _ name: String) throws -> [PostgresType] {
        guard arms[0].outputs.count == arms[1].outputs.count else {
            throw failure("42601", "each \(name) query must have the same number of columns", at: arms[1].outputs.first?.term.position)
        }
        return try zip(arms[0].outputs, arms[1].outputs).map { try translation.commonType([$0.term, $1.term], construct: name) }
    }

    private func convert(_ plan: inout SelectPlan, to types: [PostgresType]) throws {
        try plans.project(&plan) { try zip($0, types).map(translation.convert) }
    }

    /// SQLite's compound operators all associate to the left, and their operands cannot have WITH, ORDER BY or LIMIT.
    private func operand(_ plan: SelectPlan, isFirst: Bool) -> String {
        var plan = plan
        if !isFirst { plan.compound = nil }
        let isPlain = plan.commonTables.isEmpty && plan.order.isEmpty && plan.limit == nil
        return isPlain ? plans.sql(plan) : "SELECT * FROM (\(plans.sql(plan)))"
    }

    /// Makes the queries of a WITH clause visible at this level, and returns their definitions.
    func withClause(_ clause: ParseNode?) throws -> [String] {
        guard let clause else { return [] }
        var (names, definitions) = (BytewiseSet(), [String]())
        for node in clause.nodes("ctes") {
            try node.allow("ctename", "aliascolnames", "ctematerialized", "ctequery")
            let (name, query) = (node.string("ctename") ?? "", try node.child("ctequery"))
            guard names.insert(name).inserted else {
                throw failure("42712", "WITH query name \"\(name)\" specified more than once", at: node.position)
            }
            guard names.count <= Translation.maximumCommonTables else {
                throw failure("54001", "a WITH clause can have at most \(Translation.maximumCommonTables) queries", at: node.position)
            }
            let later = clause.nodes("ctes").dropFirst(names.count).lazy.compactMap { $0.string("ctename") }
            if clause.flag("recursive"), later.contains(where: query.mentionsTable) {
                throw node.unsupported("a reference to a later WITH query")
            }
            guard query.kind == "SelectStmt" else {
                definitions += try write(query, in: node, after: definitions)
                continue
            }
            let (mentions, volatileUses) = (translation.tables.count, translation.volatileUses)
            let evaluated = translation.volatileQueries
            translation.volatileQueries = []
            let isRecursive = clause.flag("recursive") && query.mentionsTable(name)
            let sql = isRecursive ? try recursiveTable(node, query) : plans.subquery(try define(node, as: nested.typedPlan(query)).plan)
            guard let table = level.commonTables.last else { continue }
            let isVolatile = translation.volatileUses > volatileUses
            table.tables = translation.tables[mentions...].withoutRepeats
            if isVolatile { table.volatileQueries = translation.volatileQueries.withoutRepeats + [table.sqlName] }
            // A definition evaluates nothing until it is used.
            translation.volatileQueries = evaluated
            let isMaterialized = isVolatile || node.string("ctematerialized") == "CTEMaterializeAlways"
            definitions.append("\(table.sqlName) AS \(isMaterialized ? "MATERIALIZED " : "")(\(sql))")
        }
        return definitions
    }

    private func write(_ statement: ParseNode, in node: ParseNode, after definitions: [String]) throws -> [String] {
        guard level.parent == nil, translation.viewDepth == 0, let writes = translation.commonWrites, !statement.hasWriteInWith else {
            throw failure("0A000", "WITH clause containing a data-modifying statement must be at the top level", at: node.position)
        }
        let plan = try writes.add(statement, seeing: level.commonTables, definitions: definitions)
        let table = try define(node, as: plan ?? SelectPlan(depth: 1))
        table.hasRows = plan != nil
        return plan.map { ["\(table.sqlName) AS MATERIALIZED (\(plans.sql($0)))"] } ?? []
    }

    private func define(_ node: ParseNode, as plan: SelectPlan) throws -> CommonTable {
        let table = CommonTable(name: node.string("ctename") ?? "", sqlName: plans.newAlias(), plan: plan)
        let names = node.strings("aliascolnames")
        guard names.count <= plan.outputs.count else {
            throw failure(
                "42P10", "WITH query \"\(table.name)\" has \(plan.outputs.count) columns available but \(names.count) columns specified",
                at: node.position)
        }
        for (index, name) in names.enumerated() { table.plan.outputs[index].name = name }
        level.commonTables.append(table)
        return table
    }

    private func recursiveTable(_ node: ParseNode, _ query: ParseNode) throws -> String {
        let name = node.string("ctename") ?? ""
        guard query.string("op") == "SETOP_UNION", query.node("larg")?.mentionsTable(name) == false else {
            throw failure(
                "42P19", "recursive query \"\(name)\" does not have the form non-recursive-term UNION [ALL] recursive-term",
                at: node.position)
        }
        try query.allow("op", "all", "larg", "rarg", "limitOption")
        var start = try nested.typedPlan(query.child("larg"))
        var shape = SelectPlan(depth: start.depth)
        shape.outputs = start.outputs.map {
            SelectPlan.Output(name: $0.name, term: Term(.constant(.null), type: $0.term.type, fields: $0.term.fields))
        }
        let table = try define(node, as: shape)
        let stepQuery = try query.child("rarg")
        let stepAnalyzer = nested
        stepAnalyzer.level.isRecursiveTerm = true
        var step = try stepAnalyzer.plan(stepQuery)
        guard table.uses == [level.depth + 1], !stepQuery.has("distinctClause"), !stepQuery.has("groupClause"),
            step.order.isEmpty, step.limit == nil, step.commonTables.isEmpty, step.traits.isDisjoint(with: [.aggregate, .window])
        else { throw stepQuery.unsupported("a recursive term that is not a plain SELECT with one reference to \"\(name)\" in FROM") }

        let types = try commonTypes([start, step], "UNION")
        for (index, (output, type)) in zip(start.outputs, types).enumerated() {
            guard output.term.type == type else {
                throw failure(
                    "42804",
                    "recursive query \"\(name)\" column \(index + 1) has type \(output.term.type.sqlName) in non-recursive term "
                        + "but type \(type.sqlName) overall", hint: "Cast the output of the non-recursive term to the correct type.",
                    at: output.term.position)
            }
        }
        try convert(&step, to: types)
        if !query.flag("all") {
            try plans.project(&start) { try $0.map { try uniquelySpelled($0, in: query) } }
            try plans.project(&step) { try $0.map { try uniquelySpelled($0, in: query) } }
        }
        return "\(operand(start, isFirst: false)) UNION\(query.flag("all") ? " ALL" : "") \(plans.sql(step))"
    }

    /// A recursive UNION cannot compare by keys, so it refuses values that could equal one with another spelling.
    private func uniquelySpelled(_ term: Term, in query: ParseNode) throws -> Term {
        func hasOneSpelling(_ type: PostgresType, fields: [PostgresFunction.Column]? = nil) -> Bool {
            if let element = type.element { return hasOneSpelling(element) }
            if type.kind == .record { return fields?.allSatisfy { hasOneSpelling($0.type) } ?? false }
            return ![.interval, .jsonb, .numeric, .float].contains(type.kind) && type.base != .bpchar
        }
        _ = try term.key()
        if term.type.ordering != .key || hasOneSpelling(term.type, fields: term.fields) { return term }
        let hint = "Use UNION ALL, or cast the column to text."
        guard term.type.kind == .jsonb else {
            throw PostgresError.unsupported("a recursive UNION of the type \(term.type)", hint: hint, position: query.start)
        }
        let check = BoundFunction("recursive union", [term.type], term.type) { call in
            guard try PostgresType.isPadded(jsonb: call[0]) else { return call[0] }
            throw PostgresError.unsupported("a recursive UNION of jsonb numbers with trailing zeros, such as 1.0,", hint: hint)
        }
        return Term(calling: check, [term])
    }
}
