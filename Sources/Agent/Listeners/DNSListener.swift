import PatinaDNS
import PatinaIO
import PatinaLogging

/// The listener for service discovery over DNS, configured in `[api.dns]`.
struct DNSListener: FrontEndListener {
    private let server: DNSServer

    static func open(_ context: ListenerContext) async throws(AgentError) -> DNSListener? {
        let configuration = context.configuration
        guard let address = configuration.services.dns else { return nil }
        do throws(SystemError) {
            let server = try await DNSServer.start(
                on: address, context.catalogue, host: configuration.gossip.knownName, settings: configuration.services.dnsSettings,
                logger: context.log.logger(label: "patina.dns"))
            return DNSListener(server: server)
        } catch {
            throw .cannotListen(on: address, key: "api.dns.addr", error)
        }
    }

    func addAddresses(to addresses: inout AgentAddresses) { addresses.others["dns"] = server.address }

    func close(grace: Duration) async { await server.stop() }
}
