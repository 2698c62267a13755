// Goal: a server is found at any address of its host, over a new connection each time, whatever it speaks.

import Glibc
import PatinaIO
import PatinaProtocol
import Testing

@testable import PatinaWeb

@Suite("probes") struct ProbeClientTests {
    private let client = ProbeClient()

    /// Runs `body` with the same port at two other addresses of this host, which refuse every connection.
    private func withRefusals(_ address: Address, _ body: ([WebEndpoint]) async throws -> Void) async throws {
        let others = [3, 4].map { Address(ipv4: 0x7F00_0000 + $0, port: address.port) }
        var held: [CInt] = []
        defer { for descriptor in held { close(descriptor) } }
        for other in others { held.append(try Sockets.listen(on: other)) }
        for descriptor in held { shutdown(descriptor, CInt(SHUT_RDWR)) }
        try await body(others.map { .plain($0) })
    }

    @Test("probes: the next address of a host is tried when one does not accept the connection")
    func addresses() async throws {
        try await withServer { address in
            try await withRefusals(address) { others in
                let endpoints = others + [.plain(address)]
                try await client.connect(to: endpoints, timeout: .seconds(60))
                let answer = try await client.send(ClientRequest("GET", "/a"), to: endpoints, timeout: .seconds(60))
                #expect(try await answer.collect() == Array("GET /a ".utf8))
                try await client.ping(endpoints, timeout: .seconds(60))
                await #expect(throws: HTTPClientError.unreachable(reason: "Connection refused")) {
                    try await client.connect(to: others, timeout: .seconds(60))
                }
            }
        }
    }

    @Test("probes: an address that says nothing costs its share of the time")
    func silentAddress() async throws {
        try await withServer { address in
            let other = Address(ipv4: 0x7F00_0003, port: address.port)
            let listener = try Sockets.listen(on: other)
            defer { close(listener) }
            // Once its queue is full the system answers no connection attempt.
            #expect(listen(listener, 0) == 0)
            var waiting: [CInt] = []
            defer { for descriptor in waiting { close(descriptor) } }
            for _ in 0..<4 { waiting.append(try Sockets.startConnecting(to: other)) }
            try await client.connect(to: [.plain(other), .plain(address)], timeout: .seconds(3))
            await #expect { try await client.connect(to: [.plain(other)], timeout: .milliseconds(50)) } throws: {
                "\($0)".contains("connection attempt timed out")
            }
        }
    }

    @Test("probes: questions over HTTP/2, in the clear and over TLS", arguments: [false, true])
    func http2(isSecure: Bool) async throws {
        let certificates = try await TestCertificates()
        var handler = ScriptedHandler()
        handler.bodyLimit = 1_000_000
        try await withServer(handler, identity: isSecure ? try certificates.identity() : nil) { address in
            let endpoint: WebEndpoint = isSecure ? .secure(address, try certificates.trust()) : .plain(address)
            try await client.ping([endpoint], timeout: .seconds(60))
            let body = [UInt8](repeating: 0x61, count: 200_000)
            let answer = try await client.ask(
                ClientRequest("POST", "/a", fields: [HeaderField("x", "y")], body: body), of: [endpoint], timeout: .seconds(60))
            #expect(answer.status == 200 && answer.body == Array("POST /a ".utf8) + body)
            #expect(try await client.ask(ClientRequest("GET", "/b"), of: [endpoint], timeout: .seconds(60)).body == Array("GET /b ".utf8))
        }
    }

    @Test("probes: servers that do not speak HTTP/2 are distinguished from those that do")
    func otherProtocol() async throws {
        let listener = try Sockets.listen(on: Address(ipv4: 0x7F00_0001, port: 0))
        defer { close(listener) }
        let address = try Sockets.localAddress(of: listener)
        startThread(named: "web-test") {
            let connection = acceptOne(listener)
            let text = Array("HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\n\r\n".utf8)
            _ = send(connection, text, text.count, CInt(MSG_NOSIGNAL))
            var buffer = [UInt8](repeating: 0, count: 1_000)
            while recv(connection, &buffer, buffer.count, 0) > 0 {}
            close(connection)
        }
        await #expect(throws: HTTPClientError.malformed("it does not speak HTTP/2")) {
            try await client.ping([.plain(address)], timeout: .seconds(60))
        }
    }

    @Test("probes: any certificate is accepted only when verification is turned off")
    func unverified() async throws {
        let certificates = try await TestCertificates()
        try await withServer(identity: try certificates.identity()) { address in
            try await client.connect(to: [.secure(address, try ServerTrust(unverified: "other.example"))], timeout: .seconds(60))
            for trust in [try ServerTrust(name: "127.0.0.1"), try certificates.trust(name: "other.example")] {
                await #expect { try await client.connect(to: [.secure(address, trust)], timeout: .seconds(60)) } throws: {
                    "\($0)".hasPrefix("TLS failed")
                }
            }
        }
    }

    @Test("probes: a server with outdated ciphers is reached, and by no other client of ours")
    func oldServer() async throws {
        let certificates = try await TestCertificates()
        let listener = try Sockets.listen(on: Address(ipv4: 0x7F00_0001, port: 0))
        defer { close(listener) }
        let endpoint = WebEndpoint.secure(try Sockets.localAddress(of: listener), try certificates.trust())
        // The library's module would hide what Glibc declares of sockets.
        let symbol = try #require(dlsym(nil, "gnutls_priority_set_direct"))
        let prefer = unsafeBitCast(
            symbol, to: (@convention(c) (OpaquePointer, UnsafePointer<CChar>, UnsafeMutableRawPointer?) -> Int32).self)
        let current = try certificates.identity().current
        startThread(named: "web-test") {
            for _ in 0..<2 {
                let connection = acceptOne(listener)
                if let stream = try? SecureStream(current.credentials, on: connection, as: .server(.unverified)) {
                    _ = prefer(stream.session, "NORMAL:-VERS-ALL:+VERS-TLS1.2:-CIPHER-ALL:+AES-128-CBC", nil)
                    while case .wantsRead = stream.handshake() {}
                }
                close(connection)
            }
        }
        try await client.connect(to: [endpoint], timeout: .seconds(60))
        await #expect { try await AsyncHTTPClient().send(ClientRequest("GET", "/"), to: endpoint) } throws: {
            "\($0)".hasPrefix("TLS failed")
        }
    }

    @Test("probes: giving up ends the wait")
    func cancelling() async throws {
        let listener = try Sockets.listen(on: Address(ipv4: 0x7F00_0001, port: 0))
        defer { close(listener) }
        let address = try Sockets.localAddress(of: listener)
        let task = Task { [client] in try await client.ping([.plain(address)], timeout: .seconds(60)) }
        let connection = await withCheckedContinuation { continuation in
            startThread(named: "web-test") { continuation.resume(returning: acceptOne(listener)) }
        }
        task.cancel()
        await #expect(throws: HTTPClientError.cancelled) { try await task.value }
        var buffer = [UInt8](repeating: 0, count: 1_000)
        while recv(connection, &buffer, buffer.count, 0) > 0 {}
        close(connection)
    }
}

/// Waits for the next connection.
private func acceptOne(_ listener: CInt) -> CInt {
    var wanted = pollfd(fd: listener, events: Int16(POLLIN), revents: 0)
    poll(&wanted, 1, -1)
    return accept(listener, nil, nil)
}
