extension Membership {
    /// Tells the cluster which region this node has found to be its own. That takes a new generation: attributes never change within one.
    mutating func say(foundRegion region: UInt64, now: Instant, into outputs: inout [Output]) {
        guard phase == .running, identity.record.generation < MemberClaim.counterLimit else { return }
        var content = ByteWriter()
        content.write(region)
        attributesView -= Membership.attributesElement(identity.record, identity.attributes)
        identity.attributes = identity.attributes.with(.foundRegion, content.bytes)
        attributesView += Membership.attributesElement(identity.record, identity.attributes)
        let linked = crowd.links.map(\.peer.address)
        changeIdentity(generation: identity.record.generation + 1, incarnation: 0)
        // Their links were to the former generation: they have to know, so that they make new ones.
        for address in linked { send(.gossip, to: address, reliably: true, into: &outputs) }
        unseen.note(MemberTable.own, isUrgent: false, now: now)
        spread(MemberTable.own, now: now, into: &outputs)
    }

    /// Another number whenever members come, go, object or say something else of themselves.
    var revision: UInt64 { view.low ^ attributesView.low }
}
