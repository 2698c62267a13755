import PatinaProtocol

/// Separates replication lag from catching up. A write made while this node was down or cut off from its origin could not have arrived
/// sooner, and does not count as lag.
struct CatchUpFilter {
    /// A timer that fires this late shows that the process stalled.
    static let pause = Duration.seconds(1)

    /// After this many probe periods without any message the node counts as cut off, since it probes and is probed in each.
    private static let silentPeriods = 3
    /// The maximum size of `away`. Beyond it an arbitrary entry is dropped.
    private static let awayLimit = 4_096

    /// When the node caught up or last resumed; nil before it has caught up.
    private var since: Instant?
    /// When each member came up, or became reachable again.
    private var members: [ActorID: Instant] = [:]
    /// The unreachable members. Their writes may arrive before the gossip that they are back.
    private var away: Set<ActorID> = []
    /// When the last message from any peer arrived.
    private var heardAt: Instant?

    mutating func caughtUp(at now: Instant) { since = now }

    /// Like `caughtUp`, but only the first call has an effect.
    mutating func beginCounting(at now: Instant) { if since == nil { caughtUp(at: now) } }

    /// Records that the process could not receive anything before `now`.
    mutating func stalled(until now: Instant) { if since != nil { since = now } }

    /// Records a message from another node.
    ///
    /// - Parameter period: the SWIM probe period.
    mutating func receivedMessage(at now: Instant, period: Duration) {
        if let heardAt, now - heardAt > period * Self.silentPeriods { stalled(until: now) }
        heardAt = now
    }

    mutating func came(_ actor: ActorID, at now: Instant) {
        away.remove(actor)
        members[actor] = now
    }

    func isAway(_ actor: ActorID) -> Bool { away.contains(actor) }

    /// Records a probe response, which is how a suspected member comes back.
    mutating func answered(_ actor: ActorID, at now: Instant) { if away.contains(actor) { came(actor, at: now) } }

    /// Records that a member is suspected, down or has left.
    mutating func went(_ actor: ActorID) {
        members[actor] = nil
        if away.count >= Self.awayLimit { away.removeFirst() }
        away.insert(actor)
    }

    /// Whether a version of `actor` that was just applied, `lag` after its commit, counts as replication lag.
    func counts(_ lag: Duration, of actor: ActorID, now: Instant) -> Bool {
        guard let since, !away.contains(actor) else { return false }
        return now - lag >= max(since, members[actor] ?? since)
    }
}
