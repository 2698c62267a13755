import PatinaPostgresTypes

/// A query as SQLite will run it. Its outputs are still terms, so that an enclosing statement can cast them.
struct SelectPlan {
    struct Output {
        var name: String
        var term: Term
        var origin: ColumnOrigin?
    }

    /// The depth of the query, counted from the statement.
    var depth: Int
    /// The definitions of the WITH clause.
    var commonTables: [String] = []
    var from: String?
    var filter: Term?
    var groups: [Term] = []
    var having: Term?
    var outputs: [Output] = []
    var isDistinct = false
    var order: [SortTerm] = []
    /// The LIMIT and OFFSET clause.
    var limit: String?
    /// A compound SELECT that gives the same rows. It is valid only as long as no output or clause changes.
    var compound: String?
    var hasAtMostOneRow = false
    /// The plan is a set operation, and one of its sides calls a volatile function.
    var hasVolatileArm = false

    /// The terms that are evaluated after grouping.
    var projected: [Term] { outputs.map(\.term) + order.map(\.term) }
    var traits: Term.Traits { projected.reduce(into: []) { $0.formUnion($1.traits) } }

    /// Makes SQLite evaluate an expression whose value is 0 before it reads any row, by adding it to the limit.
    mutating func evaluateFirst(_ zero: String) {
        let keyword = " LIMIT "
        let clause = "\(keyword)\(zero) + \(limit?.dropFirst(keyword.count) ?? "-1")"
        (limit, compound) = (clause, compound.map { $0 + clause })
    }

    mutating func rewriteProjection(_ rewrite: (Term) throws -> Term) rethrows {
        for index in outputs.indices { outputs[index].term = try rewrite(outputs[index].term) }
        for index in order.indices { order[index].term = try rewrite(order[index].term) }
    }
}

/// The table column from which a result column comes.
struct ColumnOrigin {
    var tableOID: UInt32
    var number: Int
}

/// One key of ORDER BY.
struct SortTerm {
    var term: Term
    var isDescending = false
    var nullsFirst = false

    /// NULLS FIRST or LAST is left out where it is SQLite's default or cannot matter, because it can keep SQLite from using an index.
    var direction: String {
        let nulls = nullsFirst != isDescending || term.column?.isNotNull == true ? "" : nullsFirst ? " NULLS FIRST" : " NULLS LAST"
        return (isDescending ? " DESC" : "") + nulls
    }

    /// The PARTITION BY and ORDER BY clauses of a window.
    static func window(partition: [Term], order: [SortTerm]) throws -> TermTemplate {
        var sql: TermTemplate = partition.isEmpty ? "" : "PARTITION BY \(try partition.map { try $0.key() })"
        for (index, sort) in order.enumerated() {
            sql.append("\(index == 0 ? " ORDER BY " : ", ")\(try sort.term.key("an ordering"))\(sort.direction)")
        }
        return sql
    }
}
