import PatinaCore
import PatinaPostgresTypes

/// Calls of functions and aggregates.
extension ExpressionAnalyzer {
    func functionCall(_ node: ParseNode) throws -> Term {
        if node.flag("agg_within_group") { throw node.unsupported("WITHIN GROUP") }
        if node.flag("func_variadic") { throw node.unsupported("VARIADIC") }
        try node.allow("funcname", "args", "agg_order", "agg_filter", "over", "agg_star", "agg_distinct", "funcformat")
        let name = functionName(node)
        var arguments = try self.arguments(of: node, name: name)
        if let window = try WindowAnalyzer(expressions: self).builtIn(name, arguments, node) { return window }

        let function: BoundFunction
        do {
            function = try translation.library.resolve(function: name, arguments.map(\.type))
        } catch let error as PostgresError {
            // `date(x)` and `text(x)` are casts.
            guard arguments.count == 1, node.fields.count <= 3, let type = PostgresType(name: name),
                let result = try translation.cast(arguments[0], to: type, .explicit)
            else { throw error.at(node.position) }
            return result
        }
        // A function that takes any type, such as `pg_typeof`, may receive an untyped literal.
        arguments = try zip(arguments, function.argumentTypes).map { try translation.convert($0, to: $1) }
        if function.function.volatility == .volatile {
            translation.volatileFunctions.append(name)
            translation.volatileUses += 1
        }
        if name == "nextval" {
            if case .integer(let value)? = arguments.first?.constant, let oid = UInt32(exactly: value) {
                if translation.advancedSequences?.contains(oid) == false { translation.advancedSequences?.append(oid) }
            } else {
                translation.advancedSequences = nil
            }
        }
        if function.isAggregate { return try aggregate(function, arguments, node) }

        for (field, words) in [
            ("agg_star", "\(name)(*)"), ("agg_distinct", "DISTINCT"), ("agg_order", "ORDER BY"), ("agg_filter", "FILTER"),
        ]
        where node.has(field) {
            throw failure("42809", "\(words) specified, but \(name) is not an aggregate function", at: node.position)
        }
        guard !node.has("over") else {
            throw failure("42809", "OVER specified, but \(name) is not a window function nor an aggregate function", at: node.position)
        }
        guard function.returnsRows else { return Term(calling: function, arguments) }
        guard allowed.contains(.set) else {
            throw failure("0A000", "set-returning functions are not allowed in \(clause)", at: node.position)
        }
        let fields = function.columns.count > 1 ? function.columns : nil
        return Term(.set(function), arguments, type: fields == nil ? function.columns[0].type : .record, fields: fields)
    }

    func functionName(_ node: ParseNode) -> String {
        let names = node.strings("funcname")
        return (names.count == 2 && names[0] == "pg_catalog" ? [names[1]] : names).joined(separator: ".")
    }

    private func arguments(of node: ParseNode, name: String) throws -> [Term] {
        let nodes = node.nodes("args")
        guard nodes.count <= 100 else { throw failure("54023", "cannot pass more than 100 arguments to a function", at: node.position) }
        guard let firstNamed = nodes.firstIndex(where: { $0.kind == "NamedArgExpr" }) else {
            // JDBC passes the OUT parameter of a callable statement as a parameter of type void, which PostgreSQL skips.
            return try terms(nodes).filter { if case .parameter = $0.kind { $0.type != .void } else { true } }
        }
        // This is the one function that is usually called with named arguments.
        let parameters = ["years", "months", "weeks", "days", "hours", "mins", "secs"]
        guard name == "make_interval", nodes.count <= parameters.count else { throw nodes[firstNamed].unsupported("a named argument") }
        var values: [Term?] = try terms(Array(nodes[..<firstNamed])) + Array(repeating: nil, count: parameters.count - firstNamed)
        for argument in nodes[firstNamed...] {
            guard let index = parameters.firstIndex(of: argument.string("name") ?? ""), values[index] == nil else {
                throw failure("42883", "function make_interval has no such argument, or it is given twice", at: argument.start)
            }
            values[index] = try term(argument.child("arg"))
        }
        return values.map { $0 ?? Term(.integer(0), .int4) }
    }

    /// CURRENT_DATE, CURRENT_USER and the other functions that are written without parentheses.
    func valueFunction(_ node: ParseNode) throws -> Term {
        let synonyms = ["user": "current_user", "current_role": "current_user", "current_catalog": "current_database"]
        let name = OutputName.of(node)
        let precision = node.string("op")?.hasSuffix("_N") == true ? node.integer("typmod") : nil
        let arguments = precision.map { [Term(.integer(Int64($0)), .int4)] } ?? []
        if name == "current_time" { throw node.unsupported("CURRENT_TIME, whose type is time with time zone,") }
        return try positioned(at: node.position) {
            let function = try translation.library.resolve(function: synonyms[name] ?? name, arguments.map(\.type))
            return Term(.call(function), arguments, type: try function.resultType.with(modifiers: precision.map { [$0] } ?? []))
        }
    }

