import CGnuTLS
import Glibc
import PatinaIO
import PatinaProtocol
import PatinaRuntime
import PatinaTrust

/// Creates a cluster's certificates: a CA, server and client certificates that identify nodes as members, and client certificates for
/// applications that use the HTTP API.
///
/// Keys are ECDSA P-384, stored as PKCS #8 in PEM with mode 0600. Subject names, validity periods and file names follow Corrosion.
public enum Certificates {
    public static let caCertificateFile = "ca_cert.pem"
    public static let caKeyFile = "ca_key.pem"
    public static let serverCertificateFile = "server_cert.pem"
    public static let serverKeyFile = "server_key.pem"
    public static let clientCertificateFile = "client_cert.pem"
    public static let clientKeyFile = "client_key.pem"
    public static let programCertificateFile = "api_client_cert.pem"
    public static let programKeyFile = "api_client_key.pem"

    /// The validity periods of a CA and of the certificates that it issues.
    static let caValidity = Duration.seconds(5 * 365 * 86_400)
    private static let leafValidity = Duration.seconds(365 * 86_400)
    /// Certificates are backdated by this many seconds to allow for clock skew.
    static let clockTolerance = 3_600

    /// Creates a CA.
    ///
    /// - Parameter force: overwrite existing files instead of throwing `CertificateError.exists`.
    public static func generateCA(
        certificate: String = caCertificateFile, key: String = caKeyFile, force: Bool = false
    ) throws(CertificateError) {
        try generate(.ca, as: .init(certificate: certificate, key: key), force: force)
    }

    /// Creates a node's server certificate.
    ///
    /// - Parameters:
    ///   - hosts: at least one DNS name or IP address. Peers check it against the address that they connect to.
    ///   - ca: the files that `generateCA` wrote.
    ///   - validity: counted from now; one year if nil. A negative value creates an expired certificate.
    public static func generateServer(
        hosts: [String], ca: AgentConfiguration.KeyPair = .init(certificate: caCertificateFile, key: caKeyFile),
        certificate: String = serverCertificateFile, key: String = serverKeyFile, validity: Duration? = nil, force: Bool = false
    ) throws(CertificateError) {
        try generate(.server(hosts: hosts, by: ca), as: .init(certificate: certificate, key: key), validity: validity, force: force)
    }

    /// Creates a node's client certificate.
    ///
    /// - Parameter validity: counted from now; one year if nil. A negative value creates an expired certificate.
    public static func generateClient(
        ca: AgentConfiguration.KeyPair = .init(certificate: caCertificateFile, key: caKeyFile),
        certificate: String = clientCertificateFile, key: String = clientKeyFile, validity: Duration? = nil, force: Bool = false
    ) throws(CertificateError) {
        try generate(.client(by: ca), as: .init(certificate: certificate, key: key), validity: validity, force: force)
    }

    /// Creates a client certificate for the HTTP API. It does not grant cluster membership.
    public static func generateProgram(
        ca: AgentConfiguration.KeyPair = .init(certificate: caCertificateFile, key: caKeyFile),
        certificate: String = programCertificateFile, key: String = programKeyFile, force: Bool = false
    ) throws(CertificateError) {
        try generate(.program(by: ca), as: .init(certificate: certificate, key: key), force: force)
    }

    /// The certificate's subject, and the files of the CA that signs it.
    package enum Holder {
        case ca
        case server(hosts: [String], by: AgentConfiguration.KeyPair)
        case client(by: AgentConfiguration.KeyPair)
        case program(by: AgentConfiguration.KeyPair)
    }

    /// Creates a key and a certificate and writes both, creating their directory if needed.
    ///
    /// - Parameter dialect: in Corrosion's dialect, certificates lack the member name and some extensions. Existing files are overwritten
    ///   and keep their mode, and new ones are world-readable.
    package static func generate(
        _ holder: Holder, as paths: AgentConfiguration.KeyPair, validity: Duration? = nil, force: Bool, dialect: Dialect = .patina
    ) throws(CertificateError) {
        func demandAbsence() throws(CertificateError) {
            guard !force, dialect == .patina else { return }
            for path in [paths.certificate, paths.key] where Files.exists(path) || (try? Files.linkTarget(path)) != nil {
                throw .exists(path: path)
            }
        }
        try demandAbsence()
        let (made, trustFile) = try make(for: holder, validity: validity, dialect: dialect)
        if let folder = Files.parent(of: paths.certificate) {
            do throws(SystemError) { try Files.makeDirectory(folder) } catch { throw .unwritable(path: folder, reason: error.reason) }
        }
        try KeyPairReplacement.exclusively(key: paths.key) { () throws(CertificateError) in
            // Another command may have created the files while this one waited for the lock.
            try demandAbsence()
            try KeyPairReplacement(made, for: [paths], trustFile: trustFile)
                .write(keyMode: dialect == .patina ? 0o600 : 0o644, protectsKeys: dialect == .patina)
        }
    }

