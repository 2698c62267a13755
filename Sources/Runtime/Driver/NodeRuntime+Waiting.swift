import PatinaAccess
import PatinaIO
import PatinaProtocol
import PatinaStore

/// Waits for versions to arrive here or to reach other members.
extension NodeRuntime {
    /// How long `hasCaughtUp` waits for a node without peers, which is ready as soon as its services are loaded.
    private static let standaloneTimeout = Duration.seconds(2)
    /// How often a member is asked for its position until it answers.
    private static let questionInterval = Duration.seconds(1)

    /// Whether queries see everything that this node's peers knew when it started. Once true, it stays true unless it is removed.
    public func hasCaughtUp() async -> Bool {
        guard let view = await ask({ $0.controllers?.view }) ?? nil, view.phase != .removed else { return false }
        guard !view.isReady, view.evidence == .noPeers else { return view.isReady }
        return await driver.link.ready.wait(atMost: Self.standaloneTimeout) != nil
    }

    package var availability: AvailabilityBoard { driver.link.board }

    /// Sets the work that must run each time the node catches up, before it counts as synced and ready.
    package func prepare(with work: @escaping @Sendable () async -> Void) { driver.link.preparation.complete(work) }

    /// Waits until the versions are visible to local queries. Returns false after `timeout`.
    package func waitUntilSeen(_ position: ReadPosition, timeout: Duration) async -> Bool {
        let deadline = Instant.now + timeout
        var versions = position.versions
        for member in position.nodes where member != actor {
            guard let applied = await self.versions(appliedBy: member, until: deadline) else { return false }
            versions.insert(applied)
        }
        let promise = OneShot<Bool>()
        driver.loop.execute { [driver, versions] in driver.wait(for: versions, promise) }
        let isHere = await promise.wait(atMost: position.nodes.isEmpty ? timeout : max(deadline - .now, .zero)) ?? false
        // Completing the promise marks the wait as abandoned.
        promise.complete(false)
        guard isHere else { return false }
        return await writer.waitUntilShown(position.writes, timeout: max(deadline - .now, .zero))
    }

    private func versions(appliedBy member: ActorID, until deadline: Instant) async -> VersionSets? {
        let promise = OneShot<VersionSets>()
        // Completing the promise marks its questions as abandoned.
        defer { promise.complete(VersionSets()) }
        while Instant.now < deadline, !Task.isCancelled {
            driver.loop.execute { [driver] in driver.askForPosition(of: member, promise) }
            if let versions = await promise.wait(atMost: min(Self.questionInterval, max(deadline - .now, .zero))) { return versions }
        }
        return nil
    }

    /// Waits until other members have stored a version of this node, as durably as they are configured to. Version 0 stands for all that
    /// this node has applied.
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
