import PatinaCore
import PatinaPostgresTypes

/// UPDATE, DELETE and TRUNCATE.
extension WriteTarget {
    func update(_ node: ParseNode) throws -> StatementParts {
        try node.allow("relation", "targetList", "whereClause", "fromClause", "returningList", "withClause")
        level.entries = [entry.reading(relation)]
        var from = try FromAnalyzer(translation: translation, level: level).clause(node.nodes("fromClause"))
        let (filter, sampling) = try sampledWhereClause(node)
        // RETURNING sees the new values, about which nothing is assumed.
        let returning = try level.seeing([entry] + level.entries.dropFirst()) { try self.returning(node) }
        let set = setClause(try assignments(node.nodes("targetList")))
        // With a FROM clause, SQLite computes all new values first. Otherwise a subquery would see the rows that are already changed.
        if from == nil, mentions > 1 || !sampling.isEmpty { from = "(SELECT 1) AS \(translation.plans.newAlias())" }
        from?.append(sampling)
        // SQLite could loop over the target outside of the LATERAL item. A full join, which adds no row, makes it compute FROM first.
        if level.hasVolatileLateral { from?.append(" FULL JOIN (SELECT 1 WHERE 0) AS \(translation.plans.newAlias()) ON 0") }
        let body = "UPDATE \(name) \(set)\(from.map { " FROM " + $0 } ?? "")\(filter)\(returning.sql)"
        return StatementParts(command: .update, commonTables: commonTables, body: body, outputs: returning.outputs)
    }

    func delete(_ node: ParseNode) throws -> StatementParts {
        try node.allow("relation", "usingClause", "whereClause", "returningList", "withClause")
        level.entries = [entry.reading(relation)]
        let using = try FromAnalyzer(translation: translation, level: level).clause(node.nodes("usingClause"))
        var (filter, sampling) = try sampledWhereClause(node)
        if using != nil || mentions > 1 || !sampling.isEmpty {
            // The inner mention of the table hides the outer one, so the subquery finds all rows before any is deleted.
            let key = physicalKey.map { "\(name).\(quoted($0))" }.joined(separator: ", ")
            let rows = "SELECT \(key) FROM \(using.map { $0 + level.itemSeparator } ?? "")\(name)\(sampling)\(filter)"
            filter = " WHERE (\(key)) IN (\(translation.volatileUses > 0 ? translation.plans.materialized(rows) : rows))"
        }
        let returning = try returning(node)
        return StatementParts(
            command: .delete, commonTables: commonTables, body: "DELETE FROM \(name)\(filter)\(returning.sql)", outputs: returning.outputs)
    }

    func condition(of node: ParseNode) throws -> Term? { try node.node("whereClause").map { try expressions("WHERE").condition($0) } }

    func whereClause(_ condition: Term?) -> String {
        condition.map { " WHERE " + emitter.sql(IndexedFilter(translation: translation).rewrite($0)) } ?? ""
    }

    private func sampledWhereClause(_ node: ParseNode) throws -> (clause: String, join: String) {
        let (rest, join) = try translation.plans.sampling(condition(of: node), depth: level.depth)
        return (whereClause(rest), join)
    }

    /// The tables that TRUNCATE empties, each before those that it references.
    static func truncated(by node: ParseNode, _ translation: Translation) throws -> [String] {
        try node.allow("relations", "restart_seqs", "behavior")
        var relations = try node.nodes("relations").map { try table($0, translation) }
        var index = 0
        while index < relations.count {
            for name in relations[index].referencingTables where !relations.contains(where: { $0.name === name }) {
                guard node.string("behavior") == "DROP_CASCADE", let other = try translation.scope.relation(schema: "public", name: name)
                else {
                    throw PostgresError(
                        "0A000", "cannot truncate a table referenced in a foreign key constraint",
                        detail: "Table \"\(name)\" references \"\(relations[index].name)\".",
                        hint: "Truncate table \"\(name)\" at the same time, or use TRUNCATE ... CASCADE.")
                }
                relations.append(other)
            }
            index += 1
        }
        var ordered: [String] = []
        while !relations.isEmpty {
            // In a cycle of foreign keys no table qualifies, and any order has to do.
            let next = relations.firstIndex { table in
                table.referencingTables.allSatisfy { $0 === table.name || ordered.containsBytewise($0) }
            }
            let name = relations[next ?? 0].name
            relations.removeAll { $0.name === name }
            ordered.append(name)
        }
        return ordered
    }
}
