import PatinaProtocol

/// Finds members whose configuration tells the address of another one: a file that was copied. Nobody reaches them there.
///
/// A machine that is set up anew shares its address with its former self for a while. There the former one goes.
struct SharedAddresses {
    /// Members that joined while another one was there at their address, which is the value.
    private var earlier: [ActorID: ActorID] = [:]
    /// Those that went down for that reason, with who answered instead, in ascending order.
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

    /// Those that nobody reaches, with who answers instead, as long as both are remembered and the latter answers.
    ///
    /// - Parameters:
    ///   - own: this node. Who went down at its address is its own former self, as long as others are there.
    ///   - isAlone: this node reaches nobody.
    func unreachable(_ members: [Member], own: ActorID?, isAlone: Bool) -> [(ActorID, ActorID)] {
        hidden.filter { actor, holder in
            (holder != own || isAlone) && members.contains { $0.record.actor == actor }
                && members.contains { $0.record.actor == holder && $0.state == .alive }
        }
    }

    /// Who answers at the address of a member that went down; nil when it is its own.
    mutating func holder(insteadOf member: MemberRecord, _ members: [Member]) -> ActorID? {
        guard let holder = earlier.removeValue(forKey: member.actor) else { return nil }
        let answers = members.contains { $0.record.actor == holder && $0.state == .alive && $0.record.address == member.address }
        guard answers else { return nil }
        hidden.append((member.actor, holder))
        hidden.sort { $0.0 < $1.0 }
        return holder
    }
}
