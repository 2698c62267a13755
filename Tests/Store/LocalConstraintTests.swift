import CSQLite
import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite("Local constraints")
struct LocalConstraintTests {
    private static let schema = [
        "CREATE TABLE p (id INTEGER PRIMARY KEY, code TEXT COLLATE NOCASE UNIQUE, n INTEGER DEFAULT 0)",
        "CREATE TABLE q (a TEXT NOT NULL, b INTEGER NOT NULL, x, y, PRIMARY KEY (a, b), UNIQUE (x, y)) WITHOUT ROWID",
        "CREATE UNIQUE INDEX q_lower ON q (lower(a)) WHERE b > 100",
        "CREATE TABLE cascading (id INTEGER PRIMARY KEY, p REFERENCES p ON DELETE CASCADE ON UPDATE CASCADE, "
            + "up INTEGER REFERENCES cascading ON DELETE CASCADE)",
        "CREATE TABLE nulling (id INTEGER PRIMARY KEY, code TEXT REFERENCES p (code) ON DELETE SET NULL ON UPDATE CASCADE)",
        "CREATE TABLE defaulting (id INTEGER PRIMARY KEY, p INTEGER DEFAULT 1 REFERENCES p ON DELETE SET DEFAULT)",
        "CREATE TABLE restricting (id INTEGER PRIMARY KEY, p INTEGER REFERENCES p ON DELETE RESTRICT)",
        "CREATE TABLE deferring (id INTEGER PRIMARY KEY, a TEXT, b INTEGER, FOREIGN KEY (a, b) REFERENCES q DEFERRABLE INITIALLY DEFERRED)",
        "CREATE TABLE checked (id INTEGER PRIMARY KEY CHECK (id > 0), u UNIQUE, v TEXT COLLATE NOCASE NOT NULL CHECK (v IN (1, 'a')))",
        "INSERT INTO p (id, code) VALUES (1, 'a'), (2, 'b'), (3, 'c'), (4, 'd')",
        "INSERT INTO q VALUES ('k', 1, 1, 1), ('l', 101, 1, NULL)",
        "INSERT INTO cascading VALUES (1, 2, NULL), (2, 1, 1), (3, 1, 2)", "INSERT INTO nulling VALUES (1, 'B'), (2, 'c')",
        "INSERT INTO defaulting VALUES (1, 2)", "INSERT INTO restricting VALUES (1, 4)", "INSERT INTO deferring VALUES (1, 'k', 1)",
    ]
    private static let tables = ["p", "q", "cascading", "nulling", "defaulting", "restricting", "deferring", "checked"]

