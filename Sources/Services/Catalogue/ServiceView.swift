import PatinaCore

/// All instances of a service at one moment, with everything that says how they are.
public final class ServiceView: Sendable {
    public struct Instance: Sendable {
        public let service: ServiceInstance
        public let node: ServiceNode
        /// Those of the host and those of the instance, in the order of their ids.
        public let checks: [HealthCheck]
        /// The worst of its checks.
        public let health: ServiceHealth
        /// Its own address, else that of its host.
        public let address: ServiceAddress

        init(_ service: ServiceInstance, on node: ServiceNode, _ checks: [HealthCheck]) {
            self.service = service
            self.node = node
            self.checks = checks
            health = checks.map(\.health).max() ?? .passing
            address = ServiceAddress(service.address.isEmpty ? node.address : service.address)
        }
    }

    /// As the first instance writes it.
    public let name: String
    /// In the order of their hosts, then of their ids.
    public let instances: [Instance]

    init(name: String, instances: [Instance]) {
        self.name = name
        self.instances = instances
    }
}
