import CNgtcp2
import Glibc
import PatinaAccess
import PatinaIO
import PatinaLogging
import PatinaProtocol

/// The QUIC transport of a node: one UDP socket for both roles, plus a second one if outgoing connections need another source address.
///
/// Connections are opened on demand, one per peer address, and an accepted connection also carries traffic to its address. The endpoint is
/// confined to one event loop: every member except `bind` and `localAddress` must be used on it, which is checked.
///
/// ngtcp2's callbacks and the owner's calls only record work. `perform` does it after both have returned.
public final class QUICEndpoint: @unchecked Sendable {
    /// Receives node events: datagrams, complete messages of at most `limits.messageBytes`, sessions and their bytes, and lost peers, which
    /// come after their lost sessions. A session that the owner has reset produces no further events.
    ///
    /// It is called on the endpoint's event loop, never from within a call into the endpoint, so it may call the endpoint freely.
    public typealias Listener = @Sendable (Event) -> Void

    /// Application error codes for resetting streams and closing connections.
    static let streamRefused: UInt64 = 1
    static let superseded: UInt64 = 1
    static let shuttingDown: UInt64 = 0
    static let reconnecting: UInt64 = 0
    static let unused: UInt64 = 2
    static let revoked: UInt64 = 3
    static let untrusted: UInt64 = 4
    static let tooLong: UInt64 = 5
    static let timedOut: UInt64 = 6

    /// The address that the socket is bound to, with the port that the system chose.
    public let localAddress: Address
    /// What the endpoint has done so far.
    public internal(set) var counters = QUICCounters()
    let configuration: QUICConfiguration
    let loop: EventLoop
    let logger: Logger
    let socket: UDPSocket
    /// The socket for outgoing connections, if `QUICConfiguration.source` requires one.
    let callingSocket: UDPSocket?
    let tls: TLSContext
    /// The only part of `tls` that any thread may use.
    let reloadable: ReloadableIdentity
    /// Called after each reload of the credentials.
    var credentialsChanged: () -> Void = {}
    /// Provides the datagram that precedes all messages and sessions on a connection that this endpoint has opened.
    var greeting: () -> [UInt8]? = { nil }
    /// Provides the round-trip time to an address that is being dialled, if it is known.
    var expectedRoundTrip: (Address) -> Duration? = { _ in nil }
    var trust = PeerTrust()
    var enrollment = EnrollmentServer()
    private let listener: Listener

    var peers: [Address: QUICPeer] = [:]
    var routes: [ConnectionID: PacketRoute] = [:]
    var sessions: [SessionID: QUICSession] = [:]
    /// The queued and unacknowledged bytes of all peers.
    var queuedBytes = 0
    /// The bytes of incomplete messages from all peers.
    var assembledBytes = 0
    private var nextPeerSession: UInt64 = 0
    /// Sessions that the owner reset while their events were still queued.
    private var mutedSessions: Set<SessionID> = []
    /// Events that are queued until ngtcp2 and the owner have both returned.
    private var events = Queue<Event>()
    /// The data of the last session event, which further packets may extend.
    private var gathered: [UInt8] = []
    private var gatheredSession: SessionID?
    private var dirty: [QUICConnection] = []
    private var isWorking = false
    private var isWorkScheduled = false
    private(set) var isClosing = false
    private var watches: [Watch] = []
    private var sweep: Deadline?
    var liveness: Deadline?
    /// When the connections were last checked. It is precise enough for the age of a queued message, and costs no clock reading.
    var checkedAt = Instant.now
    private let closed = OneShot<Void>()
    var answerLimit: RateLimit
    var warningLimit: RateLimit
    var callBackLimit: RateLimit
    /// Rate-limits the log lines about failed connections.
    var refusals = RepeatedFailureLog()

    /// The buffer for outgoing packets, and the vectors that pass stream data to ngtcp2.
    let scratch: UnsafeMutablePointer<UInt8>
    let vectors: UnsafeMutableBufferPointer<ngtcp2_vec>

    private init(
        _ configuration: QUICConfiguration, loop: EventLoop, listener: @escaping Listener, logger: Logger
    ) throws(QUICError) {
        try configuration.validate()
        tls = try TLSContext(
            configuration.security, managed: configuration.managed, reading: TLSFiles(replaced: configuration.replacedFiles))
        reloadable = tls.reloadable
        func open(_ address: Address) throws(QUICError) -> UDPSocket {
            do throws(SystemError) {
                return try UDPSocket(bind: address, segmentation: !configuration.disableSegmentationOffload)
            } catch {
                throw .bind(address, reason: error.reason)
            }
        }
        socket = try open(configuration.bind)
        callingSocket = try configuration.separateSource.map(open)
        localAddress = socket.localAddress
        self.configuration = configuration
        self.loop = loop
        self.listener = listener
        self.logger = logger
        answerLimit = RateLimit(burst: 100, perSecond: 100, now: .now)
        warningLimit = RateLimit(burst: 10, perSecond: 1, now: .now)
        callBackLimit = RateLimit(burst: 100, perSecond: 20, now: .now)
        // Last, because nothing would free them if the above threw.
        scratch = .allocate(capacity: 65_536)
        vectors = .allocate(capacity: 16)
    }

