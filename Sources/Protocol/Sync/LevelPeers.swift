/// Whether a node has had what its peers knew at some moment since it started.
///
/// A few peers stand for the cluster. They may be as new as this node, or be gone since, so what others have told of counts against them.
struct LevelPeers: Sendable {
    private struct Lead: Sendable {
        var peer: ActorID
        /// How many this node will have with those of the peer; it may never, when its store does not take them all.
        var versions: UInt64
        var askedAt: Instant
    }

    /// So many peers stand for the cluster.
    private static let wanted = 3
    /// So many for a new node: hosts are often set up together.
    private static let wantedWhenNew = 8
    /// Peers that are remembered, some of which may be gone.
    private static let levelLimit = 16
    /// How long more than `wanted` are waited for, and one with a lead that is not asked: it may be out of reach, or one of thousands.
    static let patience = Duration.seconds(30)

    /// The latest that had nothing that this node had not, or will not have once what has come is written.
    private var level: [ActorID] = []
    /// Peers that have told of more, the greatest lead first.
    private var leads: [Lead] = []
    /// Sessions that have told of more, up to `wanted`.
    private var told = 0
    /// It began with nothing, has met nobody who is far ahead, and its patience is not over.
    private var isNew: Bool
    private var firstRound: Instant?
    /// When a peer had no room for a session, if that was lately.
    var refusedAt: Instant?

    init(isNew: Bool) { self.isNew = isNew }

    /// The peer has nothing that this node lacks.
    mutating func add(_ peer: ActorID) {
        if !leads.isEmpty { leads.removeAll { $0.peer == peer } }
        guard !level.contains(peer) else { return }
        if level.count == Self.levelLimit { level.removeFirst() }
        level.append(peer)
    }

    /// A session has told that the peer has `lacking` versions more. Where writes go on there are always a few, so after the first
    /// sessions only many count.
    mutating func isBehind(_ peer: ActorID, lacking: UInt64, isFar: Bool, _ ledger: VersionLedger, now: Instant) {
        if let known = leads.firstIndex(where: { $0.peer == peer }) { leads[known].askedAt = now }
        guard told < Self.wanted || isFar else { return }
        if isFar { isNew = false }
        told = min(told + 1, Self.wanted)
        let (sum, overflow) = ledger.completeCount.addingReportingOverflow(lacking)
        leads.removeAll { $0.peer == peer }
        leads.append(Lead(peer: peer, versions: overflow ? .max : sum, askedAt: now))
        leads.sort { $0.versions > $1.versions }
        if leads.count > Self.wanted { leads.removeLast() }
    }

    /// For each round of sync.
    mutating func age(to now: Instant, sessions: [ClientSession]) {
        let first = firstRound ?? now
        firstRound = first
        if now - first >= Self.patience { isNew = false }
        if let last = refusedAt, now - last >= Self.patience { refusedAt = nil }
        for index in leads.indices where sessions.contains(where: { $0.server.actor == leads[index].peer }) { leads[index].askedAt = now }
        leads.removeAll { now - $0.askedAt >= Self.patience }
    }

    /// Nobody is known to have nothing for this node any more.
    mutating func forget() { level = [] }

    /// - Parameter hasDifferences: some peer has told a digest that this node never had.
    func suffice(among members: MemberTable, _ ledger: VersionLedger, hasDifferences: Bool) -> Bool {
        let needed = min(members.count - 1, isNew ? Self.wantedWhenNew : Self.wanted)
        guard needed > 0, level.count >= needed, level.count(where: { members.member($0) != nil }) >= needed else { return false }
        // Who has something has not said yet how much.
        if told == 0, hasDifferences, refusedAt != nil || ledger.fingerprint == .zero { return false }
        guard let most = leads.first(where: { members.member($0.peer) != nil }) else { return true }
        return ledger.completeCount >= most.versions
    }
}
