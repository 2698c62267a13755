/// Connects `WriteHandover` to the other state machines.
extension Node {
    /// The number of versions that a handover is waiting for.
    package var unconfirmedVersions: UInt64 { handover.unconfirmedCount }

    /// Injects a mutant of the simulator.
    package mutating func mutateHandover(_ mutant: HandoverMutant) { handover.mutant = mutant }

    /// Records that a peer has this node's current digest.
    mutating func noteAgreement(with peer: MemberRecord, now: Instant) {
        // In a larger cluster, this node would never know that all members have a version.
        guard handover.isWaiting || membership.members.count <= WriteHandover.followedMembers, let member = member(peer.actor),
            !member.attributes.isEphemeral
        else { return }
        handover.agrees(peer, with: ledger, tellsPosition: member.tellsPosition, now: now)
    }

    mutating func beginHandover(timeout: Duration, hasUnlistedHosts: Bool, now: Instant, into effects: inout Effects) {
        let peers = presentPeers
        let isPushing = !broadcast.usesOffers || peers.contains { !$0.attributes.features.contains(.offers) }
        sync.isLeaving = true
        handover.begin(ledger.completeVersions, timeout: timeout, isPushing: isPushing, hasUnlistedHosts: hasUnlistedHosts, now: now)
        // If the whole cluster is stopping, the last members need to know what the earlier ones had.
        guard peers.count <= WriteHandover.rememberedPeers, sync.standing != .removed else { return }
        for peer in peers where peer.tellsPosition { tellPosition(to: peer.record.actor, number: 0, into: &effects) }
    }

    mutating func advanceHandover(now: Instant, into effects: inout Effects) {
        noteServedParts()
        var handover = handover
        handover.served(at: broadcast.offered.ownServedAt)
        let outcome = handover.advance(
            ledger: ledger, hasPeers: membership.members.count > 1 && sync.standing != .removed, members: { permanentMembers }, now: now,
            into: &effects)
        self.handover = handover
        if let outcome { effects.append(notification: .handedOver(outcome)) }
    }

    /// Counts what the store has read for a peer's sync session as progress of the handover, which may begin during the response.
    @inline(__always)
    mutating func noteServed(_ reply: StoreReply, now: Instant) {
        if case .snapshot = reply { handover.served(at: now) }
        guard case .read(let chunks, _, _) = reply, !chunks.isEmpty else { return }
        handover.served(bytes: chunks.reduce(0) { $0 + $1.body.count }, at: now)
    }

    /// Counts the parts of a large value as progress too, because the store reads the value only once. All sessions share the uplink.
    mutating func noteServedParts() {
        let sessions = sync.served
        for session in sessions where session.large != nil {
            handover.served(bytes: session.byteLimit * sessions.count, at: session.liveness.heardAt)
        }
    }

    private var presentPeers: [Member] { membership.present.filter { $0.record.actor != configuration.actor } }

    /// The other members that are not ephemeral, nearest first. Those that only the previous run knew count as down.
    private var permanentMembers: [Member] {
        let known = members.filter { $0.record.actor != configuration.actor && !$0.attributes.isEphemeral }
            .sorted { ($0.roundTrip ?? .seconds(1_000), $0.record.actor) < ($1.roundTrip ?? .seconds(1_000), $1.record.actor) }
        return known + membership.unheard.map { Member(record: $0, incarnation: 0, state: .down) }
    }
}
