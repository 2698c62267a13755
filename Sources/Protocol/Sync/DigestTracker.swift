/// Tracks which peers may have versions that this node lacks, from the ledger digests that are piggybacked on probes.
///
/// A peer whose digest equals one that this node had recently is merely behind and has nothing new. The same is true of a digest for which
/// a session found nothing. An idle cluster, or one with few writers, therefore opens no unnecessary sessions.
struct DigestTracker: Sendable {
    struct Difference: Hashable, Sendable {
        var actor: ActorID
        var digest: Fingerprint
        /// Since when this peer has been known to have something new.
        var since: Instant
        /// When the peer last reported its digest.
        var heardAt: Instant
    }

    /// The maximum number of differing peers tracked. More would not help, because a session with any of them makes progress.
    static let differencesLimit = 64
    /// The maximum number of digests remembered as having nothing new.
    static let coveredLimit = 512

    private(set) var differences: [Difference] = []
    private var covered: Set<Fingerprint> = []
    private var order = Queue<Fingerprint>()

    init(own: Fingerprint) { cover(own) }

    /// Records that a ledger with this digest has nothing new: the digest is or was this node's own, or a session found nothing.
    mutating func cover(_ digest: Fingerprint) {
        guard covered.insert(digest).inserted else { return }
        order.append(digest)
        if order.count > Self.coveredLimit, let oldest = order.popFirst() { covered.remove(oldest) }
    }

    /// True if a peer with this digest has nothing new. That is always so for the empty ledger.
    func covers(_ digest: Fingerprint) -> Bool { digest == .zero || covered.contains(digest) }

    /// This node has had versions.
    var coversVersions: Bool { covered.count > (covered.contains(.zero) ? 1 : 0) }

    /// Records a peer's digest. Returns the resulting difference, if there is one.
    mutating func heard(_ digest: Fingerprint, from actor: ActorID, now: Instant) -> Difference? {
        let index = differences.firstIndex { $0.actor == actor }
        guard !covers(digest) else {
            if let index { differences.remove(at: index) }
            return nil
        }
        guard let index else {
            // Evict the oldest difference, which has had the most chances to be picked.
            if differences.count >= Self.differencesLimit { differences.removeFirst() }
            let difference = Difference(actor: actor, digest: digest, since: now, heardAt: now)
            differences.append(difference)
            return difference
        }
        // If one difference follows another without agreement in between, keep the time of the first. Under constant writes every digest is
        // new, and something may have been missing all along.
        if covers(differences[index].digest) { differences[index].since = now }
        differences[index].digest = digest
        differences[index].heardAt = now
        return differences[index]
    }

    mutating func forget(_ actor: ActorID) { differences.removeAll { $0.actor == actor } }

    /// Drops the differences that have been resolved, and those of departed members.
    mutating func prune(members: MemberTable) {
        differences = differences.filter { !covers($0.digest) && members.member($0.actor) != nil }
    }
}
