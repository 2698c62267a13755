import PatinaJSON
import PatinaWeb

/// The request of an HTTP check, validated so that it cannot be mistaken for another protocol or request.
struct ProbeRequest {
    /// Other methods could be commands to servers that do not speak HTTP, as in `SET /key HTTP/1.1`.
    private static let methods: Set = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "TRACE"]
    /// Methods that get a Content-Length even without a body (RFC 9110, section 8.6).
    private static let sending: Set = ["POST", "PUT", "PATCH"]
    /// Headers that the HTTP client sets itself. As in Consul, the definition's values are ignored.
    private static let ownFields: Set = ["host", "content-length", "transfer-encoding", "connection", "trailer"]
    /// Headers that must not follow a redirect to another host.
    private static let secrets: Set = ["authorization", "cookie", "cookie2", "www-authenticate"]

    private let url: URLParts
    let request: ClientRequest

    /// - Throws: `unsendable` if the bytes sent could be interpreted as a different request.
    init(_ url: String, _ method: String, _ fields: [MetaEntry], _ body: String) throws(HTTPClientError) {
        guard url.utf8.allSatisfy({ $0 >= 0x20 && $0 != 0x7F }) else {
            throw .unsendable(reason: "the URL has control characters: \(url.debugDescription)")
        }
        let name = method.uppercased()
        guard Self.methods.contains(name) else {
            throw .unsendable(
                reason: "the method must be one of \(Self.methods.sorted().joined(separator: ", ")), not \(method.debugDescription)")
        }
        var request = ClientRequest(name, "/", body: body.isEmpty && !Self.sending.contains(name) ? nil : Array(body.utf8))
        request.host = fields.first { $0.key.lowercased() == "host" }?.value
        for field in fields where !Self.ownFields.contains(field.key.lowercased()) {
            request.fields.append(HeaderField(field.key.lowercased(), field.value))
        }
        // Some servers reject requests without these headers.
        for (name, value) in [("user-agent", "Patina Health Check"), ("accept", "text/plain, text/*, */*")]
        where !request.fields.contains(where: { $0.name == name }) {
            request.fields.append(HeaderField(name, value))
        }
        try self.init(URLParts(url), request)
    }

    private init(_ url: URLParts, _ request: ClientRequest) throws(HTTPClientError) {
        var request = request
        request.target = url.target
        if request.host == nil { request.host = url.place }
        if let user = url.user, !request.fields.contains(where: { $0.name == "authorization" }) {
            request.fields.append(HeaderField("authorization", "Basic \(Base64.text(Array(user.utf8)))"))
        }
        try request.check()
        (self.url, self.request) = (url, request)
    }

    /// - Throws: if the URL is not a valid HTTP or HTTPS URL.
    func place() throws(HTTPClientError) -> (place: CheckTarget, isSecure: Bool) {
        switch url.scheme {
        case "http": (try CheckTarget(url.place, port: 80), false)
        case "https": (try CheckTarget(url.place, port: 443), true)
        default: throw .unreachable(reason: "the URL must begin with http:// or https://")
        }
    }

    /// The request that follows a redirect, or nil if the response is not one.
    func following(_ head: ClientResponseHead) throws(HTTPClientError) -> ProbeRequest? {
        guard [301, 302, 303, 307, 308].contains(head.status), let location = head.value(of: "location") else { return nil }
        let next = url.resolving(location)
        var request = request
        // The Host header follows the URL. A value set by the check applies only to the check's own host.
        let isElsewhere = next.host.lowercased() != url.host.lowercased()
        if isElsewhere || request.host == url.place { request.host = nil }
        if isElsewhere { request.fields.removeAll { Self.secrets.contains($0.name) } }
        if next.user != url.user { request.fields.removeAll { $0.name == "authorization" } }
        if head.status < 307, request.method != "HEAD" { (request.method, request.body) = ("GET", nil) }
        return try ProbeRequest(next, request)
    }
}

