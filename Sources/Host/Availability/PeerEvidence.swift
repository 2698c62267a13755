import PatinaProtocol

/// Decides what the peers that a host is level with show about its cluster. It is a pure state machine.
///
/// A peer that has never synced knows only what it was given, possibly by this very host. Beside such peers, the host has therefore
/// caught up only once it has met all permanent hosts of its previous run, or they are gone. Hosts that all start empty sync by meeting,
/// unless something shows that their cluster exists already.
struct PeerEvidence {
    /// This many permanent hosts stand in for all, because a host of a large cluster would take too long to meet each.
    static let confirmingHosts = 8

    /// The database had synced before this start.
    let hadSynced: Bool
    /// The host has lost its database, and knows the peers that it had.
    let hasLostPeers: Bool
    /// The permanent hosts of the previous run that this one has not been level with.
    private(set) var awaited: Set<ActorID>
    /// The most recent level peers that are witnesses.
    private var witnesses: [ActorID] = []
    private var hasPermanentWitness = false
    /// The highest standing among the level peers.
    private var best = SyncStanding.unsynced
    /// The protocol has asked enough peers.
    private(set) var isSampled = false
    private var isDue = false
    /// The peers that the host has been level with, for as long as a decision depends on them.
    private(set) var met: Set<ActorID> = []
    /// The host has never synced, and may not yet take peers that have not synced either for its cluster.
    private var seeksSource: Bool
    /// A peer knows of hosts that may have the data. That remains so if the peer goes down.
    private var hasSeekingPeer = false
    /// The host has met all permanent hosts, or a peer that was confirmed already. Hosts that start together cannot confirm each other,
    /// because they may all have been rolled back.
    private(set) var isConfirmed = false

    /// - Parameter isSource: the host's own data may be all that its cluster has, although it has not synced.
    init(hadSynced: Bool, awaited: some Sequence<ActorID>, isSource: Bool = true, hasLostPeers: Bool = false) {
        self.hasLostPeers = hasLostPeers
        (self.hadSynced, self.awaited, seeksSource) = (hadSynced, Set(awaited), !hadSynced && !isSource)
    }

    // MARK: Inputs

    mutating func level(with peers: [LevelPeer]) {
        // A peer that is found to be current only later may merely have run for long enough.
        if !suffices, peers.contains(where: { $0.standing ?? .current == .current }) { isConfirmed = true }
        for peer in peers {
            awaited.remove(peer.actor)
            if !isConfirmed || !suffices { met.insert(peer.actor) }
            let standing = peer.standing?.hasCaughtUp == false ? peer.standing ?? .current : .current
            if standing == .seeking { hasSeekingPeer = true }
            if !standing.isUnsynced, standing.rawValue > best.rawValue { best = standing }
        }
        if best != .unsynced { seeksSource = false }
        witnesses = peers.filter(\.isWitness).map(\.actor)
        hasCurrentPeer = hasCurrentPeer || peers.contains { $0.standing?.hasCaughtUp == true }
    }

    mutating func sampled() { (isSampled, isDue) = (true, true) }

    /// - Parameters:
    ///   - isPermanent: false while the member's attributes are unknown.
    ///   - expected: the hosts that are neither removed, replaced nor forgotten.
    mutating func review(isPermanent: (ActorID) -> Bool, expected: () -> Set<ActorID>) {
        hasPermanentWitness = hasPermanentWitness || witnesses.contains(where: isPermanent)
        if isSampled, !hasPermanentWitness, !awaited.isEmpty { awaited.formIntersection(expected()) }
    }

    /// - Parameters:
    ///   - permanent: the other permanent hosts that are neither removed nor replaced, even if they are forgotten.
    ///   - lacksSource: whether the cluster is known to exist, and a host that may have its data is not among these.
    mutating func review(permanent: () -> [ActorID], lacksSource: (_ met: Set<ActorID>) -> Bool) {
        // Hosts that have all lost their databases must not wait for each other.
        if isSampled, seeksSource { seeksSource = hasSeekingPeer && !hasLostPeers || lacksSource(met) }
        guard suffices, !isConfirmed else { return }
        let hosts = permanent()
        isConfirmed = !hadSynced && best == .unsynced || hosts.count(where: met.contains) >= min(hosts.count, Self.confirmingHosts)
    }

    /// Returns true once for each sample, when it suffices.
    mutating func takeCatchUp() -> Bool {
        guard isDue, suffices else { return false }
        isDue = false
        return true
    }

    /// The operator has removed all other hosts.
    mutating func awaitNobody() { awaited = [] }

    // MARK: Results

    /// One peer that has caught up itself is enough for writing, and is usually found well before the whole sample.
    private(set) var hasCurrentPeer = false

    /// A copy of a host that does not serve yet must not serve either.
    var suffices: Bool { isSampled && (hadSynced ? best != .unsynced || awaited.isEmpty : best != .synced && !seeksSource) }

    /// All that the host knows comes from peers that had not caught up themselves.
    private var isCopy: Bool { !hadSynced && [.copied, .synced, .serving].contains(best) }

    var isWitnessed: Bool { hasPermanentWitness && !isCopy }
    var awaitsWitness: Bool { isCopy || !hasPermanentWitness && !awaited.isEmpty }

    /// - Parameter hasRunLong: the host vouches for its peers even if it is not confirmed.
    func standing(in phase: HostView.Phase, hasRunLong: Bool = false) -> SyncStanding {
        guard hadSynced || suffices else { return hasLostPeers ? .seeking : .unsynced }
        if isCopy { return .copied }
        switch phase {
        case .catchingUp, .gaveUp: return .synced
        case .current, .loading:
            guard !awaitsWitness, phase == .current || suffices else { return .serving }
            return isConfirmed || hasRunLong ? .current : .unconfirmed
        case .alone, .cutOff, .outOfDate, .removed: return .serving
        }
    }
}
