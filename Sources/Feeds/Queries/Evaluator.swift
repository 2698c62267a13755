import PatinaCore
import PatinaStore

/// Runs the statements of plans, on a connection that has the changed rows and the touched keys beside the database.
///
/// SQLite evaluates everything: there is no second opinion on what a query means.
final class Evaluator {
    let connection: EvaluationConnection
    private(set) var schema = FollowedSchema(tables: [], views: [:], aggregates: [])
    /// Tables that have their companions.
    private var prepared: Set<String> = []
    /// Tables whose touched keys may still be there, because a statement of ours failed.
    private var needsEmptying: Set<String> = []
    /// Statements that plans keep compiled, and the bytes of their texts.
    private var compiled = 0
    private var compiledBytes = 0
    /// Set by tests alone.
    var mutant: EvaluationMutant?
    /// Steps of SQLite's machine in the last run.
    private(set) var work = 0

    /// Compiled statements that are kept, each of some kilobytes, and bytes of their texts. Beyond either all are let go.
    static let statementLimit = 4_096
    static let textLimit = 8 << 20

    init(_ connection: EvaluationConnection) throws(StoreError) {
        self.connection = connection
        try reloadSchema()
    }

    func reloadSchema() throws(StoreError) {
        for table in prepared.sorted() {
            // Either may be gone already, when this failed before.
            try connection.connection.execute("DROP TABLE IF EXISTS \(QueryPlan.changedTable(table))")
            try connection.connection.execute("DROP TABLE IF EXISTS \(QueryPlan.touchedTable(table))")
        }
        prepared = []
        needsEmptying = []
        schema = FollowedSchema(tables: try connection.tables(), views: try connection.views(), aggregates: try connection.aggregates())
    }

    /// Makes a plan for a query, and falls back on plain runs where SQLite does not take what the plan needs.
    func plan(_ query: EvaluationConnection.Query) throws(StoreError) -> QueryPlan {
        let plan = QueryPlan(query, schema, mutant: mutant)
        for table in plan.tables { try prepare(table) }
        guard plan.partitionTable != nil else { return plan }
        if let probe = plan.aggregateProbe, (try? connection.connection.prepareUncached(probe)) != nil {
            plan.runWhole()
            return plan
        }
        do throws(StoreError) {
            let columns = try statement(plan, \.whole) { plan.wholeSQL }.columnCount
            _ = try statement(plan, \.partial) { plan.partialSQL }
            if Int(columns) != plan.columns.count + plan.keyColumns { plan.runWhole() }
        } catch {
            plan.runWhole()
        }
        return plan
    }

    /// Makes the tables in which SQL finds a table's changed rows and touched keys.
    private func prepare(_ name: String) throws(StoreError) {
        guard !prepared.contains(name), let table = schema.table(named: name) else { return }
        let connection = connection.connection
        let columns = table.columns.map(\.definition).joined(separator: ", ")
        let key = table.key.map { table.columns[$0].definition }.joined(separator: ", ")
        for (companion, definitions) in [(QueryPlan.changedTable(name), columns), (QueryPlan.touchedTable(name), key)] {
            // What a type does to values, ANY above all, depends on this word.
            try connection.execute("DROP TABLE IF EXISTS \(companion)")
            try connection.execute("CREATE TABLE \(companion) (\(definitions))\(table.isStrict ? " STRICT" : "")")
            // SQLite takes a table for a large one of which it knows nothing, and reads the other side of a join whole.
            for _ in 0..<4 { try connection.execute("INSERT INTO \(companion) DEFAULT VALUES") }
            try connection.execute("ANALYZE \(companion)")
            try connection.execute("DELETE FROM \(companion)")
        }
        prepared.insert(name)
    }

    private func statement(
        _ plan: QueryPlan, _ path: WritableKeyPath<PlanStatements, PreparedStatement?>, _ sql: () -> String
    ) throws(StoreError) -> PreparedStatement {
        if let known = plan.statements[keyPath: path] { return known }
        let text = sql()
        let statement = try connection.compile(text)
        plan.statements[keyPath: path] = statement
        compiled += 1
        compiledBytes += text.utf8.count
        return statement
    }

