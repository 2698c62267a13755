import PatinaAccess
import PatinaJSON
import TestSupport
import Testing

@testable import PatinaAgent
@testable import PatinaCore
@testable import PatinaProtocol
@testable import PatinaRuntime
@testable import PatinaStore

/// Goal: the commands about versions report the local state, and repair what they can. Method: a single real node, whose database has
/// traces of an actor that no other node knows, is queried over its socket in Corrosion's dialect.
@Suite("Admin socket and the bookkeeping")
struct AdminBookkeepingTests {
    private static let ghost = ActorID(high: 0x0A0A_0A0A_0A0A_4A0A, low: 0x8A0A_0A0A_0A0A_0A0A)
    private static let todo = SchemaFile(path: "todo.sql", text: "CREATE TABLE todo (id INTEGER NOT NULL PRIMARY KEY, title TEXT, done);")
    private static let later = SchemaFile(path: "later.sql", text: "CREATE TABLE later (id INTEGER NOT NULL PRIMARY KEY, note);")

    /// Version 1 is merged, 2 and 3 are missing, 4 is empty, 5 lacks its first chunk, 6 is buffered whole, and 7 waits for a table.
    ///
    /// - Returns: the chunks of version 5.
    private func plant(_ path: String) throws -> [Chunk] {
        var options = StoreOptions()
        options.identity = Self.ghost
        let writer = try Store(.file(path + "-ghost"), options: options)
        let store = try Store(.file(path), options: StoreOptions())
        defer { for each in [writer, store] { each.close() } }
        _ = try writer.applySchema([Self.todo, Self.later])
        _ = try store.applySchema([Self.todo])
        let large = "INSERT INTO todo VALUES " + (100..<200).map { "(\($0), hex(randomblob(2000)), 0)" }.joined(separator: ", ")
        let small = (1...4).map { "INSERT INTO todo VALUES (\($0), 'a', 0)" }
        let statements = small + [large, "INSERT INTO todo VALUES (90, 'b', 1), (91, 'b', 1)", "INSERT INTO later VALUES (1, 'c')"]
        let versions = try statements.map { try writer.transact([Statement($0)]).chunks }
        try #require(versions[4].count > 1)
        let chunks = versions[0] + versions[4].dropFirst() + versions[6]
        _ = try store.apply(VersionGroup(chunks: chunks, empties: [EmptyVersions(actor: Self.ghost, versions: 4...4)]))
        let site = try #require(store.replica.sites.ordinal(of: Self.ghost))
        try store.write { () throws(StoreError) in
            for chunk in versions[5] { try Bookkeeping.bufferChunk(store.connection, site: site, chunk) }
        }
        return versions[4]
    }

    private func withNode(_ body: (NodeRuntime, AdminClient, _ parts: [Chunk]) async throws -> Void) async throws {
        try await withTemporaryDirectory { directory in
            let parts = try plant("\(directory)/state.db")
            var configuration = RuntimeConfiguration(
                location: .file("\(directory)/state.db"),
                quic: QUICConfiguration(bind: Address(ipv4: 0x7F00_0001, port: 0), security: .plaintext))
            configuration.schema = [Self.todo]
            let logger = quietLog.logger(label: "test")
            let node = try await NodeRuntime.start(configuration, logger: logger)
            let socket = AdminSocket(
                path: "\(directory)/admin.sock", backend: node, log: quietLog, schemaPaths: [], logger: logger)
            var client = AdminClient(path: socket.path)
            client.dialect = .corrosion
            var failure: (any Error)?
            do {
                try socket.start()
                try await body(node, client, parts)
            } catch { failure = error }
            await socket.stop()
            await node.shutdown()
            if let failure { throw failure }
        }
    }

    /// The documents of an answer, with GHOST for the actor.
    private func ask(_ client: AdminClient, _ command: AdminCommand) async throws -> String {
        try await client.send(command).map { String(decoding: $0.json(), as: UTF8.self) }.joined().replacing("\(Self.ghost)", with: "GHOST")
    }

    private func lines(_ client: AdminClient, _ command: AdminCommand) async throws -> [String] {
        let lines = ScriptedBackend.Box(.init([String]()))
        _ = try await client.send(command) { _, message in lines.mutex.withLock { $0.append(message) } }
        return lines.mutex.withLock { $0 }.map { $0.replacing(Self.ghost.hexadecimal, with: "GHOST") }
    }

