import Glibc
import PatinaCore
import PatinaHost
import PatinaIO

/// The first index of blocking queries in a process.
///
/// - Parameter now: milliseconds since 1970.
func initialIndex(at now: Int64) -> UInt64 { ServiceCatalogue.initialIndex(at: now, seed: .random(in: 0...UInt64.max)) }

extension ServiceCatalogue {
    /// - Parameters:
    ///   - now: milliseconds since 1970. The first index follows from it, so that indexes keep increasing across restarts.
    ///   - changed: called after every update. It must be fast.
    package convenience init(
        now: Int64, availability: AvailabilityBoard = AvailabilityBoard(), changed: @escaping @Sendable () -> Void = {}
    ) {
        self.init(index: PatinaServices.initialIndex(at: now), availability: availability, changed: changed)
    }
}

extension InstanceRows {
    /// How long a query waits for the catalog to load.
    private static let loadTimeout = Duration.seconds(3)

    /// - Parameter requested: called while the catalog is not loaded. An agent that serves neither DNS nor the Consul API loads it only
    ///   then.
    package init(_ catalogue: ServiceCatalogue, onlyPassing: Bool, requested: @escaping @Sendable () -> Void) {
        self.init(catalogue, onlyPassing: onlyPassing) { (mayWait: Bool) in
            requested()
            let deadline = Instant.now + Self.loadTimeout
            while mayWait, !catalogue.isLoaded, Instant.now < deadline { usleep(2_000) }
        }
    }
}
