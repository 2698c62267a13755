import PatinaProtocol

/// What the clients of a workload of kind `sql` do: perhaps a query, and after it one transaction.
package struct OwnWorkload: Hashable, Sendable {
    package static let kind = "sql"

    /// Its first row goes into the statements; without one the client writes nothing.
    package let read: SQLTemplate?
    /// From the answer to the transaction.
    let think: ClosedRange<Duration>
    package let statements: [SQLTemplate]
    /// There is one transaction, at the workload's `from`.
    package let isOnce: Bool
    /// For each statement the table that it writes, as the schema spells it.
    package var targets: [String?] = []

    var templates: [SQLTemplate] { (read.map { [$0] } ?? []) + statements }

    /// One for each name, in the order of their definitions.
    var draws: [SQLTemplate.Draw] {
        templates.flatMap(\.draws).reduce(into: []) { if !$0.contains($1) { $0.append($1) } }
    }
}

/// One client of such a workload, with all that was drawn for it. What depends on the cluster is filled in by the engine.
package final class OwnTransaction: Sendable {
    /// Its place among the scenario's workloads.
    package let index: Int
    package let workload: OwnWorkload
    package let think: Duration
    private let drawn: [Statement.NamedValue]

    /// When a statement is sent.
    package struct Moment {
        /// The node's wall clock, in nanoseconds since 1970.
        let wall: Int64
        let now: Instant

        package init(wall: Int64, now: Instant) { (self.wall, self.now) = (wall, now) }
    }

    init(index: Int, workload: OwnWorkload, think: Duration, drawn: [Statement.NamedValue]) {
        (self.index, self.workload, self.think, self.drawn) = (index, workload, think, drawn)
    }

    /// Nil for a client that reads nothing.
    package func query(at moment: Moment) -> Statement? { workload.read?.bound { value(of: $0, moment, nil) } }

    /// - Parameter answer: to its query.
    package func statements(at moment: Moment, after answer: QueryAnswer? = nil) -> [Statement] {
        workload.statements.map { $0.bound { value(of: $0, moment, answer) } }
    }

    private func value(of name: String, _ moment: Moment, _ answer: QueryAnswer?) -> Value {
        if name == "now" { return .integer(moment.wall / 1_000_000) }
        if name == "elapsed" { return .integer(moment.now.nanoseconds / 1_000_000) }
        if let known = drawn.first(where: { $0.name == name }) { return known.value }
        // A node with another schema may lack the column.
        guard let answer, let column = answer.columns.firstIndex(where: { SQLTemplate.readPrefix + $0 == name }) else { return .null }
        return answer.rows.first?[column] ?? .null
    }
}
