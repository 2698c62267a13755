/// Finds out quickly what a node has missed, because its engine delays writes until then. Only a node with a `SyncStanding` does this.
///
/// Only a session counts, because a digest may be older than the start and does not say whether its sender has synced.
extension Sync {
    /// Peers that are not known to be level are worth a session.
    var isVerifying: Bool { standing != nil && standing != .removed && (standing != .current || !caughtUp.isComplete) }

    /// How long missing versions are left to broadcast. It delivers none from before the start.
    var graceTime: Duration { standing != nil && !caughtUp.isComplete ? .zero : configuration.graceTime }

    mutating func take(_ new: SyncStanding, now: Instant, into outputs: inout [Output]) {
        if standing == nil, new.isUnsynced { caughtUp.noteUnsynced() }
        standing = new
        if new == .removed { for session in served { reset(session.id, now: now, into: &outputs) } }
    }

    /// The first member that comes up has answered this node, so it is asked first.
    mutating func verify(arrived peer: ActorID, now: Instant, into outputs: inout [Output]) {
        if nextNumber == 0, round.preferred == nil { round.preferred = peer }
        hurryVerification(now: now, into: &outputs)
    }

    mutating func hurryVerification(now: Instant, into outputs: inout [Output]) {
        if isVerifying, round.hurried.count < CaughtUpTracker.wantedOfAny { plan(at: now, into: &outputs) }
    }

    /// A peer with which a session should be opened without the usual pause. Each gets one such session, and only one runs at a time.
    mutating func chooseHurriedServer(members: MemberTable) -> MemberRecord? {
        guard isVerifying, round.hurried.count < CaughtUpTracker.wantedOfAny, !own.contains(where: \.isUnderway) else { return nil }
        let candidates = unverifiedPeers(among: members).filter { !round.hurried.contains($0.actor) }
        guard let server = candidates.first(where: { $0.actor == round.preferred }) ?? random.element(of: candidates) else { return nil }
        if round.preferred == server.actor { round.preferred = nil }
        round.hurried.append(server.actor)
        return server
    }

    func unverifiedPeers(among members: MemberTable) -> [MemberRecord] {
        guard isVerifying else { return [] }
        let address = members.member(actor)?.address
        return members.filter { peer in
            guard peer.address != address, isAvailable(peer.actor) else { return false }
            return !caughtUp.isLevel(with: peer.actor) || standing?.isUnsynced == true && caughtUp.isWaiting(peer.actor)
        }
    }

    /// The start of a server's first response.
    func firstResponse(to client: ActorID, context: NodeContext) -> ByteWriter {
        var writer = envelope.writer()
        // Right after a start the client's features may be unknown. An older one skips the frame.
        let features = context.features(of: client)
        if let standing, tellsStanding, features.isEmpty || features.contains(.standings) {
            SyncFrame.standing(isLeaving ? .unsynced : standing).write(to: &writer)
        }
        return writer
    }
}
