// Goal: what the client says of a write is true, for every row of docs/reference/errors.md; reads and streams outlast what passes.
// Method: a real agent in this process behind a proxy that loses, replaces and withholds responses; its table shows what happened.

import Foundation
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaWeb
import Synchronization
import TestSupport
import Testing

@testable import PatinaAgent
@testable import PatinaClient

/// A client that wastes no time between attempts.
func hastyClient(_ url: String) throws -> AgentClient {
    var client = try AgentClient(url)
    client.reconnect = ReconnectOptions(firstPause: .milliseconds(1), longestPause: .milliseconds(5), attempts: 20)
    return client
}

func withRealAgent(_ body: (_ url: String) async throws -> Void) async throws {
    try await withTemporaryDirectory { directory in
        let agent = try RealAgent(in: directory)
        try await agent.run { try await body(agent.url) }
    }
}

/// `.broken` for an error of that case, `result` for none.
func outcome(_ body: () async throws -> Void) async -> String {
    do { try await body() } catch { return "." + (Mirror(reflecting: error).children.first?.label ?? "cancelled") }
    return "result"
}

@Suite("Client and failures")
struct FailureTests {
    private static let busy = Gateway.Deed.answer(503, "max concurrency limit reached")
    private static let locked = Gateway.Deed.answer(500, #"{"results":[{"error":"rusqlite: database is locked"}]}"#)
    private static let rows = "{\"columns\":[\"a\"]}\n{\"row\":[1,[7]]}\n{\"eoq\":{\"time\":0}}\n"

    /// What the proxy does in each kind of failure.
    private static let plays: [String: [Gateway.Deed]] = [
        "misuse": [.pass], "unreachable": [.pass], "untrusted": [.pass], "denied": [.answer(401, "")], "busy": [busy], "failed": [.pass],
        "key-taken": [.pass], "lost-once": [.lose, .pass], "rows-lost": [.lose, .pass], "not-durable": [.pass], "lost": [.lose],
        "silent": [.hang], "gateway": [.replace(504, ""), .replace(503, "upstream connect error"), .replace(500, "<html>")],
        "storage-failed": [
            .replace(500, #"{"results":[{"error":"state.db was removed"}],"code":"outcome_unknown"}"#),
            .replace(500, #"{"results":[{"error":"rusqlite: disk I/O error"}]}"#),
        ], "lost-then-hindered": [.lose, locked],
        "garbled": [.replace(200, "<html>"), .replace(200, "{\"results\":[{}]}")], "lost-then-unreachable": [.loseAndEnd],
        "lost-then-busy": [.lose, busy], "lost-then-denied": [.lose, .answer(401, "")], "lost-then-failed": [.lose, .pass],
    ]

    @Test("failures: errors carry the agent's code, also after the first row")
    func codes() async throws {
        func code(_ body: () async throws -> Void) async -> ErrorCode? {
            do { try await body() } catch { return (error as? CodedError)?.code }
            return nil
        }
        try await withRealAgent { url in
            let client = try AgentClient(url)
            #expect(await code { _ = try await client.withErrorCodes.execute("DELETE FROM absent") } == .noSuchTable)
            #expect(await code { for try await _ in client.query("SELEC 1").withErrorCodes {} } == .syntaxError)
            #expect(await code { for try await _ in client.subscribe("SELECT * FROM absent").withErrorCodes {} } == .noSuchTable)
            let failsLater = "SELECT json(column1) FROM (VALUES ('1'), ('{'))"
            #expect(await code { for try await _ in client.query(failsLater).withErrorCodes {} } == .invalidStatement)
        }
    }

    @Test("failures: every row of the manual's table is so")
    func table() async throws {
        let page = URL(fileURLWithPath: #filePath).appending(path: "../../../docs/reference/errors.md").standardized
        let section = try String(contentsOf: page, encoding: .utf8).components(separatedBy: "## Outcome of a failed transaction")[1]
        let rows = section.split(separator: "\n").filter { $0.hasPrefix("| `") }
            .map { $0.split(separator: "|").map { $0.trimmingCharacters(in: [" ", "`"]) } }
        #expect(Set(rows.map { $0[0] }) == Set(Self.plays.keys))
        try await withRealAgent { url in
            let direct = try AgentClient(url)
            for row in rows {
                let (kind, deeds) = (row[0], try #require(Self.plays[row[0]]))
                let gateway = try Gateway(to: url) { number, _ in deeds[min(number, deeds.count - 1)] }
                let said = try await play(kind, through: gateway.url, beside: direct)
                #expect(said == row[6], "\(kind)")
                let count = try await direct.query("SELECT count(*) FROM notes WHERE text = ?", [kind]).one(as: Int.self)
                #expect(count == (row[2] == "not run" || kind == "silent" ? 0 : 1), "\(kind) is \(row[2])")
                // There is no agent to count.
                if kind.hasSuffix("unreachable") { continue }
                #expect((gateway.seen.count > 1) == (row[3] == "yes"), "\(kind)")
            }
        }
    }

    private func play(_ kind: String, through url: String, beside direct: AgentClient) async throws -> String {
        var client = try hastyClient(url)
        var statements = [Statement("INSERT INTO notes (text) VALUES (?)", [kind])]
        var options = ExecuteOptions()
        let nobody = try HeldPort()
        defer { withExtendedLifetime(nobody) {} }
        switch kind {
        case "misuse": options.idempotencyKey = "order 17\r\nx-other: 1"
        case "unreachable": client = try hastyClient("http://\(nobody.address)")
        case "untrusted": return try await untrusted(statements)
        case "failed": statements.append("DELETE FROM nope")
        // Of which only the answer's code says what it is.
        case "lost-then-failed": statements.append("SELECT json('{')")
        case "key-taken":
            options.idempotencyKey = kind
            try await direct.execute("SELECT 1", options: options)
        case "rows-lost": statements.append("SELECT hex(zeroblob(40000))")
        case "not-durable": (options.wait, options.waitTimeout) = (.nodes(1), .milliseconds(10))
        case "silent": client.timeout = .milliseconds(200)
        default: break
        }
        return await outcome { try await client.execute(statements, options: options) }
    }

    private func untrusted(_ statements: [Statement]) async throws -> String {
        try await withTemporaryDirectory { directory in
            let ca = AgentConfiguration.KeyPair(certificate: "\(directory)/ca.pem", key: "\(directory)/ca.key")
            let files = TLSKeyFiles(certificate: "\(directory)/own.pem", key: "\(directory)/own.key")
            try Certificates.generateCA(certificate: ca.certificate, key: ca.key)
            try Certificates.generateServer(hosts: ["127.0.0.1"], ca: ca, certificate: files.certificate, key: files.key)
            let server = WebServer(handler: Nobody(), identity: try ServerIdentity(.init(server: files)), loop: .shared, logger: .silent)
            var client = try AgentClient("https://\(try server.start(on: loopback))")
            // Who waits for another attempt is cancelled.
            client.reconnect = ReconnectOptions(firstPause: .seconds(3_600), longestPause: .seconds(3_600))
            let said = await within(.seconds(20)) { [client] in try await client.execute(statements) }
            await server.shutdown(grace: .zero)
            return said
        }
    }

    private struct Nobody: WebHandler {
        func accept(_ head: RequestHead) -> Acceptance { .refuse(Response(status: 404)) }
        func tooLarge(_ head: RequestHead, limit: Int) -> Response { Response(status: 413) }
        func answer(_ request: Request, _ exchange: Exchange) {}
    }

    /// The outcome of what would otherwise hang: `.cancelled` then.
    private func within(_ limit: Duration, _ body: @escaping @Sendable () async throws -> Void) async -> String {
        let (task, said) = (Task { await outcome(body) }, OneShot<String>())
        Task { said.complete(await task.value) }
        defer { task.cancel() }
        return await said.wait(atMost: limit) ?? ".cancelled"
    }

    @Test("failures: a key in doubt stays so from call to call, until the agent says what became of it")
    func doubt() async throws {
        let taken = Gateway.Deed.answer(422, #"{"results":[{"error":"the idempotency key belongs to another transaction"}]}"#)
        let done = Gateway.Deed.answer(200, #"{"results":[{"rows_affected":0}]}"#)
        let gateway = try Gateway(Self.locked, .answer(503, ""), Self.busy, taken, Self.locked, done, Self.busy)
        var options = ExecuteOptions(idempotencyKey: "order-17")
        options.retries = 0
        let client = try hastyClient(gateway.url)
        for expected in [".refused", ".broken", ".broken", ".refused", ".broken", "result", ".refused"] {
            #expect(await outcome { try await client.execute("A", options: options) } == expected)
        }
        #expect(gateway.seen.count == 7)
    }

    @Test("failures: the key of a call that was cancelled is in doubt")
    func cancelled() async throws {
        let gateway = try Gateway(.hang, .answer(401, ""))
        let client = try hastyClient(gateway.url)
        let send: @Sendable (String) async -> String = { key in
            await outcome { try await client.execute("A", options: ExecuteOptions(idempotencyKey: key)) }
        }
        let first = Task { await send("order-17") }
        #expect(await eventually { gateway.seen.count == 1 })
        first.cancel()
        #expect(await [first.value, send("order-17"), send("order-18")] == [".cancelled", ".broken", ".refused"])
        withExtendedLifetime(gateway) {}
    }

    @Test("failures: keys of the program's, and ids of changes, are those of the first agent")
    func firstAgent() async throws {
        let (first, second) = (try Gateway(Self.busy), try Gateway(.answer(401, "")))
        var client = try AgentClient([first.url, second.url])
        client.reconnect = try hastyClient(first.url).reconnect
        _ = await outcome { try await client.execute("A", options: ExecuteOptions(idempotencyKey: "order-17")) }
        _ = await outcome { for try await _ in client.changes(restart: true) {} }
        #expect(first.seen.count == 14 && second.seen.isEmpty)
    }

    @Test("failures: an alert of TLS that may follow a request does not say that it was not sent")
    func alert() async {
        for (alert, expected) in [("Internal error", ".broken"), ("Bad record MAC", ".broken"), ("Certificate is bad", ".unreachable")] {
            #expect(await outcome { throw AgentClientError(.refused(reason: "the peer refused: \(alert)"), "here") } == expected)
        }
    }

    @Test("failures: rows that an older agent omits from a repeated response are not mistaken for an empty result")
    func rowsOfFormerAgents() async throws {
        let gateway = try Gateway(.answer(200, #"{"results":[{"rows_affected":9,"time":0}],"time":0,"version":1,"repeated":true}"#))
        let client = try hastyClient(gateway.url)
        #expect(await outcome { try await client.execute("UPDATE notes SET text = 'me' returning id") } == ".lost")
        #expect(await outcome { try await client.execute("/* select */ UPDATE notes SET text = 'returning'") } == "result")
    }

    @Test("failures: a transaction gets the time that it has asked the agent for")
    func longWait() async throws {
        try await withRealAgent { url in
            var (client, options) = (try hastyClient(url), ExecuteOptions())
            client.timeout = .milliseconds(1)
            options.timeout = .seconds(60)
            let slow = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000000) SELECT count(*) FROM n"
            #expect(await outcome { try await client.execute(slow, options: options) } == "result")
        }
    }

    @Test("failures: a refused connection means that nothing was sent")
    func neverConnected() async throws {
        try await withTemporaryDirectory { directory in
            let listener = try Sockets.listen(onUnix: "\(directory)/s")
            #expect(listen(listener, 0) == 0)
            var descriptors = [listener]
            while let descriptor = try? Sockets.connectNonBlocking(toUnix: "\(directory)/s") { descriptors.append(descriptor) }
            defer { for descriptor in descriptors { close(descriptor) } }
            var client = try hastyClient("unix:\(directory)/s")
            client.timeout = .milliseconds(400)
            #expect(await outcome { try await client.execute("A") } == ".unreachable")
        }
    }

    @Test("failures: a query is sent again until its first row, and not after it")
    func reads() async throws {
        let columns = Gateway.Deed.answer(200, "{\"columns\":[\"a\"]}\n")
        let gateway = try Gateway(Self.busy, .answer(502, "Bad Gateway"), columns, .answer(200, Self.rows))
        #expect(try await hastyClient(gateway.url).query("S").all(as: Int.self) == [7])
        let cutting = try Gateway(.answer(200, "{\"columns\":[\"a\"]}\n{\"row\":[1,[7]]}\n"))
        #expect(await outcome { _ = try await hastyClient(cutting.url).query("S").all() } == ".broken")
        #expect(gateway.seen.count == 4 && cutting.seen.count == 1)
    }

    @Test("failures: of 200 queries at once 64 are sent")
    func manyReads() async throws {
        let gateway = try Gateway(.hang)
        let client = try hastyClient(gateway.url)
        let tasks = (0..<200).map { _ in Task { await outcome { _ = try await client.query("S").all() } } }
        #expect(await eventually { gateway.seen.count >= 64 })
        // Behind all that were let through.
        _ = await within(.milliseconds(300)) { try await client.execute("A") }
        #expect(gateway.seen.count { $0.target.hasPrefix("/v1/queries") } == 64)
        for task in tasks { task.cancel() }
        for task in tasks { #expect(await task.value == ".cancelled") }
    }

    @Test("failures: a query whose agent stands still in the middle ends by itself")
    func stalledRead() async throws {
        let gateway = try Gateway(.stall([], "{\"columns\":[\"a\"]}\n{\"row\":[1,[7]]}\n"))
        var client = try hastyClient(gateway.url)
        client.timeout = .milliseconds(500)
        let said = await within(.seconds(20)) { [client] in _ = try await client.query("S").all() }
        #expect(said == ".broken")
        withExtendedLifetime(gateway) {}
    }

    @Test("failures: a stream waits for an agent that is starting, and ends at once with a refusal")
    func starting() async throws {
        let gateway = try Gateway(.answer(502, ""), Self.busy, .stall([], "{\"position\":5}\n"), .answer(401, ""))
        var feed = try hastyClient(gateway.url).changes().makeAsyncIterator()
        #expect(try await feed.next() == .begin(id: 5, reason: nil))
        #expect(await outcome { for try await _ in try hastyClient(gateway.url).changes() {} } == ".refused")
        #expect(gateway.seen.count == 4)
    }

    @Test("failures: a table that is not there is no loss of changes; a place that is gone is")
    func noSuchTable() async throws {
        try await withRealAgent { url in
            let (client, former) = (try hastyClient(url), try Gateway(.answer(400, #"{"error":"no such table: nope"}"#)))
            for client in [client, try hastyClient(former.url)] {
                #expect(await outcome { for try await _ in client.changes(after: 1, tables: ["nope"]) {} } == ".refused")
            }
            #expect(await outcome { for try await _ in client.changes(after: 1, tables: ["notes"]) {} } == ".lost")
            withExtendedLifetime(former) {}
        }
    }

    @Test("failures: text that is no UTF-8, and an empty token, are refused by name")
    func unsendable() async throws {
        let gateway = try Gateway(.answer(200, Self.rows))
        await #expect(throws: AgentClientError.misuse("parameter 2 is text that is not UTF-8, which JSON cannot carry: pass it as a blob"))
        {
            try await hastyClient(gateway.url).query("S", .positional([.null, .text([0xFF])])).all()
        }
        #expect(await outcome { _ = try AgentClient(gateway.url, token: "") } == ".misuse")
    }
}
