import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaServices
import PatinaWeb
import Synchronization

/// A way in for users. A new one is a type of this kind and its name in `AgentListeners.kinds`; `DNSListener` is the shortest.
protocol FrontEndListener: Sendable {
    /// Nil where the configuration keeps it shut.
    ///
    /// - Throws: what cannot be listened on, by its key; nothing is left open then.
    static func open(_ context: ListenerContext) async throws(AgentError) -> Self?

    /// Says where it listens.
    func addAddresses(to addresses: inout AgentAddresses)

    /// Accepts nothing more, and returns when all requests have their answers.
    ///
    /// - Parameter grace: for requests under way, at most.
    func close(grace: Duration) async
}

/// What doors lead to, and what they have in common.
struct ListenerContext: Sendable {
    let node: any AgentNode
    let configuration: AgentConfiguration
    let log: AgentLog
    /// Serves connections of HTTP, and none of the node's.
    let loop: EventLoop
    /// What clients are shown over TLS; nil: they speak plainly.
    let identity: ServerIdentity?
    /// Makes the view of the cluster.
    let statusCollector: ClusterStatusCollector
    /// Nil: there are no named ones.
    let tokens: TokenKeeper?
    /// The services of this host, and those of all.
    let registry: ServiceRegistry
    let catalogue: ServiceCatalogue
    let certificates: CertificateKeeper
    let failedListeners: FailedListeners
}

/// Doors that could not be opened, and without which the agent runs: a sentence each.
final class FailedListeners: Sendable {
    private let sentences = Mutex<[String]>([])

    var problems: [String] { sentences.withLock { $0 } }

    func add(_ problem: String) { sentences.withLock { $0.append(problem) } }
}

extension AgentError {
    static func cannotListen(on address: Address, key: String, _ error: SystemError) -> AgentError {
        .cannotListen(key: key, address: "\(address)", reason: error.reason)
    }
}
