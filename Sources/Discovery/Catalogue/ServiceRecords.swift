import PatinaCore
import PatinaHost
import PatinaJSON

/// One instance of a service: a row of `consul_services`.
public struct ServiceInstance: Hashable, Sendable {
    /// The host that it runs on.
    public var node: String
    /// Unique among the services of one host.
    public var id: String
    public var name: String
    public var tags: [String]
    public var meta: [MetaEntry]
    public var port: Int64
    /// Empty if the host's address applies.
    public var address: String
    package var details: RecordDetails?
    package var indexes = RecordIndexes()

    package var weights: ServiceWeights { details?.fields.weights ?? ServiceWeights() }

    public init(
        node: String, id: String, name: String, tags: [String] = [], meta: [MetaEntry] = [], port: Int64 = 0, address: String = ""
    ) {
        self.node = node
        self.id = id
        self.name = name
        self.tags = tags
        self.meta = meta
        self.port = port
        self.address = address
    }
}

/// The current result of a health check of a service or host: a row of `consul_checks`.
public struct HealthCheck: Hashable, Sendable {
    public var node: String
    public var id: String
    /// Empty for a check of the host.
    public var serviceID: String
    public var serviceName: String
    public var serviceTags: [String]
    public var name: String
    public var status: String
    public var output: String
    package var details: RecordDetails?
    package var indexes = RecordIndexes()

    public init(
        node: String, id: String, serviceID: String = "", serviceName: String = "", serviceTags: [String] = [], name: String = "",
        status: String, output: String = ""
    ) {
        self.node = node
        self.id = id
        self.serviceID = serviceID
        self.serviceName = serviceName
        self.serviceTags = serviceTags
        self.name = name
        self.status = status
        self.output = output
    }

    public var health: ServiceHealth {
        // A service in maintenance has a failing check of a reserved name.
        if id == "_node_maintenance" || id.hasPrefix("_service_maintenance:") { return .maintenance }
        return ServiceHealth(rawValue: status) ?? .critical
    }
}

/// The health status of a check or service, ordered from best to worst.
public enum ServiceHealth: String, Hashable, Sendable, Comparable, CaseIterable {
    case passing, warning, critical, maintenance

    public static func < (left: ServiceHealth, right: ServiceHealth) -> Bool { left.rank < right.rank }

    private var rank: Int {
        switch self {
        case .passing: 0
        case .warning: 1
        case .critical: 2
        case .maintenance: 3
        }
    }
}

/// One key-value pair of a service's or host's metadata.
public struct MetaEntry: Hashable, Sendable {
    public var key: String
    public var value: String

    public init(_ key: String, _ value: String) {
        self.key = key
        self.value = value
    }

    /// Compares the bytes of the keys and of the values.
    public static func == (left: MetaEntry, right: MetaEntry) -> Bool { left.key === right.key && left.value === right.value }

    /// Parses a column that holds a JSON object. Values that are not strings are kept as JSON text.
    static func list(json: [UInt8]) -> [MetaEntry] {
        // Most rows have no metadata.
        guard json.count > 2, case .object(let members)? = try? JSONValue(json: json) else { return [] }
        return members.map { MetaEntry($0.key, $0.value.string ?? String(decoding: $0.value.json(), as: UTF8.self)) }
            .sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }
    }
}

/// A host that services run on: a member of the cluster that advertises this name, a row of `consul_nodes`, or both.
public struct ServiceNode: Hashable, Sendable {
    public var name: String
    /// The host's address without a port; empty if unknown.
    public var address: String
    public var meta: [MetaEntry]
    public var member: MemberFacts?
    /// The host may be a member that the node has not learned of yet.
    var isAwaited = false
    /// The host looks external, but has an agent, and the node has not learned yet whether that is a member.
    var awaitsAgent = false
    package var details: RecordDetails?
    package var indexes = RecordIndexes()

    /// A UUID: the registered ID, the member's actor ID, or else a hash of the name. Clients such as Traefik tell hosts apart by it.
    package var id: String {
        if let id = details?.fields["ID"]?.string ?? member?.actor.description { return id }
        var hasher = Fingerprint.Hasher(seed: 0x6E6F_6465)
        hasher.combine(name)
        let hash = hasher.finish()
        return ActorID(high: hash.high, low: hash.low).description
    }

    /// What the node knows of the member that advertises the name.
    public struct MemberFacts: Hashable, Sendable {
        public var actor: ActorID
        /// The gossip address.
        public var address: Address
        public var region: String?
        /// Alive or suspected.
        public var isPresent: Bool
        /// True if the member left the cluster gracefully.
        public var hasLeft: Bool
        /// The class of its round-trip time, lower being nearer; nil if unknown.
        public var distance: Int64?
        package var standing: HostStanding
        /// See `OwnChecks.unstored`.
        var unstored: [String: OwnChecks.Result] = [:]
        /// See `ServiceHost.failures`.
        var failures: Set<UInt32> = []

        var hasUnstoredChanges: Bool { !failures.isEmpty || !unstored.isEmpty }

        /// The output of its `serfHealth` check.
        var presenceText: String {
            switch standing {
            case .trusted: hasLeft ? "Agent may be restarting" : "Agent alive and reachable"
            case .lastKnown: isPresent ? "Agent's latest check results are missing" : "Agent unreachable, but this node may be isolated"
            case .unknown where !isPresent: "Agent unreachable, but this node may be isolated"
            case .unknown, .failed, .gone: isPresent ? "Agent has not run its checks yet" : "Agent not live or unreachable"
            }
        }

        public init(actor: ActorID, address: Address, region: String?, isPresent: Bool, hasLeft: Bool, distance: Int64?) {
            self.actor = actor
            self.address = address
            self.region = region
            self.isPresent = isPresent
            self.hasLeft = hasLeft
            self.distance = distance
            standing = isPresent ? .trusted : hasLeft ? .gone : .failed
        }

        /// Whether the two differ at most in their health and distance.
        func isSameNode(as other: MemberFacts?) -> Bool { actor == other?.actor && address == other?.address && region == other?.region }
    }

    public init(name: String, address: String = "", meta: [MetaEntry] = [], member: MemberFacts? = nil) {
        self.name = name
        self.address = address
        self.meta = meta
        self.member = member
    }
}

/// A host, service or check of the catalog.
protocol CatalogueRecord {
    var details: RecordDetails? { get set }
    var indexes: RecordIndexes { get set }
}

extension CatalogueRecord {
    func with(_ details: RecordDetails?, _ indexes: RecordIndexes?) -> Self {
        var record = self
        (record.details, record.indexes) = (details, indexes ?? RecordIndexes())
        return record
    }
}

extension ServiceInstance: CatalogueRecord {}
extension HealthCheck: CatalogueRecord {}
extension ServiceNode: CatalogueRecord {}

/// The parsed address of a service instance: an IP address or a host name.
public enum ServiceAddress: Hashable, Sendable {
    /// The port is 0.
    case ip(Address)
    case hostName(String)
    /// Neither the instance nor its host has an address.
    case unknown

    public init(_ text: String) {
        if text.isEmpty {
            self = .unknown
        } else if let address = Address(text + ":0") ?? Address("[\(text)]:0") {
            self = .ip(address)
        } else {
            self = .hostName(text)
        }
    }
}
