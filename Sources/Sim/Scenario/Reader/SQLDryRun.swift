import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaProtocol
import PatinaStore
import PatinaTOML

/// Runs a scenario's SQL against an empty store before the simulation, so that errors are reported with their line in the file.
final class SQLDryRun {
    /// Longer statements are left to the real run, which has actual parameter values.
    private static let limit = StepLimit(steps: 100_000)
    /// So are statements that write more bytes, because a trial keeps them in memory.
    private static let writeLimit: Int64 = 4 << 20

    /// Ends the transaction of a trial, whose rows could make a later migration fail.
    private static let rollback = StoreError.parameter(message: "the trial was rolled back", sql: "")

    let node: ScratchNode
    private let probe: SchemaProbe
    /// Whether the nodes of the run give defaults such as `random()` and `CURRENT_TIMESTAMP` deterministic values.
    private let hasSeededDefaults: Bool

    private var reader: StoreReader { node.reader }
    var dialect: ScenarioDialect { node.session.dialect }

    /// - Parameter builtIn: the files of `probe` that do not stem from `origin`.
    init(_ probe: SchemaProbe, isShared: Bool = false, origin: SchemaOrigin? = nil, builtIn: [SchemaFile] = []) throws {
        (self.probe, hasSeededDefaults) = (probe, origin != nil)
        let files = origin.map { $0.seed + builtIn } ?? probe.schema
        node = try ScratchNode(files, isShared: isShared || probe.isSeed || origin != nil, dialect: origin?.dialect ?? .sqlite)
        for script in origin?.scripts ?? [] { try node.migrate(script) }
    }

    /// - Returns: the tables that the migration writes, or whose columns it changes other than by adding some.
    func migrate(_ script: SchemaFile) throws(ScenarioError) -> [String] {
        let before = (try? node.store.schemaInForce().visibleTables) ?? []
        try node.migrate(script)
        let after = try? node.store.schemaInForce()
        let written = dialect.statements(in: script.text).map { SQLAnalysis($0).target }
        return before.filter { old in
            guard let new = after?.table(named: old.name), new.id == old.id else { return true }
            return !new.columns.starts(with: old.columns) || written.contains(old.name.lowercased())
        }.map(\.name)
    }

    /// An error in the SQL, with the scenario key that contains it.
    struct Problem: Error {
        let key: String
        let message: String
        var suggestion: String?
        /// True if the error stands even when the SQL is valid for another schema of the scenario.
        var isFinal = false
    }

    /// - Returns: the table that each statement writes.
    func dryRun(_ workload: SQLWorkload) throws(Problem) -> [WorkloadTable?] {
        var random = Random(seed: 0)
        // PostgreSQL derives types from values, so it needs an example of each parameter.
        let drawn = workload.draws.map { Statement.NamedValue(name: $0.name, value: $0.value(using: &random)) }
        var results: [Statement.NamedValue]? = []
        func example(_ name: String) -> Value {
            let known = drawn.first { $0.name == name } ?? results?.last { SQLTemplate.readPrefix + $0.name == name }
            return dialect == .sqlite ? .null : known?.value ?? (SQLTemplate.builtIn.contains(name) ? .integer(1) : .null)
        }
        if let read = workload.read { results = try columns(of: read.bound(example), "read", written: read.text) }
        var targets: [WorkloadTable?] = []
        for template in workload.statements {
            let columns = results?.map(\.name) ?? []
            let readable = columns.map { SQLTemplate.readPrefix + $0 }
            for name in template.names where results != nil && name.hasPrefix(SQLTemplate.readPrefix) && !readable.contains(name) {
                let (source, list) = (workload.begin == nil ? "read" : "the earlier results", columns.joined(separator: ", "))
                throw Problem(
                    key: "sql", message: "{\(name)}: the columns of \(source) are \(list.isEmpty ? "none" : list); use AS to name a column",
                    suggestion: Spelling.nearest(to: name, among: readable))
            }
            let statement = template.bound(example)
            do throws(StoreError) {
                let returned = try describe(statement)
                if workload.begin != nil { results? += returned }
            } catch {
                if !dependsOnValues(error) {
                    throw Problem(key: "sql", message: "\(error), in: \(template.text)\(advice(on: error, in: template.text))")
                }
                // Its columns are unknown.
                if workload.begin != nil { results = nil }
            }
            let words = SQLAnalysis(template.sql)
            let table = probe.tables.first { $0.lowercased() == words.target }
            targets.append(table.flatMap(probe.shape))
            guard dialect == .sqlite else { continue }
            if !hasSeededDefaults, let table = table ?? words.target, let named = words.insertedColumns {
                try demandFixedDefaults(of: table, besides: named)
            }
        }
        return targets
    }

    func dryRun(_ rule: SQLCheck) throws(Problem) {
        let columns = try columns(of: rule.question, rule.isClusterWide ? "each" : "query", written: rule.each ?? rule.query).map(\.name)
        guard rule.isClusterWide else { return }
        do throws(StoreError) {
            _ = try rule.rows(over: [(0, QueryAnswer(columns: columns))], limit: Self.limit)
        } catch {
            guard error != .interrupted else { return }
            let table = "answers (\((["node"] + columns).joined(separator: ", ")))"
            let message = "\(error); when each is set, query can read only one table: \(table)"
            throw Problem(key: "query", message: message + advice(on: error, in: rule.query))
        }
    }