    private func aggregate(_ function: BoundFunction, _ arguments: [Term], _ node: ParseNode) throws -> Term {
        let (name, isDistinct) = (function.function.name, node.flag("agg_distinct"))
        guard !arguments.isEmpty || node.flag("agg_star") else {
            throw failure("42809", "\(name)(*) must be used to call a parameterless aggregate function", at: node.position)
        }
        let order = try node.nodes("agg_order").map { try sortTerm($0) { try term($0) } }
        if isDistinct, let stray = order.first(where: { sort in !arguments.contains { $0.matches(sort.term) } }) {
            throw failure(
                "42P10", "in an aggregate with DISTINCT, ORDER BY expressions must appear in argument list", at: stray.term.position)
        }
        let keys = isDistinct ? try arguments.map { try $0.key() } : []

        var sql: TermTemplate
        var load: BoundFunction?
        func loaded(_ result: Term) -> Term { load.map { Term(.call($0), [result], type: result.type) } ?? result }
        if let native = function.function.native, native == "count" {
            sql = arguments.isEmpty ? "count(*)" : isDistinct ? "count(DISTINCT \(keys))" : "count(\(arguments.map(\.unchecked)))"
        } else if let native = function.function.native, arguments.count == 1, arguments[0].type.ordering != .key {
            // A sort key cannot be turned back into its value.
            let isReversible = arguments[0].column != nil || arguments[0].type.ordering == .native
            let key = isReversible ? translation.indexKey(for: arguments[0], isOrdered: true) : nil
            sql = "\(native)(\(try key?.term ?? arguments[0].key()))"
            // SQLite reads such a column without a check, so that it can use an index. The result has to be checked instead.
            if let stored = arguments[0].column?.stored, stored.isStoredAsIs || key != nil { load = FunctionLibrary.load(stored) }
        } else {
            let sorts = order.map { AggregateOrder(type: $0.term.type, isDescending: $0.isDescending, nullsFirst: $0.nullsFirst) }
            let hosted = isDistinct || !order.isEmpty ? FunctionLibrary.ordered(function, isDistinct: isDistinct, by: sorts) : function
            // Equal calls have to produce equal SQL, so that ORDER BY and DISTINCT can match them.
            let identity = "\(name) \(function.argumentTypes.map(\.oid)) \(isDistinct) \(sorts)"
            sql = "patina_aggregate(\(emitter.selector(hosted, key: identity))"
            for value in arguments + order.map(\.term) { sql.append(", \(value)") }
            sql.append(")")
        }
        if let filter = node.node("agg_filter") {
            let condition = try ExpressionAnalyzer(translation: translation, level: level, clause: "FILTER").condition(filter)
            sql.append(" FILTER (WHERE \(condition))")
        }
        if node.has("over") {
            if isDistinct || !order.isEmpty {
                let feature = isDistinct ? "DISTINCT" : "aggregate ORDER BY"
                throw failure("0A000", "\(feature) is not supported for window functions", at: node.position)
            }
            return loaded(try WindowAnalyzer(expressions: self).call(sql, type: function.resultType, node))
        }
        return loaded(try checkedAggregate(Term(.aggregate(sql.pieces), sql.terms, type: function.resultType), node))
    }

    private func checkedAggregate(_ call: Term, _ node: ParseNode) throws -> Term {
        let inner = call.arguments.reduce(into: Term.Traits()) { $0.formUnion($1.traits) }
        if inner.contains(.aggregate) {
            let nested = call.first { if case .aggregate = $0.kind { $0 !== call } else { false } }
            throw failure("42803", "aggregate function calls cannot be nested", at: nested?.position)
        }
        if inner.contains(.window) {
            throw failure("42803", "aggregate function calls cannot contain window function calls", at: node.position)
        }
        if inner.contains(.set) {
            throw failure("0A000", "aggregate function calls cannot contain set-returning function calls", at: node.position)
        }
        if let depths = call.depths, depths.upperBound < level.depth {
            throw node.unsupported("an aggregate over only the columns of an outer query")
        }
        guard allowed.contains(.aggregate) else {
            throw failure("42803", "aggregate functions are not allowed in \(clause)", at: node.position)
        }
        return call
    }

    /// Analyses a `SortBy` node, whose expression `resolve` interprets.
    func sortTerm(_ node: ParseNode, resolve: (ParseNode) throws -> Term) throws -> SortTerm {
        try node.allow("node", "sortby_dir", "sortby_nulls", "useOp")
        let value = try translation.typed(resolve(node.child("node")))
        _ = try value.key("an ordering")
        let using = try node.strings("useOp").last.map { name in
            try translation.resolve(operator: name, value.type, value.type, at: node.position).function.native ?? name
        }
        guard using == nil || using == "<" || using == ">" else { throw node.unsupported("ORDER BY USING this operator") }
        let isDescending = node.string("sortby_dir") == "SORTBY_DESC" || using == ">"
        let nulls = node.string("sortby_nulls")
        return SortTerm(
            term: value, isDescending: isDescending,
            nullsFirst: nulls == "SORTBY_NULLS_FIRST" || nulls != "SORTBY_NULLS_LAST" && isDescending)
    }
}