    /// True when so many statements are compiled that their plans should let them go.
    var isCrowded: Bool { compiled > Self.statementLimit || compiledBytes > Self.textLimit }
    func forgetStatements(of plans: [QueryPlan]) {
        for plan in plans { plan.statements = PlanStatements() }
        (compiled, compiledBytes) = (0, 0)
    }

    // MARK: Runs

    /// What one run may take on the thread that all queries share.
    struct Bound {
        /// Steps of SQLite's machine.
        var steps: Int
        /// Asked again and again; true ends the run.
        var isOver: (() -> Bool)?
        /// Bytes of rows.
        var bytes: Int
    }

    /// The whole result. Throws `StoreError.interrupted` beyond the bound.
    func run(_ plan: QueryPlan, _ parameters: [Value], _ bound: Bound) throws(StoreError) -> [FoundRow] {
        try run(try statement(plan, \.whole) { plan.wholeSQL }, plan, parameters, bound)
    }

    /// The result's rows in some partitions.
    func run(_ plan: QueryPlan, _ parameters: [Value], partitions: [[UInt8]], _ bound: Bound) throws(StoreError) -> [FoundRow] {
        guard let table = plan.partitionTable else { preconditionFailure("a result that is not cut has no partitions") }
        let touched = QueryPlan.touchedTable(table.name)
        let places = table.key.indices.map { "?\($0 + 1)" }.joined(separator: ", ")
        let insert = try connection.connection.statement("INSERT INTO \(touched) VALUES (\(places))")
        let empty = try connection.connection.statement("DELETE FROM \(touched)")
        // Keys that stay behind would give rows that nobody takes for old ones.
        if needsEmptying.contains(table.name) { try empty.run() }
        needsEmptying.insert(table.name)
        let result: Result<[FoundRow], StoreError>
        do throws(StoreError) {
            for partition in partitions {
                var reader = ByteReader(partition)
                for offset in table.key.indices {
                    guard let value = try? ValueCodec.read(from: &reader) else {
                        preconditionFailure("a partition is named by its whole key")
                    }
                    try insert.bind(Int32(offset + 1), value)
                }
                try insert.run()
            }
            result = .success(try run(try statement(plan, \.partial) { plan.partialSQL }, plan, parameters, bound))
        } catch {
            result = .failure(error)
        }
        try empty.run()
        needsEmptying.remove(table.name)
        return try result.get()
    }

    private func run(
        _ statement: PreparedStatement, _ plan: QueryPlan, _ parameters: [Value], _ bound: Bound
    ) throws(StoreError) -> [FoundRow] {
        try bind(parameters, to: statement)
        _ = statement.takeWork()
        defer {
            work = statement.takeWork()
            statement.clear()
        }
        return try connection.limitWork(to: bound.steps, until: bound.isOver, for: plan.text) { () throws(StoreError) in
            try plan.layout.rows(of: statement, connection) { $0 <= bound.bytes }
        }
    }

    /// The partitions that the changed rows of one table may touch; nil: all.
    func touched(by step: Int, _ plan: QueryPlan, _ parameters: [Value], _ bound: Bound) throws(StoreError) -> [[UInt8]]? {
        guard let sql = plan.steps[step].sql, let keys = schema.table(named: plan.steps[0].table)?.key.count else { return nil }
        let statement: PreparedStatement
        if let known = plan.statements.steps[step] {
            statement = known
        } else {
            guard let made = try? connection.compile(sql) else { return nil }
            plan.statements.steps[step] = made
            compiled += 1
            compiledBytes += sql.utf8.count
            statement = made
        }
        try bind(parameters, to: statement)
        defer { statement.clear() }
        return try connection.limitWork(to: bound.steps, until: bound.isOver, for: plan.text) { () throws(StoreError) in
            var found: [[UInt8]] = []
            while try statement.step() {
                var partition: [UInt8] = []
                for column in 0..<keys { statement.appendValue(Int32(column), to: &partition) }
                if found.last != partition { found.append(partition) }
            }
            return found
        }
    }

    private func bind(_ parameters: [Value], to statement: PreparedStatement) throws(StoreError) {
        // A part of a query need not have all of them.
        for offset in 0..<min(parameters.count, statement.parameterCount) { try statement.bind(Int32(offset + 1), parameters[offset]) }
    }
}
