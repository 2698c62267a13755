/// Connects `WriteHandover` to the other state machines.
extension Node {
    /// The number of versions that a handover is waiting for.
    package var unconfirmedVersions: UInt64 { handover.unconfirmedCount }

    /// Injects the simulator's mutant `handover-sampled`.
    package mutating func sampleHandover() { handover.isSampling = true }

    mutating func beginHandover(timeout: Duration, now: Instant) {
        let isPushing = !broadcast.usesOffers || presentPeers.contains { !$0.attributes.features.contains(.offers) }
        handover.begin(timeout: timeout, isPushing: isPushing, now: now)
    }

    mutating func advanceHandover(now: Instant, into effects: inout Effects) {
        noteServedParts()
        var handover = handover
        handover.served(at: broadcast.offered.ownServedAt)
        let outcome = handover.advance(
            address: configuration.address, ledger: ledger, hasPeers: membership.members.count > 1,
            peers: { presentPeers.map(\.record.address) }, member: { member($0) }, now: now, into: &effects)
        self.handover = handover
        if let outcome { effects.append(notification: .handedOver(outcome)) }
    }

    /// Counts what the store has read for a peer's sync session as progress of the handover, which may begin during the response.
    @inline(__always)
    mutating func noteServed(_ reply: StoreReply, now: Instant) {
        if case .snapshot = reply { handover.served(at: now) }
        guard case .read(let chunks, _, _) = reply, chunks.contains(where: { $0.id.actor == configuration.actor }) else { return }
        handover.served(bytes: chunks.reduce(0) { $0 + $1.body.count }, at: now)
    }

    /// Counts the parts of a large value as progress too, because the store reads the value only once. All sessions share the uplink.
    mutating func noteServedParts() {
        let sessions = sync.served
        for session in sessions where session.large?.chunk.id.actor == configuration.actor {
            handover.served(bytes: session.byteLimit * sessions.count, at: session.liveness.heardAt)
        }
    }

    /// The other present members, nearest first.
    private var presentPeers: [Member] {
        membership.all.filter { $0.state.isPresent && $0.record.actor != configuration.actor }
            .sorted { ($0.roundTrip ?? .seconds(1_000), $0.record.actor) < ($1.roundTrip ?? .seconds(1_000), $1.record.actor) }
    }
}
