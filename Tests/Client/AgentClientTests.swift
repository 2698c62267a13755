// Goal: calls and their answers, over real sockets.
// Method: our HTTP server with a scripted node behind it.

import PatinaAccess
import PatinaClient
import PatinaFeeds
import PatinaHTTP
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore
import Synchronization
import TestSupport
import Testing

@Suite("Agent client")
struct AgentClientTests {
    private func withClient(_ backend: ScriptedBackend = ScriptedBackend(), _ body: (AgentClient) async throws -> Void) async throws {
        let loop = try EventLoop.start(named: "test")
        let server = HTTPServer(.init(), backend: backend, loop: loop, logger: .silent)
        let address = try server.start(on: loopback)
        do {
            try await body(try AgentClient("http://\(address)"))
        } catch {
            await server.shutdown(grace: .zero)
            throw error
        }
        await server.shutdown(grace: .zero)
        await loop.stop()
    }

    @Test("client: values come back as they went")
    func roundTrip() async throws {
        let values: [Value] = [
            .null, .integer(.min), .integer(.max), .real(-0.0), .real(1), .real(1e300), .text("é\n\u{0}"), .blob([0, 255]),
        ]
        try await withClient { client in
            let rows = try await client.query("S", .positional(values)).all()
            #expect(rows.map(\.values) == [values])
            #expect(try await client.query("S", [5]).one(as: Int.self) == 5)
        }
    }

    @Test("client: a transaction is sent again under its key, and says who has it; a query waits for it")
    func retries() async throws {
        let attempts = ScriptedBackend.Box(Mutex(0))
        var backend = ScriptedBackend()
        backend.confirmation = ConfirmedVersion(version: 12, holders: [ActorID(high: 1, low: 2)], missing: [])
        backend.onTransact = { (_, _) async throws(StoreError) in
            let attempt = attempts.mutex.withLock { count in
                count += 1
                return count
            }
            if attempt < 3 { throw .busy(message: "too many transactions wait") }
            var outcome = ScriptedBackend.outcome(1)
            outcome.results[0].rows = ReturnedRows(columns: ["id", "data"], rows: [[.integer(7), .blob([1])]])
            return outcome
        }
        try await withClient(backend) { client in
            var client = client
            client.reconnect.firstPause = .milliseconds(1)
            let reply = try await client.execute("A", options: ExecuteOptions(wait: .nodes(1)))
            #expect(reply.holders == [ActorID(high: 1, low: 2)] && reply.missing == [] && !reply.isRepeated)
            #expect(reply.results[0].rows.map(\.values) == [[.integer(7), .blob([1])]])
            #expect(try await client.query("S", [1], after: reply).one(as: Int.self) == 1)
            #expect(try await client.ready())
        }
        #expect(attempts.mutex.withLock { $0 } == 3)
    }

    @Test("client: refusals carry the agent's words, and what was asked")
    func refusals() async throws {
        var backend = ScriptedBackend()
        backend.onTransact = { (_, _) async throws(StoreError) in throw .sqlite(code: 1, message: "no such table: t", sql: nil) }
        backend.onQuery = { (_, _) async throws(StoreError) in throw .notReadOnly }
        try await withClient(backend) { client in
            func refusal(_ body: () async throws(AgentClientError) -> Void) async -> (status: Int, reason: String, text: String)? {
                do throws(AgentClientError) { try await body() } catch {
                    if case .refused(_, let status, let reason) = error { return (status, reason, "\(error)") }
                }
                return nil
            }
            let failed = try #require(await refusal { () throws(AgentClientError) in try await client.execute("A") })
            #expect(failed.status == 500 && failed.reason == "rusqlite: no such table: t")
            #expect(
                failed.text.hasPrefix("POST http://127.0.0.1:")
                    && failed.text.hasSuffix("/v1/transactions: 500, no such table: t"))
            let empty = try #require(await refusal { () throws(AgentClientError) in try await client.execute([]) })
            #expect(empty.status == 400 && empty.reason == "at least 1 statement is required")
            let query = try #require(await refusal { () throws(AgentClientError) in _ = try await client.query("A").all() })
            #expect(query.status == 400 && query.reason == "statement is not readonly")
        }
    }

    @Test("client: an error in the middle is thrown after the rows before it, and is the end")
    func interrupted() async throws {
        var backend = ScriptedBackend()
        backend.onQuery = { (_, _) async throws(StoreError) in
            let rows = ScriptedBackend.rows(columns: ["a"], [[.integer(1)]])
            return RowBatches(columns: ["a"]) { () async throws(StoreError) in
                guard let batch = try await rows.next() else { throw .interrupted }
                return batch
            }
        }
        try await withClient(backend) { client in
            var iterator = client.query("S").makeAsyncIterator()
            let first = try await iterator.next()
            #expect(first?.values == [.integer(1)])
            do {
                _ = try await iterator.next()
                Issue.record("the query did not fail")
            } catch {
                #expect("\(error)".hasSuffix("/v1/queries: the query failed after its first rows: interrupted"))
            }
            let end = try await iterator.next()
            #expect(end == nil)
        }
    }

    @Test("client: one row, the first, or none")
    func cardinality() async throws {
        var backend = ScriptedBackend()
        backend.onQuery = { (statement, _) async throws(StoreError) in
            ScriptedBackend.rows(columns: ["a"], (0..<(Int(statement.sql) ?? 0)).map { [.integer(Int64($0))] })
        }
        try await withClient(backend) { client in
            let (none, first) = (try await client.query("0").first(), try await client.query("2").first(as: Int.self))
            #expect(none == nil && first == 0)
            let (one, all) = (try await client.query("1").one(as: Int.self), try await client.query("3").all(as: Int.self))
            #expect(one == 0 && all == [0, 1, 2])
            for (sql, word) in [("0", "no row"), ("2", "more than one row")] {
                await #expect(throws: AgentClientError.misuse("the query gave \(word) where one was expected")) {
                    try await client.query(sql).one()
                }
            }
        }
    }

    @Test("client: leaving a loop closes the connection")
    func leaving() async throws {
        let id = try #require(SubscriptionID("00112233-4455-6677-8899-aabbccddeeff"))
        let gone = OneShot<Void>()
        var backend = ScriptedBackend()
        backend.onSubscribe = { _, sink in
            sink.open(id, hash: 1)
            _ = sink.send(.columns(["a"])) {}
            _ = sink.send(.endOfRows(time: .zero, lastChange: 0)) {}
            // Letting the sink go would end the answer.
            return { withExtendedLifetime(sink) { gone.complete(()) } }
        }
        try await withClient(backend) { client in
            func follow() async throws { for try await event in client.subscribe("S") where event == .ready { break } }
            try await follow()
            let isGone = await gone.wait(atMost: .seconds(10)) != nil
            #expect(isGone)
        }
    }

    @Test("client: an unreachable agent is reported at once by the health call, and by streams after their retries")
    func unreachable() async throws {
        let port = try HeldPort()
        var client = try AgentClient("http://\(port.address)")
        client.reconnect.firstPause = .milliseconds(1)
        let expected = AgentClientError.unreachable(request: "GET http://\(port.address)/v1/health", reason: "Connection refused")
        await #expect(throws: expected) { try await client.health() }
        #expect("\(expected)".hasSuffix("the agent cannot be reached (Connection refused). Is it running, and is this its api.bind_addr?"))
        await #expect(throws: AgentClientError.self) { for try await _ in client.subscribe("SELECT 1", restart: true) {} }
    }
}
