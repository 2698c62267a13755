import PatinaAccess
import PatinaCore
import PatinaIO
import PatinaLogging
import PatinaServices
import PatinaWeb

/// Consul's HTTP API on one socket, answered from the catalogue of this host.
public final class ConsulServer: Sendable {
    private let server: WebServer

    /// - Parameters:
    ///   - registry: takes what programs of this host register.
    ///   - host: the name of this host.
    ///   - datacenter: what clients are told that they are in.
    ///   - authenticator: checks the token of every request.
    ///   - names: what clients may call it by over loopback; nil: any name is right.
    ///   - answerBytes: that long answers may take together, of those that are kept for the next one who asks half as many.
    ///   - loop: serves the connections, and must outlive the server.
    package init(
        _ catalogue: ServiceCatalogue, _ registry: ServiceRegistry, host: String, datacenter: String, authenticator: Authenticator,
        names: ServerNames?, answerBytes: Int, loop: EventLoop, logger: Logger
    ) {
        let reader = ConsulReader(catalogue: catalogue, host: host, datacenter: datacenter, given: registry.given)
        server = WebServer(
            handler: ConsulHandler(
                reader: reader, registry: registry, loop: loop, authenticator: authenticator,
                bodies: BodyStore(limit: answerBytes / 2), room: AnswerRoom(limit: answerBytes)), names: names, loop: loop, logger: logger)
    }

    /// Listens, and serves until `shutdown`. To be called once.
    ///
    /// - Parameter address: port 0 lets the system choose.
    /// - Returns: the address with its port.
    /// - Throws: when the address cannot be listened on.
    public func start(on address: Address) throws(SystemError) -> Address { try server.start(on: address) }

    /// Accepts nothing more and returns once every request has its answer, or when `grace` is over.
    public func shutdown(grace: Duration) async { await server.shutdown(grace: grace) }
}
