import PatinaCore
import PatinaIO

/// A request that this program sends. The host, the length and the connection are added.
///
/// Whatever its parts are made of, one request is sent or none: what could be read as anything else is refused when it is written.
public struct ClientRequest: Hashable, Sendable {
    /// `GET`, `POST` and so on.
    public var method: String
    /// Path and query, encoded as they have to be.
    public var target: String
    /// What it names as its host; nil: the endpoint.
    public var host: String?
    public var fields: [HeaderField]
    /// Nil for a request that has none.
    public var body: [UInt8]?
    /// The connection is a new one, and ends with the answer.
    public var isAlone = false

    public init(_ method: String, _ target: String, fields: [HeaderField] = [], body: [UInt8]? = nil) {
        self.method = method
        self.target = target
        self.fields = fields
        self.body = body
    }

    /// Those that say where the request ends and whom it is for, which is not left to `fields`.
    private static let ownFields: Set = ["host", "content-length", "transfer-encoding", "connection"]

    /// Whether it can be sent.
    ///
    /// - Throws: `unsendable`, with what is wrong.
    public func check() throws(HTTPClientError) {
        guard !method.isEmpty, method.utf8.allSatisfy(Octets.isToken) else {
            throw .unsendable(reason: "the method must be a word such as GET, not \(Self.shown(method))")
        }
        guard target.hasPrefix("/") || target == "*", target.utf8.allSatisfy(Octets.isTarget) else {
            throw .unsendable(
                reason: "the path must begin with a slash and have neither blanks nor control characters: \(Self.shown(target))")
        }
        guard host?.utf8.allSatisfy(Octets.isTarget) ?? true else {
            throw .unsendable(reason: "the host has characters that no host has: \(Self.shown(host ?? ""))")
        }
        for field in fields {
            guard !field.name.isEmpty, field.name.utf8.allSatisfy(Octets.isToken) else {
                throw .unsendable(reason: "the name of a header has characters that cannot stand there: \(Self.shown(field.name))")
            }
            guard !Self.ownFields.contains(field.name.lowercased()) else {
                throw .unsendable(reason: "the header \(field.name) is added by the client itself")
            }
            // The value may be a secret.
            guard field.value.utf8.allSatisfy(Octets.isValue) else {
                throw .unsendable(reason: "the value of the header \(field.name) has control characters")
            }
        }
    }

    /// A text as it can stand in a message, shortened.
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

/// The beginning of an answer.
public struct ClientResponseHead: Hashable, Sendable {
    public var status: Int
    /// In their order, the names in lower case.
    public var fields: [HeaderField]

    /// The value of the first field of that name.
    public func value(of name: String) -> String? { fields.first { $0.name == name }?.value }

    /// Nil for a success, and for an error from a proxy, from Corrosion or from an older agent.
    package var errorCode: ErrorCode? { value(of: ErrorHeader.code).map(ErrorCode.init(rawValue:)) }
}

/// Why there is no answer, or not all of it.
public enum HTTPClientError: Error, Hashable, Sendable, CustomStringConvertible {
    /// Nothing was sent: the request is none.
    case unsendable(reason: String)
    /// No connection: nobody listens there, for example.
    case unreachable(reason: String)
    /// Client and server did not agree on TLS: one does not accept the other's certificate, for example.
    case refused(reason: String)
    case timedOut
    case cancelled
    /// The connection ended before the answer did.
    case cutOff(reason: String)
    /// What came is not HTTP.
    case malformed(String)
    /// More than was asked for, in bytes.
    case tooLong(limit: Int)

    public var description: String {
        switch self {
        case .unsendable(let reason): "the request cannot be sent: \(reason)"
        case .unreachable(let reason): reason
        case .refused(let reason): "TLS failed: \(reason)"
        case .timedOut: "no answer in time"
        case .cancelled: "the request was given up"
        case .cutOff(let reason): "the answer was cut off: \(reason)"
        case .malformed(let reason): "the answer is not HTTP: \(reason)"
        case .tooLong(let limit): "more than \(limit) bytes"
        }
    }
}
