import Glibc
import PatinaProtocol
import Testing

@testable import PatinaIO

@Suite struct SocketsTests {
    private static let loopback = Address(ipv4: 0x7F00_0001, port: 0)

    /// Accepts `count` connections and gives the loop's view of them.
    private func accept(
        _ descriptor: CInt, on loop: EventLoop, count: Int, prepare: (@Sendable (Acceptor) -> Void)? = nil,
        connect: @escaping @Sendable () -> Void
    ) async throws -> Int {
        try await withCheckedThrowingContinuation { continuation in
            loop.execute {
                do {
                    var accepted: [CInt] = []
                    var acceptor: Acceptor?
                    acceptor = try Acceptor(descriptor, on: loop) { connection in
                        accepted.append(connection)
                        guard accepted.count == count else { return }
                        for connection in accepted { close(connection) }
                        acceptor?.stop()
                        continuation.resume(returning: accepted.count)
                    } overloaded: {
                        continuation.resume(throwing: $0)
                    }
                    if let acceptor { prepare?(acceptor) }
                    startThread(named: "client") { connect() }
                } catch {
                    continuation.resume(throwing: error)
                }
            }
        }
    }

    @Test("sockets: a listener on port 0 reports its port, and its connections are accepted")
    func tcp() async throws {
        let loop = try EventLoop.start(named: "test")
        let descriptor = try Sockets.listen(on: Self.loopback)
        let address = try Sockets.localAddress(of: descriptor)
        #expect(address.ipv4 == 0x7F00_0001)
        #expect(address.port != 0)
        let count = try await accept(descriptor, on: loop, count: 3) {
            for _ in 0..<3 { if let client = try? Sockets.connect(to: address, timeout: .seconds(5)) { close(client) } }
        }
        #expect(count == 3)
        // The listener is closed.
        #expect(throws: SystemError.self) { try Sockets.connect(to: address, timeout: .seconds(5)) }
        await loop.stop()
    }

    @Test("sockets: a client and a server notice within a minute that the other's host is gone")
    func keepAlive() throws {
        let listener = try Sockets.listen(on: Address(ipv4: 0x7F00_0001, port: 0))
        defer { close(listener) }
        let client = try Sockets.connect(to: try Sockets.localAddress(of: listener), timeout: .seconds(5))
        defer { close(client) }
        var waiting = pollfd(fd: listener, events: Int16(POLLIN), revents: 0)
        try #require(poll(&waiting, 1, 60_000) == 1)
        let server = Glibc.accept(listener, nil, nil)
        defer { close(server) }
        for socket in [client, server] {
            func option(_ level: CInt, _ name: CInt) -> CInt {
                var value: CInt = -1
                var count = socklen_t(MemoryLayout<CInt>.size)
                _ = getsockopt(socket, level, name, &value, &count)
                return value
            }
            let tcp = CInt(IPPROTO_TCP)
            #expect(option(SOL_SOCKET, SO_KEEPALIVE) == 1)
            #expect(option(tcp, TCP_KEEPIDLE) + option(tcp, TCP_KEEPINTVL) * option(tcp, TCP_KEEPCNT) == 60)
        }
    }

    @Test("sockets: a Unix socket's file is for its owner alone, and its path has a limit")
    func unix() async throws {
        let loop = try EventLoop.start(named: "test")
        let directory = try Files.makeTemporaryDirectory(prefix: "patina-io-")
        let path = "\(directory)/s"
        let descriptor = try Sockets.listen(onUnix: path)
        var status = stat()
        try #require(stat(path, &status) == 0)
        #expect(status.st_mode & 0o777 == 0o600)
        let count = try await accept(descriptor, on: loop, count: 1) {
            if let client = try? Sockets.connect(toUnix: path) { close(client) }
        }
        #expect(count == 1)
        let long = directory + "/" + String(repeating: "s", count: 107)
        #expect(throws: SystemError("listen on \(long)", code: ENAMETOOLONG)) { try Sockets.listen(onUnix: long) }
        try Files.remove(directory)
        await loop.stop()
    }

    @Test("sockets: a connection is accepted although a file took the descriptor that was freed for it")
    func roomTaken() async throws {
        let loop = try EventLoop.start(named: "test")
        let directory = try Files.makeTemporaryDirectory(prefix: "patina-io-")
        let path = "\(directory)/s"
        let descriptor = try Sockets.listen(onUnix: path)
        let fill: @Sendable (Acceptor) -> Void = { acceptor in
            let idle = open("/dev/null", O_RDONLY | O_CLOEXEC)
            var asked = 0
            acceptor.ceiling = idle + 1
            acceptor.makeSpace = {
                asked += 1
                // The first time, the number is in use again before the connection gets it.
                return asked == 1 || (asked == 2 && close(idle) == 0)
            }
        }
        let count = try await accept(descriptor, on: loop, count: 1, prepare: fill) {
            // It stays until the other end goes, so that its number does not become free.
            #expect(throws: Never.self) {
                var client = pollfd(fd: try Sockets.connect(toUnix: path), events: Int16(POLLIN), revents: 0)
                poll(&client, 1, 60_000)
                close(client.fd)
            }
        }
        #expect(count == 1)
        try Files.remove(directory)
        await loop.stop()
    }

    @Test(
        "socket addresses: what the system is given is what is read back",
        arguments: ["127.0.0.1:80", "[::1]:4001", "[2001:db8::5]:65535", "0.0.0.0:0"])
    func addresses(text: String) throws {
        let address = try #require(Address(text))
        let storage = try #require(SocketAddress(address, family: address.socketFamily))
        #expect(Address(UnsafeRawPointer(storage.pointer)) == address)
        if address.ipv4 == nil { #expect(SocketAddress(address, family: AF_INET) == nil) }
    }
}
