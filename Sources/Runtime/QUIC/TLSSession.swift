import CGnuTLS
import CNgtcp2
import Glibc

/// The GnuTLS session of one connection, including the verification of the peer. It must outlive its `ngtcp2_conn`.
final class TLSSession {
    let handle: gnutls_session_t
    let context: TLSContext
    let role: QUICConnection.Role
    /// GnuTLS keeps pointers to the credentials in it.
    private let identity: TLSIdentity
    private let reference: UnsafeMutablePointer<ngtcp2_crypto_conn_ref>
    /// The IP address that was dialled; nil in the server's role.
    private let host: String?
    /// Why the handshake rejected the peer's certificate; nil if it did not.
    private(set) var refusal: CertificateRefusal?
    /// Replaces GnuTLS's alert when the handshake fails.
    var closeCode: HandshakeRefusal?
    private(set) var messages: TLSMessageReader
    /// The rule that the peer's CRYPTO data broke; nil if there was none.
    private(set) var violation: TLSMessageReader.Violation?
    /// What the peer's certificate had to satisfy, and the chain that does. Both are nil for a peer that is not verified.
    private(set) var requirement: PeerRequirement?
    var verified: VerifiedChain?
    /// A newer chain whose key the peer holds. It replaces `verified` once it passes, which may need a CA that this end learns later.
    var candidate: CertificateChain?
    /// This end's chain, as the peer last saw it.
    var presented: CertificateChain?

    /// - Parameters:
    ///   - server: the IP address that the server's certificate must name; nil in the server's role.
    ///   - isEnrolling: this is the client of an enrollment connection.
    ///   - target: the user data of ngtcp2's callbacks. It must outlive this session.
    init(_ context: TLSContext, dialling server: String?, isEnrolling: Bool, target: CallbackTarget) throws(QUICError) {
        let side = server == nil ? UInt32(GNUTLS_SERVER as Int32) : UInt32(GNUTLS_CLIENT as Int32)
        var made: gnutls_session_t?
        let result = gnutls_init(&made, side | GNUTLS_NO_AUTO_SEND_TICKET.rawValue)
        guard result == 0, let made else { throw .library(call: "gnutls_init", reason: tlsError(result)) }
        handle = made
        self.context = context
        role = server == nil ? .server : .client
        identity = context.identity
        presented = identity.chain(as: role)
        host = server
        messages = TLSMessageReader(isServer: server == nil)
        reference = .allocate(capacity: 1)
        reference.initialize(
            to: ngtcp2_crypto_conn_ref(
                get_conn: { reference in
                    guard let data = reference?.pointee.user_data else { return nil }
                    return Unmanaged<CallbackTarget>.fromOpaque(data).takeUnretainedValue().handle
                },
                user_data: Unmanaged.passUnretained(target).toOpaque()))
        try configure(context.priority, isEnrolling: isEnrolling)
    }

    deinit {
        gnutls_deinit(handle)
        reference.deallocate()
    }

    private func configure(_ priority: gnutls_priority_t, isEnrolling: Bool) throws(QUICError) {
        let isServer = host == nil
        let credentials = isServer ? identity.serverCredentials : identity.clientCredentials
        try check("gnutls_priority_set", gnutls_priority_set(handle, priority))
        try check(
            "gnutls_credentials_set",
            gnutls_credentials_set(handle, GNUTLS_CRD_CERTIFICATE, UnsafeMutableRawPointer(credentials.handle)))
        try check(
            "ngtcp2_crypto_gnutls_configure_session",
            isServer
                ? ngtcp2_crypto_gnutls_configure_server_session(handle) : ngtcp2_crypto_gnutls_configure_client_session(handle))
        try offer(isServer ? [Self.memberName, EnrollmentExchange.name] : [isEnrolling ? EnrollmentExchange.name : Self.memberName])
        if isServer {
            gnutls_handshake_set_post_client_hello_function(handle) { session in
                guard let connection = TLSSession.connection(of: session), connection.tls.acceptsHello(of: connection) else {
                    return GNUTLS_E_USER_ERROR
                }
                return 0
            }
        }
        let anyMessage = UInt32.max  // GNUTLS_HANDSHAKE_ANY, a macro that Swift cannot import.
        gnutls_handshake_set_hook_function(handle, anyMessage, GNUTLS_HOOK_PRE) { session, type, _, isIncoming, _ in
            // At these points the peer's extensions have been parsed, and ngtcp2 has no keys yet that it cannot use without them.
            guard type == (isIncoming != 0 ? GNUTLS_HANDSHAKE_FINISHED : GNUTLS_HANDSHAKE_SERVER_HELLO).rawValue else { return 0 }
            return TLSSession.connection(of: session).map { $0.tls.checkExtensions(of: $0) } ?? GNUTLS_E_INTERNAL_ERROR
        }
        if isServer, identity.verifiesClients {
            gnutls_certificate_server_set_request(handle, GNUTLS_CERT_REQUIRE)
            // Without the list of CAs, a client presents whatever it has, and the log can say what is wrong with that.
            gnutls_certificate_send_x509_rdn_sequence(handle, 1)
        }
        if isServer ? identity.verifiesClients : identity.verifiesServers || isEnrolling {
            gnutls_session_set_verify_function(handle) { session in
                guard let connection = TLSSession.connection(of: session), connection.tls.trustsPeer(of: connection) else {
                    return GNUTLS_E_CERTIFICATE_VERIFICATION_ERROR
                }
                return 0
            }
        }
        gnutls_session_set_ptr(handle, reference)
    }

