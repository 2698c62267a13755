import CNgtcp2
import PatinaProtocol

/// Why connections ended, in words.
extension QUICEndpoint {
    /// Logs the end of a connection. A refusal, by either side, is a warning that names the address and the reason.
    func describe(_ reason: ConnectionEnd, of connection: QUICConnection) {
        let remote = connection.remote
        let isHandshake = connection.phase == .handshaking
        switch reason {
        case .failed(let code) where isHandshake && code == NGTCP2_ERR_CRYPTO:
            let alert = tlsAlert(ngtcp2_conn_get_tls_alert(connection.handle))
            let why = connection.tls.verdict.map { "\($0) (TLS alert: \(alert))" } ?? "TLS alert: \(alert)"
            let hope = isUnproven(connection, reason) ? "; it is called back, and may show as a server that it is a member" : ""
            warn(of: remote, "refused the \(connection.role == .client ? "server" : "client") at \(remote): \(why)\(hope)")
        case .failed(let code):
            warn(of: remote, "the connection with \(remote) failed: \(libraryError(code))")
        case .closedByPeer where isGivenUp(patina_ngtcp2_close_reason(connection.handle)):
            logger.debug("QUIC: \(remote) gave up a connection in its handshake, as when both call at once and one connection is kept")
        case .closedByPeer:
            let words = closeWords(patina_ngtcp2_close_reason(connection.handle))
            if isHandshake, connection.role == .client {
                warn(of: remote, "\(remote) refused the connection: \(words)")
            } else {
                logger.info("QUIC: \(remote) closed the connection: \(words)")
            }
        case .reset:
            counters.resetsReceived += 1
            logger.info("QUIC: \(remote) has forgotten the connection (stateless reset)")
        case .idle:
            if connection === connection.peer?.active {
                logger.info("QUIC: lost \(remote): nothing came for \(configuration.idleTimeout)")
            }
        case .unanswered:
            // Of a member that is down this is told again and again.
            logger.debug("QUIC: no handshake with \(remote) within \(configuration.connectTimeout)")
        case .dropped:
            logger.debug("QUIC: dropped a connection with \(remote)")
        case .closed(_, let words):
            logger.debug("QUIC: closed a connection with \(remote): \(words)")
        }
    }

    /// Whoever is refused comes again every few seconds, mostly from another port: that is one line, and then a count.
    func warn(of remote: Address, _ words: String) {
        let host = Address(high: remote.high, low: remote.low, port: 0)
        guard var line = refusals.line(words, of: "\(host)", now: .now) else { return }
        line["reason"] = nil
        logger.warning("QUIC: \(words)", metadata: line)
    }

    /// Before a handshake is over QUIC hides why an application closes, behind APPLICATION_ERROR (RFC 9000, 10.2.3). Refusals are alerts.
    private func isGivenUp(_ error: ngtcp2_ccerr) -> Bool {
        withUnsafePointer(to: error, patina_ngtcp2_is_of_application) == 0 && error.error_code == 0xC
    }

    private func closeWords(_ error: ngtcp2_ccerr) -> String {
        var words =
            if withUnsafePointer(to: error, patina_ngtcp2_is_of_application) != 0 {
                "application code \(error.error_code)"
            } else if 0x100...0x1FF ~= error.error_code {
                "TLS alert: \(tlsAlert(UInt8(error.error_code - 0x100)))"
            } else {
                "transport error 0x\(String(error.error_code, radix: 16))"
            }
        if let reason = error.reason, error.reasonlen > 0 {
            // The peer chose these bytes: nothing but printable ASCII goes into the log.
            let printable = UnsafeBufferPointer(start: reason, count: min(error.reasonlen, 200)).map { 32...126 ~= $0 ? $0 : 63 }
            words += ", \"\(String(decoding: printable, as: UTF8.self))\""
        }
        return words
    }
}
