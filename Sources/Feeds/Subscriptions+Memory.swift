import PatinaStore

/// Which results are in memory: those that have room in `SubscriptionLimits.resultBytes`, and that somebody has listened to lately.
extension Subscriptions {
    /// Bytes that results may still take.
    var spareBytes: Int { room.spare }

    /// Notes what a subscription takes now: its result, and its query's text, which is there a few times.
    func count(_ subscription: Subscription) {
        let bytes = subscription.isRemoved ? 0 : subscription.result.bytes + 4 * subscription.identity.utf8.count
        room.add(bytes - subscription.countedBytes)
        subscription.countedBytes = bytes
    }

    var tooMuchMemory: StoreError {
        .tooLarge(
            message: "the results of followed queries take more than \(limits.resultBytes >> 20) MiB with this one: ask for fewer rows")
    }

    /// Where results have outgrown their room, those go to the log that nobody listens to; then the largest ends, whichever grew last.
    func shedResults() {
        guard spareBytes < 0 else { return }
        var excess = all.reduce(-limits.resultBytes) { $0 + $1.result.bytes }
        guard excess > 0 else { return }
        func rank(_ one: Subscription) -> (Int, Int, Int64) { (one.idleSince == nil ? 0 : 1, one.result.bytes, one.number) }
        for subscription in all.filter(\.isFollowed).sorted(by: { rank($0) > rank($1) }) where excess > 0 {
            excess -= subscription.result.bytes
            if subscription.idleSince == nil { end(subscription, Self.refusal(tooMuchMemory)) } else { store(subscription) }
        }
    }

    /// Takes a result out of memory; it is read again, and compared with the query's, when somebody comes.
    func store(_ subscription: Subscription) {
        stopLongRun(of: subscription)
        subscription.storedBytes = subscription.result.bytes
        subscription.result = QueryResult()
        subscription.isStored = true
        subscription.touched = .everything
        count(subscription)
    }

    /// False when other results have taken its room meanwhile: it stays in the log, and who asked for it is told to come again.
    func load(_ subscription: Subscription) throws(StoreError) -> Bool {
        if subscription.storedBytes <= spareBytes {
            (subscription.result, subscription.lastChange, subscription.savedChange) = try log.result(of: subscription.number)
            subscription.isStored = false
            subscription.hasRun = true
            count(subscription)
            if spareBytes >= 0 { return true }
            store(subscription)
        }
        guard subscription.storedBytes + subscription.countedBytes <= limits.resultBytes else { throw tooMuchMemory }
        refuseStarting(subscription, .overloaded("the results of other followed queries have taken the memory: try again later"))
        subscription.idleSince = now()
        return false
    }
}
