import PatinaProtocol
import Testing

@testable import PatinaStore

/// Interactive transactions that share a commit keep exactly the rows that their clients saw.
@Suite struct InteractiveGroupTests {
    private static let schema = """
        CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v, w DEFAULT 7);
        CREATE TABLE r (id INTEGER PRIMARY KEY NOT NULL, v);
        CREATE TABLE u (a INTEGER NOT NULL, b TEXT NOT NULL, v REAL, PRIMARY KEY (a, b)) WITHOUT ROWID;
        """
    private static let everything = "SELECT rowid, * FROM t UNION ALL SELECT 0, 0, * FROM r UNION ALL SELECT 0, * FROM u"
    /// Every kind of change to every kind of table, with values that a second run would not repeat.
    private static let writes = [
        "INSERT INTO t (id, v) VALUES ('n', randomblob(9))", "INSERT INTO r (v) VALUES (x'')", "INSERT INTO u VALUES (5, '', random())",
        "UPDATE t SET w = random() WHERE id = 'a'", "UPDATE r SET v = 1.0 WHERE id = 1", "UPDATE u SET v = NULL WHERE a = 1 AND b = 'a'",
        "UPDATE t SET id = 'm' WHERE id = 'a'", "UPDATE r SET id = 9 WHERE id = 1", "UPDATE u SET b = 'm' WHERE a = 1 AND b = 'a'",
        "DELETE FROM t WHERE id = 'b'", "DELETE FROM r WHERE id = 2", "DELETE FROM u WHERE a = 2 AND b = 'b'",
    ]

    /// Runs `body`, and checks that a replica which merges the versions that it returns has the same rows.
    private func withGroup(_ body: (InteractiveGroup, Store) throws -> [TransactionOutcome]) throws {
        let harness = StoreHarness(StoreLocation.uniqueName("interactive"))
        let (store, replica) = (try harness.store(1, schema: Self.schema), try harness.store(2, schema: Self.schema))
        defer { for each in [store, replica] { each.close() } }
        let first = try store.run(
            "INSERT INTO t (id) VALUES ('a'), ('b')", "INSERT INTO r VALUES (1, 1), (2, 2)", "INSERT INTO u VALUES (1, 'a', 1), (2, 'b', 2)"
        )
        for outcome in try [first] + body(InteractiveGroup(store), store) { replica.take(outcome.chunks) }
        #expect(try replica.contentFingerprint() == store.contentFingerprint())
        try store.expectSound()
    }

    @discardableResult
    private func finish(_ statements: [String], in group: InteractiveGroup) throws -> [[Value]]? {
        try group.begin(by: nil)
        let results = try group.run(statements.map { Statement($0) })
        try group.finish()
        return results.last?.rows?.rows
    }

    @Test("interactive group: finished transactions survive a rollback by SQLite", arguments: ["interrupt", "full disk", "conflict"])
    func restoring(cause: String) throws {
        try withGroup { group, store in
            let undone = ["SAVEPOINT s", "DELETE FROM t", "SAVEPOINT q", "DELETE FROM r", "ROLLBACK TO q", "ROLLBACK TO s"]
            try finish(undone + Self.writes[..<6], in: group)
            let seen = try finish(Self.writes[6...] + [Self.everything], in: group)
            #expect(group.isRestorable)
            try group.begin(by: nil)
            var sql = "INSERT OR ROLLBACK INTO t (id) VALUES ('n')"
            let limit = InstructionLimit(maximum: 0)
            if cause == "interrupt" {
                sql = "WITH RECURSIVE n (i) AS (SELECT 99 UNION ALL SELECT i + 1 FROM n) INSERT INTO r SELECT i, 0 FROM n"
                limit.begin(on: store.interrupter)
            } else if cause == "full disk" {
                sql = "INSERT OR FAIL INTO r VALUES (99, zeroblob(500000))"
                _ = try store.connection.integer("PRAGMA max_page_count = \(try store.connection.integer("PRAGMA page_count") + 8)")
            }
            let error = try #require(throws: StoreError.self) { try group.run([Statement(sql)]) }
            limit.end(on: store.interrupter)
            #expect(!group.isOpen)
            group.rollBack(because: error)
            let outcomes = try group.commitFinished().get()
            #expect(outcomes.map(\.version) == [2, 3])
            #expect(try store.rows(Self.everything) == seen)
            return outcomes
        }
    }

    @Test("interactive group: an open transaction stays open while the finished ones commit", arguments: [true, false])
    func committingEarly(isKept: Bool) throws {
        try withGroup { group, store in
            let before = try finish(["INSERT INTO r VALUES (7, 7)", Self.everything], in: group)
            try group.begin(by: nil)
            let queries = [Self.everything, "SELECT changes(), last_insert_rowid()"].map { Statement($0) }
            _ = try group.run(Self.writes.map { Statement($0) })
            let seen = try group.run(queries).map(\.rows)
            var outcomes = try group.commitFinished().get()
            _ = try group.run(["SAVEPOINT s", "DELETE FROM r WHERE id = 7", "ROLLBACK TO s"].map { Statement($0) })
            #expect(try group.run(queries).map(\.rows) == seen)
            if isKept { try group.finish() } else { group.rollBack(because: .interrupted) }
            outcomes += try group.commitFinished().get()
            #expect(try store.rows(Self.everything) == (isKept ? seen[0]?.rows : before))
            return outcomes
        }
    }

