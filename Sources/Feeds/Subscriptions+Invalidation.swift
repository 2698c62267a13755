import PatinaCore
import PatinaStore

extension Subscriptions {
    /// Above this many affected partitions, the query runs in full.
    private static let waitingPartitions = 2 * ChangedRows.rowLimit

    /// Marks the partitions that the changed rows may affect. If that fails for a query, its whole result is marked.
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
                let isLoaded = changed.load(step.table, evaluator.connection.connection, withPreviousRows: mutant != .forgetsPreviousRows)
                for subscription in subscriptions where subscription.isMaintained || subscription.isRunningLong {
                    // Partitions accumulate while the query is delayed or runs on another thread.
                    if case .partitions(let known) = subscription.touched, known.count > Self.waitingPartitions {
                        subscription.touched = .everything
                    }
                    if case .everything = subscription.touched { continue }
                    // If the snapshot is gone, so are the changed rows, and nothing would appear to be affected.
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

    /// The partitions that the changed rows of a step's table may affect. Nil means all.
    ///
    /// - Parameter end: the deadline for all queries of the turn. Queries after it get the short time slice.
    private func partitions(of subscription: Subscription, by step: Int, until end: Instant) -> [[UInt8]]? {
        let now = now()
        guard !subscription.affectsWholeResult, !subscription.placement.isOffloaded(at: now), now <= end + limits.turn else { return nil }
        let timeLimit = now > end ? limits.shortTimeSlice : limits.timeSlice
        do throws(StoreError) {
            return try runHere(subscription, bytes: .max, timeLimit: timeLimit) { bound throws(StoreError) in
                try evaluator.touched(by: step, subscription.plan, subscription.parameters, bound)
            }
        } catch {
            // The query would be just as slow next time.
            if error == .interrupted, timeLimit == limits.timeSlice { subscription.affectsWholeResult = true }
            return nil
        }
    }
}

/// Caches the values that a batch of changed rows has in the columns of `RoutingCondition`s. Many queries route on the same column, so the
/// rows are scanned once per column, not once per query.
private struct ChangedRoutes {
    typealias Question = RouteQuestion

    private var answers: [Question: Set<RoutingValue>?] = [:]

    /// Nil if no row is relevant.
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
        // Changed rows omit generated columns.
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
    /// The subscriptions that changed rows with these values may affect: all of them, unless the step has a routing condition.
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
