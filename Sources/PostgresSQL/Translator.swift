import PatinaCore
import PatinaPostgresTypes

/// Translates statements from PostgreSQL's dialect to SQLite's. What it cannot translate exactly, it refuses with 0A000.
package struct Translator {
    let scope: any RelationScope
    package let context: FunctionContext
    private let keepsStoredOutputs: Bool
    /// Returns the stored value that most rows have in an indexed column, if there is one. It changes plans, but no results.
    package var commonValue: ((_ column: String, _ table: String) -> Value?)?

    /// Literals are parsed during translation, with the settings and the object names of `context`.
    /// - Parameter keepsStoredOutputs: Whether a query returns tables' columns as they are stored, for the caller to convert.
    package init(scope: any RelationScope, context: FunctionContext, keepsStoredOutputs: Bool = false) {
        self.keepsStoredOutputs = keepsStoredOutputs
        self.scope = scope
        self.context = context
    }

    /// Whether `translate` is responsible for this kind of statement.
    package static func handles(_ statement: ParseNode) -> Bool {
        ["SelectStmt", "InsertStmt", "UpdateStmt", "DeleteStmt", "TruncateStmt"].contains(statement.kind)
    }

    /// - Parameters:
    ///   - parameterTypes: The declared types, with `unknown` for those to infer. Nil if the statement may have no parameters.
    ///   - refuted: What the statement must not assume. With nil it assumes nothing, and so never throws a `PlanAssumption`.
    package func translate(_ statement: ParseNode, parameterTypes: [PostgresType]? = nil, refuted: [PlanAssumption]? = nil) throws
        -> TranslatedStatement
    {
        let declared = parameterTypes?.map { $0.oid == 0 ? .unknown : context.objectNames?.userType(oid: $0.oid) ?? $0 }
        let translation = Translation(scope: scope, context: context, parameterTypes: declared)
        translation.assumptions.refuted = refuted
        return try translate(statement, in: translation)
    }

    func translate(_ statement: ParseNode, in translation: Translation) throws -> TranslatedStatement {
        if statement.kind == "TruncateStmt" { return try truncate(statement, translation) }
        translation.emitter.allowsSubqueries = true
        translation.commonValue = commonValue
        let writes = WriteStages(translation)
        translation.commonWrites = writes
        let parts = try parts(of: statement, translation)
        try writes.checkMentions(in: statement)
        let stages = translation.keepsState ? [writes.reset()] + writes.stages : []
        let types = translation.parameterTypes ?? []
        if let index = types.firstIndex(of: .unknown) {
            throw failure("42P18", "could not determine data type of parameter $\(index + 1)")
        }
        let test = translation.assumptions.test(translation.emitter)
        var shared = try translation.catalogTables()
        // Every stage mentions the last parameter, so that all of them bind the same values.
        let isWrite = parts.command != .select || !stages.isEmpty
        if !stages.isEmpty || isWrite && test != nil {
            shared.append("\(translation.plans.newAlias()) AS (SELECT ?\(translation.emitter.bindCount))")
        }
        let texts = (stages + [parts]).map { PlanEmitter.withClause(shared + $0.commonTables) + $0.body }
        try translation.emitter.checkSize()
        let sql = texts[stages.count]
        var result = TranslatedStatement(command: parts.command, sql: sql, bindCount: translation.emitter.bindCount, parameterTypes: types)
        result.columns = parts.outputs?.map {
            TranslatedStatement.Column(
                name: $0.name, type: $0.term.type, tableOID: $0.origin?.tableOID ?? 0, number: $0.origin?.number ?? 0)
        }
        result.storedOutputs = parts.outputs?.map { parts.keepsStored ? $0.term.column?.stored : nil } ?? []
        result.shortcuts = translation.emitter.shortcuts
        result.assumptionTest = test.map { "SELECT ?\(result.bindCount) WHERE \($0)" }
        result.preceding = texts.dropLast()
        if isWrite, let test = result.assumptionTest { result.preceding.insert(test, at: 0) }
        result.needsLiterals = translation.needsLiterals
        result.hasCurrentTime = translation.hasCurrentTime
        result.locksRows = translation.locksRows
        result.tables = translation.tables.withoutRepeats
        result.readsCatalog = !translation.catalogUses.isEmpty
        result.volatileFunctions = translation.volatileFunctions.withoutRepeats
        result.advancedSequences = translation.advancedSequences
        result.planningError = translation.planningError
        result.constantGrowth = translation.constantGrowth
        result.functions = translation.emitter.functions
        return result
    }

    /// Translates a check, an index expression or a generated column to plain SQLite over the stored values of the table's columns.
    /// - Parameter type: The type to which the result is assigned, if any.
    /// - Returns: No SQL if SQLite lacks a function. `isExact` says whether it has PostgreSQL's results and errors for all values.
    package func storedExpression(
        _ expression: ParseNode, of table: Relation, as type: PostgresType? = nil
    ) throws -> (sql: String?, isExact: Bool, type: PostgresType) {
        let (translation, level) = (Translation(scope: scope, context: context, parameterTypes: nil), QueryLevel(parent: nil))
        level.entries = [FromAnalyzer.entry(for: table, qualifier: nil, depth: 0)]
        var term = try ExpressionAnalyzer(translation: translation, level: level, clause: ExpressionAnalyzer.storedClause).term(expression)
        term = try type.map { try translation.argument(term, of: "the expression", as: $0) } ?? translation.typed(term)
        let sql = try? StoredExpressionEmitter(position: expression.start).sql(term)
        // SQLite's numbers have no scale, and a `real` is stored in its shortest decimal form.
        return (sql, sql != nil && term.isExactInSQLite && term.type.kind != .numeric && term.type != .float4, term.type)
    }

    package func bindings(of query: ParseNode) throws -> QueryBindings {
        let translation = Translation(scope: scope, context: context, parameterTypes: nil)
        translation.bindings = QueryBindings()
        _ = try QueryAnalyzer(translation: translation, level: QueryLevel(parent: nil)).typedPlan(query)
        return translation.bindings ?? QueryBindings()
    }

    /// Checks a column's default. Returns its working form if it is a constant, and nil if each INSERT has to evaluate it.
    package func constantDefault(_ expression: ParseNode, column: String, type: PostgresType) throws -> Value? {
        if let reference = expression.first(where: { $0.kind == "ColumnRef" }) {
            throw failure("0A000", "cannot use column reference in DEFAULT expression", at: reference.position)
        }
        let translation = Translation(scope: scope, context: context, parameterTypes: nil)
        let expressions = ExpressionAnalyzer(
            translation: translation, level: QueryLevel(parent: nil), clause: ExpressionAnalyzer.defaultClause)
        return try translation.assign(expressions.term(expression), toColumn: column, of: type, what: "default expression").constant
    }

    private func parts(of statement: ParseNode, _ translation: Translation) throws -> StatementParts {
        guard Self.handles(statement) else { throw statement.unsupported("a statement of the kind \(statement.kind)") }
        guard statement.kind == "SelectStmt" else {
            return try WriteStages.parts(of: statement, WriteTarget(statement, translation: translation))
        }
        var plan = try QueryAnalyzer(translation: translation, level: QueryLevel(parent: nil)).typedPlan(statement)
        let commonTables = plan.commonTables
        plan.commonTables = []
        if !translation.keepsState, let test = translation.assumptions.test(translation.emitter) { plan.evaluateFirst(test) }
        let keepsStored = keepsStoredOutputs && !plan.isDistinct && plan.compound == nil
        let body = translation.plans.sql(plan, keepsStored: keepsStored)
        return StatementParts(command: .select, commonTables: commonTables, body: body, outputs: plan.outputs, keepsStored: keepsStored)
    }

    private func truncate(_ statement: ParseNode, _ translation: Translation) throws -> TranslatedStatement {
        let tables = try WriteTarget.truncated(by: statement, translation)
        let deletes = tables.map { "DELETE FROM \(quoted($0))" }
        var result = TranslatedStatement(command: .truncate, sql: deletes.last ?? "", preceding: deletes.dropLast())
        (result.tables, result.restartsIdentity) = (tables, statement.flag("restart_seqs"))
        return result
    }
}
