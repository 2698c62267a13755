import PatinaCore

/// Statistics on the cost of subscriptions and on slow subscribers.
package struct SubscriptionLoad: Hashable, Sendable {
    package struct Query: Hashable, Sendable {
        package var id: SubscriptionID
        /// The query, with its parameters expanded.
        package var sql: String
        /// Every table that the result may depend on.
        package var tables: [String]
        package var listeners: Int
        package var rows: Int
        package var cost: Duration
        /// How many changes the slowest subscriber is behind.
        package var backlog: UInt64
        /// The longest time that a subscriber has currently been stalled.
        package var stalled: Duration
    }

    /// The subscribed queries, oldest first.
    package var queries: [Query] = []
    /// The total since the start, including removed subscriptions.
    package var cost = Duration.zero
    /// Memory of the results.
    package var resultBytes = 0
    /// How often an audit found a wrong result.
    package var repairs = 0
    package var tableSubscribers = 0
    package var changeSubscribers = 0

    package init() {}
}

extension Subscriptions {
    /// Reads only in-memory state.
    package func loads() -> SubscriptionLoad {
        let now = now()
        var load = SubscriptionLoad()
        load.queries = all.map { subscription in
            let identity = subscription.identity
            let next = subscription.clients.lazy.map(\.next).min() ?? .max
            return SubscriptionLoad.Query(
                id: subscription.id, sql: identity.utf8.firstIndex(of: 0).map { String(identity[..<$0]) } ?? identity,
                tables: subscription.plan.tables, listeners: subscription.clients.count, rows: subscription.result.count,
                cost: subscription.cost.total,
                backlog: subscription.lastChange + 1 - min(next, subscription.lastChange + 1),
                stalled: now - (subscription.clients.lazy.filter(\.isBusy).map(\.busySince).min() ?? now))
        }
        load.cost = load.queries.reduce(previousCost) { $0 + $1.cost }
        load.repairs = work.repairs
        load.resultBytes = limits.resultBytes - budget.spare
        (load.tableSubscribers, load.changeSubscribers) = (tables.count, changeClients.count)
        return load
    }
}
