/// The health check of a simulated service.
package enum ServiceCheck: String, CaseIterable, Sendable { case tcp, ttl, none }

/// A workload of requests to the key-value store or the service registry.
package enum AgentWorkload: Hashable, Sendable {
    /// - Parameter deletes: in millionths of the requests.
    case keys(prefix: String, deletes: UInt32)
    case services([String], check: ServiceCheck)

    package static let (keysKind, servicesKind) = ("kv", "register")

    package var kind: String { if case .keys = self { Self.keysKind } else { Self.servicesKind } }

    package var services: [String] { if case .services(let names, _) = self { names } else { [] } }
}

/// One request of an `AgentWorkload`.
package struct WorkloadRequest: Hashable, Sendable {
    package enum Operation: Hashable, Sendable {
        case put(key: String, value: [UInt8])
        case delete(key: String)
        case register(service: String, check: ServiceCheck)
        case deregister(service: String)
    }

    package let operation: Operation

    /// A noun phrase for reports.
    package var summary: String {
        switch operation {
        case .put(let key, _): "a put of the key \(key)"
        case .delete(let key): "a deletion of the key \(key)"
        case .register(let service, _): "a registration of the service \(service)"
        case .deregister(let service): "a deregistration of the service \(service)"
        }
    }
}
