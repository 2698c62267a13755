import Glibc
import PatinaIO
import PatinaProtocol

/// A local port that is reserved while the test runs. Only an agent that the test starts listens on it.
final class HeldPort: Sendable {
    let address: Address
    private let descriptor: CInt

    /// - Parameter address: port 0 lets the system choose.
    init(_ address: Address = loopback) throws {
        let descriptor = socket(AF_INET, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        // An agent sets it too: then both may have the port, as long as this one does not listen.
        Sockets.set(descriptor, SOL_SOCKET, SO_REUSEADDR, 1)
        var target = sockaddr_in()
        target.sin_family = sa_family_t(AF_INET)
        target.sin_port = address.port.bigEndian
        target.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        let isBound = withUnsafeBytes(of: target) { bytes in
            bytes.baseAddress.map { bind(descriptor, $0.assumingMemoryBound(to: sockaddr.self), socklen_t(bytes.count)) } == 0
        }
        guard isBound else {
            let error = SystemError("bind")
            close(descriptor)
            throw error
        }
        self.descriptor = descriptor
        self.address = try Sockets.localAddress(of: descriptor)
    }

    deinit { close(descriptor) }
}
