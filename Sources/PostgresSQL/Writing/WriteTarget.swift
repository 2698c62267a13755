import PatinaCore
import PatinaPostgresTypes

/// The table that an INSERT, UPDATE or DELETE changes, and the clauses that those statements share.
struct WriteTarget {
    let translation: Translation
    let level = QueryLevel(parent: nil)
    let relation: Relation
    let entry: RangeEntry
    /// The definitions of the statement's WITH clause.
    let commonTables: [String]
    /// For a write in WITH, turns the RETURNING list into a call that keeps the row.
    var keepRow: ((String) -> String)?
    /// Whether RETURNING uses the column of `UpsertMarker`.
    let marksUpserts: Bool
    private let earlierMentions: Int

    /// - Parameter tables: The WITH queries of the enclosing statement.
    init(_ statement: ParseNode, translation: Translation, seeing tables: [CommonTable] = []) throws {
        let node = try statement.child("relation")
        self.translation = translation
        level.commonTables = tables
        commonTables = try QueryAnalyzer(translation: translation, level: level).withClause(statement.node("withClause"))
        earlierMentions = translation.tables.count
        relation = try Self.table(node, translation)
        if statement.kind != "DeleteStmt", let refusal = relation.writeRefusal() { throw refusal }
        marksUpserts = UpsertMarker.isUsed(by: statement, on: relation)
        if marksUpserts { translation.keepsState = true }
        entry = try FromAnalyzer.aliased(FromAnalyzer.entry(for: relation, qualifier: quoted(relation.name), depth: 0), node.node("alias"))
    }

    static func table(_ node: ParseNode, _ translation: Translation) throws -> Relation {
        let relation = try translation.relation(node)
        guard case .table = relation.source, relation.schema != "pg_catalog" else {
            throw node.unsupported("changing the view or system relation \"\(relation.name)\"")
        }
        guard !relation.name.hasPrefix(" ") else { throw node.unsupported("changing a table whose name starts with a space") }
        return relation
    }

    var name: String { quoted(relation.name) }
    var emitter: TermEmitter { translation.emitter }

    /// The columns that identify a row for SQLite.
    var physicalKey: [String] {
        if let key = relation.keys.first(where: { $0.isPrimary && $0.isPhysical }) { return key.columns }
        // A column hides the row ID of the same name. The schema refuses a table that uses all three names.
        return [["_rowid_", "rowid"].first { name in !relation.columns.contains { $0.name.lowercased() == name } } ?? "oid"]
    }

    /// How often the statement has mentioned the table so far.
    var mentions: Int { translation.tables[earlierMentions...].count { $0 === relation.name } }

    func expressions(_ clause: String) -> ExpressionAnalyzer { ExpressionAnalyzer(translation: translation, level: level, clause: clause) }

    /// The column that a `ResTarget` assigns to.
    func column(_ target: ParseNode) throws -> RelationColumn {
        let name = target.string("name") ?? ""
        guard let column = relation.columns.first(where: { $0.name === name && $0.number > 0 }) else {
            throw failure("42703", "column \"\(name)\" of relation \"\(relation.name)\" does not exist", at: target.position)
        }
        guard !target.has("indirection") else { throw target.unsupported("assigning to an element or a field of a column") }
        return column
    }

    /// The value to store when `term` is assigned to the column.
    func stored(_ term: Term, in column: RelationColumn, what: String = "expression") throws -> Term {
        let value = try translation.assign(term, toColumn: column.name, of: column.type, what: what)
        guard let stored = column.stored, !stored.isStoredAsIs else { return value }
        // The result is a stored value, for which the collation of the type must not be named.
        return translation.folded(Term(.call(FunctionLibrary.store(stored)), [value], type: .text))
    }

    /// The value to store for DEFAULT.
    func defaultValue(of column: RelationColumn) throws -> Term {
        switch column.defaultValue {
        case nil: return Term(.null, .text)
        case .sqlite(let sql)?: return Term(.syntax(["(\(sql))"]), type: .text, traits: .volatile)
        case .postgres(let text)?:
            let expressions = ExpressionAnalyzer(
                translation: translation, level: QueryLevel(parent: nil), clause: ExpressionAnalyzer.defaultClause)
            do {
                return try stored(expressions.term(ParseTree.expression(text)), in: column, what: "default expression")
            } catch var error as PostgresError {
                (error.position, error.context) = (nil, "the default of column \"\(column.name)\"")
                throw error
            }
        }
    }