    /// One transaction on each line, with " ; " between its statements. They run in order.
    private static let transactions = """
        INSERT INTO p (id, code) VALUES (5, 'A')
        INSERT INTO p (id, code) VALUES (5, NULL), (6, NULL)
        INSERT INTO p (id, code) VALUES (7, 'x'), (8, 'x')
        UPDATE p SET code = 'c' WHERE id = 5
        INSERT INTO q VALUES ('m', 1, 1, 1)
        INSERT INTO q VALUES ('m', 1, 1, NULL), ('L', 2, 2, 2)
        INSERT INTO q VALUES ('L', 102, 3, 3)
        UPDATE q SET b = 200 WHERE a = 'L'
        INSERT OR IGNORE INTO p (id, code) VALUES (7, 'A'), (8, 'e'), (9, 'E'), (1, 'f') RETURNING id
        INSERT OR IGNORE INTO q VALUES ('L', 300, 4, 4), ('n', 300, 2, 2), ('o', 300, 5, 5)
        INSERT INTO p (id, code) VALUES (10, 'a'), (1, 'g'), (11, 'g') ON CONFLICT DO NOTHING
        INSERT INTO p (id, code) SELECT 12, 'b' WHERE true ON CONFLICT (code) DO NOTHING RETURNING id
        INSERT INTO p (id, code) VALUES (1, 'h') ON CONFLICT ("code") DO NOTHING
        INSERT INTO p (id, code) VALUES (12, 'a') ON CONFLICT (id) DO NOTHING
        INSERT INTO q VALUES ('O', 400, 6, 6) ON CONFLICT (lower(a)) WHERE b > 100 DO NOTHING
        INSERT INTO p (id, code, n) VALUES (12, 'A', 5), (13, 'i', 6) ON CONFLICT (code) DO UPDATE SET n = n + excluded.n RETURNING *
        INSERT INTO p AS o VALUES (14, 'a', 1), (15, 'i', 9) ON CONFLICT (code) DO UPDATE SET n = excluded.n WHERE o.n < excluded.n
        INSERT INTO p (id, code) VALUES (1, 'j') ON CONFLICT (code) DO UPDATE SET n = 99
        INSERT INTO q VALUES ('z', 9, 2, 2) ON CONFLICT (y, x) DO UPDATE SET y = 20
        INSERT INTO p (id, code) VALUES (1, 'a') ON CONFLICT (id) DO UPDATE SET n = 50
        INSERT INTO checked VALUES (1, 1, 1), (2, 1, 1), (NULL, 1, 'A') ON CONFLICT DO NOTHING
        INSERT INTO checked VALUES (2, 1, NULL) ON CONFLICT DO NOTHING
        INSERT INTO checked VALUES (2, 1, 'b') ON CONFLICT (u) DO NOTHING
        INSERT INTO checked VALUES (0, 1, 'a') ON CONFLICT DO NOTHING
        INSERT OR IGNORE INTO checked VALUES (2, 1, NULL), (3, 1, 'b'), (4, 1, 'a')
        REPLACE INTO p (id, code) VALUES (20, 'I'), (21, 'i')
        INSERT INTO cascading VALUES (4, 99, NULL)
        INSERT INTO cascading VALUES (5, NULL, 6), (6, '3', NULL)
        UPDATE cascading SET up = 77 WHERE id = 5
        DELETE FROM p WHERE id = 4
        UPDATE p SET id = 40 WHERE id = 4
        UPDATE p SET code = 'renamed' WHERE id = 3
        DELETE FROM cascading WHERE id = 6
        INSERT INTO cascading VALUES (50, NULL, NULL), (51, NULL, 50), (52, NULL, 50), (53, NULL, 52)
        REPLACE INTO cascading VALUES (50, NULL, NULL), (51, NULL, 50), (54, NULL, 50)
        REPLACE INTO cascading VALUES (50, NULL, 50)
        INSERT INTO cascading VALUES (7, 3, NULL) ; UPDATE p SET id = 30 WHERE id = 3
        DELETE FROM p WHERE id = 2
        DELETE FROM p WHERE id = 1
        REPLACE INTO p (id, code) VALUES (30, 'renamed')
        INSERT INTO deferring VALUES (2, 'later', 1)
        INSERT INTO deferring VALUES (2, 'later', 1) ; INSERT INTO q (a, b) VALUES ('later', 1)
        INSERT INTO deferring VALUES (3, 'never', NULL)
        DELETE FROM q WHERE a = 'k'
        DELETE FROM q WHERE a = 'k' ; UPDATE deferring SET a = 'later' WHERE id = 1
        SAVEPOINT s ; INSERT INTO deferring VALUES (4, 'undone', 1) ; ROLLBACK TO s
        INSERT INTO deferring VALUES (4, 'gone', 1) ; SAVEPOINT s ; INSERT INTO q (a, b) VALUES ('gone', 1) ; ROLLBACK TO s
        """

    private func makeStore(_ name: String) throws -> Store {
        let store = try StoreHarness(name).declaredStore()
        _ = try store.transact(Self.schema.map { Statement($0) })
        return store
    }

    private func rows(_ sql: String, _ connection: Connection) throws -> [[Value]] {
        let statement = try connection.prepareUncached(sql)
        var rows: [[Value]] = []
        while try statement.step() { rows.append(statement.values(0..<Int(statement.columnCount))) }
        return rows
    }

