import PatinaPostgresTypes
import PatinaProtocol
import PatinaStore

/// A user-defined check: an SQL query that must return no rows.
package struct SQLCheck: Hashable, Sendable {
    package enum Timing: Hashable, Sendable {
        case always(after: TimeAnchor)
        case eventually(after: TimeAnchor, within: Duration)
        /// At the end, when all live nodes have the same versions.
        case atRest

        var key: String {
            switch self {
            case .always: "always"
            case .eventually: "eventually"
            case .atRest: "at-rest"
            }
        }

        package var after: TimeAnchor? {
            switch self {
            case .always(let after), .eventually(let after, _): after
            case .atRest: nil
            }
        }
    }

    /// The name given in the scenario.
    package let title: String
    package var timing: Timing
    /// The nodes to query.
    package var at: Selector
    /// For a cluster-wide check, the query that runs on each node. `query` then reads the combined results from the table `answers`.
    package let each: String?
    package let query: String
    /// The query that runs on each node.
    package let question: Statement

    init(title: String, timing: Timing, at: Selector, each: String?, query: String, dialect: ScenarioDialect) {
        (self.title, self.timing, self.at, self.each, self.query) = (title, timing, at, each, query)
        question = Statement(dialect == .sqlite ? SQLAnalysis(each ?? query).withBackquotes : each ?? query)
    }

    /// The name in the report.
    package var name: String { "\(timing.key) empty (\(title))" }
    package var isClusterWide: Bool { each != nil }

    /// Runs the query of a cluster-wide check over the nodes' results, which must not be empty.
    package func rows(over answers: [(node: Int, answer: QueryAnswer)], limit: StepLimit) throws(StoreError) -> QueryAnswer {
        let columns = answers[0].answer.columns
        let connection = try Connection.beside(.file(":memory:"))
        defer { connection.close() }
        try connection.execute("CREATE TABLE answers (\((["node"] + columns).map(WorkloadTable.quote).joined(separator: ", ")))")
        let insertion = try connection.prepareUncached("INSERT INTO answers VALUES (?\(String(repeating: ", ?", count: columns.count)))")
        for (node, answer) in answers {
            guard answer.columns == columns else {
                throw .parameter(message: "node:\(node) returned different columns than node:\(answers[0].node)", sql: query)
            }
            for row in answer.rows {
                try insertion.bind(1, .integer(Int64(node)))
                for (place, value) in row.enumerated() { try insertion.bind(Int32(place + 2), answer.comparable(value, inColumn: place)) }
                try insertion.run()
            }
        }
        // A view accepts only a query, and exposes its column names.
        let booleans = zip(columns, answers[0].answer.postgresTypes).filter { $0.1 == PostgresType.bool.oid }.map(\.0)
        let numeric = SQLAnalysis(query).withNumbers(forBooleans: booleans, among: ["node"] + columns)
        try connection.execute("CREATE VIEW offences AS \(SQLAnalysis(numeric).withBackquotes)")
        // Prepare this before reading the names, because compiling it registers the functions that this SQLite lacks.
        let rows = try connection.prepareUncached("SELECT * FROM offences")
        let names = try connection.prepareUncached("SELECT name FROM pragma_table_info('offences') ORDER BY cid")
        var result = QueryAnswer(columns: [])
        while try names.step() { result.columns.append(names.text(0)) }
        try limit.makeBound().run(on: connection) { () throws(StoreError) in
            while !result.isCut, try rows.step() { result.append((0..<rows.columnCount).map(rows.value)) }
        }
        return result
    }
}

/// Limits the number of SQLite VM instructions in a user's statement, so that an endless query cannot hang a run.
package struct StepLimit: Hashable, Sendable {
    /// About one or two seconds.
    package static let standard = StepLimit(steps: 50_000_000)

    let steps: Int

    package func makeBound() -> InstructionLimit { InstructionLimit(maximum: steps) }

    /// Formats the error of a limited statement for the user.
    package func reason(_ error: StoreError) -> String {
        guard error == .interrupted else { return "\(error)" }
        return "it takes more than \(steps) steps of SQLite; check that recursive queries terminate and that large joins have an index"
    }
}

/// The result of a user's query, truncated to `rowsMaximum` rows.
package struct QueryAnswer: Hashable, Sendable {
    package static let rowsMaximum = 10_000

    package var columns: [String]
    /// The OID of each column's type. Empty in SQLite's dialect.
    package var postgresTypes: [UInt32] = []
    package private(set) var rows: [[Value]] = []
    /// True if the result was truncated.
    package private(set) var isCut = false

    package init(columns: [String]) { self.columns = columns }

    /// - Parameter isFirstEnough: read at most one row.
    package init(to query: Statement, from reader: StoreReader, isFirstEnough: Bool = false) throws(StoreError) {
        let cursor = try reader.prepare(query)
        defer { cursor.finish() }
        columns = cursor.columns
        while !isCut, !isFirstEnough || rows.isEmpty, let row = try cursor.next() { append(row) }
    }

    init(_ returned: ReturnedRows?) {
        columns = returned?.columns ?? []
        for row in returned?.rows ?? [] { append(row) }
    }

    /// - Parameter convert: takes the position of a column and a value in it.
    func converted(columns: [String], _ convert: (Int, Value) throws -> Value) rethrows -> QueryAnswer {
        var result = self
        (result.columns, result.rows) = (columns, try rows.map { row in try zip(columns.indices, row).map(convert) })
        return result
    }

    /// PostgreSQL's booleans and long numbers are kept as text, so that a workload can write them back. SQLite needs them as numbers.
    fileprivate func comparable(_ value: Value, inColumn place: Int) -> Value {
        guard case .text(let bytes) = value, place < postgresTypes.count else { return value }
        let text = String(decoding: bytes, as: UTF8.self)
        switch postgresTypes[place] {
        case PostgresType.bool.oid: return .integer(text == "t" ? 1 : 0)
        // SQLite's date functions return NULL for an offset without minutes. Sessions use UTC.
        case PostgresType.timestamptz.oid: return text.hasSuffix("+00") ? .text(bytes + ":00".utf8) : value
        case PostgresType.numeric.oid, PostgresType.float4.oid, PostgresType.float8.oid, PostgresType.oid.oid:
            // As text, NaN sorts above all numbers, as it does in PostgreSQL.
            return Int64(text).map(Value.integer) ?? Double(text).flatMap { $0.isNaN ? nil : .real($0) } ?? value
        default: return value
        }
    }

    package mutating func append(_ row: [Value]) {
        if rows.count < Self.rowsMaximum { rows.append(row) } else { isCut = true }
    }
}

extension Scenario {
    /// True if the scenario has SQL workloads or SQL checks.
    package var hasCustomSQL: Bool { !rules.isEmpty || workloads.contains { $0.own != nil } }

    /// All tables that are written: `tables`, followed by those that only `sql` workloads write, without `migratedTables`.
    package var writtenTables: [WorkloadTable] {
        (tables + sqlTables.filter { !tables.contains($0) }).filter { !migratedTables.contains($0.name) }
    }
}
