import Glibc
import PatinaAccess
import PatinaIO
import PatinaLogging
import PatinaOTLP
import PatinaProtocol
import PatinaStore

/// The long-running process of a host: it starts the node, opens the listeners and the admin socket, and shuts them down in order.
public struct Agent: Sendable {
    public let configuration: AgentConfiguration
    /// The configuration file, which SIGHUP and `patina reload` read again; nil if there is none.
    public var configurationFile: String?
    /// Called once, when all listeners are open.
    public var onReady: @Sendable (AgentAddresses) -> Void = { _ in }
    /// The signals that trigger a graceful shutdown.
    public var signals: [CInt] = [SIGTERM, SIGINT]
    /// The time limit for the whole shutdown.
    var shutdownLimit: Duration
    private let log: AgentLog
    private let logger: Logger
    private let environment: [String: String]
    private let startNode: NodeStarter

    /// - Parameters:
    ///   - configuration: the result of `AgentConfiguration.load`.
    ///   - log: the log, whose filter the admin socket can change.
    ///   - environment: provides systemd's notification variables.
    public init(configuration: AgentConfiguration, log: AgentLog, environment: [String: String] = Environment.variables) {
        self.init(configuration: configuration, log: log, environment: environment, startNode: startRuntime)
    }

    init(configuration: AgentConfiguration, log: AgentLog, environment: [String: String], startNode: @escaping NodeStarter) {
        self.configuration = configuration
        shutdownLimit = configuration.shutdownTimeout - .milliseconds(100)
        self.log = log
        self.environment = environment
        self.startNode = startNode
        logger = log.logger(label: "patina.agent")
    }

    /// Runs until a signal, task cancellation or a fatal error, and then shuts down within `perf.shutdown_timeout`.
    ///
    /// - Throws: `AgentError` if startup or the storage failed.
    public func run() async throws {
        // A closed output pipe must not kill the agent.
        signal(SIGPIPE, SIG_IGN)
        // Nor must the file size limit, which should only make the write fail.
        signal(SIGXFSZ, SIG_IGN)
        // Ignore SIGHUP until there is something to reload. An agent that handles no signals leaves it alone too.
        let hangup = signals.isEmpty || signals.contains(SIGHUP) ? [] : [SIGHUP]
        // Log rotation tools send these, and their default action would silently kill the agent.
        let foreign = signals.isEmpty ? [] : [SIGUSR1, SIGUSR2].filter { !signals.contains($0) }
        for number in hangup + foreign { signal(number, SIG_IGN) }
        BusErrorHandler.install(
            "error: failed to read a block of \(configuration.database.path) or a related file: the disk is damaged, or the "
                + "file was truncated. Restart the agent. If that does not help, restore the database from a backup, or move it away "
                + "and let the node rejoin with an empty one")
        // Flush, so that a final error message appears after the log.
        defer { log.flush() }
        OpenFiles.raiseLimit()
        MemoryBudget(configuration).available.tuneAllocator()
        for warning in configuration.warnings { logger.warning("\(warning)") }
        let node = try await startNode(configuration, log.logger(label: "patina.node"))
        let exporter = configuration.startSpanExporter(for: node, log)
        let shutdownDeadline = OneShot<Instant>()
        let end = OneShot<Void>()
        let outcome = OneShot<Result<Void, any Error>>()
        let reloader = Reloader()
        let watch = try await StopSignals.watch(signals + hangup + foreign) { [logger] signal in
            if hangup.contains(signal) {
                reloader.reload()
            } else if foreign.contains(signal) {
                let name = signal == SIGUSR1 ? "SIGUSR1" : "SIGUSR2"
                logger.notice("\(name) is ignored: the agent has no log file to reopen; use SIGHUP to reload the configuration")
            } else {
                end.complete(())
            }
        }
        let result = await withTaskCancellationHandler {
            // Unstructured tasks, so that cancelling this task does not cut the shutdown short.
            Task {
                do {
                    try await serve(node, until: end, reloader) { [shutdownLimit] in
                        node.expectShutdown()
                        shutdownDeadline.complete(.now + shutdownLimit)
                        Task {
                            try await Task.sleep(for: shutdownLimit)
                            outcome.complete(.failure(AgentError.shutdownTimedOut))
                        }
                    }
                    outcome.complete(.success(()))
                } catch {
                    outcome.complete(.failure(error))
                }
            }
            return await Task { await outcome.wait() }.value
        } onCancel: {
            end.complete(())
        }
        await exporter?.stop(by: shutdownDeadline.current ?? .now)
        await watch?.cancel()
        logger.notice("agent stopped")
        try result?.get()
    }

