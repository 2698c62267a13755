import PatinaDNS
import PatinaIO
import PatinaLogging

/// The listener for service discovery over DNS, configured in `[api.dns]`.
struct DNSListener: FrontEndListener {
    private let servers: ListenerGroup

    static func open(_ context: ListenerContext) async throws(AgentError) -> DNSListener? {
        let (services, logger) = (context.configuration.services, context.log.logger(label: "patina.dns"))
        guard !services.dnsAddresses.isEmpty else { return nil }
        let servers = try await ListenerGroup.open(
            services.dnsAddresses, key: "api.dns.addr", failures: context.failedListeners, logger: logger
        ) { (address) async throws(SystemError) in
            let server = try await DNSServer.start(
                on: address, context.catalogue, host: context.configuration.gossip.knownName, settings: services.dnsSettings,
                logger: logger)
            return ListenerGroup.Server(address: server.address) { _ in await server.stop() }
        }
        return DNSListener(servers: servers)
    }

    func addAddresses(to addresses: inout AgentAddresses) { servers.addAddresses(named: "dns", to: &addresses) }

    func close(grace: Duration) async { await servers.close(grace: grace) }
}
