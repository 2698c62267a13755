import PatinaCore
import PatinaServices
import PatinaWeb

/// The parsed query parameters and headers of a Consul API request.
struct ConsulRequest: Sendable {
    /// An error response, with Consul's status and text.
    struct Refusal: Error, Hashable, Sendable {
        var status: Int
        var text: String

        init(_ status: Int, _ text: String) {
            self.status = status
            self.text = text
        }
    }

    /// The default and the maximum wait time of a blocking query.
    private static let defaultWait: Duration = .seconds(300)
    private static let longestWait: Duration = .seconds(600)

    let query: QueryPairs
    /// The index that the client already has; nil if the query does not block.
    let index: UInt64?
    let wait: Duration
    let onlyPassing: Bool
    /// Only the instances that were registered with `Connect.Native`.
    let onlyConnect: Bool
    /// `leader`, `stale` or `consistent`.
    let consistency: String
    let isCached: Bool
    /// The region that the response is restricted to; see `scoped`.
    var region: String?

    init(_ head: RequestHead) throws(Refusal) {
        query = QueryPairs(head.query)
        guard query.isSound else { throw Refusal(500, "") }
        if query["ns"] != nil {
            throw Refusal(400, "Bad request: Invalid query parameter: \"ns\" - Namespaces are a Consul Enterprise feature")
        }
        let (isStale, isConsistent) = (query["stale"] != nil, query["consistent"] != nil)
        if isStale, isConsistent { throw Refusal(400, "Cannot specify ?stale with ?consistent, conflicting semantics.") }
        consistency = isStale ? "stale" : isConsistent ? "consistent" : "leader"
        isCached = query["cached"] != nil
        if let text = query["max_stale"], GoDuration(text) == nil { throw Refusal(400, "Invalid max_stale value \"\(text)\"") }
        try Self.check(cacheControl: head.value(of: "cache-control"))
        if let text = query["index"], !text.isEmpty {
            guard let number = UInt64(text) else { throw Refusal(400, "Invalid index") }
            index = number == 0 ? nil : number
        } else {
            index = nil
        }
        if let text = query["wait"], !text.isEmpty {
            guard let duration = GoDuration(text) else { throw Refusal(400, "Invalid wait time") }
            wait = duration.value <= .zero ? Self.defaultWait : min(duration.value, Self.longestWait)
        } else {
            wait = Self.defaultWait
        }
        onlyPassing = try Self.flag("passing", in: query)
        onlyConnect = ["/v1/health/connect/", "/v1/catalog/connect/"].contains { head.path.utf8.starts(with: $0.utf8) }
    }

    /// Parses a truth value as Go's `strconv.ParseBool` does.
    static func truth(_ text: String) -> Bool? {
        switch text {
        case "1", "t", "T", "true", "TRUE", "True": true
        case "0", "f", "F", "false", "FALSE", "False": false
        default: nil
        }
    }

    /// A parameter that is true if it is given without a value.
    static func flag(_ name: String, in query: QueryPairs) throws(Refusal) -> Bool {
        guard let text = query[name] else { return false }
        guard let value = text.isEmpty ? true : truth(text) else { throw Refusal(400, "Bad request: Invalid value for ?\(name)") }
        return value
    }

    private static func check(cacheControl: String?) throws(Refusal) {
        for directive in (cacheControl ?? "").split(separator: ",") {
            let parts = directive.filter { $0 != " " }.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard ["max-age", "stale-if-error"].contains(parts[0].lowercased()) else { continue }
            guard parts.count == 2, UInt32(parts[1]) != nil else { throw Refusal(400, "Invalid Cache-Control header.") }
        }
    }

    /// A cache key that covers everything the response body depends on.
    func signature(of path: String) -> String {
        var signature = path
        if let region { signature += "\u{0}dc=\(region.utf8.count):\(region)" }
        // A path contains no NUL, but a value may, so its length delimits it.
        for (name, value) in query.all where Self.shaping.contains(name) { signature += "\u{0}\(name)=\(value.utf8.count):\(value)" }
        return signature
    }

    private static let shaping: Set = ["passing", "tag", "filter", "node-meta", "near", "pretty"]
}
