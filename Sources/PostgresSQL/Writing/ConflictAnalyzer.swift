import PatinaCore
import PatinaPostgresTypes

/// Translates ON CONFLICT. The store applies the clause to the keys that each node enforces locally, as SQLite does to its own.
struct ConflictAnalyzer {
    private static let noMatchingKey = failure("42P10", "there is no unique or exclusion constraint matching the ON CONFLICT specification")

    private let target: WriteTarget
    private let node: ParseNode
    /// The columns that the key or the index uses, if the clause selects one.
    private var keyColumns: [String] = []
    private var index: Relation.InferredIndex?
    /// The conflict target in SQLite's dialect.
    private var conflictTarget = ""

    private var emitter: TermEmitter { target.emitter }
    private var isUpdate: Bool { node.string("action") == "ONCONFLICT_UPDATE" }

    init(target: WriteTarget, node: ParseNode) throws {
        try node.allow("action", "infer", "targetList", "whereClause")
        (self.target, self.node) = (target, node)
        guard let inference = node.node("infer") else {
            guard isUpdate else { return }
            throw failure(
                "42601", "ON CONFLICT DO UPDATE requires inference specification or constraint name",
                hint: "For example, ON CONFLICT (column_name).", at: node.position)
        }
        if let key = try key(inference) {
            keyColumns = key.columns
            conflictTarget = "(\(key.columns.map { quoted($0) }.joined(separator: ", "))) "
        } else if let candidates = try target.relation.inferIndexes?(inference, target.translation.context) {
            let indexes = candidates.filter(\.isSelected)
            if let found = indexes.first, indexes.allSatisfy({ $0.terms === found.terms && $0.predicate === found.predicate }) {
                (index, keyColumns) = (found, found.columns)
                conflictTarget = "(\(found.terms.joined(separator: ", "))) \(found.predicate.map { "WHERE \($0) " } ?? "")"
                return
            }
            guard !isUpdate else {
                if indexes.isEmpty, !inference.has("whereClause") { throw Self.noMatchingKey }
                throw PostgresError.unsupported(
                    "ON CONFLICT DO UPDATE that does not repeat the terms and the condition of exactly one unique index",
                    position: inference.position)
            }
            // The condition may imply a predicate without repeating it. The store then uses every index with these terms.
            let terms =
                try candidates.first?.terms
                ?? inference.nodes("indexElems").map { element in
                    try element.string("name").map { quoted($0) } ?? indexExpression(element.child("expr"))
                }
            let predicate = try inference.node("whereClause").map { "WHERE \(try indexExpression($0)) " }
            conflictTarget = "(\(terms.joined(separator: ", "))) \(predicate ?? "")"
        } else {
            throw Self.noMatchingKey
        }
    }

    private func key(_ inference: ParseNode) throws -> Relation.Key? {
        let relation = target.relation
        if let name = inference.string("conname") {
            guard let key = relation.keys.first(where: { $0.name === name }) else {
                throw failure("42704", "constraint \"\(name)\" for table \"\(relation.name)\" does not exist")
            }
            return key
        }
        let elements = inference.nodes("indexElems")
        for element in elements { try element.allow("name", "expr", "ordering", "nulls_ordering") }
        let columns = elements.compactMap { $0.string("name") }
        if let unknown = columns.first(where: { name in !relation.columns.contains { $0.name === name } }) {
            throw failure("42703", "column \"\(unknown)\" does not exist", at: inference.position)
        }
        // A key without a predicate satisfies any predicate, which therefore only has to be valid.
        _ = try inference.node("whereClause").map(indexTerm)
        return columns.count == elements.count ? relation.keys.first { BytewiseSet($0.columns) == BytewiseSet(columns) } : nil
    }

    /// The expression in plain SQLite, as an index in that dialect has it.
    private func indexExpression(_ expression: ParseNode) throws -> String {
        try StoredExpressionEmitter(position: expression.start).sql(indexTerm(expression))
    }

    private func indexTerm(_ expression: ParseNode) throws -> Term {
        let level = QueryLevel(parent: nil)
        level.entries = [FromAnalyzer.entry(for: target.relation, qualifier: nil, depth: 0)]
        level.entries[0].name = target.entry.name
        let analyzer = ExpressionAnalyzer(translation: target.translation, level: level, clause: ExpressionAnalyzer.storedClause)
        return try analyzer.term(expression)
    }

    /// The columns for which every proposed row needs a value.
    var requiredColumns: [String] { isUpdate ? keyColumns : [] }

