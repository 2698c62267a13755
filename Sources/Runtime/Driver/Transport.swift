import PatinaAccess
import PatinaIO
import PatinaLogging
import PatinaProtocol

/// The network operations that the driver needs. `QUICEndpoint` is the real implementation, and tests also use an in-process loopback.
///
/// Everything except `localAddress` is confined to the event loop that the transport was bound on. A transport reports incoming data to its
/// `QUICEndpoint.Listener`, and assigns IDs to the sessions that peers open.
protocol Transport: AnyObject, Sendable {
    var localAddress: Address { get }
    var counters: QUICCounters { get }
    /// The current TLS credentials; nil for a transport without TLS.
    var identity: TLSIdentity? { get }
    func sendDatagram(to address: Address, _ bytes: [UInt8])
    func sendMessage(to address: Address, _ bytes: [UInt8])
    /// Sends a datagram that repeats the preceding message, in a packet of its own. It is dropped unless it can leave promptly.
    func sendCopy(to address: Address, _ bytes: [UInt8])
    func openSession(_ session: SessionID, to address: Address)
    func writeSession(_ session: SessionID, _ bytes: [UInt8])
    func finishSession(_ session: SessionID)
    func resetSession(_ session: SessionID)
    /// Keeps the connection to this address open, so that later sends need no handshake, until the peer is reported as lost.
    func keepConnection(to address: Address, now: Instant)
    /// Closes every connection. New ones are opened on demand.
    func closeConnections()
    /// The member at this address is suspected: replaces its connections if they are silent.
    func renewConnections(to address: Address)
    /// The member at this address is up again: resets its reconnect backoff.
    func resetBackoff(towards address: Address)
    /// Sends queued data within a timeout and closes the socket, which completes the result.
    func shutdown() -> OneShot<Void>
}

extension Transport {
    var identity: TLSIdentity? { nil }

    /// The keys that identify this host as a member. There are none without mutual TLS, where any host may join.
    var memberKeys: [PublicKeyID] { identity?.verifiesClients == true ? identity?.credentials?.keys ?? [] : [] }
}

extension QUICEndpoint: Transport {
    var identity: TLSIdentity? { reloadable.identity }
}

/// Binds a transport whose listener is called on `loop`.
typealias TransportBinding =
    @Sendable (_ loop: EventLoop, _ listener: @escaping QUICEndpoint.Listener, _ logger: Logger) async throws -> any Transport
