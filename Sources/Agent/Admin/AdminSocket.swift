import CLinux
import Glibc
import PatinaAccess
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaServices
import PatinaTrust
import Synchronization

/// The Unix socket on which the agent accepts admin commands. Access is controlled only by its file mode, 0600.
///
/// It uses its own threads and a reserve of file descriptors, so that an operator gets a response even while the HTTP API is overloaded.
public final class AdminSocket: Sendable {
    enum Limits {
        /// The maximum number of connections. Further ones get an error and are closed.
        static let connections = 64
        /// Descriptors held back for when the process has run out of them.
        static let reservedDescriptors = 8
        /// How long to pause accepting when the reserve is exhausted too.
        static let rest = Duration.milliseconds(100)
    }

    private struct State {
        /// Set while the socket listens.
        var listener: CInt?
        var isStopping = false
        /// Descriptors open on `/dev/null`. The first is never released.
        var reserve: [CInt] = []
        var connections: [UInt64: AdminConnection] = [:]
        /// The clients that have told the agent to leave, and wait for the result. They outlast `stop`.
        var leavers: [(connection: AdminConnection, wantsCodes: Bool)] = []
        var nextConnection: UInt64 = 0
        /// Threads that have not ended.
        var threads = 0
    }

    public let path: String
    private let service: AdminService
    private let snapshots: AdminSnapshots?
    private let logger: Logger
    private let state = Mutex(State())
    private let ended = OneShot<Void>()

    /// - Parameter databasePath: the database to take snapshots of; nil disables snapshots.
    init(
        path: String, backend: any AdminNode, registry: ServiceRegistry? = nil, log: AgentLog, databasePath: String? = nil,
        schemaPaths: [String],
        allowDestructiveSchema: Bool = false, member: UInt16? = nil, asksForPlumtree: Bool = false,
        certificates: CertificateMonitor? = nil, ca: CertificateService? = nil, joining: JoinService? = nil,
        configuration: ConfigurationReload? = nil, tokens: TokenRegistry? = nil, logger: Logger
    ) {
        self.path = path
        snapshots = databasePath.map { AdminSnapshots(database: $0) }
        self.logger = logger
        service = AdminService(
            backend: backend, registry: registry, log: log, schemaPaths: schemaPaths, allowDestructiveSchema: allowDestructiveSchema,
            member: member, asksForPlumtree: asksForPlumtree, certificates: certificates, ca: ca, joining: joining,
            configuration: configuration,
            tokens: tokens)
    }

    /// Executes a command on behalf of the agent itself.
    func perform(_ command: AdminCommand) async -> [AdminResponse] { await service.answer(command, in: .patina) }

    /// Starts accepting commands. Call once.
    ///
    /// - Throws: `AgentError.cannotListen` if the socket cannot be created.
    public func start() throws(AgentError) {
        let listener = try SocketFile(key: "admin.uds_path", path: path, mode: 0o600).listen()
        state.withLock { state in
            state.listener = listener
            state.reserve = (0...Limits.reservedDescriptors).compactMap { _ in Self.takeReserve() }
            state.threads = 1
        }
        startThread(named: "patina-admin") { [self] in
            acceptAll(listener)
            threadEnded()
        }
    }

    /// Removes the socket file, closes all connections and waits for their threads. Does nothing if the socket is not listening.
    ///
    /// - Parameter duration: how long to wait for running commands; nil for no limit.
    public func stop(atMost duration: Duration? = nil) async {
        let wasStarted = state.withLock { state in
            guard let listener = state.listener else { return false }
            guard !state.isStopping else { return true }
            state.isStopping = true
            // Unlink first, so that this never removes the socket of another agent that takes over the path.
            unlink(path)
            shutdown(listener, CInt(SHUT_RDWR))
            for connection in state.connections.values { connection.interrupt() }
            return true
        }
        guard wasStarted else { return }
        if let duration { _ = await ended.wait(atMost: duration) } else { _ = await ended.wait() }
    }

    /// Sends the last frame of each `LeaveRequest`.
    func finishLeaving(problem: String?) {
        let response = problem.map { AdminResponse.failure($0, code: .unavailable) } ?? .success
        for (connection, wantsCodes) in state.withLock({ $0.leavers }) {
            try? connection.send(response.json(includesCode: wantsCodes))
            connection.keepUntilExit()
        }
    }

    private func threadEnded() {
        let isLast = state.withLock { state in
            state.threads -= 1
            return state.threads == 0
        }
        if isLast { ended.complete(()) }
    }

    // MARK: Accepting

    private func acceptAll(_ listener: CInt) {
        while true {
            var wanted = pollfd(fd: listener, events: Int16(POLLIN), revents: 0)
            poll(&wanted, 1, -1)
            if state.withLock({ $0.isStopping }) { break }
            let descriptor = accept4(listener, nil, nil, CInt(SOCK_CLOEXEC.rawValue))
            if descriptor >= 0 {
                serve(AdminConnection(descriptor))
            } else if errno == EMFILE || errno == ENFILE {
                // The next accept can use the freed descriptor, unless another thread takes it first.
                if !releaseReserve() { pause() }
            } else if errno == ENOBUFS || errno == ENOMEM {
                pause()
            }
        }
        state.withLock { state in
            for descriptor in state.reserve { close(descriptor) }
            state.reserve = []
        }
        close(listener)
    }

    private func pause() { usleep(UInt32(Limits.rest.nanoseconds / 1_000)) }

