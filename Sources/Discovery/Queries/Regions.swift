/// Clients may name a region where Consul expects a datacenter. Case is ignored, because DNS ignores it.
extension ServiceCatalogue {
    /// Whether any host is in the region.
    package func hasRegion(_ name: String) -> Bool {
        let name = name.lowercased()
        return roundTrips.regions(asOf: index(of: .nodes), of: nodes).contains { $0.name?.lowercased() == name }
    }
}

extension ServiceNode {
    package func isIn(region name: String) -> Bool { region?.lowercased() == name.lowercased() }
}

extension ServiceView {
    /// The region of some instance is unknown, because the node has not learned its members yet.
    package var lacksRegions: Bool { registered.contains { $0.node.isAwaited && $0.node.region == nil } }
}
