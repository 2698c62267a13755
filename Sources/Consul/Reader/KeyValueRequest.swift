import PatinaClient
import PatinaServices
import PatinaWeb

/// A validated request below `/v1/kv/`.
enum KeyValueRequest: Sendable {
    typealias Refusal = ConsulRequest.Refusal

    case read(KeyValueTopic, KeyValueForm)
    case put([UInt8], flags: UInt64)
    case delete(KeyValueTopic)

    private static let root = "/v1/kv"
    private static let slash = UInt8(ascii: "/")

    /// - Parameter path: decoded. Paths are compared as bytes, because a key may start with a combining character.
    static func covers(_ path: String) -> Bool {
        path.utf8.starts(with: root.utf8) && (path.utf8.dropFirst(root.utf8.count).first ?? slash) == slash
    }

    /// Where Consul redirects a path with empty, `.` or `..` segments, encoded; nil if the path is in canonical form.
    static func redirection(of path: String) -> String? {
        // Nearly every path has neither two slashes in a row nor a segment that starts with a dot.
        let pairs = zip(path.utf8, path.utf8.dropFirst())
        guard path == root || pairs.contains(where: { $0 == slash && ($1 == slash || $1 == UInt8(ascii: ".")) }) else { return nil }
        var segments: [Substring.UTF8View] = []
        for segment in path[...].utf8.split(separator: slash) where !segment.elementsEqual(".".utf8) {
            if segment.elementsEqual("..".utf8) { _ = segments.popLast() } else { segments.append(segment) }
        }
        let isFolder = path.utf8.last == slash || path == root
        guard path == root || segments.reduce(isFolder ? 1 : 0, { $0 + 1 + $1.count }) != path.utf8.count else { return nil }
        let encoded = segments.map { "/" + AgentRequest.encoded(String(decoding: $0, as: UTF8.self)) }.joined()
        return isFolder || segments.isEmpty ? encoded + "/" : encoded
    }

    /// - Parameters:
    ///   - method: GET, PUT or DELETE.
    ///   - path: decoded, and in canonical form.
    init(_ method: RequestHead.Method, path: String, _ query: QueryPairs) throws(Refusal) {
        // Decoding has replaced invalid bytes, which would make different keys equal.
        guard !path.unicodeScalars.contains("\u{FFFD}") else { throw Refusal(400, "Bad request: Key names must be UTF-8") }
        let key = Array(path.utf8.dropFirst(Self.root.utf8.count + 1))
        if method == .get, query["keys"] != nil {
            // Consul accepts the misspelling too.
            self = .read(.prefix(key), .keys(separator: Array((query["separator"] ?? query["seperator"] ?? "").utf8)))
            return
        }
        let isRecursive = method != .put && query["recurse"] != nil
        guard isRecursive || !key.isEmpty else { throw Refusal(400, "Bad request: Missing key name") }
        let topic = isRecursive ? KeyValueTopic.prefix(key) : .key(key)
        if method == .get {
            self = .read(topic, !isRecursive && query["raw"] != nil ? .raw : .entries)
            return
        }
        if query["cas"] != nil { throw Refusal(501, UnsupportedConsulRoutes.checkAndSet) }
        if query["acquire"] != nil || query["release"] != nil { throw Refusal(501, UnsupportedConsulRoutes.sessions) }
        self = method == .put ? .put(key, flags: try Self.flags(query["flags"] ?? "0")) : .delete(topic)
    }

    /// Consul passes on the error of Go's number parser, with status 500.
    private static func flags(_ text: String) throws(Refusal) -> UInt64 {
        let isNumber = !text.isEmpty && text.utf8.allSatisfy { UInt8(ascii: "0")...UInt8(ascii: "9") ~= $0 }
        if isNumber, let flags = UInt64(text) { return flags }
        throw Refusal(500, "strconv.ParseUint: parsing \"\(text)\": \(isNumber ? "value out of range" : "invalid syntax")")
    }
}
