// Goal: no route lets the bearer of a named token reach the node but through its rights, and what it has begun ends with them.

import Foundation
import PatinaAccess
import PatinaFeeds
import PatinaIO
import PatinaProtocol
import PatinaStore
import PatinaWeb
import Synchronization
import TestSupport
import Testing

@testable import PatinaHTTP

/// A token is its name, which is that of its one right.
private struct FakeTokens: TokenSource {
    let lease = TokenLease()

    func bearer(of token: String) -> TokenBearer? {
        var rights = Rights(name: token)
        switch token {
        case "read": rights.read = .named(["notes"])
        case "write": rights.write = .named(["notes"])
        case "follow": rights.follow = .named(["notes"])
        case "administer": rights.administers = true
        case "none": break
        default: return nil
        }
        return TokenBearer(rights) { [lease] in lease.watch($0) }
    }

    func scramVerifier(named name: String) -> ScramVerifier? { nil }
    func bearer(named name: String, where isProved: (ScramVerifier) -> Bool) -> TokenBearer? { nil }
}

/// Gives `held` to all named tokens, and answers everything else by `whole`.
private struct TwoBackends: ClientAccess {
    var whole = ScriptedBackend()
    var held = ScriptedBackend()

    var actor: ActorID { whole.actor }
    func sql(for principal: Principal) -> any SQLAccess { if case .named = principal { held } else { whole } }
    func hasCaughtUp() async -> Bool { true }
    func snapshot(including sections: TelemetrySections) async -> TelemetrySnapshot? { whole.reportedStatus }
}

@Suite struct NamedTokenRoutesTests {
    private let tokens = FakeTokens()

    private func serve(_ backend: any ClientAccess, everything: String? = nil, _ body: (_ url: String) async throws -> Void) async throws {
        let configuration = configured { ($0.tokens, $0.bearerToken) = (tokens, everything) }
        let server = HTTPServer(configuration, backend: backend, loop: .shared, logger: quietLog.logger(label: "test"))
        do { try await body("http://\(try server.start(on: loopback))") } catch { Issue.record(error) }
        await server.shutdown(grace: .milliseconds(50))
    }

    private func ask(_ method: HTTPMethod, _ url: String, _ body: String? = nil, as token: String?) async throws -> Answer {
        let shown = token.map { [("authorization", "Bearer \($0)")] } ?? []
        return try await send(method, url, body: body, headers: [("content-type", "application/json")] + shown)
    }

