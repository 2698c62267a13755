import PatinaAccess
import PatinaCore

/// Copies the round-trip times of the node's probes into the catalog. The members table has only a coarse class of them.
package struct RoundTripFeed: Sendable {
    let backend: any NodeAccess
    let catalogue: ServiceCatalogue

    package init(_ backend: any NodeAccess, into catalogue: ServiceCatalogue) { (self.backend, self.catalogue) = (backend, catalogue) }

    /// Runs until the task is cancelled or the node stops.
    package func run() async {
        while !Task.isCancelled, let members = await backend.snapshot(including: .members)?.members {
            var times: [ActorID: Duration] = [:]
            for member in members { times[member.record.actor] = member.roundTrip }
            catalogue.roundTrips.replace(with: times)
            // Listing the members takes time on the node's event loop, so a large cluster does it less often.
            try? await Task.sleep(for: .seconds(2) + .milliseconds(2) * members.count)
        }
    }
}
