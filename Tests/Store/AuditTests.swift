// Goal: a row that was changed behind the store's back is detected as different from those of other stores, and is repaired.
// Method: three stores with the same versions; plain SQLite writes one of them; what a node would ask is asked by hand.

import CSQLite
import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct AuditTests {
    private static let schemas = [
        "CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, name TEXT, size INTEGER)",
        "CREATE TABLE t (id TEXT PRIMARY KEY NOT NULL, name TEXT, size INTEGER)",
        "CREATE TABLE t (id TEXT PRIMARY KEY NOT NULL, name TEXT, size INTEGER) WITHOUT ROWID",
    ]

    private func audit(_ store: Store, _ task: AuditTask) throws -> AuditResult {
        let result = store.execute(.audit(task))
        return try #require(result.auditResult, "\(result)")
    }

    private func survey(_ store: Store) throws -> AuditSurvey {
        guard case .survey(let survey?) = try audit(store, .survey(after: AuditPlace())) else {
            throw StoreError.corrupt(message: "no survey")
        }
        return survey
    }

    private func row(_ store: Store, _ key: [UInt8]) throws -> AuditedRow {
        let survey = try survey(store)
        var question = AuditQuestion(table: survey.table, shape: survey.shape)
        question.keys = [AuditQuestion.Key(key: key, needs: [])]
        return try #require(try answer(store, question).rows.first)
    }

    private func answer(_ store: Store, _ question: AuditQuestion) throws -> AuditAnswer {
        guard case .answer(let answer) = try audit(store, .examine(question)) else { throw StoreError.corrupt(message: "no answer") }
        return answer
    }

    /// Runs SQL as another program does that keeps triggers, and with them the guards, from running.
    private func writeForeign(_ store: Store, _ sql: String) throws {
        guard case .memory(let name) = store.location else { throw StoreError.closed }
        var database: OpaquePointer?
        let flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_URI
        try #require(sqlite3_open_v2("file:\(StoreLocation.sharedMemoryName(name))?vfs=memdb", &database, flags, nil) == SQLITE_OK)
        defer { sqlite3_close_v2(database) }
        _ = patina_sqlite3_db_config_flag(database, SQLITE_DBCONFIG_ENABLE_TRIGGER, 0)
        let code = sqlite3_exec(database, sql, nil, nil, nil)
        try #require(code == SQLITE_OK, "\(String(cString: sqlite3_errmsg(database)))")
        try #require(sqlite3_changes(database) == 1)
    }

    @Test("audit: a row that plain SQLite changed, deleted or inserted becomes as it is elsewhere", arguments: 0..<3)
    func repair(schema: Int) throws {
        let harness = StoreHarness("audit-\(schema)")
        let stores = try (1...3).map { try harness.store($0, schema: Self.schemas[schema]) }
        defer { for store in stores { store.close() } }
        func write(_ writer: Int, _ sql: String) throws {
            let outcome = try stores[writer].run(sql)
            for other in 0..<3 where other != writer { stores[other].take(outcome.chunks) }
        }
        for number in 1...100 { try write(number % 3, "INSERT INTO t VALUES (\(number), 'name \(number)', \(number))") }
        // Rows of several versions, deleted ones, and one that was deleted and inserted again.
        try write(0, "UPDATE t SET size = 1000 WHERE id = 7")
        try write(1, "DELETE FROM t WHERE id IN (8, 9)")
        try write(2, "INSERT INTO t VALUES (9, 'again', 9)")
        let whole = try survey(stores[0])
        #expect(whole.rows == 99 && whole.ranges.count == 4)
        for other in 1...2 { #expect(try survey(stores[other]) == whole) }

        let spoiled: [(id: Int64, sql: String)] = [
            (7, "UPDATE t SET name = 'spoilt' WHERE id = 7"), (9, "DELETE FROM t WHERE id = 9"),
            (8, "INSERT INTO t VALUES (8, 'ghost', 8)"), (50, "UPDATE t SET size = NULL WHERE id = 50"),
        ]
        for (id, sql) in spoiled {
            try writeForeign(stores[1], sql)
            let other = try survey(stores[1])
            #expect(other.ranges != whole.ranges, "\(sql)")
            // The other store sends its rows of the range that differs, and no others.
            var question = AuditQuestion(table: other.table, shape: other.shape)
            question.ranges = other.ranges
            let theirs = try answer(stores[0], question)
            #expect(!theirs.ranges.isEmpty, "\(sql)")
            let key = PackedKey.encode([schema == 0 ? .integer(id) : .text("\(id)")])
            let (present, wanted) = (try row(stores[1], key), try row(stores[0], key))
            #expect(present.digest != wanted.digest, "\(sql)")
            let repair = AuditTask.repair(table: other.table, present: present.stamp, row: wanted)
            #expect(try audit(stores[1], repair) == .repaired(nil), "\(sql)")
            #expect(try survey(stores[1]) == whole, "\(sql)")
            #expect(try stores[1].contentFingerprint() == stores[0].contentFingerprint(), "\(sql)")
            #expect(try stores[1].verify() == [], "\(sql)")
            // Once more: another node may have written the row meanwhile.
            #expect(try audit(stores[1], repair) == .outdated, "\(sql)")
        }
        // The repaired row is served as it was.
        let late = try harness.store(4, schema: Self.schemas[schema])
        defer { late.close() }
        let wants = stores[1].ledger.actors.map { ReadRequest.Want.versions($0, 1...1_000) }
        let served = try stores[1].serve(wants)
        late.take(served.chunks, served.empties)
        #expect(try late.contentFingerprint() == stores[0].contentFingerprint())
    }

    @Test("audit: a row of one clone of a machine goes where the other clone's version of that number is", arguments: 0..<3)
    func copies(schema: Int) throws {
        let (harness, copy) = (StoreHarness("audit-copies-\(schema)"), StoreHarness("audit-copies-other-\(schema)"))
        let (original, twin) = (try harness.store(1, schema: Self.schemas[schema]), try copy.store(1, schema: Self.schemas[schema]))
        let (one, other) = (try harness.store(2, schema: Self.schemas[schema]), try copy.store(3, schema: Self.schemas[schema]))
        defer { for store in [original, twin, one, other] { store.close() } }
        #expect(original.actor == twin.actor)
        one.take(try original.run("INSERT INTO t (id) VALUES (1)").chunks)
        other.take(try twin.run("INSERT INTO t VALUES (2, 'longer', 2), (3, 'longer', 3)").chunks)
        let survey = try survey(one)
        for id in [2, 3] as [Int64] {
            let key = PackedKey.encode([schema == 0 ? .integer(id) : .text("\(id)")])
            let repair = AuditTask.repair(table: survey.table, present: try row(one, key).stamp, row: try row(other, key))
            #expect(try audit(one, repair) == .repaired(nil))
        }
        #expect(try one.verify() == [])
    }
    // MARK: What a node cannot know

    private func uncertainRows(_ store: Store, about row: AuditedRow) throws -> [AuditUncertainty] {
        var question = AuditQuestion(table: try survey(store).table, shape: try survey(store).shape)
        question.keys = [AuditQuestion.Key(key: row.key, needs: row.marks)]
        return try answer(store, question).uncertainRows.map(\.reason)
    }

    private func repair(_ store: Store, _ wanted: AuditedRow) throws -> AuditResult {
        try audit(store, .repair(table: try survey(store).table, present: try row(store, wanted.key).stamp, row: wanted))
    }

    @Test(
        "audit: a node that dropped a column or table and made it again has no vote about what it held, and takes nothing back",
        arguments: 0..<3)
    func dropped(schema: Int) throws {
        let schema = Self.schemas[schema]
        for narrow in [schema.replacing(", size INTEGER", with: ""), "DROP TABLE IF EXISTS t"] {
            let harness = StoreHarness("audit-dropped-\(schema.count)-\(narrow.count)")
            let (keeper, dropper) = (try harness.store(1, schema: schema), try harness.store(2, schema: schema))
            defer { for store in [keeper, dropper] { store.close() } }
            dropper.take(try keeper.run("INSERT INTO t VALUES (1, 'one', 1), (2, 'two', 2)").chunks)
            for text in [narrow, schema] {
                _ = try dropper.applySchema([SchemaFile(path: "s", text: text)], allowDestructive: true)
                try dropper.finishUpkeep()
            }
            let kept = try row(keeper, PackedKey.encode([schema.contains("TEXT PRIMARY") ? .text("1") : .integer(1)]))
            #expect(kept.isThere && kept.cells.count == 2)
            #expect(try uncertainRows(dropper, about: kept) == [.dropped], "\(narrow)")
            #expect(try uncertainRows(keeper, about: kept) == [], "\(narrow)")
            #expect(try repair(dropper, kept) == .unproven(.dropped), "\(narrow)")
            // What was written since is known there like anywhere else.
            dropper.take(try keeper.run("INSERT INTO t VALUES (3, 'three', 3)").chunks)
            let new = try row(keeper, PackedKey.encode([schema.contains("TEXT PRIMARY") ? .text("3") : .integer(3)]))
            #expect(try uncertainRows(dropper, about: new) == [])
            try writeForeign(dropper, "DELETE FROM t WHERE id = 3")
            #expect(try repair(dropper, new) == .repaired(nil))
            #expect(try dropper.verify() == [])
        }
    }

    @Test("audit: a repair is outdated if its table was dropped after the vote")
    func droppedMeanwhile() throws {
        let harness = StoreHarness("audit-dropped-meanwhile")
        let store = try harness.store(1, schema: Self.schemas[0])
        defer { store.close() }
        _ = try store.run("INSERT INTO t VALUES (1, 'one', 1)")
        let present = try row(store, PackedKey.encode([.integer(1)]))
        let task = AuditTask.repair(table: try survey(store).table, present: present.stamp, row: present)
        _ = try store.applySchema([SchemaFile(path: "s", text: "DROP TABLE IF EXISTS t")], allowDestructive: true)
        #expect(try audit(store, task) == .outdated)
    }

    @Test("audit: what stands for a cell that was left out does not pass for the cell")
    func standIn() throws {
        let schema = Self.schemas[0]
        let harness = StoreHarness("audit-stand-in")
        let (keeper, dropper) = (try harness.store(1, schema: schema), try harness.store(2, schema: schema))
        defer { for store in [keeper, dropper] { store.close() } }
        let insertion = try keeper.run("INSERT INTO t VALUES (1, 'first', 1)").chunks
        let update = try keeper.run("UPDATE t SET name = 'second'").chunks
        for (text, chunks) in [(schema.replacing(", name TEXT", with: ""), update), (schema, insertion)] {
            _ = try dropper.applySchema([SchemaFile(path: "s", text: text)], allowDestructive: true)
            try dropper.finishUpkeep()
            dropper.take(chunks)
        }
        let key = PackedKey.encode([.integer(1)])
        #expect(try row(dropper, key).cells.map(\.value).contains(.text("first")))
        #expect(try uncertainRows(dropper, about: row(keeper, key)) == [.dropped])
    }

    @Test(
        "audit: if tombstones were collected since a row was written, it is unknown whether it was deleted", arguments: [false, true])
    func forgotten(isByRule: Bool) throws {
        let hour: Int64 = 3_600_000_000_000
        let harness = StoreHarness("audit-forgotten")
        harness.clock.nanoseconds = 1_000 * hour
        let clock = harness.clock
        let stores = try (1...2).map { number in
            var options = StoreOptions()
            options.simulated = true
            options.identity = harness.actor(number)
            options.tombstoneRetention = isByRule ? nil : .seconds(36_000)
            options.tombstoneRules = isByRule ? [TombstoneRule(table: "t", retention: .seconds(36_000), filter: "id < 9")] : []
            options.wallClock = { clock.nanoseconds }
            let store = try Store(.memory(name: "audit-forgotten-\(isByRule)-\(number)"), options: options)
            _ = try store.applySchema([SchemaFile(path: "s", text: Self.schemas[0])])
            return store
        }
        defer { for store in stores { store.close() } }
        // The second store is one that was away: it has the rows, and heard of no deletion.
        stores[1].take(try stores[0].run("INSERT INTO t VALUES (1, 'one', 1), (2, 'two', 2)").chunks)
        clock.nanoseconds += hour
        try stores[0].run("DELETE FROM t WHERE id = 1")
        clock.nanoseconds += 20 * hour
        while try stores[0].maintain(.clocks) {}
        while try stores[0].maintain(.tombstones) {}
        let old = try row(stores[1], PackedKey.encode([.integer(1)]))
        #expect(old.isThere)
        #expect(try row(stores[0], old.key).causalLength == 0, "nothing is known of it")
        #expect(try uncertainRows(stores[0], about: old) == [.forgotten])
        #expect(try repair(stores[0], old) == .unproven(.forgotten))
        // A row that was written after the last deletion that was forgotten can only have been lost.
        stores[1].take(try stores[0].run("INSERT INTO t VALUES (3, 'three', 3)").chunks)
        try writeForeign(stores[0], "DELETE FROM t WHERE id = 3")
        let new = try row(stores[1], PackedKey.encode([.integer(3)]))
        #expect(try uncertainRows(stores[0], about: new) == [])
        #expect(try repair(stores[0], new) == .repaired(nil))
        // Nor does a reinserted row inherit anything from before its deletion.
        try stores[0].run("INSERT INTO t VALUES (1, 'again', 1)")
        #expect(try repair(stores[0], old) == .unproven(.forgotten))
    }
}
