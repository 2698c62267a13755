import PatinaAccess
import PatinaIO
import PatinaLogging
import PatinaPostgres
import PatinaProtocol
import PatinaRuntime
import PatinaServices
import PatinaTrust
import PatinaWeb

/// All listeners of an agent and the services behind them. They are opened in order and closed together.
struct AgentListeners: Sendable {
    /// In opening order. The admin socket is separate, because it opens earlier and closes later.
    private static let kinds: [any FrontEndListener.Type] = [
        HTTPListener.self, ConsulListener.self, DNSListener.self, PostgresListener.self, PrometheusListener.self,
    ]

    /// The timeouts of the shutdown steps.
    enum Grace {
        /// For running requests, before the node cancels their work.
        static let requests = Duration.milliseconds(500)
        /// For sending the responses of committed or rolled-back requests, counted from the start of the shutdown. It exceeds the node's
        /// commit timeout.
        static let answers = Duration.milliseconds(3_000)
        /// For slow clients, once their requests have finished.
        static let readers = Duration.milliseconds(300)
        /// The grace period for admin commands.
        static let commands = Duration.milliseconds(300)
    }

    let addresses: AgentAddresses
    let configuration: ConfigurationReload
    /// The health problem of the sync from Consul, which starts after the API that it writes to.
    let consulProblem: Monitor<String?>
    private let socket: AdminSocket
    private let context: ListenerContext
    private let listeners: [any FrontEndListener]
    private let services: Task<Void, Never>
    private let certificates: CertificateMonitor
    private let tokenMonitor: TokenMonitor?
    private let templates: Monitor<AgentTemplates?>
    private let reports: CheckReports

    var tokens: TokenRegistry? { context.tokens }
    var registry: ServiceRegistry { context.registry }

    /// - Parameters:
    ///   - file: the configuration file for reloads, if there is one.
    ///   - stop: ends the agent, after it was told to leave.
    /// - Throws: `AgentError` for an address that cannot be bound or a file that cannot be read. Nothing is left open then.
    static func open(
        _ node: any AgentNode, _ configuration: AgentConfiguration, file: String?, _ log: AgentLog, stop: @escaping @Sendable () -> Void
    ) async throws -> AgentListeners {
        let tokens = try TokenRegistry.open(configuration)
        let ca = CertificateService(node, configuration, logger: log.logger(label: "patina.agent"))
        let joining = ca?.serveJoining(at: node, configuration)
        let effective = configuration.withEffectiveCertificates
        let certificates = CertificateMonitor(
            effective.gossip.security, noticeDays: configuration.certificateDays, logger: log.logger(label: "patina.agent")
        ) {
            try QUICSecurity(configuration.gossip.security).renew()
        } locate: {
            ca?.refresh()
            return configuration.withEffectiveCertificates
        }
        let identity = try certificates.openIdentity(of: .api, configuration, node: node)
        let name = configuration.gossip.knownName
        let catalogue = ServiceCatalogue(now: unixMilliseconds(), availability: node.availability) { node.servicesChanged() }
        let reports = CheckReports(to: node, stop: stop)
        let discovery = NodeDiscoveryHost(
            node, host: name, catalogue: catalogue, logger: log.logger(label: "patina.services"), report: reports.take)
        let registry = ServiceRegistry(
            discovery, host: name, files: RegistrationFile(database: configuration.database.path).files,
            syncsConsul: configuration.consul.isCopied, node: configuration.services.node,
            restartTime: configuration.availability.restartTime)
        await registry.restore()
        let containers = configuration.containerWatcher(for: registry) { node.gossipAddress }
        let reload = ConfigurationReload(file: file, configuration, node: node)
        let socket = AdminSocket(
            path: configuration.admin.socketPath, backend: node, registry: registry, log: log, databasePath: configuration.database.path,
            schemaPaths: configuration.database.schemaPaths, allowDestructiveSchema: configuration.database.allowDestructiveSchema,
            member: configuration.gossip.member,
            asksForPlumtree: configuration.given[["gossip", "broadcast", "plumtree"]] != nil, certificates: certificates, ca: ca,
            joining: joining, configuration: reload, tokens: tokens, logger: log.logger(label: "patina.admin"))
        try socket.start()
        let loop: EventLoop
        do {
            loop = try EventLoop.start(named: "patina-http")
        } catch {
            await socket.stop(atMost: Grace.commands)
            throw error
        }
        let (failed, postgres) = (FailedListeners(), PostgresStatistics())
        let (templates, consulProblem) = (Monitor<AgentTemplates?>(nil), Monitor<String?>(nil))
        let context = ListenerContext(
            node: node, configuration: configuration, log: log, loop: loop, identity: identity,
            statusCollector: ClusterStatusCollector(backend: node, certificates: { certificates.inUse }), tokens: tokens,
            registry: registry, catalogue: catalogue, containers: containers, certificates: certificates, ca: ca,
            failedListeners: failed, postgresStatistics: postgres)
        let tokenMonitor = await TokenMonitor(tokens, node)
        node.addHealthCheck {
            let consul: [Symptom] = consulProblem.withLock { $0 }.map { [Symptom(.other, $0, about: "consul")] } ?? []
            let own: [Symptom] = certificates.symptoms + (ca?.symptoms ?? []) + (tokenMonitor?.symptoms ?? []) + containers.symptoms
            return own + consul + postgres.problems.map { Symptom(.other, $0) }
                + (templates.withLock { $0 }?.problems ?? []).map { Symptom(.other, $0) }
                + (registry.problems.withLock { $0 } + failed.problems + (tokens?.problems ?? [])).map { Symptom(.other, $0) }
        }
        var listeners: [any FrontEndListener] = []
        do throws(AgentError) {
            for kind in kinds {
                if let opened = try await kind.open(context) { listeners.append(opened) }
            }
        } catch {
            tokenMonitor?.stop()
            for listener in listeners.reversed() { await listener.close(grace: .zero) }
            await loop.stop()
            await socket.stop(atMost: Grace.commands)
            throw error
        }
        let services = await ServiceTableMaintenance.start(context, on: discovery)
        for warning in await UnknownTables.warnings(of: tokens, at: node) { log.logger(label: "patina.agent").warning("\(warning)") }
        for warning in await UnknownTables.warnings(ofLatestWriteWins: configuration.database.store.latestWriteWins, at: node) {
            log.logger(label: "patina.agent").warning("\(warning)")
        }
        certificates.start()
        await ca?.start { _ = certificates.reload(isAsked: false) }
        await containers.start()
        node.prepare { await registry.prepare() }
        var addresses = AgentAddresses(gossip: node.gossipAddress, adminSocket: socket.path)
        for listener in listeners { listener.addAddresses(to: &addresses) }
        return AgentListeners(
            addresses: addresses, configuration: reload, consulProblem: consulProblem, socket: socket, context: context,
            listeners: listeners, services: services,
            certificates: certificates, tokenMonitor: tokenMonitor, templates: templates, reports: reports)
    }