    /// Whether a workload of these statements is valid, and can insert and then update a row without violating a constraint.
    ///
    /// - Parameter keepsRows: leaves the rows for the tables that refer to them.
    func accepts(_ sql: String, keepsRows: Bool = false) -> Bool {
        guard let templates = try? SQLTemplate.all(in: sql, dialect: dialect),
            dialect == .postgres || templates.allSatisfy({ SQLAnalysis($0.sql).nondeterminism == nil }),
            (try? dryRun(SQLWorkload(read: nil, think: .zero ... .zero, statements: templates, isOnce: false))) != nil
        else { return false }
        let trials: [(key: Int64, id: Int64)] = [(1, 1), (1, 2), (19, 1_000)]
        let statements = trials.flatMap { key, id in templates.map { $0.bound { .integer($0 == "key" ? key : id) } } }
        return (try? transact(statements, commits: keepsRows)) != nil
    }

    /// The columns that an INSERT must name: they are NOT NULL without a default, or their default is not deterministic.
    func requiredColumns(of table: String) -> [String] {
        let sql = "SELECT name, dflt_value FROM pragma_table_info(?1) WHERE \"notnull\" OR dflt_value IS NOT NULL ORDER BY cid"
        let answer = try? QueryAnswer(to: Statement(sql, .positional([.text(table)])), from: reader)
        return (answer?.rows ?? []).compactMap { row -> String? in
            guard case .text(let name) = row[0] else { return nil }
            if case .text(let fallback) = row[1], SQLAnalysis(String(decoding: fallback, as: UTF8.self)).nondeterminism == nil {
                return nil
            }
            return String(decoding: name, as: UTF8.self)
        }
    }

    /// - Returns: the columns of the last result.
    private func transact(_ statements: [Statement], commits: Bool = false) throws(StoreError) -> [String] {
        var columns: [String] = []
        do throws(StoreError) {
            try node.limitingGrowth(to: Self.writeLimit) { () throws(StoreError) in
                _ = try node.session.transact(within: Self.limit.makeBound()) { run in
                    for statement in statements { columns = try run(statement).columns }
                    if !commits { throw Self.rollback }
                }
            }
        } catch {
            if error != Self.rollback { throw error }
        }
        return columns
    }

    /// The columns of a statement's result, each with an example of its values.
    private func describe(_ statement: Statement, isQuery: Bool = false) throws(StoreError) -> [Statement.NamedValue] {
        guard dialect == .postgres else {
            return try (isQuery ? reader.prepare(statement).columns : transact([statement])).map { .init(name: $0, value: .null) }
        }
        let translated = try node.session.describe(statement)
        if isQuery, translated?.writes != false { throw .notReadOnly }
        return (translated?.columns ?? []).map {
            Statement.NamedValue(name: $0.name, value: [.integer, .float, .numeric].contains($0.type.kind) ? .integer(1) : .null)
        }
    }

    private func advice(on error: StoreError, in sql: String) -> String {
        error.code == .noSuchColumn && sql.contains("\"") ? "; use double quotes for names and single quotes for strings" : ""
    }

    private func columns(of query: Statement, _ key: String, written: String) throws(Problem) -> [Statement.NamedValue] {
        do throws(StoreError) { return try describe(query, isQuery: true) } catch {
            guard error != .notReadOnly else { throw Problem(key: key, message: "\(key) must be a SELECT") }
            throw Problem(key: key, message: "\(error), in \(key)\(advice(on: error, in: written))")
        }
    }

    /// True if the statement is valid, and failed only because of the values of its parameters.
    private func dependsOnValues(_ error: StoreError) -> Bool {
        guard dialect == .sqlite else { return error.code == .datatypeMismatch }
        if error.code == .constraintFailed { return true }
        guard case .sqlite(let code, let message, _) = error else { return error == .interrupted }
        return code & 0xFF != 1 || !message.hasPrefix("no such") && message.lowercased().contains("json")
    }

    private func demandFixedDefaults(of table: String, besides named: [String]) throws(Problem) {
        let query = Statement("SELECT name, dflt_value FROM pragma_table_info(?1) ORDER BY cid", .positional([.text(table)]))
        for row in (try? QueryAnswer(to: query, from: reader))?.rows ?? [] {
            guard case .text(let name) = row[0], case .text(let fallback) = row[1] else { continue }
            let column = String(decoding: name, as: UTF8.self)
            guard !named.contains(column.lowercased()),
                let (what, instead) = SQLAnalysis(String(decoding: fallback, as: UTF8.self)).nondeterminism
            else { continue }
            throw Problem(
                key: "sql",
                message: "\(table).\(column) would take its default, and \(what) is not deterministic; give it a value: \(instead)",
                isFinal: true)
        }
    }
}
