import PatinaProtocol
import RandomCases
import Testing

@testable import PatinaStore

/// Goal: a token does with its tables what its rights say, and learns nothing of the others.
@Suite("Rights")
final class RightsTests {
    private static let schema = """
        CREATE TABLE mine (id INTEGER PRIMARY KEY AUTOINCREMENT, v TEXT REFERENCES secret (id) ON DELETE SET NULL DEFAULT 'x');
        CREATE INDEX mine_v ON mine (v);
        CREATE TABLE shown (id INTEGER PRIMARY KEY, v TEXT REFERENCES mine (id));
        CREATE TABLE inbox (id INTEGER PRIMARY KEY, v TEXT);
        CREATE TABLE secret (id INTEGER PRIMARY KEY, v TEXT);
        """

    private let files: DatabaseFolder
    private let store: Store
    private let reader: StoreReader
    private let token = RightsTests.bearer(read: ["mine", "seen", "shown"], write: ["inbox", "mine"])

    private static func bearer(_ name: String = "token", read: [String] = [], write: [String] = []) -> Bearer {
        var rights = Rights(name: name)
        (rights.read, rights.write) = (.named(read), .named(write))
        return Bearer(rights)
    }

    init() throws {
        files = try DatabaseFolder()
        store = try files.open()
        _ = try store.applySchema([SchemaFile(path: "s", text: Self.schema)])
        for table in ["mine", "shown", "inbox", "secret"] { try store.run("INSERT INTO \(table) VALUES (1, '\(table) 1')") }
        reader = try store.makeReader()
    }

    deinit {
        reader.close()
        store.close()
    }

    /// Values with `|` between them and rows with `;`, or what was wrong.
    private func answer(_ body: () throws(StoreError) -> [[Value]]) -> String {
        func text(_ value: Value) -> String {
            switch value {
            case .integer(let number): "\(number)"
            case .text(let bytes): String(decoding: bytes, as: UTF8.self)
            default: "\(value)"
            }
        }
        do throws(StoreError) { return try body().map { $0.map(text).joined(separator: "|") }.joined(separator: ";") } catch {
            return (error.isForbidden ? "forbidden: " : "error: ") + error.description
        }
    }

    private func ask(_ sql: String, _ parameters: Statement.Parameters = .none, by bearer: Bearer? = nil) -> String {
        answer { () throws(StoreError) in
            let cursor = try reader.prepare(Statement(sql, parameters), by: bearer ?? token)
            var rows: [[Value]] = []
            while let row = try cursor.next() { rows.append(row) }
            return rows
        }
    }

    private func run(_ statements: String..., key: String? = nil, by bearer: Bearer? = nil) -> String {
        answer { () throws(StoreError) in
            let outcome = try store.transact(statements.map { Statement($0) }, key: key.flatMap { RequestKey($0) }, by: bearer ?? token)
            return outcome.results.last?.rows?.rows ?? []
        }
    }

    @Test("rights: a token reads and writes its tables with all that SQL has")
    func allowed() {
        #expect(ask("SELECT concat(m.v, '/', s.v) FROM MINE AS m JOIN main.shown AS s USING (id)") == "mine 1/shown 1")
        #expect(ask("SELECT date('2024-01-31', '+1 month', 'floor'), value FROM mine, json_each('[7]')") == "2024-02-29|7")
        #expect(run("INSERT INTO mine VALUES (1, 'a') ON CONFLICT (id) DO UPDATE SET v = v || '!' RETURNING v") == "mine 1!")
        #expect(run("SAVEPOINT a", "DELETE FROM mine", "ROLLBACK TO a", "SELECT count(*), crsql_next_db_version() > 0 FROM mine") == "1|1")
        #expect(run("INSERT INTO mine (v) SELECT v FROM shown", "SELECT changes(), last_insert_rowid() = max(id) FROM mine") == "1|1")
        #expect(ask("DELETE FROM mine") == "error: statement is not readonly")
        #expect(run("COMMIT").hasPrefix("error: BEGIN, COMMIT and ROLLBACK are not allowed"))
        #expect(run("DELETE FROM shown") == "forbidden: the token \(token.rights.name) may not write the table shown")
        #expect(ask("SELECT * FROM seen") == "error: no such table: seen")
    }

