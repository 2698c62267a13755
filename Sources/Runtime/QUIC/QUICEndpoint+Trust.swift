import CGnuTLS
import CNgtcp2
import Glibc
import PatinaAccess
import PatinaIO
import PatinaProtocol
import PatinaTrust

/// Applies revocations, changed credentials and expiry to the open connections, in both roles and on both sockets.
extension QUICEndpoint {
    /// Replaces the revocations, and closes the connections that they bar before it returns.
    func revoke(_ list: RevocationList) {
        loop.preconditionCurrent()
        guard list != tls.revocations else { return }
        tls.revocations = list
        reviewConnections()
    }

    /// Called once a second.
    func reviewIfDue() {
        if Int64(time(nil)) > trust.quietThrough { reviewConnections() }
    }

    /// Closes revoked connections at once, and queues those that need signatures to be verified or made.
    func reviewConnections() {
        guard !isClosing else { return }
        let now = Int64(time(nil))
        trust.quietThrough = .max
        trust.waiting.removeAll()
        for connection in openConnections where connection.enrollment == nil {
            if connection.tls.isRevoked {
                refuse(connection, .revoked)
            } else if connection.tls.needsVerification(now: now) || connection.owesCertificate {
                trust.waiting.append(connection)
            } else {
                scheduleReview(of: connection)
            }
        }
        reviewBatch()
    }

    /// Queues a connection whose peer has sent a new chain.
    func reviewSoon(_ connection: QUICConnection) {
        trust.waiting.append(connection)
        scheduleBatch()
    }

    /// Works in batches, because thousands of verifications would otherwise delay the probes for seconds.
    private func reviewBatch() {
        for _ in 0..<PeerTrust.reviewBatch {
            guard !isClosing, let connection = trust.waiting.popFirst() else { return trust.waiting.removeAll() }
            if connection.phase != .ended { review(connection) }
        }
        scheduleBatch()
    }

    private func scheduleBatch() {
        guard !trust.isReviewScheduled else { return }
        trust.isReviewScheduled = true
        loop.schedule(after: .milliseconds(1)) { [self] in
            trust.isReviewScheduled = false
            reviewBatch()
        }
    }

    private func review(_ connection: QUICConnection) {
        let wasExpired = connection.tls.verified?.isExpired == true
        if let refusal = connection.tls.review(now: Int64(time(nil))) { return refuse(connection, refusal) }
        if !wasExpired, connection.tls.verified?.isExpired == true {
            warn(
                of: connection.remote,
                "the certificate chain that \(connection.remote) presented has expired; its connection stays open, but a new one "
                    + "needs a renewed certificate")
        }
        if connection.owesCertificate { connection.sendCertificate() }
        if connection.phase == .established { remember(connection) }
        scheduleReview(of: connection)
    }

    private func scheduleReview(of connection: QUICConnection) {
        trust.quietThrough = min(trust.quietThrough, connection.owesCertificate ? 0 : connection.tls.verified?.validThrough ?? .max)
    }

    /// Called when a handshake has succeeded at both ends.
    func authenticated(_ connection: QUICConnection) {
        trust.accepted(by: connection.remote)
        reportAnswer(of: connection, isRefusal: false)
        remember(connection)
        scheduleReview(of: connection)
    }

    private func remember(_ connection: QUICConnection) {
        guard let verified = connection.tls.verified, let requirement = connection.tls.requirement else { return }
        let certificate = verified.certificate(under: tls.identity, purpose: requirement.purpose)
        trust.record(certificate, at: connection.remote, as: requirement.role) { peers[$0]?.connections.isEmpty == false }
    }

    private func refuse(_ connection: QUICConnection, _ refusal: CertificateRefusal) {
        count(refusal)
        warn(of: connection.remote, "closed the connection with \(connection.remote): \(refusal)")
        end(connection, .closed(refusal == .revoked ? Self.revoked : Self.untrusted, refusal.description))
    }

    func count(_ refusal: CertificateRefusal) {
        counters.certificatesRefused += 1
        if refusal == .revoked { counters.revokedRefused += 1 }
    }

    /// Records that the peer closed a connection because this host is revoked, and returns true, if it did so and is authenticated.
    ///
    /// Anyone on the path can forge a close in an Initial packet. A client stops accepting those when it has sent its Finished message.
    func noteRevocation(by connection: QUICConnection) -> Bool {
        guard connection.tls.verified != nil, connection.phase == .established || (connection.role == .client && connection.hasSentFinished)
        else { return false }
        let error = connection.peerCloseReason
        guard error.error_code == (error.isOfApplication ? Self.revoked : HandshakeRefusal.revoked.rawValue) else { return false }
        trust.revoked(by: connection.remote, now: .now)
        // Otherwise the peer has refused a chain that this host no longer uses.
        if !connection.tls.hasNewChain { reportAnswer(of: connection, isRefusal: true) }
        return true
    }

    private func reportAnswer(of connection: QUICConnection, isRefusal: Bool) {
        // The enrollment channel also accepts revoked clients.
        guard connection.enrollment == nil, let verified = connection.tls.verified else { return }
        trust.peerAnswered?(connection.remote, verified.chain.key, isRefusal)
    }
}

extension QUICConnection {
    /// The state of the certificate updates that the peer sends.
    struct UpdateReader {
        /// The stream of the newest update. Older ones are refused.
        var stream: Int64 = -1
        /// Nil unless that update is incomplete.
        var bytes: [UInt8]?
        /// Each update costs several signature verifications.
        var limit = RateLimit(burst: 20, perSecond: 2, now: .now)
    }

    var owesCertificate: Bool { phase == .established && tls.hasNewChain }

    /// Sends this end's current chain, unless the peer allows no further stream now. Older releases refuse the stream, and do not need it.
    func sendCertificate() {
        var id: Int64 = -1
        guard ngtcp2_conn_get_streams_bidi_left(handle) > 0, let update = tls.makeUpdate(),
            ngtcp2_conn_open_bidi_stream(handle, &id, nil) == 0
        else { return }
        send([StreamKind.certificate.rawValue] + update.bytes, asStream: id)
    }

    /// Handles data of the stream `updates.stream`, and returns whether more is expected.
    func certificateReceived(_ bytes: Slice<UnsafeBufferPointer<UInt8>>, isLast: Bool) -> Bool {
        updates.bytes? += bytes
        let isTooLong = updates.bytes?.count ?? 0 > CertificateUpdate.byteLimit
        guard isLast || isTooLong else { return true }
        guard let update = updates.bytes.take(), tls.verified != nil else { return false }
        if !isTooLong, updates.limit.take(now: .now) != nil, tls.receiveUpdate(update) {
            endpoint.reviewSoon(self)
        } else {
            endpoint.warn(of: remote, "ignored a certificate update from \(remote): it is invalid, too long, or one of too many")
        }
        return false
    }
}
