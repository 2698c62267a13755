import Glibc
import PatinaCore

/// A non-blocking UDP socket with segmentation offload, used by one thread. A send or receive error affects only that packet and never
/// closes the socket.
public final class UDPSocket {
    /// The outcome of sending one packet or one batch.
    public enum Outcome: Equatable, Sendable {
        case sent, blocked
        case refused(CInt)
    }

    public private(set) var descriptor: CInt
    public let family: CInt
    /// Includes the port that the kernel chose.
    public let localAddress: Address
    /// Whether the kernel splits batches into packets (GSO). Disabled permanently if a device turns out not to support it.
    public private(set) var segmentation: Bool
    private var control = ControlMessages()
    private let inbox = UDPInbox()

    /// - Parameters:
    ///   - segmentation: sends packets in batches if the kernel can split them.
    ///   - fragments: allows packets larger than the path MTU; otherwise the kernel rejects them.
    /// - Throws: if the address cannot be bound.
    public init(bind address: Address, segmentation: Bool, fragments: Bool = false) throws(SystemError) {
        family = address.socketFamily
        descriptor = socket(family, CInt(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue), 0)
        guard descriptor >= 0 else { throw SystemError("socket") }
        do throws(SystemError) {
            try UDPSocket.configure(descriptor, family: family, address: address, fragments: fragments)
            let bound = try Sockets.localAddress(of: descriptor)
            localAddress = Address(high: address.high, low: address.low, port: bound.port)
        } catch {
            Glibc.close(descriptor)
            throw error
        }
        self.segmentation = segmentation && UDPSocket.canSegment(descriptor)
    }

    deinit { close() }

    /// Releases the port. Nothing can be sent or received afterwards.
    public func close() {
        guard descriptor >= 0 else { return }
        Glibc.close(descriptor)
        descriptor = -1
    }

    /// Returns the next packets, if any have arrived. The bytes are valid until the next call.
    public func receive() -> UDPInbox.Reading { descriptor >= 0 ? inbox.read(descriptor) : .nothing }

    /// Sends packets of `segment` bytes each, the last of which may be shorter.
    public func send(_ bytes: UnsafeRawBufferPointer, segment: Int, to remote: SocketAddress, from source: Address?) -> Outcome {
        guard descriptor >= 0 else { return .blocked }
        if bytes.count <= segment { return sendOnce(bytes, segment: nil, to: remote, from: source) }
        if segmentation {
            let outcome = sendOnce(bytes, segment: UInt16(segment), to: remote, from: source)
            switch outcome {
            // The device cannot compute checksums of such batches.
            case .refused(EIO): segmentation = false
            // The packets exceed the interface's MTU, as path MTU probes may. Kernels before 2025 return the same error for a device that
            // cannot segment; in that case a batch of small packets fails too.
            case .refused(EMSGSIZE): break
            case .refused(EINVAL): if segment <= UDPSocket.commonBytes { segmentation = false }
            default: return outcome
            }
        }
        var rest = bytes[...]
        var result = Outcome.sent
        while !rest.isEmpty {
            let packet = UnsafeRawBufferPointer(rebasing: rest.prefix(segment))
            rest = rest.dropFirst(segment)
            let outcome = sendOnce(packet, segment: nil, to: remote, from: source)
            if outcome != .sent { result = outcome }
        }
        return result
    }

    /// Every interface that supports QUIC accepts packets of this size.
    private static let commonBytes = 1_200

    private func sendOnce(_ bytes: UnsafeRawBufferPointer, segment: UInt16?, to remote: SocketAddress, from source: Address?) -> Outcome {
        control.removeAll()
        if let segment { control.append(level: CInt(IPPROTO_UDP), type: UDPOption.segment, segment) }
        if let source { appendSource(source) }
        var vector = iovec(iov_base: UnsafeMutableRawPointer(mutating: bytes.baseAddress), iov_len: bytes.count)
        return withUnsafeMutablePointer(to: &vector) { vector in
            var message = msghdr()
            message.msg_name = UnsafeMutableRawPointer(remote.pointer)
            message.msg_namelen = remote.count
            message.msg_iov = vector
            message.msg_iovlen = 1
            if control.count > 0 {
                message.msg_control = control.memory
                message.msg_controllen = control.count
            }
            while true {
                if sendmsg(descriptor, &message, CInt(MSG_DONTWAIT | MSG_NOSIGNAL)) >= 0 { return .sent }
                switch errno {
                case EINTR: continue
                case EAGAIN, ENOBUFS: return .blocked
                case let code: return .refused(code)
                }
            }
        }
    }