    private static func connection(of session: gnutls_session_t?) -> QUICConnection? {
        guard let data = gnutls_session_get_ptr(session)?.assumingMemoryBound(to: ngtcp2_crypto_conn_ref.self).pointee.user_data else {
            return nil
        }
        return Unmanaged<CallbackTarget>.fromOpaque(data).takeUnretainedValue().connection
    }

    // MARK: The peer's messages

    /// Passes the peer's CRYPTO data to GnuTLS, as far as QUIC allows it. Returns zero or an ngtcp2 error code.
    func receive(_ bytes: UnsafeBufferPointer<UInt8>, at level: ngtcp2_encryption_level, of connection: OpaquePointer?) -> CInt {
        let known: TLSMessageReader.Level =
            switch level {
            case NGTCP2_ENCRYPTION_LEVEL_INITIAL: .initial
            case NGTCP2_ENCRYPTION_LEVEL_HANDSHAKE: .handshake
            default: .application
            }
        do {
            for message in try messages.read(bytes, at: known) {
                let result = ngtcp2_crypto_recv_crypto_data_cb(connection, level, 0, message, message.count, nil)
                guard result == 0 else { return result }
            }
            return 0
        } catch {
            violation = error
            return NGTCP2_ERR_CRYPTO
        }
    }

    /// QUIC requires two extensions that GnuTLS treats as optional (RFC 9001, sections 8.1 and 8.2). Returns zero or a GnuTLS error code.
    private func checkExtensions(of connection: QUICConnection) -> CInt {
        guard ngtcp2_conn_get_remote_transport_params(connection.handle) != nil else { return GNUTLS_E_MISSING_EXTENSION }
        var selected = gnutls_datum_t()
        return gnutls_alpn_get_selected_protocol(handle, &selected) == 0 ? 0 : GNUTLS_E_NO_APPLICATION_PROTOCOL
    }

    // MARK: ALPN

    private static let memberName = "patina/1"

    private func offer(_ names: [String]) throws(QUICError) {
        var bytes = names.flatMap(\.utf8)
        let result = bytes.withUnsafeMutableBufferPointer { bytes in
            var position = 0
            let protocols = names.map { name in
                defer { position += name.utf8.count }
                return gnutls_datum_t(data: bytes.baseAddress.map { $0 + position }, size: UInt32(name.utf8.count))
            }
            return gnutls_alpn_set_protocols(handle, protocols, UInt32(protocols.count), GNUTLS_ALPN_MANDATORY.rawValue)
        }
        try check("gnutls_alpn_set_protocols", result)
    }

    /// Called for each ClientHello, when the protocol has been selected. A connection that has asked for enrollment remains one of that
    /// kind, whatever a second ClientHello says.
    private func acceptsHello(of connection: QUICConnection) -> Bool {
        var selected = gnutls_datum_t()
        guard gnutls_alpn_get_selected_protocol(handle, &selected) == 0,
            UnsafeBufferPointer(start: selected.data, count: Int(selected.size)).elementsEqual(EnrollmentExchange.name.utf8)
        else { return true }
        guard connection.endpoint.admitEnrollment(connection) else { return false }
        if identity.verifiesClients { gnutls_certificate_server_set_request(handle, GNUTLS_CERT_REQUEST) }
        return true
    }

    // MARK: Peer verification

    /// The chain that the peer presented in the handshake; nil if there was none, or it is unreadable or too long.
    var peerChain: CertificateChain? {
        var count: UInt32 = 0
        guard let list = gnutls_certificate_get_peers(handle, &count), Int(count) <= CertificateChain.lengthLimit else { return nil }
        return CertificateChain(der: (0..<Int(count)).map { Array(UnsafeBufferPointer(start: list[$0].data, count: Int(list[$0].size))) })
    }

    private func trustsPeer(of connection: QUICConnection) -> Bool {
        // The handler of an enrollment request decides what the client's certificate is worth.
        if connection.enrollment != nil, role == .server { return true }
        guard let chain = peerChain else {
            refusal = .untrusted("the peer's chain is missing, unreadable, or longer than \(CertificateChain.lengthLimit) certificates")
            return false
        }
        if let call = connection.enrollment?.call {
            refusal = call.rejection(chain).map(CertificateRefusal.untrusted)
            return refusal == nil
        }
        // A peer that is called back may have connected from an address that its certificate does not name.
        refusal = verify(
            chain, PeerRequirement(role: role == .server ? .client : .server, host: connection.peer?.callBack == nil ? host : nil))
        if refusal != nil { (requirement, verified) = (nil, nil) }
        if refusal == .revoked { closeCode = .revoked }
        return refusal == nil
    }

    /// Returns nil if the chain is signed by the CA, currently valid, allowed for its role, and not revoked.
    private func verify(_ chain: CertificateChain, _ requirement: PeerRequirement) -> CertificateRefusal? {
        self.requirement = requirement
        verified = VerifiedChain(chain, under: identity)
        // First, so that a removed host learns the cause even after its certificate has expired, and is not called back.
        if isRevoked { return .revoked }
        var status: UInt32 = 0
        let result = withRequirements(purpose: requirement.purpose, host: requirement.host) {
            gnutls_certificate_verify_peers(handle, $0, $1, &status)
        }
        guard result == 0, status == 0 else { return .untrusted(result == 0 ? tlsVerdict(status) : tlsError(result)) }
        guard
            requirement.host != nil || TLSCertificateList(der: chain.certificates).map({ MemberCertificate(leafOf: $0) })?.isMember == true
        else {
            return .foreign
        }
        // The trusted CAs may have changed since the handshake began.
        return identity === context.identity ? nil : review(now: Int64(time(nil)))
    }

    private func check(_ call: String, _ result: CInt) throws(QUICError) {
        guard result >= 0 else { throw .library(call: call, reason: tlsError(result)) }
    }
}
