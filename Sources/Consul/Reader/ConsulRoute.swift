import PatinaWeb

/// The read routes of Consul's API that Patina implements.
enum ConsulRoute: Hashable, Sendable {
    // The catalog
    case datacenters, services, nodes
    case service(String)
    case node(String)
    case nodeServices(String)
    // Health
    case health(String)
    case checks(String)
    case nodeChecks(String)
    case state(String)
    /// A Patina extension for the web page: the number of instances of each service by health status.
    case tallies
    // Lists of unsupported features, which are always empty
    case mesh, events, others
    // The local agent
    case leader, peers, members, agent, agentServices, agentChecks
    case agentService(String)
    case serviceHealth(id: String)
    case serviceHealthByName(String)

    /// Each prefix is followed by a name, which may contain slashes.
    private static let named: [(prefix: String, route: @Sendable (String) -> ConsulRoute)] = [
        ("catalog/service/", { .service($0) }), ("catalog/node/", { .node($0) }), ("catalog/node-services/", { .nodeServices($0) }),
        ("catalog/connect/", { .service($0) }), ("health/service/", { .health($0) }), ("health/checks/", { .checks($0) }),
        ("health/node/", { .nodeChecks($0) }), ("health/state/", { .state($0) }), ("health/connect/", { .health($0) }),
        ("health/ingress/", { _ in .mesh }),
        ("agent/service/", { .agentService($0) }),
        ("agent/health/service/id/", { .serviceHealth(id: $0) }), ("agent/health/service/name/", { .serviceHealthByName($0) }),
    ]

    private static let plain: [String: ConsulRoute] = [
        "catalog/datacenters": .datacenters, "catalog/services": .services, "catalog/nodes": .nodes, "status/leader": .leader,
        "status/peers": .peers, "agent/members": .members, "agent/self": .agent, "agent/services": .agentServices,
        "agent/checks": .agentChecks, "event/list": .events, "session/list": .others, "coordinate/nodes": .others,
        "patina/services": .tallies,
    ]

    enum Match: Hashable, Sendable {
        case route(ConsulRoute)
        /// A redirect to the canonical path.
        case moved(to: String)
        case unknown

        /// Whether this request is supported. Other methods on the same path may belong to an unsupported feature.
        func isOffered(to head: RequestHead) -> Bool {
            switch self {
            case .route: return [.get, .head, .options].contains(head.method)
            case .moved, .unknown: return false
            }
        }
    }

    /// - Parameter path: decoded.
    static func match(_ path: String) -> Match {
        // Comparing characters instead of bytes would take a third of a request's time.
        let (bytes, slash) = (Array(path.utf8), UInt8(ascii: "/"))
        if zip(bytes, bytes.dropFirst()).contains(where: { $0 == slash && $1 == slash }), path.contains("//") {
            var clean = path
            while clean.contains("//") { clean = clean.replacing("//", with: "/") }
            return .moved(to: clean)
        }
        guard bytes.starts(with: "/v1/".utf8) else { return .unknown }
        let rest = bytes.dropFirst(4)
        if let route = plain[String(decoding: rest, as: UTF8.self)] { return .route(route) }
        for (prefix, route) in named {
            let count = prefix.utf8.count
            if rest.starts(with: prefix.utf8) { return .route(route(String(decoding: rest.dropFirst(count), as: UTF8.self))) }
            if rest.count == count - 1, prefix.utf8.starts(with: rest) { return .moved(to: path + "/") }
        }
        return .unknown
    }
}
