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
        /// No instance is known to be healthy, but some may be, so the query must fail.
        package var isUnknown = false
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

    /// - Parameters:
    ///   - near: overrides the query's own `Near`.
    ///   - client: the client's address, for `_ip`.
    package func execute(_ query: PreparedQuery, near: String? = nil, client: Address?, _ random: inout Random) -> Outcome {
        var healthy: [ServiceView.Instance] = []
        if let view = catalogue.service(query.service) {
            guard let instances = view.instances(upTo: query.onlyPassing ? .passing : .warning, where: query.matches) else {
                return Outcome(instances: [], datacenter: datacenter, isUnknown: true)
            }
            healthy = instances.filter(query.isHealthy)
        }
        var outcome = query.failsOver ? failOver(query, healthy) : Outcome(instances: healthy, datacenter: datacenter)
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

    /// Tries this host's region, then the nearest ones, then the listed ones.
    private func failOver(_ query: PreparedQuery, _ healthy: [ServiceView.Instance]) -> Outcome {
        let own = catalogue.node(host)?.region ?? datacenter
        let byRegion = Dictionary(grouping: healthy) { $0.node.region ?? datacenter }
        if let local = byRegion[own] { return Outcome(instances: local, datacenter: own) }
        let known = catalogue.roundTrips.regions(asOf: catalogue.index(of: .nodes), of: catalogue.nodes).map { $0 ?? datacenter }
        let nearest = known.filter { $0 != own }.prefix(query.nearestRegions)
        var outcome = Outcome(instances: [], datacenter: own)
        var tried: Set = [own]
        for region in Array(nearest) + query.regions.filter({ known.contains($0) }) where tried.insert(region).inserted {
            outcome = Outcome(instances: byRegion[region] ?? [], datacenter: region, failovers: outcome.failovers + 1)
            if !outcome.instances.isEmpty { break }
        }
        return outcome
    }
}

extension PreparedQuery {
    /// Without failover a query covers the whole cluster, which is one datacenter to Consul's clients.
    fileprivate var failsOver: Bool { nearestRegions > 0 || !regions.isEmpty }

    fileprivate func isHealthy(_ instance: ServiceView.Instance) -> Bool {
        let health =
            ignoredChecks.isEmpty
            ? instance.health : instance.checks.filter { !ignoredChecks.contains($0.id) }.map(\.health).max() ?? .passing
        return health < (onlyPassing ? .warning : .critical)
    }

    fileprivate func matches(_ instance: ServiceView.Instance) -> Bool {
        guard nodeMeta.allSatisfy(instance.node.meta.contains), serviceMeta.allSatisfy(instance.service.meta.contains) else { return false }
        return tags.allSatisfy { tag in
            let isExcluded = tag.hasPrefix("!")
            let wanted = tag.dropFirst(isExcluded ? 1 : 0).lowercased()
            return instance.service.tags.contains { $0.lowercased() == wanted } != isExcluded
        }
    }
}
