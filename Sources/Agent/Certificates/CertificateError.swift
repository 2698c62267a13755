/// Why a certificate could not be created. Each description is one line that says what is wrong and how to fix it.
public enum CertificateError: Error, Hashable, Sendable, CustomStringConvertible {
    /// A file is there already, and must not be overwritten.
    case exists(path: String)
    case unreadable(path: String, reason: String)
    case unwritable(path: String, reason: String)
    /// The CA's certificate or key file is invalid.
    case malformed(path: String, reason: String)
    /// The CA's key does not match its certificate.
    case mismatch(certificate: String, key: String)
    /// A name for a server certificate is neither an IP address nor a DNS name.
    case host(String)
    /// A server certificate needs at least one name.
    case noHost

    public var description: String {
        switch self {
        case .exists(let path): "\(path) already exists; use --force to replace it, or --out for another directory"
        case .unreadable(let path, let reason): "cannot read \(path): \(reason)"
        case .unwritable(let path, let reason): "cannot write \(path): \(reason)"
        case .malformed(let path, let reason): "\(path) cannot be used: \(reason)"
        case .mismatch(let certificate, let key): "the key \(key) does not match the certificate \(certificate)"
        case .host(let text): "\"\(text)\" is neither an IP address nor a DNS name"
        case .noHost: "a server certificate needs at least one IP address or DNS name"
        }
    }
}
