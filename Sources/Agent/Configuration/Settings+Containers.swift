import PatinaIO
import PatinaProtocol
import PatinaRuntime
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
            "seconds for which a container's last state [outlives the agent](containers.md#health), 20 to 86400"
        ) { (reader, key, new) throws(ConfigurationError) in
            if let seconds = try reader.duration(key, in: 20...86_400) { new.services.containers.criticalAfter = .seconds(seconds) }
        },
    ]
}

extension AgentConfiguration {
    /// - Parameter advertised: returns the current gossip address.
    func containerWatcher(for registry: ServiceRegistry, advertised: @escaping @Sendable () -> Address) -> ContainerWatcher {
        var configured: Address?
        if case .ip(let address) = ServiceAddress(services.node.address) { configured = address }
        return ContainerWatcher(services.engine.map { EngineClient($0) }, registry: registry) { [configured] in
            var settings = services.containers
            settings.ownAddresses = [configured?.ipv4, gossip.external?.ipv4, gossip.bind.ipv4].compactMap { $0 }
            settings.hostAddress = localAddress(for: configured ?? advertised())
            return settings
        }
    }

    /// Where connections to a published address arrive. Behind NAT, the host may be unable to reach that address itself.
    private func localAddress(for published: Address) -> Address {
        guard !published.isOfThisMachine else { return published }
        let candidates = [gossip.bind, Sockets.source(towards: published)].compactMap { $0 }
        return candidates.first { !$0.isUnspecified && ($0.ipv4 == nil) == (published.ipv4 == nil) } ?? published
    }
}
