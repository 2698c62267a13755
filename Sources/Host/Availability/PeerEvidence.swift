import PatinaProtocol

/// Decides what the peers that a host is level with show about its cluster. It is a pure state machine.
///
/// A peer that has never synced knows only what it was given, possibly by this very host. Beside such peers, the host has therefore
/// caught up only once it has met all permanent hosts of its previous run, or they are gone. Hosts that all start empty sync by meeting.
struct PeerEvidence {
    /// The database had synced before this start.
    private let hadSynced: Bool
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

    init(hadSynced: Bool, awaited: some Sequence<ActorID>) { (self.hadSynced, self.awaited) = (hadSynced, Set(awaited)) }

    // MARK: Inputs

    mutating func level(with peers: [LevelPeer]) {
        for peer in peers {
            awaited.remove(peer.actor)
            if (peer.standing ?? .current).rawValue > best.rawValue { best = peer.standing ?? .current }
        }
        witnesses = peers.filter(\.isWitness).map(\.actor)
        hasCurrentPeer = hasCurrentPeer || peers.contains { $0.standing == .current }
    }

    mutating func sampled() { (isSampled, isDue) = (true, true) }

    /// - Parameters:
    ///   - isPermanent: false while the member's attributes are unknown.
    ///   - expected: the hosts that are neither removed, replaced nor forgotten.
    mutating func review(isPermanent: (ActorID) -> Bool, expected: () -> Set<ActorID>) {
        hasPermanentWitness = hasPermanentWitness || witnesses.contains(where: isPermanent)
        if isSampled, !hasPermanentWitness, !awaited.isEmpty { awaited.formIntersection(expected()) }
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
    var suffices: Bool { isSampled && (hadSynced ? best != .unsynced || awaited.isEmpty : best != .synced) }

    /// All that the host knows comes from peers that had not caught up themselves.
    private var isCopy: Bool { !hadSynced && [.copied, .synced, .serving].contains(best) }

    var isWitnessed: Bool { hasPermanentWitness && !isCopy }
    var awaitsWitness: Bool { isCopy || !hasPermanentWitness && !awaited.isEmpty }

    func standing(in phase: HostView.Phase) -> SyncStanding {
        guard hadSynced || suffices else { return .unsynced }
        if isCopy { return .copied }
        switch phase {
        case .catchingUp, .gaveUp: return .synced
        case .current, .loading: return !awaitsWitness && (phase == .current || suffices) ? .current : .serving
        case .alone, .cutOff, .outOfDate, .removed: return .serving
        }
    }
}