    /// The assignments of UPDATE or of ON CONFLICT DO UPDATE.
    func assignments(_ targets: [ParseNode]) throws -> [(column: String, value: Term)] {
        let expressions = expressions("UPDATE")
        var result: [(column: String, value: Term)] = []
        for target in targets {
            let column = try column(target)
            guard !result.contains(where: { $0.column === column.name }) else {
                throw failure("42601", "multiple assignments to same column \"\(column.name)\"")
            }
            let value = try assigned(target.child("val"), expressions)
            if value != nil, column.isGenerated || column.isAlwaysIdentity {
                throw failure("428C9", "column \"\(column.name)\" can only be updated to DEFAULT")
            }
            if column.isGenerated { throw target.unsupported("assigning DEFAULT to a generated column") }
            result.append((column.name, try value.map { try stored($0, in: column) } ?? defaultValue(of: column)))
        }
        return result
    }

    /// Nil for DEFAULT.
    private func assigned(_ node: ParseNode, _ expressions: ExpressionAnalyzer) throws -> Term? {
        if node.kind == "SetToDefault" { return nil }
        guard node.kind == "MultiAssignRef" else { return try expressions.term(node) }
        let (source, index, count) = (try node.child("source"), node.integer("colno") - 1, node.integer("ncolumns"))
        if source.kind == "SubLink", source.string("subLinkType") == "EXPR_SUBLINK" {
            return try expressions.subquery(source, pick: (index, count))
        }
        guard source.kind == "RowExpr" else {
            throw failure("0A000", "source for a multiple-column UPDATE item must be a sub-SELECT or ROW() expression", at: source.start)
        }
        let values = source.nodes("args")
        if values.contains(where: { $0.nodes("fields").last?.kind == "A_Star" }) { throw source.unsupported("\"*\" in an assigned row") }
        guard values.count == count, values.indices.contains(index) else {
            throw failure("42601", "number of columns does not match number of values", at: source.position)
        }
        return try assigned(values[index], expressions)
    }

    func setClause(_ assignments: [(column: String, value: Term)]) -> String {
        "SET " + assignments.map { "\(quoted($0.column)) = \(emitter.sql($0.value))" }.joined(separator: ", ")
    }

    /// The RETURNING clause of the statement, and its outputs if it has one.
    func returning(_ statement: ParseNode) throws -> (sql: String, outputs: [SelectPlan.Output]?) {
        guard let first = statement.nodes("returningList").first else { return ("", nil) }
        let before = mentions
        if marksUpserts { level.entries[0].columns.append(UpsertMarker.column) }
        var outputs = try expressions("RETURNING").outputs(statement.nodes("returningList"))
        // SQLite would show such a subquery some of the statement's own changes.
        guard mentions == before else { throw first.unsupported("a subquery in RETURNING that reads the changed table") }
        for index in outputs.indices {
            outputs[index].term = try translation.typed(outputs[index].term)
            let foreign = outputs[index].term.first { term in
                term.column?.depth == 0 && !entry.columns.contains { $0.term.matches(term) }
            }
            if let foreign { throw PostgresError.unsupported("a column of another table in RETURNING", position: foreign.position) }
        }
        if marksUpserts, !outputs.isEmpty { outputs[0].term = UpsertMarker.marking(returned: outputs[0].term) }
        let list = outputs.map { emitter.sql($0.term) }.joined(separator: ", ")
        return (" RETURNING " + (keepRow?(list) ?? list), outputs)
    }
}

/// A statement without its WITH clause.
struct StatementParts {
    var command: TranslatedStatement.Command
    var commonTables: [String]
    var body: String
    var outputs: [SelectPlan.Output]?
    /// Whether the outputs that are tables' columns have their stored forms.
    var keepsStored = false
}
