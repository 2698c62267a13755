import PatinaDNS
import PatinaIO
import PatinaLogging

/// `[api.dns]`
struct DNSDoor: Door {
    private let server: DNSServer

    static func open(_ house: House) async throws(AgentError) -> DNSDoor? {
        let configuration = house.configuration
        guard let address = configuration.services.dns else { return nil }
        do throws(SystemError) {
            let server = try await DNSServer.start(
                on: address, house.catalogue, host: configuration.gossip.knownName, settings: configuration.services.dnsSettings,
                logger: house.log.logger(label: "patina.dns"))
            return DNSDoor(server: server)
        } catch {
            throw .cannotListen(on: address, key: "api.dns.addr", error)
        }
    }

    func enter(into addresses: inout Agent.Addresses) { addresses.others["dns"] = server.address }

    func close(grace: Duration) async { await server.stop() }
}