    /// Starts the health checks, once nothing can fail the start any more. Templates start after the API that they query.
    func started(with running: AgentTemplates) {
        templates.withLock { $0 = running }
        reports.open()
        Task { await registry.start() }
    }

    /// Reloads the configuration, tokens, schema files and certificates like `patina reload`, and logs the outcome.
    func reload(_ logger: Logger) async {
        for response in await socket.perform(.reload(allowDestructive: false)) {
            switch response {
            case .log("info", let message): logger.notice("\(message)")
            case .log(_, let message): logger.warning("\(message)")
            case .failure(let reason, _):
                logger.error("reload failed; the files that could not be loaded have no effect", metadata: ["reason": "\(reason)"])
            case .success, .json: break
            }
        }
    }

    /// Returns after a round trip through the HTTP loop.
    func ping() async { _ = try? await context.loop.submit {} }

    /// Stops accepting requests and shuts the node down. Pending requests still get a response: each transaction is either committed and
    /// acknowledged, or rolled back and rejected.
    func close() async {
        certificates.stop()
        tokenMonitor?.stop()
        context.ca?.stop()
        await context.containers.stop()
        await context.registry.stop()
        services.cancel()
        let answered = OneShot<Void>()
        Task { [listeners, loop = context.loop] in
            await withDiscardingTaskGroup { group in
                for listener in listeners { group.addTask { await listener.close(grace: Grace.answers) } }
            }
            answered.complete(())
            await loop.stop()
        }
        _ = await answered.wait(atMost: Grace.requests)
        await socket.stop(atMost: Grace.commands)
        await context.node.shutdown()
        socket.finishLeaving(problem: context.node.handoverProblem)
        // The node and the catalog refer to each other.
        context.node.show(services: nil)
        // Connections that are still open end with the process, or when their server's grace period expires.
        _ = await answered.wait(atMost: Grace.readers)
    }
}
