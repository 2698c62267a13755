/// Whether a node has had what its peers knew at some moment since it started.
///
/// A few peers stand for the cluster. They may be as new as this node, or be gone since, so what others have told of counts against them.
struct LevelPeers: Sendable {
    /// So many peers stand for the cluster.
    private static let wanted = 3
    /// So many where none of them has anything: hosts are often set up together.
    private static let wantedWhenEmpty = 8

    /// The latest that had nothing that this node had not, or will not have once what has come is written.
    private var level: [ActorID] = []
    /// Peers that have told of more, and how many versions this node will have with that.
    private var ahead: [(peer: ActorID, versions: UInt64)] = []
    /// Sessions that have told of more, up to `wanted`.
    private var told = 0

    /// The peer has nothing that this node lacks.
    mutating func add(_ peer: ActorID) {
        if !ahead.isEmpty { ahead.removeAll { $0.peer == peer } }
        guard !level.contains(peer) else { return }
        if level.count == Self.wantedWhenEmpty { level.removeFirst() }
        level.append(peer)
    }

    /// A session has told that the peer has `lacking` versions more. Where writes go on there are always a few, so after the first
    /// sessions only many count.
    mutating func isBehind(_ peer: ActorID, lacking: UInt64, isFar: Bool, _ ledger: VersionLedger) {
        guard told < Self.wanted || isFar else { return }
        told = min(told + 1, Self.wanted)
        let (sum, overflow) = ledger.completeCount.addingReportingOverflow(lacking)
        ahead.removeAll { $0.peer == peer }
        ahead.append((peer, overflow ? .max : sum))
        ahead.sort { $0.versions > $1.versions }
        if ahead.count > Self.wanted { ahead.removeLast() }
    }

    /// Nobody is known to have nothing for this node any more.
    mutating func forget() { level = [] }

    /// - Parameter hasDifferences: some peer has told a digest that this node never had.
    func suffice(among members: MemberTable, _ ledger: VersionLedger, hasDifferences: Bool) -> Bool {
        let isEmpty = told == 0 && ledger.fingerprint == .zero
        let needed = min(members.count - 1, isEmpty ? Self.wantedWhenEmpty : Self.wanted)
        guard needed > 0, level.count >= needed, level.count(where: { members.member($0) != nil }) >= needed else { return false }
        // Who has something may have turned this node away so far.
        if isEmpty, hasDifferences { return false }
        guard let most = ahead.first(where: { members.member($0.peer) != nil }) else { return true }
        return ledger.completeCount >= most.versions
    }
}
