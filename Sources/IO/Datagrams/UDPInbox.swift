import Glibc
import PatinaCore

/// The receive buffer of a UDP socket, reused for every `recvmsg` call.
public final class UDPInbox {
    /// One or more packets from one sender, coalesced by the kernel (GRO).
    public struct Arrival {
        /// The packets, concatenated.
        public let bytes: UnsafeRawBufferPointer
        /// Bytes of each packet; the last may be shorter.
        public let segment: Int
        public let remote: Address
        /// The local destination address, if the socket is bound to the wildcard address.
        public let local: Address?
    }

    public enum Reading {
        case packets(Arrival)
        case nothing
        case failed(CInt)
    }

    /// The kernel coalesces at most the maximum size of one datagram.
    private static let capacity = 65_536

    private let memory = UnsafeMutableRawPointer.allocate(byteCount: capacity, alignment: 16)
    private let name = UnsafeMutableRawPointer.allocate(byteCount: MemoryLayout<sockaddr_in6>.size, alignment: 16)
    private let control = ControlMessages()

    deinit {
        memory.deallocate()
        name.deallocate()
    }

    func read(_ descriptor: CInt) -> Reading {
        var vector = iovec(iov_base: memory, iov_len: Self.capacity)
        return withUnsafeMutablePointer(to: &vector) { vector in
            while true {
                var message = msghdr()
                message.msg_name = name
                message.msg_namelen = socklen_t(MemoryLayout<sockaddr_in6>.size)
                message.msg_iov = vector
                message.msg_iovlen = 1
                message.msg_control = control.memory
                message.msg_controllen = ControlMessages.capacity
                let count = recvmsg(descriptor, &message, CInt(MSG_DONTWAIT))
                if count >= 0 { return .packets(arrival(count, message)) }
                switch errno {
                case EINTR: continue
                case EAGAIN: return .nothing
                case let code: return .failed(code)
                }
            }
        }
    }

    private func arrival(_ count: Int, _ message: msghdr) -> Arrival {
        var segment = count
        var local: Address?
        control.forEach(in: message.msg_controllen) { level, type, payload in
            switch (level, type) {
            case (CInt(IPPROTO_UDP), UDPOption.receiveOffload) where payload.count >= MemoryLayout<CInt>.size:
                segment = Int(payload.loadUnaligned(as: CInt.self))
            case (CInt(IPPROTO_IP), IP_PKTINFO) where payload.count >= MemoryLayout<in_pktinfo>.size:
                local = Address(ipv4: UInt32(bigEndian: payload.loadUnaligned(as: in_pktinfo.self).ipi_spec_dst.s_addr), port: 0)
            case (CInt(IPPROTO_IPV6), IPV6_PKTINFO) where payload.count >= 16:
                local = Address(
                    high: UInt64(bigEndian: payload.loadUnaligned(as: UInt64.self)),
                    low: UInt64(bigEndian: payload.loadUnaligned(fromByteOffset: 8, as: UInt64.self)), port: 0)
            default: break
            }
        }
        // An IP socket only has IP senders. The fallback's port 0 is rejected later.
        let remote = Address(name) ?? Address(ipv4: 0, port: 0)
        return Arrival(bytes: UnsafeRawBufferPointer(start: memory, count: count), segment: max(1, segment), remote: remote, local: local)
    }
}
