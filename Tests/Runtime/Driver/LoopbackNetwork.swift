import PatinaAccess
import PatinaIO
import PatinaProtocol
import Synchronization

@testable import PatinaRuntime

/// A network within the process, so that runtimes can be tested without sockets: nothing is lost, delayed or reordered,
/// and everything arrives in an event loop's next turn.
final class LoopbackNetwork: Sendable {
    private struct State {
        var transports: [Address: LoopbackTransport] = [:]
        var nextPort: UInt16 = 1
        var nextLink: UInt64 = 0
        var kept: Set<Address> = []
        var unpaused: Set<Address> = []
    }

    private let state = Mutex(State())

    /// Binds transports of this network, for `NodeRuntime.start`.
    var binding: TransportBinding {
        { [self] loop, listener, _ in
            state.withLock { state in
                let address = Address(ipv4: 0x7F00_0001, port: state.nextPort)
                state.nextPort += 1
                let transport = LoopbackTransport(network: self, localAddress: address, loop: loop, listener: listener)
                state.transports[address] = transport
                return transport
            }
        }
    }

    /// The addresses to which a node wants its connection kept.
    var kept: Set<Address> { state.withLock { $0.kept } }
    /// The addresses for which a node has reset its backoff.
    var unpaused: Set<Address> { state.withLock { $0.unpaused } }

    fileprivate func unpause(_ address: Address) { state.withLock { _ = $0.unpaused.insert(address) } }
    fileprivate func keep(_ address: Address) { state.withLock { _ = $0.kept.insert(address) } }
    fileprivate func transport(at address: Address) -> LoopbackTransport? { state.withLock { $0.transports[address] } }
    fileprivate func remove(_ address: Address) { state.withLock { $0.transports[address] = nil } }
    fileprivate func newLink() -> UInt64 {
        state.withLock { state in
            state.nextLink += 1
            return state.nextLink
        }
    }
}

/// Unchecked for the same reason as the driver: everything mutable is touched on `loop` only.
final class LoopbackTransport: Transport, @unchecked Sendable {
    let localAddress: Address
    private(set) var counters = QUICCounters()
    private let network: LoopbackNetwork
    private let loop: EventLoop
    private var listener: QUICEndpoint.Listener?
    /// Both ends of a session know it by one number, its link.
    private var links: [SessionID: (link: UInt64, peer: Address)] = [:]
    private var sessions: [UInt64: SessionID] = [:]
    private var nextPeerSession: UInt64 = 0

    fileprivate init(network: LoopbackNetwork, localAddress: Address, loop: EventLoop, listener: @escaping QUICEndpoint.Listener) {
        self.network = network
        self.localAddress = localAddress
        self.loop = loop
        self.listener = listener
    }

    func sendCopy(to address: Address, _ bytes: [UInt8]) { sendDatagram(to: address, bytes) }

    func sendDatagram(to address: Address, _ bytes: [UInt8]) {
        counters.datagramsSent += 1
        with(address) { [localAddress] peer in peer.listener?(.datagramReceived(from: localAddress, bytes: bytes)) }
    }

    func sendMessage(to address: Address, _ bytes: [UInt8]) {
        counters.messagesSent += 1
        with(address) { [localAddress] peer in peer.listener?(.messageReceived(from: localAddress, bytes: bytes)) }
    }

    func openSession(_ session: SessionID, to address: Address) {
        precondition(links[session] == nil, "a session was opened twice")
        let link = network.newLink()
        links[session] = (link, address)
        sessions[link] = session
        let isThere = with(address) { [localAddress] peer in
            let accepted = SessionID(.peer, peer.nextPeerSession)
            peer.nextPeerSession += 1
            peer.links[accepted] = (link, localAddress)
            peer.sessions[link] = accepted
            peer.listener?(.sessionOpened(accepted, from: localAddress))
        }
        if !isThere { loop.execute { self.lose(link) } }
    }

    func writeSession(_ session: SessionID, _ bytes: [UInt8]) {
        onLink(of: session) { peer, other in peer.listener?(.sessionReceived(other, bytes: bytes)) }
    }

    func finishSession(_ session: SessionID) {
        onLink(of: session) { peer, other in peer.listener?(.sessionFinished(other)) }
    }

    func resetSession(_ session: SessionID) {
        // The other end may have been first.
        if let (link, peer) = links.removeValue(forKey: session) {
            sessions[link] = nil
            with(peer) { $0.lose(link) }
        }
    }

    /// There are none: what is sent arrives.
    func closeConnections() {}
    func keepConnection(to address: Address, now: Instant) { network.keep(address) }
    func renewConnections(to address: Address) {}
    func resetBackoff(towards address: Address) { network.unpause(address) }

    func shutdown() -> OneShot<Void> {
        network.remove(localAddress)
        for (link, peer) in links.values { with(peer) { $0.lose(link) } }
        links = [:]
        sessions = [:]
        listener = nil
        let closed = OneShot<Void>()
        closed.complete(())
        return closed
    }

    private func lose(_ link: UInt64) {
        if let session = sessions.removeValue(forKey: link) {
            links[session] = nil
            listener?(.sessionLost(session))
        }
    }

    private func onLink(of session: SessionID, _ body: @escaping @Sendable (LoopbackTransport, SessionID) -> Void) {
        guard let (link, address) = links[session] else { return }
        with(address) { peer in
            if let other = peer.sessions[link] { body(peer, other) }
        }
    }

    /// Runs `body` on the loop of the transport at `address`; false when there is none.
    @discardableResult
    private func with(_ address: Address, _ body: @escaping @Sendable (LoopbackTransport) -> Void) -> Bool {
        guard let peer = network.transport(at: address) else { return false }
        peer.loop.execute { body(peer) }
        return true
    }
}
