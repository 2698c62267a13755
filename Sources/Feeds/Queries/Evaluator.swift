import PatinaCore
import PatinaStore

/// Evaluates subscribed queries by running the SQL of their `QueryPlan`s, on a connection with temporary tables for changed rows and
/// affected keys.
///
/// SQLite evaluates everything, so Patina never has its own interpretation of a query.
final class Evaluator {
    let connection: EvaluationConnection
    private(set) var schema = SubscriptionSchema(tables: [], views: [:], aggregates: [])
    /// The tables whose temporary tables exist.
    private var prepared: BytewiseSet = []
    /// The tables whose affected keys may be left over from a failed statement.
    private var needsEmptying: BytewiseSet = []
    /// The number of prepared statements that plans hold, and the size of their SQL.
    private var compiled = 0
    private var compiledBytes = 0
    /// Set only by tests.
    var mutant: EvaluationMutant?
    /// The number of SQLite VM steps in the last run.
    private(set) var work = 0

    /// Limits on cached prepared statements (a few kilobytes each) and on their SQL. Exceeding either clears the cache.
    static let statementLimit = 4_096
    static let textLimit = 8 << 20

    init(_ connection: EvaluationConnection) throws(StoreError) {
        self.connection = connection
        try reloadSchema()
    }

    func reloadSchema() throws(StoreError) {
        for table in prepared.sorted() {
            // Either table may be gone already if an earlier attempt failed.
            try connection.connection.execute("DROP TABLE IF EXISTS \(QueryPlan.changedTable(table))")
            try connection.connection.execute("DROP TABLE IF EXISTS \(QueryPlan.touchedTable(table))")
        }
        prepared = []
        needsEmptying = []
        schema = SubscriptionSchema(tables: try connection.tables(), views: try connection.views(), aggregates: try connection.aggregates())
    }

    func reloadViews() throws(StoreError) {
        schema = SubscriptionSchema(tables: schema.tables, views: try connection.views(), aggregates: schema.aggregates)
    }

    /// Plans a query. Falls back to full runs if SQLite rejects the rewritten statements.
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

    /// Creates the temporary tables for a table's changed rows and affected keys.
    private func prepare(_ name: String) throws(StoreError) {
        // A query on a table with a hidden key always runs whole.
        guard !prepared.contains(name), let table = schema.table(named: name), !table.key.isEmpty else { return }
        let connection = connection.connection
        let columns = table.columns.map(\.definition).joined(separator: ", ")
        let key = table.key.map { table.columns[$0].definition }.joined(separator: ", ")
        for (companion, definitions) in [(QueryPlan.changedTable(name), columns), (QueryPlan.touchedTable(name), key)] {
            // STRICT changes how column types treat values, especially ANY.
            try connection.execute("DROP TABLE IF EXISTS \(companion)")
            try connection.execute("CREATE TABLE \(companion) (\(definitions))\(table.isStrict ? " STRICT" : "")")
            // Without statistics, SQLite assumes a large table and scans the other side of a join.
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

    /// True if the statement cache should be cleared.
    var isCrowded: Bool { compiled > Self.statementLimit || compiledBytes > Self.textLimit }
    func forgetStatements(of plans: [QueryPlan]) {
        for plan in plans { plan.statements = PlanStatements() }
        (compiled, compiledBytes) = (0, 0)
    }

    // MARK: Runs

    /// The limits for one run on the shared subscription thread.
    struct Bound {
        /// SQLite VM steps.
        var steps: Int
        /// Polled during the run. Returning true interrupts it.
        var isOver: (() -> Bool)?
        /// The maximum size of the rows.
        var bytes: Int
    }

    /// Computes the full result. Throws `StoreError.interrupted` if it exceeds the bound.
    func run(_ plan: QueryPlan, _ parameters: [Value], _ bound: Bound) throws(StoreError) -> [FoundRow] {
        try run(try statement(plan, \.whole) { plan.wholeSQL }, plan, parameters, bound)
    }

    /// Computes the result's rows in the given partitions.
    func run(_ plan: QueryPlan, _ parameters: [Value], partitions: [[UInt8]], _ bound: Bound) throws(StoreError) -> [FoundRow] {
        guard let table = plan.partitionTable else { preconditionFailure("an unpartitioned result has no partitions") }
        let touched = QueryPlan.touchedTable(table.name)
        let places = table.key.indices.map { "?\($0 + 1)" }.joined(separator: ", ")
        let insert = try connection.connection.statement("INSERT INTO \(touched) VALUES (\(places))")
        let empty = try connection.connection.statement("DELETE FROM \(touched)")
        // Leftover keys would return rows that look like new ones.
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

    /// The partitions that one table's changed rows may affect. Nil means all.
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
        // A rewritten part of a query may use only some of the parameters.
        for offset in 0..<min(parameters.count, statement.parameterCount) { try statement.bind(Int32(offset + 1), parameters[offset]) }
    }
}
