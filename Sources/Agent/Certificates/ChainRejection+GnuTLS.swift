import CGnuTLS
import Glibc
import PatinaRuntime
import PatinaTrust

extension ChainRejection {
    /// Verifies a chain as a handshake does. Returns nil if peers accept it.
    ///
    /// - Parameters:
    ///   - presented: the leaf, followed by intermediate CAs, each as PEM.
    ///   - trusted: the CAs that peers trust, each as PEM.
    ///   - hasNewNames: also refuse forbidden names that GnuTLS accepts (see `NameConstraints`). A host that has such a name already
    ///     works, and must remain able to renew its certificate.
    init?(presented: [[UInt8]], trusted: [[UInt8]], hasNewNames: Bool = false) {
        guard let chain = CertificateChain(pem: presented.flatMap { $0 }), let first = presented.first,
            let leaf = try? X509Certificate(pem: first)
        else {
            self.init("the certificate cannot be read")
            return
        }
        let verdict = chain.rejectionIgnoringDates(roots: trusted.flatMap { $0 })
        guard verdict != nil || hasNewNames else { return nil }
        let issuers = Self.issuers(of: leaf, presented: Array(presented.dropFirst()), trusted: trusted)
        let above = hasNewNames ? Self.ancestors(of: issuers.last, among: trusted) : []
        let constraint = Self.forbiddenName(of: leaf, issuers + above) ?? (verdict == nil ? nil : Self.unfitIssuer(of: leaf, issuers))
        guard let cause = constraint ?? verdict.map({ "the chain fails verification (\($0))" }) else { return nil }
        self.init(cause, violatesConstraint: constraint != nil)
    }

    /// The CAs from the leaf's issuer to a trusted one; none if there is no such path. No signature is checked.
    private static func issuers(of leaf: X509Certificate, presented: [[UInt8]], trusted: [[UInt8]]) -> [X509Certificate] {
        let anchors = trusted.compactMap { try? X509Certificate(pem: $0) }
        var unused = presented.compactMap { try? X509Certificate(pem: $0) }
        var path: [X509Certificate] = []
        while true {
            let last = path.last ?? leaf
            if let anchor = anchors.filter(last.namesIssuer).max(by: { $0.expiration < $1.expiration }) { return path + [anchor] }
            guard let place = unused.firstIndex(where: last.namesIssuer) else { return [] }
            path.append(unused.remove(at: place))
        }
    }

    /// GnuTLS stops at the first trusted CA, but a host that trusts only the root above it applies that root's constraints too.
    private static func ancestors(of ca: X509Certificate?, among trusted: [[UInt8]]) -> [X509Certificate] {
        var unused = trusted.compactMap { try? X509Certificate(pem: $0) }
        var found: [X509Certificate] = []
        while let last = found.last ?? ca, !last.isSelfIssued, let place = unused.firstIndex(where: last.namesIssuer) {
            found.append(unused.remove(at: place))
        }
        return found
    }

    private static func forbiddenName(of leaf: X509Certificate, _ issuers: [X509Certificate]) -> String? {
        let names = leaf.alternativeNames
        for ca in issuers {
            let constraints = NameConstraints(of: ca)
            for name in names {
                guard let violation = constraints.violation(by: name) else { continue }
                let note = name.description == MemberCertificate.name ? ", which marks the certificates of members" : ""
                return "the name constraints of \(ca.label) forbid \(name)\(note): \(violation)"
            }
        }
        return nil
    }

    private static func unfitIssuer(of leaf: X509Certificate, _ issuers: [X509Certificate]) -> String? {
        defer { withExtendedLifetime((leaf, issuers)) {} }
        for (depth, ca) in issuers.enumerated() {
            var (pathLength, usage) = (CInt(-1), UInt32(0))
            if gnutls_x509_crt_get_basic_constraints(ca.handle, nil, nil, &pathLength) >= 0, pathLength >= 0, Int(pathLength) < depth {
                return
                    "\(ca.label) does not allow \(pathLength == 0 ? "" : "that many ")intermediate CAs (its path length is \(pathLength))"
            }
            if gnutls_x509_crt_get_key_usage(ca.handle, &usage, nil) >= 0, usage & UInt32(GNUTLS_KEY_KEY_CERT_SIGN) == 0 {
                return "the key usage of \(ca.label) lacks keyCertSign"
            }
            // GnuTLS ignores the extended key usage of the trusted CA.
            guard depth < issuers.count - 1 else { break }
            for (purpose, name) in [(GNUTLS_KP_TLS_WWW_SERVER, "serverAuth"), (GNUTLS_KP_TLS_WWW_CLIENT, "clientAuth")]
            where gnutls_x509_crt_check_key_purpose(leaf.handle, purpose, 0) != 0 {
                if gnutls_x509_crt_check_key_purpose(ca.handle, purpose, UInt32(GNUTLS_KP_FLAG_DISALLOW_ANY)) == 0 {
                    return "the extended key usage of \(ca.label) lacks \(name)"
                }
            }
        }
        return nil
    }
}

extension X509Certificate {
    fileprivate func namesIssuer(_ ca: X509Certificate) -> Bool {
        withExtendedLifetime(ca) { gnutls_x509_crt_check_issuer(handle, ca.handle) != 0 }
    }

    /// A CA's name in messages.
    fileprivate var label: String { commonName.isEmpty ? "the CA" : "the CA \"\(commonName)\"" }
}
