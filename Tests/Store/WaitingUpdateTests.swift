// Goal: an update creates no row while the row's insert can still arrive, and holds back nothing else.
// Method: a store with an agent's options merges the versions of another in a chosen order.

import Testing

@testable import PatinaCore
@testable import PatinaStore

@Suite struct WaitingUpdateTests {
    private static let narrow = """
        CREATE TABLE svc (id INTEGER PRIMARY KEY, addr DEFAULT '', port DEFAULT 0); CREATE TABLE log (id INTEGER PRIMARY KEY, n);
        """
    private static let wide = narrow.replacing("port DEFAULT 0", with: "port DEFAULT 0, zone DEFAULT ''")
    private static let view = "SELECT addr || ':' || port FROM svc ORDER BY id"

    private func stores(_ name: String, writer: String = narrow, reader: String = narrow, stamped: [String] = []) throws -> (
        writer: Store, reader: Store
    ) {
        let harness = StoreHarness("waiting-update-\(name)")
        func configure(_ options: inout StoreOptions) { (options.updatesAwaitInserts, options.latestWriteWins) = (true, stamped) }
        let agent = try harness.store(2, schema: reader, chunkBytes: 256, configure: configure)
        try agent.finishUpkeep()
        return (try harness.store(1, schema: writer, chunkBytes: 256, configure: configure), agent)
    }

    /// Does what a sync session does.
    private func sync(_ reader: Store, from writer: Store) throws {
        let required = reader.ledger.unapplied(among: writer.ledger.completeVersions)
        let wants = reader.ledger.lacking(required[writer.actor] ?? IntervalSet(), of: writer.actor).ranges
        let served = try writer.serve(wants.map { .versions(writer.actor, $0) })
        let group = VersionGroup(chunks: served.chunks, empties: served.empties, required: required)
        guard case .applied(_, []) = reader.perform(group.operation) else { throw StoreError.closed }
    }

    private func hides(_ write: TransactionOutcome, at store: Store) throws -> Bool {
        var versions = VersionSets()
        for chunk in write.chunks { versions.insert(IntervalSet(chunk.id.versions), of: chunk.id.actor) }
        return try store.hidesRows(of: versions)
    }

    private func review(_ store: Store, _ expected: ExpectedVersions, times: Int) throws {
        for _ in 0..<times {
            store.reviewWaitingUpdates(expecting: expected)
            try store.finishUpkeep()
        }
    }

    @Test(
        "waiting updates: they are merged in the commit of the insert that they overtook (rows, reinserted)",
        arguments: [1, 2_000], [false, true])
    func overtaken(rows: Int, isReinserted: Bool) throws {
        let (writer, reader) = try stores("overtaken-\(rows)-\(isReinserted)")
        if isReinserted { reader.take(try writer.run("INSERT INTO svc VALUES (1, 'old', 1)").chunks) }
        let insert = try writer.run(
            "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < \(rows)) REPLACE INTO svc SELECT i, 'a', 80 FROM n")
        reader.take(try writer.run("INSERT INTO log VALUES (1, 1)", "UPDATE svc SET port = 81").chunks)
        reader.take(try writer.run("UPDATE svc SET port = 82").chunks)
        #expect(try reader.text(Self.view) == (isReinserted ? ["old:1"] : []))
        #expect(try reader.text("SELECT n || '' FROM log") == ["1"] && reader.waitingUpdates == rows && reader.heldValues == 0)
        try reader.expectSound()

        reader.take(insert.chunks)
        #expect(try reader.text(Self.view) == Array(repeating: "a:82", count: rows))
        #expect(reader.ledger.fingerprint == writer.ledger.fingerprint && reader.waitingUpdates == 0)
        try reader.expectSound()

        let third = try StoreHarness("waiting-update-third-\(rows)-\(isReinserted)").store(3, schema: Self.narrow)
        var wants: [ReadRequest.Want] = [.versions(writer.actor, 1...writer.ledger.head(of: writer.actor))]
        while !wants.isEmpty {
            let served = try reader.serve(wants)
            third.take(served.chunks, served.empties)
            wants = served.remaining
        }
        let copied = try third.text(Self.view)
        #expect(Set(copied) == ["a:82"])
        #expect(copied.count == rows)
    }

