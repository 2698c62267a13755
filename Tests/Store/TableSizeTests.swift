// Goal: no statement's result depends on whether its table is rebuilt inside the transaction or online.
// Method: two stores with the same 600 rows run the same transaction, and only one of them counts the table as large. Peers merge both.

import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct TableSizeTests {
    private static let tables = [
        "CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT, doc TEXT, n INTEGER)", "CREATE TABLE out (k INTEGER PRIMARY KEY, v)",
        "CREATE TABLE parent (id INTEGER PRIMARY KEY)", "INSERT INTO parent VALUES (1), (2)",
    ]
    /// Only the last row is not JSON, and only its `v` has the same number as another.
    private static let columns = "i, iif(i = 600, '01', i), iif(i = 600, 'text', json_object('a', i)), 1 + i % 2"

    private enum Expected { case online, inside, refused }

    private static let cases: [(Expected, [String])] = [
        (.inside, ["ALTER TABLE t ALTER v TYPE INTEGER", "INSERT INTO out SELECT 1, max(v) FROM t"]),
        (.inside, ["ALTER TABLE t ALTER v TYPE INTEGER", "INSERT INTO out VALUES (1, (SELECT count(*) FROM 'T' WHERE v < 100))"]),
        (.inside, ["ALTER TABLE t ALTER doc TYPE TEXT COLLATE NOCASE", "INSERT INTO out SELECT 1, id FROM \"t\" WHERE doc = 'TEXT'"]),
        (.inside, ["ALTER TABLE t ADD at TEXT DEFAULT CURRENT_TIMESTAMP", "UPDATE t SET at = 'x' WHERE id < 3"]),
        (.inside, ["ALTER TABLE t DROP doc", "WITH c(x) AS (VALUES (0)) INSERT INTO 't' SELECT x, 1, 2 FROM c"]),
        (.inside, ["ALTER TABLE t ALTER v TYPE INTEGER", "INSERT INTO out SELECT 1, max(v) FROM (VALUES (1)), ('t')"]),
        (.inside, ["ALTER TABLE t DROP doc", "INSERT INTO t VALUES (0, 'three', 3)"]),
        (.inside, ["ALTER TABLE t DROP doc", "INSERT INTO out SELECT 1, count(*) FROM sqlite_master WHERE instr(sql, 'doc')"]),
        (.inside, ["ALTER TABLE t ADD d DEFAULT 1", "ALTER TABLE t ALTER d SET DEFAULT 2", "INSERT INTO t (id) VALUES (0)"]),
        (.inside, ["CREATE INDEX i ON t (n)", "INSERT INTO out SELECT 1, count(*) FROM t INDEXED BY i WHERE n = 1"]),
        (.inside, ["ALTER TABLE t ADD FOREIGN KEY (n) REFERENCES parent ON DELETE CASCADE, DROP doc", "DELETE FROM parent WHERE id = 1"]),
        (.inside, ["ALTER TABLE t ALTER v TYPE INTEGER", "ALTER TABLE t ADD CHECK (typeof(v) = 'integer')"]),
        (.inside, ["ALTER TABLE t DROP n", "SAVEPOINT s", "DELETE FROM t", "ROLLBACK TO s", "INSERT INTO t VALUES (0, 1, 2)"]),
        (.online, ["ALTER TABLE t ADD y INTEGER", "UPDATE t SET y = 1", "ALTER TABLE t ALTER y SET NOT NULL"]),
        (.online, ["UPDATE t SET v = '007', doc = 'x' WHERE id = 1", "ALTER TABLE t ALTER v TYPE INTEGER, DROP doc"]),
        (.online, ["ALTER TABLE t DROP doc", "INSERT INTO out VALUES (1, 't')"]),
        (.online, ["CREATE INDEX i ON t (lower(doc)) WHERE n IN (1, 2)", "UPDATE t SET doc = 'X' WHERE id = 1"]),
        (.online, ["DELETE FROM t WHERE id = 600", "CREATE INDEX i ON t (doc ->> 'a')"]),
        (.refused, ["CREATE INDEX i ON t (json_extract(doc, '$.a'))"]),
        (.refused, ["CREATE INDEX i ON t (n) WHERE doc ->> 'a' > 0"]),
        (.refused, ["ALTER TABLE t ADD a AS (json_extract(doc, '$.a'))"]),
        (.refused, ["ALTER TABLE t ADD a NOT NULL AS (nullif(id, 600))"]),
        (.refused, ["ALTER TABLE t ADD a AS (nullif(id, 600))", "ALTER TABLE t ALTER a SET NOT NULL"]),
        (.refused, ["ALTER TABLE t ADD r DEFAULT (random())", "ALTER TABLE t ALTER r SET NOT NULL"]),
        (.refused, ["DELETE FROM t WHERE id = 600", "CREATE INDEX i ON t (doc ->> 'a')", "INSERT INTO t (id, doc) VALUES (0, 'text')"]),
        (.refused, ["CREATE UNIQUE INDEX i ON t (v)", "INSERT INTO t (id, v) VALUES (0, '5')"]),
        (.refused, ["CREATE UNIQUE INDEX i ON t (v)", "ALTER TABLE t ALTER v TYPE INTEGER"]),
        (.refused, ["ALTER TABLE t ALTER v TYPE INTEGER, ADD CHECK (v <> 1 OR id = 1)"]),
        (.refused, ["ALTER TABLE t ADD FOREIGN KEY (n) REFERENCES parent", "DELETE FROM parent"]),
    ]

    @Test("table size: a transaction has the same result for a small and a large table (case)", arguments: cases.indices)
    func sameResult(number: Int) throws {
        let (expected, statements) = Self.cases[number]
        var contents: [[String]] = []
        for limit in [1_000, 20] {
            let harness = StoreHarness("size-\(number)-\(limit)")
            let (a, b) = (try harness.shared(1) { $0.sharedSchema.smallTableRows = limit }, try harness.shared(2))
            _ = try a.transact(Self.tables.map { Statement($0) })
            try a.fill("t", 600, with: Self.columns)
            try harness.converge(a, b)
            let outcome = try? a.transact(statements.map { Statement($0) })
            #expect((outcome == nil) == (expected == .refused), "\(statements), limit \(limit)")
            if let outcome {
                let hasWaited = outcome.results.flatMap(\.notices).contains { $0.contains("had to wait") }
                #expect(outcome.pendingTables.isEmpty == (limit > 600 || expected == .inside), "\(statements)")
                #expect(hasWaited == (limit < 600 && expected == .inside), "\(statements)")
                b.take(outcome.chunks)
            }
            try harness.converge(a, b)
            contents.append(try ["t", "out"].flatMap { try b.columnNames(of: $0) + b.text("SELECT * FROM \($0)") })
        }
        #expect(contents[0] == contents[1], "\(statements)")
    }

    @Test("table size: a session sees a postponed definition only until the transaction ends or takes it back")
    func sessionSchema() throws {
        let a = try StoreHarness("size-session").shared(1)
        _ = try a.transact(Self.tables.map { Statement($0) })
        try a.fill("t", 30, with: Self.columns)
        func type() throws(StoreError) -> String? { try a.schemaInCreationOrder().table(named: "t")?.column(named: "v")?.type }
        var seen: [(revision: UInt64, type: String?)] = []
        let change = "ALTER TABLE t ALTER v TYPE INTEGER"
        _ = try a.transactInteractively(by: nil) { transaction throws(StoreError) in
            for sql in ["SAVEPOINT s", change, "ROLLBACK TO s", change] {
                _ = try transaction.run([Statement(sql)])
                seen.append((a.schemaRevision, try type()))
            }
        }
        #expect(seen.map(\.type) == ["TEXT", "INTEGER", "TEXT", "INTEGER"] && Set(seen.map(\.revision)).count == 4)
        #expect(try type() == "TEXT")
        try a.finishUpkeep()
        #expect(try type() == "INTEGER")
    }

    @Test("table size: without space for the copy, the issuing node refuses the change, and another node reports it")
    func noSpace() throws {
        let (harness, folder) = (StoreHarness("size-space"), try DatabaseFolder())
        let (a, full) = (try harness.shared(1), try harness.shared(2, at: .file(folder.path)) { $0.sharedSchema.rebuildReserve = 1 << 60 })
        _ = try a.transact(Self.tables.map { Statement($0) })
        try a.fill("t", 30, with: Self.columns)
        try harness.converge(a, full)
        #expect(full.failure(of: "CREATE INDEX i ON t (v)") == .notPossibleNow)
        full.take(try a.run("CREATE INDEX i ON t (v)").chunks)
        try full.finishUpkeep()
        guard case .failed(let reason) = try #require(full.sharedSchemaStatus().pending.first).state else {
            Issue.record("the rebuild has not failed")
            return
        }
        #expect(try reason.contains("too full") && RebuildJournal(full.connection).progress().isEmpty)
    }
}
