/// Plumtree (Leitao et al., 2007), which Corrosion offers, as a baseline for measurements: one tree for all origins, learnt from duplicates
/// and gaps.
///
/// A node pushes to a few random members and to every member that pushes to it. A peer that sends a duplicate is pruned and only announces
/// from then on. A peer that has to be asked for a chunk is grafted and pushes again.
struct LearntTree: Sendable {
    /// The maximum number of eager and lazy peers together.
    static let limit = 64

    private(set) var eager: [Address] = []
    private(set) var lazy: [Address] = []
    /// The cluster's size when the peers were chosen.
    private var drawnAmong = 0

    /// Replaces departed peers. Chooses all peers again when the cluster has doubled, or the earliest members would have all the links.
    mutating func refresh(_ members: MemberTable, own: ActorID, wanted: Int, random: inout Random) {
        if members.count >= 2 * drawnAmong { (eager, lazy, drawnAmong) = ([], [], members.count) }
        let present = members.lazy.map(\.address).filter { [eager, lazy] in eager.contains($0) || lazy.contains($0) }.sorted()
        eager.removeAll { !present.contains($0) }
        lazy.removeAll { !present.contains($0) }
        for _ in 0..<(4 * wanted) where eager.count + lazy.count < wanted {
            if let member = random.element(of: members), member.actor != own, !lazy.contains(member.address) { graft(member.address) }
        }
    }

    mutating func graft(_ peer: Address) {
        lazy.removeAll { $0 == peer }
        if !eager.contains(peer), eager.count + lazy.count < Self.limit { eager.append(peer) }
    }

    mutating func prune(_ peer: Address) {
        eager.removeAll { $0 == peer }
        if !lazy.contains(peer), eager.count + lazy.count < Self.limit { lazy.append(peer) }
    }
}
