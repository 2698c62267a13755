/// The baseline that Corrosion offers: one tree for all origins, learnt from duplicates and gaps (Plumtree; Leitao et al., 2007).
///
/// A node pushes to a few random members, and to whoever pushes to it. Who sends it a chunk that it has is pruned, and announces from then
/// on; who has to be asked for one is grafted, and pushes again.
struct LearntTree: Sendable {
    /// Eager and lazy peers together.
    static let limit = 64

    private(set) var eager: [Address] = []
    private(set) var lazy: [Address] = []
    /// The members were so many when the peers were drawn.
    private var drawnAmong = 0

    /// Lets go of peers that are gone, and draws others. Draws all anew when the cluster has doubled, or those that came first would have
    /// all the links.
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
