/// Handles slow members. It advertises, through the incarnation number, that this node cannot keep up with gossip (`Pace`), and reduces the
/// load on other members that advertise the same.
extension Membership {
    /// In a small cluster, a gossip storm ends before any node falls far behind.
    var isLarge: Bool { members.count > Self.smallCluster }

    var isBehind: Bool { isLarge && Pace.indicatesBehind(identity.incarnation) }

    /// The incarnation with which to refute a claim that has `incarnation`.
    func incarnation(after incarnation: UInt64) -> UInt64 {
        isLarge ? pace.incarnation(after: incarnation) : incarnation + 1
    }

    mutating func updatePaceAtProbe(now: Instant, into outputs: inout [Output]) {
        pace.probePeriodEnded(lateBy: now - prober.periodEnd, gossipPeriod: configuration.gossipPeriod)
        if isBehind, pace.strain == 0 { advertisePace(now: now, into: &outputs) }
    }

    mutating func updatePaceAtGossip(now: Instant, into outputs: inout [Output]) {
        let isLate = pace.gossipRoundStarted(now: now, gossipPeriod: configuration.gossipPeriod)
        // Every node is busy while a cluster forms, so that does not count.
        guard isLate, isLarge, !isBehind, !joinStorm.isOn, !isIntroducing else { return }
        pace.fallBehind()
        advertisePace(now: now, into: &outputs)
    }

    private mutating func advertisePace(now: Instant, into outputs: inout [Output]) {
        let next = incarnation(after: identity.incarnation)
        guard next <= MemberClaim.counterLimit else { return }
        changeIdentity(generation: identity.record.generation, incarnation: next)
        spread(MemberTable.own, now: now, into: &outputs)
    }

    /// Picks the position of a random present member. A member that is behind is usually skipped, but only once, so the choice stays
    /// uniform if all members are behind.
    mutating func drawPosition() -> Int {
        let position = gossipRandom.below(members.count)
        guard isLarge, Pace.indicatesBehind(members[members.place(at: position)].incarnation), gossipRandom.below(Pace.share) > 0 else {
            return position
        }
        return gossipRandom.below(members.count)
    }
}
