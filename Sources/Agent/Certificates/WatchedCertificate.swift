import Glibc
import PatinaIO
import PatinaTrust

/// A certificate that the agent presents, with the chain that verifies it. It finds the links that are invalid or expire soon.
struct WatchedCertificate: Hashable, Sendable {
    /// A certificate file as it is in use.
    struct File: Hashable, Sendable {
        /// The configuration key that names it.
        let key: String
        let path: String
        let content: [UInt8]

        var certificates: [[UInt8]] { CertificateFiles.certificates(of: content, isDER: KeyFile.isDER(path)) }
    }

    /// A link that needs attention.
    struct Finding: Hashable, Sendable {
        let file: File
        /// Identifies the problem while its text changes.
        let subject: String
        /// For the log.
        let summary: String
        /// The link has not begun, and `date` is its start instead of its expiry.
        let isEarly: Bool
        let date: time_t
        /// What is wrong, followed by what to do.
        let text: String
    }

    private let file: File
    private let ca: File?
    private let validity: ChainValidity
    /// In seconds, if a signer issued the certificate, which then renews itself at half of this time.
    private let lifetime: Int?

    /// Returns nil if the file has no certificate.
    init?(_ file: File, ca: File?, now: time_t) {
        let presented = file.certificates
        guard let validity = ChainValidity(presented: presented, trusted: ca?.certificates ?? [], now: now) else { return nil }
        (self.file, self.ca, self.validity) = (file, ca, validity)
        let renews = presented.dropFirst().contains { (try? X509Certificate(pem: $0))?.isSigner == true }
        lifetime = renews ? max(0, validity.links[0].end - validity.links[0].start - Certificates.clockTolerance) : nil
    }

    var expiry: CertificateExpiry {
        CertificateExpiry(key: file.key, path: file.path, end: Int64(validity.end), caEnd: validity.caEnd.map { Int64($0) })
    }

    /// - Parameter notice: how many seconds before its expiry a link is reported.
    func findings(at now: time_t, notice: Int) -> [Finding] {
        validity.links.enumerated().compactMap { index, link in
            let isRenewed = lifetime != nil && link.role != .trusted
            // A certificate that renews itself is a problem only once renewal has failed for a quarter of its lifetime.
            let notice = isRenewed ? min(notice, (lifetime ?? 0) / 4) : notice
            guard link.start > now || link.end <= now || link.end - now < notice else { return nil }
            let file = link.role == .trusted ? ca ?? self.file : self.file
            var (name, advice) = ("the certificate", "replace it and its key (see `patina tls`); no restart is needed")
            switch link.role {
            case .leaf: break
            case .intermediate: (name, advice) = ("an intermediate CA in", "get a new certificate with a valid chain; no restart is needed")
            case .trusted:
                name = "the CA certificate"
                advice = "run `patina ca rotate`, or add a new CA to that file on every host and then issue each host a certificate from it"
            }
            if isRenewed { advice = "it has not been renewed in time; see `patina ca status`" }
            var (summary, verb, date) = ("a certificate expires soon", "expires at", link.end)
            if link.end <= now {
                (summary, verb) = ("a certificate has expired", "expired at")
            } else if link.start > now {
                (summary, verb, date) = ("a certificate is not valid yet", "is not valid before", link.start)
                advice = "check the clocks of this host and of the issuer"
            }
            return Finding(
                file: file, subject: link.role == .intermediate ? "\(file.key) \(index)" : file.key, summary: summary,
                isEarly: date != link.end, date: date,
                text: "\(name) \(file.path) (\(file.key)) \(verb) \(minuteText(unixTime: date)): \(advice)")
        }
    }
}
