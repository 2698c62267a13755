import PatinaAccess
import PatinaCore
import PatinaPostgresCatalog
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaPostgresWire
import PatinaStore

typealias ResultColumn = BackendWriter.Column

/// One parsed statement of a client, with its latest plan.
final class ClientStatement {
    enum Body {
        case empty
        /// A statement for the translator.
        case query(ParseNode)
        /// The same, or a PREPARE of one, which is parsed again when it needs a new plan.
        case text(String)
        case sqlite(SQLiteStatement)
        case definition(ParseTree.Entry)
        /// A statement that the session carries out itself.
        case utility(ParseTree.Entry)
    }

    let body: Body
    /// The types that the client declared, with `unknown` for those to infer. Nil if the statement cannot have parameters.
    let declaredTypes: [PostgresType]?
    var plan: StatementPlan?
    /// Set until it is first planned, if it is a whole query text that might share a plan.
    var shape: QueryShape?
    /// What its plan must not assume.
    var refuted: [PlanAssumption] = []

    init(_ body: Body, declaredTypes: [PostgresType]? = nil) { (self.body, self.declaredTypes) = (body, declaredTypes) }

    convenience init(_ entry: ParseTree.Entry, declaredTypes: [PostgresType]?) {
        let node = entry.node
        let body: Body = DDLTranslator.handles(node) ? .definition(entry) : Translator.handles(node) ? .query(node) : .utility(entry)
        self.init(body, declaredTypes: declaredTypes)
    }

    /// Whether it may run in a failed transaction.
    var endsFailure: Bool {
        if case .empty = body { return true }
        guard case .utility(let entry) = body, entry.node.kind == "TransactionStmt" else { return false }
        return ["TRANS_STMT_COMMIT", "TRANS_STMT_ROLLBACK", "TRANS_STMT_ROLLBACK_TO"].contains(entry.node.string("kind"))
    }
}

/// The text of CommandComplete.
enum CommandTag {
    case fixed(String)
    /// The number of rows follows this text.
    case counted(String)

    func text(rows: Int) -> String {
        switch self {
        case .fixed(let text): text
        case .counted(let prefix): "\(prefix) \(rows)"
        }
    }
}

/// A statement in SQLite's dialect that is ready to run, for one schema revision and one state of the session's settings.
final class StatementPlan {
    let revision: UInt64
    let settingsEpoch: Int
    /// `SessionSchema.migrations` of the schema for which it was made.
    var migrations: UInt64 = 0
    /// The statement from which it can be planned again.
    var source = ClientStatement.Body.empty
    /// The folded names of the tables that it uses. In SQLite's dialect, all of its words that could be such names.
    var tables: [String] = []
    /// Running it twice may have other effects than running it once, even if it only reads.
    var isVolatile = false
    var sql: String
    /// Statements that run first, in the same transaction.
    var preceding: [String] = []
    var parameterTypes: [PostgresType] = []
    /// Nil if the statement returns no rows.
    var columns: [ResultColumn]?
    var tag: CommandTag
    var writes = false
    var locksRows = false
    /// If false, the statement can run on any read connection, whatever the transaction has written.
    var usesTables = true
    /// An error that PostgreSQL finds while it plans the statement, which is after Parse.
    var planningError: PostgresError?
    /// Makes the statement's functions callable.
    var binding: FunctionBinding?
    /// How many values a translated statement binds, including the handle of its functions; nil in SQLite's dialect.
    var bindCount: Int?
    /// In SQLite's dialect, how each column is stored; nil for an expression, which is returned as text.
    var storedTypes: [StoredType?]?
    /// Set for a translated statement that returns rows.
    private(set) var outputs: StoredOutputs?
    /// The values that a `SharedTranslation` binds in the place of parameters.
    var literals: [Value]?
    /// The statement calls `nextval` or `setval`.
    var changesSequences = false
    /// See `TranslatedStatement.advancedSequences`.
    private(set) var advancedSequences: [UInt32]? = []
    /// See `TranslatedStatement.hasCurrentTime`.
    private(set) var hasCurrentTime = false
    private var functionCount = 0
    /// For constants that are much larger than their text, because the cache of query texts counts only the text.
    var constantCharge: SessionCharge?
    /// The tables whose identity columns TRUNCATE restarts.
    var restartedTables: [String] = []
    var assumptionTest: String?
    /// The assumptions that this plan does without.
    var refuted: [PlanAssumption] = []
    /// The plan that ran when one of this plan's assumptions was last false.
    var fallback: StatementPlan?

    init(sql: String, tag: CommandTag, revision: UInt64, settingsEpoch: Int) {
        (self.sql, self.tag, self.revision, self.settingsEpoch) = (sql, tag, revision, settingsEpoch)
    }

