import PatinaCore

/// A subscription as the admin interface lists it.
package struct SubscriptionSummary: Hashable, Sendable {
    package struct Run: Hashable, Sendable {
        package var table: String
        package var sql: String
    }

    package var id: SubscriptionID
    /// Every id with which a client can resume it.
    package var ids: [SubscriptionID] = []
    /// The value of the `corro-query-hash` header.
    package var hash: UInt64
    /// The query, with its parameters expanded.
    package var sql: String
    /// The subscription's epoch before the first.
    package var lastChange: UInt64
    /// For each table that the result may depend on, the SQL that runs when it changes.
    package var runs: [Run]
    /// The subscription's average cost per second over the last one or two minutes.
    package var costPerSecond: Duration
}

extension Subscriptions {
    /// All resumable subscriptions, with or without clients, oldest first.
    package func summaries() -> [SubscriptionSummary] {
        let now = now()
        return all.map { subscription in
            // After a restart, only the log has the last change.
            let logged = subscription.isStored ? try? log.lastChange(of: subscription.number) : nil
            return SubscriptionSummary(
                id: subscription.ids.all[0], ids: subscription.ids.all, hash: subscription.hash,
                sql: String(decoding: subscription.identity.utf8.prefix { $0 != 0 }, as: UTF8.self),
                lastChange: logged ?? subscription.lastChange, runs: subscription.plan.runs,
                costPerSecond: subscription.cost.perSecond(now: now))
        }
    }
}

extension QueryPlan {
    /// The tables of the FROM clause come first, in order.
    fileprivate var runs: [SubscriptionSummary.Run] {
        var runs: [SubscriptionSummary.Run] = []
        for table in steps.map(\.table) + tables where !runs.contains(where: { $0.table === table }) {
            let isPartial =
                partitionTable != nil && !opaqueTables.containsBytewise(table) && steps.allSatisfy { $0.table !== table || $0.sql != nil }
            runs.append(SubscriptionSummary.Run(table: table, sql: isPartial ? partialSQL : wholeSQL))
        }
        return runs
    }
}
