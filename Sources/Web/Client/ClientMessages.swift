import PatinaCore
import PatinaIO

/// An outgoing HTTP request. The client adds the host, length and connection headers.
///
/// Encoding validates every part, so no input can make the bytes parse as anything but this one request.
public struct ClientRequest: Hashable, Sendable {
    /// `GET`, `POST` and so on.
    public var method: String
    /// The percent-encoded path and query.
    public var target: String
    /// The Host header. Nil uses the endpoint's.
    public var host: String?
    public var fields: [HeaderField]
    /// Nil for a request without a body.
    public var body: [UInt8]?
    /// Uses a new connection and closes it after the response.
    public var isAlone = false

    public init(_ method: String, _ target: String, fields: [HeaderField] = [], body: [UInt8]? = nil) {
        self.method = method
        self.target = target
        self.fields = fields
        self.body = body
    }

    /// Framing and routing headers, which `fields` must not set.
    private static let ownFields: Set = ["host", "content-length", "transfer-encoding", "connection"]

    /// Validates the request.
    ///
    /// - Throws: `unsendable`, with the reason.
    public func check() throws(HTTPClientError) {
        guard !method.isEmpty, method.utf8.allSatisfy(Octets.isToken) else {
            throw .unsendable(reason: "the method must be a word such as GET, not \(Self.shown(method))")
        }
        guard target.hasPrefix("/") || target == "*", target.utf8.allSatisfy(Octets.isTarget) else {
            throw .unsendable(
                reason: "the path must begin with a slash and contain no spaces or control characters: \(Self.shown(target))")
        }
        guard host?.utf8.allSatisfy(Octets.isTarget) ?? true else {
            throw .unsendable(reason: "the host contains invalid characters: \(Self.shown(host ?? ""))")
        }
        for field in fields {
            guard !field.name.isEmpty, field.name.utf8.allSatisfy(Octets.isToken) else {
                throw .unsendable(reason: "a header name contains invalid characters: \(Self.shown(field.name))")
            }
            guard !Self.ownFields.contains(field.name.lowercased()) else {
                throw .unsendable(reason: "the header \(field.name) is added by the client itself")
            }
            // The value may be a secret, so the message omits it.
            guard field.value.utf8.allSatisfy(Octets.isValue) else {
                throw .unsendable(reason: "the value of the header \(field.name) has control characters")
            }
        }
    }

    /// Shortens and quotes a string for an error message.
    private static func shown(_ text: String) -> String { String(text.prefix(100)).debugDescription }

    /// - Throws: `unsendable`.
    func encoded(for endpoint: WebEndpoint) throws(HTTPClientError) -> [UInt8] {
        try check()
        var text = "\(method) \(target) HTTP/1.1\r\nhost: \(host ?? endpoint.host)\r\n"
        if isAlone { text += "connection: close\r\n" }
        for field in fields { text += "\(field.name): \(field.value)\r\n" }
        if let body { text += "content-length: \(body.count)\r\n" }
        return Array((text + "\r\n").utf8) + (body ?? [])
    }
}

/// The status and headers of a received response.
public struct ClientResponseHead: Hashable, Sendable {
    public var status: Int
    /// In order, with names in lower case.
    public var fields: [HeaderField]

    /// The value of the first field of that name.
    public func value(of name: String) -> String? { fields.first { $0.name == name }?.value }

    /// Nil for a success, and for an error from a proxy, from Corrosion or from an older agent.
    package var errorCode: ErrorCode? { value(of: ErrorHeader.code).map(ErrorCode.init(rawValue:)) }
}

/// Why an HTTP request produced no complete response.
public enum HTTPClientError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The request is invalid and was not sent.
    case unsendable(reason: String)
    /// The connection could not be established.
    case unreachable(reason: String)
    /// The TLS handshake failed, for example because one side rejected the other's certificate.
    case refused(reason: String)
    case timedOut
    case cancelled
    /// The connection closed before the response was complete.
    case cutOff(reason: String)
    /// The response is not valid HTTP.
    case malformed(String)
    /// The response exceeds the caller's limit, in bytes.
    case tooLong(limit: Int)

    public var description: String {
        switch self {
        case .unsendable(let reason): "the request cannot be sent: \(reason)"
        case .unreachable(let reason): reason
        case .refused(let reason): "TLS failed: \(reason)"
        case .timedOut: "the request timed out"
        case .cancelled: "the request was cancelled"
        case .cutOff(let reason): "the response was cut off: \(reason)"
        case .malformed(let reason): "the response is not HTTP: \(reason)"
        case .tooLong(let limit): "more than \(limit) bytes"
        }
    }
}
