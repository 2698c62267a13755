import PatinaCore
import PatinaStore

/// How the result of a query is kept up to date: which changes touch it, and what is run then. Shared by all subscriptions whose queries
/// differ in parameters alone.
///
/// A result is cut into partitions by the primary key of the first table, where each of its rows is made of one row of each table. A change
/// then costs as much as the partitions that it touches. Any other result is one partition. `docs/internals/subscriptions.md` has the
/// reasons.
final class QueryPlan {
    /// Finds the partitions that changed rows of one table, where it stands in FROM, may touch.
    struct Step {
        var table: String
        /// Gives the partitions' keys; nil: all are touched.
        var sql: String?
        /// The columns whose change matters, by their places; nil: all.
        var columns: [Int]?
        /// Rows that do not fulfil it do not matter.
        var route: RoutingCondition?
    }

    /// With its parameters numbered.
    let text: String
    /// The names of the result's columns.
    let columns: [String]
    /// Every table that the result may depend on.
    let tables: [String]
    /// Those of which any change may touch any partition.
    let opaqueTables: [String]
    private(set) var steps: [Step] = []
    /// The table whose key cuts the result; nil: it is one partition.
    private(set) var partitionTable: QueryTable?
    /// Runs everything. Its columns are the result's, then the first table's key, then those of the others.
    private(set) var wholeSQL: String
    /// As above, for the partitions whose keys were put aside.
    private(set) var partialSQL = ""
    /// Columns of the keys of all tables.
    private(set) var keyColumns = 0
    /// SQLite takes this statement only if the query makes one row of many; nil when it is plain that it does not.
    private(set) var aggregateProbe: String?

    /// Of what either gives.
    var layout: RowLayout {
        let partition = partitionTable?.key.count ?? 0
        return RowLayout(visible: columns.count, partition: partition, others: keyColumns - partition)
    }

    /// Greater for one that came later into the `PlanIndex`.
    var number = 0
    var statements = PlanStatements()
    /// Those that share the plan, in the order in which they came.
    var subscriptions: [Subscription] = []
    /// For steps with a route by a parameter.
    var routed: [Int: RoutedSubscriptions] = [:]

    /// - Parameter mutant: see `EvaluationMutant.keepsWholeFilter`.
    init(_ query: EvaluationConnection.Query, _ schema: FollowedSchema, mutant: EvaluationMutant? = nil) {
        text = query.text
        columns = query.columns
        wholeSQL = query.text
        let text = QueryText(query.text)
        tables = text.mentioned(of: schema.tables, views: schema.views)
        guard let shape = SelectShape(text, tables: schema.tables, aggregates: schema.aggregates) else {
            opaqueTables = tables
            return
        }
        let inner = text.mentioned(of: schema.tables, views: schema.views) { text.isInSubquery[$0] }
        let sources = Set(shape.sources.map(\.table.name))
        opaqueTables = tables.filter { inner.contains($0) || !sources.contains($0) }
        steps = shape.sources.indices.map { Self.step($0, shape, text, keepsFilter: mutant == .keepsWholeFilter) }
        if shape.isRowByRow { cut(shape, text) }
    }

    /// For a query that SQLite does not take in the form that its keys need, or that makes one row of many after all.
    func runWhole() {
        // Then any column may decide which row is shown.
        for index in steps.indices { steps[index].columns = nil }
        wholeSQL = text
        partialSQL = ""
        partitionTable = nil
        keyColumns = 0
        statements = PlanStatements()
    }

    static func changedTable(_ table: String) -> String { "temp." + quoted("changed " + table) }
    static func touchedTable(_ table: String) -> String { "temp." + quoted("touched " + table) }

    // MARK: Partitions

    private func cut(_ shape: SelectShape, _ text: QueryText) {
        let keys = shape.sources.flatMap { source in
            source.table.key.map { "\(quoted(source.alias)).\(quoted(source.table.columns[$0].name))" }
        }
        let first = shape.sources[0]
        let select = "SELECT \(text.text(shape.columns)), \(keys.joined(separator: ", ")) FROM \(text.text(shape.from))"
        let filter = shape.filter.map { "(\(text.text($0)))" }
        let rest = text.text(shape.rest)
        wholeSQL = select + (filter.map { " WHERE " + $0 } ?? "") + (rest.isEmpty ? "" : " " + rest)
        let names = first.table.key.map { quoted(first.table.columns[$0].name) }
        let own = names.map { "\(quoted(first.alias)).\($0)" }.joined(separator: ", ")
        let touched = "(\(own)) IN (SELECT \(names.joined(separator: ", ")) FROM \(Self.touchedTable(first.table.name)))"
        partialSQL = select + " WHERE " + (filter.map { $0 + " AND " } ?? "") + touched
        partitionTable = first.table
        keyColumns = keys.count
        if shape.hasInnerAggregate {
            let condition = filter.map { " WHERE " + $0 } ?? ""
            aggregateProbe = "SELECT \(text.text(shape.columns)) FROM \(text.text(shape.from))\(condition) HAVING 1"
        }
    }

