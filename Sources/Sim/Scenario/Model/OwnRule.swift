import PatinaProtocol
import PatinaStore

/// A check of a scenario's author: a query for rows that must not exist.
package struct OwnRule: Hashable, Sendable {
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

    /// What its author calls it.
    package let title: String
    package var timing: Timing
    /// The nodes that are asked.
    package var at: Selector
    /// Of a rule about the whole: what each node is asked. `query` then reads the table `answers`.
    package let each: String?
    package var query: String

    /// What the report calls it.
    package var name: String { "\(timing.key) empty (\(title))" }
    /// What a node is asked.
    package var question: Statement { Statement(each ?? query) }
    package var isOfWhole: Bool { each != nil }

    /// Of a rule about the whole: its query's rows over the answers, of which there is one at least.
    package func rows(over answers: [(node: Int, answer: QueryAnswer)], limit: StepLimit) throws(StoreError) -> QueryAnswer {
        let columns = answers[0].answer.columns
        let connection = try Connection.beside(.file(":memory:"))
        defer { connection.close() }
        try connection.execute("CREATE TABLE answers (\((["node"] + columns).map(WorkloadTable.quote).joined(separator: ", ")))")
        let insertion = try connection.prepareUncached("INSERT INTO answers VALUES (?\(String(repeating: ", ?", count: columns.count)))")
        for (node, answer) in answers {
            guard answer.columns == columns else {
                throw .parameter(message: "node:\(node) answers with other columns than node:\(answers[0].node)", sql: query)
            }
            for row in answer.rows {
                for (place, value) in ([.integer(Int64(node))] + row).enumerated() { try insertion.bind(Int32(place + 1), value) }
                try insertion.run()
            }
        }
        // A view takes nothing but a query, and tells the names of its columns.
        try connection.execute("CREATE VIEW offences AS \(query)")
        // Before the names: compiling it brings the functions that this SQLite lacks.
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

/// How many of SQLite's instructions one statement of a scenario's author may take. Without it a query that never ends would be a run that
/// never does.
package struct StepLimit: Hashable, Sendable {
    /// A second or two.
    package static let standard = StepLimit(steps: 50_000_000)

    let steps: Int

    package func makeBound() -> InstructionLimit { InstructionLimit(maximum: steps) }

    /// What an error of a bounded statement says to its author.
    package func reason(_ error: StoreError) -> String {
        guard error == .interrupted else { return "\(error)" }
        return "it takes more than \(steps) steps of SQLite; see that a recursion ends, and give large joins an index"
    }
}

/// The rows of a query.
package struct QueryAnswer: Hashable, Sendable {
    /// Rows that are taken of one answer.
    package static let rowsMaximum = 10_000

    package var columns: [String]
    package private(set) var rows: [[Value]] = []
    /// There were more.
    package private(set) var isCut = false

    package init(columns: [String]) { self.columns = columns }

    /// - Parameter isFirstEnough: no more than one row is taken.
    package init(to query: Statement, from reader: StoreReader, isFirstEnough: Bool = false) throws(StoreError) {
        let cursor = try reader.prepare(query)
        defer { cursor.finish() }
        columns = cursor.columns
        while !isCut, !isFirstEnough || rows.isEmpty, let row = try cursor.next() { append(row) }
    }

    package mutating func append(_ row: [Value]) {
        if rows.count < Self.rowsMaximum { rows.append(row) } else { isCut = true }
    }
}

extension Scenario {
    /// It has workloads or checks in SQL.
    package var hasOwnSQL: Bool { !rules.isEmpty || workloads.contains { $0.own != nil } }

    /// All tables that are written: `tables`, and behind them those that only SQL of one's own writes.
    package var writtenTables: [WorkloadTable] { tables + ownTables.filter { !tables.contains($0) } }
}