    deinit {
        scratch.deallocate()
        vectors.deallocate()
    }

    /// Binds the socket and starts accepting connections.
    /// - Parameters:
    ///   - loop: the loop that the endpoint is confined to.
    ///   - listener: must not retain the endpoint's owner, or they would form a cycle.
    /// - Throws: `QUICError`.
    public static func bind(
        _ configuration: QUICConfiguration, on loop: EventLoop, listener: @escaping Listener, logger: Logger
    ) async throws -> QUICEndpoint {
        let endpoint = try QUICEndpoint(configuration, loop: loop, listener: listener, logger: logger)
        if let authenticationWarning = configuration.security.authenticationWarning {
            logger.warning("QUIC on \(endpoint.localAddress) \(authenticationWarning)")
        }
        do {
            try await loop.submit { try endpoint.startReading() }
        } catch let error as QUICError {
            throw error
        } catch {
            throw QUICError.bind(configuration.bind, reason: "\(error)")
        }
        return endpoint
    }

    private func startReading() throws(SystemError) {
        // The watch retains the endpoint until the socket is closed.
        do throws(SystemError) {
            for socket in sockets { watches.append(try loop.watch(socket.descriptor, for: .readable) { [self] _ in read(socket) }) }
        } catch {
            closeSockets()
            throw error
        }
        reloadable.observer.withLock { observer in
            observer = ReloadableIdentity.Observer { [weak self] in
                guard let self else { return }
                loop.execute {
                    self.reviewConnections()
                    self.credentialsChanged()
                }
            }
        }
        sweepLater()
        scheduleLivenessCheck()
    }

    /// Periodically removes idle peers.
    private func sweepLater() {
        sweep = loop.schedule(after: .seconds(30)) { [self] in
            forgetIdlePeers()
            sweepLater()
        }
    }

    // MARK: deferred work

    /// Queues an event for the listener.
    func note(_ event: Event) {
        endGathering()
        events.append(event)
        scheduleWork()
    }

    /// The maximum size of one session event. Delivery never waits for more data.
    private static let gatheredBytes = 64 << 10

    /// Queues session data. Consecutive packets are merged into one event, because an event costs more than a packet.
    func note(_ bytes: UnsafeBufferPointer<UInt8>, of session: SessionID) {
        if gatheredSession == session, gathered.count + bytes.count <= Self.gatheredBytes {
            gathered.reserveCapacity(Self.gatheredBytes)
            return gathered.append(contentsOf: bytes)
        }
        endGathering()
        (gathered, gatheredSession) = (Array(bytes), session)
        scheduleWork()
    }

    private func endGathering() {
        guard let session = gatheredSession else { return }
        events.append(.sessionReceived(session, bytes: gathered))
        (gathered, gatheredSession) = ([], nil)
    }

    /// Notes that a connection may have something to write.
    func markDirty(_ connection: QUICConnection) {
        guard !connection.isDirty, connection.phase != .ended else { return }
        connection.isDirty = true
        dirty.append(connection)
        scheduleWork()
    }

    private func scheduleWork() {
        guard !isWorking, !isWorkScheduled else { return }
        isWorkScheduled = true
        loop.execute {
            self.isWorkScheduled = false
            self.perform {}
        }
    }

    /// Runs `body`, then delivers the queued events and writes pending packets.
    func perform(_ body: () -> Void) {
        isWorking = true
        body()
        deliverEvents()
        let connections = dirty
        dirty.removeAll(keepingCapacity: true)
        let now = Instant.now
        for connection in connections where connection.phase != .ended {
            connection.isDirty = false
            let result = connection.write(now: now)
            if result == 0 { connection.armTimer(now: now) } else { end(connection, .failed(result)) }
        }
        isWorking = false
        if !dirty.isEmpty || !events.isEmpty { scheduleWork() }
    }

    private func deliverEvents() {
        endGathering()
        while let event = events.popFirst() {
            switch event {
            case .sessionOpened(let session, _), .sessionReceived(let session, _), .sessionFinished(let session), .sessionLost(let session):
                if !mutedSessions.contains(session) { listener(event) }
            default: listener(event)
            }
        }
        mutedSessions.removeAll()
    }

    func timerFired(_ connection: QUICConnection) {
        guard connection.phase != .ended else { return }
        perform {
            let now = Instant.now
            switch connection.handleExpiry(now: now) {
            case 0: markDirty(connection)
            case NGTCP2_ERR_IDLE_CLOSE: end(connection, .idle)
            case NGTCP2_ERR_HANDSHAKE_TIMEOUT: end(connection, .unanswered)
            case let code: end(connection, .failed(code))
            }
        }
    }

