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
        if path.contains("//") {
            var clean = path
            while clean.contains("//") { clean = clean.replacing("//", with: "/") }
            return .moved(to: clean)
        }
        guard path.hasPrefix("/v1/") else { return .unknown }
        let rest = path.dropFirst(4)
        if let route = plain[String(rest)] { return .route(route) }
        for (prefix, route) in named {
            if rest.hasPrefix(prefix) { return .route(route(String(rest.dropFirst(prefix.count)))) }
            if rest == prefix.dropLast() { return .moved(to: path + "/") }
        }
        return .unknown
    }
}
