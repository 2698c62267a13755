import Glibc
import PatinaAccess
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore

/// A node with everything that its users touch: the HTTP API and the admin socket.
public struct Agent: Sendable {
    public let configuration: AgentConfiguration
    /// The file that the configuration came from: it is read again on SIGHUP and `patina reload`. Nil: nothing is.
    public var configurationFile: String?
    /// Told once, when everything listens.
    public var onReady: @Sendable (AgentAddresses) -> Void = { _ in }
    /// Signals that end the agent gracefully.
    public var signals: [CInt] = [SIGTERM, SIGINT]
    /// The whole of a shutdown; what is not finished then is cut short.
    var shutdownLimit = Duration.milliseconds(4_900)
    private let log: AgentLog
    private let logger: Logger
    private let environment: [String: String]
    private let startNode: NodeStarter

    /// - Parameters:
    ///   - configuration: what `AgentConfiguration.load` gave.
    ///   - log: whose filter the admin socket may change.
    ///   - environment: where systemd leaves its addresses.
    public init(configuration: AgentConfiguration, log: AgentLog, environment: [String: String] = Environment.variables) {
        self.init(configuration: configuration, log: log, environment: environment, startNode: startRuntime)
    }

    init(configuration: AgentConfiguration, log: AgentLog, environment: [String: String], startNode: @escaping NodeStarter) {
        self.configuration = configuration
        self.log = log
        self.environment = environment
        self.startNode = startNode
        logger = log.logger(label: "patina.agent")
    }

    /// Runs until a signal, the cancellation of the task, or a failure, and ends within 5 seconds then.
    ///
    /// - Throws: `AgentError` when it could not start or its storage broke.
    public func run() async throws {
        // A reader of our output that goes away must not end us.
        signal(SIGPIPE, SIG_IGN)
        // Nor must a file that may not get any larger: that is an error of the write.
        signal(SIGXFSZ, SIG_IGN)
        // Nothing is to be read again yet. An agent that takes no signals leaves this one alone too.
        let hangup = signals.isEmpty || signals.contains(SIGHUP) ? [] : [SIGHUP]
        // Programs that rotate logs send these. They would end us without a word.
        let foreign = signals.isEmpty ? [] : [SIGUSR1, SIGUSR2].filter { !signals.contains($0) }
        for number in hangup + foreign { signal(number, SIG_IGN) }
        LastWords.atBusError(
            "error: a block of \(configuration.database.path), or of a file beside it, cannot be read: the disk is damaged, or the file "
                + "was cut short. Start the agent again; if that does not help, restore the database from a backup, or move it away and "
                + "let the node join with an empty one")
        // What is printed next stands behind the log.
        defer { log.flush() }
        OpenFiles.raiseLimit()
        MemoryBudget(configuration).available.economise()
        for warning in configuration.warnings { logger.warning("\(warning)") }
        let node = try await startNode(configuration, log.logger(label: "patina.node"))
        let end = OneShot<Void>()
        let outcome = OneShot<Result<Void, any Error>>()
        let reloader = Reloader()
        let watch = try await StopSignals.watch(signals + hangup + foreign) { [logger] signal in
            if hangup.contains(signal) {
                reloader.reload()
            } else if foreign.contains(signal) {
                let name = signal == SIGUSR1 ? "SIGUSR1" : "SIGUSR2"
                logger.notice("\(name) does nothing here: the log has no file of its own, and SIGHUP reads the files again")
            } else {
                end.complete(())
            }
        }
        let result = await withTaskCancellationHandler {
            // Tasks of their own: that this one is cancelled must not cut the shutdown short.
            Task {
                do {
                    try await serve(node, until: end, reloader) { [shutdownLimit] in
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
        await watch?.cancel()
        logger.notice("agent ended")
        try result?.get()
    }

    /// Opens the doors, waits for the end or a failure of the storage, and closes everything.
    ///
    /// - Parameter ending: told when the shutdown begins.
    private func serve(_ node: any AgentNode, until end: OneShot<Void>, _ reloader: Reloader, ending: () -> Void) async throws {
        let notifier = SystemdNotifier(environment: environment)
        let configuration = configuration.withOwnToken
        let listeners: AgentListeners
        do {
            listeners = try await AgentListeners.open(node, configuration, file: configurationFile, log)
        } catch {
            ending()
            await node.shutdown()
            throw error
        }
        let templates: AgentTemplates
        let consul: Task<Void, Never>?
        do throws(AgentError) {
            consul = try configuration.copyConsul(listeners.addresses, log.logger(label: "patina.consul"))
            templates = try AgentTemplates.start(
                configuration, listeners.addresses, listeners.tokens, node.quarantine, log.logger(label: "patina.templates"))
        } catch {
            ending()
            await listeners.close()
            throw error
        }
        listeners.configuration.afterwards { templates.lookAgain() }
        listeners.report(templates)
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
            notifier.send("STATUS=starting again with a new identity")
        } else if let failure {
            logger.critical(
                "the database failed; the agent ends", metadata: ["path": "\(configuration.database.path)", "reason": "\(failure)"])
            notifier.send("STATUS=the database failed: \(failure)")
        }
        if failure != .identityTaken { notifier.send("STOPPING=1") }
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

    /// Waits for the end. Nil when the agent was asked to end.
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
