import PatinaAccess
import PatinaConsul
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaServices
import PatinaWeb

/// The listener for the Consul-compatible HTTP API, configured in `[api.consul]`.
struct ConsulListener: FrontEndListener {
    private let server: ConsulServer
    private let address: Address
    /// Keeps the keys in memory up to date.
    private let mirroring: Task<Void, Never>

    static func open(_ context: ListenerContext) async throws(AgentError) -> ConsulListener? {
        let configuration = context.configuration
        guard let address = configuration.services.consul else { return nil }
        let names = ServerNames(own: configuration.gossip.ownNames, allowed: configuration.api.allowedHosts, setting: "api.allowed_hosts")
        // An API that is configured as anonymous ignores named tokens too.
        let authenticator = configuration.consulToken.map { Authenticator(sharedToken: $0, namedTokens: context.tokens) } ?? Authenticator()
        let logger = context.log.logger(label: "patina.consul")
        let keys = KeyValueStore(context.node, valueBytes: MemoryBudget(configuration).keyValueBytes) { unixMilliseconds() }
        let server = ConsulServer(
            context.catalogue, context.registry, keys: keys, host: configuration.gossip.knownName,
            datacenter: configuration.services.dnsSettings.datacenter, dns: configuration.services.dns, authenticator: authenticator,
            // With a token the Host header needs no check, because a foreign web page does not know the token.
            names: configuration.consulToken == nil ? names : nil, answerBytes: MemoryBudget(configuration).bodiesBytes, loop: context.loop,
            logger: logger)
        do throws(SystemError) {
            let address = try server.start(on: address)
            return ConsulListener(server: server, address: address, mirroring: Task { await keys.run(logger: logger) })
        } catch {
            throw .cannotListen(on: address, key: "api.consul.addr", error)
        }
    }

    func addAddresses(to addresses: inout AgentAddresses) { addresses.others["consul"] = address }

    /// Blocking queries last for minutes and are safe to drop, so the grace period is short.
    func close(grace: Duration) async {
        await server.shutdown(grace: min(grace, AgentListeners.Grace.readers))
        mirroring.cancel()
    }
}
