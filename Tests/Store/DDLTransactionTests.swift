// Goal: DDL is an ordinary part of a transaction: it mixes with rows, is undone by every kind of rollback, and respects rights.
// Method: a peer merges the transaction's own chunks, and must end with the same rows.

import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct DDLTransactionTests {
    private static let table = "CREATE TABLE t (id INTEGER PRIMARY KEY, a TEXT, b INTEGER)"

    @Test(
        "DDL: rows written between schema changes become one version that fits the final tables",
        arguments: ["id INTEGER PRIMARY KEY, a TEXT, b)", "id INT PRIMARY KEY, a TEXT, b)", "id INT PRIMARY KEY, a TEXT, b) WITHOUT ROWID"])
    func mixed(definition: String) throws {
        let harness = StoreHarness("ddl-mixed-\(definition.utf8.count)")
        let (a, b) = (try harness.shared(1), try harness.shared(2))
        b.take(try a.run("CREATE TABLE t (\(definition)", "INSERT INTO t VALUES (1, '1', 1), (2, '2', 2), (3, '3', 3)").chunks)
        let outcome = try a.run(
            "INSERT INTO t VALUES (4, '04', 4), (5, 'gone', 5)", "UPDATE t SET b = 9 WHERE id = 1",
            "UPDATE t SET id = 6, a = '6' WHERE id = 2",
            "CREATE TABLE s (k INTEGER PRIMARY KEY, v)", "ALTER TABLE t ADD c DEFAULT 'c'", "UPDATE t SET c = b WHERE id < 4",
            "INSERT INTO s SELECT id, b FROM t WHERE id = 1", "ALTER TABLE t DROP b", "DELETE FROM t WHERE id = 5",
            "ALTER TABLE t ALTER a TYPE INTEGER", "ALTER TABLE t RENAME TO r", "UPDATE r SET a = a + 1 WHERE id = 3")
        #expect(outcome.chunksByVersion.map { $0[0].id.version } == [3] && outcome.version == 3)
        b.take(outcome.chunks)
        try b.finishUpkeep()
        #expect(
            try b.text("SELECT *, typeof(a) FROM r ORDER BY id") == ["1|1|9|integer", "3|4|3|integer", "4|4|c|integer", "6|6|c|integer"])
        try harness.converge(a, b)
    }

    @Test("DDL: a rollback to a savepoint restores the tables, the declarations and the captured rows")
    func savepoints() throws {
        let harness = StoreHarness("ddl-savepoints")
        let (a, b) = (try harness.shared(1), try harness.shared(2))
        let outcome = try a.run(
            "SAVEPOINT s", "CREATE TABLE never (x)", "INSERT INTO never VALUES (1)", "ROLLBACK TO s", Self.table,
            "INSERT INTO t VALUES (1, 'kept', 1)", "SAVEPOINT s", "ALTER TABLE t DROP a", "ALTER TABLE t RENAME TO u", "UPDATE u SET b = 2",
            "ROLLBACK TO s", "INSERT INTO t VALUES (2, 'too', 2)", "RELEASE s")
        b.take(outcome.chunks)
        try b.finishUpkeep()
        #expect(try b.text("SELECT * FROM t") == ["1|kept|1", "2|too|2"])
        #expect(try a.schemaHistory().entries.last?.statement == Self.table)
        try harness.converge(a, b)
    }

    @Test("DDL: a failed transaction changes nothing, also among others in one commit")
    func rollback() throws {
        let a = try StoreHarness("ddl-rollback").shared(1)
        #expect(a.failure(of: Self.table, Self.table) == .duplicateTable)
        #expect(try !a.isSchemaShared && Bookkeeping.readMeta(a.connection, "format") == 6)
        try a.run(Self.table)
        var queue = [
            ["INSERT INTO t (id) VALUES (1)"], ["ALTER TABLE t RENAME a TO x", "INSERT INTO t (id) VALUES (1)"],
            ["INSERT INTO t (id, a) VALUES (2, 'a')"], ["ALTER TABLE t ADD c", "INSERT INTO t (id, c) VALUES (3, 'c')"],
        ][...]
        var results: [Result<TransactionOutcome, StoreError>] = []
        while !queue.isEmpty { results += a.transactTogether { queue.popFirst().map { SharedTransaction($0.map { Statement($0) }) } } }
        #expect(results.map { try? $0.get().version } == [2, nil, 3, 4])
        #expect(try a.text("SELECT id, a, c FROM t") == ["1|NULL|NULL", "2|a|NULL", "3|NULL|c"])
        try a.expectSound()
    }

    @Test("DDL: an interactive transaction sees its changes, and goes on after a refused statement")
    func interactive() throws {
        let a = try StoreHarness("ddl-interactive").shared(1)
        _ = try a.transactInteractively(by: nil) { transaction throws(StoreError) in
            _ = try transaction.run([Statement(Self.table), Statement("INSERT INTO t VALUES (1, NULL, 1)")])
            let revision = a.schemaRevision
            #expect(throws: StoreError.self) { try transaction.run([Statement("ALTER TABLE t RENAME b TO c, ALTER a SET NOT NULL")]) }
            _ = try transaction.run([Statement("ALTER TABLE t ADD d"), Statement("UPDATE t SET d = b")])
            let names = try a.schemaInForce().tables.flatMap(\.columns).map(\.name)
            #expect(names == ["id", "a", "b", "d"] && a.schemaRevision > revision)
        }
        #expect(try a.text("SELECT * FROM t") == ["1|NULL|1|1"])
        try a.expectSound()
    }

    @Test("DDL: existing rows that violate a new constraint refuse it", arguments: [3, 30])
    func existingRows(rows: Int) throws {
        let a = try StoreHarness("ddl-existing-\(rows)").shared(1)
        try a.run(Self.table)
        try a.fill("t", rows, with: "i, nullif(i, 2), i / 2")
        #expect(a.failure(of: "ALTER TABLE t ALTER a SET NOT NULL") == .notNullViolation)
        #expect(a.failure(of: "ALTER TABLE t ADD CHECK (b > 0)") == .checkViolation)
        #expect(a.failure(of: "ALTER TABLE t ADD UNIQUE (b)") == .uniqueViolation)
        #expect(a.failure(of: "ALTER TABLE t ADD CHECK (b >= 0), ALTER b SET NOT NULL, ADD UNIQUE (a), ALTER id TYPE BIGINT") == nil)
        try a.finishUpkeep()
        #expect(a.failure(of: "INSERT INTO t VALUES (0, 1, 1)") == .uniqueViolation)
        #expect(a.failure(of: "INSERT INTO t VALUES (0, 0, -1)") == .checkViolation)
    }

    @Test("DDL: a statement without effect makes no version, and the engine can refuse all DDL")
    func noEffect() throws {
        let a = try StoreHarness("ddl-no-effect").shared(1)
        try a.run(Self.table)
        let outcome = try a.run("CREATE TABLE IF NOT EXISTS t (x)", "DROP TABLE IF EXISTS other")
        #expect(outcome.version == nil && outcome.results.allSatisfy { $0.notices.count == 1 })
        a.ddlRefusal = "a member runs an older release"
        #expect(a.failure(of: "DROP TABLE t") == .notPossibleNow)
        let refusal = #expect(throws: StoreError.self) { try a.run("DROP TABLE t") }
        #expect(refusal?.code == .unavailable)
        #expect(throws: StoreError.self) { try StoreHarness("ddl-files").store().run(Self.table) }
    }

    @Test("DDL: a token needs the schema right, and must be able to read and write the table under both names")
    func rights() throws {
        let a = try StoreHarness("ddl-rights").shared(1)
        try a.run(Self.table, "CREATE TABLE secret (id INTEGER PRIMARY KEY, v)", "CREATE INDEX secret_v ON secret (v)")
        var rights = Rights(name: "token")
        (rights.read, rights.write) = (.named(["mine", "t"]), .named(["mine", "t"]))
        func isForbidden(_ statements: String...) -> Bool {
            do throws(StoreError) { _ = try a.transact(statements.map { Statement($0) }, by: Bearer(rights)) } catch {
                return error.isForbidden
            }
            return false
        }
        #expect(isForbidden("ALTER TABLE t ADD c"))
        rights.changesSchema = true
        for sql in [
            "ALTER TABLE secret RENAME TO mine", "ALTER TABLE t RENAME TO other", "DROP TABLE IF EXISTS other", "DROP INDEX secret_v",
            "ALTER TABLE t ADD FOREIGN KEY (b) REFERENCES secret (id)",
        ] { #expect(isForbidden(sql), "\(sql)") }
        #expect(!isForbidden("CREATE TABLE mine (v)", "INSERT INTO mine VALUES (1)"))
        #expect(isForbidden("ALTER TABLE mine ADD w", "UPDATE mine SET w = (SELECT v FROM secret)"))
        #expect(try a.text("SELECT * FROM mine") == ["1"])
    }

    @Test("DDL: a declaration survives its encoding, and a truncated one is rejected")
    func coding() throws {
        let schema = DeclaredSchema(describing: [
            "CREATE TABLE p (a TEXT COLLATE NOCASE NOT NULL DEFAULT 'x', b AS (a || 1) STORED, c REAL DEFAULT 1.5 ANNOTATE 'k' 'v', "
                + "d INT REFERENCES p (d) ON DELETE CASCADE, PRIMARY KEY (d DESC), UNIQUE (a), CHECK (c > 0)) WITHOUT ROWID",
            "CREATE UNIQUE INDEX i ON p (lower(a) DESC, c) WHERE c > 1",
        ])
        let table = try #require(schema.tables.first)
        #expect(try DeclaredTable(encoded: table.encoded) == table && table.constraints.count == 3)
        for count in table.encoded.indices {
            #expect(throws: MalformedInput.self) { try DeclaredTable(encoded: Array(table.encoded[..<count])) }
        }
    }
}
