import PatinaAccess
import PatinaConsul
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaServices
import PatinaWeb

/// `[api.consul]`
struct ConsulDoor: Door {
    private let server: ConsulServer
    private let address: Address

    static func open(_ house: House) async throws(AgentError) -> ConsulDoor? {
        let configuration = house.configuration
        guard let address = configuration.services.consul else { return nil }
        let names = ServerNames(own: configuration.gossip.ownNames, allowed: configuration.api.allowedHosts, setting: "api.allowed_hosts")
        let server = ConsulServer(
            house.catalogue, house.registry, host: configuration.gossip.knownName,
            datacenter: configuration.services.dnsSettings.datacenter, token: configuration.consulToken, callers: callers(house),
            // No page of a stranger has the token.
            names: configuration.consulToken == nil ? names : nil, answerBytes: MemoryBudget(configuration).bodiesBytes, loop: house.loop,
            logger: house.log.logger(label: "patina.consul"))
        do throws(SystemError) { return ConsulDoor(server: server, address: try server.start(on: address)) } catch {
            throw .cannotListen(on: address, key: "api.consul.addr", error)
        }
    }

    private static func callers(_ house: House) -> (@Sendable (String) -> ServiceCaller?)? {
        guard let tokens = house.tokens, house.node is any Restricting else { return nil }
        return { tokens.bearer(of: $0).map { ServiceCaller($0) } }
    }

    func enter(into addresses: inout Agent.Addresses) { addresses.others["consul"] = address }

    /// Its clients wait for changes for minutes, and nothing is lost with them.
    func close(grace: Duration) async { await server.shutdown(grace: min(grace, AgentDoors.Patience.readers)) }
}
