import PatinaCore

/// What following costs, and who does not keep up.
package struct FollowingLoad: Hashable, Sendable {
    package struct Query: Hashable, Sendable {
        package var id: SubscriptionID
        /// With its parameters written out.
        package var sql: String
        /// Every table that the result may depend on.
        package var tables: [String]
        package var listeners: Int
        package var rows: Int
        package var cost: Duration
        /// Changes that the listener has yet to take that is furthest behind.
        package var backlog: UInt64
        /// The longest time for which a listener has taken nothing although there was something.
        package var stalled: Duration
    }

    /// In the order in which they began.
    package var queries: [Query] = []
    /// Of all since the start, those that are gone included.
    package var cost = Duration.zero
    /// Memory of the results.
    package var resultBytes = 0
    package var tableFollowers = 0
    package var changeFollowers = 0

    package init() {}
}

extension Subscriptions {
    /// Reads nothing but memory.
    package func loads() -> FollowingLoad {
        let now = now()
        var load = FollowingLoad()
        load.queries = all.map { subscription in
            let identity = subscription.identity
            let next = subscription.clients.lazy.map(\.next).min() ?? .max
            return FollowingLoad.Query(
                id: subscription.id, sql: identity.utf8.firstIndex(of: 0).map { String(identity[..<$0]) } ?? identity,
                tables: subscription.plan.tables, listeners: subscription.clients.count, rows: subscription.result.count,
                cost: subscription.cost.total,
                backlog: subscription.lastChange + 1 - min(next, subscription.lastChange + 1),
                stalled: now - (subscription.clients.lazy.filter(\.isBusy).map(\.busySince).min() ?? now))
        }
        load.cost = load.queries.reduce(formerCost) { $0 + $1.cost }
        load.resultBytes = limits.resultBytes - room.spare
        (load.tableFollowers, load.changeFollowers) = (tables.count, changeClients.count)
        return load
    }
}
