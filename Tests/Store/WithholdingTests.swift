// Goal: a version that lacks overwritten cells is neither visible nor in the ledger until what overwrote them is applied.
// Method: one store serves its history to another, whose table `x` is paused or missing.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol
@testable import PatinaStore

@Suite struct WithholdingTests {
    private static let common = """
        CREATE TABLE svc (id INTEGER PRIMARY KEY, port INTEGER DEFAULT 0); CREATE TABLE accounts (id INTEGER PRIMARY KEY, n);
        """
    private static let all = common + "CREATE TABLE x (id INTEGER PRIMARY KEY, v);"
    private static let view = "SELECT 'port ' || port FROM svc UNION ALL SELECT n || '' FROM accounts"

    private func stores(_ harness: StoreHarness, isPaused: Bool, retention: Duration? = nil) throws -> (writer: Store, reader: Store) {
        let writer = try harness.store(1, schema: Self.all, retention: retention)
        let reader = try harness.store(2, schema: isPaused ? Self.all : Self.common, retention: retention)
        reader.take(try writer.run("INSERT INTO accounts VALUES (1, 50), (2, 50)").chunks)
        if isPaused { reader.take(try writer.pause("x", host: "writer").chunks) }
        try reader.finishUpkeep()
        return (writer, reader)
    }

    /// Does what a sync session does.
    @discardableResult
    private func sync(_ reader: Store, from writer: Store) throws -> [RefusedChunk] {
        let required = reader.ledger.unapplied(among: writer.ledger.completeVersions)
        let wants = required.flatMap { actor, versions in
            reader.ledger.lacking(versions, of: actor).ranges.map { ReadRequest.Want.versions(actor, $0) }
        }
        let served = try writer.serve(wants)
        let group = VersionGroup(chunks: served.chunks, empties: served.empties, required: required)
        guard case .applied(_, let refused) = reader.perform(group.operation) else { throw StoreError.closed }
        return refused
    }

