import Testing

@testable import PatinaCore
@testable import PatinaProtocol
@testable import PatinaStore

/// Tables that an operator has paused: what waits, who learns of it, and what is shown when they go on.
@Suite("Paused tables")
struct PauseTests {
    private static let schema = "CREATE TABLE t (id INTEGER PRIMARY KEY, v); CREATE TABLE u (id INTEGER PRIMARY KEY, v)"

    /// Stores that all have the schema.
    private func stores(_ harness: StoreHarness, chunkBytes: Int = 16_384, retention: Duration? = nil) throws -> (Store, Store, Store) {
        let all = try (1...3).map { try harness.store($0, schema: Self.schema, chunkBytes: chunkBytes, retention: retention) }
        for store in all { try store.finishUpkeep() }
        return (all[0], all[1], all[2])
    }

    /// Lets the second pass for which a resumed table still keeps everything back.
    @discardableResult
    private func settle(_ store: Store, _ harness: StoreHarness) throws -> [LedgerChange] {
        harness.clock.nanoseconds += PauseState.settleTime
        return try store.finishUpkeep()
    }

    private func refusals(_ store: Store, _ chunks: [Chunk]) -> [RefusedChunk] {
        guard case .applied(_, let refused) = store.perform(.apply(chunks: chunks, empties: [])) else {
            Issue.record("not applied")
            return []
        }
        return refused
    }

    private func spread(_ store: Store, _ name: String = "t") throws -> TableReplication {
        try #require(try store.tableReplication().tables.first { $0.name == name })
    }

    /// Has SQLite note every value that is written to t.v from now on, also within a transaction.
    private func spy(on store: Store) throws {
        try store.connection.execute("CREATE TEMP TABLE seen (v)")
        for event in ["INSERT", "UPDATE"] {
            try store.connection.execute("CREATE TEMP TRIGGER spy_\(event) AFTER \(event) ON t BEGIN INSERT INTO seen VALUES (new.v); END")
        }
    }

    @Test("pause: a node distinguishes it from a resumption and from other writes, also when it replaces an earlier one")
    func known() throws {
        let harness = StoreHarness("pause-known")
        let (store, _, _) = try stores(harness)
        let outcomes = [
            try store.run("INSERT INTO t VALUES (1, 'a')"), try store.pause("t", host: "a"), try store.pause("t", host: "a"),
            try #require(try store.resume("t")),
        ]
        #expect(outcomes.map { $0.chunks.map { PauseSwitches.thrown(by: $0.body) } } == [[nil], [.pause], [.pause], [.resumption]])
    }

