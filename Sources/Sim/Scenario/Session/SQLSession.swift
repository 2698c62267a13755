import CSQLite
import PatinaHost
import PatinaPostgresCatalog
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaProtocol
import PatinaStore

/// Runs a scenario's SQL on one store. PostgreSQL's dialect goes through the translators of the agent's port, against the schema that the
/// store has at that moment. Time and random numbers come from the simulation.
package final class SQLSession {
    /// Runs one statement of an open transaction.
    package typealias Runner = (Statement) throws -> QueryAnswer
    private typealias Executor = ([Statement]) throws -> QueryAnswer

    /// The settings that would change a result, with the only values that are simulated.
    private static let fixedSettings = [
        "timezone": "utc", "datestyle": "iso", "intervalstyle": "postgres", "patina.dialect": "postgres", "search_path": "public",
        "standard_conforming_strings": "on",
    ]
    private static let ignoredSettings = [
        "statement_timeout", "lock_timeout", "idle_in_transaction_session_timeout", "application_name", "client_encoding",
        "client_min_messages", "check_function_bodies", "xmloption", "row_security", "default_tablespace", "default_table_access_method",
        "work_mem", "maintenance_work_mem", "synchronous_commit",
    ]

    let dialect: ScenarioDialect
    private let store: Store
    private let context: FunctionContext
    private let sequences: SessionSequences
    private var scope: (revision: UInt64, names: CatalogScope)?
    /// The plans of the scenario's queries without parameters, for `scope`. A rule may run after every change.
    private var plans: [[UInt8]: PostgresPlan] = [:]

    /// - Parameter wall: nanoseconds since 1970.
    package init(_ store: Store, dialect: ScenarioDialect, identities: IdentityAllocator, random: Random, wall: @escaping () -> Int64) {
        (self.store, self.dialect, sequences) = (store, dialect, SessionSequences(identities))
        context = FunctionContext { wall() / 1_000 }
        let functions = SeededFunctions(on: store, random: random)
        context.random = { functions.random.next() }
    }

    /// True while the port would make a write wait, because the host does not know its identity ranges yet.
    package var awaitsIdentities: Bool {
        dialect == .postgres && (try? sequences.allocator.delays(statementsOf: currentScope().catalog)) == true
    }

    /// Runs a query on committed data.
    package func answer(to query: Statement, from reader: StoreReader, isFirstEnough: Bool = false) throws(StoreError) -> QueryAnswer {
        guard dialect == .postgres else { return try QueryAnswer(to: query, from: reader, isFirstEnough: isFirstEnough) }
        (context.transactionTime, context.statementTime) = (context.clock(), context.clock())
        return try Self.reporting {
            try currentScope()
            var known = plans[Array(query.sql.utf8)]
            if known == nil, case let node = try Self.parse(query.postgresText).node, try !isIgnored(node) { known = try plan(node) }
            guard let plan = known else { return QueryAnswer(columns: []) }
            if case .none = query.parameters { plans[Array(query.sql.utf8)] = plan }
            guard !plan.translated.writes else { throw StoreError.notReadOnly }
            return try run(plan) { try QueryAnswer(to: $0[0], from: reader, isFirstEnough: isFirstEnough) }
        }
    }

    /// Commits what `body` runs as one transaction.
    ///
    /// - Parameter start: the wall clock when the client began it, if that was earlier.
    package func transact(within limit: InstructionLimit, since start: Int64? = nil, _ body: (Runner) throws -> Void) throws(StoreError)
        -> TransactionOutcome
    {
        (context.transactionTime, context.statementTime) = (start.map { $0 / 1_000 } ?? context.clock(), context.clock())
        var (counters, isCommitted): ([PendingCounter], Bool) = ([], false)
        defer {
            if !counters.isEmpty { sequences.allocator.finish(counters, isCommitted: isCommitted) }
            sequences.discardChanges(after: 0)
        }
        let outcome = try store.transactInteractively(by: nil) { transaction throws(StoreError) in
            func execute(_ statements: [Statement]) throws -> QueryAnswer {
                defer { limit.end(on: store.interrupter) }
                return QueryAnswer(try transaction.run(statements) { limit.begin(on: store.interrupter) }.last?.rows)
            }
            try Self.reporting {
                try body { try dialect == .sqlite ? execute([$0]) : run(Self.parse($0.postgresText), execute) }
                guard sequences.changeCount > 0 else { return }
                counters = sequences.pendingCounters(in: try currentScope().catalog)
                try sequences.allocator.prepare(counters)
            }
        }
        isCommitted = true
        return outcome
    }

    /// Runs the statements of a migration as one transaction.
    package func migrate(_ statements: [String], willRun: (String) -> Void = { _ in }) throws(StoreError) -> TransactionOutcome {
        try transact(within: StepLimit.standard.makeBound()) { run in
            for statement in statements {
                willRun(statement)
                _ = try run(Statement(statement))
            }
        }
    }

    /// Translates a statement of a workload or a rule without running it. Returns nil for one that needs no translation.
    func describe(_ statement: Statement) throws(StoreError) -> TranslatedStatement? {
        try Self.reporting {
            let node = try Self.parse(statement.postgresText).node
            if DDLTranslator.handles(node) {
                guard DDLTranslator.changesSchema(node) else { return nil }
                throw PostgresError.unsupported("DDL in a workload or a rule", hint: "Use a fault of kind ddl.")
            }
            return try isIgnored(node) ? nil : plan(node).translated
        }
    }

    /// The columns of a table as the port sees them.
    func columns(of table: String) -> [RelationColumn] { (try? currentScope().relation(schema: "public", name: table))?.columns ?? [] }

    // MARK: Translation

    @discardableResult
    private func currentScope() throws -> CatalogScope {
        if let scope, scope.revision == store.schemaRevision { return scope.names }
        var session = CatalogSession(user: "postgres", database: "patina")
        session.sequences = sequences
        session.allowsExpressionFunctions = try store.migrations.allowsExpressionFunctions()
        session.checkExpression = { try StoredExpressions.check($0) }
        let names = CatalogScope(SchemaCatalog(try store.schemaInCreationOrder()), session)
        names.install(in: context)
        (scope, plans) = ((store.schemaRevision, names), [:])
        return names
    }

    private static func parse(_ text: String) throws -> ParseTree.Entry {
        let statements = try ParseTree(text).statements
        guard statements.count == 1 else { throw PostgresError("42601", "expected exactly one statement") }
        return statements[0]
    }

    /// Whether a statement only concerns sessions, of which a simulated node has one at a time.
    private func isIgnored(_ node: ParseNode) throws -> Bool {
        for table in node.kind == "LockStmt" ? node.nodes("relations") : [] {
            let name = table.string("relname") ?? ""
            guard try currentScope().relation(schema: table.string("schemaname"), name: name) == nil else { continue }
            throw PostgresError("42P01", "relation \"\(name)\" does not exist")
        }
        if node.kind == "VariableSetStmt" {
            let name = node.string("name")?.lowercased() ?? ""
            if name == "transaction" { return node.nodes("args").allSatisfy { $0.string("defname") == "transaction_isolation" } }
            guard let value = Self.fixedSettings[name] else { return Self.ignoredSettings.contains(name) }
            return node.nodes("args").allSatisfy { $0.stringValue?.lowercased() == value }
        }
        if node.kind == "SelectStmt", !node.has("fromClause"), !node.has("withClause"), node.nodes("targetList").count == 1,
            let call = node.nodes("targetList")[0].node("val"), let name = call.strings("funcname").last
        {
            // The scripts of pg_dump begin with this call.
            if name == "set_config" { return call.nodes("args").first?.stringValue == "search_path" }
            return name == "pg_notify" || name == "pg_advisory_xact_lock"
        }
        return ["LockStmt", "NotifyStmt"].contains(node.kind) || node.kind == "VacuumStmt" && !node.flag("is_vacuumcmd")
    }

    private func plan(_ node: ParseNode) throws -> PostgresPlan {
        guard Translator.handles(node) else {
            throw PostgresError.unsupported("this statement", hint: "A scenario can run queries, writes and DDL.")
        }
        return PostgresPlan(try Translator(scope: currentScope(), context: context).translate(node), context)
    }

    private func run(_ plan: PostgresPlan, _ execute: Executor) throws -> QueryAnswer {
        let catalog = try currentScope().catalog
        if plan.translated.writes || !plan.translated.volatileFunctions.isEmpty {
            for probe in sequences.probes(for: catalog, advancing: plan.translated.advancedSequences) {
                sequences.seed(probe, highest: try execute([Statement(probe.sql)]).rows.first?.first ?? .null)
            }
        }
        let answer = try plan.run(execute)
        if plan.translated.restartsIdentity { try sequences.restartIdentities(of: plan.translated.tables, in: catalog) }
        return answer
    }

    private func run(_ entry: ParseTree.Entry, _ execute: Executor) throws -> QueryAnswer {
        if try isIgnored(entry.node) { return QueryAnswer(columns: []) }
        guard DDLTranslator.handles(entry.node) else { return try run(plan(entry.node), execute) }
        for step in try DDLTranslator.translate(entry, scope: currentScope(), context: context).steps {
            let catalog = try currentScope().catalog
            switch step {
            case .sqlite(let text):
                _ = try execute([Statement(text)])
                try sequences.noteCreations(in: currentScope().catalog, since: catalog)
            case .postgres(let text): _ = try run(plan(Self.parse(text).node), execute)
            case .restart(let sequence, let value): try sequences.restart(sequence, at: value, in: catalog)
            }
        }
        return QueryAnswer(columns: [])
    }

    /// Reports the errors of both dialects as the store's, so that the simulator classifies them in one way.
    private static func reporting<Result>(_ body: () throws -> Result) throws(StoreError) -> Result {
        do { return try body() } catch let error as StoreError { throw error } catch {
            let error = PostgresError(error)
            let message = error.message + (error.hint.map { " (\($0))" } ?? "")
            switch SQLFailure(sqlState: error.code, message: message).kind {
            case .constraint: throw .sqlite(code: SQLITE_CONSTRAINT, message: message, sql: nil)
            case .missingName: throw StoreError(StoreErrorDetail(error.code == "42P01" ? .unknownTable : .unknownColumn), message)
            case .temporary, .other:
                throw .sqlite(code: error.code.hasPrefix("22") ? SQLITE_MISMATCH : SQLITE_ERROR, message: message, sql: nil)
            }
        }
    }
}