    private func releaseReserve() -> Bool {
        state.withLock { state in
            guard state.reserve.count > 1 else { return false }
            close(state.reserve.removeLast())
            return true
        }
    }

    private static func takeReserve() -> CInt? {
        let descriptor = open("/dev/null", O_RDONLY | O_CLOEXEC)
        return descriptor >= 0 ? descriptor : nil
    }

    // MARK: Connections

    private func serve(_ connection: AdminConnection) {
        let number = state.withLock { state -> UInt64? in
            guard !state.isStopping, state.connections.count < Limits.connections else { return nil }
            state.nextConnection += 1
            state.connections[state.nextConnection] = connection
            state.threads += 1
            return state.nextConnection
        }
        guard let number else {
            // The frame fits in the socket buffer, so this does not block.
            try? connection.send(AdminResponse.failure("more than \(Limits.connections) connections to the admin socket").json())
            return
        }
        startThread(named: "patina-admin") { [self] in
            do {
                try answerAll(connection)
            } catch {
                logger.debug("admin connection ended", metadata: ["reason": "\(error)"])
            }
            end(number, connection)
            threadEnded()
        }
    }

    /// Closes a connection, returning its descriptor to the reserve if that is not full.
    private func end(_ number: UInt64, _ connection: AdminConnection) {
        state.withLock { state in
            guard state.connections.removeValue(forKey: number) != nil else { return }
            guard !state.isStopping, state.reserve.count <= Limits.reservedDescriptors, let other = state.reserve.first else { return }
            state.reserve.append(connection.exchange(for: other))
        }
    }

    /// Serves one connection, in this process's dialect until the client switches.
    private func answerAll(_ connection: AdminConnection) throws {
        var dialect = Dialect.current
        // Only a client that selects Patina's dialect gets codes. All others may expect exactly Corrosion's fields.
        var wantsCodes = false
        func refuse(_ reason: String, code: ErrorCode = .badRequest) throws {
            try connection.send(AdminResponse.failure(reason, code: code).json(includesCode: wantsCodes))
        }
        do {
            while let frame = try connection.receive() {
                if TokenReload.isAsked(by: frame) {
                    for response in service.reloadTokensAlone() { try connection.send(response.json(includesCode: wantsCodes)) }
                    continue
                }
                if LeaveRequest.isAsked(by: frame) {
                    guard let registry = service.registry else {
                        try refuse("this agent cannot be stopped by a command", code: .unavailable)
                        continue
                    }
                    try? connection.send(LeaveRequest.accepted.json())
                    state.withLock { [wantsCodes] state in
                        state.connections = state.connections.filter { $0.value !== connection }
                        state.leavers.append((connection, wantsCodes))
                    }
                    return waitFor { await registry.leaveCluster() }
                }
                if let content = ClusterTokenRequest.content(of: frame) {
                    let responses = waitFor { [service] in
                        await service.tokenEditor.answer(content, at: service.backend, tokens: service.tokens)
                    }
                    for response in responses { try connection.send(response.json(includesCode: wantsCodes)) }
                    continue
                }
                if let content = SchemaRequest.content(of: frame) {
                    for response in waitFor({ [service] in await SchemaRequest.answer(content, at: service.backend) }) {
                        try connection.send(response.json(includesCode: wantsCodes))
                    }
                    continue
                }
                if let (request, arguments) = CARequest.parse(frame) {
                    for response in waitFor({ [service] in await service.answer(request, arguments) }) {
                        try connection.send(response.json(includesCode: wantsCodes))
                    }
                    continue
                }
                let command: AdminCommand
                do throws(AdminCommand.Malformed) {
                    command = try AdminCommand(json: frame)
                } catch {
                    // Corrosion closes the connection after a malformed command.
                    guard dialect == .patina else { return try refuse(SerdeErrorMessage.of(frame) ?? error.description) }
                    try refuse(error.description)
                    continue
                }
                if case .speak(let wanted) = command { (dialect, wantsCodes) = (wanted, wanted == .patina) }
                if let snapshots, command == .snapshot {
                    let last = try snapshots.answer { try connection.send($0) }
                    try connection.send(last.json(includesCode: wantsCodes))
                    continue
                }
                for response in waitFor({ [service, dialect] in await service.answer(command, in: dialect) }) {
                    try connection.send(response.json(timestamp: timestampNow(), includesCode: wantsCodes))
                }
            }
            if dialect == .corrosion, connection.isWithinFrame { try refuse("bytes remaining on stream") }
        } catch let error as AdminFrame.TooLong {
            try refuse(dialect == .corrosion ? "frame size too big" : error.description, code: .limitExceeded)
        }
    }

    /// Blocks this thread until a task has its result.
    private func waitFor<Result: Sendable>(_ body: @escaping @Sendable () async -> Result) -> Result {
        let result = Monitor<Result?>(nil)
        Task(priority: .high) {
            let value = await body()
            result.withLockSignalling { $0 = value }
        }
        return result.wait { $0 }
    }
}

/// The current time as year, day of the year, hour, minute, second, nanosecond, and the offset from UTC in hours, minutes and seconds.
private func timestampNow() -> [Int64] {
    var time = timespec()
    clock_gettime(CLOCK_REALTIME, &time)
    var parts = tm()
    gmtime_r(&time.tv_sec, &parts)
    let clock = [parts.tm_year + 1_900, parts.tm_yday + 1, parts.tm_hour, parts.tm_min, parts.tm_sec]
    return clock.map(Int64.init) + [Int64(time.tv_nsec), 0, 0, 0]
}
