import CGnuTLS
import Glibc
import PatinaAccess
import PatinaIO
import PatinaProtocol
import PatinaRuntime

/// A root or a signer's intermediate CA, with its private key. Nothing that it issues outlives it.
struct CAKey: Hashable, Sendable {
    /// The extensions that a renewal keeps: the names, the key usage and the extended key usage.
    private static let keptExtensions = [DERCertificate.namesOID, "2.5.29.15", "2.5.29.37"]
    /// The DNS name of every intermediate CA. Hosts verify a signer's certificate by itself, and without a DNS name GnuTLS would then check
    /// its common name against the root's DNS constraints. A root that permits the member name also permits this one.
    private static let intermediateName = "signer.\(MemberCertificate.name)"

    let certificate: DERCertificate
    /// As PEM.
    let key: [UInt8]

    /// Finds a key in a PEM text that belongs to one of the certificates.
    static func find(in pem: [UInt8], for certificates: [DERCertificate]) -> CAKey? {
        for key in KeyFile.keys(in: pem, isDER: false) {
            let id = Certificates.publicKey(of: key).flatMap { PublicKeyID(publicKey: $0) }
            guard let certificate = certificates.filter({ $0.isCA && $0.key == id }).max(by: { $0.end < $1.end }) else { continue }
            return CAKey(certificate: certificate, key: key)
        }
        return nil
    }

    /// As `find`, for a file. It throws if the file has no usable key at all, which is a mistake and not an outdated key.
    static func read(_ file: String, for certificates: [DERCertificate]) throws(CertificateError) -> CAKey? {
        let content = try CertificateFiles.read(file)
        guard KeyFile.keys(in: content, isDER: false).contains(where: { Certificates.publicKey(of: $0) != nil }) else {
            throw .malformed(path: file, reason: "it is not an unencrypted private key in PEM form")
        }
        return find(in: content, for: certificates)
    }

    static func makeRoot(generation: Int, now: time_t) throws -> CAKey {
        let (key, publicKey) = try Certificates.makeKey()
        let name = "\(DERCertificate.rootName)\(generation) \(PublicKeyID(publicKey: publicKey)?.short ?? "")"
        let made = try make(name, for: publicKey, now: now, end: now + Int(Certificates.caValidity.components.seconds))
        try made.set("basic_constraints", gnutls_x509_crt_set_basic_constraints(made.handle, 1, -1))
        try made.setUsage(GNUTLS_KEY_DIGITAL_SIGNATURE | GNUTLS_KEY_KEY_CERT_SIGN | GNUTLS_KEY_CRL_SIGN)
        try made.sign(by: made, X509Key(pem: key))
        return CAKey(certificate: try parsed(made), key: key)
    }

    /// Throws unless peers would accept what a signer of this root issues. It tries that with a key that is then discarded.
    func checkSigners(now: time_t) throws {
        let key = try Certificates.makeKey()
        let signer = CAKey(certificate: try issueIntermediate(for: key.publicKey, now: now), key: key.pem)
        let member = try signer.issueMember(for: Certificates.makeKey().publicKey, hosts: [], now: now, end: certificate.end)
        let advice = "Use another CA, or replace this one with `patina ca rotate`"
        if let rejection = ChainRejection(presented: [member.pem, signer.certificate.pem], trusted: [certificate.pem], hasNewNames: true) {
            throw CAError("peers would reject the certificates of a signer, because \(rejection). \(advice)")
        }
        guard signer.certificate.isSigned(by: certificate) else {
            let cause = ChainRejection(presented: [signer.certificate.pem], trusted: [certificate.pem]).map { ", because \($0)" }
            throw CAError("peers would reject a signer's intermediate CA\(cause ?? ""). \(advice)")
        }
    }

