import Foundation
import PatinaAccess
import PatinaClient
import PatinaIO
import PatinaProtocol
import PatinaStore
import TestSupport
import Testing

@testable import PatinaAgent

/// Agents with the real node behind them: a database file, a UDP socket, certificates.
@Suite("Agent with a real node")
struct LiveAgentTests {
    private func configuration(_ directory: String, name: String = "a", security: AgentConfiguration.Security = .plaintext) throws
        -> AgentConfiguration
    {
        let schema = "\(directory)/schema.sql"
        makeFile(schema, Array("CREATE TABLE notes (id INTEGER NOT NULL PRIMARY KEY, text TEXT NOT NULL DEFAULT '', data BLOB);".utf8))
        var configuration = AgentConfiguration(
            database: .init(path: "\(directory)/\(name).db"), api: .init(bind: [loopback]),
            gossip: .init(bind: loopback, security: security))
        configuration.database.schemaPaths = [schema]
        configuration.database.cacheKiB = 1_024
        configuration.admin.socketPath = "\(directory)/\(name).sock"
        return configuration
    }

    private func withAgent(_ configuration: AgentConfiguration, _ body: @escaping @Sendable (AgentAddresses) async throws -> Void)
        async throws
    {
        var agent = Agent(configuration: configuration, log: quietLog, environment: [:])
        agent.signals = []
        try await withRunningAgent(agent, body)
    }

    /// What an agent that cannot start says.
    private func failure(_ configuration: AgentConfiguration) async -> String {
        var agent = Agent(configuration: configuration, log: quietLog, environment: [:])
        agent.signals = []
        do {
            let running = Task { [agent] in try await agent.run() }
            let deadline = Task {
                try await Task.sleep(for: .seconds(30))
                running.cancel()
            }
            try await running.value
            deadline.cancel()
            return "it started"
        } catch {
            return "\(error)"
        }
    }

    private func rows(_ client: AgentClient, _ sql: String) async throws -> [[Value]] {
        try await client.query(sql).all().map(\.values)
    }

    @Test("live: rows are written, read, counted and survive a restart")
    func oneAgent() async throws {
        try await withTemporaryDirectory { directory in
            let configuration = try configuration(directory)
            let values: [Value] = [.integer(7), .text("é\n"), .blob([0, 255])]
            try await withAgent(configuration) { addresses in
                let client = AgentClient(address: addresses.api[0])
                let insert = Statement("INSERT INTO notes (id, text, data) VALUES (?, ?, ?)", .positional(values))
                let reply = try await client.execute([insert, Statement("UPDATE notes SET text = text WHERE id = 0")])
                #expect(reply.results.map(\.rowsAffected) == [1, 0] && reply.version == 1)
                #expect(try await rows(client, "SELECT id, text, data FROM notes") == [values])
                await #expect(throws: AgentClientError.self) { try await client.execute([insert]) }
                await #expect(throws: AgentClientError.self) { try await client.query("DELETE FROM notes").all() }
                let statistics = try await client.tableStatistics(of: ["notes", "nothing"])
                #expect(statistics.rows == 1 && statistics.unknownTables == ["nothing"])
                #expect(try await client.health().members == 1)
                let members = try await AdminClient(path: addresses.adminSocket).send(.members)
                #expect(members.count == 1 && members[0]["state"]?["addr"]?.string == "\(addresses.gossip)")
                #expect(try await AdminClient(path: addresses.adminSocket).send(.reload(allowDestructive: false)).isEmpty)
                #expect(try await AdminClient(path: addresses.adminSocket).send(.syncState).first?["heads"] != nil)
            }
            try await withAgent(configuration) { addresses in
                let client = AgentClient(address: addresses.api[0])
                let kept = try await rows(client, "SELECT id, text, data FROM notes")
                #expect(kept == [values])
                let reply = try await client.execute([Statement("DELETE FROM notes")])
                #expect(try #require(reply.version) > 1)
            }
        }
    }

    @Test("live: no interface reports skipped version numbers as gaps")
    func skippedNumbers() async throws {
        try await withTemporaryDirectory { directory in
            let configuration = try configuration(directory)
            for start in 1...2 {
                try await withAgent(configuration) { addresses in
                    let client = AgentClient(address: addresses.api[0])
                    let version = try #require(try await client.execute([Statement("INSERT INTO notes (id) VALUES (\(start))")]).version)
                    #expect(start == 1 ? version == 1 : version > 1_000)
                    #expect(try await rows(client, "SELECT db_version FROM crsql_db_versions") == [[.integer(Int64(version))]])
                    #expect(try await rows(client, "SELECT * FROM __corro_bookkeeping_gaps") == [])
                    #expect(try await client.health().gaps == 0)
                }
                // Without it the numbers go on from the clock.
                try FileManager.default.removeItem(atPath: "\(configuration.database.path).reservation")
            }
        }
    }