    @Test(
        "rights: a forbidden table is one that is not there",
        arguments: [
            "SELECT wrong FROM %", "SELECT count(*) FROM %", "SELECT count(*) FROM mine NATURAL JOIN %", "SELECT 1 IN %",
            "INSERT INTO mine SELECT * FROM %", "DROP TABLE IF EXISTS %", "ANALYZE %", "SELECT * FROM %__patina_clock",
            "SELECT * FROM %__crsql_clock", "EXPLAIN QUERY PLAN SELECT * FROM %",
        ])
    func hidden(text: String) {
        let (there, absent) = (text.replacing("%", with: "secret"), text.replacing("%", with: "absent"))
        // Others have left it in the caches.
        _ = (ask(there, by: Bearer(.everything)), run(there, by: Self.bearer("other", read: ["mine", "secret"])))
        #expect(ask(there).replacing("secret", with: "absent") == ask(absent))
        #expect(run(there).replacing("secret", with: "absent") == run(absent))
        #expect(run(there).hasPrefix("forbidden: "))
    }

    @Test("rights: what is a comment for SQLite does not become a part of a query when its calls are rewritten")
    func rewritten() {
        for table in ["secret", "inbox", "absent"] {
            let text = "SELECT ($a(') /* ' if(1, 2) , (SELECT v FROM \(table)) -- */ )"
            #expect(ask(text, .positional([.integer(7)])) == "7")
        }
        #expect(ask("SELECT if(id, v) FROM mine; -- if(1, 2)") == "mine 1")
        // SQLite takes it as it is written, and not as CASE.
        #expect(ask("SELECT if(ALL 1, 2)").hasPrefix("error: a call of if"))
    }

    @Test("rights: who may write and not read inserts, and nothing else")
    func blind() throws {
        for sql in ["INSERT INTO inbox (v) VALUES ('a')", "REPLACE INTO inbox VALUES (2, 'b')", "INSERT INTO inbox SELECT 3, v FROM mine"] {
            #expect(run(sql) == "")
        }
        for sql in [
            "SELECT count(*) FROM inbox", "SELECT count(*) FROM (SELECT 'b' AS v) NATURAL JOIN inbox", "DELETE FROM inbox",
            "UPDATE inbox SET v = 1", "INSERT INTO inbox VALUES (9, 'a') RETURNING *", "REPLACE INTO mine SELECT * FROM inbox",
            "INSERT INTO inbox VALUES (1, 'a') ON CONFLICT DO UPDATE SET v = json(v)", "INSERT INTO inbox (v) SELECT v FROM inbox",
        ] {
            #expect(run(sql).hasPrefix("forbidden: the token \(token.rights.name) may not read the table inbox"), "\(sql)")
        }
        #expect(ask("SELECT 1 FROM mine JOIN inbox USING (id)") == "forbidden: the token \(token.rights.name) may not read the table inbox")
        #expect(try store.text("SELECT count(*) FROM inbox") == ["4"])
    }

    @Test("rights: the schema has the token's tables, and no name of another")
    func schema() {
        #expect(ask("SELECT name FROM sqlite_master WHERE name NOT LIKE 'sqlite~_%' ESCAPE '~' ORDER BY 1") == "inbox;mine;mine_v;shown")
        #expect(ask("SELECT name FROM pragma_table_info('inbox')") == "id;v")
        #expect(ask("PRAGMA main.table_xinfo(secret)") == "")
        #expect(ask("SELECT \"table\" FROM pragma_foreign_key_list('shown')") == "mine")
        let definition = "CREATE TABLE mine (id INTEGER PRIMARY KEY AUTOINCREMENT, v TEXT DEFAULT 'x')"
        #expect(ask("SELECT sql FROM sqlite_schema WHERE name = 'mine'") == definition)
        #expect(ask("EXPLAIN QUERY PLAN SELECT * FROM mine WHERE v = 1").contains("mine_v"))
        for sql in [
            "SELECT * FROM mine, sqlite_schema", "PRAGMA page_count", "SELECT * FROM pragma_page_count", "EXPLAIN SELECT 1",
            "SELECT count(*) FROM (SELECT 'secret' AS name) NATURAL JOIN sqlite_sequence", "SELECT * FROM crsql_changes",
        ] {
            #expect(ask(sql).hasPrefix("forbidden: "), "\(sql)")
        }
        #expect(run("SELECT count(*) FROM (SELECT 'secret' AS name) NATURAL JOIN pragma_table_list").hasPrefix("forbidden: "))
    }

