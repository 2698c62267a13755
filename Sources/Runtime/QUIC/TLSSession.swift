import CGnuTLS
import CNgtcp2
import Glibc

/// The GnuTLS session of one connection, including the verification of the peer. It must outlive its `ngtcp2_conn`.
final class TLSSession {
    let handle: gnutls_session_t
    /// GnuTLS keeps pointers to the credentials in it.
    private let identity: TLSIdentity
    private let reference: UnsafeMutablePointer<ngtcp2_crypto_conn_ref>
    /// The IP address that was dialled; nil in the server's role.
    private let host: String?
    /// Why the peer's certificate was rejected; nil if it was not.
    private(set) var verdict: String?
    /// The client's certificate is signed by the CA, but is not a member certificate.
    private(set) var isUnproven = false

    /// - Parameters:
    ///   - server: the IP address that the server's certificate must name; nil in the server's role.
    ///   - target: the user data of ngtcp2's callbacks. It must outlive this session.
    init(_ context: TLSContext, dialling server: String?, target: CallbackTarget) throws(QUICError) {
        let role = server == nil ? UInt32(GNUTLS_SERVER as Int32) : UInt32(GNUTLS_CLIENT as Int32)
        var made: gnutls_session_t?
        let result = gnutls_init(&made, role | GNUTLS_NO_AUTO_SEND_TICKET.rawValue)
        guard result == 0, let made else { throw .library(call: "gnutls_init", reason: tlsError(result)) }
        handle = made
        identity = context.identity
        host = server
        reference = .allocate(capacity: 1)
        reference.initialize(
            to: ngtcp2_crypto_conn_ref(
                get_conn: { reference in
                    guard let data = reference?.pointee.user_data else { return nil }
                    return Unmanaged<CallbackTarget>.fromOpaque(data).takeUnretainedValue().handle
                },
                user_data: Unmanaged.passUnretained(target).toOpaque()))
        try configure(context.priority)
    }

    deinit {
        gnutls_deinit(handle)
        reference.deallocate()
    }

    private func configure(_ priority: gnutls_priority_t) throws(QUICError) {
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
        var name = Array("patina/1".utf8)
        let count = UInt32(name.count)
        let result = name.withUnsafeMutableBufferPointer { name in
            var protocols = gnutls_datum_t(data: name.baseAddress, size: count)
            return gnutls_alpn_set_protocols(handle, &protocols, 1, GNUTLS_ALPN_MANDATORY.rawValue)
        }
        try check("gnutls_alpn_set_protocols", result)
        if isServer, identity.verifiesClients {
            gnutls_certificate_server_set_request(handle, GNUTLS_CERT_REQUIRE)
            // Without the list of CAs, a client presents whatever it has, and the log can say what is wrong with that.
            gnutls_certificate_send_x509_rdn_sequence(handle, 1)
        }
        if isServer ? identity.verifiesClients : identity.verifiesServers {
            gnutls_session_set_verify_function(handle) { session in
                guard let reference = gnutls_session_get_ptr(session)?.assumingMemoryBound(to: ngtcp2_crypto_conn_ref.self),
                    let data = reference.pointee.user_data,
                    let connection = Unmanaged<CallbackTarget>.fromOpaque(data).takeUnretainedValue().connection,
                    connection.tls.trustsPeer(of: connection)
                else { return GNUTLS_E_CERTIFICATE_VERIFICATION_ERROR }
                return 0
            }
        }
        gnutls_session_set_ptr(handle, reference)
    }

    // MARK: Peer verification

    /// Whether the peer's certificate is signed by the CA, currently valid, allowed for its role, and a member certificate.
    private func trustsPeer(of connection: QUICConnection) -> Bool {
        var count: UInt32 = 0
        guard let shown = gnutls_certificate_get_peers(handle, &count)?.pointee, count > 0, let certificate = MemberCertificate(der: shown)
        else {
            verdict = "the peer presented no readable certificate"
            return false
        }
        verdict = if let host { verifyServer(at: host, certificate, of: connection) } else { verifyClient(certificate) }
        return verdict == nil
    }

    /// Why a server's certificate is rejected; nil if it is accepted.
    private func verifyServer(at host: String, _ certificate: MemberCertificate, of connection: QUICConnection) -> String? {
        guard connection.peer?.callBack != nil else { return rejection(to: GNUTLS_KP_TLS_WWW_SERVER, host: host) }
        // A peer that is called back may have connected from an address that its certificate does not name.
        return rejection(to: GNUTLS_KP_TLS_WWW_SERVER) ?? (certificate.isMember ? nil : Self.foreign)
    }

    /// Why a client's certificate is rejected; nil if it is accepted.
    private func verifyClient(_ certificate: MemberCertificate) -> String? {
        if let rejection = rejection(to: GNUTLS_KP_TLS_WWW_CLIENT) { return rejection }
        isUnproven = !certificate.isMember
        return isUnproven ? Self.foreign : nil
    }

    private static let foreign = "the certificate is not a member certificate"

    /// Why GnuTLS rejects the peer's certificate for a purpose; nil if it is valid.
    private func rejection(to purpose: String, host: String? = nil) -> String? {
        var status: UInt32 = 0
        let result = withBytes(of: purpose) { purpose in
            var wanted = [gnutls_typed_vdata_st(type: GNUTLS_DT_KEY_PURPOSE_OID, data: purpose, size: 0)]
            guard let host else { return gnutls_certificate_verify_peers(handle, &wanted, 1, &status) }
            return withBytes(of: host) { host in
                wanted.append(gnutls_typed_vdata_st(type: GNUTLS_DT_DNS_HOSTNAME, data: host, size: 0))
                return gnutls_certificate_verify_peers(handle, &wanted, 2, &status)
            }
        }
        guard result == 0 else { return tlsError(result) }
        return status == 0 ? nil : tlsVerdict(status)
    }

    private func check(_ call: String, _ result: CInt) throws(QUICError) {
        guard result >= 0 else { throw .library(call: call, reason: tlsError(result)) }
    }
}

/// Calls `body` with the text as a mutable, NUL-terminated C string.
func withBytes(of text: String, _ body: (UnsafeMutablePointer<UInt8>?) -> CInt) -> CInt {
    var bytes = Array(text.utf8) + [0]
    return bytes.withUnsafeMutableBufferPointer { body($0.baseAddress) }
}
