import CGnuTLS
import CNgtcp2
import Glibc
import PatinaProtocol
import PatinaTrust

/// What a peer's certificate must satisfy, besides a valid chain to a trusted CA.
struct PeerRequirement {
    /// The peer's role in the handshake.
    var role: QUICConnection.Role
    /// The IP address that the certificate must name. Without one, it must be a member certificate.
    var host: String?

    var purpose: String { role == .server ? GNUTLS_KP_TLS_WWW_SERVER : GNUTLS_KP_TLS_WWW_CLIENT }
}

/// Why a peer's certificate is refused.
enum CertificateRefusal: Hashable, CustomStringConvertible {
    case revoked
    /// It is valid except for the dates of its chain.
    case expired(String)
    /// It is signed by the CA, but is not a member certificate.
    case foreign
    case untrusted(String)

    var description: String {
        switch self {
        case .revoked: "the certificate is revoked"
        case .foreign: "the certificate is not a member certificate"
        case .expired(let reason), .untrusted(let reason): reason
        }
    }
}

/// The chain that authenticates a connection, with what is needed to notice cheaply that it must be verified again.
struct VerifiedChain {
    let chain: CertificateChain
    /// Every trusted CA that the chain names as an issuer or contains. The CA that verified it is one of them.
    let roots: [PublicKeyID]
    /// The last second, counted from 1970, before another certificate of the chain or of `roots` expires.
    var validThrough: Int64
    /// The chain has expired since the handshake.
    var isExpired = false

    init(_ chain: CertificateChain, under identity: TLSIdentity) {
        let roots = identity.roots(of: chain)
        // A second earlier than the verification, which read the clock before.
        let now = Int64(time(nil)) - 1
        self.chain = chain
        self.roots = roots.map(\.key)
        validThrough = (chain.expiries + roots.map(\.expiry)).filter { $0 >= now }.min() ?? .max
    }

    /// Every presented certificate counts as an issuer, so that no order or choice of them can hide a revoked CA.
    func isRevoked(by list: RevocationList) -> Bool { list.bars(chain.key, issuers: Array(chain.keys.dropFirst()) + roots) }

    /// The leaf's key, and the keys of the CAs that it depends on.
    func certificate(under identity: TLSIdentity, purpose: String) -> PeerCertificate {
        let issuers = identity.clientCredentials.neededIssuers(in: chain, purpose: purpose)
        return PeerCertificate(key: chain.key, issuers: issuers + roots.filter { !issuers.contains($0) })
    }
}

extension TLSCredentials {
    /// The verification flags that skip all dates. Some GnuTLS functions check the dates unless both are set.
    static let ignoringDates = GNUTLS_VERIFY_DISABLE_TIME_CHECKS.rawValue | GNUTLS_VERIFY_DISABLE_TRUSTED_TIME_CHECKS.rawValue

    /// Verifies a chain against the trusted CAs, as a handshake would. Returns nil if it passes. Revocations are not considered.
    func refusal(of chain: CertificateChain, _ requirement: PeerRequirement) -> CertificateRefusal? {
        guard let list = TLSCertificateList(der: chain.certificates) else { return .untrusted("the certificate is unreadable") }
        let status = status(of: list, purpose: requirement.purpose, host: requirement.host, checksDates: true)
        if status != 0, self.status(of: list, purpose: requirement.purpose, host: requirement.host, checksDates: false) != 0 {
            return .untrusted(tlsVerdict(status))
        }
        guard requirement.host != nil || MemberCertificate(leafOf: list).isMember else { return .foreign }
        return status == 0 ? nil : .expired(tlsVerdict(status))
    }

    /// The keys of the certificates after the leaf without which a valid chain would fail.
    ///
    /// GnuTLS ignores any others, so a peer can add whatever it likes. Its own key must not pass as a CA's, which no removal revokes.
    func neededIssuers(in chain: CertificateChain, purpose: String) -> [PublicKeyID] {
        func isValid(_ indices: [Int]) -> Bool {
            guard let list = TLSCertificateList(der: indices.map { chain.certificates[$0] }) else { return false }
            return status(of: list, purpose: purpose, checksDates: false) == 0
        }
        var kept = Array(chain.keys.indices)
        while let spare = kept.dropFirst().last(where: { index in isValid(kept.filter { $0 != index }) }) {
            kept.removeAll { $0 == spare }
        }
        return kept.dropFirst().map { chain.keys[$0] }
    }

    /// GnuTLS's verification status of a chain; zero if it is valid.
    func status(of list: TLSCertificateList, purpose: String, host: String? = nil, checksDates: Bool) -> UInt32 {
        guard Int(list.count) <= CertificateChain.lengthLimit else { return GNUTLS_CERT_INVALID.rawValue }
        defer { withExtendedLifetime((self, list)) {} }
        // The minimum key strength of the priority string NORMAL, as GNUTLS_PROFILE_TO_VFLAGS encodes it.
        var flags = GNUTLS_PROFILE_LOW.rawValue << 24
        if !checksDates { flags |= Self.ignoringDates }
        var status: UInt32 = 0
        let result = withRequirements(purpose: purpose, host: host) { wanted, count in
            gnutls_x509_trust_list_verify_crt2(trustList, list.pointer, list.count, wanted, count, flags, &status, nil)
        }
        return result == 0 ? status : GNUTLS_CERT_INVALID.rawValue
    }
}

extension TLSIdentity {
    /// The trusted CAs that a chain contains or names as issuers. No signature is checked, so the result may include too many.
    fileprivate func roots(of chain: CertificateChain) -> [CertificateChain] {
        guard let rootList, let roots = credentials?.roots, let list = TLSCertificateList(der: chain.certificates) else { return [] }
        defer { withExtendedLifetime((self, list)) {} }
        return zip(roots, rootList.all).filter { root, handle in
            chain.keys.contains(root.key) || list.all.contains { gnutls_x509_crt_check_issuer($0, handle) != 0 }
        }.map(\.0)
    }
}

/// Calls `body` with a key purpose and an optional host name in GnuTLS's format.
func withRequirements(purpose: String, host: String?, _ body: (UnsafeMutablePointer<gnutls_typed_vdata_st>, UInt32) -> CInt) -> CInt {
    withBytes(of: purpose) { purpose in
        withBytes(of: host ?? "") { name in
            var wanted = [
                gnutls_typed_vdata_st(type: GNUTLS_DT_KEY_PURPOSE_OID, data: purpose, size: 0),
                gnutls_typed_vdata_st(type: GNUTLS_DT_DNS_HOSTNAME, data: name, size: 0),
            ]
            return body(&wanted, host == nil ? 1 : 2)
        }
    }
}

/// Calls `body` with the text as a mutable, NUL-terminated C string.
private func withBytes(of text: String, _ body: (UnsafeMutablePointer<UInt8>?) -> CInt) -> CInt {
    var bytes = Array(text.utf8) + [0]
    return bytes.withUnsafeMutableBufferPointer { body($0.baseAddress) }
}
