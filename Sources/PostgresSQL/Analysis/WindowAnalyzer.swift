import PatinaCore
import PatinaPostgresTypes

/// Analyses calls with an OVER clause. SQLite evaluates the windows.
struct WindowAnalyzer {
    /// The bits of `WindowDef.frameOptions`.
    private enum Frame {
        static let (explicit, range, rows) = (0x1, 0x2, 0x4)
        static let (startUnbounded, endUnbounded, startCurrent, endCurrent) = (0x20, 0x100, 0x200, 0x400)
        static let (startPreceding, endPreceding) = (0x800, 0x1000)
        static let exclusions = [(0x8000, "CURRENT ROW"), (0x10000, "GROUP"), (0x20000, "TIES")]
    }

    let expressions: ExpressionAnalyzer

    private var translation: Translation { expressions.translation }

    /// A call of a function that exists only as a window function, or nil if the name and arguments match none.
    func builtIn(_ name: String, _ arguments: [Term], _ node: ParseNode) throws -> Term? {
        var arguments = arguments
        let type: PostgresType
        switch (name, arguments.count) {
        case ("row_number", 0), ("rank", 0), ("dense_rank", 0): type = .int8
        case ("percent_rank", 0), ("cume_dist", 0): type = .float8
        case ("ntile", 1):
            arguments[0] = try count(arguments[0], of: name, minimum: 1, code: "22014")
            type = .int4
        case ("first_value", 1), ("last_value", 1), ("nth_value", 2), ("lag", 1...3), ("lead", 1...3):
            if arguments.count == 3 {
                let unified = try translation.unify([arguments[0], arguments[2]], construct: name)
                (arguments[0], arguments[2]) = (unified[0], unified[1])
            }
            arguments[0] = try translation.typed(arguments[0])
            if arguments.count > 1 {
                let isNth = name == "nth_value"
                arguments[1] = try count(arguments[1], of: name, minimum: isNth ? 1 : 0, code: isNth ? "22016" : "0A000")
            }
            type = arguments[0].type.base
        default: return nil
        }
        guard node.has("over") else { throw failure("42809", "window function \(name) requires an OVER clause", at: node.position) }
        try node.allow("funcname", "args", "over", "funcformat", "agg_star")
        return try call("\(name)(\(arguments))", type: type, node)
    }

    /// A count that SQLite would treat differently from PostgreSQL if it were NULL or too low.
    private func count(_ term: Term, of name: String, minimum: Int64, code: String) throws -> Term {
        guard let number = try translation.cast(term, to: .int4, .implicit) else {
            throw failure("42883", "function \(name) does not take a count of type \(term.type)", at: term.position)
        }
        let check = BoundFunction("\(name) count", [.int4], .int4, isStrict: false) { call in
            guard call[0] != .null else { throw PostgresError.unsupported("a NULL count in \(name)") }
            guard try call.integer(0) >= minimum else { throw failure(code, "argument of \(name) must be at least \(minimum)") }
            return call[0]
        }
        return translation.folded(Term(calling: check, [number]))
    }

    /// Appends the OVER clause of `node` to a call.
    func call(_ function: TermTemplate, type: PostgresType, _ node: ParseNode) throws -> Term {
        guard expressions.allowed.contains(.window) else {
            throw failure("42P20", "window functions are not allowed in \(expressions.clause)", at: node.position)
        }
        if function.terms.contains(where: { $0.traits.contains(.window) }) {
            throw failure("42P20", "window function calls cannot be nested", at: node.position)
        }
        if function.terms.contains(where: { $0.traits.contains(.set) }) {
            throw failure("0A000", "window function calls cannot contain set-returning function calls", at: node.position)
        }
        var window = try node.child("over")
        if let name = window.string("name") { window = try definition(named: name, before: nil, at: window.position) }
        let inner = ExpressionAnalyzer(
            translation: translation, level: expressions.level, clause: "window definitions", allowed: .aggregate)
        let clauses = try self.clauses(of: window)
        let partition = try inner.terms(clauses.partition).map(translation.typed)
        let order = try clauses.order.map { try inner.sortTerm($0) { try inner.term($0) } }
        let keys = try SortTerm.window(partition: partition, order: order)
        let sql: TermTemplate = "\(template: function) OVER (\(template: keys)\(template: try frame(of: window, order: order)))"
        return Term(.window(sql.pieces), sql.terms, type: type)
    }

