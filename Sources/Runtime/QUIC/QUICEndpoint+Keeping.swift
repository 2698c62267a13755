import CNgtcp2
import PatinaIO
import PatinaProtocol

/// Which connections are kept alive while nothing is sent. Probes go to every member in turn, so that a node which kept all would pay
/// memory and keep-alives for each member of its cluster.
///
/// Each end decides for itself, and a connection *expires* only when neither keeps it. That is no failure: the next may be made at once.
extension QUICEndpoint {
    /// Keeps the connection to an address that something was just sent to, for `keepTime`, also beyond `idleConnections`. When it expires
    /// after that, the peer is told lost, so that the owner can ask again.
    func keepConnection(to address: Address, now: Instant) {
        loop.preconditionCurrent()
        peers[address]?.keptUntil = now + configuration.keepTime
    }

    /// The last connection to a peer has expired.
    func expired(_ peer: QUICPeer) {
        (peer.failures, peer.attempts) = (0, [])
        if peer.keptUntil.take() != nil { note(.peerLost(peer.address)) }
        if peer.hasWork { connect(peer) }
    }

    /// Closes the connections that the other end may have forgotten by the time that a packet gets there.
    func closeExpiring(of peer: QUICPeer) {
        while let active = peer.active, active.keeping.period == nil, active.isAtRest, active.keeping.isExpiring(now: .now) {
            end(active, .closed(Self.unused, "not in use"))
        }
    }

    /// Whether a connection ends for no other reason than that nobody had a use for it.
    func hasExpired(_ connection: QUICConnection, _ reason: ConnectionEnd) -> Bool {
        guard connection.keeping.period == nil, connection.isAtRest else { return false }
        switch reason {
        case .idle, .closed(Self.unused, _): return true
        case .closedByPeer:
            let error = patina_ngtcp2_close_reason(connection.handle)
            return withUnsafePointer(to: error, patina_ngtcp2_is_of_application) != 0 && error.error_code == Self.unused
        case .closed, .failed, .reset, .unanswered, .dropped: return false
        }
    }
}

extension QUICConnection {
    /// Times are in nanoseconds, as the library has them.
    struct Keeping {
        /// It was made when the endpoint had its `idleConnections` already, and by no call back.
        var isSurplus = false
        /// The shorter one of both ends.
        var idleTimeout: Int64 = 0
        /// When the last packet came.
        var heardAt = Instant.zero
        /// Between two keep-alives; nil: this end sends none.
        var period: Int64?

        /// From then on an answer is overdue. The library would count from the last packet that was sent, lost or not.
        var overdueAt: Instant { Instant(nanoseconds: heardAt.nanoseconds + idleTimeout / 2) }

        func silence(now: Instant) -> Int64 { now.nanoseconds - heardAt.nanoseconds }
        func isExpiring(now: Instant) -> Bool { silence(now: now) > idleTimeout / 4 * 3 }
    }

    /// Nothing is under way that its end would lose.
    var isAtRest: Bool { phase == .established && sessionCount == 0 && messageCount == 0 && assembledBytes == 0 }

    /// The handshake is over.
    func beginKeeping(now: Instant) {
        let own = endpoint.configuration.idleTimeout.nanoseconds
        let theirs = Int64(clamping: ngtcp2_conn_get_remote_transport_params(handle)?.pointee.max_idle_timeout ?? 0)
        keeping = Keeping(
            isSurplus: endpoint.counters.connections > endpoint.configuration.idleConnections,
            idleTimeout: theirs > 0 ? min(own, theirs) : own, heardAt: now)
    }

    /// Begins or stops to send keep-alives, as its use has changed. One without an answer is soon followed by another: ngtcp2 0.12 does
    /// not send it again, and the other end may send none.
    func weighKeepAlive(now: Instant) {
        guard phase == .established, let peer else { return }
        let isWanted = sessionCount > 0 || (peer.active === self && (!keeping.isSurplus || now < peer.keptUntil ?? now))
        let period = isWanted ? max(keeping.idleTimeout / (now < keeping.overdueAt ? 2 : 10), 1_000_000) : nil
        guard period != keeping.period else { return }
        keeping.period = period
        setKeepAliveTimeout()
    }

    func setKeepAliveTimeout() { ngtcp2_conn_set_keep_alive_timeout(handle, UInt64(keeping.period ?? 0)) }
}
