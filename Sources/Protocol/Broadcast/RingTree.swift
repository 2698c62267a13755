/// The eager and lazy broadcast trees of one origin. They are computed from the sorted member list alone, so they need no per-link state
/// and no setup messages.
///
/// The members form a ring in ascending order of actor ID, rotated so that the origin is at position 0. In the eager tree the children of
/// position `p` are `k*p + 1 ... k*p + k`, as in a heap. The lazy tree is the same heap over the reversed ring. For k >= 3 the inner nodes
/// of one tree are leaves of the other, so a node whose eager parent is dead still gets announcements. Each origin rotates the ring
/// differently, which balances the load.
///
/// In a small cluster of up to 2k members, every member is a child of the origin and also forwards new chunks to its successor in the ring.
/// Every member then has two paths, and a broken link costs one extra hop. Announcements go around in the other direction.
///
/// An origin that is not in the member list is placed where it would sort. Nodes that do not know it yet, or have removed it, therefore
/// compute the same trees as the others.
///
/// Source: eager push with lazy repair follows Plumtree (Leitao et al., 2007). The trees are computed instead of learnt because every node
/// is a source, and one learnt tree serves only one source well.
struct RingTree: Sendable {
    private let members: MemberTable
    private let fanout: Int
    /// Index in `members` of ring position 1.
    private let first: Int
    /// The number of ring positions, including the origin's.
    private let count: Int
    /// This node's position; 0 when it is the origin.
    let position: Int

    /// - Parameters:
    ///   - members: only the present members count.
    ///   - own: this node's index in `members`.
    init(members: MemberTable, own: Int, origin: ActorID, fanout: Int) {
        let insertion = members.insertionIndex(of: origin)
        let isMember = insertion < members.count && members[insertion].actor == origin
        self.members = members
        self.fanout = max(1, fanout)
        first = isMember ? insertion + 1 : insertion
        count = isMember ? members.count : members.count + 1
        if isMember, own == insertion {
            position = 0
        } else {
            // `first` is one past the end when the origin is the greatest actor.
            position = (own - first + 2 * members.count) % members.count + 1
        }
    }

    /// Positions of the children in the eager tree; empty for a leaf.
    var eagerPositions: Range<Int> {
        guard isSmall, position > 0 else { return isSmall ? 1..<count : children(of: position) }
        let next = position + 1 < count ? position + 1 : 1
        return next..<(next + 1)
    }
    /// Positions of the children in the lazy tree, counted along the reversed ring; empty for a leaf.
    var lazyPositions: Range<Int> {
        guard isSmall else { return children(of: position == 0 ? 0 : count - position) }
        // In a cluster of three, each member already gets the chunk from both of the others.
        guard position > 0, count > 3 else { return 1..<1 }
        let next = position > 1 ? count - position + 1 : 1
        return next..<(next + 1)
    }

    /// True if the origin reaches every member directly. Two members need no ring.
    private var isSmall: Bool { count > 2 && count <= 2 * fanout }

    func eagerChild(_ position: Int) -> MemberRecord { member(at: position) }
    func lazyChild(_ position: Int) -> MemberRecord { member(at: count - position) }

    private func children(of position: Int) -> Range<Int> {
        let start = min(fanout * position + 1, count)
        return start..<min(start + fanout, count)
    }

    private func member(at position: Int) -> MemberRecord { members[(first + position - 1) % members.count] }
}
