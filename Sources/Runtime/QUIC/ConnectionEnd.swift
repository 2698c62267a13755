import PatinaProtocol

/// The reason why a QUIC connection ended.
enum ConnectionEnd {
    /// ngtcp2 reported this error code, most often because of the peer.
    case failed(CInt)
    /// This endpoint closed it, with an application error code and a reason.
    case closed(UInt64, String)
    case closedByPeer
    /// The peer sent a stateless reset.
    case reset
    /// The idle timeout expired.
    case idle
    /// The handshake timed out.
    case unanswered
    /// The first packet was not a valid start of a connection.
    case dropped
}

/// The destination of packets with a given connection ID.
enum PacketRoute {
    case open(QUICConnection)
    case closed(ClosedConnection)
}

/// A connection in the closing state. For a few round trips, late packets get the CONNECTION_CLOSE packet instead of a stateless reset.
final class ClosedConnection {
    let remote: Address
    let packet: [UInt8]?
    private var received = 0

    init(remote: Address, packet: [UInt8]?) {
        self.remote = remote
        self.packet = packet
    }

    /// The packet to respond with, after the first, second, fourth, eighth late packet and so on.
    func answer() -> [UInt8]? {
        received += 1
        return received & (received - 1) == 0 ? packet : nil
    }
}