    /// - Parameter user: The window that refers to the definition. If it is in the WINDOW clause, it sees only earlier definitions.
    private func definition(named name: String, before user: ParseNode?, at position: Int?) throws -> ParseNode {
        guard let window = expressions.level.windows.prefix(while: { $0 !== user }).first(where: { $0.string("name") === name }) else {
            throw failure("42704", "window \"\(name)\" does not exist", at: position)
        }
        return window
    }

    /// PARTITION BY and ORDER BY, including those of the windows that this one extends.
    private func clauses(of window: ParseNode) throws -> (partition: [ParseNode], order: [ParseNode]) {
        var (current, order) = (window, window.nodes("orderClause"))
        while let name = current.string("refname") {
            let base = try definition(named: name, before: current, at: current.position)
            guard !current.has("partitionClause"), order.isEmpty || !base.has("orderClause"),
                base.integer("frameOptions") & Frame.explicit == 0
            else { throw failure("42P20", "cannot override the clauses of window \"\(name)\"", at: current.position) }
            if order.isEmpty { order = base.nodes("orderClause") }
            current = base
        }
        return (current.nodes("partitionClause"), order)
    }

    private func frame(of window: ParseNode, order: [SortTerm]) throws -> TermTemplate {
        let options = window.integer("frameOptions")
        func has(_ bit: Int) -> Bool { options & bit != 0 }
        guard has(Frame.explicit) else { return "" }
        let unit = has(Frame.range) ? "RANGE" : has(Frame.rows) ? "ROWS" : "GROUPS"
        if unit == "GROUPS", order.isEmpty { throw failure("42P20", "GROUPS mode requires an ORDER BY clause", at: window.position) }

        func offset(_ field: String) throws -> Term {
            let node = try window.child(field)
            var value = try expressions.term(node)
            if unit == "RANGE" {
                guard order.count == 1 else {
                    throw failure(
                        "42P20", "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column", at: window.position)
                }
                guard order[0].term.type.kind == .integer, value.isUntyped || value.type.kind == .integer else {
                    throw node.unsupported("RANGE with an offset on a column of type \(order[0].term.type)")
                }
            }
            value = try translation.argument(value, of: unit, as: .int8)
            guard value.isFixed else { throw node.unsupported("a frame offset that is not a constant or a parameter") }
            if value.constant == .null { throw failure("22004", "frame offset must not be null") }
            if case .integer(..<0)? = value.constant { throw failure("22013", "frame offset must not be negative") }
            return value
        }
        var sql: TermTemplate = " \(unit) BETWEEN "
        if has(Frame.startUnbounded) || has(Frame.startCurrent) {
            sql.append(has(Frame.startCurrent) ? "CURRENT ROW" : "UNBOUNDED PRECEDING")
        } else {
            sql.append("\(try offset("startOffset")) \(has(Frame.startPreceding) ? "PRECEDING" : "FOLLOWING")")
        }
        if has(Frame.endUnbounded) || has(Frame.endCurrent) {
            sql.append(has(Frame.endCurrent) ? " AND CURRENT ROW" : " AND UNBOUNDED FOLLOWING")
        } else {
            sql.append(" AND \(try offset("endOffset")) \(has(Frame.endPreceding) ? "PRECEDING" : "FOLLOWING")")
        }
        for (bit, rows) in Frame.exclusions where has(bit) { sql.append(" EXCLUDE \(rows)") }
        return sql
    }
}