    @Test("pause: changes of others wait, whole; other tables and local writes go on; another node resumes", arguments: [nil, 3_600])
    func holds(retention: Int?) throws {
        let harness = StoreHarness("pause-holds-\(retention ?? 0)")
        let (origin, reader, third) = try stores(harness, retention: retention.map { .seconds($0) })
        let poison = try origin.run("INSERT INTO t VALUES (1, 'poison')").chunks
        let pause = try third.pause("T", host: "third").chunks
        // In one batch, and behind what it is about.
        reader.take(poison + pause)
        origin.take(pause)
        reader.take(try origin.run("INSERT INTO u VALUES (1, 'free')").chunks)
        reader.take(try origin.run("INSERT INTO u VALUES (2, 'tied')", "INSERT INTO t VALUES (2, 'tied')").chunks)
        reader.take(try origin.run("UPDATE t SET v = 'mended' WHERE id = 1").chunks)
        try reader.run("INSERT INTO t VALUES (3, 'own')")
        try settle(reader, harness)
        #expect(try reader.text("SELECT v FROM t UNION ALL SELECT v FROM u") == ["own", "free"])
        #expect(try spread(reader).state == .paused(TablePause(table: "t", since: 1_000, host: "third")))
        #expect(try spread(reader).waitingVersions == 3 && spread(reader).waitingBytes == reader.waitingBytes)
        #expect(try spread(reader, "u") == TableReplication(name: "u") && reader.waitingReason == nil)
        #expect(try spread(reader).problem?.hasPrefix("the table t is paused since 1970-01-01T00:00:01Z, by third: 3 ") == true)
        try reader.expectSound()

        reader.take(try #require(try origin.resume("t")).chunks)
        #expect(try reader.finishUpkeep() == [] && spread(reader).state == .resuming)
        harness.clock.nanoseconds += PauseState.settleTime
        #expect(try reader.upkeep().changes.count == 3)
        #expect(try reader.text("SELECT v FROM t UNION ALL SELECT v FROM u") == ["mended", "tied", "own", "free", "tied"])
        #expect(try spread(reader) == TableReplication(name: "t") && reader.waitingVersions == 0 && !reader.isPausing)
        #expect(try reader.resume("t") == nil)
        try reader.expectSound()
    }

    @Test("pause: no kind of change has a short cut around it, small or in many pieces", arguments: [16_384, 40])
    func shortCuts(chunkBytes: Int) throws {
        let harness = StoreHarness("pause-short-cuts-\(chunkBytes)")
        let (origin, reader, _) = try stores(harness, chunkBytes: chunkBytes)
        reader.take(try origin.run("INSERT INTO t VALUES " + (1...30).map { "(\($0), 0)" }.joined(separator: ", ")).chunks)
        _ = try reader.pause("t", host: "reader")
        for sql in [
            "UPDATE t SET v = 1 WHERE id = 1", "UPDATE t SET v = zeroblob(30)", "INSERT INTO t SELECT id + 30, v FROM t",
            "DELETE FROM t WHERE id % 2 = 0",
        ] { reader.take(try origin.run(sql).chunks) }
        #expect(try reader.text("SELECT count(*) FROM t WHERE v = 0") == ["30"] && reader.waitingVersions == 4)
        _ = try reader.resume("t")
        try settle(reader, harness)
        #expect(try reader.text("SELECT * FROM t") == origin.text("SELECT * FROM t"))
    }

    @Test("pause: what was overwritten is never written, also when the fix arrives a moment after the resumption")
    func poisonUnseen() throws {
        let harness = StoreHarness("pause-unseen")
        let (origin, reader, third) = try stores(harness)
        let pause = try third.pause("t", host: "third").chunks
        for store in [origin, reader] { store.take(pause) }
        try spy(on: reader)
        reader.take(try origin.run("INSERT INTO t VALUES (1, 'poison'), (2, 'poison')").chunks)
        let mend = try origin.run("UPDATE t SET v = 'mended' WHERE id = 1", "DELETE FROM t WHERE id = 2").chunks
        reader.take(try #require(try third.resume("t")).chunks)
        try reader.finishUpkeep()
        reader.take(mend)
        try settle(reader, harness)
        #expect(try reader.text("SELECT v FROM seen") == ["mended"])
        #expect(try reader.text("SELECT * FROM t") == origin.text("SELECT * FROM t"))
    }

    @Test("pause: a version that is larger than all that may wait is merged after the resumption")
    func large() throws {
        let harness = StoreHarness("pause-large")
        let origin = try harness.store(1, schema: Self.schema, chunkBytes: 100)
        var options = StoreOptions()
        options.simulated = true
        options.identity = harness.actor(2)
        options.limits.waitingBytes = 400
        options.wallClock = { [clock = harness.clock] in clock.nanoseconds }
        let reader = try Store(.memory(name: "\(harness.name)-2"), options: options)
        _ = try reader.applySchema([SchemaFile(path: "s", text: Self.schema)])
        reader.take(try origin.pause("t", host: "origin").chunks)
        let chunks = try origin.run("INSERT INTO t VALUES " + (1...30).map { "(\($0), zeroblob(50))" }.joined(separator: ", ")).chunks
        let refused = refusals(reader, chunks).map(\.id)
        #expect(!refused.isEmpty && refused.count < chunks.count)
        reader.take(try #require(try origin.resume("t")).chunks)
        for store in [origin, reader] { try settle(store, harness) }
        #expect(refusals(reader, try origin.serve([.versions(origin.actor, 2...2)]).chunks).isEmpty)
        harness.clock.nanoseconds += PauseState.timeout
        try reader.finishUpkeep()
        #expect(try reader.text("SELECT count(*) FROM t") == ["30"] && reader.waitingVersions == 0)
        try reader.expectSound()
    }

    @Test("pause: what a clone reissues has pauses and rows in versions of their own")
    func reissued() throws {
        let harness = StoreHarness("pause-reissued")
        let (origin, newcomer, _) = try stores(harness)
        _ = try origin.pause("t", host: "origin")
        try origin.run("INSERT INTO u VALUES (1, 'free')")
        let last = try #require(try origin.reissue(above: 0))
        newcomer.take(try origin.serve([.versions(origin.actor, (last - 1)...last)]).chunks)
        #expect(try newcomer.isPausing && newcomer.text("SELECT v FROM u") == ["free"])
    }

    @Test(
        "pause: beyond the limits sync learns when to ask, and deferred versions are merged after what it brings", arguments: [true, false])
    func bounds(isBrought: Bool) throws {
        let harness = StoreHarness("pause-bounds-\(isBrought)")
        let origin = try harness.store(1, schema: Self.schema)
        var options = StoreOptions()
        options.simulated = true
        options.identity = harness.actor(2)
        options.limits.waitingVersions = 1
        options.wallClock = { [clock = harness.clock] in clock.nanoseconds }
        let reader = try Store(.memory(name: "\(harness.name)-2"), options: options)
        _ = try reader.applySchema([SchemaFile(path: "s", text: Self.schema)])
        reader.take(try origin.pause("t", host: "origin").chunks)
        try spy(on: reader)
        reader.take(try origin.run("INSERT INTO t VALUES (1, 'poison'), (2, 'good')").chunks)
        let mend = try origin.run("UPDATE t SET v = 'mended' WHERE id = 1")
        #expect(refusals(reader, mend.chunks).map(\.cause) == [.deferralLimit])
        #expect(try spread(reader).isOverflown && settle(reader, harness) == [])
        reader.take(try #require(try origin.resume("t")).chunks)
        #expect(try settle(reader, harness) == StoreUpdate(mayAcceptRefused: true).encoded)
        #expect(try reader.text("SELECT v FROM t") == [])
        if isBrought { reader.take(try origin.serve([.versions(origin.actor, 3...3)]).chunks) }
        if !isBrought { harness.clock.nanoseconds += PauseState.timeout }
        try reader.finishUpkeep()
        #expect(try reader.text("SELECT v FROM seen") == [isBrought ? "mended" : "poison", "good"])
        #expect(!reader.isPausing)
        try reader.expectSound()
    }

    @Test("pause: it outlasts a restart and a change of the schema, and so does a resumption that was not merged yet")
    func restarts() throws {
        let harness = StoreHarness("pause-restarts")
        let origin = try harness.store(1, schema: Self.schema)
        let anchor = try MemoryAnchor(name: "pause-restarts-2")
        defer { anchor.close() }
        var reader = try harness.store(2, schema: Self.schema)
        let poison = try origin.run("INSERT INTO t VALUES (1, 'poison')").chunks
        origin.take(try reader.pause("t", host: "reader").chunks)
        reader.take(poison)
        reader.close()
        reader = try harness.store(2, schema: Self.schema + "; CREATE TABLE w (id INTEGER PRIMARY KEY)")
        try settle(reader, harness)
        reader.take(try origin.run("UPDATE t SET v = 'mended'").chunks)
        #expect(try reader.text("SELECT v FROM t") == [] && spread(reader).waitingVersions == 2)
        _ = try reader.resume("t")
        reader.close()
        reader = try harness.store(2)
        try spy(on: reader)
        try reader.finishUpkeep()
        #expect(try reader.text("SELECT v FROM seen") == ["mended"])
        try reader.expectSound()
        reader.close()
    }

    @Test("pause: who has not heard of it refuses what those write or serve who have, and keeps it once it knows")
    func latecomer() throws {
        let harness = StoreHarness("pause-latecomer")
        let (origin, keeper, late) = try stores(harness)
        let before = try origin.run("INSERT INTO t VALUES (1, 'poison')").chunks
        let pause = try keeper.pause("t", host: "keeper").chunks
        origin.take(pause)
        keeper.take(before)
        let written = try origin.run("INSERT INTO t VALUES (2, 'poison')").chunks
        let served = try [origin, keeper].flatMap { try $0.serve([.versions(origin.actor, 1...1)]).chunks }
        #expect(refusals(late, written + served).map(\.cause) == [.unknownPause, .unknownPause, .unknownPause])
        late.take(try origin.run("INSERT INTO u VALUES (1, 'free')").chunks)
        late.take(pause)
        late.take(written + served)
        #expect(try late.text("SELECT v FROM t UNION ALL SELECT v FROM u") == ["free"] && late.waitingVersions == 2)
        // The mark does not pile up from node to node.
        #expect(try late.serve([.versions(origin.actor, 2...2)]).chunks == written)
    }

    @Test("pause: a value that ends like the mark is a value")
    func lookalike() throws {
        let (origin, reader, _) = try stores(StoreHarness("pause-lookalike"))
        let chunks = try origin.run("INSERT INTO t VALUES (1, x'12067061757365f9')").chunks
        #expect(PauseMark.mayEnd(chunks[0].body))
        reader.take(chunks)
        #expect(try reader.text("SELECT hex(v) FROM t") == ["12067061757365F9"] && !reader.catalog.hasPauses)
    }

    @Test("pause: of a large version in part, the pieces that came before it wait with the rest")
    func pieces() throws {
        let harness = StoreHarness("pause-pieces")
        let (origin, reader, _) = try stores(harness, chunkBytes: 40)
        let rows = (1...30).map { "(\($0), zeroblob(30))" }.joined(separator: ", ")
        let chunks = try origin.run("INSERT INTO t VALUES \(rows)", "INSERT INTO u VALUES (1, zeroblob(30)), (2, zeroblob(30))").chunks
        #expect(chunks.count > ApplyBatch.separatePieces && PauseMark.tableNames(in: chunks[chunks.count - 1].body) == ["u"])
        reader.take(chunks.dropLast())
        _ = try reader.pause("t", host: "reader")
        reader.take(chunks.suffix(1))
        #expect(try reader.text("SELECT id FROM t UNION ALL SELECT id FROM u") == [] && spread(reader).waitingVersions == 1)
        _ = try reader.resume("t")
        try settle(reader, harness)
        #expect(try reader.contentFingerprint() == origin.contentFingerprint())
        try reader.expectSound()
    }

    @Test("pause: one that a resumption did not know of holds; a second one keeps the time and host of the first")
    func concurrent() throws {
        let harness = StoreHarness("pause-concurrent")
        let (first, second, away) = try stores(harness)
        var chunks = try first.pause("t", host: "first").chunks
        second.take(chunks)
        harness.clock.nanoseconds += 5_000_000_000
        chunks += try second.pause("t", host: "second").chunks
        #expect(try second.text("SELECT name, since, host FROM __patina_pauses") == ["t|1000|first"])
        chunks += try #require(try second.resume("t")).chunks
        chunks += try away.pause("t", host: "away").chunks
        for store in [first, second, away] {
            store.take(chunks.reversed())
            try settle(store, harness)
            #expect(try spread(store).state == .paused(TablePause(table: "t", since: 6_000, host: "away")))
        }
    }

    @Test("pause: one that an older release deferred for a later schema is obeyed after the upgrade")
    func upgrade() throws {
        let harness = StoreHarness("pause-upgrade")
        let origin = try harness.store(1, schema: Self.schema)
        let anchor = try MemoryAnchor(name: "pause-upgrade-2")
        defer { anchor.close() }
        var reader = try harness.store(2, schema: Self.schema)
        // All that such a build does with chunks.
        _ = try reader.apply(VersionGroup(chunks: try origin.pause("t", host: "origin").chunks, empties: []))
        _ = try reader.apply(VersionGroup(chunks: try origin.run("INSERT INTO t VALUES (1, 'merged')").chunks, empties: []))
        #expect(reader.waitingReason == "unknown table __patina_pauses")
        reader.close()
        reader = try harness.store(2)
        #expect(try reader.finishUpkeep() == [.completed(origin.actor, versions: 1...1)])
        reader.take(try origin.run("INSERT INTO t VALUES (2, 'held')").chunks)
        #expect(try reader.text("SELECT v FROM t") == ["merged"])
        reader.close()
    }

    @Test("pause: audits neither compare the table nor repair it")
    func audits() throws {
        let (origin, reader, _) = try stores(StoreHarness("pause-audits"))
        func ask(_ store: Store, _ task: AuditTask) -> AuditResult? { store.execute(.audit(task)).auditResult }
        try origin.run("INSERT INTO t VALUES (1, 'poison')")
        let (key, table) = (PackedKey.encode([.integer(1)]), AuditedTable(try #require(origin.catalog.table(named: "t"))))
        let row = try #require(try RowAuditor(clocks: origin.clocks).row(key, of: table, withOrigins: true))
        let absent = AuditedRow(key: key, causalLength: 0, cells: [], sentinel: nil)
        var question = AuditQuestion(table: "t", shape: table.shape)
        question.keys = [AuditQuestion.Key(key: key, needs: [])]
        #expect(ask(origin, .examine(question)) != .answer(AuditAnswer()))
        reader.take(try origin.pause("t", host: "origin").chunks)
        #expect(ask(origin, .examine(question)) == .answer(AuditAnswer()))
        #expect(ask(reader, .repair(table: "t", present: absent.stamp, row: row)) == .outdated)
        guard case .survey(let survey)? = ask(reader, .survey(after: AuditPlace(table: "s"))) else {
            Issue.record("no survey")
            return
        }
        #expect(try survey?.table == "u" && reader.text("SELECT v FROM t") == [])
    }

    @Test("pause: only replicated tables of users can be paused, and clients cannot write the switches")
    func refused() throws {
        let (store, _, _) = try stores(StoreHarness("pause-refused"))
        #expect(throws: StoreError.self) { try store.pause("none", host: "h") }
        #expect(try store.resume("t") == nil && !store.catalog.hasPauses)
        _ = try store.pause("t", host: "h")
        #expect(throws: StoreError.self) { try store.pause(PauseSwitches.table, host: "h") }
        #expect(throws: StoreError.self) { try store.run("DELETE FROM __patina_pauses") }
        #expect(try store.tableReplication().tables.map(\.name) == ["t", "u"])
    }
}
