import PatinaCore

/// Runs prepared queries on the local catalog, for both the HTTP API and DNS.
package struct QueryExecutor: Sendable {
    package struct Outcome: Sendable {
        /// Nearest first if the query asks for that, and otherwise in random order.
        package var instances: [ServiceView.Instance]
        /// The region that the instances are in, or the datacenter if the query has no failover.
        package var datacenter: String
        /// The number of other regions that were tried.
        package var failovers = 0
    }

    private let catalogue: ServiceCatalogue
    private let host: String
    private let datacenter: String

    /// - Parameter datacenter: also names the region of the hosts that have none.
    package init(_ catalogue: ServiceCatalogue, host: String, datacenter: String) {
        self.catalogue = catalogue
        self.host = host
        self.datacenter = datacenter
    }

    /// Returns nil if no instance is known to be healthy but some may be, as while this node is isolated.
    ///
    /// - Parameters:
    ///   - near: overrides the query's own `Near`.
    ///   - client: the client's address, for `_ip`.
    package func execute(_ query: PreparedQuery, near: String? = nil, client: Address?, _ random: inout Random) -> Outcome? {
        let matching = (catalogue.service(query.service)?.registered ?? []).filter(query.matches).map(query.withoutIgnoredChecks)
        let worst: ServiceHealth = query.onlyPassing ? .passing : .warning
        var outcome = select(query, among: matching.filter { !$0.lacksHost && $0.health <= worst })
        if outcome.instances.isEmpty {
            let lastKnown = matching.filter { $0.node.member?.standing == .lastKnown }.map(\.lastKnown)
            outcome = select(query, among: lastKnown.filter { $0.health <= worst })
        }
        // The region of a host is unknown until the node has learned its members.
        let isUnknown = matching.contains {
            $0.mayBeHealthy(upTo: worst) && ($0.node.isAwaited || $0.node.awaitsAgent || $0.node.member?.standing == .unknown)
        }
        if outcome.instances.isEmpty, isUnknown { return nil }
        if outcome.instances.isEmpty, !catalogue.availability.mayAnswerEmpty { return nil }
        random.shuffle(&outcome.instances)
        if let order = order(near ?? query.near, client) { outcome.instances = order.sorted(outcome.instances) { $0.node } }
        return outcome
    }

    private func order(_ near: String, _ client: Address?) -> DistanceOrder? {
        guard near == "_ip" else { return near.isEmpty ? nil : DistanceOrder(near: near, host: host, catalogue) }
        guard let client else { return nil }
        if case .node(let name)? = catalogue.owner(of: client) { return DistanceOrder(near: name, host: host, catalogue) }
        // The listeners are usually on loopback, where the client is this host.
        let isLocal = client.ipv4.map { $0 >> 24 == 127 } ?? (client.high == 0 && client.low == 1)
        return isLocal ? DistanceOrder(near: host, host: host, catalogue) : nil
    }

    /// Tries this host's region, then the nearest ones, then the listed ones, and last those that may be among the nearest.
    private func select(_ query: PreparedQuery, among healthy: [ServiceView.Instance]) -> Outcome {
        // Without failover a query covers the whole cluster, which is one datacenter to Consul's clients.
        guard query.nearestRegions > 0 || !query.regions.isEmpty else { return Outcome(instances: healthy, datacenter: datacenter) }
        let own = catalogue.node(host)?.region ?? datacenter
        let regions = catalogue.roundTrips.regions(asOf: catalogue.index(of: .nodes), of: catalogue.nodes)
        let known = regions.map { $0.name ?? datacenter }
        let nearest = Array(known.filter { $0 != own }.prefix(query.nearestRegions))
        let listed = query.regions.flatMap { name in known.filter { $0.lowercased() == name.lowercased() } }
        let unmeasured = query.nearestRegions > 0 ? regions.filter(\.isUnmeasured).map { $0.name ?? datacenter } : []
        var (outcome, tried) = (Outcome(instances: [], datacenter: own), Set<String>())
        for region in [own] + nearest + listed + unmeasured where outcome.instances.isEmpty && tried.insert(region).inserted {
            let instances = healthy.filter { ($0.node.region ?? datacenter) == region }
            outcome = Outcome(instances: instances, datacenter: region, failovers: tried.count - 1)
        }
        return outcome
    }
}

extension PreparedQuery {
    fileprivate func withoutIgnoredChecks(_ instance: ServiceView.Instance) -> ServiceView.Instance {
        guard !ignoredChecks.isEmpty else { return instance }
        return ServiceView.Instance(instance.service, on: instance.node, instance.checks.filter { !ignoredChecks.containsBytewise($0.id) })
    }

    /// Applies every filter except health.
    fileprivate func matches(_ instance: ServiceView.Instance) -> Bool {
        guard nodeMeta.allSatisfy(instance.node.meta.contains), serviceMeta.allSatisfy(instance.service.meta.contains) else { return false }
        return tags.allSatisfy { tag in
            let isExcluded = tag.hasPrefix("!")
            let wanted = tag.dropFirst(isExcluded ? 1 : 0).lowercased()
            return instance.service.tags.contains { $0.lowercased() === wanted } != isExcluded
        }
    }
}