    /// - Returns: also the certificate file of the CA that signed it.
    private static func make(for holder: Holder, validity: Duration?, dialect: Dialect) throws(CertificateError) -> (Issued, String?) {
        let (leaf, ca): (Leaf, AgentConfiguration.KeyPair)
        switch holder {
        case .ca: return (try makeCA(dialect: dialect), nil)
        case .server(let hosts, let files): (leaf, ca) = (.server(try names(of: hosts)), files)
        case .client(let files): (leaf, ca) = (.client, files)
        case .program(let files): (leaf, ca) = (.program, files)
        }
        let signer = try Signer(ca, dialect: dialect)
        let end = signer.certificate.expiration
        guard dialect == .corrosion || end > time(nil) else {
            throw .malformed(path: ca.certificate, reason: "the CA expired at \(minuteText(unixTime: end)); create a new one")
        }
        let issued = try makeLeaf(leaf, by: signer, validity: validity, dialect: dialect)
        let now = time(nil)
        let chain = ChainValidity(presented: [issued.certificate], trusted: signer.trusted, now: now)
        if dialect == .patina, let start = chain?.links.dropFirst().first?.start, start > now {
            throw .malformed(path: ca.certificate, reason: "the CA is not valid before \(minuteText(unixTime: start)); check the clock")
        }
        return (issued, ca.certificate)
    }

    // MARK: Creating

    /// A certificate and its private key, as PEM.
    struct Issued: Hashable {
        var certificate: [UInt8]
        var key: [UInt8]
    }

    /// A subject alternative name.
    enum Name {
        /// 4 or 16 bytes.
        case address([UInt8])
        case host(String)
    }

    private enum Leaf {
        case server([Name])
        /// As `server`, with a subject name of its own.
        case member([Name])
        case client
        case program
    }

    /// The common name of all certificates from `patina tls`, as in Corrosion.
    static let sharedName = "r.u.local"

    /// The common name of a host's certificate. Each subject of a CA needs its own (RFC 5280, section 4.1.2.6).
    static func memberName(for publicKey: [UInt8]) -> String { "Patina Host \(PublicKeyID(publicKey: publicKey)?.description ?? "")" }

    static func makeCA(dialect: Dialect = .patina) throws(CertificateError) -> Issued {
        try issue(caCertificateFile) { (key) throws(X509Error) in
            let made = try make(commonName: "Corrosion Root CA", key, validity: remaining(of: caValidity, dialect))
            try made.set("basic_constraints", gnutls_x509_crt_set_basic_constraints(made.handle, 1, -1))
            try made.setUsage((dialect == .patina ? GNUTLS_KEY_DIGITAL_SIGNATURE : 0) | GNUTLS_KEY_KEY_CERT_SIGN | GNUTLS_KEY_CRL_SIGN)
            try made.setSubjectKeyIdentifier(of: key)
            try made.sign(by: made, key)
            return made
        }
    }

    /// Creates a certificate that a member at this address can use as both server and client.
    static func makeMember(at address: Address, names others: [String] = [], by signer: Signer) throws(CertificateError) -> Issued {
        var seen = Set<String>()
        return try makeLeaf(
            .member(names(of: ([address.host] + others).filter { seen.insert($0).inserted })), by: signer, validity: nil, dialect: .patina)
    }

    private static func makeLeaf(_ leaf: Leaf, by signer: Signer, validity: Duration?, dialect: Dialect) throws(CertificateError) -> Issued
    {
        let membership: [Name] = dialect == .patina ? [.host(MemberCertificate.name)] : []
        var (names, purposes, commonName, file): ([Name], [String], String?, String) = ([], [GNUTLS_KP_TLS_WWW_CLIENT], sharedName, "")
        switch leaf {
        case .server(let hosts), .member(let hosts):
            // A node may use this certificate in both roles.
            (names, purposes, file) = (hosts + membership, [GNUTLS_KP_TLS_WWW_SERVER, GNUTLS_KP_TLS_WWW_CLIENT], serverCertificateFile)
        case .client:
            (names, file) = (membership, clientCertificateFile)
            if dialect == .corrosion { commonName = nil }
        case .program:
            file = programCertificateFile
        }
        let issued = try issue(file) { (key) throws(X509Error) in
            if case .member = leaf { commonName = memberName(for: try X509PublicKey(key).der()) }
            let made = try make(commonName: commonName, key, validity: validity ?? remaining(of: leafValidity, dialect))
            if dialect == .patina {
                try made.set("basic_constraints", gnutls_x509_crt_set_basic_constraints(made.handle, 0, -1))
                try made.setUsage(GNUTLS_KEY_DIGITAL_SIGNATURE)
            }
            for purpose in purposes { try made.set("key_purpose", gnutls_x509_crt_set_key_purpose_oid(made.handle, purpose, 0)) }
            for name in names { try made.add(name) }
            try made.setSubjectKeyIdentifier(of: key)
            if let identifier = signer.certificate.subjectKeyIdentifier {
                try made.set("authority_key_id", gnutls_x509_crt_set_authority_key_id(made.handle, identifier, identifier.count))
            }
            try made.sign(by: signer.certificate, signer.key)
            return made
        }
        if dialect == .patina, let rejection = ChainRejection(presented: [issued.certificate], trusted: signer.trusted, hasNewNames: true) {
            throw .malformed(path: signer.file, reason: "the new certificate would be invalid, because \(rejection)")
        }
        return issued
    }

