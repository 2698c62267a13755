/// Why an enrollment request got no response. The request was not sent, except after `failed`.
package enum EnrollmentError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The server runs a release without the enrollment channel.
    case unsupported
    /// The server has no handler.
    case notServed
    /// The server is at one of its limits. A later attempt may succeed.
    case busy
    case unreachable(String)
    /// The client refused the server's certificate.
    case untrusted(String)
    case failed(String)

    package var description: String {
        switch self {
        case .unsupported: "the host runs an older release without enrollment; upgrade it"
        case .notServed: "the host does not accept enrollment requests"
        case .busy: "the host has too many enrollment requests; try again later"
        case .untrusted(let reason): "the host's certificate is not trusted: \(reason)"
        case .unreachable(let reason), .failed(let reason): reason
        }
    }
}
