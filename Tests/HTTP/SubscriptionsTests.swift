import PatinaAccess
import PatinaFeeds
import PatinaJSON
import PatinaProtocol
import PatinaStore
import Synchronization
import TestSupport
import Testing

@testable import PatinaHTTP

@Suite("HTTP subscriptions")
struct SubscriptionsTests {
    private static let id = "2b1b9bd4-0f61-4d39-9b4e-1d1c6a4a2f11"

    /// Sends two rows and a change, and ends.
    private static func backend(_ seen: ScriptedBackend.Box<[SubscriptionRequest]>) -> ScriptedBackend {
        var backend = ScriptedBackend()
        backend.onSubscribe = { request, sink in
            seen.mutex.withLock { $0.append(request) }
            guard let id = SubscriptionID(Self.id) else { return {} }
            sink.open(id, hash: 0xAB)
            _ = sink.send(.columns(["a", "b"])) {}
            _ = sink.send(.rows([row(1, .integer(1), .text("x")), row(2, .null, .real(2))])) {}
            _ = sink.send(.endOfRows(time: .milliseconds(1), lastChange: 6)) {}
            _ = sink.send(.changes(SubscriptionChanges([SubscriptionChange(kind: .delete, row: row(2, .null, .blob([1])), id: 7)]))) {}
            sink.end(.failed("enough"))
            return {}
        }
        return backend
    }

    private static func row(_ id: UInt64, _ values: Value...) -> SubscriptionRow {
        var cells: [UInt8] = []
        for value in values { ValueCodec.append(value, to: &cells) }
        return SubscriptionRow(id: id, cells: cells)
    }

    @Test("rows, then changes, a line each")
    func lines() async throws {
        let seen = ScriptedBackend.Box(Mutex<[SubscriptionRequest]>([]))
        try await withServer(Self.backend(seen)) { url in
            let answer = try await send(.post, url + "/v1/subscriptions?from=3&skip_rows=true", body: #"["SELECT ?", [5]]"#)
            #expect(answer.status == 200)
            #expect(answer.headers["corro-query-id"] == [Self.id])
            #expect(answer.headers["corro-query-hash"] == ["00000000000000ab"])
            #expect(
                answer.text == """
                    {"columns":["a","b"]}
                    {"row":[1,[1,"x"]]}
                    {"row":[2,[null,2.0]]}
                    {"eoq":{"time":0.001,"change_id":6}}
                    {"change":["delete",2,[null,[1]],7]}
                    {"error":"enough"}

                    """)
        }
        let request = try #require(seen.mutex.withLock { $0.first })
        #expect(request.from == 3 && request.skipsRows)
        let statement = if case .query(let asked) = request.target { asked } else { Statement("") }
        #expect(statement == Statement("SELECT ?", .positional([.integer(5)])))
    }

    @Test("parameters in a URL that are none are named", arguments: ["1", "%5B1", "x"])
    func parametersInURL(text: String) async throws {
        try await withServer { url in
            let answer = try await send(.get, url + "/v1/subscriptions?query=SELECT%20%3F&params=\(text)")
            #expect(answer.status == 400)
            #expect(answer.text.contains("query parameter params is") && answer.text.contains("a JSON array or object"))
        }
    }

    @Test("a browser gets events, and goes on from the last one")
    func events() async throws {
        let seen = ScriptedBackend.Box(Mutex<[SubscriptionRequest]>([]))
        try await withServer(Self.backend(seen)) { url in
            let target = url + "/v1/subscriptions?query=SELECT%20%3F&params=%5B1%5D"
            let answer = try await send(.get, target)
            #expect(answer.headers["content-type"] == ["text/event-stream"])
            #expect(answer.headers["x-accel-buffering"] == ["no"])
            #expect(answer.headers["access-control-allow-origin"].isEmpty)
            #expect(answer.text.contains("data: {\"row\":[1,[1,\"x\"]]}\n\n"))
            #expect(answer.text.contains("id: \(Self.id)/7\ndata: {\"change\":"))
            #expect(answer.text.hasSuffix("\n\nid:\ndata: {\"error\":\"enough\"}\n\n"))
            _ = try await send(.get, target, headers: [("last-event-id", "\(Self.id)/7")])
        }
        let requests = seen.mutex.withLock { $0 }
        #expect(requests.map(\.from) == [nil, 7])
        // Whatever became of the subscription, the browser gets its rows.
        #expect(requests.map(\.otherwise) == [nil, Statement("SELECT ?", .positional([.integer(1)]))])
    }

    @Test(
        "a browser is asked to reconnect where other clients are refused for now, and starts over after an error",
        arguments: [
            (SubscriptionRefusal.unavailable("too\nmany"), 503, 200), (.storage("broken"), 500, 200),
            (.query("no such table: t"), 400, 400),
        ])
    func browsersThatComeBack(refusal: SubscriptionRefusal, status: Int, told: Int) async throws {
        var backend = ScriptedBackend()
        backend.onSubscribe = { _, sink in
            sink.refuse(refusal)
            return {}
        }
        try await withServer(backend) { url in
            let target = url + "/v1/subscriptions?query=SELECT%201"
            #expect(try await send(.get, target).status == status)
            let answer = try await send(.get, target, headers: [("accept", "text/event-stream")])
            #expect(answer.status == told)
            guard told == 200 else { return }
            #expect(answer.headers["content-type"] == ["text/event-stream"])
            let lines = answer.text.split(separator: "\n", omittingEmptySubsequences: false)
            #expect(lines.count == 4 && lines[0].hasPrefix(": ") && lines[1...] == ["retry: 5000", "", ""])
        }
    }

