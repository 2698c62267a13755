import CLinux
import Glibc
import PatinaCore

/// Creates and configures TCP and Unix stream sockets. All are close-on-exec.
public enum Sockets {
    /// The length of the kernel's accept queue.
    public static let backlog: CInt = 1_024

    /// Returns a non-blocking, listening TCP socket.
    ///
    /// - Parameter address: port 0 lets the kernel choose; see `localAddress`. An IPv6 wildcard also accepts IPv4 connections.
    public static func listen(on address: Address) throws(SystemError) -> CInt {
        let descriptor = try make(address.socketFamily, SOCK_NONBLOCK)
        return try closing(descriptor) { () throws(SystemError) in
            // Allows binding while earlier connections are in TIME_WAIT.
            set(descriptor, SOL_SOCKET, SO_REUSEADDR, 1)
            // Accepted connections inherit this.
            enableKeepAlive(descriptor)
            if address.socketFamily == AF_INET6 { set(descriptor, CInt(IPPROTO_IPV6), IPV6_V6ONLY, 0) }
            guard let target = SocketAddress(address, family: address.socketFamily), bind(descriptor, target.pointer, target.count) == 0,
                Glibc.listen(descriptor, backlog) == 0
            else { throw SystemError("listen on \(address)") }
            return descriptor
        }
    }

    /// Returns a non-blocking, listening Unix socket. Its file must not exist, and is never more permissive than `mode`.
    public static func listen(onUnix path: String, mode: mode_t = 0o600) throws(SystemError) -> CInt {
        guard let target = SocketAddress(unixPath: path) else { throw SystemError("listen on \(path)", code: ENAMETOOLONG) }
        let descriptor = try make(AF_UNIX, SOCK_NONBLOCK)
        return try closing(descriptor) { () throws(SystemError) in
            // Linux creates the file with the socket's mode minus the umask (unix(7)), so the mode is set before and after `bind`.
            guard fchmod(descriptor, mode) == 0, bind(descriptor, target.pointer, target.count) == 0, chmod(path, mode) == 0,
                Glibc.listen(descriptor, backlog) == 0
            else { throw SystemError("listen on \(path)") }
            return descriptor
        }
    }

    /// Returns a connected, blocking TCP socket.
    ///
    /// - Parameter timeout: applies to connecting, and then to each `send` and `recv`, which fail with EAGAIN. Nil means no timeout.
    public static func connect(to address: Address, timeout: Duration? = nil) throws(SystemError) -> CInt {
        let descriptor = try make(address.socketFamily, nil)
        return try closing(descriptor) { () throws(SystemError) in
            setTimeout(descriptor, timeout)
            guard try connect(descriptor, to: address) else { throw SystemError("connect to \(address)", code: ETIMEDOUT) }
            return descriptor
        }
    }

    /// Starts a non-blocking TCP connect. The socket becomes writable when it succeeds or fails; see `connectionError`.
    public static func startConnecting(to address: Address) throws(SystemError) -> CInt {
        let descriptor = try make(address.socketFamily, SOCK_NONBLOCK)
        return try closing(descriptor) { () throws(SystemError) in
            _ = try connect(descriptor, to: address)
            return descriptor
        }
    }

    /// Returns false if the connection is still in progress.
    private static func connect(_ descriptor: CInt, to address: Address) throws(SystemError) -> Bool {
        setNoDelay(descriptor)
        enableKeepAlive(descriptor)
        guard let target = SocketAddress(address, family: address.socketFamily) else { return false }
        if Glibc.connect(descriptor, target.pointer, target.count) == 0 { return true }
        guard errno == EINPROGRESS else { throw SystemError("connect to \(address)") }
        return false
    }

    /// Sets how long `send` and `recv` on a blocking socket may take before they fail with EAGAIN. Nil means no timeout.
    public static func setTimeout(_ descriptor: CInt, _ timeout: Duration?) {
        let microseconds = max(timeout == nil ? 0 : 1, (timeout ?? .zero).nanoseconds / 1_000)
        var time = timeval(tv_sec: Int(microseconds / 1_000_000), tv_usec: Int(microseconds % 1_000_000))
        for option in [SO_RCVTIMEO, SO_SNDTIMEO] {
            _ = setsockopt(descriptor, SOL_SOCKET, option, &time, socklen_t(MemoryLayout<timeval>.size))
        }
    }

