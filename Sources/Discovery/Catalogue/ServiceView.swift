import PatinaCore

/// An immutable snapshot of all instances of one service, with their hosts and health checks.
public final class ServiceView: Sendable {
    public struct Instance: Sendable {
        public let service: ServiceInstance
        public let node: ServiceNode
        /// The checks of the host and of the instance, sorted by ID.
        public let checks: [HealthCheck]
        /// The worst of its checks.
        public let health: ServiceHealth
        /// The instance's own address, or else that of its host.
        public let address: ServiceAddress

        /// Its share of the traffic in its present health, as SRV records give it.
        package var weight: Int64 { health == .warning ? service.weights.warning : service.weights.passing }

        init(_ service: ServiceInstance, on node: ServiceNode, _ checks: [HealthCheck]) {
            self.service = service
            self.node = node
            self.checks = checks
            health = checks.map(\.health).max() ?? .passing
            address = ServiceAddress(service.address.isEmpty ? node.address : service.address)
        }
    }

    /// The service's name, as its first instance spells it.
    public let name: String
    /// Sorted by host, then by ID. If their hosts are in doubt, they can have their last known health.
    public let instances: [Instance]
    /// The same without any last known health.
    package let registered: [Instance]
    let hasDoubts: Bool

    init(name: String, instances: [Instance]) {
        self.name = name
        registered = instances
        hasDoubts = instances.contains { $0.lacksHost || $0.node.member?.standing.isInDoubt == true }
        self.instances = hasDoubts ? Self.served(instances, upTo: .warning) ?? instances : instances
    }
}
