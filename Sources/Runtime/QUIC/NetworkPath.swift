import CNgtcp2
import PatinaIO
import PatinaProtocol

extension Address {
    /// Whether the address is a valid unicast destination. The kernel rejects other addresses, or worse, broadcasts to them.
    var canBeDialled: Bool {
        guard port != 0, !isUnspecified else { return false }
        if let ipv4 { return ipv4 >> 28 < 0xE }
        return high >> 56 != 0xFF
    }
}

extension Instant {
    /// The time in ngtcp2's representation.
    var timestamp: ngtcp2_tstamp { UInt64(bitPattern: nanoseconds) }
}

/// The local and remote address of a connection in ngtcp2's representation. Migration is disabled, so they never change.
final class NetworkPath {
    let pointer: UnsafeMutablePointer<ngtcp2_path>
    let local: SocketAddress
    let remote: SocketAddress
    /// The socket that carries the connection's packets.
    let socket: UDPSocket

    /// Nil when the socket's family cannot reach the address.
    init?(from socket: UDPSocket, to address: Address) {
        guard let local = SocketAddress(socket.localAddress, family: socket.family),
            let remote = SocketAddress(address, family: socket.family)
        else { return nil }
        self.socket = socket
        self.local = local
        self.remote = remote
        pointer = .allocate(capacity: 1)
        pointer.initialize(to: ngtcp2_path())
        pointer.pointee.local = ngtcp2_addr(addr: local.pointer, addrlen: local.count)
        pointer.pointee.remote = ngtcp2_addr(addr: remote.pointer, addrlen: remote.count)
    }

    deinit { pointer.deallocate() }
}
