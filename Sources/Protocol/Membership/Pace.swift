/// Detects that this node is too slow for the gossip it receives, from how late its timers fire.
///
/// A gossip storm brings a node ten times the events of a quiet cluster. A node that cannot keep up is suspected, which causes more gossip
/// and overloads other slow nodes. Lifeguard keeps a slow node from accusing others, but does not reduce its load. So a slow node
/// advertises that it is behind: peers then send it less gossip and give it longer to refute a suspicion. Updates still reach it on pings
/// and acknowledgements.
struct Pace: Sendable {
    /// An incarnation that is a multiple of this value means that the member is behind. Encoded this way, the flag is forwarded by older
    /// releases, is part of every member list, and ends with the member's process.
    static let step: UInt64 = 256
    /// A member that is behind gets about one in this many of the packets that go to randomly chosen members.
    static let share = 8
    /// The factor by which its suspicions last longer.
    static let stretch = 3
    /// A late probe period adds this much strain; a punctual one subtracts 1.
    static let strainOfLateness = 8
    /// The state ends after at most this many punctual periods.
    static let strainLimit = 120

    private(set) var strain = 0
    /// When the next gossip round is scheduled.
    var gossipDue = Instant.zero
    /// Consecutive late gossip rounds. A single stall causes only one.
    private var lateRounds = 0

    static func indicatesBehind(_ incarnation: UInt64) -> Bool { incarnation > 0 && incarnation % step == 0 }

    /// The next incarnation of a member of a large cluster. It advertises whether this node is behind.
    func incarnation(after current: UInt64) -> UInt64 {
        strain > Self.strainOfLateness ? (current / Self.step + 1) * Self.step : current + 1
    }

    /// Records how late a probe period ended. The threshold is low because a node that gets less gossip is only slightly late, even if the
    /// full load would overwhelm it again.
    mutating func probePeriodEnded(lateBy delay: Duration, gossipPeriod: Duration) {
        strain = min(max(strain + (delay > gossipPeriod / 8 ? Self.strainOfLateness : -1), 0), Self.strainLimit)
    }

    /// Records a gossip round, and returns true if the last two were both late.
    mutating func gossipRoundStarted(now: Instant, gossipPeriod: Duration) -> Bool {
        lateRounds = now - gossipDue > gossipPeriod / 2 ? lateRounds + 1 : 0
        return lateRounds >= 2
    }

    mutating func fallBehind() { strain = Self.strainLimit }
}