    @Test("live: a transaction that the end of the agent takes back is refused, and not there afterwards")
    func takenBack() async throws {
        try await withTemporaryDirectory { directory in
            let configuration = try configuration(directory)
            let node = try await startRuntime(configuration, .silent)
            // The second statement never ends.
            let statements = [
                Statement("INSERT INTO notes (id) VALUES (1)"),
                Statement(
                    "INSERT INTO notes (id) WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT i FROM n WHERE i < 0"),
            ]
            let answer = OneShot<StoreError?>()
            _ = node.sql(for: .anonymous).transact(statements, key: nil, timeout: nil) { result in
                if case .failure(let error) = result { answer.complete(error) } else { answer.complete(nil) }
            }
            await node.shutdown()
            // Which the API answers with 503.
            #expect(await answer.wait() == .closed)
            try await withAgent(configuration) { addresses in
                let left = try await rows(AgentClient(address: addresses.api[0]), "SELECT id FROM notes")
                #expect(left == [])
            }
        }
    }

    @Test("live: what is written at one agent is read at another, over mutual TLS")
    func twoAgents() async throws {
        try await withTemporaryDirectory { directory in
            let ca = AgentConfiguration.KeyPair(certificate: "\(directory)/ca.pem", key: "\(directory)/ca.key")
            let server = AgentConfiguration.KeyPair(certificate: "\(directory)/s.pem", key: "\(directory)/s.key")
            let client = AgentConfiguration.KeyPair(certificate: "\(directory)/c.pem", key: "\(directory)/c.key")
            try Certificates.generateCA(certificate: ca.certificate, key: ca.key)
            try Certificates.generateServer(hosts: ["127.0.0.1"], ca: ca, certificate: server.certificate, key: server.key)
            try Certificates.generateClient(ca: ca, certificate: client.certificate, key: client.key)
            let security = AgentConfiguration.Security.mutual(server: server, ca: ca.certificate, client: client)
            let first = try configuration(directory, name: "a", security: security)
            try await withAgent(first) { addresses in
                var second = try configuration(directory, name: "b", security: security)
                second.gossip.bootstrap = ["\(addresses.gossip)"]
                try await withAgent(second) { others in
                    let here = AgentClient(address: addresses.api[0])
                    let there = AgentClient(address: others.api[0])
                    _ = try await here.execute([Statement("INSERT INTO notes (id, text) VALUES (1, 'hello')")])
                    var found: [[Value]] = []
                    for _ in 0..<600 where found.isEmpty {
                        found = try await rows(there, "SELECT text FROM notes WHERE id = 1")
                        if found.isEmpty { try await Task.sleep(for: .milliseconds(50)) }
                    }
                    #expect(found == [[.text("hello")]])
                    #expect(try await there.health().members == 2)
                }
            }
        }
    }

    @Test("live: what keeps an agent from starting is one line that names it")
    func failures() async throws {
        try await withTemporaryDirectory { directory in
            var broken = try configuration(directory)
            broken.database.path = "\(directory)/garbage.db"
            makeFile(broken.database.path, Array(repeating: 0x5A, count: 8_192))
            let garbage = await failure(broken)
            #expect(garbage.hasPrefix("db.path: cannot open the database \(directory)/garbage.db: "))
            broken.database.path = "\(directory)/garbage.db/state.db"
            let missing = await failure(broken)
            #expect(missing.hasPrefix("db.path: cannot open the database \(directory)/garbage.db/state.db: cannot create "))

            var schema = try configuration(directory)
            schema.database.schemaPaths = ["\(directory)/bad.sql"]
            makeFile("\(directory)/bad.sql", Array("CREATE TABLE t (\n".utf8))
            let bad = await failure(schema)
            #expect(bad.hasPrefix("db.schema_paths: \(directory)/bad.sql:"))

            var certificates = try configuration(directory)
            certificates.gossip.security = .server(.init(certificate: "\(directory)/no.pem", key: "\(directory)/no.key"), ca: nil)
            let unreadable = await failure(certificates)
            #expect(unreadable.hasPrefix("gossip.tls: \(directory)/no.pem: "))

            var bootstrap = try configuration(directory)
            bootstrap.gossip.bootstrap = ["host:port:x"]
            let entry = await failure(bootstrap)
            #expect(entry.hasPrefix("gossip.bootstrap: "))

            try await withAgent(try configuration(directory)) { addresses in
                var busy = try configuration(directory, name: "b")
                busy.gossip.bind = addresses.gossip
                let reason = await failure(busy)
                #expect(reason.hasPrefix("gossip.bind_addr: cannot listen on \(addresses.gossip): "))
                #expect(!reason.contains("\n"))
            }
        }
    }
}