    @Test("waiting updates: a clone forgets them with the versions of its previous identity, and fetches them again")
    func forgotten() throws {
        let (writer, reader) = try stores("forgotten")
        _ = try writer.run("INSERT INTO svc VALUES (1, 'a', 80)")
        reader.take(try writer.run("UPDATE svc SET port = 81").chunks)
        #expect(reader.waitingUpdates == 1)
        let site = try #require(reader.replica.sites.actors.firstIndex(of: writer.actor))
        try reader.write(changesMemory: true) { () throws(StoreError) in
            try VersionReissuer(replica: reader.replica).forgetVersions(of: Int64(site), above: 0)
        }
        try reader.reloadMemory()
        #expect(reader.waitingUpdates == 0)
        try reader.expectSound()

        try sync(reader, from: writer)
        #expect(try reader.text(Self.view) == ["a:81"])
    }

    @Test("waiting updates: they wait as long as their insert is deferred (come by sync)", arguments: [false, true])
    func rollout(comesBySync: Bool) throws {
        let (writer, reader) = try stores("rollout-\(comesBySync)", writer: Self.wide)
        reader.take(try writer.run("INSERT INTO svc (id, addr, port) VALUES (1, 'a', 80)").chunks)
        let update = try writer.run("UPDATE svc SET addr = 'b'")
        if comesBySync { try sync(reader, from: writer) } else { reader.take(update.chunks) }
        try review(reader, .nothing, times: 20)
        #expect(try reader.text(Self.view) == [] && reader.waitingUpdates == 1)

        _ = try reader.applySchema([SchemaFile(path: "s", text: Self.wide)])
        try reader.finishUpkeep()
        #expect(try reader.text(Self.view) == ["b:80"] && reader.waitingUpdates == 0)
    }

    @Test("waiting updates: they wait for an insert in any chunk of a deferred version")
    func largeDeferredVersions() throws {
        let (writer, reader) = try stores("chunks", writer: Self.narrow + "CREATE TABLE x (id INTEGER PRIMARY KEY);")
        for first in [1, 1_001] {
            let rows = "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 300)"
            reader.take(
                try writer.run("\(rows) INSERT INTO svc SELECT \(first) + i, 'a', 80 FROM n", "INSERT INTO x VALUES (\(first))").chunks)
            reader.take(try writer.run("UPDATE svc SET addr = 'b' WHERE id = \(first)").chunks)
            try review(reader, .nothing, times: 10)
        }
        #expect(try reader.text(Self.view) == [] && reader.waitingUpdates == 2)
    }

    @Test("waiting updates: they wait at a node that gets them from one where they wait")
    func passedOn() throws {
        let (writer, reader) = try stores("passed-on")
        reader.take(try writer.run("INSERT INTO log VALUES (1, 1)").chunks)
        let insert = try writer.run("INSERT INTO svc VALUES (1, 'a', 80)")
        reader.take(try writer.run("UPDATE log SET n = 2", "UPDATE svc SET port = 81").chunks)
        let third = try StoreHarness("waiting-update-passed-on-third").store(3, schema: Self.narrow) { $0.updatesAwaitInserts = true }
        let served = try reader.serve([.versions(writer.actor, 1...writer.ledger.head(of: writer.actor))])
        let chunks = served.chunks.map { EncodedChunk($0) }.map { encoded in
            var bytes = ByteReader(Array(encoded.bytes))
            return try? bytes.readChunk()
        }
        _ = third.perform(VersionGroup(chunks: chunks.compactMap(\.self), empties: served.empties).operation)
        #expect(try third.text(Self.view) == [] && third.text("SELECT n || '' FROM log") == ["2"])
        third.take(insert.chunks)
        #expect(try third.text(Self.view) == ["a:81"] && third.waitingUpdates == 0)
    }

    @Test("waiting updates: an insert under an older schema does not wait")
    func olderWriter() throws {
        let (writer, reader) = try stores("older", reader: Self.wide)
        reader.take(try writer.run("INSERT INTO svc VALUES (1, 'a', 80)").chunks)
        #expect(try reader.text(Self.view) == ["a:80"])
    }

