import Glibc
import PatinaCore
import PatinaIO
import PatinaLogging
import Synchronization

/// Serves HTTP/1.1 and HTTP/2 on one socket of an event loop, plainly (HTTP/2 with prior knowledge) or over TLS. Once started it lives
/// until it is shut down.
///
/// Unchecked because the compiler does not know that everything that changes belongs to the loop.
public final class WebServer: SocketConnection.Owner, @unchecked Sendable {
    private static let readBytes = 64 * 1_024
    /// Between telling an HTTP/2 client that the server is about to go, and going: requests on their way arrive meanwhile.
    private static let notice = Duration.milliseconds(100)
    /// Running out of descriptors is logged once in this time.
    private static let troublePause = Duration.seconds(60)

    /// Those that accept connections. Descriptors are the process's, so each may need the others to make room.
    private static let serving = Mutex<[WebServer]>([])

    private let limits: WebLimits
    private let handler: any WebHandler
    /// For connections over loopback.
    private let named: any WebHandler
    private let identity: ServerIdentity?
    private let lendsSockets: Bool
    private let loop: EventLoop
    private let logger: Logger
    private let budget: BodyBudget
    private let ended = OneShot<Void>()

    // On the loop.
    private var place = ""
    let readBuffer = UnsafeMutableRawBufferPointer.allocate(byteCount: WebServer.readBytes, alignment: 16)
    private var acceptor: Acceptor?
    /// Whether connections may come over loopback.
    private var reach = Reach.others
    private var sockets: [SocketConnection] = []
    private var arrivals = 0
    /// Those that may give way to new connections, the first to do so last; nil when nobody has looked since the last tick.
    private var dispensable: [SocketConnection]?
    private var clock: Deadline?
    private var lastTick = Instant.zero
    private var lastTrouble: Instant?
    private var isDraining = false

    private enum Reach { case loopback, others, both }

    /// - Parameters:
    ///   - identity: what clients are shown over TLS; nil: there is none. Servers may share it.
    ///   - names: what clients may call the server by whose connections come over loopback; nil: any name is right.
    ///   - loop: must outlive the server.
    public convenience init(
        limits: WebLimits = WebLimits(), handler: any WebHandler, identity: ServerIdentity? = nil, names: ServerNames? = nil,
        loop: EventLoop, logger: Logger
    ) {
        let named = names.map { NamedHandler(names: $0, handler: handler) as any WebHandler }
        self.init(limits, handler, named ?? handler, identity, loop, logger, BodyBudget(limit: limits.bodiesBytes))
    }

    /// Makes a server for another socket, which answers as `other` does and shares its bound for bodies.
    public convenience init(beside other: WebServer, identity: ServerIdentity?) {
        self.init(other.limits, other.handler, other.named, identity, other.loop, other.logger, other.budget)
    }

    private init(
        _ limits: WebLimits, _ handler: any WebHandler, _ named: any WebHandler, _ identity: ServerIdentity?, _ loop: EventLoop,
        _ logger: Logger,
        _ budget: BodyBudget
    ) {
        self.limits = limits
        self.handler = handler
        self.named = named
        self.identity = identity
        lendsSockets = identity == nil && handler is any AnyThreadHandler
        self.loop = loop
        self.logger = logger
        self.budget = budget
    }

    deinit { readBuffer.deallocate() }

    /// Listens, and serves until `shutdown`. Either this or `serve`, once, from any thread.
    ///
    /// - Parameter address: port 0 lets the system choose.
    /// - Returns: the address with the port that was bound.
    /// - Throws: when the address cannot be had.
    public func start(on address: Address) throws(SystemError) -> Address {
        let descriptor = try Sockets.listen(on: address)
        // Connections inherit it.
        Sockets.setNoDelay(descriptor)
        let bound: Address
        do throws(SystemError) {
            bound = try Sockets.localAddress(of: descriptor)
        } catch {
            Glibc.close(descriptor)
            throw error
        }
        serve(descriptor, at: "\(bound)", bound.isLoopback ? .loopback : bound.isUnspecified ? .both : .others)
        return bound
    }

    /// Serves the connections of a Unix socket that listens already, until `shutdown`. Clients may call it by any name.
    ///
    /// - Parameters:
    ///   - listener: non-blocking; closed by the server.
    ///   - place: what the log calls it.
    public func serve(_ listener: CInt, at place: String) { serve(listener, at: place, .others) }

    private func serve(_ listener: CInt, at place: String, _ reach: Reach) {
        loop.execute { [self] in
            self.place = place
            self.reach = reach
            do throws(SystemError) {
                acceptor = try Acceptor(
                    listener, on: loop, connected: { [self] in connected($0) }, overloaded: { [self] in overloaded($0) })
                acceptor?.makeRoom = { [self] in makeRoomAnywhere() }
                Self.serving.withLock { $0.append(self) }
            } catch {
                logger.error("cannot accept connections", metadata: ["address": place, "reason": error.reason])
                Glibc.close(listener)
            }
        }
    }

