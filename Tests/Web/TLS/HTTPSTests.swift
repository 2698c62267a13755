// Goal: the server over TLS on real sockets, with clients that are not ours and with ours.

import Foundation
import Glibc
import PatinaIO
import PatinaProtocol
import Testing

@testable import PatinaWeb

@Suite("HTTPS") struct HTTPSTests {
    private static let format = ["--write-out", " %{http_version} %{http_code}"]

    @Test("https: both versions of HTTP and of TLS", arguments: [("--http1.1", "1.1"), ("--http2", "2")], ["1.2", "1.3"])
    func versions(version: (option: String, name: String), tls: String) async throws {
        let certificates = try await TestCertificates()
        var handler = ScriptedHandler()
        handler.bodyLimit = 10_000_000
        handler.answer = { request, exchange in exchange.respond(status: 200, body: request.body) }
        try await withServer(handler, identity: try certificates.identity()) { address in
            let text = (0..<50_000).map { "\($0)" }.joined(separator: ",")
            try Files.write(Array(text.utf8), to: certificates.path("body"))
            let answer = try await curl(
                [
                    version.option, "--tlsv\(tls)", "--tls-max", tls, "--cacert", certificates.path("ca.pem"), "--data-binary",
                    "@\(certificates.path("body"))", "https://\(address)/",
                ] + Self.format)
            #expect(answer.utf8.count == text.utf8.count + version.name.utf8.count + 5)
            #expect(answer == "\(text) \(version.name) 200")
        }
    }

    @Test("https: clients without a certificate are refused where one is demanded")
    func clientCertificates() async throws {
        let certificates = try await TestCertificates()
        try await withServer(identity: try certificates.identity(ca: true, demandsClients: true)) { address in
            let arguments = ["--cacert", certificates.path("ca.pem"), "https://\(address)/a"]
            let shown = ["--cert", certificates.path("client.pem"), "--key", certificates.path("client.key")]
            let answer = try await curl(arguments + shown)
            #expect(answer == "GET /a ")
            let refusal = try await curl(arguments)
            #expect(refusal.hasPrefix("curl: ("))
        }
    }

    @Test("https: a plain HTTP client gets an explanation, and noise ends only its own connection")
    func plain() async throws {
        let certificates = try await TestCertificates()
        try await withServer(identity: try certificates.identity()) { address in
            let answer = try await curl(["http://\(address)/"] + Self.format)
            #expect(answer == "this port speaks HTTPS: use a URL that begins with https:// 1.1 400")
            let descriptor = try Sockets.connect(to: address, timeout: .seconds(60))
            defer { close(descriptor) }
            #expect(send(descriptor, [UInt8](repeating: 0, count: 100), 100, CInt(MSG_NOSIGNAL)) == 100)
            var buffer = [UInt8](repeating: 0, count: 1_000)
            while recv(descriptor, &buffer, buffer.count, 0) > 0 {}
            #expect(try await curl(["--cacert", certificates.path("ca.pem"), "https://\(address)/a"]) == "GET /a ")
        }
    }

    @Test("https: who does not come to an agreement is sent away")
    func silence() async throws {
        let certificates = try await TestCertificates()
        var limits = WebLimits()
        limits.handshakeTimeout = .milliseconds(40)
        try await withServer(limits: limits, identity: try certificates.identity()) { address in
            // The beginning of a record of TLS, or nothing.
            for bytes: [UInt8] in [[], [22, 3, 1, 2, 0, 1]] {
                let descriptor = try Sockets.connect(to: address, timeout: .seconds(60))
                defer { close(descriptor) }
                #expect(send(descriptor, bytes, bytes.count, CInt(MSG_NOSIGNAL)) == bytes.count)
                var byte: UInt8 = 0
                #expect(recv(descriptor, &byte, 1, 0) == 0)
            }
        }
    }

    @Test("https: a stream goes on while the certificate changes for others")
    func reload() async throws {
        let certificates = try await TestCertificates()
        let exchanges = Box<[Exchange]>([])
        let identity = try certificates.identity()
        var handler = ScriptedHandler()
        handler.answer = { _, exchange in
            // This comes first, because the test looks for the exchange as soon as it has read a line.
            exchanges.change { $0.append(exchange) }
            exchange.begin(status: 200)
            _ = exchange.write(Array("one\n".utf8)) { _ in }
        }
        try await withServer(handler, identity: identity) { address in
            let endpoint = WebEndpoint.secure(address, try certificates.trust())
            let before = try await AsyncHTTPClient().send(ClientRequest("GET", "/"), to: endpoint)
            #expect(try await before.nextLine() == Array("one".utf8))
            // Another CA: a client that trusts only the previous one is not served after the change.
            let others = try await TestCertificates()
            for file in ["server.pem", "server.key"] { try Files.replace(certificates.path(file), with: try Files.read(others.path(file))) }
            #expect(try identity.reload())
            await #expect(throws: HTTPClientError.self) { try await AsyncHTTPClient().send(ClientRequest("GET", "/"), to: endpoint) }
            let after = try await AsyncHTTPClient().send(ClientRequest("GET", "/"), to: .secure(address, try others.trust()))
            #expect(try await after.nextLine() == Array("one".utf8))
            for exchange in exchanges.value {
                _ = exchange.write(Array("two\n".utf8)) { _ in }
                exchange.finish()
            }
            #expect(try await before.nextLine() == Array("two".utf8))
            #expect(try await before.nextLine() == nil)
            #expect(try await after.nextLine() == Array("two".utf8))
        }
    }

    @Test("clients: over TLS and over a Unix socket, blocking or not")
    func clients() async throws {
        let certificates = try await TestCertificates()
        var handler = ScriptedHandler()
        handler.bodyLimit = 10_000_000
        try await withServer(handler, identity: try certificates.identity()) { address in
            let loop = try EventLoop.start(named: "web-test")
            let server = WebServer(handler: handler, loop: loop, logger: .silent)
            server.serve(try Sockets.listen(onUnix: certificates.path("socket")), at: "socket")
            for endpoint in [
                .secure(address, try certificates.trust(name: "localhost")), WebEndpoint.unix(path: certificates.path("socket")),
            ] {
                let body = [UInt8](repeating: 0x61, count: 500_000)
                let request = ClientRequest("POST", "/a", body: body)
                let expected = Array("POST /a ".utf8) + body
                try await onThread {
                    let answer = try HTTPClient(endpoint).send(request).collect()
                    #expect(answer == expected)
                }
                let client = AsyncHTTPClient()
                for _ in 0..<3 { #expect(try await client.send(request, to: endpoint).collect() == expected) }
            }
            await server.shutdown(grace: .zero)
            await loop.stop()
        }
    }
}
