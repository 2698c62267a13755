import PatinaIO
import PatinaProtocol
import PatinaStore

/// Waiting for versions to arrive here or to reach other members.
extension NodeRuntime {
    /// Whether this node has received everything that its peers knew when it started. Once true, it stays true.
    public func hasCaughtUp() async -> Bool { await ask { $0.hasCaughtUp } ?? false }

    /// Waits until the versions are visible to local queries. Returns false after `patience`.
    public func waitUntilSeen(_ versions: [ActorVersion], patience: Duration) async -> Bool {
        let told = OneShot<Bool>()
        driver.loop.execute { [driver] in driver.wait(for: versions, told) }
        let isHere = await told.wait(atMost: patience) ?? false
        // Completing the promise marks the wait as abandoned.
        told.complete(false)
        return isHere
    }

    /// Waits until other members have stored a version of this node, as durably as they are configured to.
    ///
    /// - Returns: the members that have it. After `patience` they may be fewer than requested.
    public func confirm(
        _ version: UInt64, by wanted: ConfirmationRequest.Wanted, isRegional: Bool, patience: Duration
    ) async -> ConfirmedVersion {
        let told = OneShot<ConfirmedVersion>()
        let request = ConfirmationRequest(number: 0, version: version, wanted: wanted, isRegional: isRegional, patience: patience)
        driver.loop.execute { [driver] in driver.confirm(request, told) }
        return await told.wait() ?? ConfirmedVersion(version: version, holders: [], missing: [])
    }
}
