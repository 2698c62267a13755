import PatinaCore
import PatinaPostgresTypes

/// Analyses a FROM clause, and makes its items visible in the query.
struct FromAnalyzer {
    struct Item {
        var sql: String
        var entries: [RangeEntry]
        var isJoin = false
        /// Whether it has a RIGHT or FULL join, which in SQLite would also apply to the items before it.
        var extendsLeft = false
        /// Whether a function or a LATERAL subquery in it uses another item.
        var isLateral = false
        /// Set if the item is a subquery, a view or a function, whose rows SQLite computes.
        var computedAlias: String?
        var isFunction = false

        var columns: [RangeEntry.Column] { entries.filter { !$0.needsQualifier }.flatMap(\.visibleColumns) }
    }

    let translation: Translation
    let level: QueryLevel

    private var plans: PlanEmitter { translation.plans }

    /// Returns the SQL, or nil for an empty list. Entries that the level already has, such as the target of an UPDATE, stay first.
    func clause(_ nodes: [ParseNode]) throws -> String? {
        var (sql, entries) = (String?.none, [RangeEntry]())
        // PostgreSQL turns EXISTS into a join.
        let isJoined = nodes.count > 1 || !level.entries.isEmpty || level.isExistenceTest
        for node in nodes {
            let separator = level.itemSeparator
            let item = try item(node, preceding: entries, isJoined: isJoined)
            try checkNames(level.entries + entries, item.entries)
            sql = try sql.map { try $0 + separator + (item.extendsLeft ? parenthesized(item, node) : item.sql) } ?? item.sql
            entries += item.entries
        }
        level.entries += entries
        return sql
    }

    private func checkNames(_ left: [RangeEntry], _ right: [RangeEntry]) throws {
        for case let name? in right.map(\.name) where left.contains(where: { $0.name === name }) {
            throw failure("42712", "table name \"\(name)\" specified more than once")
        }
    }

    private func parenthesized(_ item: Item, _ node: ParseNode) throws -> String {
        guard !item.isLateral else { throw node.unsupported("a LATERAL reference inside a nested join") }
        return "(\(item.sql))"
    }

    /// SQLite may compute an item again for each row of a join, so a volatile one is materialized. A subquery that stands alone is not,
    /// because its reader may need only its first rows.
    /// - Parameter preceding: The entries that a LATERAL item may use.
    private func item(_ node: ParseNode, preceding: [RangeEntry], isJoined: Bool = true) throws -> Item {
        let (volatileUses, volatileCalls) = (translation.volatileUses, translation.volatileFunctions.count)
        var item = try plainItem(node, preceding: preceding)
        guard let alias = item.computedAlias, translation.volatileUses > volatileUses else { return item }
        if item.isLateral {
            level.hasVolatileLateral = true
        } else if level.isRecursiveTerm, !item.isFunction, translation.volatileFunctions.count > volatileCalls {
            // PostgreSQL runs it again for each iteration. SQLite recurses row by row, and has no iterations.
            throw PostgresError.unsupported(
                "a volatile subquery or view in FROM of a recursive term",
                hint: "To run it for each row, make it LATERAL and use a column of the recursive query. To run it once, move it to WITH.",
                position: node.start)
        } else if isJoined || item.isFunction {
            (item.sql, item.isFunction) = ("(\(plans.materialized("SELECT * FROM " + item.sql))) AS \(alias)", false)
        }
        return item
    }

    private func plainItem(_ node: ParseNode, preceding: [RangeEntry]) throws -> Item {
        switch node.kind {
        case "RangeVar": try relation(node)
        case "RangeSubselect": try subquery(node, preceding: preceding)
        case "RangeFunction": try level.seeing(preceding) { try functions(node) }
        case "JoinExpr": try join(node, preceding: preceding)
        case "RangeTableSample": throw node.unsupported("TABLESAMPLE")
        default: throw node.unsupported("a FROM item of the kind \(node.kind)")
        }
    }

    // MARK: Relations and subqueries