    /// The tables up to a source are joined with the changed rows in its place. What stands further right does not matter: a row that
    /// changes there has a step of its own.
    private static func step(_ index: Int, _ shape: SelectShape, _ text: QueryText, keepsFilter: Bool) -> Step {
        let source = shape.sources[index]
        var step = Step(table: source.table.name, columns: columns(of: source.table, shape, text))
        let own: UInt64 = 1 << UInt64(index)
        var included = own
        for other in 0..<index where !shape.sources[other].isOptional { included |= 1 << UInt64(other) }
        // Optional tables only where a condition needs them: they take no row away.
        var isGrowing = true
        while isGrowing {
            let before = included
            for other in 0...index where included & 1 << UInt64(other) != 0 {
                included |= shape.sources[other].condition?.sources ?? 0
            }
            isGrowing = included != before
        }
        // A row that an optional table lacks shows NULL there, which may fulfil what the row itself does not.
        let terms = shape.terms.filter { $0.sources & ~included == 0 && (keepsFilter || !(source.isOptional && $0.sources & own != 0)) }
        var conditions = terms.map { "(\(text.text($0.tokens)))" }
        var links = terms.map(\.sources)
        var from: [String] = []
        for other in 0...index where included & 1 << UInt64(other) != 0 {
            let (joined, alias) = (shape.sources[other], quoted(shape.sources[other].alias))
            let condition = joined.condition.map { text.text($0.tokens) }
            if let sources = joined.condition?.sources { links.append(sources | 1 << UInt64(other)) }
            if other == index {
                from.append((from.isEmpty ? "" : ", ") + "\(changedTable(joined.table.name)) AS \(alias)")
                if let condition { conditions.append("(\(condition))") }
            } else if joined.isOptional, let condition {
                from.append(" LEFT JOIN \(quoted(joined.table.name)) AS \(alias) ON \(condition)")
            } else {
                from.append((from.isEmpty ? "" : ", ") + "\(quoted(joined.table.name)) AS \(alias)")
            }
        }
        if !source.isOptional {
            step.route = terms.lazy.filter { $0.sources == own }.compactMap { RoutingCondition($0, source, text) }.first
        }
        // Without a condition between them, each row of the one goes with each of the other.
        var reached = own
        for _ in links { for link in links where link & reached != 0 { reached |= link } }
        guard reached & 1 != 0 else { return step }
        let first = shape.sources[0]
        let key = first.table.key.map { "\(quoted(first.alias)).\(quoted(first.table.columns[$0].name))" }.joined(separator: ", ")
        step.sql = "SELECT \(key) FROM \(from.joined())" + (conditions.isEmpty ? "" : " WHERE " + conditions.joined(separator: " AND "))
        return step
    }

    /// The columns that the query names, wherever; nil for all.
    private static func columns(of table: QueryTable, _ shape: SelectShape, _ text: QueryText) -> [Int]? {
        // Which row SQLite shows of several that are equal to the query may depend on any column.
        guard shape.isRowByRow else { return nil }
        var result = Set(table.key)
        for index in text.tokens.indices {
            if text.isSymbol(index, "*") {
                let isAll = text.isSymbol(index - 1, ",") || text.isSymbol(index - 1, ".") || text.isWord(index - 1, "select")
                if isAll || text.isWord(index - 1, "all") { return nil }
            }
            guard text.isName(index), let column = table.column(named: text.words[index]) else { continue }
            if table.columns[column].isGenerated { return nil }
            result.insert(column)
        }
        return result.sorted()
    }
}

/// What is known of the database's tables, until the schema changes.
struct FollowedSchema {
    var tables: [QueryTable]
    var views: [String: String]
    var aggregates: Set<String>

    func table(named name: String) -> QueryTable? { tables.first { $0.name == name } }
}

/// The compiled statements of a plan, made when they are first needed.
struct PlanStatements {
    var whole: PreparedStatement?
    var partial: PreparedStatement?
    var steps: [Int: PreparedStatement] = [:]
}
