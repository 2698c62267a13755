import PatinaAccess
import PatinaCore
import PatinaIO
import PatinaLogging
import PatinaServices
import PatinaWeb

/// A server for Consul's HTTP API on one socket, backed by the local service catalog.
public final class ConsulServer: Sendable {
    private let server: WebServer

    /// - Parameters:
    ///   - registry: receives the registrations of local applications.
    ///   - keys: the key-value store, which the caller runs.
    ///   - host: the name of this host.
    ///   - datacenter: the datacenter name reported to clients.
    ///   - dns: the addresses of the agent's DNS server, which are reported to clients too.
    ///   - authenticator: checks the token of every request.
    ///   - names: the Host headers accepted over loopback; nil accepts any.
    ///   - answerBytes: the memory budget for large responses. The response cache gets half as much again.
    ///   - loop: serves the connections, and must outlive the server.
    package init(
        _ catalogue: ServiceCatalogue, _ registry: ServiceRegistry, keys: KeyValueStore, host: String, datacenter: String,
        dns: [Address] = [],
        authenticator: Authenticator,
        names: ServerNames?, answerBytes: Int, loop: EventLoop, logger: Logger
    ) {
        catalogue.availability.observe { [weak keys] in keys?.catchUpBeforeNextRead() }
        let reader = ConsulReader(catalogue: catalogue, host: host, datacenter: datacenter, given: registry.given, dns: dns)
        server = WebServer(
            handler: ConsulHandler(
                reader: reader, registry: registry, keys: keys, loop: loop, authenticator: authenticator,
                bodies: ResponseCache(limit: answerBytes / 2), budget: ResponseBudget(limit: answerBytes)), names: names, loop: loop,
            logger: logger)
    }

    /// Creates a server for another socket, which shares the caches and memory budgets of `other`.
    package init(beside other: ConsulServer) { server = WebServer(beside: other.server, identity: nil) }

    /// Listens, and serves until `shutdown`. Call this once.
    ///
    /// - Parameter address: port 0 lets the system choose.
    /// - Returns: the address with its port.
    /// - Throws: when the address cannot be listened on.
    public func start(on address: Address) throws(SystemError) -> Address { try server.start(on: address) }

    /// Stops accepting requests, and returns when all have been answered or `grace` has expired.
    public func shutdown(grace: Duration) async { await server.shutdown(grace: grace) }
}
