import PatinaCore
import PatinaPostgresTypes

/// Translates the writes in a statement's WITH clause.
protocol CommonWrites: AnyObject {
    /// Returns the plan for the write's RETURNING rows, if it has any.
    /// - Parameter definitions: The SQL of `tables`, the earlier queries of the clause.
    func add(_ statement: ParseNode, seeing tables: [CommonTable], definitions: [String]) throws -> SelectPlan?
}

/// The state that all parts of one statement share while it is translated.
final class Translation {
    /// SQLite binds at most 32,766 values, and one is the handle of the function host.
    static let maximumParameters = 32_765
    static let (maximumViewDepth, maximumViewUses) = (16, 1_000)
    static let maximumCommonTables = 200
    /// PostgreSQL's limit on the entries of a select list.
    static let maximumOutputs = 1_664
    /// How many bytes the constants of a statement may have beyond their text. A literal such as `1e16000` grows 2,000 times. Calls are
    /// no longer folded after the first limit, and the statement fails after the second.
    static let (maximumFoldedGrowth, maximumConstantGrowth) = (1 << 20, 64 << 20)

    /// A relation of the system catalogue, and the columns that the statement uses.
    final class CatalogUse {
        let oid: UInt32
        let sqlName: String
        let rows: @Sendable (FunctionContext) throws -> [[Value]]
        var isUsed: [Bool]

        init(_ relation: Relation, sqlName: String, rows: @escaping @Sendable (FunctionContext) throws -> [[Value]]) {
            (oid, self.sqlName, self.rows) = (relation.oid, sqlName, rows)
            isUsed = relation.columns.map { _ in false }
        }
    }

    private struct OperatorUse: Hashable {
        let name: String
        let left: UInt32?
        let right: UInt32
    }

    let scope: any RelationScope
    let context: FunctionContext
    let library: FunctionLibrary
    let plans = PlanEmitter()
    /// Nil if the statement may have no parameters.
    var parameterTypes: [PostgresType]?
    /// Nil unless the parameters stand for literals. Each call then computes a further parameter from the earlier ones.
    var literalCalls: [HostedProgram]?
    /// One entry for each mention of a table.
    var tables: [String] = []
    /// One entry for each call.
    var volatileFunctions: [String] = []
    var advancedSequences: [UInt32]? = []
    /// The number of volatile calls, and of uses of WITH queries that have one.
    var volatileUses = 0
    /// The SQL names of the volatile WITH queries that the present write or the main statement evaluates.
    var volatileQueries: [String] = []
    var catalogUses: [CatalogUse] = []
    var locksRows = false
    var assumptions = Assumptions()
    var commonValue: ((_ column: String, _ table: String) -> Value?)?
    var needsLiterals = false
    private(set) var hasCurrentTime = false
    /// Nil unless they are to be recorded.
    var bindings: QueryBindings?
    /// Whether the statement keeps state in the function context, which each execution has to reset first.
    var keepsState = false
    var (viewDepth, viewUses) = (0, 0)
    /// How many constructs that may skip an operand, such as CASE, enclose the expression that is being analysed.
    var conditionalDepth = 0
    var planningError: PostgresError?
    /// The bytes that parsing and folding have added to the constants.
    private(set) var constantGrowth = 0
    private lazy var constantMemory = HeldMemory.make(for: context)
    weak var commonWrites: (any CommonWrites)?
    /// Long lists repeat a few operators, and resolving one compares all its overloads.
    private var operators: [OperatorUse: BoundFunction] = [:]

    init(scope: any RelationScope, context: FunctionContext, parameterTypes: [PostgresType]?) {
        (self.scope, self.context, self.parameterTypes) = (scope, context, parameterTypes)
        library = scope.library
    }

    var emitter: TermEmitter { plans.terms }

    /// Chooses an operator. `left` is nil for a prefix operator.
    func resolve(operator name: String, _ left: PostgresType?, _ right: PostgresType, at position: Int?) throws -> BoundFunction {
        let key = OperatorUse(name: name, left: left?.oid, right: right.oid)
        if let known = operators[key] { return known }
        let function = try positioned(at: position) { try library.resolve(operator: name, left, right) }
        operators[key] = function
        return function
    }

    /// Resolves a `RangeVar`.
    func relation(_ node: ParseNode) throws -> Relation {
        try node.allow("schemaname", "relname", "inh", "relpersistence", "alias")
        let (schema, name) = (node.string("schemaname"), node.string("relname") ?? "")
        guard let relation = try positioned(at: node.position, { try scope.relation(schema: schema, name: name) }) else {
            throw failure("42P01", "relation \"\(schema.map { $0 + "." } ?? "")\(name)\" does not exist", at: node.position)
        }
        if case .table = relation.source { tables.append(relation.name) }
        bind(node, to: relation)
        return relation
    }

    /// The WITH queries that compute the catalogue relations. They are materialized, so that SQLite can index them for joins.
    func catalogTables() throws -> [String] {
        try catalogUses.map { use in
            let (used, rows) = (use.isUsed.indices.filter { use.isUsed[$0] }, use.rows)
            try TermEmitter.checkWidth(used.count, at: nil)
            let source = emitter.rows([]) { call in
                try call.rows(rows(call.context).map { row in used.map { $0 < row.count ? row[$0] : Value.null } })
            }
            let columns = (["rowid AS n"] + used.enumerated().map { "c\($0) AS c\($1)" }).joined(separator: ", ")
            return "\(use.sqlName) AS MATERIALIZED (SELECT \(columns) FROM \(source))"
        }
    }
}

