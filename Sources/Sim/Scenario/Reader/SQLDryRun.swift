import PatinaProtocol
import PatinaStore
import PatinaTOML

/// Runs a scenario's SQL against an empty store before the simulation, so that errors are reported with their line in the file.
final class SQLDryRun {
    /// Longer statements are left to the real run, which has actual parameter values.
    private static let limit = StepLimit(steps: 100_000)

    private let probe: SchemaProbe
    private let store: Store
    private let reader: StoreReader

    init(_ probe: SchemaProbe) throws(StoreError) {
        var options = StoreOptions()
        options.simulated = true
        options.guardsTables = false
        options.wallClock = { 0 }
        options.identity = ActorID(high: 0, low: 1)
        (options.sharedSchema.isEnabled, options.sharedSchema.allowsLocalConstraints) = (probe.isSeed, probe.isSeed)
        self.probe = probe
        store = try Store(.memory(name: StoreLocation.uniqueName("rehearsal")), options: options)
        _ = try probe.isSeed ? store.seedSharedSchema(probe.schema) : store.applySchema(probe.schema)
        reader = try store.makeReader()
    }

    deinit {
        reader.close()
        store.close()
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
        var columns: [String] = []
        if let read = workload.read { columns = try self.columns(of: read.bound { _ in .null }, "read") }
        let readable = columns.map { SQLTemplate.readPrefix + $0 }
        var targets: [WorkloadTable?] = []
        for template in workload.statements {
            for name in template.names where name.hasPrefix(SQLTemplate.readPrefix) && !readable.contains(name) {
                throw Problem(
                    key: "sql", message: "{\(name)}: the columns of read are \(columns.joined(separator: ", ")); use AS to name a column",
                    suggestion: Spelling.nearest(to: name, among: readable))
            }
            let statement = template.bound { _ in .null }
            do throws(StoreError) {
                try transact(statement)
            } catch {
                if !Self.dependsOnValues(error) { throw Problem(key: "sql", message: "\(error), in: \(template.text)") }
            }
            try demandColumns(in: statement.sql, "sql") { sql throws(StoreError) in try transact(Statement(sql, statement.parameters)) }
            let words = SQLAnalysis(template.sql)
            let table = probe.tables.first { $0.lowercased() == words.target }
            if let table, let named = words.insertedColumns { try demandFixedDefaults(of: table, besides: named) }
            targets.append(table.flatMap(probe.shape))
        }
        return targets
    }

    func dryRun(_ rule: SQLCheck) throws(Problem) {
        let columns = try columns(of: rule.question, rule.isClusterWide ? "each" : "query")
        guard rule.isClusterWide else { return }
        func ask(_ query: String) throws(StoreError) {
            var rule = rule
            rule.query = query
            _ = try rule.rows(over: [(0, QueryAnswer(columns: columns))], limit: Self.limit)
        }
        do throws(StoreError) {
            try ask(rule.query)
        } catch {
            let table = "answers (\((["node"] + columns).joined(separator: ", ")))"
            if error != .interrupted {
                throw Problem(key: "query", message: "\(error); when each is set, query can read only one table: \(table)")
            }
        }
        try demandColumns(in: rule.query, "query", ask)
    }

    /// Whether a workload of these statements is valid, and can insert and then update a row without violating a constraint.
    func accepts(_ sql: String) -> Bool {
        guard let templates = try? SQLTemplate.all(in: sql), templates.allSatisfy({ SQLAnalysis($0.sql).nondeterminism == nil }),
            (try? dryRun(SQLWorkload(read: nil, think: .zero ... .zero, statements: templates, isOnce: false))) != nil
        else { return false }
        let trials: [(key: Int64, id: Int64)] = [(1, 1), (1, 2), (19, 1_000)]
        return trials.allSatisfy { key, id in
            templates.allSatisfy { template in (try? transact(template.bound { .integer($0 == "key" ? key : id) })) != nil }
        }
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

    private func transact(_ statement: Statement) throws(StoreError) {
        var only: SharedTransaction? = Self.limit.makeBound().transaction([statement], in: store)
        for result in store.transactTogether(next: { only.take() }) { _ = try result.get() }
    }

    /// Rejects unknown double-quoted names. SQLite would treat them as strings, and the check would pass vacuously.
    private func demandColumns(in sql: String, _ key: String, _ run: (String) throws(StoreError) -> Void) throws(Problem) {
        guard let strict = SQLAnalysis(sql).withBackquotes else { return }
        do throws(StoreError) {
            try run(strict)
        } catch {
            guard case .sqlite(_, let message, _) = error, message.hasPrefix("no such column") else { return }
            throw Problem(key: key, message: "\(message), in \(key); use double quotes for names and single quotes for strings")
        }
    }

    private func columns(of query: Statement, _ key: String) throws(Problem) -> [String] {
        let columns: [String]
        do throws(StoreError) {
            columns = try reader.prepare(query).columns
        } catch {
            throw Problem(key: key, message: error == .notReadOnly ? "\(key) must be a SELECT" : "\(error), in \(key)")
        }
        try demandColumns(in: query.sql, key) { sql throws(StoreError) in _ = try reader.prepare(Statement(sql, query.parameters)) }
        return columns
    }

    /// True if the statement is valid, and failed only because NULL was bound to its parameters.
    private static func dependsOnValues(_ error: StoreError) -> Bool {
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

extension ScenarioReader {
    /// Validates all SQL against the initial schema or that of some fault, and records the tables that it writes.
    func dryRun(_ scenario: inout Scenario, _ probes: inout [SchemaProbe]) throws(ScenarioError) {
        guard scenario.hasCustomSQL else { return }
        var stages: [SQLDryRun] = []
        for schema in [scenario.schema] + scenario.faults.map(\.schemaFiles) where !schema.isEmpty {
            do throws(StoreError) {
                stages.append(try SQLDryRun(try probe(schema + scenario.builtInTables(beside: schema), &probes)))
            } catch {
                throw top.error("schema", "the schema is refused: \(error)")
            }
        }
        func attempt<T>(at path: [PathStep], _ body: (SQLDryRun) throws(SQLDryRun.Problem) -> T) throws(ScenarioError) -> T {
            var (results, problems): ([T], [SQLDryRun.Problem]) = ([], [])
            for stage in stages {
                do throws(SQLDryRun.Problem) { results.append(try body(stage)) } catch { problems.append(error) }
            }
            let decisive = problems.first(where: \.isFinal)
            if decisive == nil, let result = results.first { return result }
            let problem = decisive ?? problems[0]
            throw source.error(at: path + [.key(problem.key)], problem.message, suggestion: problem.suggestion)
        }
        for (index, workload) in scenario.workloads.enumerated() {
            guard let own = workload.own else { continue }
            let targets = try attempt(at: [.key("workload"), .index(index)]) { stage throws(SQLDryRun.Problem) in
                try stage.dryRun(own)
            }
            scenario.workloads[index].own?.targets = targets.map { $0?.name }
            for case let table? in targets where !scenario.sqlTables.contains(table) { scenario.sqlTables.append(table) }
        }
        for (table, rule) in zip(try checkTables().filter(Self.isRule), scenario.rules) {
            try attempt(at: table.path) { stage throws(SQLDryRun.Problem) in try stage.dryRun(rule) }
        }
    }
}
