// Goal: a check says of a program what those see who come new, and says why in time.
// Method: real sockets on loopback, with answers as servers give them.

import PatinaJSON
import PatinaProtocol
import PatinaStore
import TestSupport
import Testing

@testable import PatinaDiscovery
@testable import PatinaServices

@Suite struct CheckProbeTests {
    private func look(_ json: String, backend: ScriptedBackend = ScriptedBackend()) async throws -> CheckResult {
        let check = try CheckDefinition(try JSONValue(json: Array("{\"Name\":\"c\",\(json)}".utf8)))
        return try #require(await CheckProbe(backend, host: "here").run(check))
    }

    private static func always(_ answer: AnsweringServer.Answer) -> @Sendable (String) -> AnsweringServer.Answer { { _ in answer } }

    private func withServer(
        at host: String = "127.0.0.1", _ answer: @escaping @Sendable (String) -> AnsweringServer.Answer,
        _ body: (AnsweringServer) async throws -> Void
    ) async throws {
        let server = try AnsweringServer(at: host, answer)
        defer { server.close() }
        try await body(server)
    }

    @Test("checks: a server that no longer accepts connections fails, whatever connections it keeps")
    func newConnections() async throws {
        try await withServer(Self.always(.unfinished("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok"))) { server in
            let url = "\"HTTP\":\"http://127.0.0.1:\(server.port)/\""
            for _ in 0..<2 { #expect(try await look(url).status == .passing) }
            #expect(server.requests.count == 2 && server.requests.allSatisfy { $0.contains("\r\nconnection: close\r\n") })
            server.stopListening()
            let result = try await look(url)
            #expect(result.status == .critical && result.output.contains("Connection refused"))
        }
    }

    @Test("checks: a program that hangs after its first bytes fails in time")
    func unfinishedBody() async throws {
        try await withServer(Self.always(.unfinished("HTTP/1.1 200 OK\r\ncontent-length: 10\r\n\r\nok"))) { server in
            let result = try await look("\"HTTP\":\"http://127.0.0.1:\(server.port)/\",\"Timeout\":\"200ms\"")
            #expect(result.status == .critical && result.output.contains("within 0.2 seconds"), "\(result.output)")
        }
    }

    @Test(
        "checks: the status decides, whatever the page is like",
        arguments: [
            ("HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nshort", "passing"), ("HTTP/1.1 200 OK\n\nlines that end in LF", "passing"),
            ("HTTP/1.0 200 OK\r\n\r\n" + String(repeating: "0123456789abcdef", count: 131_072) + "end", "passing"),
            ("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\nok\n0\n\n", "passing"),
            ("HTTP/1.1 200 OK\r\ntransfer-encoding: identity\r\n\r\nok", "passing"),
            ("HTTP/1.1 429 Too Many Requests\r\ncontent-length: 0\r\n\r\n", "warning"),
            ("HTTP/1.1 503 Unavailable\r\ncontent-length: 3\r\n\r\nend", "critical"), ("SSH-2.0-x\r\n\r\n", "critical"),
        ])
    func status(answer: String, status: String) async throws {
        try await withServer(Self.always(.whole(answer))) { server in
            let result = try await look("\"HTTP\":\"http://127.0.0.1:\(server.port)/\"")
            #expect(result.status.rawValue == status)
            #expect(result.output.utf8.count < 4_200)
            if answer.hasSuffix("end") { #expect(result.output.hasSuffix("end")) }
        }
    }

    @Test("checks: redirects are followed, ten at most, unless that is not wanted")
    func redirects() async throws {
        let answer: @Sendable (String) -> AnsweringServer.Answer = { head in
            let path = head.split(separator: " ")[1]
            let target: String? =
                switch path {
                case "/health": "/health/"
                case "/1/2/3": "../../login?a=b#c"
                case "/post": "/got"
                default: path.hasPrefix("/round") ? "/round\(Int(path.dropFirst(6)).map { $0 + 1 } ?? 1)" : nil
                }
            guard let target else { return .whole("HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n") }
            return .whole("HTTP/1.1 302 Found\r\nlocation: \(target)\r\ncontent-length: 0\r\n\r\n")
        }
        try await withServer(answer) { server in
            let place = "127.0.0.1:\(server.port)"
            #expect(try await look("\"HTTP\":\"http://\(place)/health\"").status == .passing)
            #expect(try await look("\"HTTP\":\"http://\(place)/1/2/3\"").status == .passing)
            #expect(try await look("\"HTTP\":\"http://\(place)/post\",\"Method\":\"POST\",\"Body\":\"text\"").status == .passing)
            #expect(
                server.requests.map { $0.prefix { $0 != "\r\n" } } == [
                    "GET /health HTTP/1.1", "GET /health/ HTTP/1.1", "GET /1/2/3 HTTP/1.1", "GET /login?a=b HTTP/1.1",
                    "POST /post HTTP/1.1", "GET /got HTTP/1.1",
                ])
            let unwanted = try await look("\"HTTP\":\"http://\(place)/health\",\"DisableRedirects\":true")
            #expect(unwanted.status == .critical && unwanted.output.contains(": 302 Output"))
            let round = try await look("\"HTTP\":\"http://\(place)/round\"")
            #expect(round.status == .critical && round.output.contains("more than 10 redirects"))
        }
    }

    @Test("checks: a server on the other loopback is found by its name", arguments: ["[::1]", "127.0.0.1"])
    func localhost(host: String) async throws {
        try await withServer(at: host, Self.always(.whole("HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n"))) { server in
            for json in [
                "\"HTTP\":\"http://localhost:\(server.port)/\"", "\"TCP\":\"localhost:\(server.port)\"", "\"TCP\":\":\(server.port)\"",
            ] {
                let result = try await look(json)
                #expect(result.status == .passing, "\(result.output)")
            }
            #expect(server.requests.first?.contains("\r\nhost: localhost:\(server.port)\r\n") == true)
            // The resolver reads it as 127.0.0.1, without a DNS query.
            let named = try await look("\"HTTP\":\"http://127.1:\(server.port)/\"")
            #expect(named.status == (host == "127.0.0.1" ? .passing : .critical))
        }
    }

    @Test("checks: a command may say much, of which the end is kept")
    func loudCommand() async throws {
        // At 64 KiB each 20 milliseconds it would take longer than it may.
        let result = try await look(#""Args":["/bin/sh","-c","head -c 100000000 /dev/zero | tr '\\0' x; echo end"],"Timeout":"15s""#)
        #expect(result.status == .passing && result.output.hasSuffix("xend\n") && result.output.utf8.count == 4_096)
    }

    @Test("checks: the user and password in a URL are sent to the server, and appear nowhere else")
    func user() async throws {
        try await withServer(Self.always(.whole("HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n"))) { server in
            let result = try await look("\"HTTP\":\"http://ann:p%40ss@127.0.0.1:\(server.port)/\"")
            #expect(result == CheckResult(.passing, "HTTP GET http://ann:xxxxx@127.0.0.1:\(server.port)/: 200 Output: "))
            #expect(server.requests.first?.contains("\r\nauthorization: Basic YW5uOnBAc3M=\r\n") == true)
            #expect(server.requests.first?.contains("\r\nhost: 127.0.0.1:\(server.port)\r\n") == true)
        }
    }

    @Test("checks: a place that is none is named, and the service is there all the same")
    func places() async throws {
        for (json, reason) in [
            (#""HTTP":"localhost/health""#, "must begin with http://"), (#""TCP":"127.0.0.1""#, "is not a host and port"),
            (#""GRPC":"127.0.0.1:0""#, "port 0"), (#""HTTP":"http:///health""#, "is not a host and port"),
        ] {
            let result = try await look(json)
            #expect(result.status == .critical && result.output.contains(reason), "\(result.output)")
        }
    }
}