    @Test(
        "waiting updates: an insert under an older schema does not wait, whatever else its transaction does (statements, rows)",
        arguments: [
            ["UPDATE svc SET addr = 'b', port = 81"],
            ["UPDATE svc SET port = 81"],
            ["UPDATE svc SET port = 81", "UPDATE svc SET addr = 'b'"],
            ["UPDATE svc SET addr = 'b', port = 81", "UPDATE svc SET addr = 'c'"],
            ["UPDATE svc SET addr = hex(zeroblob(300)), port = 81"],
            ["UPDATE svc SET addr = 'b', port = 81", "DELETE FROM svc WHERE id % 2 = 1"],
            ["REPLACE INTO svc VALUES (1, 'r', 1)", "UPDATE svc SET addr = 'b', port = 81"],
            ["UPDATE svc SET addr = 'b', port = 81", "UPDATE svc SET id = -id"],
        ], [1, 300])
    func updatedInsert(statements: [String], rows: Int) throws {
        let name = "updated-\(rows)-\(hexadecimalString(statements.joined().utf8))"
        let (writer, reader) = try stores(name, reader: Self.wide)
        let insert =
            "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < \(rows)) INSERT INTO svc SELECT i, 'a', 80 FROM n"
        reader.take(try writer.transact(([insert] + statements).map { Statement($0) }).chunks)
        #expect(try reader.text(Self.view) == writer.text(Self.view) && reader.waitingUpdates == 0)
        try writer.expectSound()
        try reader.expectSound()
    }

    @Test("waiting updates: where the latest write wins, an insert under an older schema does not wait, and an update does")
    func stampedInsert() throws {
        let (writer, reader) = try stores("stamped", reader: Self.wide, stamped: ["svc"])
        let first = try writer.run("INSERT INTO svc VALUES (1, 'a', 80)")
        reader.take(try writer.run("INSERT INTO svc VALUES (2, 'b', 80)").chunks)
        reader.take(try writer.run("UPDATE svc SET addr = 'c' WHERE id = 1").chunks)
        #expect(try reader.text(Self.view) == ["b:80"] && reader.waitingUpdates == 1)
        reader.take(first.chunks)
        #expect(try reader.text(Self.view) == ["c:80", "b:80"] && reader.waitingUpdates == 0)
    }

    @Test("waiting updates: an insert into a built-in table does not wait where a migration has added a column, and an update does")
    func builtInInsert() throws {
        let schema = "CREATE TABLE consul_kv (key TEXT NOT NULL PRIMARY KEY, value TEXT, deleted_at INTEGER);"
        let wider = schema.replacing("deleted_at INTEGER", with: "deleted_at INTEGER, note TEXT")
        let view = "SELECT key, value FROM consul_kv ORDER BY key"
        let (writer, reader) = try stores("built-in", writer: schema, reader: wider, stamped: ["consul_kv"])
        let first = try writer.run("INSERT INTO consul_kv VALUES ('a', 'old', NULL)")
        reader.take(try writer.run("INSERT INTO consul_kv VALUES ('b', 'new', NULL)").chunks)
        #expect(try reader.text(view) == ["b|new"] && reader.waitingUpdates == 0)

        reader.take(try writer.run("UPDATE consul_kv SET value = 'new', deleted_at = NULL WHERE key = 'a'").chunks)
        #expect(try reader.text(view) == ["b|new"] && reader.waitingUpdates == 1)
        reader.take(first.chunks)
        #expect(try reader.text(view) == ["a|new", "b|new"] && reader.waitingUpdates == 0)
        try writer.expectSound()
        try reader.expectSound()
    }

    @Test(
        "waiting updates: their version stays hidden when another writer overwrites them (the other's arrives first)",
        arguments: [false, true])
    func overwrittenByOther(isReversed: Bool) throws {
        let (writer, reader) = try stores("by-other-\(isReversed)")
        let other = try StoreHarness("waiting-update-by-other-third-\(isReversed)").store(3, schema: Self.narrow)
        let insert = try writer.run("INSERT INTO svc VALUES (1, 'a', 80)")
        let update = try writer.run("UPDATE svc SET port = 81")
        other.take(insert.chunks + update.chunks)
        let later = try other.run("UPDATE svc SET port = 82")
        for outcome in isReversed ? [later, update] : [update, later] { reader.take(outcome.chunks) }
        #expect(try hides(update, at: reader) && hides(later, at: reader))

        reader.take(insert.chunks)
        #expect(try reader.text(Self.view) == ["a:82"] && reader.waitingUpdates == 0 && !hides(update, at: reader))
        try reader.expectSound()
    }

