import PatinaProtocol

/// Members whose addresses the socket of this node cannot reach: IPv6, from a socket that is bound to an IPv4 address.
struct ForeignFamilies {
    /// More are not named: one shows what is wrong.
    private static let limit = 16

    private var addresses: [ActorID: Address] = [:]

    /// - Parameter members: whoever is remembered. The others need no place any more.
    /// - Returns: what to say of the member; nil when it can be reached, or was named already.
    mutating func came(_ member: MemberRecord, bound: Address?, among members: [Member]) -> String? {
        guard let bound, bound.ipv4 != nil, member.address.ipv4 == nil else {
            addresses[member.actor] = nil
            return nil
        }
        guard addresses[member.actor] != member.address else { return nil }
        if addresses.count >= Self.limit {
            let present = Set(members.map(\.record.actor))
            addresses = addresses.filter { present.contains($0.key) }
            guard addresses.count < Self.limit else { return nil }
        }
        addresses[member.actor] = member.address
        return Self.words(member.actor, member.address)
    }

    /// A sentence for each that is still remembered.
    func problems(_ members: [Member]) -> [String] {
        members.compactMap { member in addresses[member.record.actor].map { Self.words(member.record.actor, $0) } }
    }

    private static func words(_ actor: ActorID, _ address: Address) -> String {
        "the member \(actor) tells the address \(address), which the IPv4 socket of this node cannot reach: give that one an IPv4 "
            + "address in gossip.external_addr, or this one gossip.bind_addr = \"[::]:\(BootstrapEntry.defaultPort)\""
    }
}