    /// Issues a signer's intermediate CA, which is valid as long as this root is.
    func issueIntermediate(for publicKey: [UInt8], now: time_t) throws -> DERCertificate {
        let name = DERCertificate.signerName + (PublicKeyID(publicKey: publicKey)?.description ?? "")
        let made = try Self.make(name, for: publicKey, now: now, end: try limited(certificate.end, now: now))
        try made.set("basic_constraints", gnutls_x509_crt_set_basic_constraints(made.handle, 1, 0))
        try made.setUsage(GNUTLS_KEY_DIGITAL_SIGNATURE | GNUTLS_KEY_KEY_CERT_SIGN)
        try made.add(.host(Self.intermediateName))
        return try sign(made)
    }

    /// Issues a certificate that a member can use as both server and client.
    func issueMember(for publicKey: [UInt8], hosts: [String], now: time_t, end: time_t) throws -> DERCertificate {
        let names = try Certificates.names(of: hosts.filter { $0 != MemberCertificate.name } + [MemberCertificate.name])
        let made = try Self.make(Certificates.memberName(for: publicKey), for: publicKey, now: now, end: try limited(end, now: now))
        try made.set("basic_constraints", gnutls_x509_crt_set_basic_constraints(made.handle, 0, -1))
        try made.setUsage(GNUTLS_KEY_DIGITAL_SIGNATURE)
        for purpose in [GNUTLS_KP_TLS_WWW_SERVER, GNUTLS_KP_TLS_WWW_CLIENT] {
            try made.set("key_purpose", gnutls_x509_crt_set_key_purpose_oid(made.handle, purpose, 0))
        }
        for name in names { try made.add(name) }
        return try sign(made)
    }

    /// Issues a certificate with the key, names and purposes of another.
    func renew(_ leaf: DERCertificate, now: time_t, end: time_t) throws -> DERCertificate {
        let old = try X509Certificate(pem: leaf.pem)
        var name = old.commonName.isEmpty ? Certificates.sharedName : old.commonName
        // In a certificate without a DNS name, clients and name constraints may treat the common name as one.
        if name == Certificates.sharedName, old.alternativeNames.contains(where: { $0.description == MemberCertificate.name }) {
            name = Certificates.memberName(for: leaf.publicKey)
        }
        let made = try Self.make(name, for: leaf.publicKey, now: now, end: try limited(end, now: now))
        try made.set("basic_constraints", gnutls_x509_crt_set_basic_constraints(made.handle, 0, -1))
        for oid in Self.keptExtensions {
            guard let (bytes, isCritical) = old.extensionValue(oid) else { continue }
            try made.set("extension_by_oid", gnutls_x509_crt_set_extension_by_oid(made.handle, oid, bytes, bytes.count, isCritical))
        }
        return try sign(made)
    }

    private func limited(_ end: time_t, now: time_t) throws(CAError) -> time_t {
        guard certificate.isValid(at: now) else {
            throw CAError("the CA \(certificate.key.short) has expired or is not valid yet: check the clock, or run `patina ca rotate`")
        }
        return min(end, certificate.end)
    }

    private static func make(_ name: String, for publicKey: [UInt8], now: time_t, end: time_t) throws -> X509Certificate {
        guard let key = try? X509PublicKey(der: publicKey) else { throw CAError("the public key is invalid") }
        let made = try Certificates.make(commonName: name, now: now, end: end)
        try made.set("pubkey", withExtendedLifetime(key) { gnutls_x509_crt_set_pubkey(made.handle, key.handle) })
        try made.set("subject_key_id", gnutls_x509_crt_set_subject_key_id(made.handle, Crypto.sha256(publicKey), 20))
        return made
    }

    private func sign(_ made: X509Certificate) throws -> DERCertificate {
        let (issuer, key) = (try X509Certificate(pem: certificate.pem), try X509Key(pem: key))
        defer { withExtendedLifetime((issuer, key)) {} }
        if let identifier = issuer.subjectKeyIdentifier {
            try made.set("authority_key_id", gnutls_x509_crt_set_authority_key_id(made.handle, identifier, identifier.count))
        }
        try made.sign(by: issuer, key)
        return try Self.parsed(made)
    }

    private static func parsed(_ made: X509Certificate) throws -> DERCertificate {
        guard let certificate = DERCertificate(pem: try made.pem()) else { throw CAError("the new certificate cannot be read") }
        return certificate
    }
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
