import CNgtcp2
import PatinaProtocol

/// Logs why connections ended.
extension QUICEndpoint {
    /// Logs the end of a connection. A rejection by either side is a warning with the address and the reason.
    func describe(_ reason: ConnectionEnd, of connection: QUICConnection) {
        let remote = connection.remote
        let isHandshake = connection.phase == .handshaking
        switch reason {
        case .failed(let code) where isHandshake && code == NGTCP2_ERR_CRYPTO && connection.tls.violation == nil:
            let alert = tlsAlert(
                connection.tls.closeCode.map { UInt8(truncatingIfNeeded: $0.rawValue) } ?? ngtcp2_conn_get_tls_alert(connection.handle))
            let why = connection.tls.refusal.map { "\($0) (TLS alert: \(alert))" } ?? "TLS alert: \(alert)"
            if let refusal = connection.tls.refusal { count(refusal) }
            let hope = isUnproven(connection, reason) ? "; calling it back, so that it can prove its membership as a server" : ""
            warn(of: remote, "refused the \(connection.role == .client ? "server" : "client") at \(remote): \(why)\(hope)")
        case .failed(let code):
            warn(of: remote, "the connection with \(remote) failed: \(connection.tls.violation?.description ?? libraryError(code))")
        case .closedByPeer where isGivenUp(connection.peerCloseReason):
            logger.debug("QUIC: \(remote) abandoned a handshake, which is normal when both sides connect at once")
        case .closedByPeer where noteRevocation(by: connection):
            warn(of: remote, "\(remote) refuses this host because its certificate is revoked; the host was removed from the cluster")
        case .closedByPeer:
            let words = closeWords(connection.peerCloseReason)
            if isHandshake, connection.role == .client {
                warn(of: remote, "\(remote) refused the connection: \(words)")
            } else {
                logger.info("QUIC: \(remote) closed the connection: \(words)")
            }
        case .reset:
            counters.resetsReceived += 1
            logger.info("QUIC: \(remote) sent a stateless reset; it no longer knows the connection")
        case .idle:
            if connection === connection.peer?.active {
                logger.info("QUIC: lost \(remote): nothing received for \(configuration.idleTimeout)")
            }
        case .unanswered:
            // Debug level, because this recurs for as long as a member is down.
            logger.debug("QUIC: no handshake with \(remote) within \(configuration.connectTimeout)")
        case .dropped:
            logger.debug("QUIC: dropped a connection with \(remote)")
        case .closed(_, let words):
            logger.debug("QUIC: closed a connection with \(remote): \(words)")
        }
    }

    /// A rejected peer retries every few seconds, mostly from a new port, so this logs one line per host and then a count.
    func warn(of remote: Address, _ words: String) {
        let host = Address(high: remote.high, low: remote.low, port: 0)
        guard var line = refusals.line(words, of: "\(host)", now: .now) else { return }
        line["reason"] = nil
        logger.warning("QUIC: \(words)", metadata: line)
    }

    /// During the handshake QUIC replaces an application's close code with APPLICATION_ERROR (RFC 9000, 10.2.3). Rejections are TLS alerts
    /// instead.
    private func isGivenUp(_ error: ngtcp2_ccerr) -> Bool {
        !error.isOfApplication && error.error_code == 0xC
    }

    func closeWords(_ error: ngtcp2_ccerr) -> String {
        var words =
            if error.isOfApplication {
                "application code \(error.error_code)"
            } else if 0x100...0x1FF ~= error.error_code {
                "TLS alert: \(tlsAlert(UInt8(error.error_code - 0x100)))"
            } else {
                "transport error 0x\(String(error.error_code, radix: 16))"
            }
        if let reason = error.reason, error.reasonlen > 0 {
            // These bytes are untrusted, so only printable ASCII is logged.
            let printable = UnsafeBufferPointer(start: reason, count: min(error.reasonlen, 200)).map { 32...126 ~= $0 ? $0 : 63 }
            words += ", \"\(String(decoding: printable, as: UTF8.self))\""
        }
        return words
    }
}
