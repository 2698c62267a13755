import PatinaCore

/// The settings of the DNS server. The defaults are Consul's.
public struct DNSSettings: Hashable, Sendable {
    /// The zone's domain.
    public var domain = "consul"
    /// An alternative domain. Names in its answers stay within it.
    public var otherDomain: String?
    /// The optional datacenter label, as in `web.service.dc1.consul`.
    public var datacenter = "dc1"
    /// TTLs in seconds, keyed by service name, by a prefix followed by `*`, or by `*` alone. The longest match applies.
    public var serviceTTL: [String: UInt32] = [:]
    public var nodeTTL: UInt32 = 0
    public var zoneTimes = ZoneTimes()
    /// Omit instances with a warning.
    public var onlyPassing = false
    /// The maximum number of records in a UDP answer to a client without EDNS, 1 to 8.
    public var answerLimit = 3
    /// The maximum number of addresses in any answer; 0 for no limit.
    public var addressLimit = 0
    /// Set the TC flag on truncated answers, so that clients retry over TCP.
    public var marksCut = false
    /// The upstream resolvers for other domains. Without any, such queries are refused.
    public var resolvers: [Address] = []
    /// The timeout for each resolver.
    public var resolverTimeout: Duration = .seconds(2)

    /// The timers of the SOA record, in seconds.
    public struct ZoneTimes: Hashable, Sendable {
        public var refresh: UInt32 = 3_600
        public var retry: UInt32 = 600
        public var expire: UInt32 = 86_400
        /// The TTL of negative answers.
        public var minimum: UInt32 = 0

        public init() {}

        /// Sets `refresh`, `retry`, `expire` or `min_ttl`. Returns false for any other name.
        public mutating func set(_ name: String, _ seconds: UInt32) -> Bool {
            switch name {
            case "refresh": refresh = seconds
            case "retry": retry = seconds
            case "expire": expire = seconds
            case "min_ttl": minimum = seconds
            default: return false
            }
            return true
        }
    }

    public init() {}

    /// The TTL for a service, given its lower-case name.
    func ttl(of service: String) -> UInt32 {
        if serviceTTL.isEmpty { return 0 }
        if let exact = serviceTTL[service] { return exact }
        var found: (length: Int, ttl: UInt32) = (-1, 0)
        for (pattern, ttl) in serviceTTL where pattern.hasSuffix("*") && service.hasPrefix(pattern.dropLast()) {
            if pattern.utf8.count > found.length { found = (pattern.utf8.count, ttl) }
        }
        return found.ttl
    }
}
