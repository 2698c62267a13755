import PatinaProtocol

/// What revoking a signer's intermediate CAs does to the other hosts. `ca remove-signer` and `cluster remove` both decide by it.
struct SignerRemoval: Hashable, Sendable {
    /// The most hosts that an objection names.
    private static let namedHostLimit = 10

    /// The keys whose certificates from this signer stay valid until they are renewed.
    let exempt: Set<PublicKeyID>
    /// Why the removal needs `--force`; nil if it does not.
    private(set) var objection: String?

    /// - Parameters:
    ///   - isLast: no other signer is a member.
    ///   - members: without the removed host.
    ///   - removed: the signer's host, if that leaves the cluster too.
    init(of name: String, isLast: Bool, members: [KnownHost], register: AdmissionRegister, removed: ActorID?, now: Int) {
        exempt = register.keys(at: now, without: removed).union(members.flatMap(\.keys))
        let admitted = Set(register.admitted(at: now).compactMap { $0.member?.actor })
        let unknown = members.filter { $0.keys.isEmpty && !admitted.contains($0.actor) }.prefix(Self.namedHostLimit).map(\.label)
        if isLast {
            objection = "\(name) is the last signer: add another with `patina ca add-signer` first, or pass --force"
        } else if !unknown.isEmpty {
            objection =
                "the keys of \(unknown.joined(separator: ", ")) are not known here, so their certificates may be revoked too: start or "
                + "remove those hosts, or pass --force"
        }
    }
}