    private func relation(_ node: ParseNode) throws -> Item {
        let (name, alias) = (node.string("relname") ?? "", plans.newAlias())
        if !node.has("schemaname"), let table = level.commonTable(named: name) {
            try use(table, node)
            let outputs = plans.columns(of: table.plan, alias: alias, depth: level.depth)
            return Item(sql: "\(table.sqlName) AS \(alias)", entries: [try Self.aliased(entry(name, outputs), node.node("alias"))])
        }
        let relation = try translation.relation(node)
        var entry = Self.entry(for: relation, qualifier: alias, depth: level.depth).reading(relation)
        let source: String
        switch relation.source {
        case .table: source = quoted(relation.name)
        case .rows(let rows):
            let known = translation.catalogUses.first { $0.oid == relation.oid }
            let use = known ?? Translation.CatalogUse(relation, sqlName: plans.newAlias(), rows: rows)
            if known == nil { translation.catalogUses.append(use) }
            for (index, column) in relation.columns.enumerated() {
                var reference = ColumnReference(sql: "\(alias).c\(index)", depth: level.depth, isNotNull: column.isNotNull)
                reference.noteUse = { use.isUsed[index] = true }
                entry.columns[index].term = Term(.column(reference), type: column.type)
            }
            // An automatic index sorts equal keys by the columns that the query uses. With the row number among them, the rows keep
            // their order, on which clients rely.
            source = "(SELECT * FROM \(use.sqlName) WHERE n)"
        case .view(let text):
            let plan = try view(text, relation, node)
            let outputs = plans.columns(of: plan, alias: alias, depth: level.depth)
            entry.columns = outputs.enumerated().map { index, output in
                let name = index < relation.columns.count ? relation.columns[index].name : output.name
                return RangeEntry.Column(name: name, term: output.term, origin: ColumnOrigin(tableOID: relation.oid, number: index + 1))
            }
            source = "(\(plans.subquery(plan)))"
        }
        return Item(sql: "\(source) AS \(alias)", entries: [try Self.aliased(entry, node.node("alias"))], computedAlias: alias)
    }

    private func use(_ table: CommonTable, _ node: ParseNode) throws {
        guard table.hasRows else {
            throw failure("0A000", "WITH query \"\(table.name)\" does not have a RETURNING clause", at: node.position)
        }
        table.uses.append(level.depth)
        translation.tables += table.tables
        translation.volatileQueries += table.volatileQueries
        if !table.volatileQueries.isEmpty { translation.volatileUses += 1 }
    }

    private func view(_ text: String, _ relation: Relation, _ node: ParseNode) throws -> SelectPlan {
        guard translation.viewDepth < Translation.maximumViewDepth, translation.viewUses < Translation.maximumViewUses else {
            throw failure("54001", "the statement uses too many views", hint: "Nest fewer views.", at: node.position)
        }
        translation.viewUses += 1
        translation.viewDepth += 1
        defer { translation.viewDepth -= 1 }
        do {
            guard let query = try ParseTree(text).statements.first?.node else { throw node.unsupported("a view without a query") }
            var plan = try QueryAnalyzer(translation: translation, level: QueryLevel(parent: nil)).typedPlan(query)
            guard relation.columns.count == plan.outputs.count else { return plan }
            // A concurrent type change, or one in SQLite's dialect, does not see the view. The cast below would then round values.
            for (output, column) in zip(plan.outputs, relation.columns)
            where column.type.kind != .text && output.term.type.kind != column.type.kind {
                throw PostgresError(
                    "0A000", "column \"\(column.name)\" of view \"\(relation.name)\" no longer has the type \(column.type)",
                    hint: "Drop the view, and create it again.")
            }
            try plans.project(&plan) { try zip($0, relation.columns).map { try translation.assign($0, toColumn: $1.name, of: $1.type) } }
            return plan
        } catch var error as PostgresError {
            // The position was one in the text of the view.
            error.position = node.position
            throw error
        }
    }

    /// The columns of a table, written as `qualifier."name"`, or by name alone if there is no qualifier.
    static func entry(for relation: Relation, qualifier: String?, depth: Int) -> RangeEntry {
        func sql(_ name: String) -> String { (qualifier.map { $0 + "." } ?? "") + quoted(name) }
        let primaryKey = relation.keys.first(where: \.isPrimary)?.columns.map(sql) ?? []
        let columns = relation.columns.map { column in
            let reference = ColumnReference(
                sql: column.hasCollation ? "(\(sql(column.name)) COLLATE BINARY)" : sql(column.name), depth: depth, stored: column.stored,
                isNotNull: column.isNotNull, primaryKey: primaryKey)
            var term = Term(.column(reference), type: column.type)
            if let refusal = column.readRefusal {
                term = Term(calling: BoundFunction("refuse", [column.type], column.type, isStrict: false) { _ in throw refusal }, [term])
            }
            return RangeEntry.Column(
                name: column.name, term: term,
                origin: ColumnOrigin(tableOID: relation.oid, number: column.number), isSystem: column.number <= 0)
        }
        return RangeEntry(name: relation.name, schema: relation.schema, columns: columns)
    }

