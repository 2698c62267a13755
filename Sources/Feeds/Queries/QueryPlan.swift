import PatinaCore
import PatinaStore

/// The incremental maintenance plan for a query: which changes affect its result, and which SQL to run then. Subscriptions whose queries
/// differ only in parameters share a plan.
///
/// If each result row comes from one row of each table, the result is partitioned by the first table's primary key, and a change costs only
/// as much as the partitions that it affects. Any other result is a single partition. `docs/internals/runtime.md` explains why.
final class QueryPlan {
    /// Finds the partitions that changed rows may affect, for one table in the FROM clause.
    struct Step {
        var table: String
        /// Returns the partitions' keys. Nil means that all are affected.
        var sql: String?
        /// The indexes of the columns whose changes matter. Nil means all.
        var columns: [Int]?
        /// Only rows that satisfy this condition matter.
        var route: RoutingCondition?
    }

    /// The query, with numbered parameters.
    let text: String
    /// The names of the result's columns.
    let columns: [String]
    /// Every table that the result may depend on.
    let tables: [String]
    /// The tables in which any change may affect any partition.
    let opaqueTables: [String]
    private(set) var steps: [Step] = []
    /// The table whose key partitions the result. Nil for a single partition.
    private(set) var partitionTable: QueryTable?
    /// Computes the full result. Its columns are the visible ones, the first table's key and then the other tables' keys.
    private(set) var wholeSQL: String
    /// The same, restricted to the partitions in `touchedTable`.
    private(set) var partialSQL = ""
    /// The number of key columns of all tables.
    private(set) var keyColumns = 0
    /// A statement that compiles only if the query aggregates. Nil if it clearly does not.
    private(set) var aggregateProbe: String?

    /// The column layout of `wholeSQL` and `partialSQL`.
    var layout: RowLayout {
        let partition = partitionTable?.key.count ?? 0
        return RowLayout(visible: columns.count, partition: partition, others: keyColumns - partition)
    }

    /// The start of the query, for the agent's log.
    var excerpt: String { String(text.prefix(200)) }

    /// The insertion order in the `PlanIndex`.
    var number = 0
    var statements = PlanStatements()
    /// The subscriptions that share the plan, oldest first.
    var subscriptions: [Subscription] = []
    /// The subscriptions by parameter value, for each step that routes on a parameter.
    var routed: [Int: RoutedSubscriptions] = [:]

    /// - Parameter mutant: see `EvaluationMutant.keepsWholeFilter`.
    init(_ query: EvaluationConnection.Query, _ schema: SubscriptionSchema, mutant: EvaluationMutant? = nil) {
        text = query.text
        columns = query.columns
        wholeSQL = query.text
        let text = QueryText(query.text)
        tables = text.mentioned(of: schema.tables, views: schema.views)
        // With `tag IN (…)`, an instance appears once for each tag, so its key does not identify a row.
        let repeatsKeys = tables.contains(ServiceInstanceSchema.name) && text.words.contains(ServiceInstanceSchema.tagName)
        let named = schema.tables.filter { [tables] in tables.containsBytewise($0.name) }
        guard !repeatsKeys, let shape = SelectShape(text, resultNames: columns, tables: named, aggregates: schema.aggregates) else {
            opaqueTables = tables
            return
        }
        let inner = text.mentioned(of: schema.tables, views: schema.views) { text.isInSubquery[$0] }
        let sources = BytewiseSet(shape.sources.map(\.table.name))
        opaqueTables = tables.filter { inner.containsBytewise($0) || !sources.contains($0) }
        steps = shape.sources.indices.map { Self.step($0, shape, text, keepsFilter: mutant == .keepsWholeFilter) }
        if shape.isRowByRow { cut(shape, text) }
    }

    /// Disables partitioning, because SQLite rejects the rewritten query or the query turns out to aggregate.
    func runWhole() {
        // Any column may then decide which row is returned.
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

    /// Joins the tables up to one source, with the changed rows substituted for that source. Tables further right do not matter, because
    /// their changes have their own steps.
    private static func step(_ index: Int, _ shape: SelectShape, _ text: QueryText, keepsFilter: Bool) -> Step {
        let source = shape.sources[index]
        var step = Step(table: source.table.name, columns: columns(of: source.table, shape, text))
        let own: UInt64 = 1 << UInt64(index)
        var included = own
        for other in 0..<index where !shape.sources[other].isOptional { included |= 1 << UInt64(other) }
        // LEFT JOIN tables remove no rows, so they are included only if a condition needs them.
        var isGrowing = true
        while isGrowing {
            let before = included
            for other in 0...index where included & 1 << UInt64(other) != 0 {
                included |= shape.sources[other].condition?.sources ?? 0
            }
            isGrowing = included != before
        }
        let needed = (0...index).filter { included & 1 << UInt64($0) != 0 }
        guard needed.allSatisfy({ !shape.sources[$0].isOptional || shape.sources[$0].condition != nil }) else { return step }
        // A missing row of a LEFT JOIN table shows as NULL, which may satisfy a condition that the row itself does not.
        let terms = shape.terms.filter { $0.sources & ~included == 0 && (keepsFilter || !(source.isOptional && $0.sources & own != 0)) }
        var conditions = terms.map { "(\(text.text($0.tokens)))" }
        var links = terms.map(\.sources)
        var from: [String] = []
        for other in needed {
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
        // Without a join condition between them, every row pairs with every other.
        var reached = own
        for _ in links { for link in links where link & reached != 0 { reached |= link } }
        guard reached & 1 != 0 else { return step }
        let first = shape.sources[0]
        let key = first.table.key.map { "\(quoted(first.alias)).\(quoted(first.table.columns[$0].name))" }.joined(separator: ", ")
        step.sql = "SELECT \(key) FROM \(from.joined())" + (conditions.isEmpty ? "" : " WHERE " + conditions.joined(separator: " AND "))
        return step
    }

    /// The columns that the query names anywhere. Nil means all.
    private static func columns(of table: QueryTable, _ shape: SelectShape, _ text: QueryText) -> [Int]? {
        // Any column may decide which of several equivalent rows SQLite returns.
        guard shape.isRowByRow else { return nil }
        var result = Set(table.key)
        for index in text.tokens.indices {
            if text.isWildcard(index) { return nil }
            guard text.isName(index), let column = table.column(named: text.words[index]) else { continue }
            if table.columns[column].isGenerated { return nil }
            result.insert(column)
        }
        return result.sorted()
    }
}

/// The tables, views and aggregate functions that planning needs. Reloaded when the schema changes.
struct SubscriptionSchema {
    var tables: [QueryTable]
    var views: [String: String]
    var aggregates: Set<String>

    func table(named name: String) -> QueryTable? { tables.first { $0.name === name } }
}

/// A plan's prepared statements, compiled on first use.
struct PlanStatements {
    var whole: PreparedStatement?
    var partial: PreparedStatement?
    var steps: [Int: PreparedStatement] = [:]
}

/// A plan's subscriptions, indexed by the value that a changed row must have to affect them.
struct RoutedSubscriptions {
    var byValue: [RoutingValue: [Subscription]] = [:]
    /// The subscriptions whose value cannot be used for routing.
    var others: [Subscription] = []
}