    /// - Parameter model: an earlier plan of the same translation.
    convenience init(
        _ translated: TranslatedStatement, context: FunctionContext, revision: UInt64, settingsEpoch: Int,
        sharing model: StatementPlan? = nil
    ) {
        let tag: CommandTag =
            switch translated.command {
            case .select: .counted("SELECT")
            case .insert: .counted("INSERT 0")
            case .update: .counted("UPDATE")
            case .delete: .counted("DELETE")
            case .truncate: .fixed("TRUNCATE TABLE")
            }
        self.init(sql: translated.sql, tag: tag, revision: revision, settingsEpoch: settingsEpoch)
        (preceding, parameterTypes, bindCount) = (translated.preceding, translated.parameterTypes, translated.bindCount)
        (writes, locksRows, usesTables) = (translated.writes, translated.locksRows, !translated.tables.isEmpty)
        (planningError, functionCount) = (translated.planningError, translated.functions.count)
        // A query first makes the writer answer earlier commits, whose sessions would otherwise wait and keep their advisory locks.
        if writes, translated.volatileFunctions.contains(where: { $0 == "pg_sleep" || $0.hasPrefix("pg_advisory") }) {
            preceding.append("SELECT ?\(translated.bindCount)")
        }
        changesSequences = translated.volatileFunctions.contains { $0 == "nextval" || $0 == "setval" }
        advancedSequences = translated.advancedSequences
        (assumptionTest, hasCurrentTime) = (translated.assumptionTest, translated.hasCurrentTime)
        if translated.restartsIdentity { restartedTables = translated.tables }
        isVolatile = !translated.volatileFunctions.isEmpty
        if let model {
            (columns, outputs, tables, binding) = (model.columns, model.outputs, model.tables, model.binding)
            return
        }
        columns = translated.columns?.map { ResultColumn(name: $0.name, type: $0.type, table: $0.tableOID, number: $0.number) }
        if columns != nil { outputs = StoredOutputs(translated.storedOutputs, context) }
        tables = translated.tables.map(folded)
        guard !translated.functions.isEmpty else { return }
        binding = FunctionBinding(StatementFunctions(translated.functions, shortcuts: translated.shortcuts, context))
    }

    /// Converts a row that `sql` returns to working forms.
    func conversion(_ context: FunctionContext) -> (([Value]) throws -> [Value])? {
        guard let storedTypes else { return outputs?.workingForms }
        return { try SQLiteStatement.load($0, as: storedTypes, context) }
    }

    /// Nil in SQLite's dialect.
    func encoder(_ formats: FormatCodes) -> DataRowEncoder? { columns.flatMap { outputs?.encoder(for: $0, formats) } }

    /// Calls `body` with this plan, and again with a more general one for each `PlanAssumption` that it throws.
    func withFallbacks<Result>(
        _ replan: (StatementPlan, [PlanAssumption]) throws -> StatementPlan, _ body: (StatementPlan) throws -> Result
    ) throws -> Result {
        var plan = self
        while true {
            do { return try body(plan) } catch let assumption as PlanAssumption {
                let refuted = plan.refuted + [assumption]
                let next = try plan.fallback.flatMap { $0.refuted == refuted ? $0 : nil } ?? replan(plan, refuted)
                if next.revision == plan.revision, next.settingsEpoch == plan.settingsEpoch { plan.fallback = next }
                plan = next
            }
        }
    }

    /// Roughly the memory that the plan occupies.
    var memoryBytes: Int {
        let values = 8 * parameterTypes.count + (literals?.memoryBytes ?? 0)
        return 1_024 + sql.utf8.count + 400 * functionCount + 192 * (columns?.count ?? 0) + values
    }

    /// Whether a query's tables still have the columns for which it was planned.
    func canRead(_ current: SessionSchema, plannedFor planned: SessionSchema) -> Bool {
        let names = BytewiseSet(tables)
        return planned.declared.tables.allSatisfy { old in
            guard !old.isHidden, names.contains(folded(old.name)) else { return true }
            guard let new = current.declared.tables.first(where: { !$0.isHidden && $0.name === old.name }) else { return false }
            // A translated query lists its columns. In SQLite's dialect, `*` would include the new ones.
            return storedTypes == nil ? new.columns.starts(with: old.columns) : new.columns == old.columns
        }
    }

    /// The name of what a read-only transaction refuses.
    var command: String {
        let words = tag.text(rows: 0).split(separator: " ").filter { $0 != "0" }
        return writes ? words.joined(separator: " ") : locksRows ? "SELECT FOR UPDATE" : "nextval() or setval()"
    }

    /// - Parameter parameters: in their working forms.
    func statement(_ parameters: [Value]) throws -> Statement {
        guard let bindCount else {
            let stored = try zip(parameterTypes, parameters).map { try SQLiteStatement.storedForm(of: $1, as: $0) }
            return Statement(sql, .positional(stored))
        }
        guard bindCount > 0 else { return Statement(sql) }
        var values: [Value] = []
        values.reserveCapacity(bindCount)
        values.append(binding?.handle ?? .null)
        values.append(contentsOf: (literals ?? parameters).prefix(bindCount - 1))
        return Statement(sql, .positional(values))
    }
}

/// A statement that Parse or PREPARE has described to the client.
struct DescribedQuery {
    let statement: ClientStatement
    let parameterTypes: [PostgresType]
    let columns: [ResultColumn]?
    /// The plan that was described.
    var plan: StatementPlan?
    var charge: SessionCharge?
    /// Set while tracing is on.
    var origin: QueryOrigin?
}
