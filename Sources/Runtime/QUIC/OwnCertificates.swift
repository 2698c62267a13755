import CGnuTLS
import CNgtcp2
import Glibc
import PatinaProtocol

/// Verifies this node's certificates as its peers will, so that a misconfiguration is reported here and not only in the peers' logs.
struct OwnCertificates {
    private var verified: (identity: TLSIdentity, address: Address)?
    /// One message for each certificate that peers will reject.
    private(set) var problems: [String] = []

    /// Verifies the endpoint's current certificates. This is free while they and the address are unchanged.
    ///
    /// - Parameter address: the node's advertised address.
    /// - Returns: the problems that are new since the last check.
    mutating func update(with identity: TLSIdentity, address: Address) -> [String] {
        if let verified, verified.identity === identity, verified.address == address { return [] }
        verified = (identity, address)
        let known = problems
        problems = identity.rejections(at: address)
        return problems.filter { !known.contains($0) }
    }
}

extension TLSIdentity {
    /// Why peers that trust the same CA will reject this node at an address, with one message per certificate.
    fileprivate func rejections(at address: Address) -> [String] {
        guard verifiesServers else { return [] }
        guard let shown = serverCredentials.certificates, let caller = clientCredentials.certificates else { return [] }
        let caCertificates = clientCredentials.caCertificates
        var rejections: [String] = []
        if let reason = shown.rejection(to: GNUTLS_KP_TLS_WWW_SERVER, by: caCertificates) {
            rejections.append("peers will reject the certificate in gossip.tls.cert_file: \(reason)")
        } else if !shown.names(address) {
            rejections.append(
                "the certificate in gossip.tls.cert_file does not name this node's advertised address \(address.host), so "
                    + "peers will reject it; generate one with `patina tls server generate \(address.host)`, or correct "
                    + "gossip.external_addr")
        }
        if let reason = caller.rejection(to: GNUTLS_KP_TLS_WWW_CLIENT, by: caCertificates) {
            rejections.append("peers will reject this node's client certificate: \(reason)")
        }
        return rejections
    }

    /// Whether the server certificate names the address. Always false if servers are not verified.
    func names(_ address: Address) -> Bool { verifiesServers && serverCredentials.certificates?.names(address) == true }
}

extension TLSCredentials {
    /// Copies of the certificates that are presented.
    fileprivate var certificates: TLSCertificateList? { TLSCertificateList(presentedBy: handle) }

    fileprivate var caCertificates: gnutls_x509_trust_list_t? {
        var list: gnutls_x509_trust_list_t?
        gnutls_certificate_get_trust_list(handle, &list)
        return list
    }
}

extension TLSCertificateList {
    fileprivate func names(_ address: Address) -> Bool {
        count > 0 && gnutls_x509_crt_check_hostname(pointer[0], address.host) != 0
    }

    /// Why the chain is invalid for a purpose; nil if it is valid. Expiry is checked elsewhere.
    fileprivate func rejection(to purpose: String, by caCertificates: gnutls_x509_trust_list_t?) -> String? {
        var status: UInt32 = 0
        let flags = GNUTLS_VERIFY_DISABLE_TIME_CHECKS.rawValue | GNUTLS_VERIFY_DISABLE_TRUSTED_TIME_CHECKS.rawValue
        let result = withBytes(of: purpose) { purpose in
            var wanted = gnutls_typed_vdata_st(type: GNUTLS_DT_KEY_PURPOSE_OID, data: purpose, size: 0)
            return gnutls_x509_trust_list_verify_crt2(caCertificates, pointer, count, &wanted, 1, flags, &status, nil)
        }
        guard result == 0 else { return tlsError(result) }
        guard status != 0 else { return nil }
        let words = tlsVerdict(status)
        guard status & GNUTLS_CERT_PURPOSE_MISMATCH.rawValue != 0 else { return words }
        return "\(words) An intermediate CA may be limited to other purposes; add it to gossip.tls.ca_file."
    }
}