/// Casts.
extension Translation {
    /// Returns nil if PostgreSQL has no cast in this context. An untyped literal is parsed, and an untyped parameter takes the type.
    func cast(_ term: Term, to target: PostgresType, _ context: PostgresCast.Context) throws -> Term? {
        if [PostgresType.any, .unknown, .anyelement, .anynonarray, .anyarray].contains(target) { return try typed(term) }
        let source = term.isUntyped ? bind(constant: try giveType(target.base, to: term)) : term
        if source.type.oid == target.oid, target.typmod < 0 || target.typmod == source.type.typmod {
            return source.type == target ? source : source.with(type: target)
        }
        switch FunctionLibrary.cast(from: source.type, to: target, context) {
        case nil: return nil
        case .unchanged?: return source.with(type: target)
        case .call(var function)?:
            function.function.name = Term.castName
            return folded(Term(.call(function), [source], type: target, at: source.position))
        }
    }

    /// An implicit cast that type resolution has already found possible.
    func convert(_ term: Term, to target: PostgresType) throws -> Term {
        guard let result = try cast(term, to: target, .implicit) else {
            throw failure("42846", "could not convert type \(term.type) to \(target)", at: term.position)
        }
        return result
    }

    /// An assignment cast of the argument of a clause, such as WHERE or LIMIT.
    func argument(_ term: Term, of construct: String, as target: PostgresType) throws -> Term {
        guard let result = try cast(term, to: target, .assignment) else {
            throw failure("42804", "argument of \(construct) must be type \(target), not type \(term.type)", at: term.position)
        }
        return result
    }

    func assign(_ term: Term, toColumn name: String, of type: PostgresType, what: String = "expression") throws -> Term {
        guard let result = try cast(term, to: type, .assignment) else {
            throw failure(
                "42804", "column \"\(name)\" is of type \(type) but \(what) is of type \(term.type)",
                hint: "You will need to rewrite or cast the expression.", at: term.position)
        }
        return result
    }

    /// Makes an untyped literal or parameter a text.
    func typed(_ term: Term) throws -> Term { term.isUntyped ? try giveType(.text, to: term) : term }

    /// Casts the terms to their common type.
    func unify(_ terms: [Term], construct: String) throws -> [Term] {
        let type = try commonType(terms, construct: construct)
        return try terms.map { try convert($0, to: type) }
    }

    func commonType(_ terms: [Term], construct: String) throws -> PostgresType {
        let culprit = terms.first { term in !term.isUntyped && term.type.category != terms.first { !$0.isUntyped }?.type.category }
        return try positioned(at: culprit?.position) { try FunctionLibrary.commonType(terms.map(\.type), construct: construct) }
    }

    /// Evaluates a call of an immutable function on constants. A call that fails stays in the SQL, which may never reach it.
    func folded(_ term: Term) -> Term {
        guard case .call(let call) = term.kind, call.function.volatility == .immutable else { return term }
        let values = term.arguments.compactMap(\.constant)
        guard values.count == term.arguments.count else { return foldedForEachExecution(call, term) ?? term }
        // A long result, as of `repeat`, would stay in memory with the prepared statement. The meter stops the call before it builds one.
        let given = values.reduce(32) { $0 + $1.contentLength + 16 }
        let longest = given + min(4096 + 7 * given, max(0, Self.maximumFoldedGrowth - constantGrowth))
        do {
            let value = try FunctionMeter.scope(context, limits: .init(bytes: 128 * (given + 4096))) { try call.call(values, context) }
            guard value.contentLength <= longest else { return term }
            try countGrowth(from: given, to: value)
            return Term(value, term.type, at: term.position)
        } catch {
            // The plan may be cached, so it must not keep a timeout or a lack of memory.
            if conditionalDepth == 0, planningError == nil, !FunctionMeter.raised(error) { planningError = error as? PostgresError }
            return term
        }
    }

    /// Parses a literal.
    func constant(_ text: [UInt8], as type: PostgresType) throws -> Value {
        let value = try FunctionMeter.scope(context) { try type.parse(text: text, context) }
        if type.readsCurrentTime(parsing: text) { hasCurrentTime = true }
        try countGrowth(from: text.count + 32, to: value)
        return value
    }

    private func countGrowth(from bytes: Int, to value: Value) throws {
        guard value.contentLength > bytes else { return }
        constantGrowth += value.contentLength - bytes
        guard constantGrowth <= Self.maximumConstantGrowth else {
            throw failure(
                "54000", "the constants of the statement need more than \(Self.maximumConstantGrowth >> 20) MiB", hint: "Split it.")
        }
        try constantMemory.add(value.contentLength - bytes)
    }

    private func giveType(_ type: PostgresType, to term: Term) throws -> Term {
        switch term.kind {
        // Monitoring queries pass a constant log position to functions that return NULL here.
        case .constant where type.name == "pg_lsn": return term.with(type: type)
        case .constant(.text(let bytes)):
            return Term(try positioned(at: term.position) { try constant(bytes, as: type) }, type, at: term.position)
        case .parameter(let number):
            if let known = parameterTypes?[number - 1], known != .unknown, known != type {
                var error = failure("42P08", "inconsistent types deduced for parameter $\(number)", at: term.position)
                error.detail = "\(known) versus \(type)"
                throw error
            }
            parameterTypes?[number - 1] = type
            return term.with(type: type)
        case .constant: return term.with(type: type)
        default:
            // An untyped field of a record holds the text of a literal, which nothing has parsed yet.
            return try cast(term.with(type: .text), to: type, .explicit) ?? term.with(type: type)
        }
    }
}

extension Value {
    var contentLength: Int {
        switch self {
        case .text(let bytes), .blob(let bytes): bytes.count
        default: 0
        }
    }
}
