/// What a step of a plan wants to know of changed rows.
struct RouteQuestion: Hashable {
    var table: String
    /// Rows count of which one of these has changed; nil: all.
    var columns: [Int]?
    /// The column whose values are wanted; nil: none.
    var routed: Int?

    init(_ step: QueryPlan.Step) { (table, columns, routed) = (step.table, step.columns, step.route?.column) }
}

/// The plans in use, by their tables and by the values that their texts compare columns with: clients that write values into their
/// queries have a plan each, and a turn should not have to look at all of them.
struct PlanIndex {
    /// Plans of one table that ask the same of its rows, and differ in the value that they want.
    private struct Group {
        var question: RouteQuestion
        var byValue: [RoutingValue: [QueryPlan]] = [:]
    }

    /// In the order in which they were added.
    private(set) var all: [QueryPlan] = []
    private var added = 0
    private var byTable: [(table: String, plans: [QueryPlan])] = []
    private var groups: [Group] = []
    /// Those that are in no group.
    private var others: [QueryPlan] = []

    /// - Parameter plan: its steps do not change any more.
    mutating func add(_ plan: QueryPlan) {
        added += 1
        plan.number = added
        change(plan) { $0.append(plan) }
    }

    mutating func remove(_ plan: QueryPlan) {
        change(plan) { $0.removeAll { $0 === plan } }
        byTable.removeAll { $0.plans.isEmpty }
        groups.removeAll { $0.byValue.isEmpty }
    }

    /// Changes each list in which a plan belongs.
    private mutating func change(_ plan: QueryPlan, _ change: (inout [QueryPlan]) -> Void) {
        change(&all)
        for table in plan.tables {
            let place = byTable.firstIndex { $0.table == table } ?? byTable.count
            if place == byTable.count { byTable.append((table, [])) }
            change(&byTable[place].plans)
        }
        guard let value = Self.wantedValue(plan) else { return change(&others) }
        let question = RouteQuestion(plan.steps[0])
        let place = groups.firstIndex { $0.question == question } ?? groups.count
        if place == groups.count { groups.append(Group(question: question)) }
        change(&groups[place].byValue[value, default: []])
        if groups[place].byValue[value]?.isEmpty == true { groups[place].byValue[value] = nil }
    }

    /// The value without which no row matters to a plan; nil when there is no such value.
    private static func wantedValue(_ plan: QueryPlan) -> RoutingValue? {
        guard plan.steps.count == 1, plan.opaqueTables.isEmpty, let route = plan.steps[0].route, case .value(let operand) = route.operand
        else { return nil }
        return RoutingValue(operand: operand, route.comparison)
    }

    /// The tables of the plans that fulfil a condition.
    func tables(ofPlans isWanted: (QueryPlan) -> Bool) -> [String] { byTable.filter { $0.plans.contains(where: isWanted) }.map(\.table) }

    /// At least the plans to which changed rows may matter, in the order of `all`.
    ///
    /// - Parameter values: the answer to a question; nil when no row counts.
    func plans(concernedBy changed: ChangedRows, values: (RouteQuestion) -> Set<RoutingValue>?) -> [QueryPlan] {
        var found: [QueryPlan] = []
        for group in groups where changed.changes(group.question.table) {
            // Rows that are not known may have any value.
            if changed.incomplete.contains(group.question.table) { return all }
            // unordered: sorted below
            for value in values(group.question) ?? [] { found += group.byValue[value] ?? [] }
        }
        return found.isEmpty ? others : (others + found).sorted { $0.number < $1.number }
    }
}
