import PatinaIO
import PatinaProtocol

extension QUICConnection {
    /// What is known of whether a connection still serves anybody. The endpoint looks at it once a second.
    struct Care {
        /// Since the last look, packets of this connection have come.
        private(set) var hasHeard = true
        /// Since the last look, the peer has acknowledged something that was sent on a stream.
        var hasProgress = false
        /// Looks in a row at which nothing had come, and at which nothing was acknowledged although something waited for that.
        private(set) var silentLooks = 0
        private(set) var stuckLooks = 0
        /// The member at the other end is suspected to be gone.
        var isDoubted = false
        /// Something was given to it to send since a packet came last. The silence of one that is not used says nothing, and a whole
        /// cluster would dial a suspect for it.
        var isInUse = false
        /// A new connection is being made in its place.
        var isBeingReplaced = false

        private static let patience = 3

        mutating func hear() { (hasHeard, isInUse) = (true, false) }

        mutating func look(isUnanswered: Bool) {
            silentLooks = hasHeard ? 0 : silentLooks + 1
            stuckLooks = isUnanswered && !hasProgress ? stuckLooks + 1 : 0
            if hasHeard { isDoubted = false }
            (hasHeard, hasProgress) = (false, false)
        }

        /// True when a new connection may do better. The path may have begun to drop large packets, which a new one finds out, while the
        /// library never makes its packets smaller; the peer may have been started again and know nothing of this one.
        var isFailing: Bool {
            (stuckLooks >= Self.patience && !hasProgress) || (isDoubted && isInUse && silentLooks >= 1 && !hasHeard)
        }
    }
}

/// Looks after connections that live, and serve nobody well any more. A new one takes a round trip; what was on its way is repaired as
/// after any loss.
extension QUICEndpoint {
    private static let period = Duration.seconds(1)
    /// Who looks later than this has stood still: a suspended machine, a stopped process.
    private static let standstill = Duration.milliseconds(1_500)
    /// From then on the library waits more than a second before it tries again.
    private static let unansweredAttempt = Duration.milliseconds(900)

    /// Looks at every connection once a second.
    func careLater() {
        let due = Instant.now + Self.period
        care = loop.schedule(at: due) { [self] in
            let late = Instant.now - due
            if late > Self.standstill { renewAfterStandstill(late) } else { lookAtConnections() }
            careLater()
        }
    }

    /// Both ends take the pause for the latency of the path, and would send a few packets every some seconds for a minute.
    private func renewAfterStandstill(_ late: Duration) {
        guard counters.connections > 0 else { return }
        logger.info("QUIC: this process stood still for \(late.milliseconds) ms; connecting anew")
        closeConnections(because: "stood still")
    }

    private func lookAtConnections() {
        for peer in peers.values {
            for connection in peer.connections where connection.phase == .established {
                connection.care.look(isUnanswered: connection.isUnanswered)
            }
            if let active = peer.active, active.care.isFailing { replace(active, of: peer) }
        }
    }

    /// Dials beside a connection that fails. It is kept until the new one is there: perhaps the path was cut, and comes back.
    private func replace(_ connection: QUICConnection, of peer: QUICPeer) {
        guard !peer.connections.contains(where: { $0.phase == .handshaking }) else { return }
        connection.care.isBeingReplaced = true
        connect(peer)
    }

    /// A new connection is there: ends those in whose place it was made.
    func endReplaced(by connection: QUICConnection, of peer: QUICPeer) {
        for other in peer.connections where other !== connection && other.care.isFailing {
            logger.info("QUIC: a new connection to \(peer.address) works, over the old one nothing got through")
            end(other, .closed(QUICEndpoint.reconnecting, "replaced"))
        }
    }

    /// Gives up the attempts to replace a connection over which things get through again.
    func keepIfBack(_ connection: QUICConnection) {
        guard connection.care.isBeingReplaced, !connection.care.isFailing, let peer = connection.peer else { return }
        connection.care.isBeingReplaced = false
        for attempt in peer.connections where attempt.phase == .handshaking && attempt.role == .client && !attempt.hasCompleted {
            end(attempt, .closed(QUICEndpoint.superseded, "the old connection is back"))
        }
    }

    /// The member at `address` does not answer. If what is sent over its connections gets no answer either, new ones are made: it may have
    /// been started again and know nothing of them.
    func renewConnections(to address: Address) {
        loop.preconditionCurrent()
        guard !isClosing, let peer = peers[address] else { return }
        for connection in peer.connections { connection.care.isDoubted = true }
    }

    /// The member at `address` is there again, as others say. The pauses that its absence has led to are over: those between attempts,
    /// and those in which the library repeats the first packet of one. `attemptsPerMinute` still holds.
    func endPauses(towards address: Address) {
        loop.preconditionCurrent()
        // An attempt that finds no room would drop what waits.
        guard !isClosing, let peer = peers[address], counters.connections < configuration.connections else { return }
        (peer.failures, peer.notBefore) = (0, .zero)
        if let retry = peer.retry.take() {
            retry.cancel()
            return connectIfWanted(peer)
        }
        let now = Instant.now
        let sleeper = peer.connections.first {
            $0.role == .client && !$0.hasCompleted && $0.keeping.heardAt == .zero && now - $0.startedAt > Self.unansweredAttempt
        }
        // Who is called back was there a moment ago.
        guard let sleeper, peer.callBack == nil else { return }
        // The new one first: with the last connection goes all that waits for one.
        let before = peer.connections.count
        connect(peer)
        if peer.connections.count > before { end(sleeper, .closed(QUICEndpoint.superseded, "the peer is back")) }
    }
}
