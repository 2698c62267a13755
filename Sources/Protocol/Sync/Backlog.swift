/// The versions that peers have offered and this node has not stored yet. Unlike a session's `SyncNeeds`, it outlives a broken session and
/// includes the versions that were requested from another peer or refused.
struct Backlog: Sendable {
    /// With more peers than this, the smallest offer and the earliest arrival are dropped.
    private static let peerLimit = 8
    /// In a large cluster, a member that has come up may not be compared with for a long time.
    private static let arrivalTimeout = Duration.seconds(30)

    private var offers: [(peer: ActorID, state: PeerState, versions: UInt64)] = []
    /// Members that came up while this node had gaps, and have not reported yet whether they can fill them.
    private var arrivals: [(peer: ActorID, at: Instant)] = []

    mutating func expect(_ peer: ActorID, now: Instant) {
        if arrivals.count == Self.peerLimit { arrivals.removeFirst() }
        arrivals.append((peer, now))
    }

    /// Records a peer's state, which has this many versions that are missing here.
    mutating func add(_ state: PeerState, of peer: ActorID, versions: UInt64) {
        remove(peer)
        guard versions > 0 else { return }
        offers.append((peer, state, versions))
        guard offers.count > Self.peerLimit else { return }
        if let smallest = offers.indices.min(by: { offers[$0].versions < offers[$1].versions }) { offers.remove(at: smallest) }
    }

    /// The peer has nothing that is missing here.
    mutating func remove(_ peer: ActorID) {
        if !offers.isEmpty { offers.removeAll { $0.peer == peer } }
        if !arrivals.isEmpty { arrivals.removeAll { $0.peer == peer } }
    }

    /// Drops the offers that have been stored, and the arrivals that have timed out.
    mutating func prune(_ ledger: VersionLedger, now: Instant) {
        if !offers.isEmpty { offers.removeAll { ledger.needs(comparedTo: $0.state).isEmpty } }
        if !arrivals.isEmpty { arrivals.removeAll { now - $0.at >= Self.arrivalTimeout } }
    }

    /// The offered versions that the ledger lacks completely or in part, from the peers that are present. An actor may appear repeatedly.
    func missing(from ledger: VersionLedger, isPresent: (ActorID) -> Bool) -> [(actor: ActorID, versions: IntervalSet)] {
        offers.filter { isPresent($0.peer) }.flatMap { ledger.needs(comparedTo: $0.state) }.map { needs in
            var versions = needs.versions
            for piece in needs.pieces { versions.insert(piece.version) }
            return (needs.actor, versions)
        }
    }

    func isStored(in ledger: VersionLedger) -> Bool { arrivals.isEmpty && offers.allSatisfy { ledger.needs(comparedTo: $0.state).isEmpty } }
}