    private func entry(_ name: String?, _ outputs: [SelectPlan.Output]) -> RangeEntry {
        RangeEntry(name: name, columns: outputs.map { RangeEntry.Column(name: $0.name, term: $0.term, origin: $0.origin) }, isQuery: true)
    }

    /// Applies an `Alias` node, which may also rename the first columns.
    static func aliased(_ entry: RangeEntry, _ alias: ParseNode?) throws -> RangeEntry {
        guard let alias else { return entry }
        var entry = entry
        (entry.hiddenName, entry.name, entry.schema) = (entry.name, alias.string("aliasname"), nil)
        let (names, visible) = (alias.strings("colnames"), entry.columns.indices.filter { !entry.columns[$0].isSystem })
        guard names.count <= visible.count else {
            throw failure(
                "42P10", "table \"\(entry.name ?? "")\" has \(visible.count) columns available but \(names.count) columns specified")
        }
        for (index, name) in zip(visible, names) { entry.columns[index].name = name }
        return entry
    }

    private func subquery(_ node: ParseNode, preceding: [RangeEntry]) throws -> Item {
        try node.allow("lateral", "subquery", "alias")
        let (inner, alias) = (QueryLevel(parent: level), plans.newAlias())
        let plan = try level.seeing(node.flag("lateral") ? preceding : []) {
            try QueryAnalyzer(translation: translation, level: inner).typedPlan(node.child("subquery"))
        }
        let isLateral = inner.outerReferences.contains { $0.depths?.contains(level.depth) == true }
        let source =
            isLateral
            ? try plans.terms.lateralRows(of: plans.sql(plan), width: plan.outputs.count, at: node.start) : "(\(plans.subquery(plan)))"
        let outputs = plans.columns(of: plan, alias: alias, depth: level.depth, keepsStored: !isLateral)
        return Item(
            sql: "\(source) AS \(alias)", entries: [try Self.aliased(entry(nil, outputs), node.node("alias"))], isLateral: isLateral,
            computedAlias: alias)
    }

    // MARK: Functions

    private func functions(_ node: ParseNode) throws -> Item {
        if node.has("coldeflist") { throw node.unsupported("a column definition list") }
        try node.allow("lateral", "ordinality", "is_rowsfrom", "functions", "alias")
        let expressions = node.nodes("functions").compactMap(\.items.first)
        if node.nodes("functions").contains(where: { $0.items.last?.items.isEmpty == false }) {
            throw node.unsupported("a column definition list")
        }
        let calls = try expressions.flatMap(calls)
        let alias = plans.newAlias()
        var columns = calls.flatMap(\.function.columns)
        let isScalar = columns.count == 1 && calls[0].function.function.columns.isEmpty
        if isScalar, let name = node.node("alias")?.string("aliasname") { columns[0].name = name }
        if node.flag("ordinality") { columns.append(PostgresFunction.Column(name: "ordinality", type: .int8)) }
        func column(_ index: Int, _ type: PostgresType) -> Term {
            Term(.column(ColumnReference(sql: "\(alias).c\(index)", depth: level.depth)), type: type)
        }
        var entry = RangeEntry(
            name: expressions.first.map(OutputName.of),
            columns: columns.enumerated().map { RangeEntry.Column(name: $1.name, term: column($0, $1.type)) })
        entry.isScalar = columns.count == 1
        entry.presence = column(columns.count - (node.flag("ordinality") ? 1 : 0), .int8)
        return Item(
            sql: "\(try plans.terms.rows(of: calls, at: node.start)) AS \(alias)", entries: [try Self.aliased(entry, node.node("alias"))],
            isLateral: calls.flatMap(\.arguments).contains { $0.depths?.contains(level.depth) == true }, computedAlias: alias,
            isFunction: true)
    }

    /// One call, or one for each argument of `unnest(a, b)`.
    private func calls(_ node: ParseNode) throws -> [(function: BoundFunction, arguments: [Term])] {
        let expressions = ExpressionAnalyzer(translation: translation, level: level, clause: "functions in FROM", allowed: .set)
        var parts = [node]
        if node.kind == "FuncCall", expressions.functionName(node) == "unnest", node.nodes("args").count > 1 {
            parts = node.nodes("args").map { node.replacing("args", with: [$0]) }
        }
        return try parts.map { part in
            let term = try translation.typed(expressions.term(part))
            guard !term.arguments.contains(where: { $0.traits.contains(.set) }) else {
                throw failure("0A000", "set-returning functions must appear at top level of FROM", at: part.position)
            }
            if case .set(let function) = term.kind { return (function, term.arguments) }
            guard term.type != .record else { throw part.unsupported("a function in FROM that returns one record") }
            return (BoundFunction(OutputName.of(part), [term.type], term.type, isStrict: false) { $0[0] }, [term])
        }
    }

