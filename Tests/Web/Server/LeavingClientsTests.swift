// Goal: a client's host that vanishes is noticed, one that is only slow is not taken for it, and who was answered gets all of the answer.

import Glibc
import PatinaIO
import PatinaProtocol
import Testing

@testable import PatinaWeb

@Suite("leaving clients") struct LeavingClientsTests {
    /// A client that answers no packet from now on, as if its host had lost its power: its socket throws away all that comes.
    private static func vanish(_ descriptor: CInt) {
        // A filter of one instruction, `ret 0`: no byte of any packet is wanted.
        var code: UInt64 = 6
        withUnsafeMutablePointer(to: &code) { code in
            var program = (count: UInt64(1), code: UInt(bitPattern: code))
            #expect(setsockopt(descriptor, SOL_SOCKET, SO_ATTACH_FILTER, &program, 16) == 0)
        }
    }

    @Test("leaving: a host that vanished is noticed although something was sent to it, and one that reads nothing is not taken for it")
    func vanished() async throws {
        let exchanges = Box<[Exchange]>([])
        let loop = try EventLoop.start(named: "web-test")
        var limits = WebLimits()
        limits.lossTimeout = .milliseconds(500)
        let server = WebServer(limits: limits, handler: HTTP1SessionTests.holding(exchanges), loop: loop, logger: .silent)
        let address = try server.start(on: Address(ipv4: 0x7F00_0001, port: 0))
        let clients = try (0..<2).map { _ in try Sockets.connect(to: address, timeout: .seconds(60)) }
        defer { for client in clients { close(client) } }
        let request = Array(HTTP1SessionTests.get.utf8)
        for (number, client) in clients.enumerated() {
            #expect(send(client, request, request.count, CInt(MSG_NOSIGNAL)) == request.count)
            while exchanges.value.count <= number { await Task.yield() }
        }
        let (slow, lost) = (exchanges.value[0], exchanges.value[1])
        slow.begin(status: 200)
        // More than both sockets take.
        #expect(slow.write([UInt8](repeating: 0, count: 20_000_000)) { _ in } == nil)
        Self.vanish(clients[1])
        let gone = OneShot<Void>()
        lost.onGone { gone.complete(()) }
        lost.begin(status: 200)
        #expect(lost.write([0x61]) { _ in } == .wanted)
        _ = await gone.wait()
        #expect(lost.isGone && !slow.isGone)
        await server.shutdown(grace: .zero)
        await loop.stop()
    }

    @Test("leaving: who reads slowly has the whole answer, however long that takes after the server has said all")
    func slowReader() async throws {
        let body = [UInt8](repeating: 0x61, count: 1_000_000)
        var limits = WebLimits()
        limits.lingerTime = .milliseconds(40)
        let handler = ScriptedHandler(answer: { _, exchange in exchange.respond(status: 200, body: body) })
        try await withServer(handler, limits: limits) { address in
            let client = try Sockets.connect(to: address, timeout: .seconds(60))
            defer { close(client) }
            Sockets.set(client, SOL_SOCKET, SO_RCVBUF, 65_536)
            let request = Array("GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n".utf8)
            #expect(send(client, request, request.count, CInt(MSG_NOSIGNAL)) == request.count)
            // Nothing will happen, which is what it waits for.
            _ = await OneShot<Void>().wait(atMost: .milliseconds(400))
            #expect(send(client, "\r\n", 2, CInt(MSG_NOSIGNAL)) == 2)
            var received = 0
            var buffer = [UInt8](repeating: 0, count: 100_000)
            while case let count = recv(client, &buffer, buffer.count, 0), count != 0 {
                try #require(count > 0, "the connection was reset after \(received) bytes")
                received += count
            }
            #expect(received > body.count)
        }
    }

    @Test("leaving: who says more behind a request with `connection: close` gets the whole answer")
    func lastWords() async throws {
        let body = [UInt8](repeating: 0x61, count: 10_000_000)
        try await withServer(ScriptedHandler(answer: { _, exchange in exchange.respond(status: 200, body: body) })) { address in
            let client = try Sockets.connect(to: address, timeout: .seconds(60))
            defer { close(client) }
            // Much of the answer waits at the server when that has said all.
            Sockets.set(client, SOL_SOCKET, SO_RCVBUF, 65_536)
            let request = Array("GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n".utf8)
            #expect(send(client, request, request.count, CInt(MSG_NOSIGNAL)) == request.count)
            var received = 0
            var buffer = [UInt8](repeating: 0, count: 100_000)
            while case let count = recv(client, &buffer, buffer.count, 0), count != 0 {
                try #require(count > 0, "the connection was reset after \(received) bytes")
                received += count
                // As some clients do behind a body.
                _ = send(client, "\r\n", 2, CInt(MSG_NOSIGNAL))
            }
            #expect(received > body.count)
        }
    }

    @Test("leaving: the same over TLS, where a client says more that no program sees")
    func lastWordsOverTLS() async throws {
        let body = [UInt8](repeating: 0x61, count: 10_000_000)
        let certificates = try await TestCertificates()
        let trust = try certificates.trust()
        // `gnutls_session_key_update`; 0 is for the client's own keys. The library's module would hide what Glibc declares of sockets.
        let symbol = try #require(dlsym(nil, "gnutls_session_key_update"))
        let update = unsafeBitCast(symbol, to: (@convention(c) (OpaquePointer, UInt32) -> Int32).self)
        let handler = ScriptedHandler(answer: { _, exchange in exchange.respond(status: 200, body: body) })
        try await withServer(handler, identity: try certificates.identity()) { address in
            let socket = try Sockets.connect(to: address, timeout: .seconds(60))
            defer { close(socket) }
            Sockets.set(socket, SOL_SOCKET, SO_RCVBUF, 65_536)
            Sockets.setNonBlocking(socket)
            let client = try SecureStream(trust.credentials, on: socket, as: .client(of: trust.name))
            func wait(for events: CInt) {
                var wanted = pollfd(fd: socket, events: Int16(events), revents: 0)
                #expect(poll(&wanted, 1, 60_000) == 1)
            }
            while case let greeting = client.handshake(), greeting != .done {
                try #require([.wantsRead, .wantsWrite].contains(greeting))
                wait(for: greeting == .wantsRead ? POLLIN : POLLOUT)
            }
            var output = OutputQueue()
            output.append(Array("GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n".utf8))
            output.drain { client.send($0) }
            #expect(output.isEmpty)
            var received = 0
            var buffer = [UInt8](repeating: 0, count: 100_000)
            reading: while true {
                switch buffer.withUnsafeMutableBytes({ client.receive(into: $0) }) {
                case .bytes(let count):
                    received += count
                    _ = update(client.session, 0)
                case .nothing: wait(for: POLLIN)
                case .ended: break reading
                case let other:
                    Issue.record("\(other) after \(received) bytes")
                    break reading
                }
            }
            #expect(received > body.count)
        }
    }
}
