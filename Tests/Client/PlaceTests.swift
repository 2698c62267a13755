// Goal: an agent is reached wherever it listens, and a place that cannot be is refused before anything is sent.
// Method: URLs are read, and our server answers at an address, a name, over TLS and at a Unix socket.

import PatinaHTTP
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaWeb
import TestSupport
import Testing

@testable import PatinaAgent
@testable import PatinaClient

@Suite("Client places") struct PlaceTests {
    @Test(
        "URL: what is understood",
        arguments: [
            ("http://127.0.0.1:8080", "127.0.0.1:8080", ""), ("HTTP://LocalHost:81/", "127.0.0.1:81 [::1]:81", ""),
            ("http://[::1]:8080/patina/", "[::1]:8080", "/patina"), ("http://10.0.0.1", "10.0.0.1:80", ""),
            ("https://10.0.0.1", "https://10.0.0.1:443", ""),
            ("https://localhost:8443/a/b", "https://localhost:8443 https://localhost:8443", "/a/b"),
            ("unix:/run/patina.sock", "unix:/run/patina.sock", ""),
        ])
    func url(text: String, endpoint: String, prefix: String) async throws {
        let url = try AgentURL(text)
        #expect(try await url.endpoints().map(\.description).joined(separator: " ") == endpoint && url.prefix == prefix)
    }

    @Test("URL: what is refused, and a token that would be more than one line")
    func badURL() {
        func message(_ body: () throws -> Void) -> String {
            do { try body() } catch { return "\(error)" }
            return "nothing was thrown"
        }
        let texts = [
            "", "127.0.0.1:8080", "ftp://127.0.0.1", "http://", "http://a b", "http://127.0.0.1:0", "http://127.0.0.1:99999", "http://:80",
            "http://u@127.0.0.1/", "http://127.0.0.1/?a\r\nb: c", "http://[::1", "http://a:b:c", "http://é", "unix:patina.sock",
        ]
        for text in texts { #expect(message { _ = try AgentClient(text) }.hasPrefix("the URL \(text) ")) }
        #expect(message { _ = try AgentClient("http://127.0.0.1", token: "a\r\nb: c") }.hasPrefix("the token contains invalid"))
        let missing = message { _ = try AgentClient("https://127.0.0.1", tls: TLSOptions(authority: "/nowhere/ca.pem")) }
        #expect(missing.hasPrefix("TLS: /nowhere/ca.pem: "))
        #expect(message { _ = try AgentClient("https://127.0.0.1", tls: TLSOptions(key: "a")) }.hasPrefix("TLS needs"))
    }

    private func withServer(_ identity: ServerIdentity? = nil, _ body: (HTTPServer) async throws -> Void) async throws {
        let loop = try EventLoop.start(named: "test")
        var configuration = HTTPServer.Configuration()
        configuration.identity = identity
        let server = HTTPServer(configuration, backend: ScriptedBackend(), loop: loop, logger: .silent)
        let result: Result<Void, any Error>
        do { result = .success(try await body(server)) } catch { result = .failure(error) }
        await server.shutdown(grace: .zero)
        await loop.stop()
        try result.get()
    }

    @Test("places: a name is looked up, once for all who ask")
    func names() async throws {
        try await withServer { server in
            // The resolver reads it as 127.0.0.1, without a DNS query.
            let client = try AgentClient("http://127.1:\(try server.start(on: loopback).port)")
            try await withThrowingTaskGroup(of: Int64.self) { group in
                for _ in 0..<4 { group.addTask { try await client.health().members } }
                for try await members in group { #expect(members == 3) }
            }
            #expect(try client.agents.urls[0].blockingEndpoints().count == 1)
        }
    }

    @Test("places: over a Unix socket")
    func unixSocket() async throws {
        try await withTemporaryDirectory { directory in
            let path = "\(directory)/api.sock"
            try await withServer { server in
                server.serve(try Sockets.listen(onUnix: path), at: path)
                let members = try await AgentClient("unix:\(path)").health().members
                #expect(members == 3)
            }
        }
    }

    @Test("places: over HTTPS, when the certificate is one that is trusted")
    func secure() async throws {
        try await withTemporaryDirectory { directory in
            let names = ["ca", "server"].map { ("\(directory)/\($0).pem", "\(directory)/\($0).key") }
            let ca = AgentConfiguration.KeyPair(certificate: names[0].0, key: names[0].1)
            try Certificates.generateCA(certificate: ca.certificate, key: ca.key)
            try Certificates.generateServer(hosts: ["127.0.0.1"], ca: ca, certificate: names[1].0, key: names[1].1)
            let identity = try ServerIdentity(.init(server: TLSKeyFiles(certificate: names[1].0, key: names[1].1)))
            try await withServer(identity) { server in
                let url = "https://\(try server.start(on: loopback))"
                let members = try await AgentClient(url, tls: TLSOptions(authority: ca.certificate)).health().members
                #expect(members == 3)
                do {
                    _ = try await AgentClient(url).health()
                    Issue.record("a certificate of nobody's was trusted")
                } catch AgentClientError.unreachable(_, let reason) {
                    #expect(reason.hasPrefix("TLS failed: "))
                }
            }
        }
    }
}