/// A URL split into the components that an HTTP check needs.
struct URLParts: Hashable, Sendable {
    /// The scheme in lower case; empty if the URL has none.
    var scheme: String
    /// `user:password`, decoded.
    var user: String?
    /// Host and port, as they are written.
    var place: String
    /// The path and query, percent-encoded for the request line.
    var target: String

    /// The host without its port.
    var host: Substring {
        let end = place.lastIndex(of: "]") ?? place.startIndex
        return place[..<(place[end...].lastIndex(of: ":") ?? place.endIndex)]
    }

    init(_ text: String) {
        let mark = text.firstRange(of: "://")
        scheme = mark.map { text[..<$0.lowerBound].lowercased() } ?? ""
        let rest = text[(mark?.upperBound ?? text.startIndex)...]
        let end = rest.firstIndex { "/?#".contains($0) } ?? rest.endIndex
        let at = rest[..<end].lastIndex(of: "@")
        // The colon is required even without a password (RFC 7617, section 2).
        user = at.map { QueryPairs.decoded(rest[..<$0]) + (rest[..<$0].contains(":") ? "" : ":") }
        let place = String(rest[(at.map { rest.index(after: $0) } ?? rest.startIndex)..<end])
        self.place = place.hasPrefix(":") ? "localhost" + place : place
        let encoded = Self.encoded(rest[end...].prefix { $0 != "#" })
        target = encoded.hasPrefix("/") ? encoded : "/" + encoded
    }

    /// Resolves a relative reference against this URL (RFC 3986, section 5.2).
    func resolving(_ link: String) -> URLParts {
        let scheme = link.prefix { $0.isASCII && ($0.isLetter || $0.isNumber || "+-.".contains($0)) }
        if !scheme.isEmpty, link[scheme.endIndex...].hasPrefix(":") { return URLParts(link) }
        if link.hasPrefix("//") { return URLParts("\(self.scheme):\(link)") }
        var result = self
        let encoded = Self.encoded(link.prefix { $0 != "#" })
        let path = target.prefix { $0 != "?" }
        if encoded.isEmpty {
            return result
        } else if encoded.hasPrefix("?") {
            result.target = path + encoded
        } else {
            let folder = encoded.hasPrefix("/") ? "" : path[...(path.lastIndex(of: "/") ?? path.startIndex)]
            result.target = Self.withoutDots(folder + encoded)
        }
        return result
    }

    private static func withoutDots(_ target: String) -> String {
        let path = target.prefix { $0 != "?" }
        guard path.contains("/.") else { return target }
        var parts: [Substring] = []
        let steps = path.split(separator: "/", omittingEmptySubsequences: false).dropFirst()
        for (number, step) in steps.enumerated() {
            let isLast = number == steps.count - 1
            if step == ".." { _ = parts.popLast() }
            if step != ".", step != ".." { parts.append(step) } else if isLast { parts.append("") }
        }
        return "/" + parts.joined(separator: "/") + target[path.endIndex...]
    }

    /// Masks the credentials in a URL, because check output is replicated to every host.
    static func withoutPassword(_ text: String) -> String {
        let start = text.firstRange(of: "://")?.upperBound ?? text.startIndex
        let end = text[start...].firstIndex { "/?#".contains($0) } ?? text.endIndex
        guard let at = text[start..<end].lastIndex(of: "@") else { return text }
        // A user name without a password is usually a token.
        let secret = text[start..<at].firstIndex(of: ":").map { text.index(after: $0) } ?? start
        return text[..<secret] + "xxxxx" + text[at...]
    }

    /// Percent-encodes spaces and non-ASCII bytes.
    private static func encoded(_ text: Substring) -> String {
        let digits = Array("0123456789ABCDEF".utf8)
        let bytes = text.utf8.flatMap { byte in
            0x21...0x7E ~= byte ? [byte] : [UInt8(ascii: "%"), digits[Int(byte >> 4)], digits[Int(byte & 15)]]
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