    @Test("named tokens: every route demands a token, and the right that it declares")
    func needs() async throws {
        try await serve(TwoBackends()) { url in
            for route in Route.all {
                for (method, _) in route.operations {
                    let place = url + "\(route.path)".replacing("{table}", with: "notes").replacing("{id}", with: "1")
                    let (method, body) = method == "get" ? (HTTPMethod.get, nil) : (.post, "{")
                    for token in [nil, "wrong"] { #expect(try await ask(method, place, body, as: token).status == 401, "\(place)") }
                    for token in ["none", "read", "write", "follow", "administer"] {
                        let answer = try await ask(method, place, body, as: token)
                        let isLetIn = route.need == .anyToken || [route.need.rawValue, "administer"].contains(token)
                        #expect((answer.status != 403) == isLetIn && answer.status != 401, "\(token) at \(place)")
                        let words = "the token \(token) lacks the right \(route.need.rawValue)"
                        #expect(isLetIn || answer.json?["error"]?.string?.hasPrefix(words) == true)
                    }
                }
            }
        }
    }

    @Test("named tokens: a route that does not say what it needs is for those that administer, and the manual has all others")
    func declared() throws {
        #expect(Route("/new", .harmless, lane: .status).need == .administer)
        let page = URL(fileURLWithPath: #filePath).deletingLastPathComponent().appendingPathComponent("../../docs/guides/security.md")
        let rows = try String(contentsOf: page.standardized, encoding: .utf8).split(separator: "\n").map { $0.replacing("`", with: " ") }
        for route in Route.all where route.need != .administer {
            #expect(rows.contains { $0.hasPrefix("| \(route.need.rawValue) |") && $0.contains(" \(route.path) ") }, "\(route.path)")
        }
    }

    @Test("named tokens: all that touches tables goes to the restricted node, and with the token for everything to the whole one")
    func restricted() async throws {
        var backend = TwoBackends()
        backend.held.onSubscribe = { _, sink in
            sink.refuse(.query("held"))
            return {}
        }
        backend.held.onFollow = { _, sink in
            sink.refuse(.query("held"))
            return {}
        }
        backend.held.onFollowChanges = { _, sink in sink.refuse(.query("held")) }
        try await serve(backend, everything: "all") { url in
            let id = "6c1f8a52-3e0b-4f57-9d44-2b9a7c0e5d13"
            let streams: [(HTTPMethod, String, String?)] = [
                (.post, "subscriptions", #""SELECT 1""#), (.get, "subscriptions?query=x", nil), (.get, "subscriptions/\(id)", nil),
                (.post, "updates/notes", nil), (.get, "changes", nil), (.get, "changes?tables=notes", nil),
            ]
            for (method, path, body) in streams {
                #expect(try await ask(method, "\(url)/v1/\(path)", body, as: "follow").text.contains("held"), "\(path)")
                #expect(try await ask(method, "\(url)/v1/\(path)", body, as: "all").status == 503, "\(path)")
            }
            for path in ["transactions", "transactions?wait=1"] { _ = try await ask(.post, "\(url)/v1/\(path)", #"["x"]"#, as: "write") }
            for path in ["queries", "queries?after=\(id):1"] { _ = try await ask(.post, "\(url)/v1/\(path)", #""x""#, as: "read") }
            _ = try await ask(.post, "\(url)/v1/table_stats", #"{"tables":["NOTES"]}"#, as: "read")
        }
        #expect(backend.held.record.transactions.withLock { $0.count } == 2 && backend.whole.record.transactions.withLock { $0.isEmpty })
        #expect(backend.held.record.queries.withLock { $0.count } == 3)
        #expect(backend.whole.record.queries.withLock { $0.allSatisfy { $0.statement.sql.contains("sqlite_schema") } })
    }

    @Test("named tokens: the existence of a forbidden table is never checked")
    func unknown() async throws {
        let backend = TwoBackends()
        try await serve(backend) { url in
            let counts = try await ask(.post, "\(url)/v1/table_stats", #"{"tables":["notes","pay"]}"#, as: "read")
            #expect(counts.status == 403 && counts.json?["error"]?.string == "the token read lacks the right read for pay")
            #expect(try await ask(.get, "\(url)/v1/changes?tables=notes,pay", as: "follow").status == 403)
            #expect(try await ask(.get, "\(url)/v1/changes?tables=pay", as: "administer").status == 403)
        }
        #expect(backend.whole.record.queries.withLock { $0.isEmpty })
    }

    @Test("named tokens: what the node forbids is 403, with the code forbidden")
    func forbidden() async throws {
        var backend = TwoBackends()
        let error = StoreError.forbidden("the token may not use pay", sql: nil)
        backend.held.onQuery = { (_, _) async throws(StoreError) in throw error }
        backend.held.onTransact = { (_, _) async throws(StoreError) in throw error }
        backend.held.onSubscribe = { _, sink in
            sink.refuse(.forbidden(error.description))
            return {}
        }
        try await serve(backend) { url in
            let cases = [
                ("queries", #""x""#, "read"), ("transactions", #"["x"]"#, "write"), ("subscriptions", #""x""#, "follow"),
                ("table_stats", #"{"tables":["notes"]}"#, "read"),
            ]
            for (path, body, token) in cases {
                let answer = try await ask(.post, "\(url)/v1/\(path)", body, as: token)
                #expect(answer.status == 403 && answer.json?["error"]?.string == error.description)
            }
        }
    }

    @Test("named tokens: the end of their lease breaks a stream off and frees it, and requests that are over hold nothing")
    func revoked() async throws {
        var backend = TwoBackends()
        let sink = ScriptedBackend.Box(Mutex<(any TableSink)?>(nil))
        let id = try #require(SubscriptionID("6c1f8a52-3e0b-4f57-9d44-2b9a7c0e5d13"))
        backend.held.onFollow = { _, new in
            sink.mutex.withLock { $0 = new }
            new.open(id)
            return { sink.mutex.withLock { $0 = nil } }
        }
        try await serve(backend) { [lease = tokens.lease] url in
            #expect(try await ask(.post, "\(url)/v1/queries", #""x""#, as: "read").status == 200)
            #expect(await eventually { lease.watcherCount == 0 })
            try await withConnection(to: url) { connection in
                connection.write("POST /v1/updates/notes HTTP/1.1\r\nhost: a\r\nauthorization: Bearer follow\r\n\r\n")
                #expect(await connection.text { $0.contains("\r\n\r\n") }.hasPrefix("HTTP/1.1 200"))
                #expect(lease.watcherCount == 1)
                lease.end()
                #expect(await !connection.text().hasSuffix("0\r\n\r\n"))
                #expect(await eventually { sink.mutex.withLock { $0 == nil } })
            }
        }
    }
}
