import CGnuTLS
import Glibc
import PatinaIO
import PatinaProtocol
import PatinaRuntime
import PatinaTrust

/// Parses certificates.
extension DERCertificate {
    /// The common name of a signer's intermediate CA begins with this.
    static let signerName = "Patina Signer "
    /// The common name of a root that a rotation made begins with this, followed by its generation.
    static let rootName = "Patina Root CA "
    static let namesOID = "2.5.29.17"

    init?(der: [UInt8]) {
        guard let pem = try? pemText("CERTIFICATE", der) else { return nil }
        self.init(pem: pem)
    }

    /// Parses the first certificate.
    init?(pem: [UInt8]) {
        guard let certificate = try? X509Certificate(pem: pem), let pem = try? certificate.pem(), let der = try? derBytes(of: pem),
            let publicKey = try? X509PublicKey(certificate).der(), let key = PublicKeyID(publicKey: publicKey)
        else { return nil }
        let name = certificate.commonName
        let digits = certificate.isCA && name.hasPrefix(Self.rootName) ? name.dropFirst(Self.rootName.count).prefix { $0 != " " } : ""
        self.init(
            der: der, pem: pem, publicKey: publicKey, key: key, start: gnutls_x509_crt_get_activation_time(certificate.handle),
            end: certificate.expiration, isCA: certificate.isCA, isSigner: certificate.isSigner,
            generation: UInt32(digits).map { Int($0) } ?? 0, names: certificate.extensionValue(Self.namesOID)?.bytes ?? [], crypto: .gnuTLS)
    }

    /// The certificates of a PEM text. Invalid ones are left out.
    static func list(pem: [UInt8]) -> [DERCertificate] {
        KeyFile.parts(of: pem).filter(\.isCertificate).compactMap { DERCertificate(pem: $0.bytes) }
    }

    static func list(in path: String) throws(CertificateError) -> [DERCertificate] {
        try CertificateFiles.certificates(in: path).compactMap { DERCertificate(pem: $0) }
    }
}

/// Owns a GnuTLS public key.
final class X509PublicKey {
    let handle: gnutls_pubkey_t

    private init() throws(X509Error) {
        var handle: gnutls_pubkey_t?
        try X509Error.check("gnutls_pubkey_init", gnutls_pubkey_init(&handle))
        guard let handle else { throw X509Error(call: "gnutls_pubkey_init", code: GNUTLS_E_MEMORY_ERROR) }
        self.handle = handle
    }

    deinit { gnutls_pubkey_deinit(handle) }

    convenience init(der: [UInt8]) throws(X509Error) {
        try self.init()
        try X509Error.check("gnutls_pubkey_import", withDatum(der) { gnutls_pubkey_import(handle, $0, GNUTLS_X509_FMT_DER) })
    }

    convenience init(_ certificate: X509Certificate) throws(X509Error) {
        try self.init()
        let result = withExtendedLifetime(certificate) { gnutls_pubkey_import_x509(handle, certificate.handle, 0) }
        try X509Error.check("gnutls_pubkey_import_x509", result)
    }

    convenience init(_ key: X509Key) throws(X509Error) {
        try self.init()
        try X509Error.check("gnutls_pubkey_import_privkey", key.withAbstractKey { gnutls_pubkey_import_privkey(handle, $0, 0, 0) })
    }

    func der() throws(X509Error) -> [UInt8] {
        var bytes = gnutls_datum_t()
        try X509Error.check("gnutls_pubkey_export2", gnutls_pubkey_export2(handle, GNUTLS_X509_FMT_DER, &bytes))
        return taken(bytes)
    }

    /// The algorithm with which this kind of key signs statements.
    var signatureAlgorithm: gnutls_sign_algorithm_t {
        switch UInt32(bitPattern: gnutls_pubkey_get_pk_algorithm(handle, nil)) {
        case GNUTLS_PK_ECDSA.rawValue: GNUTLS_SIGN_ECDSA_SHA384
        case GNUTLS_PK_RSA.rawValue: GNUTLS_SIGN_RSA_SHA256
        case GNUTLS_PK_RSA_PSS.rawValue: GNUTLS_SIGN_RSA_PSS_SHA256
        case GNUTLS_PK_EDDSA_ED448.rawValue: GNUTLS_SIGN_EDDSA_ED448
        case GNUTLS_PK_EDDSA_ED25519.rawValue: GNUTLS_SIGN_EDDSA_ED25519
        default: GNUTLS_SIGN_UNKNOWN
        }
    }

    func verifies(_ signature: [UInt8], of message: [UInt8]) -> Bool {
        let result = withDatum(message) { message in
            withDatum(signature) { gnutls_pubkey_verify_data2(handle, signatureAlgorithm, 0, message, $0) }
        }
        return result >= 0
    }
}

extension X509Key {
    func signature(of message: [UInt8]) throws(X509Error) -> [UInt8] {
        let algorithm = try X509PublicKey(self).signatureAlgorithm
        var signature = gnutls_datum_t()
        let result = withAbstractKey { key in withDatum(message) { gnutls_privkey_sign_data2(key, algorithm, 0, $0, &signature) } }
        try X509Error.check("gnutls_privkey_sign_data2", result)
        return taken(signature)
    }

    fileprivate func withAbstractKey(_ body: (gnutls_privkey_t?) -> CInt) -> CInt {
        var key: gnutls_privkey_t?
        guard gnutls_privkey_init(&key) == 0 else { return GNUTLS_E_MEMORY_ERROR }
        defer { gnutls_privkey_deinit(key) }
        let result = gnutls_privkey_import_x509(key, handle, 0)
        return withExtendedLifetime(self) { result < 0 ? result : body(key) }
    }
}

extension X509Certificate {
    /// Whether this is a signer's intermediate CA.
    var isSigner: Bool { isCA && commonName.hasPrefix(DERCertificate.signerName) }

    var commonName: String {
        let bytes = try? buffer("gnutls_x509_crt_get_dn_by_oid") {
            gnutls_x509_crt_get_dn_by_oid(handle, GNUTLS_OID_X520_COMMON_NAME, 0, 0, $0, $1)
        }
        return String(decoding: bytes ?? [], as: UTF8.self)
    }

    func extensionValue(_ oid: String) -> (bytes: [UInt8], isCritical: UInt32)? {
        var (value, isCritical) = (gnutls_datum_t(), UInt32(0))
        return gnutls_x509_crt_get_extension_by_oid2(handle, oid, 0, &value, &isCritical) >= 0 ? (taken(value), isCritical) : nil
    }
}

extension PublicKeyID {
    /// Returns nil unless the bytes are a SubjectPublicKeyInfo in DER.
    init?(publicKey: [UInt8]) {
        guard let key = try? X509PublicKey(der: publicKey) else { return nil }
        let digest = try? buffer("gnutls_pubkey_get_key_id") {
            gnutls_pubkey_get_key_id(key.handle, UInt32(GNUTLS_KEYID_USE_SHA256.rawValue), $0, $1)
        }
        withExtendedLifetime(key) {}
        self.init(bytes: (digest ?? []).prefix(Self.size))
    }
}
