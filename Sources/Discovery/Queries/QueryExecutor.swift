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
        let view = catalogue.service(query.service)
        let matching = (view?.registered ?? []).filter(query.matches)
        let worst: ServiceHealth = query.onlyPassing ? .passing : .warning
        let healthy = matching.filter { !$0.lacksHost && query.withoutIgnoredChecks($0).health <= worst }
        var found = select(query) { isInRegion in healthy.filter(isInRegion) }
        // An instance that is certainly healthy is better than the last known ones of a nearer region.
        if found?.instances.isEmpty == true, view?.hasDoubts == true {
            let doubtful = ServiceView(name: query.service, instances: matching.map(query.withoutIgnoredChecks))
            found = select(query) { isInRegion in doubtful.instances(upTo: worst, where: isInRegion)?.filter { $0.health <= worst } }
        }
        guard var outcome = found else { return nil }
        // The region of a host is unknown until the node has learned its members.
        if outcome.instances.isEmpty, matching.contains(where: { ($0.node.isAwaited || $0.node.awaitsAgent) && $0.health <= worst }) {
            return nil
        }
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
    ///
    /// - Parameter find: returns the healthy instances among those that a predicate accepts, or nil if they are unknown.
    private func select(_ query: PreparedQuery, _ find: ((ServiceView.Instance) -> Bool) -> [ServiceView.Instance]?) -> Outcome? {
        // Without failover a query covers the whole cluster, which is one datacenter to Consul's clients.
        guard query.nearestRegions > 0 || !query.regions.isEmpty else {
            return find { _ in true }.map { Outcome(instances: $0, datacenter: datacenter) }
        }
        let own = catalogue.node(host)?.region ?? datacenter
        let regions = catalogue.roundTrips.regions(asOf: catalogue.index(of: .nodes), of: catalogue.nodes)
        let known = regions.map { $0.name ?? datacenter }
        let nearest = Array(known.filter { $0 != own }.prefix(query.nearestRegions))
        let listed = query.regions.flatMap { name in known.filter { $0.lowercased() == name.lowercased() } }
        let unmeasured = query.nearestRegions > 0 ? regions.filter(\.isUnmeasured).map { $0.name ?? datacenter } : []
        var (outcome, tried, isUnknown) = (nil as Outcome?, Set<String>(), false)
        for region in [own] + nearest + listed + unmeasured where tried.insert(region).inserted {
            let instances = find { ($0.node.region ?? datacenter) == region }
            if instances == nil { isUnknown = true }
            outcome = Outcome(instances: instances ?? [], datacenter: region, failovers: tried.count - 1)
            if instances?.isEmpty == false { return outcome }
        }
        return isUnknown ? nil : outcome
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
