import CLinux
import Glibc
import PatinaCore

/// Makes stream sockets. All are closed in child processes.
public enum Sockets {
    /// Connections that the system keeps until they are accepted.
    public static let backlog: CInt = 1_024

    /// A non-blocking TCP socket that listens.
    ///
    /// - Parameter address: port 0 lets the system choose; see `localAddress`. An IPv6 wildcard takes IPv4 connections as well.
    public static func listen(on address: Address) throws(SystemError) -> CInt {
        let descriptor = try make(address.socketFamily, SOCK_NONBLOCK)
        return try closing(descriptor) { () throws(SystemError) in
            // A port whose last connections still linger can be had again at once.
            set(descriptor, SOL_SOCKET, SO_REUSEADDR, 1)
            // Connections inherit it.
            noticeLoss(descriptor)
            if address.socketFamily == AF_INET6 { set(descriptor, CInt(IPPROTO_IPV6), IPV6_V6ONLY, 0) }
            guard let target = SocketAddress(address, family: address.socketFamily), bind(descriptor, target.pointer, target.count) == 0,
                Glibc.listen(descriptor, backlog) == 0
            else { throw SystemError("listen on \(address)") }
            return descriptor
        }
    }

    /// A non-blocking Unix socket that listens, whose file has `mode`, and never more than that. There must be no such file.
    public static func listen(onUnix path: String, mode: mode_t = 0o600) throws(SystemError) -> CInt {
        guard let target = SocketAddress(unixPath: path) else { throw SystemError("listen on \(path)", code: ENAMETOOLONG) }
        let descriptor = try make(AF_UNIX, SOCK_NONBLOCK)
        return try closing(descriptor) { () throws(SystemError) in
            // Linux gives the file the mode of the socket (unix(7)), which is set before there is a file, less what the process's mask
            // takes away.
            guard fchmod(descriptor, mode) == 0, bind(descriptor, target.pointer, target.count) == 0, chmod(path, mode) == 0,
                Glibc.listen(descriptor, backlog) == 0
            else { throw SystemError("listen on \(path)") }
            return descriptor
        }
    }

    /// A connected TCP socket that blocks.
    ///
    /// - Parameter timeout: of connecting, and from then on of each `send` and `recv`, which fail with EAGAIN; nil: none.
    public static func connect(to address: Address, timeout: Duration? = nil) throws(SystemError) -> CInt {
        let descriptor = try make(address.socketFamily, nil)
        return try closing(descriptor) { () throws(SystemError) in
            setTimeout(descriptor, timeout)
            guard try connect(descriptor, to: address) else { throw SystemError("connect to \(address)", code: ETIMEDOUT) }
            return descriptor
        }
    }

    /// A TCP socket that is being connected: writable once that is done or has failed, which `connectionError` tells.
    public static func startConnecting(to address: Address) throws(SystemError) -> CInt {
        let descriptor = try make(address.socketFamily, SOCK_NONBLOCK)
        return try closing(descriptor) { () throws(SystemError) in
            _ = try connect(descriptor, to: address)
            return descriptor
        }
    }

    /// False when it is not connected yet.
    private static func connect(_ descriptor: CInt, to address: Address) throws(SystemError) -> Bool {
        sendAtOnce(descriptor)
        noticeLoss(descriptor)
        guard let target = SocketAddress(address, family: address.socketFamily) else { return false }
        if Glibc.connect(descriptor, target.pointer, target.count) == 0 { return true }
        guard errno == EINPROGRESS else { throw SystemError("connect to \(address)") }
        return false
    }

    /// How long `send` and `recv` of a blocking socket may take before they fail with EAGAIN; nil: for ever.
    public static func setTimeout(_ descriptor: CInt, _ timeout: Duration?) {
        let microseconds = max(timeout == nil ? 0 : 1, (timeout ?? .zero).nanoseconds / 1_000)
        var time = timeval(tv_sec: Int(microseconds / 1_000_000), tv_usec: Int(microseconds % 1_000_000))
        for option in [SO_RCVTIMEO, SO_SNDTIMEO] {
            _ = setsockopt(descriptor, SOL_SOCKET, option, &time, socklen_t(MemoryLayout<timeval>.size))
        }
    }

    /// A connected Unix socket that blocks.
    ///
    /// - Parameter timeout: as for `connect(to:timeout:)`. A server that stands still has a full queue, for which the system waits.
    public static func connect(toUnix path: String, timeout: Duration? = nil) throws(SystemError) -> CInt {
        let descriptor = try make(AF_UNIX, nil)
        return try closing(descriptor) { () throws(SystemError) in
            setTimeout(descriptor, timeout)
            do throws(SystemError) { try connect(descriptor, toUnix: path) } catch {
                throw error.code == EAGAIN ? SystemError(error.call, code: ETIMEDOUT) : error
            }
            return descriptor
        }
    }

    /// A connected Unix socket that never waits.
    ///
    /// - Throws: EAGAIN when the server's queue is full: it has to be tried again.
    public static func connectAtOnce(toUnix path: String) throws(SystemError) -> CInt {
        let descriptor = try make(AF_UNIX, SOCK_NONBLOCK)
        return try closing(descriptor) { () throws(SystemError) in
            try connect(descriptor, toUnix: path)
            return descriptor
        }
    }

