import Glibc
import PatinaCore

/// A `sockaddr` at a stable memory address, for system calls.
public final class SocketAddress {
    public let pointer: UnsafeMutablePointer<sockaddr>
    /// The length of the structure in bytes.
    public let count: socklen_t
    private let memory: UnsafeMutableRawPointer

    private init<Value>(_ value: Value) {
        count = socklen_t(MemoryLayout<Value>.size)
        memory = .allocate(byteCount: Int(count), alignment: 16)
        memory.initializeMemory(as: Value.self, to: value)
        pointer = memory.assumingMemoryBound(to: sockaddr.self)
    }

    deinit { memory.deallocate() }

    /// - Parameter family: the socket's family. Returns nil for an IPv6 address and an IPv4 socket.
    public convenience init?(_ address: Address, family: CInt) {
        if family == AF_INET {
            guard let ipv4 = address.ipv4 else { return nil }
            var value = sockaddr_in()
            value.sin_family = sa_family_t(AF_INET)
            value.sin_port = address.port.bigEndian
            value.sin_addr.s_addr = ipv4.bigEndian
            self.init(value)
        } else {
            var value = sockaddr_in6()
            value.sin6_family = sa_family_t(AF_INET6)
            value.sin6_port = address.port.bigEndian
            withUnsafeMutableBytes(of: &value.sin6_addr) {
                $0.storeBytes(of: address.high.bigEndian, as: UInt64.self)
                $0.storeBytes(of: address.low.bigEndian, toByteOffset: 8, as: UInt64.self)
            }
            self.init(value)
        }
    }

    /// The address of a Unix socket; nil when the path is longer than the system allows (107 bytes), or has a NUL in it.
    public convenience init?(unixPath path: String) {
        var value = sockaddr_un()
        value.sun_family = sa_family_t(AF_UNIX)
        let bytes = Array(path.utf8)
        guard bytes.count <= Self.unixPathLimit, !bytes.contains(0) else { return nil }
        withUnsafeMutableBytes(of: &value.sun_path) { $0.copyBytes(from: bytes) }
        self.init(value)
    }

    /// The maximum length of a Unix socket's path in bytes.
    public static let unixPathLimit = MemoryLayout.size(ofValue: sockaddr_un().sun_path) - 1
}

extension Address {
    /// The family of a socket that can reach this address.
    public var socketFamily: CInt { ipv4 != nil ? AF_INET : AF_INET6 }

    /// Reads the `sockaddr` at `raw`; nil unless it is IPv4 or IPv6.
    public init?(_ raw: UnsafeRawPointer) {
        switch CInt(raw.loadUnaligned(as: sa_family_t.self)) {
        case AF_INET:
            let value = raw.loadUnaligned(as: sockaddr_in.self)
            self.init(ipv4: UInt32(bigEndian: value.sin_addr.s_addr), port: UInt16(bigEndian: value.sin_port))
        case AF_INET6:
            let value = raw.loadUnaligned(as: sockaddr_in6.self)
            let (high, low) = withUnsafeBytes(of: value.sin6_addr) {
                ($0.loadUnaligned(as: UInt64.self), $0.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
            }
            self.init(high: UInt64(bigEndian: high), low: UInt64(bigEndian: low), port: UInt16(bigEndian: value.sin6_port))
        default:
            return nil
        }
    }

    /// True for 127.0.0.0/8 and ::1.
    public var isLoopback: Bool { ipv4.map { $0 >> 24 == 127 } ?? (high == 0 && low == 1) }
}