    @Test("rights: a query about the schema ends within a few rows when its reader is interrupted")
    func interrupted() throws {
        let short = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 3) SELECT max(i) FROM n, sqlite_schema"
        let cursor = try reader.prepare(Statement(short), by: token)
        #expect(throws: StoreError.interrupted) {
            try reader.interrupter.watching {
                reader.interrupter.interrupt()
                return try cursor.next()
            }
        }
    }

    @Test("rights: views and triggers have those of the token, also when they change under a statement that was admitted")
    func foreign() throws {
        let plain = try Plain(files.path)
        _ = plain.run("CREATE VIEW seen AS SELECT v FROM shown")
        #expect(ask("SELECT * FROM seen") == "shown 1")
        #expect(run("DELETE FROM mine WHERE id = 5") == "")
        let admitted = try reader.prepare(Statement("SELECT * FROM seen"), by: token)
        for sql in [
            "DROP VIEW seen", "CREATE VIEW seen AS SELECT v FROM secret",
            "CREATE TRIGGER t BEFORE DELETE ON mine BEGIN SELECT RAISE(ABORT, 'no') FROM secret; END",
        ] { _ = plain.run(sql) }
        #expect(try admitted.next() == [.text("shown 1")])
        admitted.finish()
        #expect(ask("SELECT * FROM seen") == "error: no such table: seen")
        #expect(
            run("DELETE FROM mine WHERE id = 5")
                == "forbidden: the statement fires a trigger that needs rights which the token \(token.rights.name) lacks")
        let wider = Self.bearer(read: ["mine", "secret", "seen"], write: ["mine"])
        #expect(ask("SELECT * FROM seen", by: wider) == "secret 1")
        #expect(run("DELETE FROM mine", by: wider) == "error: no")
    }

    @Test("rights: a table with the name of a table function is hidden like any other")
    func function() throws {
        #expect(ask("SELECT count(*) FROM generate_series(1, 3)") == "3")
        _ = try store.applySchema([SchemaFile(path: "s", text: "CREATE TABLE unnest (value TEXT NOT NULL PRIMARY KEY)")])
        try store.run("INSERT INTO unnest VALUES ('secret')")
        #expect(ask("SELECT * FROM unnest").hasPrefix("forbidden: no such table: unnest"))
    }

    @Test("rights: connection counters and generated keys reveal nothing about others")
    func counters() throws {
        #expect(run("INSERT INTO mine (v) VALUES ('made')") == "")
        try store.run("INSERT INTO secret (v) VALUES ('a'), ('b'), ('c')")
        #expect(run("SELECT changes(), last_insert_rowid()") == "0|0")
        #expect(run("SELECT total_changes()").hasPrefix("forbidden: "))
        #expect(run("INSERT INTO mine (v) VALUES ('made')", "SELECT max(id) - min(id) FROM mine WHERE v = 'made'") == "1")
    }

    @Test("rights: each token has its own idempotency keys, and the one for everything those of before")
    func keys() throws {
        let sql = "UPDATE secret SET v = v || '!' RETURNING v"
        _ = try store.transact([Statement(sql)], key: RequestKey("k"))
        #expect(run(sql, key: "k", by: Bearer(.everything)) == "secret 1!")
        #expect(run(sql, key: "k").hasPrefix("forbidden: "))
        for _ in 0..<2 { #expect(run("UPDATE mine SET v = v || '!' RETURNING v", key: "k") == "mine 1!") }
        #expect(run("SELECT 7", key: "k", by: Self.bearer("other")) == "7")
    }

    @Test("rights: the node's tables with values are for administrators who read everything")
    func administrators() {
        var rights = Rights(name: "a")
        rights.read = .all
        #expect(ask("SELECT v FROM secret", by: Bearer(rights)) == "secret 1")
        #expect(ask("SELECT count(*) FROM __patina_members", by: Bearer(rights)).hasPrefix("forbidden: "))
        rights.administers = true
        #expect(ask("SELECT count(*) FROM crsql_changes", by: Bearer(rights)) == "4")
        #expect(run("DELETE FROM secret", by: Bearer(rights)).hasPrefix("forbidden: "))
        rights.read = .named(["__patina_versions"])
        #expect(ask("SELECT count(*) FROM __patina_members", by: Bearer(rights)) == "0")
        for table in ["crsql_changes", "__patina_versions"] {
            #expect(ask("SELECT * FROM \(table)", by: Bearer(rights)).hasPrefix("forbidden: "))
        }
    }

    @Test("rights: more tokens than a connection keeps schemas for, and names that only Swift calls equal")
    func many() throws {
        let open = try reader.prepare(Statement("SELECT name FROM pragma_table_info('mine')"), by: token)
        for number in 0...700 {
            #expect(ask("SELECT id FROM mine", by: Self.bearer(read: ["mine", "t\(number)"])) == "1")
        }
        #expect(try open.next() == [.text("id")])
        _ = try store.applySchema([SchemaFile(path: "s", text: "CREATE TABLE \u{E9} (id INTEGER PRIMARY KEY)")])
        #expect(ask("SELECT count(*) FROM \u{E9}", by: Self.bearer(read: ["\u{E9}"])) == "0")
        #expect(ask("SELECT count(*) FROM \u{E9}", by: Self.bearer(read: ["e\u{301}"])).hasPrefix("forbidden: "))
    }

    @Test(
        "rights: references to a hidden table leave a definition",
        arguments: [
            ("(a REFERENCES s, b REFERENCES t (x))", "(a, b REFERENCES t (x))"),
            ("(a INT CONSTRAINT to_s REFERENCES \"s\"(x)NOT NULL)", "(a INT NOT NULL)"),
            ("(a REFERENCES s ON UPDATE NO ACTION MATCH FULL NOT DEFERRABLE INITIALLY IMMEDIATE NOT NULL)", "(a NOT NULL)"),
            ("(a, b, CONSTRAINT c FOREIGN KEY (a, b) REFERENCES s (x, y) ON DELETE CASCADE, CHECK (a))", "(a, b, CHECK (a))"),
            ("(a, FOREIGN KEY (a) REFERENCES s PRIMARY KEY (a))", "(a, PRIMARY KEY (a))"),
            ("(a, FOREIGN KEY (a) REFERENCES s FOREIGN KEY (a) REFERENCES s)", "(a)"),
            ("(a DEFAULT 'REFERENCES s', \"REFERENCES\" s)", "(a DEFAULT 'REFERENCES s', \"REFERENCES\" s)"),
        ])
    func references(given: String, left: String) {
        #expect(ForeignKeyClauses.removing(from: "CREATE TABLE x " + given) { $0 == "s" } == "CREATE TABLE x " + left)
    }
}

/// A part of what `make test-random` runs.
@Suite("Random rights")
struct RandomRightsTests {
    @Test("random rights: databases that differ in forbidden tables give the same answers (every fourth seed)", arguments: 0..<4)
    func cases(part: Int) {
        let outcomes = stride(from: part, to: 40, by: 4).map { RightsCase.run(seed: UInt64($0)) }
        for outcome in outcomes { #expect(outcome.verdict == .held) }
        #expect(outcomes.map(\.answered).reduce(0, +) > 200)
        #expect(outcomes.map(\.forbidden).reduce(0, +) > 200)
    }

    @Test("random rights: REPLACE fires no trigger that pries, and errors of made-up keys are equal", arguments: [56, 58, 125, 206])
    func seeds(seed: Int) { #expect(RightsCase.run(seed: UInt64(seed)).verdict == .held) }

    @Test("random rights: a token that may read one table more is found out", arguments: 0..<3)
    func control(seed: Int) {
        guard case .failed(let text) = RightsCase.run(seed: UInt64(seed), leaks: true).verdict else {
            Issue.record("the case held")
            return
        }
        #expect(text.contains("differ"))
    }
}
