// Goal: lists of agents, heartbeats, waiting with a limit, blobs, adapters, tokens that change, an agent for tests.
// Method: real agents, and a proxy that imitates older releases and agents that hang.

import Foundation
import PatinaClient
import PatinaWeb
import Synchronization
import TestSupport
import Testing

// As the manual has them.
extension UUID: ColumnValue {
    public init?(columnValue: Value) { self.init(uuidString: String(columnValue: columnValue) ?? "") }
    public var columnValue: Value { uuidString.lowercased().columnValue }
}

extension Date: ColumnValue {
    public init?(columnValue: Value) { try? self.init(String(columnValue: columnValue) ?? "", strategy: .iso8601) }
    public var columnValue: Value { formatted(.iso8601).columnValue }
}

extension Decimal: ColumnValue {
    public init?(columnValue: Value) { self.init(string: String(columnValue: columnValue) ?? "") }
    public var columnValue: Value { description.columnValue }
}

@Suite("Client comforts")
struct ComfortTests {
    private func client(_ urls: String...) throws -> AgentClient {
        var client = try AgentClient(urls)
        client.reconnect = ReconnectOptions(firstPause: .milliseconds(1), longestPause: .milliseconds(5), attempts: 2_000)
        return client
    }

    @Test("agents: with one down all goes to the next; a transaction that may have run goes nowhere else")
    func list() async throws {
        try await withRealAgent { url in
            let down = try HeldPort()
            let writer = try client("http://\(down.address)", url)
            try await writer.execute("INSERT INTO notes (text) VALUES ('a')")
            #expect(try await client("http://\(down.address)", url).query("SELECT text FROM notes").all(as: String.self) == ["a"])
            var rows = try client("http://\(down.address)", url).live("SELECT text FROM notes", as: String.self).makeAsyncIterator()
            #expect(try await rows.next() == ["a"])

            let (losing, other) = (try Gateway(to: url, .loseAndEnd), try Gateway(to: url, .pass))
            #expect(await outcome { try await client(losing.url, other.url).execute("DELETE FROM notes") } == ".broken")
            #expect(losing.seen.count == 1 && other.seen.isEmpty)
        }
    }

    @Test("agents: a stream whose agent hangs reports it, restarts at the next agent, and reports that it is back")
    func hanging() async throws {
        try await withRealAgent { url in
            let fields = [HeaderField("patina-heartbeat", "1"), HeaderField("corro-query-id", "i")]
            let lines = "{\"columns\":[\"text\"]}\n\n{\"row\":[1,[\"old\"]]}\n{\"eoq\":{\"time\":0,\"change_id\":0}}\n\n"
            let gateway = try Gateway(.stall(fields, lines), .answer(502, ""))
            var client = try client(gateway.url, url)
            let told = ScriptedBackend.Box(Mutex([String]()))
            client.heartbeat = .seconds(1)
            client.onReconnect = { error, _ in told.mutex.withLock { $0.append("\(error)") } }
            client.onResume = { told.mutex.withLock { $0.append("back") } }
            var rows = client.live("SELECT text FROM notes", as: String.self).makeAsyncIterator()
            #expect(try await rows.next() == ["old"])
            #expect(try await rows.next(within: .seconds(60)) == [])
            let words = told.mutex.withLock { $0 }
            #expect(words.first?.contains("the request timed out") == true && words.last == "back")
            #expect(gateway.seen.first?.target == "/v1/subscriptions?batches=true&heartbeat=1")
        }
    }

    @Test("streams: who waits with a limit misses nothing")
    func waiting() async throws {
        try await withRealAgent { url in
            let client = try client(url)
            var events = client.updates(of: "notes").makeAsyncIterator()
            #expect(try await events.next(within: .seconds(60)) == .begin(reason: nil))
            for id in 1...4 {
                for _ in 0..<2 { #expect(try await events.next(within: .milliseconds(5)) == nil) }
                try await client.execute("INSERT INTO notes (id) VALUES (?)", [id])
                let event = id % 2 == 0 ? try await events.next() : try await events.next(within: .seconds(60))
                #expect(event == .update(key: [.integer(Int64(id))]))
            }
        }
    }

    @Test("values: large blobs travel in base64, and as numbers to an agent that refuses that")
    func blobs() async throws {
        try await withRealAgent { url in
            let blob = (0..<5_000).map { UInt8(truncatingIfNeeded: $0) }
            let present = try Gateway(to: url, .pass)
            let former = try Gateway(to: url) { _, request in request.body.contains("\"sql\"") ? .answer(422, "the wrong form") : .pass }
            for gateway in [present, former] {
                let client = try client(gateway.url)
                let reply = try await client.execute("SELECT :b", [":b": blob])
                #expect(reply.results[0].rows.first?.values == [Value.blob(blob)])
                #expect(try await client.query("SELECT ?", [blob]).one(as: [UInt8].self) == blob)
            }
            #expect(present.seen.map { $0.body.contains("base64") } == [true, true])
            #expect(former.seen.map { $0.body.contains("base64") } == [true, false, false])
        }
    }

    private enum Colour: String, ColumnValue { case red }

    @Test("values: types of one's own, and the columns of no rows, with an agent that the library starts")
    func adapters() async throws {
        let tests = URL(fileURLWithPath: try FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe"))
        let patina = tests.deletingLastPathComponent().appending(path: "patina").path(percentEncoded: false)
        try await AgentClient.withTestAgent(schema: "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, at, price, colour)", executable: patina)
        { client in
            #expect(try await client.query("SELECT id, at FROM t").table().columns == ["id", "at"])
            let (id, date, price) = (
                UUID(), Date(timeIntervalSince1970: 1_800_000_000), try #require(Decimal(string: "0.10000000000000000001"))
            )
            try await client.execute("INSERT INTO t VALUES (?, ?, ?, ?)", [id, date, price, Colour.red])
            let row = try await client.query("SELECT * FROM t").one()
            let read: (UUID, Date, Decimal, Colour) = (try row["id"], try row["at"], try row["price"], try row["colour"])
            #expect(read == (id, date, price, .red))
        }
        do {
            try await AgentClient.withTestAgent(schema: "CREATE TABEL t", executable: patina) { _ in _ = Issue.record("it started") }
        } catch AgentClientError.unreachable(_, let reason) {
            #expect(reason.contains("schema.sql"))
        }
    }

    @Test("tokens: one that changes is asked for before each attempt, and stays out of the log")
    func tokens() async throws {
        let gateway = try Gateway(.answer(503, "max concurrency limit reached"), .answer(200, #"{"results":[{"rows_affected":0}]}"#))
        var client = try client(gateway.url)
        let told = ScriptedBackend.Box(Mutex([String]()))
        client.log = { line in told.mutex.withLock { $0.append(line) } }
        client.tokenSource = {
            told.mutex.withLock { $0.append("asked") }
            return "secret"
        }
        try await client.execute("A")
        let lines = told.mutex.withLock { $0 }
        #expect(lines.map { $0 == "asked" } == [true, false, true] && lines[1].contains("retrying in") && !lines[1].contains("secret"))
        client.tokenSource = { "secret\n" }
        #expect(await outcome { try await client.execute("A") } == ".misuse")
        #expect(gateway.seen.count == 2)
    }
}
