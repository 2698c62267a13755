import PatinaProtocol

/// Detects members that advertise an IPv6 address while this node's socket is bound to IPv4, so that it cannot reach them.
struct AddressFamilyMismatches {
    /// The number of members tracked. One is enough to show the misconfiguration.
    private static let limit = 16

    private var addresses: [ActorID: Address] = [:]

    /// - Parameter members: all known members. Entries for others may be dropped.
    /// - Returns: the message to log; nil if the member is reachable or was already reported.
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

    /// One message for each such member that is still known.
    func problems(_ members: [Member]) -> [String] {
        members.compactMap { member in addresses[member.record.actor].map { Self.words(member.record.actor, $0) } }
    }

    private static func words(_ actor: ActorID, _ address: Address) -> String {
        "the member \(actor) advertises \(address), which this node's IPv4 socket cannot reach: give that member an IPv4 "
            + "address in gossip.external_addr, or set gossip.bind_addr = \"[::]:\(BootstrapEntry.defaultPort)\" here"
    }
}