    @Test("waiting updates: they hide a version that a catch-up has brought without the cells that they overwrote")
    func omittedCells() throws {
        let (writer, reader) = try stores("omitted", writer: Self.wide)
        reader.take(try writer.run("INSERT INTO svc VALUES (1, 'a', 80, 'z')").chunks)
        let reduced = try writer.run("INSERT INTO log VALUES (1, 1)", "UPDATE svc SET port = 81")
        try writer.run("UPDATE svc SET port = 82")
        try sync(reader, from: writer)
        #expect(try reader.text("SELECT n FROM log") == ["1"] && hides(reduced, at: reader))
        let unrelated = try writer.run("REPLACE INTO log VALUES (1, 2)")
        reader.take(unrelated.chunks)
        #expect(try !hides(unrelated, at: reader))

        _ = try reader.applySchema([SchemaFile(path: "s", text: Self.wide)])
        try reader.finishUpkeep()
        #expect(try reader.text(Self.view) == ["a:82"] && !hides(reduced, at: reader))
    }

    @Test("waiting updates: they create the row with the rest of the transaction whose insert they have overwritten")
    func overwrittenPart() throws {
        let (writer, reader) = try stores("overwritten-part", reader: Self.wide)
        try writer.run("INSERT INTO svc VALUES (1, 'a', 80), (2, 'a', 80)")
        reader.take(try writer.run("UPDATE svc SET addr = 'b', port = 81 WHERE id = 1").chunks)
        try sync(reader, from: writer)
        #expect(try reader.text(Self.view) == ["b:81", "a:80"] && reader.waitingUpdates == 0)
    }

    @Test(
        "waiting updates: they create the row if they have overwritten all of the insert (reader has a further column)",
        arguments: [false, true])
    func overwrittenInsert(isWider: Bool) throws {
        let (writer, reader) = try stores("overwritten-\(isWider)", reader: isWider ? Self.wide : Self.narrow)
        try writer.run("INSERT INTO svc VALUES (1, 'a', 80)")
        reader.take(try writer.run("UPDATE svc SET addr = 'b'").chunks)
        reader.take(try writer.run("UPDATE svc SET port = 81").chunks)
        #expect(try reader.text(Self.view) == (isWider ? [] : ["b:81"]))
        try sync(reader, from: writer)
        #expect(try reader.text(Self.view) == ["b:81"] && reader.ledger.fingerprint == writer.ledger.fingerprint)
    }

    @Test("waiting updates: they create the row once the insert is lost, and not earlier")
    func lostInsert() throws {
        let (writer, reader) = try stores("lost")
        try writer.run("INSERT INTO svc VALUES (1, 'a', 80)")
        reader.take(try writer.run("UPDATE svc SET port = 81").chunks)
        try review(reader, .unseen, times: 20)
        try review(reader, .nothing, times: 4)
        #expect(try reader.text(Self.view) == [])
        try review(reader, .nothing, times: 1)
        #expect(try reader.text(Self.view) == [":81"] && reader.waitingUpdates == 0)
    }

    @Test("waiting updates: they are merged with the next update of a row that was inserted locally")
    func updateAfterLocalInsert() throws {
        let (writer, reader) = try stores("update-after-local")
        try writer.run("INSERT INTO svc VALUES (1, 'a', 80)")
        let earlier = try writer.run("UPDATE svc SET port = 81")
        reader.take(try writer.run("UPDATE svc SET port = 82").chunks)
        try reader.run("INSERT INTO svc VALUES (1, 'c', 1)")
        reader.take(earlier.chunks)
        #expect(try reader.text(Self.view) == ["c:82"] && reader.waitingUpdates == 0)
    }

    @Test("waiting updates: a deletion or a local insert of the row ends the wait", arguments: [false, true])
    func otherWrite(isDeleted: Bool) throws {
        let (writer, reader) = try stores("other-\(isDeleted)")
        try writer.run("INSERT INTO svc VALUES (1, 'a', 80)")
        reader.take(try writer.run("UPDATE svc SET port = 81").chunks)
        if isDeleted { reader.take(try writer.run("DELETE FROM svc").chunks) } else { try reader.run("INSERT INTO svc VALUES (1, 'c', 1)") }
        try review(reader, .unseen, times: 1)
        #expect(try reader.text(Self.view) == (isDeleted ? [] : ["c:81"]) && reader.waitingUpdates == 0)
    }
}
