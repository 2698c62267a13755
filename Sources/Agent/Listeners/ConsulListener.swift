import PatinaAccess
import PatinaConsul
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaServices
import PatinaWeb

/// The listener for the Consul-compatible HTTP API, configured in `[api.consul]`.
struct ConsulListener: FrontEndListener {
    private let servers: ListenerGroup
    /// Keeps the keys in memory up to date.
    private let mirroring: Task<Void, Never>

    static func open(_ context: ListenerContext) async throws(AgentError) -> ConsulListener? {
        let configuration = context.configuration
        guard !configuration.services.consulAddresses.isEmpty else { return nil }
        let names = ServerNames(own: configuration.gossip.ownNames, allowed: configuration.api.allowedHosts, setting: "api.allowed_hosts")
        // An API that is configured as anonymous ignores named tokens too.
        let authenticator = configuration.consulToken.map { Authenticator(sharedToken: $0, namedTokens: context.tokens) } ?? Authenticator()
        let logger = context.log.logger(label: "patina.consul")
        let keys = KeyValueStore(context.node, valueBytes: MemoryBudget(configuration).keyValueBytes) { unixMilliseconds() }
        let prototype = ConsulServer(
            context.catalogue, context.registry, keys: keys, host: configuration.gossip.knownName,
            datacenter: configuration.services.dnsSettings.datacenter, dns: configuration.services.dnsAddresses,
            authenticator: authenticator,
            // With a token the Host header needs no check, because a foreign web page does not know the token.
            names: configuration.consulToken == nil ? names : nil, answerBytes: MemoryBudget(configuration).bodiesBytes, loop: context.loop,
            logger: logger)
        let servers = try await ListenerGroup.open(
            configuration.services.consulAddresses, key: "api.consul.addr", failures: context.failedListeners, logger: logger
        ) { (address) throws(SystemError) in
            let server = ConsulServer(beside: prototype)
            return ListenerGroup.Server(address: try server.start(on: address)) { await server.shutdown(grace: $0) }
        }
        return ConsulListener(servers: servers, mirroring: Task { await keys.run(logger: logger) })
    }

    func addAddresses(to addresses: inout AgentAddresses) { servers.addAddresses(named: "consul", to: &addresses) }

    /// Blocking queries last for minutes and are safe to drop, so the grace period is short.
    func close(grace: Duration) async {
        await servers.close(grace: min(grace, AgentListeners.Grace.readers))
        mirroring.cancel()
    }
}
