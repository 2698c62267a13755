import PatinaAccess
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaRuntime
import PatinaServices
import PatinaWeb

/// Everything through which users reach a node, opened one after the other and closed together.
struct AgentListeners: Sendable {
    /// In the order in which they are opened. The admin socket is none of them: it is there before, and stays longer.
    private static let kinds: [any FrontEndListener.Type] = [
        HTTPListener.self, ConsulListener.self, DNSListener.self, PrometheusListener.self,
    ]

    /// How long each step of closing may take.
    enum Patience {
        /// Requests under way, before the node ends what they wait for.
        static let requests = Duration.milliseconds(500)
        /// The answers of requests that the node finished or took back, from the beginning on: longer than a node waits for its commits.
        static let answers = Duration.milliseconds(3_000)
        /// Clients that take their answers slowly, once nothing more can become of their requests.
        static let readers = Duration.milliseconds(300)
        /// Commands of operators.
        static let commands = Duration.milliseconds(300)
    }

    let addresses: AgentAddresses
    let configuration: ConfigurationReload
    private let socket: AdminSocket
    private let context: ListenerContext
    private let listeners: [any FrontEndListener]
    private let services: Task<Void, Never>
    private let certificates: CertificateKeeper
    private let templates: Monitor<AgentTemplates?>

    var tokens: TokenKeeper? { context.tokens }

    /// - Throws: `AgentError` that names what cannot be listened on, or read; nothing is left open then.
    ///
    /// - Parameter file: the configuration's, to be read again on demand; nil: there is none.
    static func open(
        _ node: any AgentNode, _ configuration: AgentConfiguration, file: String?, _ log: AgentLog
    ) async throws -> AgentListeners {
        let tokens = try TokenKeeper.open(configuration)
        let identity = try identity(configuration.api.tls)
        let certificates = CertificateKeeper(
            identity, configuration.gossip.security, noticeDays: configuration.certificateDays, logger: log.logger(label: "patina.agent")
        ) {
            try QUICSecurity(configuration.gossip.security).renew()
        }
        let registry = ServiceRegistry(
            node, host: configuration.gossip.knownName, path: RegistrationFile(database: configuration.database.path).path,
            copiesConsul: configuration.consul.isCopied, wallClock: { unixMilliseconds() }, logger: log.logger(label: "patina.services"))
        let reload = ConfigurationReload(file: file, configuration, node: node)
        let socket = AdminSocket(
            path: configuration.admin.socketPath, backend: node, registry: registry, log: log, databasePath: configuration.database.path,
            schemaPaths: configuration.database.schemaPaths, allowDestructiveSchema: configuration.database.allowDestructiveSchema,
            member: configuration.gossip.member,
            asksForPlumtree: configuration.given[["gossip", "broadcast", "plumtree"]] != nil, certificates: certificates,
            configuration: reload, tokens: tokens, logger: log.logger(label: "patina.admin"))
        try socket.start()
        let loop: EventLoop
        do {
            loop = try EventLoop.start(named: "patina-http")
        } catch {
            await socket.stop(atMost: Patience.commands)
            throw error
        }
        let failed = FailedListeners()
        let templates = Monitor<AgentTemplates?>(nil)
        let context = ListenerContext(
            node: node, configuration: configuration, log: log, loop: loop, identity: identity,
            statusCollector: ClusterStatusCollector(backend: node, certificates: { certificates.inUse }), tokens: tokens,
            registry: registry,
            catalogue: ServiceCatalogue(now: unixMilliseconds()), certificates: certificates, failedListeners: failed)
        node.addHealthCheck {
            certificates.symptoms + (templates.withLock { $0 }?.problems ?? []).map { Symptom(.other, $0) }
                + (registry.problems.withLock { $0 } + failed.problems + (tokens?.problems ?? [])).map { Symptom(.other, $0) }
        }
        var listeners: [any FrontEndListener] = []
        do throws(AgentError) {
            for kind in kinds {
                if let opened = try await kind.open(context) { listeners.append(opened) }
            }
        } catch {
            for listener in listeners.reversed() { await listener.close(grace: .zero) }
            await loop.stop()
            await socket.stop(atMost: Patience.commands)
            throw error
        }
        let services = await ServiceTableMaintenance.start(context)
        for warning in await UnknownTables.warnings(of: tokens, at: node) { log.logger(label: "patina.agent").warning("\(warning)") }
        certificates.start()
        Task { await registry.start() }
        var addresses = AgentAddresses(gossip: node.gossipAddress, adminSocket: socket.path)
        for listener in listeners { listener.addAddresses(to: &addresses) }
        return AgentListeners(
            addresses: addresses, configuration: reload, socket: socket, context: context, listeners: listeners, services: services,
            certificates: certificates, templates: templates)
    }

    /// From now on, templates that fail are among the problems of this host. They start after the API that they query.
    func report(_ started: AgentTemplates) { templates.withLock { $0 = started } }

    private static func identity(_ tls: AgentConfiguration.TLS?) throws(AgentError) -> ServerIdentity? {
        guard let tls else { return nil }
        let pair = TLSKeyFiles(certificate: tls.server.certificate, key: tls.server.key)
        do throws(TLSFault) {
            return try ServerIdentity(.init(server: pair, authority: tls.authority, demandsClients: tls.verifiesClients))
        } catch {
            throw .configuration(key: "api.tls", reason: error.description)
        }
    }

    /// Reads the configuration, the tokens, the schema files and the certificates again, as `patina reload` does, and logs what came of it.
    func reload(_ logger: Logger) async {
        for response in await socket.perform(.reload(allowDestructive: false)) {
            switch response {
            case .log("info", let message): logger.notice("\(message)")
            case .log(_, let message): logger.warning("\(message)")
            case .failure(let reason):
                logger.error("the files cannot be used, and everything stays as it was", metadata: ["reason": "\(reason)"])
            case .success, .json: break
            }
        }
    }

    /// Returns after a round trip through the HTTP loop.
    func ping() async { _ = try? await context.loop.submit {} }

    /// Accepts nothing more, and ends the node while requests that wait for it still get their answers: a transaction is committed and
    /// its client told so, or it is taken back and refused.
    func close() async {
        certificates.stop()
        await context.registry.stop()
        services.cancel()
        let answered = OneShot<Void>()
        Task { [listeners, loop = context.loop] in
            await withDiscardingTaskGroup { group in
                for listener in listeners { group.addTask { await listener.close(grace: Patience.answers) } }
            }
            answered.complete(())
            await loop.stop()
        }
        _ = await answered.wait(atMost: Patience.requests)
        await socket.stop(atMost: Patience.commands)
        await context.node.shutdown()
        // Connections that are still open then end with the process, or with the grace of their server.
        _ = await answered.wait(atMost: Patience.readers)
    }
}
