import PatinaCore

/// A followed query, as an operator sees it.
package struct SubscriptionSummary: Hashable, Sendable {
    package struct Run: Hashable, Sendable {
        package var table: String
        package var sql: String
    }

    package var id: SubscriptionID
    /// What its clients are told as `corro-query-hash`.
    package var hash: UInt64
    /// With its parameters written out.
    package var sql: String
    /// 0 before the first.
    package var lastChange: UInt64
    /// What is run when a table changes, for each that the result may depend on.
    package var runs: [Run]
    /// How long it has worked in each second of the last minute or two.
    package var costPerSecond: Duration
}

extension Subscriptions {
    /// All that can be gone on with, whether somebody listens or not, in the order in which they began.
    package func summaries() -> [SubscriptionSummary] {
        let now = now()
        return all.map { subscription in
            // After a start only the log knows.
            let logged = subscription.isStored ? try? log.lastChange(of: subscription.number) : nil
            return SubscriptionSummary(
                id: subscription.id, hash: subscription.hash,
                sql: String(decoding: subscription.identity.utf8.prefix { $0 != 0 }, as: UTF8.self),
                lastChange: logged ?? subscription.lastChange, runs: subscription.plan.runs,
                costPerSecond: subscription.cost.perSecond(now: now))
        }
    }
}

extension QueryPlan {
    /// The tables of FROM first, in its order.
    fileprivate var runs: [SubscriptionSummary.Run] {
        var runs: [SubscriptionSummary.Run] = []
        for table in steps.map(\.table) + tables where !runs.contains(where: { $0.table == table }) {
            let isPartial =
                partitionTable != nil && !opaqueTables.contains(table) && steps.allSatisfy { $0.table != table || $0.sql != nil }
            runs.append(SubscriptionSummary.Run(table: table, sql: isPartial ? partialSQL : wholeSQL))
        }
        return runs
    }
}