    /// Accepts no more connections, closes the idle ones, lets requests under way get their answer, and returns when no connection is
    /// left. To be called once.
    ///
    /// - Parameter grace: how long requests may take from now on; then they are given up.
    public func shutdown(grace: Duration) async {
        loop.execute { [self] in
            isDraining = true
            acceptor?.stop()
            acceptor = nil
            Self.serving.withLock { $0.removeAll { $0 === self } }
            for socket in sockets { socket.drain(isFinal: false) }
            loop.schedule(after: min(Self.notice, grace / 2)) { [self] in
                for socket in sockets { socket.drain(isFinal: true) }
            }
            loop.schedule(after: grace) { [self] in
                for socket in sockets { socket.close() }
            }
            if sockets.isEmpty { ended.complete(()) }
        }
        _ = await ended.wait()
    }

    // MARK: On the loop

    private func connected(_ descriptor: CInt) {
        if let most = limits.guestConnections, sockets.count >= most, dismissGuest() { crowded(most) }
        let socket = SocketConnection(descriptor, on: loop, owner: self, identity: identity, isLendable: lendsSockets)
        do throws(SystemError) {
            try socket.start(
                WebConnection(limits: limits, handler: handler(of: descriptor), budget: budget, transport: socket, date: .current))
        } catch {
            Glibc.close(descriptor)
            return overloaded(error)
        }
        (socket.index, socket.arrival) = (sockets.count, arrivals)
        arrivals += 1
        sockets.append(socket)
        if clock == nil {
            lastTick = .now
            scheduleTick()
        }
    }

    private func makeRoomAnywhere() -> Bool {
        let servers = Self.serving.withLock(\.self).filter { $0.loop === loop }
        if limits.guestConnections != nil { return servers.contains { $0.makeRoom() } || dismissGuest() }
        return servers.contains { $0.dismissGuest() } || servers.contains { $0.makeRoom() }
    }

    /// Of a guest, closes the connection that has rested longest, or else the oldest. Half a request is no rest, so none is spared.
    private func dismissGuest() -> Bool {
        guard limits.guestConnections != nil, let socket = sockets.max(by: { ($0.rest, $1.arrival) < ($1.rest, $0.arrival) }) else {
            return false
        }
        socket.drain(isFinal: true)
        socket.close()
        return true
    }

    /// Closes the connection that is missed least: a program that opens many and forgets them must not lock out the others.
    private func makeRoom() -> Bool {
        // No tick would come to forget the list.
        guard !sockets.isEmpty else { return false }
        if dispensable == nil {
            dispensable = sockets.filter { $0.isDispensable(limits) }
                .sorted { ($0.hasSpoken ? 0 : 1, $0.rest) < ($1.hasSpoken ? 0 : 1, $1.rest) }
        }
        while let socket = dispensable?.popLast() {
            guard socket.isDispensable(limits) else { continue }
            socket.drain(isFinal: true)
            socket.close()
            overloaded(SystemError("accept", code: EMFILE))
            return true
        }
        return false
    }

    private func handler(of descriptor: CInt) -> any WebHandler {
        switch reach {
        case .loopback: named
        case .others: handler
        case .both: (try? Sockets.localAddress(of: descriptor))?.isLoopback ?? true ? named : handler
        }
    }

    func remove(_ socket: SocketConnection) {
        let last = sockets.removeLast()
        if last !== socket {
            last.index = socket.index
            sockets[socket.index] = last
        }
        if sockets.isEmpty, isDraining { ended.complete(()) }
    }

    func refused(reason: String) {
        logger.debug("a client and the server did not agree on TLS", metadata: ["address": place, "reason": reason])
    }

    private func overloaded(_ error: SystemError) {
        let now = Instant.now
        if let lastTrouble, now - lastTrouble < Self.troublePause { return }
        lastTrouble = now
        logger.warning(
            "connections are turned away, idle ones first: raise the limit on open files (ulimit -n)",
            metadata: ["address": place, "reason": error.reason])
    }

    private func crowded(_ most: Int) {
        let now = Instant.now
        if let lastTrouble, now - lastTrouble < Self.troublePause { return }
        lastTrouble = now
        logger.warning("this port takes \(most) connections: old ones are closed for new ones", metadata: ["address": place])
    }

    /// One clock for all connections: a request need not touch a timer.
    private func scheduleTick() {
        let shortest =
            [
                limits.headTimeout, limits.idleTimeout, limits.bodyTimeout, limits.bodyWait, limits.stallTimeout, limits.lingerTime,
                limits.handshakeTimeout, limits.lossTimeout, limits.silence,
            ].min() ?? .seconds(1)
        clock = loop.schedule(after: min(.seconds(1), max(.milliseconds(10), shortest / 4))) { [self] in
            (clock, dispensable) = (nil, nil)
            let now = Instant.now
            let elapsed = now - lastTick
            lastTick = now
            // From behind: whoever closes has its place taken by the last, which had its turn.
            for index in stride(from: sockets.count - 1, through: 0, by: -1) where index < sockets.count {
                sockets[index].tick(elapsed, limits)
            }
            if !sockets.isEmpty { scheduleTick() }
        }
    }
}
