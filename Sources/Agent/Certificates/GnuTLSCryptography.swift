import CGnuTLS
import Glibc
import PatinaAccess
import PatinaIO
import PatinaProtocol
import PatinaRuntime
import PatinaTrust

/// Real keys and X.509 certificates.
package struct GnuTLSCryptography: Cryptography {
    /// The extensions that a renewal keeps: the names, the key usage and the extended key usage.
    private static let keptExtensions = [DERCertificate.namesOID, "2.5.29.15", "2.5.29.37"]
    /// The DNS name of every intermediate CA. Hosts verify a signer's certificate by itself, and without a DNS name GnuTLS would then check
    /// its common name against the root's DNS constraints. A root that permits the member name also permits this one.
    private static let intermediateName = "signer.\(MemberCertificate.name)"
    /// The PKCS #8 structure around a 32-byte seed (RFC 8410, section 7).
    private static let ed25519Head: [UInt8] = [0x30, 0x2E, 2, 1, 0, 0x30, 5, 6, 3, 0x2B, 0x65, 0x70, 4, 0x22, 4, 0x20]

    package func sha256(_ message: [UInt8]) -> [UInt8] { Crypto.sha256(message) }
    package func hmac(_ message: [UInt8], key: [UInt8]) -> [UInt8] { Crypto.hmac(message, key: key) }
    package func constantTimeEqual(_ candidate: [UInt8], _ secret: [UInt8]) -> Bool { Crypto.constantTimeEqual(candidate, secret) }

    // MARK: Keys

    package func makeKey() throws -> (pem: [UInt8], publicKey: [UInt8]) { try Certificates.makeKey() }
    package func key(fromSeed seed: [UInt8]) throws -> [UInt8] { try pemText("PRIVATE KEY", Self.ed25519Head + seed) }
    package func publicKey(of key: [UInt8]) throws -> [UInt8] { try X509PublicKey(X509Key(pem: key)).der() }
    package func id(ofPublicKey publicKey: [UInt8]) -> PublicKeyID? { PublicKeyID(publicKey: publicKey) }
    package func signature(of message: [UInt8], by key: [UInt8]) throws -> [UInt8] { try X509Key(pem: key).signature(of: message) }

    package func verifies(_ signature: [UInt8], of message: [UInt8], publicKey: [UInt8]) -> Bool {
        (try? X509PublicKey(der: publicKey))?.verifies(signature, of: message) == true
    }

    // MARK: Verifying certificates

    package func certificate(der: [UInt8]) -> DERCertificate? { DERCertificate(der: der) }
    package func certificates(pem: [UInt8]) -> [DERCertificate] { DERCertificate.list(pem: pem) }
    package func isMember(_ certificate: DERCertificate) -> Bool {
        (try? MemberCertificate(certificate.pem, of: "member.pem"))?.isMember == true
    }

    package func isSigned(_ certificate: DERCertificate, by issuer: DERCertificate) -> Bool {
        guard let own = try? X509Certificate(pem: certificate.pem), let other = try? X509Certificate(pem: issuer.pem) else { return false }
        return own.isSigned(byOneOf: [other])
    }

    package func rejection(of chain: [DERCertificate], roots: [DERCertificate], hasNewNames: Bool) -> ChainRejection? {
        ChainRejection(presented: chain.map(\.pem), trusted: roots.map(\.pem), hasNewNames: hasNewNames)
    }

    package func dateProblem(of chain: [DERCertificate], roots: [DERCertificate], now: time_t) -> String? {
        ChainValidity(presented: chain.map(\.pem), trusted: roots.map(\.pem), now: now)?.dateProblem(at: now)
    }

    // MARK: Issuing certificates

    package var clockTolerance: Int { Certificates.clockTolerance }

    package func makeRoot(generation: Int, now: time_t) throws -> CAKey {
        let (key, publicKey) = try Certificates.makeKey()
        let name = "\(DERCertificate.rootName)\(generation) \(PublicKeyID(publicKey: publicKey)?.short ?? "")"
        let made = try make(name, for: publicKey, now: now, end: now + Int(Certificates.caValidity.components.seconds))
        try made.set("basic_constraints", gnutls_x509_crt_set_basic_constraints(made.handle, 1, -1))
        try made.setUsage(GNUTLS_KEY_DIGITAL_SIGNATURE | GNUTLS_KEY_KEY_CERT_SIGN | GNUTLS_KEY_CRL_SIGN)
        try made.sign(by: made, X509Key(pem: key))
        return CAKey(certificate: try parsed(made), key: key)
    }

    package func issue(_ subject: CertificateSubject, by issuer: CAKey, now: time_t, end: time_t) throws -> DERCertificate {
        switch subject {
        case .signer(let publicKey): try sign(intermediate(for: publicKey, now: now, end: end), by: issuer)
        case .member(let publicKey, let hosts): try sign(member(for: publicKey, hosts: hosts, now: now, end: end), by: issuer)
        case .renewal(let leaf): try sign(renewal(of: leaf, now: now, end: end), by: issuer)
        }
    }

    private func intermediate(for publicKey: [UInt8], now: time_t, end: time_t) throws -> X509Certificate {
        let name = DERCertificate.signerName + (PublicKeyID(publicKey: publicKey)?.description ?? "")
        let made = try make(name, for: publicKey, now: now, end: end)
        try made.set("basic_constraints", gnutls_x509_crt_set_basic_constraints(made.handle, 1, 0))
        try made.setUsage(GNUTLS_KEY_DIGITAL_SIGNATURE | GNUTLS_KEY_KEY_CERT_SIGN)
        try made.add(.host(Self.intermediateName))
        return made
    }

    private func member(for publicKey: [UInt8], hosts: [String], now: time_t, end: time_t) throws -> X509Certificate {
        let names = try Certificates.names(of: hosts.filter { $0 != MemberCertificate.name } + [MemberCertificate.name])
        let made = try make(Certificates.memberName(for: publicKey), for: publicKey, now: now, end: end)
        try made.set("basic_constraints", gnutls_x509_crt_set_basic_constraints(made.handle, 0, -1))
        try made.setUsage(GNUTLS_KEY_DIGITAL_SIGNATURE)
        for purpose in [GNUTLS_KP_TLS_WWW_SERVER, GNUTLS_KP_TLS_WWW_CLIENT] {
            try made.set("key_purpose", gnutls_x509_crt_set_key_purpose_oid(made.handle, purpose, 0))
        }
        for name in names { try made.add(name) }
        return made
    }

    private func renewal(of leaf: DERCertificate, now: time_t, end: time_t) throws -> X509Certificate {
        let old = try X509Certificate(pem: leaf.pem)
        var name = old.commonName.isEmpty ? Certificates.sharedName : old.commonName
        // In a certificate without a DNS name, clients and name constraints may treat the common name as one.
        if name == Certificates.sharedName, old.alternativeNames.contains(where: { $0.description == MemberCertificate.name }) {
            name = Certificates.memberName(for: leaf.publicKey)
        }
        let made = try make(name, for: leaf.publicKey, now: now, end: end)
        try made.set("basic_constraints", gnutls_x509_crt_set_basic_constraints(made.handle, 0, -1))
        for oid in Self.keptExtensions {
            guard let (bytes, isCritical) = old.extensionValue(oid) else { continue }
            try made.set("extension_by_oid", gnutls_x509_crt_set_extension_by_oid(made.handle, oid, bytes, bytes.count, isCritical))
        }
        return made
    }

    private func make(_ name: String, for publicKey: [UInt8], now: time_t, end: time_t) throws -> X509Certificate {
        guard let key = try? X509PublicKey(der: publicKey) else { throw CAError("the public key is invalid") }
        let made = try Certificates.make(commonName: name, now: now, end: end)
        try made.set("pubkey", withExtendedLifetime(key) { gnutls_x509_crt_set_pubkey(made.handle, key.handle) })
        try made.set("subject_key_id", gnutls_x509_crt_set_subject_key_id(made.handle, Crypto.sha256(publicKey), 20))
        return made
    }

    private func sign(_ made: X509Certificate, by ca: CAKey) throws -> DERCertificate {
        let (issuer, key) = (try X509Certificate(pem: ca.certificate.pem), try X509Key(pem: ca.key))
        defer { withExtendedLifetime((issuer, key)) {} }
        if let identifier = issuer.subjectKeyIdentifier {
            try made.set("authority_key_id", gnutls_x509_crt_set_authority_key_id(made.handle, identifier, identifier.count))
        }
        try made.sign(by: issuer, key)
        return try parsed(made)
    }

    private func parsed(_ made: X509Certificate) throws -> DERCertificate {
        guard let certificate = DERCertificate(pem: try made.pem()) else { throw CAError("the new certificate cannot be read") }
        return certificate
    }
}

extension Cryptography where Self == GnuTLSCryptography {
    package static var gnuTLS: Self { Self() }
}

extension Certificates {
    /// A new private key as PEM, and its SubjectPublicKeyInfo as DER.
    static func makeKey() throws(X509Error) -> (pem: [UInt8], publicKey: [UInt8]) {
        let key = try X509Key.makeP384()
        return (try pemText("PRIVATE KEY", key.numbers().pkcs8), try X509PublicKey(key).der())
    }

    /// The SubjectPublicKeyInfo of a private key in PEM form.
    static func publicKey(of pem: [UInt8]) -> [UInt8]? { try? X509PublicKey(X509Key(pem: pem)).der() }
}
