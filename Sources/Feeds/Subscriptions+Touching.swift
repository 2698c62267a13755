import PatinaCore
import PatinaStore

extension Subscriptions {
    /// Touched partitions of one query, to which no more are added: it runs whole.
    private static let waitingPartitions = 2 * ChangedRows.rowLimit

    /// Finds out which results the changed rows may touch, and where. A query for which that fails is touched everywhere: its run decides.
    func touch(_ changed: inout ChangedRows) {
        guard !changed.isEmpty else { return }
        let end = now() + limits.turn
        var routes = ChangedRoutes()
        let plans = planIndex.plans(concernedBy: changed) { routes.values($0, in: changed, evaluator.schema.table(named: $0.table)) }
        for plan in plans where plan.tables.contains(where: { changed.changes($0) }) {
            let opaqueTables = mutant == .forgetsSubqueries ? [] : plan.opaqueTables
            if plan.steps.isEmpty || opaqueTables.contains(where: { changed.changes($0) })
                || plan.tables.contains(where: { changed.incomplete.contains($0) })
            {
                for subscription in plan.subscriptions { subscription.touched = .everything }
                continue
            }
            for (index, step) in plan.steps.enumerated() where changed.changes(step.table) {
                guard let values = routes.values(RouteQuestion(step), in: changed, evaluator.schema.table(named: step.table)) else {
                    continue
                }
                let subscriptions = plan.subscriptions(whichMayTake: values, at: index)
                guard !subscriptions.isEmpty else { continue }
                let isLoaded = changed.load(step.table, evaluator.connection.connection, withFormerRows: mutant != .forgetsFormerRows)
                for subscription in subscriptions where subscription.isFollowed || subscription.isRunningLong {
                    // They pile up while it rests, or runs elsewhere.
                    if case .partitions(let known) = subscription.touched, known.count > Self.waitingPartitions {
                        subscription.touched = .everything
                    }
                    if case .everything = subscription.touched { continue }
                    // With the snapshot the changed rows are gone, and nothing would seem to be touched.
                    guard isLoaded, evaluator.connection.hasSnapshot, let partitions = partitions(of: subscription, by: index, until: end)
                    else {
                        subscription.touched = .everything
                        continue
                    }
                    for partition in partitions { subscription.touch(partition) }
                }
            }
        }
    }

    /// The partitions that changed rows of a step's table may touch; nil: all.
    ///
    /// - Parameter end: of the time that all queries of a turn have for this together. Whoever comes later has to be quick.
    private func partitions(of subscription: Subscription, by step: Int, until end: Instant) -> [[UInt8]]? {
        let now = now()
        guard !subscription.isHardToTouch, subscription.awayUntil <= now, now <= end + limits.turn else { return nil }
        let patience = now > end ? limits.haste : limits.patience
        do throws(StoreError) {
            return try runHere(subscription, bytes: .max, patience: patience) { bound throws(StoreError) in
                try evaluator.touched(by: step, subscription.plan, subscription.parameters, bound)
            }
        } catch {
            // It would take as long each time.
            if error == .interrupted, patience == limits.patience { subscription.isHardToTouch = true }
            return nil
        }
    }
}

/// What the changed rows of a turn have in the columns that queries are told apart by. Many queries ask the same of them, so the rows
/// are looked at once for each question, and not for each query.
private struct ChangedRoutes {
    typealias Question = RouteQuestion

    private var answers: [Question: Set<RoutingValue>?] = [:]

    /// Nil when no row counts.
    mutating func values(_ question: Question, in changed: ChangedRows, _ table: @autoclosure () -> QueryTable?) -> Set<RoutingValue>? {
        if let known = answers[question] { return known }
        let values = table().flatMap { Self.find(question, changed, $0) }
        answers.updateValue(values, forKey: question)
        return values
    }

    private static func find(_ question: Question, _ changed: ChangedRows, _ table: QueryTable) -> Set<RoutingValue>? {
        let rows = changed.rows(of: question.table, changing: question.columns, table)
        guard !rows.isEmpty else { return nil }
        guard let routed = question.routed else { return [] }
        // Rows have no values of generated columns.
        let column = routed - table.columns[..<routed].count { $0.isGenerated }
        var values = Set<RoutingValue>()
        for row in rows {
            for image in [row.before, row.after].compactMap({ $0 }) {
                if let value = RoutingValue(image[column]) { values.insert(value) }
            }
        }
        return values
    }
}

extension QueryPlan {
    /// The subscriptions for which changed rows may matter that have these values: all, unless a condition tells them apart.
    fileprivate func subscriptions(whichMayTake values: Set<RoutingValue>, at step: Int) -> [Subscription] {
        guard let route = steps[step].route else { return subscriptions }
        switch route.operand {
        case .value(let operand):
            guard let wanted = RoutingValue(operand: operand, route.comparison) else { return subscriptions }
            return values.contains(wanted) ? subscriptions : []
        case .parameter:
            let routed = routed[step] ?? RoutedSubscriptions()
            var found = routed.others
            // unordered: sorted below
            for value in values { found += routed.byValue[value] ?? [] }
            return found.sorted { $0.number < $1.number }
        }
    }

    func add(_ subscription: Subscription) {
        subscriptions.append(subscription)
        changeRoutes(of: subscription) { $0.append(subscription) }
    }

    func remove(_ subscription: Subscription) {
        subscriptions.removeAll { $0 === subscription }
        changeRoutes(of: subscription) { $0.removeAll { $0 === subscription } }
    }

    private func changeRoutes(of subscription: Subscription, _ change: (inout [Subscription]) -> Void) {
        for (index, step) in steps.enumerated() {
            guard let route = step.route, case .parameter(let number) = route.operand else { continue }
            let value = number < subscription.parameters.count ? subscription.parameters[number] : .null
            if let wanted = RoutingValue(operand: value, route.comparison) {
                change(&routed[index, default: RoutedSubscriptions()].byValue[wanted, default: []])
                if routed[index]?.byValue[wanted]?.isEmpty == true { routed[index]?.byValue[wanted] = nil }
            } else {
                change(&routed[index, default: RoutedSubscriptions()].others)
            }
        }
    }
}

/// The subscriptions of a plan by the value that a column of a changed row must have for them.
struct RoutedSubscriptions {
    var byValue: [RoutingValue: [Subscription]] = [:]
    /// Those whose value says nothing.
    var others: [Subscription] = []
}
