import CGnuTLS
import CNgtcp2
import Glibc

/// The immutable TLS credentials of an endpoint, loaded from its certificate files: what it presents and which CAs it trusts.
///
/// `Sendable` is unchecked because the compiler cannot know that GnuTLS only reads through the pointers.
final class TLSIdentity: @unchecked Sendable {
    let serverCredentials: TLSCredentials
    let clientCredentials: TLSCredentials
    /// As a server, require a client certificate that chains to the CA.
    let verifiesClients: Bool
    /// As a client, require a server certificate that chains to the CA and names the address.
    let verifiesServers: Bool
    /// Derived from the key file, so that a restarted endpoint can send stateless resets for the connections that it lost.
    let resetSecret: [UInt8]

    /// Reads the files. Blocks.
    ///
    /// - Throws: `QUICError.file` for a missing, unreadable or invalid file; `QUICError.library`.
    init(_ security: QUICSecurity, reading files: TLSFiles = TLSFiles()) throws(QUICError) {
        serverCredentials = try TLSCredentials(reading: files)
        clientCredentials = try TLSCredentials(reading: files)
        switch security {
        case .mutualTLS(let certificate, let key, let ca, let client):
            let server = QUICKeyPair(certificate: certificate, key: key)
            try serverCredentials.present(server)
            try serverCredentials.trust(caFile: ca)
            try clientCredentials.present(try Self.caller(server, client, files))
            try clientCredentials.trust(caFile: ca)
            verifiesClients = true
            verifiesServers = true
            resetSecret = Self.secret(from: try files.read(key))
        case .serverTLS(let certificate, let key, let ca):
            let server = QUICKeyPair(certificate: certificate, key: key)
            try serverCredentials.present(server)
            // Peers may require a client certificate even though this node does not.
            try clientCredentials.present(server)
            if let ca { try clientCredentials.trust(caFile: ca) }
            verifiesClients = false
            verifiesServers = ca != nil
            resetSecret = Self.secret(from: try files.read(key))
        case .plaintext:
            try serverCredentials.present(try EphemeralCertificate())
            verifiesClients = false
            verifiesServers = false
            // Plaintext mode has no secret to derive this from, and nothing to protect.
            resetSecret = Self.secret(from: Array("patina plaintext".utf8))
        }
    }

    /// The certificate for outgoing connections: the client certificate if it has the member name, otherwise the server certificate.
    private static func caller(_ server: QUICKeyPair, _ client: QUICKeyPair?, _ files: TLSFiles) throws(QUICError) -> QUICKeyPair {
        if let client {
            // Report unusable client files even if they end up unused.
            try TLSCredentials(reading: files).present(client)
            let certificate = try MemberCertificate(try files.read(client.certificate), of: client.certificate)
            if certificate.hasMemberName, certificate.isForClients { return client }
        }
        guard try MemberCertificate(try files.read(server.certificate), of: server.certificate).isForClients else {
            if let client {
                throw .file(
                    path: client.certificate,
                    reason: "is not a member certificate: it needs the DNS name \(MemberCertificate.name), which `patina tls client "
                        + "generate` adds, or gossip.tls.cert_file must allow client authentication")
            }
            throw .file(
                path: server.certificate,
                reason: "allows only server authentication (extendedKeyUsage), but a node also uses it as a client; generate one for "
                    + "both with `patina tls server generate`, or set gossip.tls.client to one from `patina tls client generate`")
        }
        return server
    }

    private static func secret(from material: [UInt8]) -> [UInt8] {
        let label = Array("patina stateless reset".utf8)
        var digest = [UInt8](repeating: 0, count: 32)
        let result = gnutls_hmac_fast(GNUTLS_MAC_SHA256, label, label.count, material, material.count, &digest)
        precondition(result == 0, "GnuTLS cannot compute HMAC-SHA256")
        return digest
    }
}

/// The state that all TLS sessions of an endpoint share. It is used on the endpoint's loop.
final class TLSContext {
    private let place: ReloadableIdentity
    /// The identity for new connections. Each connection keeps the one that it started with.
    var identity: TLSIdentity { place.identity }
    /// Signs the tokens of Retry packets.
    let retrySecret: [UInt8]
    let priority: gnutls_priority_t

    var resetSecret: [UInt8] { identity.resetSecret }

    /// TLS 1.3 with the ciphers and groups that QUIC supports.
    private static let algorithms =
        "NORMAL:-VERS-ALL:+VERS-TLS1.3:-CIPHER-ALL:+AES-128-GCM:+AES-256-GCM:+CHACHA20-POLY1305:+AES-128-CCM:"
        + "-GROUP-ALL:+GROUP-X25519:+GROUP-SECP256R1:+GROUP-SECP384R1:+GROUP-SECP521R1:%DISABLE_TLS13_COMPAT_MODE"

    /// - Throws: as `TLSIdentity`.
    init(_ security: QUICSecurity) throws(QUICError) {
        place = try ReloadableIdentity(security)
        var random = [UInt8](repeating: 0, count: 32)
        random.withUnsafeMutableBytes { fillRandom($0) }
        retrySecret = random
        var made: gnutls_priority_t?
        let result = gnutls_priority_init(&made, TLSContext.algorithms, nil)
        guard result == 0, let made else { throw .library(call: "gnutls_priority_init", reason: tlsError(result)) }
        priority = made
    }

    deinit { gnutls_priority_deinit(priority) }
}

/// The name of a TLS alert.
func tlsAlert(_ alert: UInt8) -> String {
    gnutls_alert_get_name(gnutls_alert_description_t(rawValue: UInt32(alert))).map { String(cString: $0) } ?? "alert \(alert)"
}
