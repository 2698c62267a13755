import Glibc
import PatinaCore
import PatinaIO
import PatinaLogging
import Synchronization

/// Serves HTTP/1.1 and HTTP/2 on one listening socket of an event loop, with or without TLS. Plain HTTP/2 requires prior knowledge. A
/// started server stays alive until it is shut down.
///
/// `Sendable` is unchecked because the compiler does not know that only the loop's thread uses the mutable state.
public final class WebServer: SocketConnection.Owner, @unchecked Sendable {
    private static let readBytes = 64 * 1_024
    /// The delay between the HTTP/2 shutdown notice and the final GOAWAY, in which requests in flight can arrive.
    private static let notice = Duration.milliseconds(100)
    /// The minimum interval between warnings about dropped connections.
    private static let errorLogInterval = Duration.seconds(60)

    /// All listening servers. They share the process's file descriptors, so one may have to close another's connections.
    private static let serving = Mutex<[WebServer]>([])

    private let limits: WebLimits
    private let handler: any WebHandler
    /// The handler for loopback connections, which checks the Host header.
    private let named: any WebHandler
    private let identity: ServerIdentity?
    private let lendsSockets: Bool
    private let loop: EventLoop
    private let logger: Logger
    private let budget: BodyBudget
    private let ended = OneShot<Void>()

    // Only the loop's thread uses the following.
    private var address = ""
    let readBuffer = UnsafeMutableRawBufferPointer.allocate(byteCount: WebServer.readBytes, alignment: 16)
    private var acceptor: Acceptor?
    /// Whether connections can arrive over loopback.
    private var reach = Reach.others
    private var sockets: [SocketConnection] = []
    private var arrivals = 0
    /// The connections that may be closed for new ones, with the best candidate last. Nil until first needed after a tick.
    private var dispensable: [SocketConnection]?
    private var clock: Deadline?
    private var lastTick = Instant.zero
    private var lastErrorLog: Instant?
    private var isDraining = false

    private enum Reach { case loopback, others, both }

    /// - Parameters:
    ///   - identity: the TLS certificate, which servers may share. Nil for plain HTTP.
    ///   - names: the hosts that loopback clients may request. Nil accepts all.
    ///   - loop: must outlive the server.
    public convenience init(
        limits: WebLimits = WebLimits(), handler: any WebHandler, identity: ServerIdentity? = nil, names: ServerNames? = nil,
        loop: EventLoop, logger: Logger
    ) {
        let named = names.map { NamedHandler(names: $0, handler: handler) as any WebHandler }
        self.init(limits, handler, named ?? handler, identity, loop, logger, BodyBudget(limit: limits.bodiesBytes))
    }

    /// Creates a server for another socket, which shares the handler and the body budget of `other`.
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

    /// Listens and serves until `shutdown`. Call either this or `serve`, once, from any thread.
    ///
    /// - Parameter address: port 0 lets the system choose.
    /// - Returns: the bound address.
    /// - Throws: if the address cannot be bound.
    public func start(on address: Address) throws(SystemError) -> Address {
        let descriptor = try Sockets.listen(on: address)
        // Accepted connections inherit this option.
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

    /// Serves a listening Unix socket until `shutdown`. The Host header is not checked.
    ///
    /// - Parameters:
    ///   - listener: non-blocking. The server closes it.
    ///   - place: the socket's name in log messages.
    public func serve(_ listener: CInt, at address: String) { serve(listener, at: address, .others) }

    private func serve(_ listener: CInt, at address: String, _ reach: Reach) {
        loop.execute { [self] in
            self.address = address
            self.reach = reach
            do throws(SystemError) {
                acceptor = try Acceptor(
                    listener, on: loop, connected: { [self] in connected($0) }, overloaded: { [self] in overloaded($0) })
                acceptor?.makeSpace = { [self] in makeSpaceAnywhere() }
                Self.serving.withLock { $0.append(self) }
            } catch {
                logger.error("cannot accept connections", metadata: ["address": address, "reason": error.reason])
                Glibc.close(listener)
            }
        }
    }

    /// Stops accepting, closes idle connections, lets requests in progress finish, and returns when no connection remains. Call it once.
    ///
    /// - Parameter grace: requests that take longer than this are aborted.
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
        if let most = limits.guestConnections, sockets.count >= most, dismissGuest() { logGuestLimit(most) }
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

    private func makeSpaceAnywhere() -> Bool {
        let servers = Self.serving.withLock(\.self).filter { $0.loop === loop }
        if limits.guestConnections != nil { return servers.contains { $0.makeSpace() } || dismissGuest() }
        return servers.contains { $0.dismissGuest() } || servers.contains { $0.makeSpace() }
    }

    /// On a low-priority server, closes the connection that has been idle longest, or else the oldest. Busy ones are not spared, because an
    /// unfinished request would never count as idle.
    private func dismissGuest() -> Bool {
        guard limits.guestConnections != nil, let socket = sockets.max(by: { ($0.rest, $1.arrival) < ($1.rest, $0.arrival) }) else {
            return false
        }
        socket.drain(isFinal: true)
        socket.close()
        return true
    }

    /// Closes the least valuable idle connection, so that a client that leaks connections cannot lock out the others.
    private func makeSpace() -> Bool {
        // Without sockets, no tick would reset the list.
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
        logger.debug("TLS handshake with a client failed", metadata: ["address": address, "reason": reason])
    }

    private func overloaded(_ error: SystemError) {
        let now = Instant.now
        if let lastErrorLog, now - lastErrorLog < Self.errorLogInterval { return }
        lastErrorLog = now
        logger.warning(
            "out of file descriptors; closing connections, idle ones first: raise the limit on open files (ulimit -n)",
            metadata: ["address": address, "reason": error.reason])
    }

    private func logGuestLimit(_ most: Int) {
        let now = Instant.now
        if let lastErrorLog, now - lastErrorLog < Self.errorLogInterval { return }
        lastErrorLog = now
        logger.warning("this port allows \(most) connections; closing old ones to accept new ones", metadata: ["address": address])
    }

    /// One timer serves all connections, so a request needs no timer operation.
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
            // Iterates backwards, because a closing socket is replaced by the last one, which has already been ticked.
            for index in stride(from: sockets.count - 1, through: 0, by: -1) where index < sockets.count {
                sockets[index].tick(elapsed, limits)
            }
            if !sockets.isEmpty { scheduleTick() }
        }
    }
}
