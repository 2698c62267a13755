import PatinaProtocol

/// Tells lag from catching up: what others wrote before this node was there, or before it could hear them, had no way to be here sooner.
struct Presence {
    /// A process that does nothing for so long, although something was due, has stood still.
    static let pause = Duration.seconds(1)

    /// Probe periods without a word from anybody after which the node was cut off: in each of them it asks, and is asked.
    private static let silentPeriods = 3
    /// Members of which it is remembered that they cannot be heard; beyond them one is forgotten.
    private static let awayLimit = 4_096

    /// When the node had what its peers knew; nil before.
    private var since: Instant?
    /// When each member came up here, or was heard again; as many as there are members.
    private var members: [ActorID: Instant] = [:]
    /// Those that cannot be heard. What they wrote may arrive before the news that they are back.
    private var away: Set<ActorID> = []
    /// When anybody was heard last.
    private var heardAt: Instant?

    mutating func caughtUp(at now: Instant) { since = now }

    /// The process could hear nobody before this.
    mutating func stoodStill(until now: Instant) { if since != nil { since = now } }

    /// Something came from another node.
    ///
    /// - Parameter period: in which each node probes a member.
    mutating func heardSomebody(at now: Instant, period: Duration) {
        if let heardAt, now - heardAt > period * Self.silentPeriods { stoodStill(until: now) }
        heardAt = now
    }

    mutating func came(_ actor: ActorID, at now: Instant) {
        away.remove(actor)
        members[actor] = now
    }

    func isAway(_ actor: ActorID) -> Bool { away.contains(actor) }

    /// A member answered. After a suspicion that is how it comes back.
    mutating func answered(_ actor: ActorID, at now: Instant) { if away.contains(actor) { came(actor, at: now) } }

    /// A member is suspected, or is gone.
    mutating func went(_ actor: ActorID) {
        members[actor] = nil
        if away.count >= Self.awayLimit { away.removeFirst() }
        away.insert(actor)
    }

    /// - Parameter lag: how long a version of the member took to be applied here, which is now.
    func counts(_ lag: Duration, of actor: ActorID, now: Instant) -> Bool {
        guard let since, !away.contains(actor) else { return false }
        return now - lag >= max(since, members[actor] ?? since)
    }
}
