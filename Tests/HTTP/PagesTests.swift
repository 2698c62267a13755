// Goal: pages of other sites do nothing here that the configuration does not allow, and programs notice none of it.

import PatinaWeb
import TestSupport
import Testing

@testable import PatinaHTTP

@Suite("pages in browsers") struct PagesTests {
    private static let reader = "https://reader.example"
    private static let writer = "https://writer.example"

    private static let configuration = configured {
        $0.allowedOrigins = [reader]
        $0.writingOrigins = [writer]
        $0.allowedHosts = ["db.example.com"]
    }

    /// The status of a request that is good but for its page; nothing is asked of the backend when it is 403.
    private static func status(_ request: String, _ fields: [(String, String)]) async throws -> Int {
        let words = request.split(separator: " ")
        let isPost = words[0] == "POST"
        var found = 0
        try await withServer(ScriptedBackend(), configuration) { url in
            let answer = try await send(
                isPost ? .post : .get, url + String(words[1]), body: isPost ? #"["SELECT 1"]"# : nil,
                headers: [("content-type", "application/json")] + fields)
            found = answer.status
        }
        return found
    }

    static let data = [
        "POST /v1/transactions", "POST /v1/queries", "POST /v1/subscriptions", "GET /v1/subscriptions?query=SELECT%201",
        "POST /v1/updates/t",
        "GET /v1/changes", "POST /v1/table_stats",
    ]

    @Test("pages: foreign origins get nothing, however the browser identifies them", arguments: data)
    func strangers(request: String) async throws {
        for fields in [
            [("sec-fetch-site", "cross-site")], [("sec-fetch-site", "same-site")], [("origin", "http://x.example")], [("origin", "null")],
            [("origin", "https://reader.example.x")], [("sec-fetch-site", "cross-site"), ("origin", "http://x.example")],
        ] { #expect(try await Self.status(request, fields) == 403, "\(fields)") }
    }

    @Test("pages: an image or a style of an agent on the network is refused, although its browser says little")
    func images() async throws {
        for request in Self.data where request.hasPrefix("GET") {
            for accept in ["image/avif,image/webp,*/*;q=0.8", "text/css,*/*;q=0.1"] {
                #expect(try await Self.status(request, [("accept", accept)]) == 403)
            }
            // A page of the agent's own behind a proxy that passes on another name says no more than this.
            for accept in ["text/event-stream", "*/*"] {
                #expect(try await Self.status(request, [("accept", accept), ("referer", "http://db.example.org/ui/")]) != 403)
            }
        }
        #expect(try await Self.status("GET /v1/health", [("accept", "image/png")]) == 200)
    }

    @Test("pages: those of the agent itself, and behind its proxy, may what programs may", arguments: data)
    func own(request: String) async throws {
        for fields in [
            [], [("sec-fetch-site", "same-origin"), ("origin", "https://any.example")], [("sec-fetch-site", "none")],
            [("origin", "https://db.example.com")],
        ] as [[(String, String)]] { #expect(try await Self.status(request, fields) != 403, "\(fields)") }
    }

    @Test("pages: an allowed origin reads, and writes only where it is named for that", arguments: data)
    func allowed(request: String) async throws {
        for site in ["cross-site", ""] {
            let reading = try await Self.status(request, [("sec-fetch-site", site), ("origin", Self.reader)])
            #expect((reading == 403) == (request == "POST /v1/transactions"))
            #expect(try await Self.status(request, [("sec-fetch-site", site), ("origin", Self.writer)]) != 403)
        }
    }

    @Test("pages: what monitors and links ask for is there for all but foreign scripts")
    func harmless() async throws {
        #expect(try await Self.status("GET /v1/health", [("origin", "http://x.example")]) == 200)
        #expect(try await Self.status("GET /v1/health", [("sec-fetch-site", "cross-site")]) == 403)
        #expect(try await Self.status("GET /", [("sec-fetch-site", "cross-site")]) == 200)
    }

    @Test("pages: a preflight request gets the same response")
    func preflights() async throws {
        try await withServer(ScriptedBackend(), Self.configuration) { url in
            func ask(_ path: String, _ origin: String) async throws -> Answer {
                try await send(.options, url + path, headers: [("origin", origin), ("access-control-request-method", "POST")])
            }
            #expect(try await ask("/v1/queries", Self.reader).status == 204)
            let refused = try await ask("/v1/transactions", Self.reader)
            #expect(refused.status == 403 && refused.text.contains("api.writing_origins"))
            #expect(refused.headers["access-control-allow-origin"].isEmpty)
            #expect(try await ask("/v1/transactions", Self.writer).status == 204)
            #expect(try await ask("/v1/queries", "https://x.example").status == 403)
        }
    }

    @Test("names: a foreign host name is refused without a token, and accepted with one")
    func names() async throws {
        for (token, status) in [(nil, 421), ("secret", 200)] as [(String?, Int)] {
            try await withServer(ScriptedBackend(), configured { $0.bearerToken = token }) { url in
                let answer = try await withConnection(to: url) { connection in
                    connection.write(
                        "GET /v1/health HTTP/1.1\r\nhost: rebind.example\r\nauthorization: Bearer secret\r\nconnection: close\r\n\r\n")
                    return await connection.text()
                }
                #expect(answer.hasPrefix("HTTP/1.1 \(status)"))
            }
        }
    }
}
