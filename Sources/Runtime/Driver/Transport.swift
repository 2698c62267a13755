import PatinaAccess
import PatinaIO
import PatinaLogging
import PatinaProtocol

/// What a driver needs of the network. `QUICEndpoint` is the real one; tests also use a loopback within the process.
///
/// Everything but `localAddress` happens on the event loop that the transport was bound on. A transport tells its
/// `QUICEndpoint.Listener` what arrives, and numbers the sessions that peers open.
protocol Transport: AnyObject, Sendable {
    var localAddress: Address { get }
    var counters: QUICCounters { get }
    /// What it shows others, and trusts, at present; nil where there is no such thing.
    var identity: TLSIdentity? { get }
    func sendDatagram(to address: Address, _ bytes: [UInt8])
    func sendMessage(to address: Address, _ bytes: [UInt8])
    func openSession(_ session: SessionID, to address: Address)
    func writeSession(_ session: SessionID, _ bytes: [UInt8])
    func finishSession(_ session: SessionID)
    func resetSession(_ session: SessionID)
    /// What is sent to this address from now on, until it is told lost, is not to wait for a handshake.
    func keepConnection(to address: Address, now: Instant)
    /// Closes every connection; new ones are made when they are wanted.
    func closeConnections()
    /// The member at this address does not answer: a connection to it that has fallen silent is closed.
    func renewConnections(to address: Address)
    /// The member at this address is there again: nothing waits any longer because attempts to reach it have failed.
    func endPauses(towards address: Address)
    /// Passes on what is queued, within a bound of its own, and closes the socket; that completes the result.
    func shutdown() -> OneShot<Void>
}

extension Transport {
    var identity: TLSIdentity? { nil }
}

extension QUICEndpoint: Transport {
    var identity: TLSIdentity? { tls.identity }
}

/// Binds a transport whose listener is called on `loop`.
typealias TransportBinding =
    @Sendable (_ loop: EventLoop, _ listener: @escaping QUICEndpoint.Listener, _ logger: Logger) async throws -> any Transport
