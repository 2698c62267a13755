import PatinaCore
import PatinaFeeds
import PatinaStore

/// Stays subscribed to the table of `SubscriptionBarrier`. Otherwise each barrier would change the set of subscribed tables, and the next
/// transaction would have to read all their definitions again.
package final class BarrierAnchor: BatchTableSink {
    /// Returns the function that ends the subscription.
    package static func subscribe(at host: NodeDiscoveryHost) -> @Sendable () -> Void {
        host.subscribe(toTable: SubscriptionBarrier.table, into: BarrierAnchor())
    }

    package func open(_ id: SubscriptionID) {}
    package func refuse(_ refusal: SubscriptionRefusal) {}
    package func take(_ rows: [CommittedChanges.Row], columns: [String]) {}
    package func endBatch(changesSchema: Bool) {}
    package func end(_ reason: SubscriptionEnd) {}
}