    private func unblock(_ reader: Store, _ writer: Store, _ harness: StoreHarness, isPaused: Bool) throws {
        if isPaused {
            reader.take(try #require(try writer.resume("x")).chunks)
            harness.clock.nanoseconds += PauseState.settleTime
        } else {
            _ = try reader.applySchema([SchemaFile(path: "s", text: Self.all)])
        }
        try reader.finishUpkeep()
    }

    @Test(
        "withholding: no part of a transaction shows before its deferred overwriter (paused, deferred before the group)",
        arguments: [true, false], [true, false])
    func halves(isPaused: Bool, isEarlier: Bool) throws {
        let harness = StoreHarness("withholding-\(isPaused)-\(isEarlier)")
        let (writer, reader) = try stores(harness, isPaused: isPaused)
        let insertion = try #require(try writer.run("INSERT INTO svc VALUES (1, 8080)").version)
        try writer.run("UPDATE accounts SET n = n + CASE id WHEN 1 THEN -10 ELSE 10 END")
        let last = try writer.run("UPDATE svc SET port = 8081", "UPDATE accounts SET n = 41 WHERE id = 1", "INSERT INTO x VALUES (1, 1)")
        try writer.run("INSERT INTO accounts VALUES (3, 7)")
        if isEarlier { reader.take(last.chunks) }

        try sync(reader, from: writer)
        #expect(try reader.text(Self.view) == ["50", "50", "7"])
        #expect(!reader.ledger.isComplete(writer.actor, insertion) && reader.waitingVersions == 1)

        try unblock(reader, writer, harness, isPaused: isPaused)
        try sync(reader, from: writer)
        #expect(try reader.text(Self.view) == ["port 8081", "41", "60", "7"])
        #expect(reader.ledger.fingerprint == writer.ledger.fingerprint)
        try reader.expectSound()
    }

    @Test("withholding: with a retention, a deferred update and the insertion that it reduced do not wait for each other")
    func retention() throws {
        let harness = StoreHarness("withholding-retention")
        let (writer, reader) = try stores(harness, isPaused: false, retention: .seconds(60))
        // Once it has collected a tombstone, a store refuses the update of a row that it lacks.
        reader.take(try writer.run("INSERT INTO svc VALUES (9, 9)").chunks + writer.run("DELETE FROM svc").chunks)
        harness.clock.nanoseconds += 100_000_000_000
        for task in [MaintenanceTask.clocks, .tombstones] { while try reader.maintain(task) {} }
        try writer.run("INSERT INTO svc VALUES (1, 8080)")
        reader.take(try writer.run("UPDATE svc SET port = 8081", "INSERT INTO x VALUES (1, 1)").chunks)
        try unblock(reader, writer, harness, isPaused: false)
        #expect(reader.waitingVersions == 1 && reader.outdatedWriter == writer.actor)
        try sync(reader, from: writer)
        #expect(try reader.text("SELECT port FROM svc") == ["8081"] && reader.waitingVersions == 0 && reader.outdatedWriter == nil)
    }

    @Test(
        "withholding: a resumed table waits for a fix that was reduced, and never shows the value that it replaces (retention)",
        arguments: [nil, 3_600])
    func reducedFix(retention: Int?) throws {
        let harness = StoreHarness("withholding-fix-\(retention ?? 0)")
        let (writer, reader) = try stores(harness, isPaused: true, retention: retention.map { .seconds($0) })
        reader.take(try writer.run("INSERT INTO x VALUES (1, 'poison'), (2, 'poison')").chunks)
        try writer.run("UPDATE x SET v = 'fixed'")
        try writer.run("UPDATE x SET v = 'later' WHERE id = 2")
        try sync(reader, from: writer)
        try unblock(reader, writer, harness, isPaused: true)
        #expect(try reader.text("SELECT v FROM x").isEmpty)
        try sync(reader, from: writer)
        #expect(try reader.text("SELECT v FROM x") == ["fixed", "later"])
        try reader.finishUpkeep()
        #expect(!reader.isPausing)
    }

    @Test("withholding: a resumed table that has collected a tombstone accepts a fix whose row is still in its queue")
    func fixOfQueuedRow() throws {
        let harness = StoreHarness("withholding-fix-queued")
        let (writer, reader) = (
            try harness.store(1, schema: Self.all, retention: .seconds(600)),
            try harness.store(2, schema: Self.all, retention: .seconds(600))
        )
        reader.take(try writer.run("INSERT INTO x VALUES (9, 9)").chunks + writer.run("DELETE FROM x").chunks)
        harness.clock.nanoseconds += 1_000_000_000_000
        for task in [MaintenanceTask.clocks, .tombstones] { while try reader.maintain(task) {} }
        reader.take(try writer.pause("x", host: "writer").chunks)
        try reader.finishUpkeep()
        reader.take(try writer.run("INSERT INTO x VALUES (1, 'poison'), (2, 'poison')").chunks)
        try writer.run("UPDATE x SET v = 'fixed'")
        try writer.run("UPDATE x SET v = 'later' WHERE id = 2")
        try sync(reader, from: writer)
        try unblock(reader, writer, harness, isPaused: true)
        #expect(try sync(reader, from: writer).isEmpty)
        #expect(try reader.text("SELECT v FROM x") == ["fixed", "later"])
    }

    @Test("withholding: it ends when the deferred version is a quarter of the retention old (seconds)", arguments: [14, 16])
    func overdue(seconds: Int64) throws {
        let harness = StoreHarness("withholding-overdue-\(seconds)")
        let (writer, reader) = try stores(harness, isPaused: false, retention: .seconds(60))
        try writer.run("UPDATE accounts SET n = 7")
        try writer.run("UPDATE accounts SET n = 8 WHERE id = 1", "INSERT INTO x VALUES (1, 1)")
        harness.clock.nanoseconds += seconds * 1_000_000_000
        try sync(reader, from: writer)
        #expect(try reader.text(Self.view) == ["50", seconds > 15 ? "7" : "50"] && reader.hasWaivedOverdue == (seconds > 15))
    }

    @Test("withholding: with a retention, a reduced version of a paused table is not refused, so sync offers it again")
    func pausedWithRetention() throws {
        let harness = StoreHarness("withholding-paused-retention")
        let (writer, reader) = try stores(harness, isPaused: true, retention: .seconds(60))
        try writer.run("DELETE FROM accounts WHERE id = 2")
        try writer.run("UPDATE accounts SET n = 7", "INSERT INTO x VALUES (1, 1)")
        try writer.run("UPDATE accounts SET n = 8")
        #expect(try sync(reader, from: writer).isEmpty)
        #expect(try reader.text(Self.view) == ["50", "50"])
        harness.clock.nanoseconds += 16_000_000_000
        try sync(reader, from: writer)
        #expect(try reader.text(Self.view) == ["8"])
    }

    @Test("withholding: a cell that one peer has kept is not lost when the wait for dropped cells ends")
    func keptCell() throws {
        let harness = StoreHarness("withholding-kept-cell")
        let (wide, narrow) = ("CREATE TABLE t (id INTEGER PRIMARY KEY, a, v)", "CREATE TABLE t (id INTEGER PRIMARY KEY, a)")
        let (keeper, other) = (try harness.store(1, schema: wide), try harness.store(2, schema: wide))
        func recreateColumn(_ store: Store) throws {
            for text in [narrow, wide] {
                _ = try store.applySchema([SchemaFile(path: "s", text: text)], allowDestructive: true)
                try store.finishUpkeep()
            }
        }
        // The first version waits for a cell that nobody has. It may have overwritten the second, which is reduced.
        keeper.take(try other.run("INSERT INTO t VALUES (1, 1, 'gone')").chunks)
        try recreateColumn(keeper)
        for sql in ["INSERT INTO t VALUES (2, 1, 'kept')", "UPDATE t SET a = 2 WHERE id = 2"] { other.take(try keeper.run(sql).chunks) }
        try recreateColumn(other)

        let reader = try harness.store(3, schema: wide)
        for peer in [other, keeper] { try sync(reader, from: peer) }
        harness.clock.nanoseconds += MissingCellTimeouts.timeout + 1
        for peer in [other, keeper] {
            try sync(reader, from: peer)
            try reader.finishUpkeep()
        }
        #expect(try reader.text("SELECT id FROM t WHERE v = 'kept'").count == 1)
        #expect(try reader.text("SELECT * FROM t ORDER BY id") == keeper.text("SELECT * FROM t ORDER BY id"))
    }

    @Test("position: a transaction that changes nothing has what the store had applied, also when its key is repeated")
    func position() throws {
        let (writer, reader) = try stores(StoreHarness("position"), isPaused: false)
        let upsert = [Statement("INSERT INTO svc VALUES (1, 5) ON CONFLICT DO UPDATE SET port = 5")]
        let first = try writer.transact(upsert)
        #expect(first.version != nil && first.position == nil)
        let positions = try (0..<2).map { _ in try #require(try writer.transact(upsert, key: RequestKey("k")).position) }
        #expect(positions.allSatisfy { !reader.ledger.hasApplied($0.versions) })
        reader.take(first.chunks)
        #expect(positions.allSatisfy { reader.ledger.hasApplied($0.versions) && $0.nodes.isEmpty })
    }
}
