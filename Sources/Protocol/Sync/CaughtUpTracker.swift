/// Decides whether a node has caught up: whether, at some moment since its start, it had everything that its peers knew.
///
/// A few peers that have synced stand in for the cluster. They may have departed since, so any peer that has reported more versions
/// overrides them. A peer that does not answer is not waited for.
struct CaughtUpTracker: Sendable {
    private struct Lead: Sendable {
        var peer: ActorID
        /// The number of versions that this node will have once it has the peer's. It may never get there if its store refuses some.
        var versions: UInt64
        var askedAt: Instant
    }

    /// The number of peers that stand in for the cluster.
    private static let wanted = 3
    /// The number if they may not have synced, which is higher because hosts are often set up together.
    static let wantedOfAny = 8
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
    /// How long peers that are starting too do not stand in for the cluster. They may have missed the same versions, and often respond
    /// before the members that kept running, which a node calls only in its second announcement.
    static let startersTimeout = Duration.seconds(3)

    /// The node has reported that it has caught up.
    var isComplete = false
    /// The most recent peers that had nothing new, or nothing beyond what is waiting to be stored.
    private var peers: [LevelPeer] = []
    /// Changes whenever a peer has been found level.
    private(set) var revision = 0
    /// What the most recent servers said at the start of their sessions.
    private var standings: [LevelPeer] = []
    /// The peers that have not answered a session, and have not answered one since.
    private(set) var unreachable: [(peer: ActorID, since: Instant)] = []
    /// The peers that have reported more versions, furthest ahead first.
    private var leads: [Lead] = []
    /// The chunks from sessions for which the apply queue had no room.
    private var dropped: [(id: ChunkID, at: Instant)] = []
    /// The number of sessions that reported more versions, up to `wanted`.
    private var behindSessions = 0
    /// The node has never synced, has met no peer that is far ahead, and the timeout has not passed.
    private var isNew: Bool
    private var firstRound: Instant?
    /// The node is new, and `bootstrapTimeout` has not passed.
    private(set) var awaitsBootstrap: Bool
    /// `startersTimeout` has not passed.
    private var doubtsStarters = true
    private var firstDigest: Instant?
    /// When a busy peer last refused a session, if that was recent.
    var refusedAt: Instant?

    init(isNew: Bool) { (self.isNew, awaitsBootstrap) = (isNew, isNew) }

    mutating func noteUnsynced() { if peers.isEmpty, firstRound == nil { (isNew, awaitsBootstrap) = (true, true) } }

    /// Called for the digest in each probe until the node has caught up. Sync rounds are too rare for these timeouts.
    mutating func heardDigest(at now: Instant) {
        let first = firstDigest ?? now
        firstDigest = first
        awaitsBootstrap = awaitsBootstrap && now - first < Self.bootstrapTimeout
        doubtsStarters = now - first < Self.startersTimeout
    }

    mutating func told(_ standing: SyncStanding, by peer: ActorID) { Self.put(LevelPeer(peer, standing), in: &standings) }

    /// Records that the peer has nothing that this node lacks.
    mutating func add(_ peer: ActorID) {
        if !leads.isEmpty { leads.removeAll { $0.peer == peer } }
        Self.put(standings.first { $0.actor == peer } ?? LevelPeer(peer, nil), in: &peers)
        revision &+= 1
    }

    private static func put(_ peer: LevelPeer, in list: inout [LevelPeer]) {
        if let index = list.firstIndex(where: { $0.actor == peer.actor }) {
            list[index] = peer
            return
        }
        if list.count == peerLimit { list.removeFirst() }
        list.append(peer)
    }

    func isLevel(with peer: ActorID) -> Bool { peers.contains { $0.actor == peer } }

    /// The peer had not caught up itself when it was last asked. One that has never synced counts only after the sample.
    func isWaiting(_ peer: ActorID) -> Bool {
        peers.contains { $0.actor == peer && ($0.standing == .synced || isComplete && $0.standing?.isUnsynced == true) }
    }

    mutating func noteSilence(of peer: ActorID, now: Instant) {
        guard !isComplete, !unreachable.contains(where: { $0.peer == peer }) else { return }
        if unreachable.count == Self.peerLimit { unreachable.removeFirst() }
        unreachable.append((peer, now))
    }

    @inline(__always)
    mutating func heard(from peer: ActorID) { if !unreachable.isEmpty { unreachable.removeAll { $0.peer == peer } } }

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
    ///   - persisted: the members of the previous run.
    func suffice(
        among members: MemberTable, _ ledger: VersionLedger, hasDifferences: Bool, bootstrap: Int = 0, persisted: [MemberRecord] = []
    ) -> Bool {
        guard !peers.isEmpty else { return false }
        let level = peers.count { members.member($0.actor) != nil }
        // To a new node, a peer that does not tell may be as new as itself.
        let witnesses = peers.count { $0.isWitness && (!isNew || $0.standing != nil) && members.member($0.actor) != nil }
        var expected = members.count - 1
        if witnesses > 0 || !isNew {
            expected -= unreachable.count { members.member($0.peer) != nil && !isLevel(with: $0.peer) }
        } else if awaitsBootstrap {
            expected = max(expected, bootstrap)
        }
        let isAmongStarters = doubtsStarters && witnesses > 0 && !peers.contains { $0.isWitness && $0.standing != .synced }
        if isAmongStarters { expected += persisted.count { members.place(of: $0.actor) == nil } }
        guard level > 0, witnesses >= Self.wanted && !isAmongStarters || level >= min(expected, Self.wantedOfAny) else { return false }
        // Some peer has new versions, but none has reported how many yet.
        if behindSessions == 0, hasDifferences, refusedAt != nil || ledger.fingerprint == .zero { return false }
        return hasReachedLeads(among: members, ledger)
    }

    /// The present peers that had nothing new; nil while some peer has offered more.
    func levelPeers(among members: MemberTable, _ ledger: VersionLedger) -> [LevelPeer]? {
        hasReachedLeads(among: members, ledger) ? peers.filter { members.member($0.actor) != nil } : nil
    }

    private func hasReachedLeads(among members: MemberTable, _ ledger: VersionLedger) -> Bool {
        guard dropped.allSatisfy({ ledger.contains($0.id) }) else { return false }
        guard let most = leads.first(where: { members.member($0.peer) != nil }) else { return true }
        return ledger.completeCount >= most.versions
    }
}