    @Test("transactions have the results that SQLite's own constraints give, and actions replicate")
    func likeSQLite() throws {
        let (store, plain) = (try makeStore("like-sqlite"), try Connection.unguarded())
        for statement in ["PRAGMA foreign_keys = ON"] + Self.schema { try plain.execute(statement) }
        var failures = 0
        for line in Self.transactions.split(separator: "\n") {
            let statements = line.split(separator: " ; ").map(String.init)
            var expected: (rows: [[Value]], changes: Int)?
            do {
                try plain.execute("BEGIN")
                let result = (try statements.flatMap { try rows($0, plain) }, Int(sqlite3_changes(plain.handle)))
                try plain.execute("COMMIT")
                expected = result
            } catch {
                plain.rollBack()
                failures += 1
            }
            do {
                let results = try store.transact(statements.map { Statement($0) }).results
                #expect(results.flatMap { $0.rows?.rows ?? [] } == expected?.rows, "\(line)")
                if statements.count == 1 { #expect(results[0].rowsAffected == expected?.changes, "\(line)") }
            } catch {
                #expect(expected == nil && error.code == .constraintFailed, "\(line): \(error)")
            }
            for table in Self.tables {
                let query = "SELECT * FROM \(table) ORDER BY 1, 2"
                #expect(try store.rows(query) == rows(query, plain), "\(line): \(table)")
            }
        }
        #expect(failures > 12)
        let peer = try StoreHarness("like-sqlite").declaredStore(2)
        try peer.pull(from: store)
        #expect(try peer.contentFingerprint() == store.contentFingerprint())
        try store.expectSound()
    }

    @Test("errors name their constraint, and what cannot work is refused")
    func errors() throws {
        let store = try makeStore("constraint-errors")
        #expect(store.verdict("INSERT INTO p (code) VALUES ('a')") == "uniqueViolation p_code_key")
        #expect(store.verdict("INSERT INTO restricting (p) VALUES (9)") == "foreignKeyViolation restricting_p_fkey")
        for statement in [
            "UPDATE OR IGNORE p SET code = 'a'", "UPDATE OR REPLACE p SET code = 'a'",
            "INSERT INTO p (code) VALUES ('a') ON CONFLICT DO UPDATE SET n = 1",
            "INSERT INTO p (code) VALUES ('a') ON CONFLICT (code) DO UPDATE SET n = excluded.id",
            "INSERT INTO p (code) VALUES ('a') ON CONFLICT (id) DO NOTHING ON CONFLICT (code) DO NOTHING",
            "INSERT OR IGNORE INTO p (id, code) VALUES (1, 'a') ON CONFLICT (id) DO UPDATE SET n = 1",
        ] {
            #expect(store.verdict(statement) == "unsupported p_code_key", "\(statement)")
        }
    }

    @Test("a token with rights on one table can upsert during its rebuild, and learns nothing of other tables' constraints")
    func rights() throws {
        let store = try StoreHarness("constraint-rights").declaredStore(smallRows: 1)
        try store.run("CREATE TABLE mine (a UNIQUE, b)", "CREATE TABLE secret (a UNIQUE)", "INSERT INTO mine VALUES (1, 1), (2, 2)")
        try store.run("CREATE INDEX of_b ON mine (b)")
        while try RebuildJournal(store.connection).progress().first?.copiedRows ?? 0 == 0 { try #require(try store.upkeep().hasMore) }
        var rights = Rights(name: "restricted")
        (rights.read, rights.write) = (.named(["mine"]), .named(["mine"]))
        func run(_ sql: String) throws { _ = try store.transact([Statement(sql)], by: Bearer(rights)) }
        try run("INSERT INTO mine VALUES (1, 5), (3, 3) ON CONFLICT (a) DO UPDATE SET b = excluded.b")
        try run("INSERT INTO mine VALUES (2, 5) ON CONFLICT (a) DO NOTHING")
        let error = #expect(throws: StoreError.self) { try run("UPDATE OR IGNORE secret SET a = 1") }
        #expect(error?.isForbidden == true)
        try store.finishUpkeep()
        #expect(try store.text("SELECT * FROM mine INDEXED BY of_b WHERE b > 0") == ["2|2", "3|3", "1|5"])
    }

    @Test("a violation does not name a table that the token may not know")
    func concealedTables() throws {
        let store = try StoreHarness("constraint-concealed").declaredStore()
        try store.run(
            "CREATE TABLE secret_up (id INTEGER PRIMARY KEY)",
            "CREATE TABLE mine (id INTEGER PRIMARY KEY, up INTEGER REFERENCES secret_up)",
            "CREATE TABLE secret (a INTEGER REFERENCES mine, b INTEGER NOT NULL REFERENCES mine ON DELETE SET NULL, "
                + "c INTEGER REFERENCES mine DEFERRABLE INITIALLY DEFERRED)",
            "INSERT INTO mine (id) VALUES (1), (2), (3)", "INSERT INTO secret VALUES (1, 2, 3)")
        var rights = Rights(name: "restricted")
        (rights.read, rights.write) = (.named(["mine"]), .named(["mine"]))
        for sql in (1...3).map({ "DELETE FROM mine WHERE id = \($0)" }) + ["UPDATE mine SET up = 1"] {
            let error = try #require(#expect(throws: StoreError.self) { try store.transact([Statement(sql)], by: Bearer(rights)) })
            #expect(error.detail == StoreErrorDetail(.foreignKeyViolation) && !error.description.contains("secret"), "\(sql)")
        }
    }

    @Test("truncated conflict clauses are errors and change nothing")
    func truncatedStatements() throws {
        let store = try makeStore("constraint-truncated")
        let words =
            "WITH w AS ( SELECT 1 ) INSERT INTO main . p ( code ) VALUES ( 'a' ) ON CONFLICT ( code ) WHERE 1 DO UPDATE SET n = n WHERE 0"
            .split(separator: " ")
        let before = try store.contentFingerprint()
        for place in words.indices {
            var shorter = words
            shorter.remove(at: place)
            for text in [words[...place], shorter[...]] { _ = store.verdict(text.joined(separator: " ")) }
        }
        #expect(try store.contentFingerprint() == before)
    }

    @Test("a statement is checked when it ends, so values can be exchanged, and children follow their own parents")
    func exchange() throws {
        let store = try makeStore("constraint-exchange")
        try store.run("UPDATE p SET code = CASE code WHEN 'b' THEN 'c' ELSE 'b' END WHERE id IN (2, 3)")
        #expect(try store.text("SELECT code FROM nulling ORDER BY id") == ["c", "b"])
    }

    @Test("SET CONSTRAINTS moves the check of deferrable foreign keys, for one transaction")
    func modes() throws {
        let store = try makeStore("constraint-modes")
        let (orphan, parent) = ("INSERT INTO deferring VALUES (2, 'x', 1)", "INSERT INTO q (a, b) VALUES ('x', 1)")
        let violation = "foreignKeyViolation deferring_a_b_fkey"
        #expect(store.verdict(orphan, "SET CONSTRAINTS ALL IMMEDIATE", parent) == violation)
        #expect(store.verdict("set constraints \"deferring_a_b_fkey\" immediate;", orphan, parent) == violation)
        #expect(store.verdict("SET CONSTRAINTS ALL DEFERRED", "INSERT INTO restricting (p) VALUES (9)", "DELETE FROM restricting") != "ok")
        #expect(store.verdict(orphan, "ALTER TABLE q ADD COLUMN z") == violation)
        #expect(store.verdict(orphan, "ALTER TABLE q ADD COLUMN z", parent) == "ok")
    }

    @Test("a new constraint is validated against the existing rows", arguments: [1, 10_000])
    func validation(smallRows: Int) throws {
        let store = try StoreHarness("constraint-validation-\(smallRows)").declaredStore(smallRows: smallRows)
        try store.run("CREATE TABLE p (id INTEGER PRIMARY KEY)", "CREATE TABLE t (a, b)", "INSERT INTO t VALUES (1, 1), (2, 1), (3, NULL)")
        #expect(store.verdict("ALTER TABLE t ADD UNIQUE (b)") == "uniqueViolation t_b_key")
        #expect(store.verdict("CREATE UNIQUE INDEX odd ON t (a % 2)") == "uniqueViolation odd")
        #expect(store.verdict("ALTER TABLE t ADD COLUMN c DEFAULT 1 UNIQUE") == "uniqueViolation t_c_key")
        #expect(store.verdict("ALTER TABLE t ADD FOREIGN KEY (b) REFERENCES p") == "foreignKeyViolation t_b_fkey")
        try store.run("INSERT INTO p VALUES (1)")
        try store.run("ALTER TABLE t ADD FOREIGN KEY (b) REFERENCES p", "ALTER TABLE t ADD PRIMARY KEY (a)")
        try store.finishUpkeep()
        #expect(store.verdict("INSERT INTO t VALUES (1, 1)") == "uniqueViolation t_pkey")
        #expect(store.verdict("INSERT INTO t VALUES (NULL, 1)") == "notNullViolation")
        try store.run("INSERT INTO t VALUES (3, 1), (4, 1) ON CONFLICT (a) DO UPDATE SET b = excluded.b")
        #expect(try store.text("SELECT * FROM t ORDER BY a") == ["1|1", "2|1", "3|1", "4|1"])
    }

    @Test("merges ignore the constraints; their violations are listed, and can be repaired")
    func merges() throws {
        let (harness, folder) = (StoreHarness("constraint-merges"), try DatabaseFolder())
        let (one, other) = (try Store(.file(folder.path), options: harness.declaredOptions()), try harness.declaredStore(2))
        defer { one.close() }
        _ = try one.transact(Self.schema.map { Statement($0) })
        try other.pull(from: one)
        #expect(try DatabaseLook.violations(path: folder.path) == [])
        try one.run("INSERT OR IGNORE INTO p (id, code) VALUES (5, 'same')", "DELETE FROM p WHERE id = 3")
        try other.run(
            "INSERT INTO p (id, code) VALUES (6, 'SAME')", "INSERT INTO nulling VALUES (3, 'same')",
            "INSERT INTO cascading VALUES (9, 3, NULL)")
        try one.pull(from: other)
        try other.pull(from: one)
        #expect(try one.contentFingerprint() == other.contentFingerprint())
        #expect(try DatabaseLook.violations(path: folder.path).map { "\($0.table) \($0.key)" } == ["cascading 9", "p 5", "p 6"])
        try one.run("UPDATE p SET n = 1 WHERE id = 5", "UPDATE cascading SET up = 1 WHERE id = 9")
        try one.run("DELETE FROM p WHERE id = 6", "DELETE FROM cascading WHERE id = 9")
        #expect(try one.text("SELECT code FROM nulling WHERE id = 3") == ["same"])
        #expect(try DatabaseLook.violations(path: folder.path) == [])
    }
}
