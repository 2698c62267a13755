import PatinaIO
import PatinaLogging
import PatinaPostgres
import PatinaProtocol
import PatinaServices
import PatinaTrust
import PatinaWeb
import Synchronization

/// A network endpoint through which clients reach the node. To add one, implement this protocol and list the type in
/// `AgentListeners.kinds`; `DNSListener` is the shortest example.
protocol FrontEndListener: Sendable {
    /// Returns nil if the configuration does not enable it.
    ///
    /// - Throws: if it cannot listen, naming the configuration key. Nothing is left open then.
    static func open(_ context: ListenerContext) async throws(AgentError) -> Self?

    /// Records the addresses that it listens on.
    func addAddresses(to addresses: inout AgentAddresses)

    /// Stops accepting requests, and returns when all have been answered.
    ///
    /// - Parameter grace: the time limit for running requests.
    func close(grace: Duration) async
}

/// The node and the shared services that every listener is opened with.
struct ListenerContext: Sendable {
    let node: any AgentNode
    let configuration: AgentConfiguration
    let log: AgentLog
    /// The event loop for HTTP connections, which is separate from the node's.
    let loop: EventLoop
    /// The API's TLS certificate; nil without TLS.
    let identity: ServerIdentity?
    let statusCollector: ClusterStatusCollector
    /// Nil if the HTTP API requires no token.
    let tokens: TokenRegistry?
    /// This host's registrations, and the catalog of all hosts.
    let registry: ServiceRegistry
    let catalogue: ServiceCatalogue
    let containers: ContainerWatcher
    let certificates: CertificateMonitor
    /// Nil if gossip has no CA.
    let ca: CertificateService?
    let failedListeners: FailedListeners
    let postgresStatistics: PostgresStatistics
}

/// Error messages of optional listeners that failed to open. The agent runs without them and reports them as health problems.
final class FailedListeners: Sendable {
    private let sentences = Mutex<[String]>([])

    var problems: [String] { sentences.withLock { $0 } }

    func add(_ problem: String) { sentences.withLock { $0.append(problem) } }

    func remove(_ problem: String) { sentences.withLock { $0.removeAll { $0 == problem } } }
}

extension AgentError {
    static func cannotListen(on address: Address, key: String, _ error: SystemError) -> AgentError {
        .cannotListen(key: key, address: "\(address)", reason: error.reason)
    }
}
