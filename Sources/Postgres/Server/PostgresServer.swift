import Glibc
import PatinaAccess
import PatinaCore
import PatinaIO
import PatinaLogging
import PatinaPostgresCatalog
import PatinaPostgresTypes
import PatinaPostgresWire
import PatinaWeb

/// Serves PostgreSQL's protocol on any number of listeners. An event loop accepts and authenticates clients, and each session then gets a
/// thread.
///
/// `Sendable` is unchecked because all mutable state is confined to that loop.
package final class PostgresServer: @unchecked Sendable {
    private final class Listener {
        let endpoint: PostgresEndpoint
        let passwords: PasswordCheck
        var acceptor: Acceptor?
        var sessions: [SessionControl] = []

        init(_ endpoint: PostgresEndpoint) { (self.endpoint, passwords) = (endpoint, PasswordCheck(endpoint)) }
    }

    /// How often sessions are checked for lost clients and revoked certificates.
    private static let reviewInterval = Duration.seconds(1)

    private let loop: EventLoop
    private let shared: SharedSessionState
    private var listeners: [Listener] = []
    /// Oldest first.
    private var startups: [StartupConnection] = []
    private var lastProcess: Int32 = 1_000
    private var isReviewing = false
    private var isStopping = false
    private let drained = OneShot<Void>()

    /// - Parameters:
    ///   - node: must have been prepared with `prepareSessions`.
    ///   - memoryBytes: the limit for the messages, statements and rows of all sessions.
    package init(
        node: any SessionSQLProvider & Telemetry, identities: IdentityAllocator, memoryBytes: Int, statistics: PostgresStatistics,
        logger: Logger
    ) throws(SystemError) {
        loop = try EventLoop.start(named: "patina-pg")
        shared = SharedSessionState(
            node: node, identities: identities, memoryBytes: memoryBytes, statistics: statistics, logger: logger)
    }

    /// Returns the bound address, with the port that the system chose if the endpoint's is 0.
    package func listen(_ endpoint: PostgresEndpoint) throws(SystemError) -> Address {
        let descriptor = try Sockets.listen(on: endpoint.address)
        var bound = endpoint
        do throws(SystemError) { bound.address = try Sockets.localAddress(of: descriptor) } catch {
            close(descriptor)
            throw error
        }
        loop.execute { [self, bound] in serve(descriptor, bound) }
        return bound.address
    }

    /// Stops listening, ends all sessions, and waits up to `grace` for them to roll back and tell their clients.
    package func stop(grace: Duration) async {
        loop.execute { [self] in
            isStopping = true
            for listener in listeners { listener.acceptor?.stop() }
            for startup in startups { startup.close() }
            for session in listeners.flatMap(\.sessions) { session.terminate(.shuttingDown) }
            completeIfDrained()
        }
        _ = await drained.wait(atMost: grace)
        await loop.stop()
    }

    // MARK: On the loop

    private func serve(_ descriptor: CInt, _ endpoint: PostgresEndpoint) {
        let listener = Listener(endpoint)
        do throws(SystemError) {
            listener.acceptor = try Acceptor(
                descriptor, on: loop, connected: { [self] in connected($0, to: listener) }, overloaded: { _ in })
        } catch {
            close(descriptor)
            let problem = "the PostgreSQL port at \(endpoint.address) is closed: \(error.reason)"
            shared.logger.error("\(problem)")
            return shared.statistics.currentProblems.withLock { $0.append(problem) }
        }
        listener.acceptor?.makeSpace = { [self] in startups.first?.close() != nil }
        listeners.append(listener)
    }

    private func connected(_ descriptor: CInt, to listener: Listener) {
        if startups.count >= PostgresLimits.startups { startups.first?.close() }
        Sockets.setNoDelay(descriptor)
        // Keep-alive probes find a client that has vanished, so that its locks and its session are released within a minute.
        Sockets.set(descriptor, SOL_SOCKET, SO_KEEPALIVE, 1)
        for (option, value) in [(TCP_KEEPIDLE, CInt(10)), (TCP_KEEPINTVL, 10), (TCP_KEEPCNT, 4)] {
            Sockets.set(descriptor, CInt(IPPROTO_TCP), option, value)
        }
        do throws(SystemError) {
            let startup = try StartupConnection(descriptor, listener.endpoint, listener.passwords, on: loop) { [self] startup, ending in
                startups.removeAll { $0 === startup }
                switch ending {
                case .admitted(let admission): admit(admission, to: listener)
                case .closed(let outcome): shared.statistics.count(outcome)
                case .cancel(let key):
                    if let session = shared.sessions.withLock({ $0[key.process] }), session.key == key { session.cancel() }
                }
            }
            startups.append(startup)
        } catch {
            close(descriptor)
        }
    }

    private func admit(_ admission: StartupConnection.Admission, to listener: Listener) {
        let endpoint = listener.endpoint
        // Sessions that have closed their sockets may not have told the loop yet.
        listener.sessions.removeAll { session in shared.sessions.withLock { $0[session.key.process] !== session } }
        guard listener.sessions.count < endpoint.maximumConnections else {
            return refuse(admission, hint: "The limit is api.pg.max_connections = \(endpoint.maximumConnections).")
        }
        repeat { lastProcess = lastProcess == .max ? 1_001 : lastProcess + 1 } while shared.sessions.withLock({ $0[lastProcess] != nil })
        let key = CancelKey(process: lastProcess, secret: .random(in: .min ... .max))
        guard
            let control = try? SessionControl(
                key: key, principal: admission.principal, request: admission.request, socket: admission.socket, loop: loop)
        else { return refuse(admission, hint: "The agent has too many open files.") }
        shared.sessions.withLock { $0[key.process] = control }
        guard SessionThread.start({ [self] in run(control, admission, endpoint) }) else {
            shared.sessions.withLock { $0[key.process] = nil }
            return refuse(admission, hint: "The agent cannot start another thread.")
        }
        listener.sessions.append(control)
        shared.statistics.count(.accepted)
        scheduleReview()
    }

    private func refuse(_ admission: StartupConnection.Admission, hint: String) {
        shared.statistics.count(.overLimit)
        Self.send(PostgresError("53300", "sorry, too many clients already", hint: hint), to: admission)
        admission.socket.close()
    }

    private static func send(_ error: PostgresError, to admission: StartupConnection.Admission) {
        var writer = BackendWriter()
        writer.bytes = admission.output
        writer.report(error, as: .fatal)
        _ = admission.socket.send(writer.bytes[...])
    }

    private func completeIfDrained() { if isStopping, shared.sessions.withLock({ $0.isEmpty }) { drained.complete(()) } }

    private func scheduleReview() {
        guard !isReviewing, listeners.contains(where: { !$0.sessions.isEmpty }) else { return }
        isReviewing = true
        loop.schedule(after: Self.reviewInterval) { [self] in
            // A session unregisters before it closes its socket, so the lock keeps each descriptor valid.
            let ended = shared.sessions.withLock { sessions in
                for listener in listeners { listener.sessions.removeAll { sessions[$0.key.process] !== $0 } }
                return sessions.values.compactMap { session in Self.reasonToEnd(session).map { (session, $0) } }
            }
            for (session, reason) in ended { session.terminate(reason) }
            isReviewing = false
            scheduleReview()
        }
    }

    private static func reasonToEnd(_ session: SessionControl) -> PostgresError? {
        if let reason = session.socket.tls?.rejection { return PostgresError("28000", "terminating connection: \(reason)") }
        guard let since = session.busySince, .now - since > reviewInterval, session.socket.hasHungUp else { return nil }
        return .disconnected
    }

    // MARK: On a session's thread

    private func run(_ control: SessionControl, _ admission: StartupConnection.Admission, _ endpoint: PostgresEndpoint) {
        CrashRecorder.watchQueryThread()
        shared.statistics.sessions.add(1, ordering: .relaxed)
        var stopWatching: (@Sendable () -> Void)?
        if case .named(let bearer) = control.principal {
            stopWatching = bearer.watch {
                control.terminate(
                    PostgresError("28000", "terminating connection because its token has expired, was revoked or has lost a right"))
            }
        }
        do {
            let session = try PostgresSession(control, endpoint, shared)
            session.output.bytes = admission.output
            session.connection.requests.receive(admission.input)
            session.run()
        } catch {
            Self.send(PostgresError(error), to: admission)
        }
        stopWatching?()
        shared.statistics.sessions.subtract(1, ordering: .relaxed)
        shared.sessions.withLock { $0[control.key.process] = nil }
        control.socket.close()
        loop.execute { [self] in completeIfDrained() }
    }
}
