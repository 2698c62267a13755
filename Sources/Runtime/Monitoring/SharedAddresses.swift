import PatinaProtocol

/// Detects members that advertise another member's address, typically from a copied configuration file, and are therefore unreachable.
///
/// A reinstalled machine also shares its address with its old identity for a while, but there it is the older member that goes down.
struct SharedAddresses {
    /// For each member that joined at an address already in use, the member that was using it.
    private var earlier: [ActorID: ActorID] = [:]
    /// The members that went down for that reason, each with the member that responds instead, in ascending order.
    private var hidden: [(ActorID, ActorID)] = []

    mutating func joined(_ member: MemberRecord, _ members: [Member]) {
        hidden.removeAll { $0.0 == member.actor }
        earlier[member.actor] =
            members.first { $0.state == .alive && $0.record.address == member.address && $0.record.actor != member.actor }?.record.actor
    }

    mutating func left(_ member: MemberRecord) {
        earlier[member.actor] = nil
        hidden.removeAll { $0.0 == member.actor }
    }

    /// The unreachable members with the members that respond instead, as long as both are known and the latter is alive.
    ///
    /// - Parameters:
    ///   - own: this node. While it has peers, a member that went down at its address is its own old identity.
    ///   - isAlone: this node reaches no peer.
    func unreachable(_ members: [Member], own: ActorID?, isAlone: Bool) -> [(ActorID, ActorID)] {
        hidden.filter { actor, holder in
            (holder != own || isAlone) && members.contains { $0.record.actor == actor }
                && members.contains { $0.record.actor == holder && $0.state == .alive }
        }
    }

    /// The other member that responds at the address of one that went down; nil if there is none.
    mutating func holder(insteadOf member: MemberRecord, _ members: [Member]) -> ActorID? {
        guard let holder = earlier.removeValue(forKey: member.actor) else { return nil }
        let answers = members.contains { $0.record.actor == holder && $0.state == .alive && $0.record.address == member.address }
        guard answers else { return nil }
        hidden.append((member.actor, holder))
        hidden.sort { $0.0 < $1.0 }
        return holder
    }
}