    private static func connect(_ descriptor: CInt, toUnix path: String) throws(SystemError) {
        guard let target = SocketAddress(unixPath: path) else { throw SystemError("connect to \(path)", code: ENAMETOOLONG) }
        guard Glibc.connect(descriptor, target.pointer, target.count) == 0 else { throw SystemError("connect to \(path)") }
    }

    /// Why a socket that was being connected is not; nil when it is.
    public static func connectionError(of descriptor: CInt) -> SystemError? {
        var code: CInt = 0
        var count = socklen_t(MemoryLayout<CInt>.size)
        guard getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &code, &count) == 0 else { return SystemError("getsockopt") }
        return code == 0 ? nil : SystemError("connect", code: code)
    }

    /// The address that a socket is bound to, with the port that the system chose.
    public static func localAddress(of descriptor: CInt) throws(SystemError) -> Address {
        var storage = sockaddr_in6()
        var count = socklen_t(MemoryLayout<sockaddr_in6>.size)
        let address: Address? = withUnsafeMutableBytes(of: &storage) { bytes in
            guard let base = bytes.baseAddress,
                getsockname(descriptor, base.assumingMemoryBound(to: sockaddr.self), &count) == 0
            else { return nil }
            return Address(base)
        }
        guard let address else { throw SystemError("getsockname") }
        return address
    }

    /// The address from which this machine would send to another one; nil when there is no way there. Nothing is sent.
    public static func source(towards destination: Address) -> Address? {
        let descriptor = socket(destination.socketFamily, CInt(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        guard let target = SocketAddress(destination, family: destination.socketFamily),
            Glibc.connect(descriptor, target.pointer, target.count) == 0
        else { return nil }
        return try? localAddress(of: descriptor)
    }

    /// From now on no call for this socket waits.
    public static func neverWait(_ descriptor: CInt) { _ = fcntl(descriptor, F_SETFL, fcntl(descriptor, F_GETFL) | O_NONBLOCK) }

    /// Small writes leave at once instead of waiting for the answer to the last one.
    public static func sendAtOnce(_ descriptor: CInt) { set(descriptor, CInt(IPPROTO_TCP), TCP_NODELAY, 1) }

    /// Asks a peer that is silent for 30 seconds whether it is there, and counts the connection as lost after three questions in 30 seconds
    /// more. Otherwise nobody who only listens, or only has something to say when something happens, would notice that a host is gone.
    private static func noticeLoss(_ descriptor: CInt) {
        set(descriptor, SOL_SOCKET, SO_KEEPALIVE, 1)
        for (option, value) in [(TCP_KEEPIDLE, 30), (TCP_KEEPINTVL, 10), (TCP_KEEPCNT, 3)] as [(CInt, CInt)] {
            set(descriptor, CInt(IPPROTO_TCP), option, value)
        }
    }

    /// True when the other side of a TCP connection has said nothing for `silence`, though it was sent something more than once. Keep-alive
    /// does not ask while something is on its way.
    ///
    /// `TCP_USER_TIMEOUT` would not do: it also ends connections whose other side answers, but has no room for more.
    public static func isLost(_ descriptor: CInt, after silence: Duration) -> Bool {
        var info = tcp_info()
        var count = socklen_t(MemoryLayout<tcp_info>.size)
        guard getsockopt(descriptor, CInt(IPPROTO_TCP), TCP_INFO, &info, &count) == 0 else { return false }
        let attempts = Int(info.tcpi_retransmits) + Int(info.tcpi_probes)
        return attempts >= 2 && Int64(info.tcpi_last_ack_recv) >= silence.nanoseconds / 1_000_000
    }

    /// The other side of a TCP connection is told that it was broken off, and not ended, when the socket is closed.
    public static func resetAtClose(_ descriptor: CInt) {
        var now = linger(l_onoff: 1, l_linger: 0)
        _ = setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &now, socklen_t(MemoryLayout<linger>.size))
    }

    /// Bytes that were sent and that the other side's system does not have yet, the end of the stream included.
    public static func unacknowledged(_ descriptor: CInt) -> Int {
        var count: CInt = 0
        return ioctl(descriptor, UInt(TIOCOUTQ), &count) == 0 ? Int(count) : 0
    }

    /// Sets an option that is a number; a system that does not know it goes without.
    public static func set(_ descriptor: CInt, _ level: CInt, _ option: CInt, _ value: CInt) {
        var value = value
        _ = setsockopt(descriptor, level, option, &value, socklen_t(MemoryLayout<CInt>.size))
    }

    private static func make(_ family: CInt, _ flags: __socket_type?) throws(SystemError) -> CInt {
        let descriptor = socket(family, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | (flags?.rawValue ?? 0)), 0)
        guard descriptor >= 0 else { throw SystemError("socket") }
        return descriptor
    }

    private static func closing(_ descriptor: CInt, _ body: () throws(SystemError) -> CInt) throws(SystemError) -> CInt {
        do throws(SystemError) {
            return try body()
        } catch {
            close(descriptor)
            throw error
        }
    }
}
