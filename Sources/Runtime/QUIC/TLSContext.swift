import CGnuTLS
import CNgtcp2
import Glibc

/// What certificate files make of an endpoint: whom it shows itself as, and whom it trusts. Nothing changes once it is made.
///
/// Unchecked because the compiler does not know that GnuTLS only reads what is behind the pointers.
final class TLSIdentity: @unchecked Sendable {
    let serverCredentials: TLSCredentials
    let clientCredentials: TLSCredentials
    /// Servers demand a certificate that chains to the authority.
    let verifiesClients: Bool
    /// Clients demand a certificate that chains to the authority and names the address.
    let verifiesServers: Bool
    /// The same after a restart with the same key file, so that a restarted endpoint can end connections that it forgot.
    let resetSecret: [UInt8]

    /// Reads the files; blocks.
    ///
    /// - Throws: `QUICError.file` for a file that is missing, unreadable or unfit; `QUICError.library`.
    init(_ security: QUICSecurity, reading files: TLSFiles = TLSFiles()) throws(QUICError) {
        serverCredentials = try TLSCredentials(reading: files)
        clientCredentials = try TLSCredentials(reading: files)
        switch security {
        case .mutualTLS(let certificate, let key, let authority, let client):
            let server = QUICKeyPair(certificate: certificate, key: key)
            try serverCredentials.present(server)
            try serverCredentials.trust(authorityFile: authority)
            try clientCredentials.present(try Self.caller(server, client, files))
            try clientCredentials.trust(authorityFile: authority)
            verifiesClients = true
            verifiesServers = true
            resetSecret = Self.secret(from: try files.read(key))
        case .serverTLS(let certificate, let key, let authority):
            let server = QUICKeyPair(certificate: certificate, key: key)
            try serverCredentials.present(server)
            // Others may demand what this one does not.
            try clientCredentials.present(server)
            if let authority { try clientCredentials.trust(authorityFile: authority) }
            verifiesClients = false
            verifiesServers = authority != nil
            resetSecret = Self.secret(from: try files.read(key))
        case .plaintext:
            try serverCredentials.present(try EphemeralCertificate())
            verifiesClients = false
            verifiesServers = false
            // There is no secret to derive it from, and nothing that it would protect.
            resetSecret = Self.secret(from: Array("patina plaintext".utf8))
        }
    }

    /// What a node shows to those whom it calls: what says that it is a member's, else what it shows as a server.
    private static func caller(_ server: QUICKeyPair, _ client: QUICKeyPair?, _ files: TLSFiles) throws(QUICError) -> QUICKeyPair {
        if let client {
            // Files that cannot be used are named, also when they are not.
            try TLSCredentials(reading: files).present(client)
            let certificate = try MemberCertificate(try files.read(client.certificate), of: client.certificate)
            if certificate.isMembers, certificate.isForClients { return client }
        }
        guard try MemberCertificate(try files.read(server.certificate), of: server.certificate).isForClients else {
            if let client {
                throw .file(
                    path: client.certificate,
                    reason: "does not say that it is a member's: it needs the name \(MemberCertificate.name), as those of `patina tls "
                        + "client generate` have, or gossip.tls.cert_file has to be for clients as well")
            }
            throw .file(
                path: server.certificate,
                reason: "is for servers alone (extendedKeyUsage), and a node shows it to those whom it calls as well: make one for both "
                    + "with `patina tls server generate`, or add gossip.tls.client with one of `patina tls client generate`")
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

/// What all TLS sessions of an endpoint share. Used on the endpoint's loop.
final class TLSContext {
    private let place: RenewedIdentity
    /// Of the connections that begin from now on; each keeps the one that it began with.
    var identity: TLSIdentity { place.identity }
    /// Signs the tokens of Retry packets.
    let retrySecret: [UInt8]
    let priority: gnutls_priority_t

    var resetSecret: [UInt8] { identity.resetSecret }

    /// TLS 1.3 with the ciphers and groups that QUIC knows.
    private static let algorithms =
        "NORMAL:-VERS-ALL:+VERS-TLS1.3:-CIPHER-ALL:+AES-128-GCM:+AES-256-GCM:+CHACHA20-POLY1305:+AES-128-CCM:"
        + "-GROUP-ALL:+GROUP-X25519:+GROUP-SECP256R1:+GROUP-SECP384R1:+GROUP-SECP521R1:%DISABLE_TLS13_COMPAT_MODE"

    /// - Throws: as `TLSIdentity`.
    init(_ security: QUICSecurity) throws(QUICError) {
        place = try RenewedIdentity(security)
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

/// GnuTLS's words for a TLS alert.
func tlsAlert(_ alert: UInt8) -> String {
    gnutls_alert_get_name(gnutls_alert_description_t(rawValue: UInt32(alert))).map { String(cString: $0) } ?? "alert \(alert)"
}