    /// Returns SQLite's ON CONFLICT clause, and adds to the rows the check that SQLite lacks.
    func clause(checking rows: inout ProposedRows, commonTables: inout [String]) throws -> String {
        guard isUpdate else { return " ON CONFLICT \(conflictTarget)DO NOTHING" }
        // SQLite could not tell the columns of such a table from those of the proposed row.
        guard target.relation.name.lowercased() != "excluded" else {
            throw node.unsupported("ON CONFLICT DO UPDATE on a table named \"excluded\"")
        }
        if !rows.hasAtMostOneRow { try rejectRepeatedKeys(in: &rows, commonTables: &commonTables) }
        var excluded = FromAnalyzer.entry(for: target.relation, qualifier: "excluded", depth: 0)
        (excluded.name, excluded.schema) = ("excluded", nil)
        let mentions = target.mentions
        target.level.entries = [target.entry, excluded]
        var assignments = try target.assignments(node.nodes("targetList"))
        let keyCheck = rows.hasAtMostOneRow ? nil : checkMovedKeys(in: &assignments, excluded: excluded)
        if target.marksUpserts { assignments[0].value = UpsertMarker.marking(assigned: assignments[0].value) }
        let set = target.setClause(assignments)
        let filter = try keyCheck.map(whereClause(after:)) ?? target.whereClause(target.condition(of: node))
        guard target.mentions == mentions else { throw node.unsupported("a subquery in ON CONFLICT that reads the changed table") }
        return " ON CONFLICT \(conflictTarget)DO UPDATE \(set)\(filter)"
    }

    /// Returns the condition of `MovedKeyCheck` if an assignment can change the key.
    private func checkMovedKeys(in assignments: inout [(column: String, value: Term)], excluded: RangeEntry) -> Term? {
        var movesKey = false
        for (index, (column, value)) in assignments.enumerated() {
            guard let place = keyColumns.bytewiseIndex(of: column),
                !excluded.columns.contains(where: { $0.name === column && $0.term.matches(value) })
            else { continue }
            (assignments[index].value, movesKey) = (MovedKeyCheck.recording(value, at: place), true)
        }
        guard movesKey else { return nil }
        target.translation.keepsState = true
        return MovedKeyCheck.condition(
            key: keyColumns.map { Term(sql: "\(target.name).\(quoted($0))", .text) }, table: target.relation.name)
    }

    private func whereClause(after check: Term) throws -> String {
        let condition = try target.condition(of: node)
        return " WHERE " + emitter.sql(condition.map { Term(sql: "CASE WHEN \(check) THEN \($0) END") } ?? check)
    }

    /// A term of the key as an expression that has the same result for equal values, such as 7 and 7.0.
    private func comparingValues(_ term: String) -> String {
        let column = target.relation.columns.first { term === quoted($0.name) || term === $0.name }
        guard let stored = column?.stored, stored.type.ordering != .native, !stored.isStoredAsIs else { return term }
        return emitter.sql(Term(.column(ColumnReference(sql: term, depth: 0, stored: stored)), type: stored.type).indexKey)
    }

    /// SQLite would update a row once for each proposed row with its key.
    private func rejectRepeatedKeys(in rows: inout ProposedRows, commonTables: inout [String]) throws {
        let key = keyColumns.compactMap(rows.columns.bytewiseIndex).map { "c\($0)" }
        guard key.count == keyColumns.count else { throw node.unsupported("ON CONFLICT DO UPDATE of several rows on a generated column") }
        let source = target.translation.plans.newAlias()
        commonTables.append("\(source)(\(rows.columns.indices.map { "c\($0)" }.joined(separator: ", "))) AS MATERIALIZED (\(rows.sql))")
        let named = (["0"] + zip(key, keyColumns).map { "\($0) AS \(quoted($1))" }).joined(separator: ", ")
        let terms = (index?.terms ?? keyColumns.map { quoted($0) }).map(comparingValues)
        let conditions = terms.map { "(\($0)) IS NOT NULL" } + ["(\(index?.predicate ?? "1"))"]
        let repeated =
            "SELECT 1 FROM (SELECT \(named) FROM \(source)) WHERE \(conditions.joined(separator: " AND ")) "
            + "GROUP BY \(terms.joined(separator: ", ")) HAVING count(*) > 1"
        let error = MovedKeyCheck.affectedTwice
        rows.sql = "SELECT * FROM \(source) WHERE CASE WHEN EXISTS (\(repeated)) THEN \(emitter.raising(error)) ELSE 1 END"
        rows.isValues = false
    }
}