    /// Passes packets to the kernel. Packets that it rejects are counted and treated as network loss.
    func send(
        _ bytes: UnsafeRawBufferPointer, segment: Int, packets: Int, to remote: SocketAddress, address: Address,
        from source: Address?, over socket: UDPSocket
    ) {
        switch socket.send(bytes, segment: segment, to: remote, from: source) {
        case .sent:
            counters.packetsSent += UInt64(packets)
            counters.bytesSent += UInt64(bytes.count)
        case .blocked, .refused(EMSGSIZE):
            counters.packetsUnsent += UInt64(packets)
        case .refused(let code):
            counters.packetsUnsent += UInt64(packets)
            warn("cannot send to \(address): \(SystemError("send", code: code).reason)")
        }
    }

    /// Logs a rate-limited warning, for conditions that an unknown host or a broken network can trigger repeatedly.
    func warn(_ message: @autoclosure () -> String) {
        guard let suppressed = warningLimit.take(now: .now) else { return }
        logger.warning("QUIC: \(message())\(suppressed > 0 ? " (\(suppressed) more warnings were suppressed)" : "")")
    }

    // MARK: sessions

    /// Assigns an ID to a session that a peer opened, and reports it to the listener.
    func acceptSession(on connection: QUICConnection) -> SendStream {
        guard let peer = connection.peer else { preconditionFailure("stream data must not be delivered before the handshake completes") }
        let id = SessionID(.peer, nextPeerSession)
        nextPeerSession += 1
        let stream = SendStream(purpose: .session(id), isFinished: false)
        sessions[id] = QUICSession(id: id, peer: peer, stream: stream, connection: connection)
        counters.sessionsOpened += 1
        note(.sessionOpened(id, from: connection.remote))
        return stream
    }

    func sessionConnected(_ stream: SendStream, on connection: QUICConnection) {
        guard case .session(let id) = stream.purpose else { preconditionFailure("only sessions wait for bidirectional streams") }
        sessions[id]?.connection = connection
    }

    func sessionEnded(_ id: SessionID, lost: Bool) {
        guard sessions.removeValue(forKey: id) != nil, lost else { return }
        counters.sessionsLost += 1
        note(.sessionLost(id))
    }

    func muteSession(_ id: SessionID) { mutedSessions.insert(id) }

    // MARK: closing

    /// Waits at most `drainTimeout` for queued data, closes every connection and then the socket. No new data or connections are accepted.
    /// Incoming data is still delivered until the connections close.
    /// - Returns: a promise that completes when the socket is closed.
    @discardableResult
    public func shutdown() -> OneShot<Void> {
        loop.preconditionCurrent()
        guard !isClosing else { return closed }
        isClosing = true
        let deadline = Instant.now + configuration.drainTimeout
        // Deferred, because the owner may call this from the listener.
        loop.execute { self.drain(until: deadline) }
        return closed
    }

    private func drain(until deadline: Instant) {
        let isBusy = peers.values.contains { peer in peer.active != nil && (peer.hasWork || peer.bytes > 0) }
        if isBusy, Instant.now < deadline {
            loop.schedule(after: .milliseconds(5)) { self.drain(until: deadline) }
            return
        }
        perform {
            for connection in openConnections { end(connection, .closed(QUICEndpoint.shuttingDown, "shutting down")) }
        }
        finishClosing()
    }

    /// Closes every connection and notifies each peer. Queued or later data opens new connections.
    public func closeConnections() { closeConnections(because: "closed by an operator") }

    func closeConnections(because reason: String) {
        loop.preconditionCurrent()
        guard !isClosing else { return }
        perform {
            for connection in openConnections { end(connection, .closed(QUICEndpoint.reconnecting, reason)) }
        }
    }

    /// Closes the endpoint without notifying peers, as if the process had been killed. For tests.
    func abandon() {
        loop.preconditionCurrent()
        isClosing = true
        closeSockets()
        perform {
            for connection in openConnections { end(connection, .dropped) }
        }
        finishClosing()
    }

    private func finishClosing() {
        for peer in peers.values { peer.retry?.cancel() }
        peers.removeAll()
        routes.removeAll()
        enrollment.handler = nil
        sweep?.cancel()
        liveness?.cancel()
        closeSockets()
        closed.complete(())
    }

    private var sockets: [UDPSocket] { [socket] + (callingSocket.map { [$0] } ?? []) }

    private func closeSockets() {
        for watch in watches { watch.cancel() }
        watches.removeAll()
        for socket in sockets { socket.close() }
    }

    var openConnections: [QUICConnection] {
        var seen: Set<ObjectIdentifier> = []
        return routes.values.compactMap { route in
            guard case .open(let connection) = route, seen.insert(ObjectIdentifier(connection)).inserted else { return nil }
            return connection
        }
    }
}
