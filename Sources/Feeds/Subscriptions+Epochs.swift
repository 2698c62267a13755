import PatinaCore
import PatinaStore

/// Keeps apart the change ids of successive subscriptions to one query, because a client may resume with only the query and a change id.
///
/// A subscription's *epoch* is the change id of its initial rows. A query's first subscription has the epoch 0, as in Corrosion. Later ones
/// have random epochs, which need no record of how far their predecessors got.
extension Subscriptions {
    /// Far above the ids that a history from 0 reaches, and low enough for JavaScript's numbers.
    private static let laterEpochs: Range<UInt64> = (1 << 40)..<(1 << 52)

    /// Declares that the database has been served before. If the log is new nonetheless, any query may have had a subscription.
    package func noteEarlierRuns() throws(StoreError) {
        hasRunBefore = true
        if log.isNew { try log.forgetPastQueries() }
    }

    /// Chooses the epoch of a subscription whose first run has finished, and stores its header.
    func beginHistory(of subscription: Subscription) throws(StoreError) {
        let isFirst = try log.recordQuery(subscription.hash, limit: limits.pastQueries)
        subscription.epoch = isFirst ? 0 : Self.laterEpochs.lowerBound + random.next() % UInt64(Self.laterEpochs.count)
        subscription.lastChange = subscription.epoch
        let header = SubscriptionLog.Header(columns: subscription.plan.columns, epoch: subscription.epoch)
        try log.save(header, of: subscription.number, subscription.id)
    }

    /// Whether the client got its position from another subscription, or from changes that a rollback has undone.
    func isOfOtherHistory(_ request: SubscriptionRequest, _ subscription: Subscription) -> Bool {
        guard let from = subscription.position(of: request), !trustsPositions else { return false }
        if case .id(let id) = request.target { return !subscription.ids.covers(from, of: id, renews: request.renewsID) }
        if subscription.epoch > 0, !(subscription.epoch...subscription.lastChange).contains(from) { return true }
        // A rollback may also have undone the record that the query had a subscription.
        let mayRepeatNumbers = !subscription.ids.former.isEmpty || hasRunBefore && subscription.epoch == 0
        return mayRepeatNumbers && !subscription.ids.covers(from)
    }

    /// The id with which a starting client will resume. If the log misses these writes, it refuses more positions, which is safe.
    func assignID(for request: SubscriptionRequest, _ subscription: Subscription) -> SubscriptionID {
        if case .id(let id) = request.target, !request.renewsID, let former = subscription.ids.connect(id) {
            try? log.save(former, of: subscription.id)
            return id
        }
        if !subscription.ids.isAnnounced { try? log.save(current: subscription.ids.current, of: subscription.id) }
        subscription.ids.isAnnounced = true
        return subscription.ids.current
    }

    func noteDeparture(of client: SubscriptionClient, from subscription: Subscription) {
        guard let id = client.id, let former = subscription.ids.disconnect(id, at: client.next - 1) else { return }
        try? log.save(former, of: subscription.id)
    }
}

extension Subscription {
    /// The change after which a request resumes. Nil if it asks for the rows, or only for future changes.
    func position(of request: SubscriptionRequest) -> UInt64? {
        guard let from = request.from, from > 0 || request.skipsRows else { return nil }
        // With the subscription's id, 0 can only mean the start of this history.
        if from == 0, case .id = request.target { return epoch }
        return from
    }
}
