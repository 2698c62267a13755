import PatinaProtocol
import PatinaStore

/// The other members as clients see them, and whether this host may be the one that is cut off. It is a pure state machine.
struct MemberWatch {
    /// Changes that affect rows go through `change`.
    var roster: MemberRoster
    private(set) var isolation: IsolationDetector
    /// The previous run left a member list, which is complete until it can be compared with a peer's.
    private(set) var hadMembers: Bool
    private let own: ActorID
    private let blank: IsolationDetector
    private let ignoresLosses: Bool

    /// - Parameter rows: the members as the previous run left them, with the time of each state change.
    init(
        own: ActorID, rows: [(row: MemberChanges.Row, since: Instant)], membership: MembershipConfiguration,
        settings: AvailabilitySettings, mutant: HostMutant?, now: Instant
    ) {
        (self.own, ignoresLosses) = (own, mutant == .isolationIgnored)
        roster = MemberRoster(own: own, rows: rows, membership: membership, now: now)
        blank = IsolationDetector(settings, probePeriod: membership.probePeriod)
        (isolation, hadMembers) = (blank, roster.hasRemembered)
        var down: [ActorID: Instant] = [:]
        for (row, since) in rows where row.record.actor != own {
            let isEphemeral = row.attributes.isEphemeral
            if row.state == .down, !isEphemeral { down[row.record.actor] = since }
            if row.state != .down { isolation.note(row.record.actor, row.state, isEphemeral: isEphemeral, now: now) }
        }
        isolation.recall(down, now: now)
    }

    var needsClock: Bool { isolation.needsClock || roster.needsClock }

    /// Changes the roster, and returns the changes of `__patina_members`.
    mutating func change(now: Instant, _ body: (inout MemberRoster) -> MemberChanges) -> MemberChanges {
        let changes = body(&roster)
        for actor in changes.forgotten { isolation.note(actor, nil, now: now) }
        for row in changes.rows where row.record.actor != own && !ignoresLosses {
            isolation.note(row.record.actor, row.state, isEphemeral: roster.isEphemeral(row.record.actor), now: now)
        }
        return changes
    }

    /// - Parameter silence: the time since the last message from any peer.
    mutating func advance(to now: Instant, silence: Duration) { isolation.advance(to: now, silence: silence) }

    mutating func forgetCluster() { (hadMembers, isolation) = (false, blank) }

    /// The health problem of an isolated host.
    func problem(now: Instant) -> String? {
        guard isolation.isolatedSince != nil else { return nil }
        let effect = isolation.servesLastKnown(now: now) ? "keeps its last known instances" : "gets errors from DNS and the Consul API"
        return "this node lost most members at once and may be isolated, so a service that has no healthy instance left \(effect): check "
            + "UDP connectivity to the other hosts"
    }
}
