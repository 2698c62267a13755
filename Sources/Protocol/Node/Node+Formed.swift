/// What a node that has not started yet says of itself: all that others would know of it, had the cluster formed long ago.
package struct FormedMember: Sendable {
    let claim: MemberClaim

    package var actor: ActorID { claim.record.actor }
}

/// A cluster that is there from the beginning, so that a large simulation need not pay for its forming.
extension Node {
    package var asFormedMember: FormedMember {
        let own = membership.identity
        return FormedMember(
            claim: MemberClaim(record: own.record, incarnation: own.incarnation, state: .alive, attributes: own.attributes.bytes[...]))
    }

    /// Takes members for alive without a word to anybody: they are no news, and no round trip to them is known. Call it once, before
    /// `Event.started`. Those beyond `Limits.members` are left out.
    ///
    /// - Parameter members: each once, in ascending order of actor; this node may be among them.
    package mutating func know(_ members: [FormedMember], now: Instant) {
        var unheard: [Membership.Output] = []
        var room = configuration.limits.members - 1
        membership.members.reserve(min(members.count, configuration.limits.members))
        for member in members where member.actor != configuration.actor && room > 0 {
            membership.adopt(member.claim, at: nil, isNews: false, now: now, into: &unheard)
            unheard.removeAll(keepingCapacity: true)
            room -= 1
        }
        // They have not just arrived.
        membership.crowd.clearArrivals()
        (membership.crowd.busyUntil, membership.crowd.learnt) = (.zero, 0)
    }
}