    /// Returns a connected, blocking Unix socket.
    ///
    /// - Parameter timeout: as for `connect(to:timeout:)`. The connect blocks while a stalled server's accept queue is full.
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

    /// Returns a connected, non-blocking Unix socket.
    ///
    /// - Throws: EAGAIN if the server's accept queue is full. The caller should retry.
    public static func connectNonBlocking(toUnix path: String) throws(SystemError) -> CInt {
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

    /// The error of a non-blocking connect; nil if it succeeded.
    public static func connectionError(of descriptor: CInt) -> SystemError? {
        var code: CInt = 0
        var count = socklen_t(MemoryLayout<CInt>.size)
        guard getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &code, &count) == 0 else { return SystemError("getsockopt") }
        return code == 0 ? nil : SystemError("connect", code: code)
    }

    /// The address at the other end of a connection; nil if it has none.
    package static func peerAddress(of descriptor: CInt) -> Address? {
        var storage = sockaddr_in6()
        var count = socklen_t(MemoryLayout<sockaddr_in6>.size)
        return withUnsafeMutableBytes(of: &storage) { bytes -> Address? in
            guard let base = bytes.baseAddress, getpeername(descriptor, base.assumingMemoryBound(to: sockaddr.self), &count) == 0 else {
                return nil
            }
            return Address(base)
        }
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

    /// The local address that the kernel would use to reach `destination`; nil if there is no route. Nothing is sent.
    public static func source(towards destination: Address) -> Address? {
        let descriptor = socket(destination.socketFamily, CInt(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        guard let target = SocketAddress(destination, family: destination.socketFamily),
            Glibc.connect(descriptor, target.pointer, target.count) == 0
        else { return nil }
        return try? localAddress(of: descriptor)
    }

    /// Sets `O_NONBLOCK`.
    public static func setNonBlocking(_ descriptor: CInt) { _ = fcntl(descriptor, F_SETFL, fcntl(descriptor, F_GETFL) | O_NONBLOCK) }

    /// Sets `TCP_NODELAY`, so that small writes do not wait for an acknowledgement.
    public static func setNoDelay(_ descriptor: CInt) { set(descriptor, CInt(IPPROTO_TCP), TCP_NODELAY, 1) }

    /// Enables TCP keep-alive: after 30 idle seconds, three unanswered probes within another 30 seconds close the connection. Otherwise a
    /// side that only reads, or rarely writes, would never notice that the peer's host is gone.
    private static func enableKeepAlive(_ descriptor: CInt) {
        set(descriptor, SOL_SOCKET, SO_KEEPALIVE, 1)
        for (option, value) in [(TCP_KEEPIDLE, 30), (TCP_KEEPINTVL, 10), (TCP_KEEPCNT, 3)] as [(CInt, CInt)] {
            set(descriptor, CInt(IPPROTO_TCP), option, value)
        }
    }

    /// True if the peer has acknowledged nothing for `silence` despite retransmissions. Keep-alive does not cover this, because it sends no
    /// probes while data is in flight.
    ///
    /// `TCP_USER_TIMEOUT` is unsuitable: it also closes connections whose peer responds with a zero window.
    public static func isLost(_ descriptor: CInt, after silence: Duration) -> Bool {
        var info = tcp_info()
        var count = socklen_t(MemoryLayout<tcp_info>.size)
        guard getsockopt(descriptor, CInt(IPPROTO_TCP), TCP_INFO, &info, &count) == 0 else { return false }
        let attempts = Int(info.tcpi_retransmits) + Int(info.tcpi_probes)
        return attempts >= 2 && Int64(info.tcpi_last_ack_recv) >= silence.nanoseconds / 1_000_000
    }

    /// Makes `close` send a TCP reset instead of an orderly shutdown.
    public static func resetAtClose(_ descriptor: CInt) {
        var now = linger(l_onoff: 1, l_linger: 0)
        _ = setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &now, socklen_t(MemoryLayout<linger>.size))
    }

    /// The bytes in the send queue that the peer has not acknowledged, including a FIN.
    public static func unacknowledged(_ descriptor: CInt) -> Int {
        var count: CInt = 0
        return ioctl(descriptor, UInt(TIOCOUTQ), &count) == 0 ? Int(count) : 0
    }

    /// Sets an integer socket option. Errors are ignored, since a kernel may not support the option.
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