    /// Generates a key and passes it to `make`.
    ///
    /// - Parameter file: the certificate's name in error messages.
    private static func issue(_ file: String, _ make: (X509Key) throws(X509Error) -> X509Certificate) throws(CertificateError) -> Issued {
        do throws(X509Error) {
            let key = try X509Key.makeP384()
            return Issued(certificate: try make(key).pem(), key: try pemText("PRIVATE KEY", key.numbers().pkcs8))
        } catch {
            throw .malformed(path: file, reason: "\(error)")
        }
    }

    /// The validity from now on. Corrosion's certificates span whole years including the backdated part.
    private static func remaining(of validity: Duration, _ dialect: Dialect) -> Duration {
        dialect == .corrosion ? validity - .seconds(clockTolerance) : validity
    }

    /// A certificate without extensions or signature.
    private static func make(commonName: String?, _ key: X509Key, validity: Duration) throws(X509Error) -> X509Certificate {
        let now = time(nil)
        let made = try make(commonName: commonName, now: now, end: now + Int(validity.components.seconds))
        try made.set("key", gnutls_x509_crt_set_key(made.handle, key.handle))
        return made
    }

    /// A certificate that also lacks its key.
    static func make(commonName: String?, now: time_t, end: time_t) throws(X509Error) -> X509Certificate {
        let made = try X509Certificate()
        // Keep the serial number positive and of full length.
        var serial = (0..<20).map { _ in UInt8.random(in: 0...255) }
        serial[0] = serial[0] & 0x7F | 0x40
        try made.set("version", gnutls_x509_crt_set_version(made.handle, 3))
        try made.set("serial", gnutls_x509_crt_set_serial(made.handle, serial, serial.count))
        try made.set("activation_time", gnutls_x509_crt_set_activation_time(made.handle, min(now, end) - clockTolerance))
        try made.set("expiration_time", gnutls_x509_crt_set_expiration_time(made.handle, end))
        if let commonName {
            let count = UInt32(commonName.utf8.count)
            try made.set("dn", gnutls_x509_crt_set_dn_by_oid(made.handle, GNUTLS_OID_X520_COMMON_NAME, 0, commonName, count))
        }
        return made
    }

    /// Throws unless a server certificate can name all of these.
    package static func check(hosts: [String]) throws(CertificateError) { _ = try names(of: hosts) }

    static func names(of hosts: [String]) throws(CertificateError) -> [Name] {
        guard !hosts.isEmpty else { throw .noHost }
        return try hosts.map(name(of:))
    }

    private static func name(of host: String) throws(CertificateError) -> Name {
        if let address = HostAndPort.address(ofHost: host) {
            if let ipv4 = address.ipv4 { return .address(withUnsafeBytes(of: ipv4.bigEndian) { Array($0) }) }
            return .address([address.high, address.low].flatMap { half in withUnsafeBytes(of: half.bigEndian) { Array($0) } })
        }
        guard HostAndPort.isDNSName(host) else { throw .host(host) }
        return .host(host)
    }
}

extension X509Certificate {
    func set(_ what: String, _ result: CInt) throws(X509Error) { try X509Error.check("gnutls_x509_crt_set_\(what)", result) }

    func setUsage(_ usage: CInt) throws(X509Error) {
        try set("key_usage", gnutls_x509_crt_set_key_usage(handle, UInt32(usage)))
    }

    /// Method 1 of RFC 7093: the first 160 bits of the key's SHA-256.
    func setSubjectKeyIdentifier(of key: X509Key) throws(X509Error) {
        let point = try key.numbers().point
        var digest = [UInt8](repeating: 0, count: 32)
        try X509Error.check("gnutls_hash_fast", gnutls_hash_fast(GNUTLS_DIG_SHA256, point, point.count, &digest))
        try set("subject_key_id", gnutls_x509_crt_set_subject_key_id(handle, digest, 20))
    }

    func add(_ name: Certificates.Name) throws(X509Error) {
        let (type, bytes) =
            switch name {
            case .address(let bytes): (GNUTLS_SAN_IPADDRESS, bytes)
            case .host(let host): (GNUTLS_SAN_DNSNAME, Array(host.utf8))
            }
        try set(
            "subject_alt_name", gnutls_x509_crt_set_subject_alt_name(handle, type, bytes, UInt32(bytes.count), UInt32(GNUTLS_FSAN_APPEND)))
    }

    func sign(by issuer: X509Certificate, _ key: X509Key) throws(X509Error) {
        // GnuTLS picks the digest that suits the CA's key.
        try X509Error.check("gnutls_x509_crt_sign2", gnutls_x509_crt_sign2(handle, issuer.handle, key.handle, GNUTLS_DIG_UNKNOWN, 0))
    }
}
