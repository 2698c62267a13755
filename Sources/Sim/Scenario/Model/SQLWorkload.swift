import PatinaProtocol

/// A workload of kind `sql`: each client runs an optional query and then one transaction, both written by the user.
package struct SQLWorkload: Hashable, Sendable {
    package static let kind = "sql"

    /// The query. Its first row supplies parameters to the statements, and if it returns none the client writes nothing.
    package let read: SQLTemplate?
    /// The delay between the query and the transaction, and between the statements of an interactive one.
    let think: ClosedRange<Duration>
    package let statements: [SQLTemplate]
    /// True if there is only one transaction, at the workload's `from`.
    package let isOnce: Bool
    /// The table that each statement writes, as spelled in the schema.
    package var targets: [String?] = []
    /// False if it can run only after a schema change.
    package var fitsInitialSchema = true
    /// The BEGIN statement of an interactive transaction. `statements` has neither that nor the COMMIT.
    package var begin: String?
    /// How many of its first statements do not need the writer.
    var unlockedReads = 0

    package var writes: Bool { statements.contains { SQLAnalysis($0.sql).target != nil } }

    /// The statements as a scenario has them.
    package var texts: [String] { begin.map { [$0] + statements.map(\.text) + ["COMMIT"] } ?? statements.map(\.text) }

    var templates: [SQLTemplate] { (read.map { [$0] } ?? []) + statements }

    /// The random parameters, in order of definition and without duplicates.
    var draws: [SQLTemplate.Draw] {
        templates.flatMap(\.draws).reduce(into: []) { if !$0.contains($1) { $0.append($1) } }
    }
}

/// One transaction of a `sql` workload, with its random parameters chosen. The engine supplies those that depend on the cluster.
package final class SQLWorkloadTransaction: Sendable {
    /// The index of its workload in the scenario.
    package let index: Int
    package let workload: SQLWorkload
    package let think: Duration
    private let drawn: [Statement.NamedValue]

    /// The time at which a statement is sent.
    package struct Moment {
        /// The node's wall clock, in nanoseconds since 1970.
        package let wall: Int64
        let now: Instant

        package init(wall: Int64, now: Instant) { (self.wall, self.now) = (wall, now) }

        package func earlier(by time: Duration) -> Moment { Moment(wall: wall - time.nanoseconds, now: now - time) }
    }

    init(index: Int, workload: SQLWorkload, think: Duration, drawn: [Statement.NamedValue]) {
        (self.index, self.workload, self.think, self.drawn) = (index, workload, think, drawn)
    }

    /// Nil if the workload has no query.
    package func query(at moment: Moment) -> Statement? { workload.read?.bound { value(of: $0, moment, nil) } }

    /// - Parameter answer: the result of the query.
    package func statements(at moment: Moment, after answer: QueryAnswer? = nil) -> [Statement] {
        workload.statements.map { $0.bound { value(of: $0, moment, answer) } }
    }

    func value(of name: String, _ moment: Moment, _ answer: QueryAnswer?) -> Value {
        if name == "now" { return .integer(moment.wall / 1_000_000) }
        if name == "elapsed" { return .integer(moment.now.nanoseconds / 1_000_000) }
        if let known = drawn.first(where: { $0.name == name }) { return known.value }
        // No such statement is sent: see `SQLDialogue.demandColumns`.
        guard let answer, let column = answer.columns.firstIndex(where: { SQLTemplate.readPrefix + $0 == name }) else { return .null }
        return answer.rows.first?[column] ?? .null
    }
}
