import Foundation
import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite("Online rebuilds")
struct OnlineRebuildTests {
    private static let keys = [
        "id INTEGER PRIMARY KEY, a TEXT, b, c REAL)", "id TEXT NOT NULL PRIMARY KEY, a TEXT, b, c REAL)",
        "id INTEGER NOT NULL, a TEXT, b, c REAL, PRIMARY KEY (id DESC)) WITHOUT ROWID", "id INTEGER, a TEXT, b, c REAL)",
    ]
    private static let changes = [
        ["CREATE INDEX new ON t (a COLLATE NOCASE DESC, c)", "CREATE INDEX part ON t (b % 7) WHERE c > 20"],
        ["ALTER TABLE t DROP COLUMN a", "ALTER TABLE t ADD COLUMN made TEXT DEFAULT CURRENT_TIMESTAMP"],
        ["ALTER TABLE t ALTER COLUMN a TYPE INTEGER", "ALTER TABLE t ALTER COLUMN b TYPE TEXT"],
    ]

    private static func rows(_ range: ClosedRange<Int>) -> String {
        """
        INSERT INTO t (id, a, b, c)
        WITH RECURSIVE n (x) AS (SELECT \(range.lowerBound) UNION ALL SELECT x + 1 FROM n WHERE x < \(range.upperBound))
        SELECT x, CASE x % 5 WHEN 0 THEN NULL WHEN 1 THEN '0' || x WHEN 2 THEN 'K' || (x * 37 % 101) ELSE 'k' || (x * 37 % 101) END,
            x * 31 % 50, x / 2.0 FROM n
        """
    }

    private func rebuilds(_ store: Store) throws -> Int { try RebuildJournal(store.connection).progress().count }

    private func expectNoLeftovers(_ store: Store, sourceLocation: SourceLocation = #_sourceLocation) throws {
        let leftovers = "SELECT name FROM sqlite_schema WHERE name LIKE '%discarded%' AND name NOT LIKE '%archive%'"
        #expect(try store.text(leftovers) == [], sourceLocation: sourceLocation)
        #expect(try store.sharedSchemaStatus().pending == [], sourceLocation: sourceLocation)
        try store.expectSound(sourceLocation: sourceLocation)
    }

