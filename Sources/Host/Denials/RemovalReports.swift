import PatinaProtocol

/// What peers have said about this host's removal. A host that was offline at the time is refused before it can receive the record.
///
/// Unlike a record, a report can be withdrawn: the peer may have been removed itself, or may have refused only an earlier certificate.
struct RemovalReports: Equatable, Sendable {
    static let refusalLimit = 16

    /// A member has refused this host's certificate as revoked.
    struct Refusal: Equatable, Sendable {
        var actor: ActorID
        var address: Address
        var key: PublicKeyID
        /// The keys of this host's certificates and of their issuers. The peer does not say which one is revoked.
        var chain: [PublicKeyID]
    }

    var notice: HostRemoval?
    /// Oldest first, and one for each member.
    private(set) var refusals: [Refusal] = []

    var isEmpty: Bool { notice == nil && refusals.isEmpty }

    mutating func add(_ refusal: Refusal) {
        guard refusals.count < Self.refusalLimit, !refusals.contains(where: { $0.actor == refusal.actor }) else { return }
        refusals.append(refusal)
    }

    /// Only the member that refused can withdraw that. Any other may be uninformed, or removed too.
    mutating func accepted(by actor: ActorID?, key: PublicKeyID) { refusals.removeAll { $0.actor == actor || $0.key == key } }

    /// Drops the reports of removed hosts, and the refusals of other certificates than the present ones.
    mutating func review(chain: [PublicKeyID], removals: [HostRemoval], own: ActorID) {
        let others = removals.filter { $0.isPermanent && $0.actor != own }
        if let author = notice?.author, others.contains(where: { $0.actor == author }) { notice = nil }
        refusals.removeAll { refusal in refusal.chain != chain || others.contains { $0.bars(refusal.actor, keys: [refusal.key]) } }
    }
}

extension HostRemoval {
    func bars(_ host: ActorID, keys used: [PublicKeyID]) -> Bool { isPermanent && (actor == host || keys.contains(where: used.contains)) }
}
