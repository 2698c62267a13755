/// Decides whether a node has caught up: whether, at some moment since its start, it had everything that its peers knew.
///
/// A few peers stand in for the cluster. They may be as new as this node, or may have departed since, so any peer that has reported more
/// versions overrides them.
struct CaughtUpTracker: Sendable {
    private struct Lead: Sendable {
        var peer: ActorID
        /// The number of versions that this node will have once it has the peer's. It may never get there if its store refuses some.
        var versions: UInt64
        var askedAt: Instant
    }

    /// The number of peers that stand in for the cluster.
    private static let wanted = 3
    /// The number for a new node, which is higher because hosts are often set up together.
    private static let wantedWhenNew = 8
    /// The maximum number of peers remembered, some of which may have departed.
    private static let peerLimit = 16
    /// The maximum number of dropped chunks remembered.
    private static let droppedLimit = 1_024
    /// How long to wait for more than `wanted` peers, and for a peer that is ahead but is not being synced with: it may be unreachable, or
    /// one of thousands.
    static let timeout = Duration.seconds(30)
    /// How long a new node waits for as many peers as it has bootstrap addresses, after the first peer. Hosts that are set up together
    /// usually meet each other before the established ones respond.
    static let bootstrapTimeout = Duration.seconds(5)

    /// The most recent peers that had nothing new, or nothing beyond what is waiting to be stored.
    private var peers: [ActorID] = []
    /// The peers that have reported more versions, furthest ahead first.
    private var leads: [Lead] = []
    /// The chunks from sessions for which the apply queue had no room.
    private var dropped: [(id: ChunkID, at: Instant)] = []
    /// The number of sessions that reported more versions, up to `wanted`.
    private var behindSessions = 0
    /// The node started empty, has met no peer that is far ahead, and the timeout has not passed.
    private var isNew: Bool
    private var firstRound: Instant?
    /// The node is new, and `bootstrapTimeout` has not passed.
    private(set) var awaitsBootstrap: Bool
    private var firstDigest: Instant?
    /// When a busy peer last refused a session, if that was recent.
    var refusedAt: Instant?

    init(isNew: Bool) { (self.isNew, awaitsBootstrap) = (isNew, isNew) }

    /// Called for the digest in each probe while `awaitsBootstrap` is true. Sync rounds are too rare for this timeout.
    mutating func heardDigest(at now: Instant) {
        let first = firstDigest ?? now
        firstDigest = first
        awaitsBootstrap = now - first < Self.bootstrapTimeout
    }

    /// Records that the peer has nothing that this node lacks.
    mutating func add(_ peer: ActorID) {
        if !leads.isEmpty { leads.removeAll { $0.peer == peer } }
        guard !peers.contains(peer) else { return }
        if peers.count == Self.peerLimit { peers.removeFirst() }
        peers.append(peer)
    }

    /// Records that a peer has `lacking` more versions. Under constant writes a peer always has a few more, so after the first sessions
    /// only a large lead counts.
    mutating func isBehind(_ peer: ActorID, lacking: UInt64, isFar: Bool, _ ledger: VersionLedger, now: Instant) {
        if let known = leads.firstIndex(where: { $0.peer == peer }) { leads[known].askedAt = now }
        guard behindSessions < Self.wanted || isFar else { return }
        if isFar { isNew = false }
        behindSessions = min(behindSessions + 1, Self.wanted)
        let (sum, overflow) = ledger.completeCount.addingReportingOverflow(lacking)
        leads.removeAll { $0.peer == peer }
        leads.append(Lead(peer: peer, versions: overflow ? .max : sum, askedAt: now))
        leads.sort { $0.versions > $1.versions }
        if leads.count > Self.wanted { leads.removeLast() }
    }

    /// The chunk may have come together with the end of its session, which then counts as complete. The node waits for the chunk instead,
    /// for at most `timeout`.
    mutating func wasDropped(_ id: ChunkID, now: Instant) {
        if dropped.count == Self.droppedLimit { dropped.removeFirst(Self.droppedLimit / 2) }
        dropped.append((id, now))
    }

    /// Called in every sync round to expire old entries.
    mutating func age(to now: Instant, sessions: [ClientSession]) {
        let first = firstRound ?? now
        firstRound = first
        if now - first >= Self.timeout { isNew = false }
        if let last = refusedAt, now - last >= Self.timeout { refusedAt = nil }
        for index in leads.indices where sessions.contains(where: { $0.server.actor == leads[index].peer }) { leads[index].askedAt = now }
        leads.removeAll { now - $0.askedAt >= Self.timeout }
        dropped.removeAll { now - $0.at >= Self.timeout }
    }

    /// Forgets the peers that had nothing new.
    mutating func forget() { peers = [] }

    /// True if enough peers have confirmed that this node has caught up.
    ///
    /// - Parameters:
    ///   - hasDifferences: some peer has reported a digest that this node never had.
    ///   - bootstrap: the number of bootstrap addresses.
    func suffice(among members: MemberTable, _ ledger: VersionLedger, hasDifferences: Bool, bootstrap: Int = 0) -> Bool {
        let expected = isNew && awaitsBootstrap ? max(members.count - 1, bootstrap) : members.count - 1
        let needed = min(expected, isNew ? Self.wantedWhenNew : Self.wanted)
        guard needed > 0, peers.count >= needed, peers.count(where: { members.member($0) != nil }) >= needed else { return false }
        // Some peer has new versions, but none has reported how many yet.
        if behindSessions == 0, hasDifferences, refusedAt != nil || ledger.fingerprint == .zero { return false }
        return hasReachedLeads(among: members, ledger)
    }

    /// Like `suffice`, for a caller to which one peer is enough if `isComplete` vouches for it.
    func includes(among members: MemberTable, _ ledger: VersionLedger, peerThat isComplete: (ActorID) -> Bool) -> Bool {
        peers.contains { members.member($0) != nil && isComplete($0) } && hasReachedLeads(among: members, ledger)
    }

    private func hasReachedLeads(among members: MemberTable, _ ledger: VersionLedger) -> Bool {
        guard dropped.allSatisfy({ ledger.contains($0.id) }) else { return false }
        guard let most = leads.first(where: { members.member($0.peer) != nil }) else { return true }
        return ledger.completeCount >= most.versions
    }
}
