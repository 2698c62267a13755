/// Advertises an automatically detected region.
extension Membership {
    /// Advertises the region that this node has detected. This needs a new generation, because attributes never change within one.
    mutating func advertise(foundRegion region: UInt64, now: Instant, into outputs: inout [Output]) {
        guard phase == .running, identity.record.generation < MemberClaim.counterLimit else { return }
        var content = ByteWriter()
        content.write(region)
        attributesView -= Membership.attributesElement(identity.record, identity.attributes)
        identity.attributes = identity.attributes.with(.foundRegion, content.bytes)
        attributesView += Membership.attributesElement(identity.record, identity.attributes)
        let linked = joinStorm.links.map(\.peer.address)
        changeIdentity(generation: identity.record.generation + 1, incarnation: 0)
        // These peers' links belong to the previous generation. They must learn of the new one so that they link again.
        for address in linked { send(.gossip, to: address, reliably: true, into: &outputs) }
        pendingChanges.note(MemberTable.own, isUrgent: false, now: now)
        spread(MemberTable.own, now: now, into: &outputs)
    }

    /// Changes whenever a member joins, departs, refutes a claim or changes its attributes.
    var revision: UInt64 { view.low ^ attributesView.low }
}
