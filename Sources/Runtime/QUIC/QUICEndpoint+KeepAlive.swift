import CNgtcp2
import PatinaIO
import PatinaProtocol

/// Decides which idle connections are kept alive. SWIM probes every member in turn, so keeping all connections would cost memory and
/// keep-alives for each member of the cluster.
///
/// Each end decides for itself, and a connection *expires* only if neither keeps it. Expiry is not a failure, so reconnecting has no
/// backoff.
extension QUICEndpoint {
    /// Keeps the connection to `address` alive for `keepTime`, even beyond `idleConnections`. If it expires afterwards, the peer is
    /// reported as lost, so that the owner can ask again.
    func keepConnection(to address: Address, now: Instant) {
        loop.preconditionCurrent()
        peers[address]?.keptUntil = now + configuration.keepTime
    }

    /// Handles the expiry of the last connection to a peer.
    func expired(_ peer: QUICPeer) {
        (peer.failures, peer.attempts) = (0, [])
        if peer.keptUntil.take() != nil { note(.peerLost(peer.address)) }
        if peer.hasWork { connect(peer) }
    }

    /// Closes connections that could reach the peer's idle timeout before the next packet arrives there.
    func closeExpiring(of peer: QUICPeer) {
        while let active = peer.active, active.keepAlive.period == nil, active.isAtRest, active.keepAlive.isExpiring(now: .now) {
            end(active, .closed(Self.unused, "not in use"))
        }
    }

    /// Whether a connection ended only because it was unused.
    func hasExpired(_ connection: QUICConnection, _ reason: ConnectionEnd) -> Bool {
        guard connection.keepAlive.period == nil, connection.isAtRest else { return false }
        switch reason {
        case .idle, .closed(Self.unused, _): return true
        case .closedByPeer:
            let error = connection.peerCloseReason
            return error.isOfApplication && error.error_code == Self.unused
        case .closed, .failed, .reset, .unanswered, .dropped: return false
        }
    }
}

extension QUICConnection {
    /// The keep-alive state of a connection. Durations are in nanoseconds, as in ngtcp2.
    struct KeepAlive {
        /// The connection was established beyond `idleConnections`, and not by a call back.
        var isSurplus = false
        /// The smaller of the two ends' idle timeouts.
        var idleTimeout: Int64 = 0
        /// When the last packet arrived.
        var heardAt = Instant.zero
        /// The keep-alive interval; nil if this end sends none.
        var period: Int64?

        /// When a response becomes overdue. ngtcp2 would count from the last packet sent, even if it was lost.
        var overdueAt: Instant { Instant(nanoseconds: heardAt.nanoseconds + idleTimeout / 2) }

        func silence(now: Instant) -> Int64 { now.nanoseconds - heardAt.nanoseconds }
        func isExpiring(now: Instant) -> Bool { silence(now: now) > idleTimeout / 4 * 3 }
    }

    /// Closing the connection would lose nothing.
    var isAtRest: Bool { phase == .established && sessionCount == 0 && messageCount == 0 && assembledBytes == 0 }

    /// Initialises the keep-alive state after the handshake.
    func startKeepAlive(now: Instant) {
        let own = endpoint.configuration.idleTimeout.nanoseconds
        let theirs = Int64(clamping: ngtcp2_conn_get_remote_transport_params(handle)?.pointee.max_idle_timeout ?? 0)
        keepAlive = KeepAlive(
            isSurplus: endpoint.counters.connections > endpoint.configuration.idleConnections,
            idleTimeout: theirs > 0 ? min(own, theirs) : own, heardAt: now)
    }

    /// Starts or stops keep-alives according to the connection's use. An unanswered keep-alive is repeated sooner, because ngtcp2 need not
    /// retransmit it and the other end may send none.
    func updateKeepAlive(now: Instant) {
        guard phase == .established, let peer else { return }
        let isWanted = sessionCount > 0 || (peer.active === self && (!keepAlive.isSurplus || now < peer.keptUntil ?? now))
        let period = isWanted ? max(keepAlive.idleTimeout / (now < keepAlive.overdueAt ? 2 : 10), 1_000_000) : nil
        guard period != keepAlive.period else { return }
        keepAlive.period = period
        setKeepAliveTimeout()
    }

    func setKeepAliveTimeout() { ngtcp2_conn_set_keep_alive_timeout(handle, UInt64(keepAlive.period ?? 0)) }
}
