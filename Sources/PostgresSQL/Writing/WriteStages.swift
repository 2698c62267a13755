import PatinaCore
import PatinaPostgresTypes

/// Translates INSERT, UPDATE and DELETE inside WITH, which SQLite lacks, into statements that run before the main one.
///
/// In PostgreSQL all parts of the statement see the same snapshot. Here a part would see the changes of the earlier ones, so it may not
/// mention a table that they changed. It would also evaluate a WITH query again, so only one part may use a volatile one.
final class WriteStages: CommonWrites {
    /// The limit on the RETURNING rows of all stages together.
    static let maximumBytes = 64 << 20

    private let translation: Translation
    private(set) var stages: [StatementParts] = []
    private var changed: [String] = []
    private var evaluated = BytewiseSet()
    /// How many mentions of tables have been checked against `changed`.
    private var checkedMentions = 0

    init(_ translation: Translation) { self.translation = translation }

    static func parts(of statement: ParseNode, _ target: WriteTarget) throws -> StatementParts {
        switch statement.kind {
        case "InsertStmt": try InsertAnalyzer(target: target, node: statement).statement()
        case "UpdateStmt": try target.update(statement)
        case "DeleteStmt": try target.delete(statement)
        default: throw statement.unsupported("a statement of the kind \(statement.kind)")
        }
    }

    func add(_ statement: ParseNode, seeing tables: [CommonTable], definitions: [String]) throws -> SelectPlan? {
        let slot = stages.count
        translation.keepsState = true
        checkedMentions = translation.tables.count
        var target = try WriteTarget(statement, translation: translation, seeing: tables)
        target.keepRow = { [emitter = translation.emitter] values in
            let keep = BoundFunction("keep", [], .bool, isStrict: false) { call in
                call.context.write.returnedBytes += call.values.reduce(16) { $0 + 16 + $1.contentLength }
                guard call.context.write.returnedBytes <= Self.maximumBytes else {
                    throw failure("54000", "the writes in WITH returned more than \(Self.maximumBytes) bytes", hint: "Change fewer rows.")
                }
                try call.context.chargeWriteState(call.values.heldBytes)
                call.context.write.returnedRows[slot, default: []].append(call.values)
                return .null
            }
            return "patina_call(\(emitter.selector(keep)), \(values))"
        }
        var stage = try Self.parts(of: statement, target)
        try checkMentions(in: statement)
        stage.commonTables = definitions + stage.commonTables
        stages.append(stage)
        // Foreign keys may pass an update or a deletion on to other tables.
        changed += try [target.relation.name] + (stage.command == .insert ? [] : dependents(of: target.relation))

        guard let outputs = stage.outputs else { return nil }
        try TermEmitter.checkWidth(outputs.count, at: statement.start)
        let alias = translation.plans.newAlias()
        let source = translation.emitter.rows([]) { call in
            var rows = (call.context.write.returnedRows[slot] ?? []).makeIterator()
            return { rows.next() }
        }
        var plan = SelectPlan(depth: 1, from: "\(source) AS \(alias)")
        plan.outputs = translation.plans.columns(of: SelectPlan(depth: 1, outputs: outputs), alias: alias, depth: 1, keepsStored: false)
        return plan
    }

    private func dependents(of relation: Relation) throws -> [String] {
        var (names, index) = (relation.referencingTables, 0)
        while index < names.count {
            names +=
                try translation.scope.relation(schema: "public", name: names[index])?.referencingTables.filter {
                    !names.containsBytewise($0)
                } ?? []
            index += 1
        }
        return names
    }

    /// Checks the tables and the volatile WITH queries that were mentioned since the last check.
    func checkMentions(in statement: ParseNode) throws {
        for name in translation.volatileQueries.withoutRepeats where !evaluated.insert(name).inserted {
            throw PostgresError.unsupported(
                "using a volatile WITH query both in a write in WITH and after it",
                hint: "Pass the values on with the RETURNING clause of the write.", position: statement.start)
        }
        translation.volatileQueries = []
        defer { checkedMentions = translation.tables.count }
        guard let name = translation.tables[checkedMentions...].first(where: changed.containsBytewise) else { return }
        throw PostgresError.unsupported(
            "using the table \"\(name)\" after a query in WITH has changed it", hint: "Use separate statements in one transaction.",
            position: statement.start)
    }

    /// The first statement, which discards the state of earlier executions.
    func reset() -> StatementParts {
        let reset = BoundFunction("reset", [], .bool) { call in
            call.context.write = WriteState()
            return .null
        }
        return StatementParts(command: .select, commonTables: [], body: "SELECT patina_call(\(translation.emitter.selector(reset)))")
    }
}
