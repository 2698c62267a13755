import PatinaPostgresTypes
import PatinaSchema

/// The `PlanAssumption`s of one statement.
struct Assumptions {
    /// Each lengthens the statement, and can cost one more translation.
    private static let limit = 32

    /// Those that have turned out to be false. Nil if the statement may make none.
    var refuted: [PlanAssumption]?
    private var made: [(assumption: PlanAssumption, violation: Term)] = []

    /// Returns false if the statement must do without the assumption.
    mutating func make(_ assumption: PlanAssumption, unless violation: Term) -> Bool {
        guard refuted?.contains(assumption) == false else { return false }
        if made.contains(where: { $0.violation.matches(violation) }) { return true }
        guard made.count < Self.limit else { return false }
        made.append((assumption, violation))
        return true
    }

    mutating func makeCanonical(_ source: ColumnSource) -> Bool {
        let (table, column) = (source.table.relation.name, source.column.name)
        guard let search = source.column.spelling?.search(column: quoted(column)) else { return false }
        return make(.canonical(table: table, column: column), unless: Term(sql: "EXISTS (SELECT 1 FROM \(quoted(table)) WHERE \(search))"))
    }

    /// An expression that is 0, or throws the first false assumption. Nil if there are none.
    func test(_ emitter: TermEmitter) -> String? {
        guard !made.isEmpty else { return nil }
        return "CASE " + made.map { "WHEN \(emitter.sql($0.violation)) THEN \(emitter.raising($0.assumption)) " }.joined() + "ELSE 0 END"
    }
}
