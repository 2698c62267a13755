import PatinaAccess
import PatinaCore
import PatinaFeeds
import PatinaIO
import PatinaStore

extension SQLAccess {
    /// Waits until the existing subscriptions to tables have started, and have received all earlier commits.
    ///
    /// - Returns: false after the timeout, or if subscriptions are unavailable.
    func waitForSubscribers(atMost timeout: Duration) async -> Bool {
        // A subscription starts only after the earlier commits were delivered to the existing ones. This table always exists.
        let barrier = SubscriptionBarrier()
        let unsubscribe = subscribe(toTable: CatalogueTable.members.rawValue, into: barrier)
        defer { unsubscribe() }
        return await barrier.hasStarted.wait(atMost: timeout) == true
    }
}

/// A subscriber that only waits for its subscription to start.
private final class SubscriptionBarrier: RowTableSink {
    let hasStarted = OneShot<Bool>()

    func open(_ id: SubscriptionID) { hasStarted.complete(true) }
    func refuse(_ refusal: SubscriptionRefusal) { hasStarted.complete(false) }
    func take(_ rows: [CommittedChanges.Row], columns: [String]) {}
    func end(_ reason: SubscriptionEnd) {}
}