    /// Opens the listeners, waits for a stop request or a storage failure, and closes everything.
    ///
    /// - Parameter ending: called when the shutdown begins.
    private func serve(_ node: any AgentNode, until end: OneShot<Void>, _ reloader: Reloader, ending: () -> Void) async throws {
        let notifier = SystemdNotifier(environment: environment)
        let configuration = configuration.withOwnToken
        let listeners: AgentListeners
        do {
            listeners = try await AgentListeners.open(node, configuration, file: configurationFile, log) { end.complete(()) }
        } catch {
            ending()
            await node.shutdown()
            throw error
        }
        let templates: AgentTemplates
        let consul: Task<Void, Never>?
        do throws(AgentError) {
            consul = try configuration.startConsulSync(
                listeners.addresses, problem: listeners.consulProblem, log.logger(label: "patina.consul"), registry: listeners.registry)
            templates = try AgentTemplates.start(
                configuration, listeners.addresses, listeners.tokens, node.quarantine, log.logger(label: "patina.templates"))
        } catch {
            ending()
            await listeners.close()
            throw error
        }
        listeners.configuration.afterwards { templates.renderNow() }
        listeners.started(with: templates)
        reloader.begin { [logger] in await listeners.reload(logger) }
        announce(listeners.addresses, node.actor, notifier)
        let watchdog = notifier.feedWatchdog {
            await node.ping()
            await listeners.ping()
        }
        let failure = await failure(of: node, until: end)
        watchdog?.cancel()
        reloader.end()
        ending()
        templates.stop()
        consul?.cancel()
        if failure == .identityTaken {
            notifier.send("STATUS=restarting with a new identity")
        } else if let failure {
            logger.critical(
                "the database failed; shutting down", metadata: ["path": "\(configuration.database.path)", "reason": "\(failure)"])
            notifier.send("STATUS=the database failed: \(failure)")
        }
        if failure != .identityTaken { notifier.send("STOPPING=1") }
        notifier.extendStopTimeout(for: configuration.shutdownTimeout)
        await listeners.close()
        if failure == .identityTaken { throw AgentError.identityTaken(path: configuration.database.path) }
        if let failure { throw AgentError.storageFailed(path: configuration.database.path, reason: failure.description) }
    }

    private func announce(_ addresses: AgentAddresses, _ actor: ActorID, _ notifier: SystemdNotifier) {
        let api = addresses.api.map(\.description) + (addresses.apiSocket.map { ["unix:\($0)"] } ?? [])
        var metadata: Logger.Metadata = [
            "actor": "\(actor)", "api": "\(api.joined(separator: ","))", "gossip": "\(addresses.gossip)", "admin": addresses.adminSocket,
        ]
        metadata.merge(addresses.others.mapValues(\.description)) { own, _ in own }
        logger.notice("agent ready", metadata: metadata)
        onReady(addresses)
        notifier.send("READY=1\nSTATUS=serving on \(api.joined(separator: ", "))")
    }

    /// Waits for a fatal storage error. Returns nil if the agent was asked to stop first.
    private func failure(of node: any AgentNode, until end: OneShot<Void>) async -> StoreError? {
        await withTaskGroup(of: StoreError?.self) { group in
            group.addTask { await node.untilFatal() }
            group.addTask {
                _ = await end.wait()
                return nil
            }
            defer { group.cancelAll() }
            return await group.next() ?? nil
        }
    }
}
