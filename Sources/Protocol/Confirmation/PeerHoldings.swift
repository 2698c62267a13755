/// Which of this node's own versions each peer has shown that it has.
///
/// An entry belongs to one process of a peer, because the peer may return from a backup or with an empty disk.
struct PeerHoldings: Sendable {
    /// The number of peers that are remembered until a handover begins. A handover remembers every member that it hears from.
    static let limit = 4

    private struct Holding: Sendable {
        let peer: MemberRecord
        var versions: IntervalSet
    }

    /// One for each actor, oldest first.
    private var holdings: [Holding] = []
    var isLimited = true

    /// Adds to what a peer is known to have. A process never loses versions, but its messages may arrive in any order.
    mutating func insert(_ versions: IntervalSet, at peer: MemberRecord) {
        var holding = Holding(peer: peer, versions: versions)
        if let index = holdings.firstIndex(where: { $0.peer.actor == peer.actor }) {
            let former = holdings.remove(at: index)
            if former.peer.generation == peer.generation, former.versions != versions { holding.versions.insert(former.versions) }
        } else if isLimited, holdings.count >= Self.limit {
            holdings.removeFirst()
        }
        holdings.append(holding)
    }

    /// Forgets the peers whose address a member has taken over, as it does after their disk was replaced.
    mutating func forgetPredecessors(of member: MemberRecord) {
        holdings.removeAll { $0.peer.address == member.address && $0.peer.actor != member.actor }
    }

    /// Those of `versions` that none of the accepted peers has.
    func missing(of versions: IntervalSet, among isAccepted: (MemberRecord) -> Bool) -> IntervalSet {
        var versions = versions
        for holding in holdings where !versions.isEmpty && isAccepted(holding.peer) { versions.remove(holding.versions) }
        return versions
    }
}
