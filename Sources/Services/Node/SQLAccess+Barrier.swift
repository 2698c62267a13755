import PatinaAccess
import PatinaIO

extension SQLAccess {
    /// Waits until the existing subscriptions to tables have started, and have received all earlier commits.
    ///
    /// - Returns: false after the timeout, or if subscriptions are unavailable.
    func waitForSubscribers(atMost timeout: Duration) async -> Bool {
        let hasStarted = OneShot<Bool>()
        let unsubscribe = subscribe(toTable: SubscriptionBarrier.table, into: SubscriptionBarrier { hasStarted.complete($0) })
        defer { unsubscribe() }
        return await hasStarted.wait(atMost: timeout) == true
    }
}
