import PatinaStore

/// Decides which results stay in memory: those that fit in `SubscriptionLimits.resultBytes` and had a client recently.
extension Subscriptions {
    /// The unused bytes of the budget.
    var spareBytes: Int { budget.spare }

    /// Updates the budget with the subscription's result and the few copies of its SQL.
    func count(_ subscription: Subscription) {
        let bytes = subscription.isRemoved ? 0 : subscription.result.bytes + 4 * subscription.identity.utf8.count
        budget.add(bytes - subscription.countedBytes)
        subscription.countedBytes = bytes
    }

    /// The limit for the rows of one run. Even if others have exhausted the budget, a result may grow a little. `shedResults` then decides
    /// which result goes.
    func runBytes(of subscription: Subscription) -> Int { subscription.countedBytes + max(spareBytes, 1 << 20) }

    var tooMuchMemory: StoreError {
        .tooLarge(
            message: "with this query, subscription results take more than \(limits.resultBytes >> 20) MiB: ask for fewer rows")
    }

    /// If results exceed the budget, evicts idle ones to the log first, and then ends the largest, regardless of which grew last.
    func shedResults() {
        guard spareBytes < 0 else { return }
        var excess = all.reduce(-limits.resultBytes) { $0 + $1.result.bytes }
        guard excess > 0 else { return }
        func rank(_ one: Subscription) -> (Int, Int, Int64) { (one.idleSince == nil ? 0 : 1, one.result.bytes, one.number) }
        for subscription in all.filter(\.isMaintained).sorted(by: { rank($0) > rank($1) }) where excess > 0 {
            excess -= subscription.result.bytes
            if subscription.idleSince == nil { end(subscription, Self.refusal(tooMuchMemory)) } else { store(subscription) }
        }
    }

    /// Evicts a result from memory. When a client returns, it is reloaded and compared with the query's current rows.
    func store(_ subscription: Subscription) {
        stopLongRun(of: subscription)
        subscription.storedBytes = subscription.result.bytes
        subscription.result = QueryResult()
        subscription.resultState = .stored
        subscription.touched = .everything
        count(subscription)
    }

    /// Loads an evicted result. Returns false if it no longer fits; its waiting clients then get a retryable error.
    func load(_ subscription: Subscription) throws(StoreError) -> Bool {
        if subscription.storedBytes <= spareBytes {
            (subscription.result, subscription.lastChange, subscription.savedChange) = try log.result(of: subscription.number)
            subscription.resultState = .maintained
            count(subscription)
            if spareBytes >= 0 { return true }
            store(subscription)
        }
        guard subscription.storedBytes + subscription.countedBytes <= limits.resultBytes else { throw tooMuchMemory }
        refuseStarting(subscription, .overloaded("other subscriptions' results have taken the memory: try again later"))
        subscription.idleSince = now()
        return false
    }
}
