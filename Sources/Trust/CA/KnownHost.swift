import PatinaHost
import PatinaProtocol

/// A member as the CA's decisions see it.
struct KnownHost: Hashable, Sendable {
    let actor: ActorID
    let address: Address
    /// Nil and empty while the member has not been heard from.
    var name: String?
    var keys: [PublicKeyID] = []
    var isPresent = true
    var isEphemeral = false
    /// The intermediate CAs whose keys it has proved to have, although their grants name another host key.
    var provenSigners: [PublicKeyID] = []

    var label: String { name ?? "\(address)" }

    /// Whether it may be this signer with a new host key. It may just as well be another machine.
    func resembles(_ grant: SignerGrant) -> Bool { address == grant.address && (name ?? grant.host) == grant.host }
}

extension [KnownHost] {
    /// The members of the node's cluster. The register knows the hosts that died before the node started.
    init(_ status: HostDirectory) {
        let remembered = Dictionary(status.register.hosts.map { ($0.record.actor, $0) }) { first, _ in first }
        self = status.hosts.compactMap { report -> KnownHost? in
            if case .leftBehind = report.member.standing { return nil }
            let (member, attributes) = (report.member.member, report.member.member.attributes)
            let earlier = remembered[member.record.actor]
            return KnownHost(
                actor: member.record.actor, address: member.record.address, name: attributes.host ?? earlier?.name,
                keys: attributes.keyIDs.isEmpty ? earlier?.keysInUse ?? [] : attributes.keyIDs,
                isPresent: report.member.standing == .remembered && member.state.isPresent,
                isEphemeral: attributes.isEphemeral || earlier?.isEphemeral == true)
        }
    }

    /// The members that are this signer, present ones first. There are several if the host got a new database.
    func holding(_ grant: SignerGrant) -> [KnownHost] {
        let withKey = filter { $0.keys.contains(grant.hostKey) || $0.provenSigners.contains(grant.certificate.key) }
        // Hosts may share a key.
        let closest = withKey.filter { $0.name == grant.host || $0.address == grant.address }
        return (closest.isEmpty ? withKey : closest).sorted { $0.isPresent && !$1.isPresent }
    }

    /// The last known addresses of those signers that are not present.
    func addresses(ofAbsent grants: [SignerGrant]) -> [Address] {
        grants.compactMap { grant in
            let host = holding(grant).first
            return host?.isPresent == true ? nil : host?.address ?? grant.address
        }
    }

    /// The grants that a host takes with it when it is removed from the cluster.
    func grants(of removed: KnownHost, among grants: [SignerGrant]) -> [SignerGrant] {
        let all = filter { $0.actor != removed.actor } + [removed]
        return grants.filter { grant in
            let holders = all.holding(grant)
            // A dead signer with a new host key cannot prove anything, and its intermediate CA must not outlast it.
            if holders.isEmpty { return removed.resembles(grant) }
            // A host with a new database leaves a dead member behind, and is still the signer when that member is removed.
            return holders.contains(removed) && !holders.contains { $0.isPresent && $0 != removed }
        }
    }

    /// The hosts that a rotation waits for. One that is down may be a signer, or run a release that cannot follow the rotation later.
    var indispensable: [KnownHost] {
        let successors = Successors(filter(\.isPresent).map { ($0.address, $0.name) })
        return filter { $0.isPresent || !$0.isEphemeral && !successors.replace($0.address, named: $0.name) }
    }

    /// The hosts that can tell `asker` whether these signers are revoked.
    func witnesses(for grants: [SignerGrant], asker: ActorID) -> [KnownHost] {
        let holders = grants.flatMap(holding)
        return indispensable.filter { $0.actor != asker && !holders.contains($0) }
    }
}
