import CGnuTLS
import CNgtcp2
import Glibc
import PatinaProtocol
import PatinaTrust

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
    /// Nil in plaintext mode.
    let credentials: GossipCredentials?
    /// The certificates of `credentials.roots`, in the same order, and their keys.
    let rootList: TLSCertificateList?
    let rootKeys: Set<PublicKeyID>

    /// Whether an open connection is closed when the peer's chain expires. Only a host whose certificate is renewed automatically does
    /// that. Elsewhere all certificates tend to expire on the same day, and closing would turn a missed renewal into a total outage.
    var enforcesExpiry: Bool { credentials?.usesManagedChain == true }

    func chain(as role: QUICConnection.Role) -> CertificateChain? { role == .server ? credentials?.server : credentials?.client }

    /// The names under which `TLSFiles` holds the managed chains.
    private static let managedPaths = ["the renewed certificate", "the renewed client certificate"]

    /// Reads the files. Blocks.
    ///
    /// - Throws: `QUICError.file` for a missing, unreadable or invalid file; `QUICError.library`.
    init(_ security: QUICSecurity, managed: ManagedCredentials = ManagedCredentials(), reading files: TLSFiles = TLSFiles())
        throws(QUICError)
    {
        var files = files
        for (path, chain) in zip(Self.managedPaths, [managed.chain, managed.clientChain]) { files.replaced[path] = chain }
        serverCredentials = try TLSCredentials(reading: files)
        clientCredentials = try TLSCredentials(reading: files)
        var roots: [CertificateChain] = []
        var renewed: QUICKeyPair?
        switch security {
        case .mutualTLS(let certificate, let key, let ca, let client):
            let server = QUICKeyPair(certificate: certificate, key: key)
            renewed = try Self.renewal(of: server, files)
            try serverCredentials.present(renewed ?? server)
            roots = try Self.roots(in: ca, managed, files)
            let caller = try Self.caller(server, client, files)
            let renewedCaller = try Self.renewal(of: caller, files).flatMap { try? TLSIdentity.caller($0, nil, files) }
            try clientCredentials.present(renewedCaller ?? caller)
            verifiesClients = true
            verifiesServers = true
            resetSecret = Self.secret(from: try files.read(key))
        case .serverTLS(let certificate, let key, let ca):
            let server = QUICKeyPair(certificate: certificate, key: key)
            renewed = try Self.renewal(of: server, files)
            try serverCredentials.present(renewed ?? server)
            // Peers may require a client certificate even though this node does not.
            try clientCredentials.present(renewed ?? server)
            if let ca { roots = try Self.roots(in: ca, managed, files) }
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
        rootList = TLSCertificateList(der: roots.flatMap(\.certificates))
        rootKeys = Set(roots.map(\.key))
        if let server = serverCredentials.certificates.flatMap(CertificateChain.init),
            let client = clientCredentials.certificates.flatMap(CertificateChain.init)
        {
            credentials = GossipCredentials(
                server: server, client: client, roots: roots, usesManagedChain: renewed != nil, verifiesClients: verifiesClients)
        } else {
            credentials = nil
        }
        guard let rootList else { return }
        try serverCredentials.trust(rootList)
        try clientCredentials.trust(rootList)
    }

    /// The managed chain for the key of a pair; nil if there is none that fits this key.
    private static func renewal(of pair: QUICKeyPair, _ files: TLSFiles) throws(QUICError) -> QUICKeyPair? {
        let paths = managedPaths.filter { files.replaced[$0] != nil }
        guard !paths.isEmpty else { return nil }
        // Report unusable files even if they end up unused.
        try TLSCredentials(reading: files).present(pair)
        return paths.map { QUICKeyPair(certificate: $0, key: pair.key) }.first { (try? TLSCredentials(reading: files).present($0)) != nil }
    }

    private static func roots(in path: String, _ managed: ManagedCredentials, _ files: TLSFiles) throws(QUICError) -> [CertificateChain] {
        let all = try TLSCredentials(reading: files)
        try all.trust(caFile: path)
        if !managed.roots.isEmpty { try all.trust(managed.roots, of: "the CA certificates learned from the cluster") }
        return all.trusted.filter { !managed.retiredRoots.contains($0.key) }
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
    let reloadable: ReloadableIdentity
    /// The current identity. A handshake uses the one that it started with.
    var identity: TLSIdentity { reloadable.identity }
    var revocations = RevocationList()
    /// Signs the tokens of Retry packets.
    let retrySecret: [UInt8]
    let priority: gnutls_priority_t

    var resetSecret: [UInt8] { identity.resetSecret }

    /// TLS 1.3 with the ciphers and groups that QUIC supports.
    private static let algorithms =
        "NORMAL:-VERS-ALL:+VERS-TLS1.3:-CIPHER-ALL:+AES-128-GCM:+AES-256-GCM:+CHACHA20-POLY1305:+AES-128-CCM:"
        + "-GROUP-ALL:+GROUP-X25519:+GROUP-SECP256R1:+GROUP-SECP384R1:+GROUP-SECP521R1:%DISABLE_TLS13_COMPAT_MODE"

    /// - Throws: as `TLSIdentity`.
    init(_ security: QUICSecurity, managed: ManagedCredentials, reading files: TLSFiles) throws(QUICError) {
        reloadable = try ReloadableIdentity(security, managed: managed, reading: files)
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
