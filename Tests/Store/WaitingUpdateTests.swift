// Goal: an update creates no row while the row's insert can still arrive, and the versions of built-in tables can be served on their own.
// Method: a store with an agent's options merges the versions of another in a chosen order.

import Testing

@testable import PatinaCore
@testable import PatinaStore

@Suite struct WaitingUpdateTests {
    private static let narrow = """
        CREATE TABLE svc (id INTEGER PRIMARY KEY, addr DEFAULT '', port DEFAULT 0); CREATE TABLE log (id INTEGER PRIMARY KEY, n);
        CREATE TABLE consul_kv (key TEXT PRIMARY KEY NOT NULL, value, flags);
        """
    private static let wide = narrow.replacing("port DEFAULT 0", with: "port DEFAULT 0, zone DEFAULT ''")
    private static let view = "SELECT addr || ':' || port FROM svc ORDER BY id"

    private func stores(_ name: String, writer: String = narrow, reader: String = narrow) throws -> (writer: Store, reader: Store) {
        let harness = StoreHarness("waiting-update-\(name)")
        let agent = try harness.store(2, schema: reader, chunkBytes: 256) {
            ($0.updatesAwaitInserts, $0.withholdsSharedChunks) = (true, false)
        }
        try agent.finishUpkeep()
        return (try harness.store(1, schema: writer, chunkBytes: 256), agent)
    }

    /// Does what a sync session does.
    private func sync(_ reader: Store, from writer: Store) throws {
        let required = reader.ledger.unapplied(among: writer.ledger.completeVersions)
        let wants = reader.ledger.lacking(required[writer.actor] ?? IntervalSet(), of: writer.actor).ranges
        let served = try writer.serve(wants.map { .versions(writer.actor, $0) })
        let group = VersionGroup(chunks: served.chunks, empties: served.empties, required: required)
        guard case .applied(_, []) = reader.perform(group.operation) else { throw StoreError.closed }
    }

    @Test(
        "waiting updates: a transaction is merged whole, in the commit of the insert that it overtook (rows, reinserted)",
        arguments: [1, 2_000], [false, true])
    func overtaken(rows: Int, isReinserted: Bool) throws {
        let (writer, reader) = try stores("overtaken-\(rows)-\(isReinserted)")
        if isReinserted { reader.take(try writer.run("INSERT INTO svc VALUES (1, 'old', 1)").chunks) }
        let insert = try writer.run(
            "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < \(rows)) REPLACE INTO svc SELECT i, 'a', 80 FROM n")
        reader.take(try writer.run("INSERT INTO log VALUES (1, 1)", "UPDATE svc SET port = 81").chunks)
        reader.take(try writer.run("UPDATE svc SET addr = 'b'").chunks)
        reader.take(try writer.run("INSERT INTO log VALUES (2, 2)").chunks)
        #expect(try reader.text(Self.view) == (isReinserted ? ["old:1"] : []))
        #expect(try reader.text("SELECT n || '' FROM log") == ["2"] && reader.waitingVersions == 2)

        reader.take(insert.chunks)
        #expect(try reader.text(Self.view) == Array(repeating: "b:81", count: rows))
        #expect(reader.ledger.fingerprint == writer.ledger.fingerprint && reader.waitingVersions == 0)
        try reader.expectSound()
    }

    @Test("waiting updates: they wait as long as their insert is deferred (come by sync)", arguments: [false, true])
    func rollout(comesBySync: Bool) throws {
        let (writer, reader) = try stores("rollout-\(comesBySync)", writer: Self.wide)
        reader.take(try writer.run("INSERT INTO svc (id, addr, port) VALUES (1, 'a', 80)").chunks)
        let update = try writer.run("UPDATE svc SET addr = 'b'")
        if comesBySync { try sync(reader, from: writer) } else { reader.take(update.chunks) }
        for _ in 0..<20 { reader.noteNothingMissing() }
        try reader.finishUpkeep()
        #expect(try reader.text(Self.view) == [] && reader.waitingVersions == 2)

        _ = try reader.applySchema([SchemaFile(path: "s", text: Self.wide)])
        try reader.finishUpkeep()
        #expect(try reader.text(Self.view) == ["b:80"] && reader.waitingVersions == 0)
    }

    @Test("waiting updates: an insert under an older schema does not wait")
    func olderWriter() throws {
        let (writer, reader) = try stores("older", reader: Self.wide)
        reader.take(try writer.run("INSERT INTO svc VALUES (1, 'a', 80)").chunks)
        #expect(try reader.text(Self.view) == ["a:80"])
    }

    @Test("waiting updates: a catch-up merges them if they have overwritten all of the insert")
    func overwrittenInsert() throws {
        let (writer, reader) = try stores("overwritten")
        try writer.run("INSERT INTO svc VALUES (1, 'a', 80)")
        reader.take(try writer.run("UPDATE svc SET addr = 'b'").chunks)
        reader.take(try writer.run("UPDATE svc SET port = 81").chunks)
        #expect(reader.waitingVersions == 2)
        try sync(reader, from: writer)
        #expect(try reader.text(Self.view) == ["b:81"] && reader.ledger.fingerprint == writer.ledger.fingerprint)
    }

    @Test("waiting updates: they create the row once the insert is lost, and not earlier")
    func lostInsert() throws {
        let (writer, reader) = try stores("lost")
        try writer.run("INSERT INTO svc VALUES (1, 'a', 80)")
        reader.take(try writer.run("UPDATE svc SET port = 81").chunks)
        for _ in 0..<15 {
            #expect(try reader.text(Self.view) == [])
            reader.noteNothingMissing()
            try reader.finishUpkeep()
        }
        #expect(try reader.text(Self.view) == [":81"] && reader.waitingVersions == 0)
    }

    @Test("built-in tables: a selecting request gets their versions, and only the names of those that wrote other tables too")
    func selection() throws {
        let (writer, _) = try stores("selection")
        let versions = try [
            ["INSERT INTO consul_kv VALUES ('a', 1, 0)"], ["INSERT INTO log VALUES (1, 1)"], ["UPDATE consul_kv SET value = 2"],
            ["UPDATE consul_kv SET value = 3"], ["INSERT INTO consul_kv VALUES ('b', 1, 0)", "INSERT INTO log VALUES (2, 2)"],
        ].map { try #require(try writer.transact($0.map { Statement($0) }).version) }
        var request = ReadRequest(wants: [.versions(writer.actor, 1...versions[4])], byteLimit: .max)
        request.selectsBuiltIns = true
        guard case .read(let chunks, let empties, []) = writer.perform(.read(request)) else { throw StoreError.closed }
        #expect(chunks.map(\.id.version) == [versions[4], versions[3], versions[0]])
        #expect(chunks.map { BuiltInTableNames.areAll(in: $0.body) } == [false, true, true] && chunks[0].body.isEmpty)
        #expect(chunks[2].ties == .reduced && empties.map(\.versions) == [versions[2]...versions[2]])
    }
}
