import PatinaCore

/// How names are answered. The defaults are Consul's.
public struct DNSSettings: Hashable, Sendable {
    /// The domain whose names are answered.
    public var domain = "consul"
    /// A second one, whose answers stay in it.
    public var otherDomain: String?
    /// What may stand between the kind of a name and the domain: `web.service.dc1.consul`.
    public var datacenter = "dc1"
    /// Seconds for which answers may be remembered: by the name of a service, by its beginning with a star behind it, or `*` for all. The
    /// longest that fits counts.
    public var serviceTTL: [String: UInt32] = [:]
    public var nodeTTL: UInt32 = 0
    public var zoneTimes = ZoneTimes()
    /// Services that a check warns of are left out.
    public var onlyPassing = false
    /// Records in an answer over UDP to a client that says nothing of itself, 1 to 8.
    public var answerLimit = 3
    /// Addresses in any answer; 0: all.
    public var addressLimit = 0
    /// Answers that were cut say so, and clients ask again over TCP.
    public var marksCut = false
    /// Who is asked for names of other domains; none: such questions are refused.
    public var resolvers: [Address] = []
    /// How long each of them has.
    public var resolverTimeout: Duration = .seconds(2)

    /// Seconds, for whoever copies or remembers the domain.
    public struct ZoneTimes: Hashable, Sendable {
        public var refresh: UInt32 = 3_600
        public var retry: UInt32 = 600
        public var expire: UInt32 = 86_400
        /// For so long it may be remembered that something is not there.
        public var minimum: UInt32 = 0

        public init() {}

        /// - Parameter name: `refresh`, `retry`, `expire` or `min_ttl`; false for others.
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

    /// Of a service by its name in lower case.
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
