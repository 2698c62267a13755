import CGnuTLS
import Glibc
import PatinaIO
import PatinaTrust

/// The validity periods of a certificate and of the CAs that verify it. A verifier needs all of them to be valid (RFC 5280, 6.1.3).
struct ChainValidity: Hashable, Sendable {
    struct Link: Hashable, Sendable {
        enum Role: Hashable, Sendable {
            case leaf
            /// A CA that is presented together with the leaf.
            case intermediate
            /// The CA that the verifier trusts.
            case trusted
        }

        let role: Role
        /// Seconds since 1970.
        let start: time_t
        let end: time_t

        func isValid(at now: time_t) -> Bool { start <= now && now < end }

        /// For messages, such as "its CA".
        var name: String {
            switch role {
            case .leaf: "its certificate"
            case .intermediate: "its intermediate CA"
            case .trusted: "its CA"
            }
        }
    }

    /// The leaf first. The chain stops early if an issuer is missing.
    let links: [Link]

    /// Returns nil if there is no leaf.
    ///
    /// - Parameters:
    ///   - presented: the leaf, followed by intermediate CAs, each as PEM.
    ///   - trusted: CAs that have not signed the chain are ignored.
    ///   - now: a CA may be reissued with the same key. Verifiers then use the certificate that is valid.
    init?(presented: [[UInt8]], trusted: [[UInt8]], now: time_t) {
        guard var last = presented.first.flatMap({ try? X509Certificate(pem: $0) }) else { return nil }
        var unused = presented.dropFirst().compactMap { try? X509Certificate(pem: $0) }
        let anchors = trusted.compactMap { try? X509Certificate(pem: $0) }
        func issuer(of subject: X509Certificate, among candidates: [X509Certificate]) -> X509Certificate? {
            let issuers = candidates.filter { subject.isSigned(byOneOf: [$0]) }
            let valid = issuers.filter { Link($0, as: .trusted).isValid(at: now) }
            return (valid.isEmpty ? issuers : valid).max { $0.expiration < $1.expiration }
        }
        var links = [Link(last, as: .leaf)]
        while true {
            if let anchor = issuer(of: last, among: anchors) {
                links.append(Link(anchor, as: .trusted))
                break
            }
            guard !last.isSelfIssued, let next = issuer(of: last, among: unused) else { break }
            unused.removeAll { $0.isSame(as: next) }
            links.append(Link(next, as: .intermediate))
            last = next
        }
        self.links = links
    }

    /// Whether the chain leads to a trusted CA, whatever its dates.
    var isTrusted: Bool { links.last?.role == .trusted }

    /// When the first of its certificates expires.
    var end: time_t { links.map(\.end).min() ?? 0 }

    /// When the first of its CAs expires; nil if none is known.
    var caEnd: time_t? { links.dropFirst().map(\.end).min() }

    /// Why the chain is not valid at this time and what to do, such as "its CA expired at …"; nil if it is valid.
    func dateProblem(at now: time_t) -> String? {
        // An expired CA comes first, because a new certificate does not help.
        if let link = links.last(where: { $0.end <= now }) {
            let advice = link.role == .leaf ? "check the clocks, and get a new one" : "replace the CA (see `patina ca --help`)"
            return "\(link.name) has expired (\(minuteText(unixTime: link.end))): \(advice)"
        }
        guard let link = links.first(where: { $0.start > now }) else { return nil }
        return "\(link.name) is not valid before \(minuteText(unixTime: link.start)): check the clocks of this host and of the issuer"
    }

    /// A warning if a CA expires before the leaf does.
    var shortLivedCA: String? {
        guard let caEnd, caEnd < links[0].end else { return nil }
        return "the CA expires at \(minuteText(unixTime: caEnd)), and the new certificate stops working then: see `patina ca rotate --help`"
    }
}

extension ChainValidity.Link {
    fileprivate init(_ certificate: X509Certificate, as role: Role) {
        self.init(role: role, start: gnutls_x509_crt_get_activation_time(certificate.handle), end: certificate.expiration)
    }
}
