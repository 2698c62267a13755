import PatinaCore

/// What a step of a `QueryPlan` needs to know about a table's changed rows to find the affected subscriptions.
struct RouteQuestion: Hashable {
    @Bytewise var table: String
    /// Only rows in which one of these columns changed matter. Nil means all.
    var columns: [Int]?
    /// The column whose values are needed, if any.
    var routed: Int?

    init(_ step: QueryPlan.Step) { (table, columns, routed) = (step.table, step.columns, step.route?.column) }
}

/// Indexes the active `QueryPlan`s by table and by the literals that they compare columns with. Clients that inline values get one plan
/// each, and processing a batch of commits must not have to visit all of them.
struct PlanIndex {
    /// Plans on one table that filter on the same column and differ only in the value.
    private struct Group {
        var question: RouteQuestion
        var byValue: [RoutingValue: [QueryPlan]] = [:]
    }

    /// All plans, in insertion order.
    private(set) var all: [QueryPlan] = []
    private var added = 0
    private var byTable: [(table: String, plans: [QueryPlan])] = []
    private var groups: [Group] = []
    /// The plans that belong to no group.
    private var others: [QueryPlan] = []

    /// - Parameter plan: its steps must be final.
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

    /// Applies `change` to every list that the plan belongs in.
    private mutating func change(_ plan: QueryPlan, _ change: (inout [QueryPlan]) -> Void) {
        change(&all)
        for table in plan.tables {
            let place = byTable.firstIndex { $0.table === table } ?? byTable.count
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

    /// The value that a row must have to affect the plan, if there is one.
    private static func wantedValue(_ plan: QueryPlan) -> RoutingValue? {
        guard plan.steps.count == 1, plan.opaqueTables.isEmpty, let route = plan.steps[0].route, case .value(let operand) = route.operand
        else { return nil }
        return RoutingValue(operand: operand, route.comparison)
    }

    /// The tables of the plans that satisfy the predicate.
    func tables(ofPlans isWanted: (QueryPlan) -> Bool) -> [String] { byTable.filter { $0.plans.contains(where: isWanted) }.map(\.table) }

    /// A superset of the plans that the changed rows may affect, in the order of `all`.
    ///
    /// - Parameter values: the values of the routed column in the relevant rows, or nil if no row is relevant.
    func plans(concernedBy changed: ChangedRows, values: (RouteQuestion) -> Set<RoutingValue>?) -> [QueryPlan] {
        var found: [QueryPlan] = []
        for group in groups where changed.changes(group.question.table) {
            // Unrecorded rows may have any value.
            if changed.incomplete.contains(group.question.table) { return all }
            // unordered: sorted below
            for value in values(group.question) ?? [] { found += group.byValue[value] ?? [] }
        }
        return found.isEmpty ? others : (others + found).sorted { $0.number < $1.number }
    }
}
