import PatinaIO
import PatinaProtocol
import PatinaStore

/// What callers may wait for, and ask about what is known.
extension NodeRuntime {
    /// Whether this node has had everything that its peers knew when it started; stays true.
    public func hasCaughtUp() async -> Bool { await ask { $0.hasCaughtUp } ?? false }

    /// Waits until versions of any actors are here, so that queries see them. False when they are not within `patience`.
    public func waitUntilSeen(_ versions: [ActorVersion], patience: Duration) async -> Bool {
        let told = OneShot<Bool>()
        driver.loop.execute { [driver] in driver.wait(for: versions, told) }
        let isHere = await told.wait(atMost: patience) ?? false
        // Whoever has stopped waiting is recognised by it.
        told.complete(false)
        return isHere
    }

    /// Waits until other members have a version of this node on their disks, as durable as their configuration says.
    ///
    /// - Returns: who has it; fewer than were wanted when `patience` is over.
    public func confirm(
        _ version: UInt64, by wanted: ConfirmationRequest.Wanted, isRegional: Bool, patience: Duration
    ) async -> ConfirmedVersion {
        let told = OneShot<ConfirmedVersion>()
        let request = ConfirmationRequest(number: 0, version: version, wanted: wanted, isRegional: isRegional, patience: patience)
        driver.loop.execute { [driver] in driver.confirm(request, told) }
        return await told.wait() ?? ConfirmedVersion(version: version, holders: [], missing: [])
    }
}
