import PatinaProtocol

/// Decides for how long a new or restored host delays its first writes. It is a pure state machine.
///
/// Such a host lacks the clocks of its rows, so a write would lose against older ones, even its own. The delay is bounded because a host
/// must stay writable in a partition.
package struct WriteDelay: Sendable {
    /// How long a host waits while it finds no peer.
    package static let aloneTimeout = Duration.seconds(5)

    private let aloneDeadline: Instant
    private let deadline: Instant

    /// Returns nil for a host that need not wait.
    ///
    /// - Parameters:
    ///   - limit: `AvailabilitySettings.writeDelay`.
    ///   - expectsOthers: the bootstrap list names other hosts, or the previous run knew other members.
    ///   - hadPeers: the database shows that it belongs to a cluster of several hosts.
    init?(limit: Duration, _ readiness: ReadinessTracker, expectsOthers: Bool, hadPeers: Bool, now: Instant) {
        if case .cluster = readiness.mark { return nil }
        guard limit > .zero, expectsOthers || (readiness.mark == .restored && hadPeers) else { return nil }
        // A host without anyone to call has to wait until it is called.
        aloneDeadline = now + min(limit, expectsOthers ? Self.aloneTimeout : ReadinessTracker.formerPeersTimeout)
        deadline = now + limit
    }

    /// When writes are accepted although the host has not caught up.
    func end(isAlone: Bool) -> Instant { isAlone ? aloneDeadline : deadline }
}
