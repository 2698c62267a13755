import PatinaProtocol
import PatinaServices

extension Settings {
    static let containers: [Setting] = [
        Setting(
            "containers.socket", ours: true, sampled: true, "\"/var/run/docker.sock\"", fallback: "none (disabled)",
            "the API of Docker or Podman, whose [containers are registered](../guides/containers.md) as services: the path of a socket, "
                + "or `tcp://IP:PORT` of a proxy on this host"
        ) { (reader, key, new) throws(ConfigurationError) in
            guard let text = try reader.string(key) else { return }
            guard let socket = EngineSocket(text) else { throw reader.invalid(key, .string(text), EngineSocket.forms) }
            new.services.engine = socket
        },
        Setting(
            "containers.register_all", ours: true, "false", "if `true`, containers need no label to be registered, as with registrator"
        ) { (reader, key, new) throws(ConfigurationError) in new.services.containers.registersAll = try reader.boolean(key) ?? false },
        Setting(
            "containers.network", ours: true, "\"routed\"", fallback: "none",
            "a container network that all hosts can reach. Its containers are registered with their own addresses and ports"
        ) { (reader, key, new) throws(ConfigurationError) in new.services.containers.network = try reader.string(key) },
        Setting(
            "containers.critical_after_secs", ours: true, "30",
            "seconds after the last successful read of a container at which its services become critical, 20 to 86400"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let seconds = try reader.duration(key, in: 20...86_400) { new.services.containers.criticalAfter = .seconds(seconds) }
        },
    ]
}

extension AgentConfiguration {
    func containerWatcher(for registry: ServiceRegistry) -> ContainerWatcher {
        var settings = services.containers
        var advertised = gossip.external ?? gossip.bind
        if case .ip(let address) = ServiceAddress(services.node.address) { advertised = address }
        settings.ownAddresses = [advertised.ipv4, gossip.external?.ipv4, gossip.bind.ipv4].compactMap { $0 }
        let isIPv6 = advertised.ipv4 == nil && !advertised.isUnspecified
        if isIPv6 { settings.hostAddress = advertised }
        // Behind NAT, the host may be unable to reach its own advertised address.
        if !gossip.bind.isUnspecified, (gossip.bind.ipv4 == nil) == isIPv6 { settings.hostAddress = gossip.bind }
        return ContainerWatcher(services.engine.map { EngineClient($0) }, registry: registry, settings: settings)
    }
}