    // MARK: Joins

    private func join(_ node: ParseNode, preceding: [RangeEntry]) throws -> Item {
        try node.allow("jointype", "isNatural", "larg", "rarg", "usingClause", "join_using_alias", "quals", "alias")
        let kind = String(node.string("jointype")?.dropFirst("JOIN_".count) ?? "")
        var left = try item(node.child("larg"), preceding: preceding)
        let keyword = kind == "INNER" && level.hasVolatileLateral ? "CROSS" : kind
        var right = try item(node.child("rarg"), preceding: preceding + left.entries)
        try checkNames(left.entries, right.entries)
        let extendsLeft = kind == "RIGHT" || kind == "FULL"
        guard !(extendsLeft && right.isLateral) else {
            throw failure("42P10", "the combining JOIN type must be INNER or LEFT for a LATERAL reference", at: node.node("rarg")?.start)
        }
        // SQLite 3.40 omits a function's arguments when it looks for the unmatched rows of a right join.
        if extendsLeft, right.isFunction, let alias = right.computedAlias {
            right.sql = "(SELECT * FROM \(right.sql) LIMIT -1 OFFSET 0) AS \(alias)"
        }

        let expressions = ExpressionAnalyzer(translation: translation, level: level, clause: ExpressionAnalyzer.joinClause)
        var conditions = try level.seeing(left.entries + right.entries) {
            try node.node("quals").map { [try expressions.condition($0, of: "JOIN/ON")] } ?? []
        }
        if extendsLeft { left.entries = left.entries.map(\.optional) }
        if kind == "LEFT" || kind == "FULL" { right.entries = right.entries.map(\.optional) }

        var (leftColumns, rightColumns, merged) = (left.columns, right.columns, [RangeEntry.Column]())
        let rightNames = rightColumns.map(\.name)
        for name in node.flag("isNatural") ? leftColumns.map(\.name).filter(rightNames.containsBytewise) : node.strings("usingClause") {
            let pair = [try take(name, from: &leftColumns, side: "left"), try take(name, from: &rightColumns, side: "right")]
            translation.bind(used: pair)
            let values = try translation.unify(pair.map(\.term), construct: "JOIN/USING")
            conditions.append(try expressions.apply("=", pair[0].term, pair[1].term, at: nil))
            var column = pair[kind == "RIGHT" ? 1 : 0]
            column.term = kind == "FULL" ? Term(sql: "coalesce(\(values))", values[0].type) : values[kind == "RIGHT" ? 1 : 0]
            if kind == "FULL" || column.term.type != pair[kind == "RIGHT" ? 1 : 0].term.type { column.origin = nil }
            merged.append(column)
        }

        let joined = RangeEntry(columns: merged + leftColumns + rightColumns)
        var entries = left.entries + right.entries
        if let alias = node.node("join_using_alias") { entries.append(RangeEntry(name: alias.string("aliasname"), columns: merged)) }
        for index in entries.indices { entries[index].needsQualifier = true }
        let link = conditions.isEmpty ? nil : Term.joining(conditions, with: "AND")
        let (rest, sampling) = kind == "INNER" ? try plans.sampling(link, depth: level.depth) : (link, "")
        let condition = (rest.map { " ON " + plans.terms.sql(IndexedFilter(translation: translation).rewrite(join: $0)) } ?? "") + sampling
        return Item(
            sql: "\(left.sql) \(keyword) JOIN \(right.isJoin ? try parenthesized(right, node) : right.sql)\(condition)",
            entries: node.has("alias") ? [try Self.aliased(joined, node.node("alias"))] : entries.filter { $0.name != nil } + [joined],
            isJoin: true, extendsLeft: extendsLeft || left.extendsLeft, isLateral: left.isLateral || right.isLateral)
    }

    private func take(_ name: String, from columns: inout [RangeEntry.Column], side: String) throws -> RangeEntry.Column {
        guard let index = columns.firstIndex(where: { $0.name === name }) else {
            throw failure("42703", "column \"\(name)\" specified in USING clause does not exist in \(side) table")
        }
        let column = columns.remove(at: index)
        guard !columns.contains(where: { $0.name === name }) else {
            throw failure("42702", "common column name \"\(name)\" appears more than once in \(side) table")
        }
        return column
    }
}
