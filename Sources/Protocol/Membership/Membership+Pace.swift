/// How well a node keeps up with its events, judged by how late its timers fire.
struct Pace: Sendable {
    /// An incarnation that is a multiple of this says that the member is behind. Said so, it is passed on by builds that do not know of it,
    /// is part of every list, and ends with the member's process.
    static let step: UInt64 = 256
    /// A member that is behind gets about one in so many of the packets that go to members drawn at random.
    static let share = 8
    /// Its suspicion lasts so many times as long.
    static let stretch = 3
    /// What a late period of probing adds to the strain; a punctual one takes 1 away.
    static let strainOfLateness = 8
    /// So many punctual periods end it at the latest.
    static let strainLimit = 120

    var strain = 0
    var gossipDue = Instant.zero
    /// Rounds of gossip in a row that were late. A standstill makes one.
    var lateRounds = 0

    static func saysBehind(_ incarnation: UInt64) -> Bool { incarnation > 0 && incarnation % step == 0 }
}

/// Gossip brings a node ten times the events of a quiet cluster. One that cannot take them falls behind and is suspected, which is more
/// gossip, by which other slow ones fall behind. Lifeguard keeps such a node from accusing others, and not from drowning. So it says that
/// it is behind: it is spared most of the gossip, and has longer to object. News still reaches it with probes and their answers.
extension Membership {
    /// In a smaller cluster gossip is over before anybody is far behind.
    var isLarge: Bool { members.count > Self.smallCluster }

    var isBehind: Bool { isLarge && Pace.saysBehind(identity.incarnation) }

    /// The incarnation with which to object to `incarnation`.
    func incarnation(after incarnation: UInt64) -> UInt64 {
        isLarge && pace.strain > Pace.strainOfLateness ? (incarnation / Pace.step + 1) * Pace.step : incarnation + 1
    }

    /// At the end of each period of probing.
    mutating func weighProbePace(now: Instant, into outputs: inout [Output]) {
        // Who is spared is not far behind any more. But who would be again is still a little late, often.
        let isLate = now - probeDue > configuration.gossipPeriod / 8
        pace.strain = min(max(pace.strain + (isLate ? Pace.strainOfLateness : -1), 0), Pace.strainLimit)
        if isBehind, pace.strain == 0 { sayPace(now: now, into: &outputs) }
    }

    /// At each round of gossip.
    mutating func weighGossipPace(now: Instant, into outputs: inout [Output]) {
        pace.lateRounds = now - pace.gossipDue > configuration.gossipPeriod / 2 ? pace.lateRounds + 1 : 0
        // While a cluster forms everybody is busy.
        guard pace.lateRounds >= 2, isLarge, !isBehind, !crowd.isOn, !isIntroducing else { return }
        pace.strain = Pace.strainLimit
        sayPace(now: now, into: &outputs)
    }

    private mutating func sayPace(now: Instant, into outputs: inout [Output]) {
        let next = incarnation(after: identity.incarnation)
        guard next <= MemberClaim.counterLimit else { return }
        changeIdentity(generation: identity.record.generation, incarnation: next)
        spread(MemberTable.own, now: now, into: &outputs)
    }

    /// The position of a present member, drawn. One that is behind is mostly passed over, once: where all are, none gets more than another.
    mutating func drawPosition() -> Int {
        let position = gossipRandom.below(members.count)
        guard isLarge, Pace.saysBehind(members[members.place(at: position)].incarnation), gossipRandom.below(Pace.share) > 0 else {
            return position
        }
        return gossipRandom.below(members.count)
    }
}