    @Test(
        "what is refused has its status and a whole line",
        arguments: [
            (SubscriptionRefusal.query("no such table: t"), 400, "no such table: t"),
            (.nothingToResume, 400, "a `from` query param was supplied, but no existing subscription found"),
            (.unavailable("too many"), 503, "too many"), (.storage("broken"), 500, "broken"),
        ])
    func refusals(refusal: SubscriptionRefusal, status: Int, message: String) async throws {
        var backend = ScriptedBackend()
        backend.onSubscribe = { _, sink in
            sink.refuse(refusal)
            return {}
        }
        try await withServer(backend) { url in
            let answer = try await send(.post, url + "/v1/subscriptions", body: #""SELECT 1""#)
            #expect(answer.status == status)
            #expect(answer.json?["error"]?.string == message)
            #expect(answer.text.hasSuffix("}\n"))
        }
    }

    @Test("paths and methods")
    func paths() async throws {
        let requests: [(HTTPMethod, String, status: Int)] = [
            (.get, "/v1/subscriptions", 405), (.get, "/v1/subscriptions/xyz", 400), (.post, "/v1/subscriptions/\(Self.id)", 405),
            (.get, "/v1/updates/t", 405), (.post, "/v1/updates/", 404), (.post, "/v1/subscriptions?skip_rows=1", 400),
        ]
        try await withServer { url in
            for (method, path, status) in requests {
                let answer = try await send(method, url + path, body: method == .post ? "\"SELECT 1\"" : nil)
                #expect(answer.status == status, "\(method) \(path)")
            }
        }
    }

    @Test("idle streams send heartbeats that carry no data")
    func signsOfLife() async throws {
        var backend = ScriptedBackend()
        let id = try #require(SubscriptionID(Self.id))
        // Each stream gets a heartbeat once it has been silent for a while.
        let ends = ScriptedBackend.Box(Mutex<[@Sendable () -> Void]>([]))
        backend.onSubscribe = { _, sink in
            sink.open(id, hash: 0)
            ends.mutex.withLock { $0.append { sink.end(.failed("enough")) } }
            return {}
        }
        backend.onFollow = { _, sink in
            sink.open(id)
            ends.mutex.withLock { $0.append { sink.end(.failed("enough")) } }
            return {}
        }
        backend.onFollowChanges = { _, sink in
            sink.open()
            _ = sink.send(.position(1)) {}
            ends.mutex.withLock { $0.append { sink.end(.failed("enough")) } }
        }
        try await withServer(backend, configured { $0.limits.web.silence = .milliseconds(20) }) { url in
            for (method, path, start, sign) in [
                (HTTPMethod.post, "/v1/subscriptions", "", " "), (.get, "/v1/subscriptions?query=SELECT%201", "", ":\n"),
                (.post, "/v1/updates/t", "", " "), (.get, "/v1/changes", "{\"position\":1}\n", " "),
            ] {
                let body = method == .post ? "\"SELECT 1\"" : nil
                let head = "\(method.rawValue.uppercased()) \(path) HTTP/1.0\r\nhost: localhost\r\ncontent-type: application/json\r\n"
                let text = try await withConnection(to: url) { connection in
                    connection.write(head + "content-length: \(body?.utf8.count ?? 0)\r\n\r\n" + (body ?? ""))
                    let silent = await connection.text { $0.hasSuffix(sign + sign) }
                    ends.mutex.withLock { $0.removeLast() }()
                    return await silent + connection.text()
                }
                let answer = text[(try #require(text.firstRange(of: "\r\n\r\n"))).upperBound...]
                #expect(answer.hasPrefix(start + sign + sign), "\(path)")
                let values = answer.split(separator: "\n").filter { $0.contains("{") }
                #expect(values.last?.hasSuffix("{\"error\":\"enough\"}") == true, "\(path): \(answer)")
            }
        }
    }

    @Test("every change with its row before and after")
    func changes() async throws {
        var backend = ScriptedBackend()
        backend.onFollowChanges = { last, sink in
            let table = CommittedChanges.Table(name: "t", columns: ["id", "v"], key: [0])
            sink.open()
            _ = sink.send(.position(last ?? 0)) {}
            let event = RowChangeEvent(
                id: 6, commit: 7, table: table, before: nil, after: [.integer(1), .text(Array("x".utf8))], origin: nil)
            _ = sink.send(.changes([event])) {}
            _ = sink.send(.missing(tables: ["t", "u"], id: 8)) {}
            sink.end(.failed("enough"))
        }
        try await withServer(backend) { url in
            let answer = try await send(.get, url + "/v1/changes?after=5&tables=t")
            #expect(
                answer.text == """
                    {"position":5}
                    {"change":{"id":6,"commit":7,"table":"t","type":"insert","key":[1],"old":null,"new":{"id":1,"v":"x"}}}
                    {"missing":{"id":8,"tables":["t"]}}
                    {"error":"enough"}

                    """)
            #expect(try await send(.post, url + "/v1/changes", body: "1").status == 405)
        }
    }

    @Test("keys of a table's rows that change")
    func updates() async throws {
        var backend = ScriptedBackend()
        backend.onFollow = { table, sink in
            guard table == "a b", let id = SubscriptionID(Self.id) else { return {} }
            sink.open(id)
            _ = sink.send([ChangedKey(isDeleted: false, key: [.integer(1), .text("x")]), ChangedKey(isDeleted: true, key: [.integer(2)])]) {
            }
            sink.end(.failed("enough"))
            return {}
        }
        try await withServer(backend) { url in
            let answer = try await send(.post, url + "/v1/updates/a%20b")
            #expect(answer.text == "{\"notify\":[\"update\",[1,\"x\"]]}\n{\"notify\":[\"delete\",[2]]}\n{\"error\":\"enough\"}\n")
        }
    }
}
