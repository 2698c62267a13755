import CNgtcp2
import PatinaProtocol

/// Callers who do not show that they are members: nodes of earlier releases show no certificate, or one that a program might have as well.
/// None of them is let in. Each is called back instead, and a node can show as a server what it is; the connection serves both directions.
extension QUICEndpoint {
    /// TLS's alert `certificate_required`.
    private static let certificateRequired: UInt8 = 116

    /// Whether the connection ended because the caller did not show that it is a member, which it may still be.
    func isUnproven(_ connection: QUICConnection, _ reason: ConnectionEnd) -> Bool {
        guard case .failed(NGTCP2_ERR_CRYPTO) = reason, connection.role == .server, connection.phase == .handshaking else { return false }
        return connection.tls.isUnproven || ngtcp2_conn_get_tls_alert(connection.handle) == Self.certificateRequired
    }

    /// Calls a refused caller, which the handshake has shown to be at its address.
    ///
    /// - Parameter source: the address of ours that it called.
    func callBack(_ address: Address, from source: Address?) {
        let now = Instant.now
        guard !isClosing, tls.identity.verifiesServers, callBackLimit.take(now: now) != nil else { return }
        let peer = peer(at: address)
        let isCalled = peer.connections.contains { connection in
            connection.phase == .handshaking
                || (connection.path.socket === socket && connection.source == source
                    && now - connection.establishedAt < configuration.connectTimeout)
        }
        guard !isCalled else { return }
        peer.callBack = QUICPeer.CallBack(source: source)
        connect(peer)
    }

    /// A connection to somebody who was called back stands. That one has forgotten older ones, or it would not have called.
    func calledBack(_ connection: QUICConnection, _ peer: QUICPeer) {
        guard peer.callBack != nil else { return }
        peer.callBack = nil
        // Its next call would be refused as well.
        connection.keeping.isSurplus = false
        warn(
            of: peer.address,
            "\(peer.address) has shown only as a server that it is a member: upgrade it, or give it certificates that say it "
                + "(`patina tls server generate`, `patina tls client generate`)")
        for other in peer.connections where other !== connection && isObsolete(other, since: connection) {
            end(other, .closed(QUICEndpoint.superseded, "superseded"))
        }
    }
}
