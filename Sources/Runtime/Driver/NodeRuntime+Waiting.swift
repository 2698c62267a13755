import PatinaAccess
import PatinaIO
import PatinaProtocol
import PatinaStore

/// Waits for versions to arrive here or to reach other members.
extension NodeRuntime {
    /// How long `hasCaughtUp` waits for a node without peers, which is ready as soon as its services are loaded.
    private static let standaloneTimeout = Duration.seconds(2)

    /// Whether queries see everything that this node's peers knew when it started. Once true, it stays true unless it is removed.
    public func hasCaughtUp() async -> Bool {
        guard availability.current.removal == nil, let readiness = await ask({ $0.controllers?.readiness }) ?? nil else { return false }
        guard !readiness.isReady, readiness.isStandalone else { return readiness.isReady }
        return await driver.link.ready.wait(atMost: Self.standaloneTimeout) != nil
    }

    package var availability: AvailabilityBoard { driver.link.board }

    /// Sets the work that must run each time the node catches up, before it counts as synced and ready.
    package func prepare(with work: @escaping @Sendable () async -> Void) { driver.link.preparation.complete(work) }

    /// Waits until the versions are visible to local queries. Returns false after `timeout`.
    public func waitUntilSeen(_ versions: [ActorVersion], timeout: Duration) async -> Bool {
        let promise = OneShot<Bool>()
        driver.loop.execute { [driver] in driver.wait(for: versions, promise) }
        let isHere = await promise.wait(atMost: timeout) ?? false
        // Completing the promise marks the wait as abandoned.
        promise.complete(false)
        return isHere
    }

    /// Waits until other members have stored a version of this node, as durably as they are configured to.
    ///
    /// - Returns: the members that have it. After `timeout` they may be fewer than requested.
    public func confirm(
        _ version: UInt64, by wanted: ConfirmationRequest.Wanted, isRegional: Bool, timeout: Duration
    ) async -> ConfirmedVersion {
        let promise = OneShot<ConfirmedVersion>()
        let request = ConfirmationRequest(number: 0, version: version, wanted: wanted, isRegional: isRegional, patience: timeout)
        driver.loop.execute { [driver] in driver.confirm(request, promise) }
        return await promise.wait() ?? ConfirmedVersion(version: version, holders: [], missing: [])
    }
}
