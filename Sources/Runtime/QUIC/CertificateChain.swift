import CGnuTLS
import CNgtcp2
import Glibc
import PatinaProtocol

/// One or more X.509 certificates, leaf first. They are well-formed, but not necessarily valid.
package struct CertificateChain: Hashable, Sendable {
    /// The longest chain that is verified. Before release 3.8.4, GnuTLS overruns a buffer on a longer one (CVE-2024-28835).
    static let lengthLimit = 16

    /// DER, never empty.
    package let certificates: [[UInt8]]
    /// The key of each certificate.
    package let keys: [PublicKeyID]
    /// When each certificate expires, in seconds since 1970.
    let expiries: [Int64]

    /// The leaf's key.
    package var key: PublicKeyID { keys[0] }
    /// When the first of the certificates expires, in seconds since 1970.
    package var expiry: Int64 { expiries.min() ?? 0 }

    package init?(pem: [UInt8]) {
        guard let list = try? TLSCertificateList(pem, of: "") else { return nil }
        self.init(list)
    }

    package init?(der certificates: [[UInt8]]) {
        guard let list = TLSCertificateList(der: certificates) else { return nil }
        self.init(list)
    }

    init?(_ list: TLSCertificateList) {
        defer { withExtendedLifetime(list) {} }
        certificates = list.all.compactMap { Self.export($0, as: GNUTLS_X509_FMT_DER) }
        keys = list.all.compactMap { certificate in
            var digest = [UInt8](repeating: 0, count: 32)
            var count = digest.count
            guard gnutls_x509_crt_get_key_id(certificate, GNUTLS_KEYID_USE_SHA256.rawValue, &digest, &count) == 0 else { return nil }
            return PublicKeyID(bytes: digest.prefix(PublicKeyID.size))
        }
        expiries = list.all.map { Int64(gnutls_x509_crt_get_expiration_time($0)) }
        guard certificates.count == expiries.count, keys.count == expiries.count else { return nil }
    }

    package var pem: [UInt8] {
        guard let list = TLSCertificateList(der: certificates) else { return [] }
        return withExtendedLifetime(list) { list.all.flatMap { Self.export($0, as: GNUTLS_X509_FMT_PEM) ?? [] } }
    }

    /// Why this is not a currently valid server certificate of a member under the PEM certificates in `roots`; nil if it is one. The
    /// addresses that it names are not checked.
    package func rejectionAsServer(roots: [UInt8]) -> String? {
        do throws(QUICError) {
            let credentials = try TLSCredentials()
            try credentials.trust(roots, of: "the CA certificates")
            return credentials.refusal(of: self, PeerRequirement(role: .server))?.description
        } catch {
            return error.description
        }
    }

    /// Why peers that trust the PEM certificates in `roots` would reject the chain in a role that its leaf is meant for; nil if they accept
    /// it. Neither the dates nor membership are checked.
    package func rejectionIgnoringDates(roots: [UInt8]) -> String? {
        guard let list = TLSCertificateList(der: certificates) else { return "the certificate is unreadable" }
        defer { withExtendedLifetime(list) {} }
        let roles: [String] = [GNUTLS_KP_TLS_WWW_SERVER, GNUTLS_KP_TLS_WWW_CLIENT]
        let meant = roles.filter { gnutls_x509_crt_check_key_purpose(list.pointer[0], $0, 0) != 0 }
        do throws(QUICError) {
            let credentials = try TLSCredentials()
            try credentials.trust(roots, of: "the CA certificates")
            for purpose in meant.isEmpty ? roles : meant {
                let status = credentials.status(of: list, purpose: purpose, checksDates: false)
                if status != 0 { return tlsVerdict(status) }
            }
            return nil
        } catch {
            return error.description
        }
    }

    static func export(_ certificate: gnutls_x509_crt_t?, as format: gnutls_x509_crt_fmt_t) -> [UInt8]? {
        var datum = gnutls_datum_t()
        guard gnutls_x509_crt_export2(certificate, format, &datum) == 0 else { return nil }
        defer { free(datum.data) }
        return Array(UnsafeBufferPointer(start: datum.data, count: Int(datum.size)))
    }
}