    @Test("a rebuild beside local writes and merges gives the rows of a rebuild in one transaction", arguments: keys, changes)
    func besideWriters(key: String, change: [String]) throws {
        let harness = StoreHarness("online-\(key)-\(change[0])")
        let (online, peer) = (try harness.declaredStore(1, smallRows: 32), try harness.declaredStore(2))
        try online.run("CREATE TABLE t (\(key)", "CREATE INDEX kept ON t (c)", "CREATE INDEX of_b ON t (b)", Self.rows(1...90))
        try online.finishUpkeep()
        try peer.pull(from: online)
        _ = try online.transact(change.map { Statement($0) })
        var steps = 0
        while online.needsUpkeep {
            _ = try online.upkeep()
            guard try rebuilds(online) > 0 else { continue }
            steps += 1
            try #require(steps < 100)
            let row = steps * 53 % 90
            try online.run(
                "UPDATE t SET b = b + 1, c = c + 9 WHERE id = \(row)", "DELETE FROM t WHERE id = \(row + 1)",
                "REPLACE INTO t (id, b, c) VALUES (\(row + 2), \(steps), 30)", "UPDATE t SET id = \(-steps) WHERE id = \(row + 3)")
            try peer.run("UPDATE t SET a = '00\(steps)' WHERE id = \(90 - row)", Self.rows(1_000 + 2 * steps...1_001 + 2 * steps))
            try online.pull(from: peer, finishesUpkeep: false)
            if steps % 5 == 0 { #expect(try online.text("PRAGMA integrity_check") == ["ok"]) }
        }
        #expect(steps > 4)
        try peer.pull(from: online)
        #expect(try online.schemaInForce() == online.declaredSchema())
        #expect(try online.contentFingerprint() == peer.contentFingerprint())
        for store in [online, peer] { try expectNoLeftovers(store) }
    }

    @Test(
        "a sorted index has the entries that SQLite would give it",
        arguments: ["('a')", "(('a') COLLATE NOCASE, 'x' || b)", "(b COLLATE RTRIM DESC, c DESC)", "(c, +b) WHERE b > 3", "(date(a))"])
    func sortedEntries(terms: String) throws {
        // The issuing node has no rows, because it would refuse an index that one of them does not fit.
        let harness = StoreHarness("sorted-\(terms)")
        let (store, issuer) = (try harness.declaredStore(1, smallRows: 16), try harness.declaredStore(2))
        try issuer.run("CREATE TABLE t (\(Self.keys[0])")
        try store.pull(from: issuer)
        try store.run(Self.rows(1...70))
        for (row, value) in ["9e999", "-0.0", "9007199254740993", "x'00'", "'k '", "'k'", "'now'", "char(107, 0, 1)"].enumerated() {
            try store.run("UPDATE t SET a = \(value), b = \(value), c = \(value) WHERE id % 30 = \(row)")
        }
        try issuer.run("CREATE INDEX new ON t \(terms)")
        try store.pull(from: issuer)
        try store.finishUpkeep()
        #expect(try store.text("PRAGMA integrity_check") == ["ok"])
        try store.run("DELETE FROM t WHERE id > 0")
        try expectNoLeftovers(store)
    }

    @Test(
        "a table from a schema file is shared only if its declaration describes the stored indexes (definition, whether it is)",
        arguments: [
            ("PRIMARY KEY (id DESC, a)); CREATE INDEX i ON t (b DESC, a, a COLLATE NOCASE)", true),
            ("PRIMARY KEY (id DESC, id)) WITHOUT ROWID", true), ("PRIMARY KEY (id DESC))", true),
            ("PRIMARY KEY (id)); CREATE INDEX i ON t (a, a, b)", true), ("PRIMARY KEY (a, a, id))", false),
        ])
    func seededIndexes(definition: String, isShared: Bool) throws {
        let store = try StoreHarness("seeded-\(definition)").declaredStore()
        let files = [SchemaFile(path: "s.sql", text: "CREATE TABLE t (id INTEGER NOT NULL, a TEXT NOT NULL DEFAULT '', b, \(definition)")]
        guard isShared else {
            let error = #expect(throws: StoreError.self) { try store.seedSharedSchema(files) }
            #expect(error?.detail?.kind == .unsupported)
            return
        }
        _ = try store.seedSharedSchema(files)
        try store.run("INSERT INTO t VALUES (1, 'x', 1), (2, 'y', 2)", "ALTER TABLE t RENAME b TO c")
        #expect(try store.text("PRAGMA integrity_check") == ["ok"])
    }

    @Test("another program's trigger can update its own table after a rebuild")
    func foreignTrigger() throws {
        let store = try StoreHarness("online-trigger").declaredStore(smallRows: 16)
        try store.run("CREATE TABLE t (\(Self.keys[0])", Self.rows(1...40))
        try store.connection.execute("CREATE TRIGGER counts AFTER UPDATE ON t BEGIN UPDATE t SET c = c + 1 WHERE id = NEW.id; END")
        try store.run("CREATE INDEX new ON t (a)")
        try store.finishUpkeep()
        try store.run("UPDATE t SET b = 0 WHERE id = 2")
        #expect(try store.text("SELECT c FROM t WHERE id = 2") == ["2.0"])
    }

    @Test("a rebuild resumes after a crash in any phase, and sees the writes in between")
    func resumes() throws {
        let harness = StoreHarness("resumed")
        var folder = try DatabaseFolder()
        var options = harness.declaredOptions(smallRows: 100)
        options.synchronous = .normal
        var store = try Store(.file(folder.path), options: options)
        try store.run("CREATE TABLE t (\(Self.keys[1])", Self.rows(1...300))
        try store.run("CREATE INDEX new ON t (a)")
        var (phases, numbers): (Set<RebuildRecord.Phase>, Set<Int64>) = ([], [])
        var writes = 0
        while store.needsUpkeep {
            _ = try store.upkeep()
            guard let table = store.catalog.table(named: "t"), let record = try RebuildJournal(store.connection).record(ofTable: table.id)
            else { continue }
            numbers.insert(record.number)
            guard record.copiedRows > 0, phases.insert(record.phase).inserted else { continue }
            let survivor = try folder.killed()
            store.close()
            (folder, store) = (survivor, try Store(.file(survivor.path), options: options))
            writes += 1
            try store.run("REPLACE INTO t (id, a) VALUES (\(writes), 'written')")
        }
        #expect(phases.count == 3 && numbers.count == 1)
        #expect(try store.text("SELECT count(*) FROM t INDEXED BY new WHERE a = 'written'") == ["3"])
        try expectNoLeftovers(store)
        store.close()
    }

    @Test("a rebuild is abandoned when its target changes")
    func abandoned() throws {
        let store = try StoreHarness("abandoned").declaredStore(smallRows: 16)
        try store.run("CREATE TABLE t (\(Self.keys[0])", Self.rows(1...100))
        for (first, second) in [("CREATE INDEX x ON t (a)", "DROP INDEX x"), ("CREATE INDEX y ON t (a)", "ALTER TABLE t DROP COLUMN b")] {
            try store.run(first)
            while try RebuildJournal(store.connection).progress().first?.copiedRows ?? 0 == 0 { try #require(try store.upkeep().hasMore) }
            try store.run(second)
            try store.finishUpkeep()
            try expectNoLeftovers(store)
        }
        #expect(try store.text("SELECT name FROM pragma_index_list('t')") == ["y"])
        #expect(try store.text("SELECT count(*), sum(c) FROM t") == ["100|2525.0"])
    }

    @Test("a type that changes back shows the written values again", arguments: [16, 10_000])
    func typeChangesBack(smallRows: Int) throws {
        let store = try StoreHarness("type-back-\(smallRows)").declaredStore(smallRows: smallRows)
        try store.run("CREATE TABLE t (\(Self.keys[1])", Self.rows(1...40))
        try store.run("ALTER TABLE t ADD COLUMN d TEXT DEFAULT '07'")
        let before = try store.rows("SELECT * FROM t")
        for type in ["INTEGER", "TEXT"] {
            try store.run("ALTER TABLE t ALTER COLUMN a TYPE \(type)", "ALTER TABLE t ALTER COLUMN d TYPE \(type)")
            try store.finishUpkeep()
            #expect(try store.text("SELECT a, d FROM t WHERE id = '6'") == [type == "TEXT" ? "06|07" : "6|7"])
        }
        #expect(try store.rows("SELECT * FROM t") == before)
        try expectNoLeftovers(store)
    }

    @Test("a write earlier in the transaction wins over the value that was held for its cell")
    func unflushedWrite() throws {
        let harness = StoreHarness("unflushed-write")
        let (store, peer) = (try harness.declaredStore(1), try harness.declaredStore(2))
        try store.run("CREATE TABLE t (id INTEGER PRIMARY KEY, a TEXT)", "INSERT INTO t VALUES (1, '01'), (2, '02'), (3, '03')")
        try store.run("ALTER TABLE t ALTER COLUMN a TYPE INTEGER")
        try store.run("UPDATE t SET a = 7 WHERE id = 1", "REPLACE INTO t VALUES (2, 8)", "ALTER TABLE t ALTER COLUMN a TYPE TEXT")
        try peer.pull(from: store)
        for each in [store, peer] { #expect(try each.text("SELECT a FROM t ORDER BY id") == ["7", "8", "03"]) }
    }

    @Test("concurrent rows that the new definition rejects are held, and return when it is relaxed", arguments: [16, 10_000])
    func rejectedRows(smallRows: Int) throws {
        let harness = StoreHarness("rejected-\(smallRows)")
        let (origin, other) = (try harness.declaredStore(1), try harness.declaredStore(2, smallRows: smallRows))
        try origin.run("CREATE TABLE t (\(Self.keys[1])", "CREATE INDEX kept ON t (c)", Self.rows(1...40), "UPDATE t SET a = '{}'")
        try other.pull(from: origin)
        try origin.run("ALTER TABLE t ALTER COLUMN b SET NOT NULL", "CREATE INDEX field ON t (json_extract(a, '$.x'))")
        try other.run("UPDATE t SET b = NULL WHERE id = '3'", "UPDATE t SET a = 'not json' WHERE id = '4'")
        let query = "SELECT a, quote(b) FROM t WHERE id IN ('3', '4') ORDER BY id"
        try origin.pull(from: other)
        try other.pull(from: origin)
        for store in [origin, other] {
            #expect(try store.text(query) == ["{}|X''", "NULL|24"])
            #expect(store.heldValues == 2)
            try expectNoLeftovers(store)
        }
        try origin.run("ALTER TABLE t ALTER COLUMN b DROP NOT NULL", "DROP INDEX field")
        try origin.finishUpkeep()
        try other.pull(from: origin)
        for store in [origin, other] { #expect(try store.text(query) == ["{}|NULL", "not json|24"]) }
    }

    @Test("the node that issues a change refuses it for a row that does not fit")
    func refusesUnfitRow() throws {
        let store = try StoreHarness("unfit").declaredStore()
        try store.run("CREATE TABLE t (id INTEGER PRIMARY KEY, a TEXT)", "INSERT INTO t VALUES (1, 'not json')")
        #expect(store.verdict("CREATE INDEX field ON t (json_extract(a, '$.x'))").hasPrefix("a row of table t does not fit"))
        try store.finishUpkeep()
        try expectNoLeftovers(store)
    }

    @Test("a row that a node wrote without a new NOT NULL column shows its fill, and local writes must supply a value")
    func fill() throws {
        let harness = StoreHarness("fill")
        let (origin, other) = (try harness.declaredStore(1), try harness.declaredStore(2))
        try origin.run("CREATE TABLE t (id INTEGER PRIMARY KEY, a)", "INSERT INTO t VALUES (1, 1)")
        try other.pull(from: origin)
        try origin.run("ALTER TABLE t ADD COLUMN n INTEGER NOT NULL DEFAULT 5", "ALTER TABLE t ALTER COLUMN n DROP DEFAULT")
        try other.run("INSERT INTO t VALUES (2, 2)")
        try origin.pull(from: other)
        try other.pull(from: origin)
        for store in [origin, other] {
            #expect(try store.text("SELECT n FROM t") == ["5", "5"])
            #expect(store.verdict("INSERT INTO t (id) VALUES (3)") == "notNullViolation")
        }
    }

    @Test("the archive has the current values of a dropped column until it is discarded", arguments: keys)
    func archive(key: String) throws {
        let store = try StoreHarness("archive-\(key)").declaredStore(smallRows: 16)
        try store.run("CREATE TABLE t (\(key)", Self.rows(1...40))
        let table = try #require(store.catalog.table(named: "t"))
        let column = try #require(table.declaration?.column(named: "a"))
        try store.run("ALTER TABLE t DROP COLUMN a")
        while try RebuildJournal(store.connection).progress().first?.copiedRows ?? 0 == 0 { try #require(try store.upkeep().hasMore) }
        try store.run("DELETE FROM t WHERE id = 1")
        let expected = try store.rows("SELECT \(quoted(table.keyColumns[0].name)), a__dropped FROM t WHERE a__dropped IS NOT NULL")
        try store.finishUpkeep()
        let archive = ColumnArchive(store.connection)
        let entry = try #require(try archive.find(table: table.id, column: column.id))
        var (found, cursor): ([[Value]], [Value]?) = ([], nil)
        repeat {
            let portion = try archive.read(entry, after: cursor, limit: 7)
            (found, cursor) = (found + portion.rows.map { $0.key + [$0.value] }, portion.next)
        } while cursor != nil
        #expect(found.count == 31 && Set(found) == Set(expected))
        try store.write { () throws(StoreError) in try archive.discard(entry) }
        store.replica.schemaWork.mayHaveCleanup = true
        try store.finishUpkeep()
        #expect(try store.text("SELECT name FROM sqlite_schema WHERE name LIKE '%discarded%'") == [])
    }
}