    private func appendSource(_ source: Address) {
        if family == AF_INET, let ipv4 = source.ipv4 {
            var information = in_pktinfo()
            information.ipi_spec_dst.s_addr = ipv4.bigEndian
            control.append(level: CInt(IPPROTO_IP), type: IP_PKTINFO, information)
        } else if family == AF_INET6 {
            let information = IPv6PacketInformation(high: source.high.bigEndian, low: source.low.bigEndian, interface: 0)
            control.append(level: CInt(IPPROTO_IPV6), type: IPV6_PKTINFO, information)
        }
    }

    private static func configure(
        _ descriptor: CInt, family: CInt, address: Address, fragments: Bool
    ) throws(SystemError) {
        // Best effort: the system caps buffers at net.core.{r,w}mem_max.
        Sockets.set(descriptor, SOL_SOCKET, SO_RCVBUF, 4 * 1_024 * 1_024)
        Sockets.set(descriptor, SOL_SOCKET, SO_SNDBUF, 4 * 1_024 * 1_024)
        // Let the kernel coalesce packets from one sender, if it can.
        Sockets.set(descriptor, CInt(IPPROTO_UDP), UDPOption.receiveOffload, 1)
        // Path MTU discovery needs packets that are not fragmented.
        let discovery = fragments ? IP_PMTUDISC_DONT : IP_PMTUDISC_PROBE
        Sockets.set(descriptor, CInt(IPPROTO_IP), IP_MTU_DISCOVER, discovery)
        if family == AF_INET6 {
            Sockets.set(descriptor, CInt(IPPROTO_IPV6), IPV6_V6ONLY, 0)
            Sockets.set(descriptor, CInt(IPPROTO_IPV6), IPV6_MTU_DISCOVER, fragments ? IPV6_PMTUDISC_DONT : IPV6_PMTUDISC_PROBE)
        }
        // A socket on the wildcard address must reply from the address that the request was sent to.
        if address.isUnspecified {
            if family == AF_INET6 {
                Sockets.set(descriptor, CInt(IPPROTO_IPV6), IPV6_RECVPKTINFO, 1)
            } else {
                Sockets.set(descriptor, CInt(IPPROTO_IP), IP_PKTINFO, 1)
            }
        }
        guard let target = SocketAddress(address, family: family), Glibc.bind(descriptor, target.pointer, target.count) == 0
        else { throw SystemError("bind to \(address)") }
    }

    private static func canSegment(_ descriptor: CInt) -> Bool {
        var value: CInt = 0
        var count = socklen_t(MemoryLayout<CInt>.size)
        return getsockopt(descriptor, CInt(IPPROTO_UDP), UDPOption.segment, &value, &count) == 0
    }
}

extension Sockets {
    /// Returns a non-blocking UDP socket that is connected to one address. Its local port is random.
    public static func connectDatagrams(to address: Address) throws(SystemError) -> CInt {
        let descriptor = socket(address.socketFamily, CInt(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue), 0)
        guard descriptor >= 0 else { throw SystemError("socket") }
        guard let target = SocketAddress(address, family: address.socketFamily),
            Glibc.connect(descriptor, target.pointer, target.count) == 0
        else {
            let error = SystemError("connect to \(address)")
            Glibc.close(descriptor)
            throw error
        }
        return descriptor
    }
}

/// Socket options from linux/udp.h that Glibc does not define. Each is also the type of the corresponding control message.
public enum UDPOption {
    /// `UDP_SEGMENT`: the kernel splits the data into packets of this size.
    public static let segment: CInt = 103
    /// `UDP_GRO`: the kernel coalesces packets from one sender and reports their size.
    public static let receiveOffload: CInt = 104
}

/// `struct in6_pktinfo`, which Glibc declares only with `_GNU_SOURCE`.
struct IPv6PacketInformation: BitwiseCopyable {
    let high: UInt64
    let low: UInt64
    let interface: UInt32
}
