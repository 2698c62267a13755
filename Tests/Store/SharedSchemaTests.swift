// Goal: nodes that follow a shared schema end with the same tables and rows, whatever they changed concurrently.
// Method: real stores exchange all their versions by hand.

import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct SharedSchemaTests {
    private static let table = "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, a TEXT, b INTEGER)"

    @Test("shared schema: writes under old names survive concurrent renames and swaps of tables and columns")
    func renames() throws {
        let harness = StoreHarness("shared-renames")
        let (a, b) = (try harness.shared(1), try harness.shared(2))
        try a.run(Self.table, "CREATE TABLE u (id INTEGER PRIMARY KEY AUTOINCREMENT, v)", "CREATE INDEX t_a ON t (a) WHERE b > 0")
        try a.run("INSERT INTO t VALUES ('1', 'one', 1)", "INSERT INTO u VALUES (7, 'seven')")
        try harness.converge(a, b)
        try a.run("ALTER TABLE t RENAME a TO x", "ALTER TABLE t RENAME b TO a", "ALTER TABLE t RENAME x TO b")
        try a.run("ALTER TABLE t RENAME TO x", "ALTER TABLE u RENAME TO t", "ALTER TABLE x RENAME TO u")
        try b.run("INSERT INTO t VALUES ('2', 'two', 2)", "UPDATE t SET a = 'uno' WHERE id = '1'", "DELETE FROM u")
        try harness.converge(a, b)
        #expect(try b.text("SELECT id, a, b FROM u ORDER BY id") == ["1|1|uno", "2|2|two"])
        #expect(try b.text("SELECT name FROM sqlite_sequence WHERE seq = 7") == ["t"])
        #expect(try a.text("SELECT * FROM t") == [])
        #expect(try b.text("SELECT count(*) FROM sqlite_schema WHERE type = 'trigger' AND tbl_name LIKE 'u%'") == ["9"])
    }

    @Test("shared schema: rows that arrive before their declarations are deferred, and merged afterwards")
    func deferred() throws {
        let harness = StoreHarness("shared-deferred")
        let (a, b) = (try harness.shared(1), try harness.shared(2))
        let versions = try a.run(Self.table, "INSERT INTO t VALUES ('1', 'one', 1)").chunksByVersion
        try #require(versions.count == 2)
        b.take(versions[1])
        #expect(b.waitingVersions == 1)
        b.take(versions[0])
        try b.finishUpkeep()
        #expect(try b.text("SELECT * FROM t") == ["1|one|1"])
    }

    @Test("shared schema: concurrent creations and additions converge, and a change that lost is reported")
    func concurrent() throws {
        let harness = StoreHarness("shared-concurrent")
        let (a, b) = (try harness.shared(1), try harness.shared(2))
        try a.run(
            Self.table, "INSERT INTO t VALUES ('a', 'a', 1)", "ALTER TABLE t ADD c DEFAULT 'c'", "CREATE TABLE k (x INTEGER PRIMARY KEY)")
        try b.run(
            Self.table, "INSERT INTO t VALUES ('b', 'b', 2)", "ALTER TABLE t ADD d DEFAULT 'd'", "CREATE TABLE k (y TEXT PRIMARY KEY)")
        try b.run("INSERT INTO k VALUES ('y')")
        try a.run("INSERT INTO k VALUES (1)")
        try harness.converge(a, b)
        #expect(try a.text("SELECT id, c, d FROM t ORDER BY id") == ["a|c|d", "b|c|d"])
        #expect(try a.schemaInForce().tables.map(\.name).sorted() == ["k", "k_conflict", "t"])
        #expect(try a.sharedSchemaStatus().lost.count == 1)
    }

    @Test("shared schema: old rows keep the value that a column was added with, whatever its default becomes", arguments: [3, 30])
    func fill(rows: Int) throws {
        let harness = StoreHarness("shared-fill-\(rows)")
        let (a, b) = (try harness.shared(1), try harness.shared(2))
        try a.run(Self.table)
        try a.fill("t", rows, with: "i, 'a', i")
        try harness.converge(a, b)
        let outcome = try a.run("ALTER TABLE t ADD c TEXT NOT NULL DEFAULT 'old'", "ALTER TABLE t ALTER c DROP DEFAULT")
        #expect(outcome.pendingTables.count == (rows > 20 ? 1 : 0))
        #expect(outcome.chunks.allSatisfy { ControlTable.changed(by: $0.body) == .clusterRecords })
        try b.run("INSERT INTO t VALUES ('b', 'b', 0)")
        try harness.converge(a, b)
        #expect(try a.text("SELECT c, count(*) FROM t GROUP BY c") == ["old|\(rows + 1)"])
        #expect(b.failure(of: "INSERT INTO t (id) VALUES ('c')") == .notNullViolation)
    }

    @Test("shared schema: a dropped table takes concurrent writes, comes back with them, and is purged after the retention")
    func droppedTable() throws {
        let harness = StoreHarness("shared-hidden")
        let (a, b, late) = (try harness.shared(1), try harness.shared(2), try harness.shared(3))
        try a.run(Self.table, "CREATE INDEX t_a ON t (a)", "INSERT INTO t VALUES ('1', 'one', 1)", "CREATE TABLE other (v)")
        try harness.converge(a, b, late)
        try a.run("DROP TABLE t")
        try b.run("INSERT INTO t VALUES ('2', 'two', 2)")
        try harness.converge(a, b)
        #expect(try b.schemaInForce().tables.map(\.name) == ["other"])
        #expect(try b.sharedSchemaStatus().dropped.map(\.table) == ["t"])
        _ = try b.revertLastChange()
        try harness.converge(a, b)
        #expect(try a.text("SELECT id FROM t INDEXED BY t_a ORDER BY a") == ["1", "2"])

        try a.run("DROP TABLE t", Self.table)
        try harness.expireDrops(in: a)
        try late.run("INSERT INTO t VALUES ('3', 'three', 3)", "INSERT INTO other VALUES ('kept')")
        try harness.converge(a, b, late)
        #expect(try late.text("SELECT * FROM t") == [] && a.text("SELECT * FROM other") == ["kept"])
        #expect(try a.text("SELECT name FROM sqlite_schema WHERE name LIKE '%hidden%' OR name LIKE '%discarded%'") == [])
        #expect(try a.text("SELECT * FROM __patina_thin") == [])
    }

    @Test("shared schema: a dropped column comes back with its values until the retention expires", arguments: [3, 600])
    func droppedColumn(rows: Int) throws {
        let harness = StoreHarness("shared-archive-\(rows)")
        let (a, b) = (try harness.shared(1), try harness.shared(2))
        try a.run(Self.table)
        try a.fill("t", rows, with: "i, 'a' || i, i")
        try a.run("ALTER TABLE t DROP COLUMN a")
        try harness.converge(a, b)
        #expect(try b.columnNames(of: "t") == ["id", "b"])
        _ = try a.revertLastChange()
        try harness.converge(a, b)
        #expect(try b.text("SELECT count(*) FROM t WHERE a = 'a' || id") == ["\(rows)"])

        try a.run("ALTER TABLE t DROP COLUMN b")
        try a.finishUpkeep()
        try harness.expireDrops(in: a)
        #expect(throws: StoreError.self) { try a.revertLastChange() }
        #expect(try a.columnNames(of: "t") == ["id", "a"])
    }

    @Test("shared schema: concurrent drops of all columns leave a table that takes new ones")
    func noColumns() throws {
        let harness = StoreHarness("shared-no-columns")
        let (a, b) = (try harness.shared(1), try harness.shared(2))
        try a.run("CREATE TABLE t (x, y)", "INSERT INTO t VALUES (1, 2)")
        try harness.converge(a, b)
        try a.run("ALTER TABLE t DROP x")
        try b.run("ALTER TABLE t DROP y")
        try harness.converge(a, b)
        try a.run("ALTER TABLE t ADD z DEFAULT 5")
        try harness.converge(a, b)
        #expect(try b.text("SELECT * FROM t") == ["5"])
    }

    @Test("shared schema: a row whose cells were all dropped reaches a new node, whichever peer serves which version")
    func rowWithoutCells() throws {
        let harness = StoreHarness("shared-no-cells")
        let (a, b, new) = (try harness.shared(1), try harness.shared(2), try harness.shared(3))
        try a.run("CREATE TABLE t (id INTEGER PRIMARY KEY, v)", "INSERT INTO t VALUES (1, 'first')")
        try harness.converge(a, b)
        let update = try #require(a.run("UPDATE t SET v = 'second'").version)
        try b.run("ALTER TABLE t DROP v")
        try harness.converge(b, a)
        for (peer, want) in [(a, ReadRequest.Want.versions(a.actor, 1...update - 1)), (b, .versions(a.actor, update...update))] {
            let served = try peer.serve([want])
            new.take(served.chunks, served.empties)
        }
        try harness.converge(a, b, new)
        #expect(try new.text("SELECT * FROM t") == ["1"])
    }

    @Test("shared schema: a step that fails is reported, holds up no other table, and is retried")
    func failingStep() throws {
        let harness = StoreHarness("shared-failure")
        let (a, b) = (try harness.shared(1), try harness.shared(2))
        try b.connection.execute("CREATE VIEW t AS SELECT 1")
        try a.run(Self.table, "CREATE TABLE u (id INTEGER PRIMARY KEY)", "INSERT INTO t VALUES ('1', 'one', 1)")
        try b.learn(from: a)
        try b.finishUpkeep()
        let reason = "another program has created the view t on this node: drop or rename it with sqlite3"
        #expect(try b.sharedSchemaStatus().pending.map(\.state) == [.failed(reason: reason)])
        #expect(try b.columnNames(of: "u") == ["id"] && b.waitingVersions == 1)
        try b.connection.execute("DROP VIEW t")
        while try b.maintain(.vacuum) {}
        try harness.converge(a, b)
    }

    @Test("shared schema: a node with schema files follows once the schema is seeded, and keeps what only it has")
    func seeding() throws {
        let harness = StoreHarness("shared-seed")
        let text =
            "CREATE TABLE Notes (Id INTEGER PRIMARY KEY NOT NULL, Body TEXT NOT NULL DEFAULT '', UNIQUE (Id));"
            + "CREATE INDEX nb ON Notes (Body);"
        let files = [SchemaFile(path: "s.sql", text: text)]
        let (a, b) = (try harness.shared(1), try harness.store(2, schema: text + "CREATE TABLE old (id INTEGER PRIMARY KEY NOT NULL);"))
        #expect(try b.applySchema(files).undeclaredTables == ["old"])
        try b.run("INSERT INTO Notes VALUES (1, 'before')")
        let report = try a.seedSharedSchema(files)
        #expect(report.adoption?.versions == 1...1)
        try a.run("ALTER TABLE notes RENAME body TO text", "ALTER TABLE notes RENAME TO memos")
        #expect(try Bookkeeping.readMeta(b.connection, "format") == 6)
        try b.learn(from: a)
        try b.finishUpkeep()
        #expect(try Bookkeeping.readMeta(b.connection, "format") == 7)
        #expect(try b.sharedSchemaStatus().undeclared == ["old"])
        let again = try b.applySchema(files)
        #expect(again.isEmpty && again.notes.count == 1)
        try b.run("DROP TABLE old")
        try harness.converge(a, b)
        #expect(try a.text("SELECT text FROM memos") == ["before"])
    }

    @Test("shared schema: seeding changes neither the hash nor what a peer with files receives")
    func seedingKeepsNames() throws {
        let harness = StoreHarness("shared-seed-names")
        let text = "CREATE TABLE T (K TEXT NOT NULL, L INT NOT NULL, V DEFAULT 3, PRIMARY KEY (K, L));"
        let (a, b) = (try harness.shared(1), try harness.store(2, schema: text))
        #expect(try a.schemaHash() == 0)
        _ = try a.seedSharedSchema([SchemaFile(path: "s.sql", text: text)])
        #expect(try a.schemaHash() == b.schemaHash())
        b.take(try a.run("INSERT INTO t VALUES ('k', 1, 2)").chunks)
        #expect(try b.text("SELECT * FROM t") == ["k|1|2"])
    }

    @Test("shared schema: built-in tables are still created on demand, and can be extended but not dropped")
    func builtIn() throws {
        let harness = StoreHarness("shared-built-in")
        let file = SchemaFile(path: "kv", text: "CREATE TABLE kv (k TEXT NOT NULL PRIMARY KEY, v TEXT);")
        let (a, b) = (try harness.shared(1) { $0.builtInTables = [file] }, try harness.shared(2) { $0.builtInTables = [file] })
        try a.run(Self.table)
        var queue = [SharedTransaction([Statement("INSERT INTO kv VALUES ('k', 'v')")])]
        _ = try a.transactTogether { queue.popLast() }[0].get()
        try harness.converge(a, b)
        try b.run("ALTER TABLE kv ADD note TEXT DEFAULT 'n'")
        try harness.converge(a, b)
        #expect(try a.text("SELECT * FROM kv") == ["k|v|n"])
        #expect(a.failure(of: "DROP TABLE kv") == .unsupported)
        for change in ["DROP v", "RENAME v TO w", "RENAME k TO w", "ALTER v TYPE INTEGER", "ALTER v SET NOT NULL", "ADD w TEXT NOT NULL"] {
            #expect(a.failure(of: "ALTER TABLE kv \(change)") == .unsupported, "\(change)")
        }
        try a.run("CREATE INDEX kv_v ON kv (v)", "ALTER TABLE kv DROP note")
        let c = try harness.shared(3) { $0.builtInTables = [file] }
        #expect(c.failure(of: "CREATE TABLE kv (k TEXT PRIMARY KEY)") == .unsupported)
        #expect(c.failure(of: "CREATE TABLE kv (k TEXT, v TEXT)") == .unsupported)
        try c.run("CREATE TABLE kv (k TEXT PRIMARY KEY, v TEXT, note TEXT)")
    }

    @Test("shared schema: a pause and a tombstone rule follow a renamed table")
    func settingsFollow() throws {
        let harness = StoreHarness("shared-settings")
        let a = try harness.shared(1) { $0.tombstoneRules = [TombstoneRule(table: "t", retention: .seconds(3_600))] }
        try a.run(Self.table)
        _ = try a.pause("t", host: "a")
        try a.run("ALTER TABLE t RENAME TO u")
        let table = try #require(a.catalog.table(named: "u"))
        #expect(table.isPaused && table.retention != nil)
        #expect(try a.tableReplication().tables.map(\.name) == ["u"])
        #expect(try a.resume("u") != nil)
    }

    @Test("shared schema: a node without tables joins by snapshot after renames, type changes, drops and a purge")
    func snapshot() throws {
        let harness = StoreHarness("shared-snapshot")
        let (a, b) = (try harness.shared(1), try harness.shared(2))
        try a.run(Self.table, "CREATE TABLE gone (id INTEGER PRIMARY KEY, v)", "CREATE TABLE hidden (v)")
        try a.run("INSERT INTO t VALUES ('1', '007', 1)", "INSERT INTO gone VALUES (1, 1)", "INSERT INTO hidden VALUES ('h')")
        try a.fill("gone", 1_100, with: "i + 1, i")
        try a.run("DROP TABLE gone", "ALTER TABLE t ALTER a TYPE INTEGER", "ALTER TABLE t DROP b", "ALTER TABLE t RENAME TO u")
        try harness.expireDrops(in: a)
        try a.run("DROP TABLE hidden")
        try a.finishUpkeep()
        guard case .facts(let asked)? = b.ask(.assess), case .facts(let offered)? = a.ask(.estimate([])) else {
            throw StoreError.snapshotRefused("\(String(describing: a.ask(.estimate([]))))")
        }
        #expect(asked.otherShapes.contains(where: offered.otherShapes.contains))
        #expect(b.refusal(of: try a.makeCopy()) == nil)
        #expect(try b.text("SELECT * FROM u") == ["1|7"] && b.text("SELECT value FROM __patina_held") == ["007"])
        try b.run("ALTER TABLE u ALTER a TYPE TEXT")
        try harness.converge(a, b)
    }

    @Test("shared schema: an unfinished rebuild, a backup and readers survive a restart")
    func restart() throws {
        let (harness, folder) = (StoreHarness("shared-restart"), try DatabaseFolder())
        var store = try harness.shared(1, at: .file(folder.path))
        try store.run(Self.table)
        try store.fill("t", 50, with: "i, i, i")
        let reader = try store.makeReader()
        try store.run("ALTER TABLE t RENAME TO u", "ALTER TABLE u DROP a", "CREATE INDEX u_b ON u (b)")
        #expect(try reader.prepare(Statement("SELECT * FROM u")).columns == ["id", "a__dropped", "b"])
        reader.close()
        for _ in 0..<5 { _ = try store.upkeep() }
        #expect(try store.sharedSchemaStatus().pending.count == 1)
        _ = try Backup.write(.file(folder.path), to: folder.directory + "/copy")
        store.close()
        store = try harness.shared(1, at: .file(folder.path))
        let copy = try folder.open("copy")
        try harness.converge(store, copy)
        #expect(try copy.text("SELECT sum(b) FROM u INDEXED BY u_b") == ["1275"] && copy.columnNames(of: "u") == ["id", "b"])
    }

    @Test("shared schema: a table that another program has renamed or dropped is restored at the next start")
    func lostTables() throws {
        let (harness, folder) = (StoreHarness("shared-lost"), try DatabaseFolder())
        var store = try harness.shared(1, at: .file(folder.path))
        try store.run(Self.table, "CREATE TABLE u (id INTEGER PRIMARY KEY)", "INSERT INTO t VALUES ('1', 'one', 1)")
        store.close()
        let other = try Connection(.file(folder.path), readOnly: false, userStatementLimit: 0)
        for sql in ["ALTER TABLE t RENAME TO moved", "DROP TABLE u"] { try other.execute(sql) }
        other.close()
        store = try harness.shared(1, at: .file(folder.path))
        try store.finishUpkeep()
        try store.run("INSERT INTO u SELECT b FROM t")
        #expect(try store.text("SELECT * FROM u") == ["1"] && store.sharedSchemaStatus().pending == [])
    }

    @Test("shared schema: a new node creates many tables with few reloads of the schema")
    func manyTables() throws {
        let harness = StoreHarness("shared-many")
        let (a, b) = (try harness.shared(1), try harness.shared(2))
        let text = (1...70).map { "CREATE TABLE t\($0) (id INTEGER PRIMARY KEY NOT NULL, v);" }.joined()
        _ = try a.seedSharedSchema([SchemaFile(path: "s.sql", text: text)])
        try b.learn(from: a)
        let revision = b.schemaRevision
        try b.finishUpkeep()
        #expect(try b.schemaInForce().tables.count == 70 && b.schemaRevision - revision <= 3)
    }

    @Test("shared schema: a rebuild that a later change withdraws is abandoned")
    func withdrawn() throws {
        let a = try StoreHarness("shared-withdrawn").shared(1)
        try a.run(Self.table)
        try a.fill("t", 50, with: "i, i, i")
        try a.run("CREATE INDEX t_b ON t (b)")
        while try RebuildJournal(a.connection).progress().isEmpty { try #require(a.upkeep().hasMore) }
        try a.run("DROP INDEX t_b")
        try a.finishUpkeep()
        #expect(try a.text("SELECT name FROM sqlite_schema WHERE name LIKE '%discarded%'") == [])
    }

    @Test("shared schema: a node that has missed a revert purges nothing beyond its horizon")
    func purgeHorizon() throws {
        let harness = StoreHarness("shared-purge-horizon")
        let (a, b) = (try harness.shared(1), try harness.shared(2))
        try a.run("CREATE TABLE t (id INTEGER PRIMARY KEY)", "INSERT INTO t VALUES (1)")
        try a.run("DROP TABLE t")
        try harness.converge(a, b)
        b.purgeHorizon = harness.clock.nanoseconds / 1_000_000
        _ = try a.revertLastChange()
        try harness.expireDrops(in: b)
        try harness.converge(a, b)
        #expect(try a.text("SELECT id FROM t") == ["1"])
    }

    @Test("shared schema: concurrent tables whose keys differ only in their order stay apart")
    func keyOrderConflict() throws {
        let harness = StoreHarness("shared-key-order")
        let (a, b) = (try harness.shared(1), try harness.shared(2))
        try a.run("CREATE TABLE t (x TEXT, y TEXT, PRIMARY KEY (x, y))", "INSERT INTO t VALUES ('a', 'a')")
        try b.run("CREATE TABLE t (x TEXT, y TEXT, PRIMARY KEY (x, y DESC))", "INSERT INTO t VALUES ('b', 'b')")
        try harness.converge(a, b)
        #expect(try a.text("SELECT x FROM t UNION ALL SELECT x FROM t_conflict ORDER BY 1") == ["a", "b"])
    }
}
