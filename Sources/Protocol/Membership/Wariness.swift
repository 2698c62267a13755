/// How many suspicions have lately turned out to be wrong.
///
/// Their number grows with the cluster, and each is gossip for all of it. Among thousands of members, on links that lose packets or
/// have to shake hands first, that would never end. So a node that keeps hearing objections probes twice before it accuses, which
/// declares a crash one period later.
struct Wariness: Sendable {
    /// In a cluster of up to so many members wrong suspicions are few and cheap.
    static let members = 512
    /// An objection weighs for so long, all of them together for so long at most, and two are no cause.
    private static let weight = Duration.seconds(30)
    private static let weightLimit = Duration.seconds(600)
    private static let tolerated = weight * 2

    private var until = Instant.zero

    mutating func noteObjection(now: Instant) { until = min(max(until, now) + Self.weight, now + Self.weightLimit) }

    func isOn(among members: Int, now: Instant) -> Bool { members > Self.members && until - now > Self.tolerated }
}