    @Test("admin socket: gaps, and what versions in part lack")
    func generate() async throws {
        try await withNode { node, client, parts throws in
            let lacking = #"[{"end":\#(parts[0].id.sequences.upperBound),"start":0}]"#
            #expect(
                try await ask(client, .syncState)
                    == #"{"actor_id":"\#(node.actor)","heads":{"GHOST":7},"last_cleared_ts":null,"need":{"GHOST":[{"end":3,"start":2}]},"#
                    + #""partial_need":{"GHOST":{"5":\#(lacking)}}}"#)
        }
    }

    @Test("admin socket: a version is merged, missing, empty, here in part, or not there yet")
    func versions() async throws {
        try await withNode { node, client, parts throws in
            let (first, last) = (parts[1].id.sequences.lowerBound, parts[1].id.lastSequence)
            let expected: [(UInt64, String)] = [
                (1, #"{"current":{"db_version":1,"last_seq":1}}"#), (3, "null"), (4, #""cleared or unkown""#), (8, "null"), (.max, "null"),
                (5, #"{"partial":{"last_seq":\#(last),"seqs":[[\#(first),\#(last)]],"ts":\#(parts[1].timestamp)}}"#),
            ]
            for (version, text) in expected { #expect(try await ask(client, .actorVersion(actor: Self.ghost, version: version)) == text) }
            #expect(try await ask(client, .actorVersion(actor: node.actor, version: 1)) == "null")
        }
    }

    @Test("admin socket: a version that is buffered whole is merged once, and others are refused with the reason")
    func buffered() async throws {
        try await withNode { _, client, _ throws in
            func process(_ version: UInt64) -> AdminCommand { .processBufferedChanges(actor: Self.ghost, version: version, chunkSize: 3) }
            let told = try await lines(client, process(6))
            #expect(told.first?.hasPrefix("chunk 1/1: seq 0..=3 done in ") == true)
            #expect(told.dropFirst() == ["finished processing buffered changes for actor GHOST version 6 (total rows: 4)"])
            #expect(try await ask(client, .actorVersion(actor: Self.ghost, version: 6)) == #"{"current":{"db_version":6,"last_seq":3}}"#)
            for version: UInt64 in [2, 5, 6] {
                await #expect(throws: AdminClient.Failure.refused("version not fully buffered")) { try await client.send(process(version)) }
            }
            await #expect { try await client.send(process(7)) } throws: { "\($0)".contains("unknown table later") }
            #expect(try await ask(client, .checkBookkeeping).contains(#""ok":true"#))
        }
    }

    @Test(
        "admin socket: a node that believes in more than its database has, or in less, is found out and put right",
        arguments: [true, false])
    func reconcile(believesMore: Bool) async throws {
        try await withNode { node, client, _ throws in
            if believesMore {
                await node.ask { $0.storeUpdated(StoreUpdate(changes: [.completed(Self.ghost, versions: 2...3)])) }
            } else {
                _ = try await node.writer.request(lane: .control, timeout: nil) { (store: Store) throws(StoreError) in
                    try store.apply(VersionGroup(chunks: [], empties: [EmptyVersions(actor: Self.ghost, versions: 2...3)]))
                }
            }
            let mismatch = AdminClient.Failure.refused("bookie mismatch: value_mismatch=1, only_in_memory=0, only_in_db=0")
            await #expect(throws: mismatch) { try await client.send(.checkBookkeeping) }
            let told = try await lines(client, .reconcileGaps)
            #expect(told.prefix(2) == ["reconciling gaps for 1 actors...", "collapsing ranges for GHOST"])
            #expect(told.last?.hasSuffix(believesMore ? "(deleted: 0, inserted: 1)" : "(deleted: 1, inserted: 0)") == true)
            #expect(try await ask(client, .checkBookkeeping).contains(#""ok":true"#))
            #expect(try await ask(client, .syncState).contains(#""need":{"GHOST""#) == believesMore)
        }
    }

    @Test("admin socket: what the store was given before the node went to another cluster is known to the node afterwards")
    func operationUnderWay() async throws {
        try await withNode { node, client, parts throws in
            var writer = Envelope(cluster: 0, kind: .broadcast).writer()
            writer.write(.eager, hops: 1, chunk: EncodedChunk(parts[0]).bytes)
            let (message, before) = (writer.bytes, try await node.ledger())
            // In one turn of the loop, so that the store's answer comes behind both.
            await node.ask { driver in
                driver.deliver(.messageReceived(from: Address(ipv4: 0x7F00_0001, port: 1), bytes: message))
                driver.join(cluster: 3, stored: before)
            }
            #expect(node.cluster == 3)
            #expect(await node.waitUntilSeen(ReadPosition("\(Self.ghost):5")!, timeout: .seconds(60)))
            #expect(try await ask(client, .checkBookkeeping).contains(#""ok":true"#))
        }
    }
}
