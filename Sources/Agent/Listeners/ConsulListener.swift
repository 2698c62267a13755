import PatinaAccess
import PatinaConsul
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaServices
import PatinaWeb

/// `[api.consul]`
struct ConsulListener: FrontEndListener {
    private let server: ConsulServer
    private let address: Address

    static func open(_ context: ListenerContext) async throws(AgentError) -> ConsulListener? {
        let configuration = context.configuration
        guard let address = configuration.services.consul else { return nil }
        let names = ServerNames(own: configuration.gossip.ownNames, allowed: configuration.api.allowedHosts, setting: "api.allowed_hosts")
        // An API that is configured as anonymous ignores named tokens too.
        let authenticator = configuration.consulToken.map { Authenticator(sharedToken: $0, namedTokens: context.tokens) } ?? Authenticator()
        let server = ConsulServer(
            context.catalogue, context.registry, host: configuration.gossip.knownName,
            datacenter: configuration.services.dnsSettings.datacenter, authenticator: authenticator,
            // No page of a stranger has the token.
            names: configuration.consulToken == nil ? names : nil, answerBytes: MemoryBudget(configuration).bodiesBytes, loop: context.loop,
            logger: context.log.logger(label: "patina.consul"))
        do throws(SystemError) { return ConsulListener(server: server, address: try server.start(on: address)) } catch {
            throw .cannotListen(on: address, key: "api.consul.addr", error)
        }
    }

    func addAddresses(to addresses: inout AgentAddresses) { addresses.others["consul"] = address }

    /// Its clients wait for changes for minutes, and nothing is lost with them.
    func close(grace: Duration) async { await server.shutdown(grace: min(grace, AgentListeners.Patience.readers)) }
}
