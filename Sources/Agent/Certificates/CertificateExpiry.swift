/// When a certificate that the agent uses expires, for the status page and the metrics.
struct CertificateExpiry: Hashable, Sendable {
    /// The configuration key that names the certificate.
    let key: String
    let path: String
    /// Seconds since 1970.
    let end: Int64
}
