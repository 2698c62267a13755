import PatinaProtocol
import PatinaStore

/// Decides for how long a host delays its first writes. It is a pure state machine.
///
/// Its files may be new, restored or rolled back, and nothing in them shows a rollback. A write could then lose against older ones, even
/// its own. The delay is bounded because a host must stay writable in a partition.
package struct WriteDelay: Sendable {
    /// How long a host waits while it finds no peer.
    package static let aloneTimeout = Duration.seconds(5)

    private(set) var wait = HostView.Wait.nothing
    private let aloneDeadline: Instant
    private let deadline: Instant

    /// - Parameters:
    ///   - limit: `AvailabilitySettings.writeDelay`.
    ///   - expectsOthers: the bootstrap list names other hosts, or the previous run knew other members.
    ///   - hadPeers: the database shows other hosts, which may call this one.
    init(limit: Duration, mark: SyncMark, expectsOthers: Bool, hadPeers: Bool, now: Instant) {
        // A host without anyone to call has to wait until it is called.
        aloneDeadline = now + min(limit, expectsOthers ? Self.aloneTimeout : ReadinessTracker.formerPeersTimeout)
        deadline = now + limit
        guard limit > .zero, expectsOthers || hadPeers else { return }
        // A rollback cannot undo a write to a built-in table: the latest write of a key wins, and a host rewrites its own services once it
        // has caught up.
        if case .cluster = mark { wait = .applicationWrites } else { wait = .allWrites }
    }

    mutating func shorten(to rest: HostView.Wait) { wait = min(wait, rest) }

    /// When the host gives up; nil if nothing waits.
    func end(isAlone: Bool) -> Instant? { wait == .nothing ? nil : isAlone ? aloneDeadline : deadline }
}