    @Test(
        "interactive group: a result is independent only if it comes from one row that no finished transaction has touched",
        arguments: [
            ("UPDATE r SET v = v + 1 WHERE id = 2 RETURNING v", false), ("INSERT INTO r VALUES (3, 3)", false),
            ("UPDATE r SET v = v + 1 WHERE id = 1", true), ("DELETE FROM r WHERE id = 1 AND v = 1", true),
            ("INSERT INTO t (id) VALUES ('a')", true), ("INSERT INTO r VALUES (1, 1)", true),
        ])
    func dependence(sql: String, isDependent: Bool) throws {
        try withGroup { group, _ in
            try finish(["UPDATE r SET v = 5 WHERE id = 1", "DELETE FROM t WHERE id = 'a'"], in: group)
            try group.begin(by: nil)
            _ = try? group.run([Statement(sql)])
            #expect(group.dependsOnFinished == isDependent)
            group.rollBack(because: .interrupted)
            return try group.commitFinished().get()
        }
    }

    @Test("interactive group: only statements that can read no other row are single-row writes")
    func singleRowWrites() throws {
        let accepted = [
            #"UPDATE "u" AS x SET v = f(x.v) WHERE ((x."a" = ?1) AND (v > 1 OR v IN (0)) AND b = ('z')) RETURNING *"#,
            "insert into r values (1, 2) on conflict (id) do update set v = v + 1;",
            #"WITH t1 AS (SELECT ?2) DELETE FROM "t" WHERE ("t"."id" = (SELECT patina_call(?1, 0, ?2)))"#,
        ]
        let rejected =
            [
                "id > 1", "id = v", "id = random()", "id IN (1, 2)", "v OR v AND id = 1", "v BETWEEN 0 AND id = 1", "NOT (id = 1)",
                "id = 1 = 0", "id = (SELECT v)", "id = patina_call(?1, 0, v)", "+id = patina_call(?1, 0)",
            ]
            .map { "DELETE FROM r WHERE \($0)" } + [
                "", "DELETE", "DELETE FROM r WHERE", "DELETE FROM r WHERE ((((", "DELETE FROM r", "DELETE FROM u WHERE a = 1",
                "SAVEPOINT s",
                "UPDATE r SET v = (SELECT max(v) FROM r) WHERE id = 1", "UPDATE r SET v = (1, 1) IN r WHERE id = 1",
                "INSERT INTO r VALUES (1, 1), (2, 2)", "INSERT INTO r VALUES (1, 1) ON CONFLICT (v) DO NOTHING",
                "INSERT OR ROLLBACK INTO r VALUES (1, 1)", "INSERT INTO unknown VALUES (1)", "SELECT 1",
            ]
        try withGroup { group, _ in
            for sql in accepted + Self.writes { #expect(group.isSingleRowWrite([Statement(sql)]), "\(sql)") }
            for sql in rejected { #expect(!group.isSingleRowWrite([Statement(sql)]), "\(sql)") }
            let (assertion, write) = (Statement("SELECT ?2 WHERE CASE WHEN 0 THEN patina_call(?1, 1) ELSE 0 END"), Statement(accepted[2]))
            #expect(group.isSingleRowWrite([assertion, write]) && !group.isSingleRowWrite([assertion]))
            #expect(!group.isSingleRowWrite([Statement("SELECT * FROM t"), write]))
            return []
        }
    }

    @Test("interactive group: a write that may cascade is not a single-row write")
    func cascades() throws {
        let store = try StoreHarness("interactive-cascades").shared(1)
        defer { store.close() }
        try store.run("CREATE TABLE p (id INTEGER PRIMARY KEY NOT NULL, v)")
        try store.run("CREATE TABLE c (id INTEGER PRIMARY KEY NOT NULL, p INTEGER REFERENCES p (id) ON DELETE CASCADE ON UPDATE CASCADE)")
        try store.run("INSERT INTO p VALUES (1, 1)")
        let verbs = ["DELETE FROM p", "UPDATE p SET id = 2", "UPDATE p SET v = p.id", "DELETE FROM c"]
        let accepted = verbs.map { InteractiveGroup(store).isSingleRowWrite([Statement("\($0) WHERE id = 1")]) }
        #expect(accepted == [false, false, true, true])
    }

    @Test("interactive group: rows are kept on both sides of the redo limit", arguments: [65_300, 65_536])
    func redoLimit(bytes: Int) throws {
        try withGroup { group, store in
            let isWithinLimit = bytes < 64 << 10
            try finish(["INSERT INTO r VALUES (7, 7)"], in: group)
            try group.begin(by: nil)
            let insert = [Statement("INSERT INTO r VALUES (8, randomblob(\(bytes))) RETURNING v")]
            let seen = try group.run(insert)[0].rows?.rows
            #expect(group.isSingleRowWrite(insert) == isWithinLimit)
            // The statement that has crossed the limit is redone too.
            var outcomes = try group.commitFinished().get()
            try group.finish()
            #expect(group.isRestorable == isWithinLimit)
            if isWithinLimit {
                try group.begin(by: nil)
                let conflict = [Statement("INSERT OR ROLLBACK INTO r VALUES (1, 1)")]
                group.rollBack(because: try #require(throws: StoreError.self) { try group.run(conflict) })
            }
            outcomes += try group.commitFinished().get()
            #expect(try store.rows("SELECT v FROM r WHERE id = 8") == seen)
            return outcomes
        }
    }

    @Test("interactive group: no transaction may follow one that has changed a table that is not replicated")
    func unrestorable() throws {
        try withGroup { group, store in
            try store.connection.execute("CREATE TABLE local (id, v)")
            try finish(["INSERT INTO local VALUES (7, 7)"], in: group)
            #expect(!group.isRestorable)
            return try group.commitFinished().get()
        }
    }
}
