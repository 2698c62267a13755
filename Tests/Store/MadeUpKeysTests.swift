import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite("Keys that the database makes up")
struct MadeUpKeysTests {
    private static let schema = """
        CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, v TEXT, w, g AS (v || '!'));
        CREATE TABLE auto (id INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL, v TEXT);
        CREATE TABLE source (id TEXT NOT NULL PRIMARY KEY, n)
        """

    /// Two stores that insert at the same moment, without having heard of each other, and then exchange their changes.
    private func insertAtOnce(_ name: String, _ statements: [Statement], rows: Int, table: String = "t") throws {
        let harness = StoreHarness("made-up-\(name)")
        let (first, second) = (try harness.store(1, schema: Self.schema), try harness.store(2, schema: Self.schema))
        defer { first.close() }
        defer { second.close() }
        let ours = try first.transact(statements)
        let theirs = try second.transact(statements)
        first.take(theirs.chunks)
        second.take(ours.chunks)
        let query = "SELECT * FROM \(table) ORDER BY id"
        #expect(try first.rows(query).count == 2 * rows)
        #expect(try first.rows(query) == second.rows(query))
        for row in try first.rows("SELECT id FROM \(table)") {
            guard case .integer(let id) = row[0] else { throw StoreError.closed }
            #expect(id > 1 << 20 && id < 1 << 53)
        }
        try first.expectSound()
        try second.expectSound()
    }

    @Test(
        "keys: two nodes that insert without a key at once keep all rows",
        arguments: [
            ("INSERT INTO t (v) VALUES ('a')", 1),
            ("INSERT INTO t (v) VALUES ('a'), ('b'), ('c')", 3),
            ("INSERT INTO t VALUES (NULL, 'a', 1)", 1),
            ("INSERT INTO t (w, id, v) VALUES (1, NULL, 'a'), (2, null, 'b')", 2),
            ("INSERT INTO t DEFAULT VALUES", 1),
            ("INSERT INTO main.t AS x (v) VALUES ('a') ON CONFLICT (id) DO UPDATE SET v = excluded.v", 1),
            ("INSERT INTO t (v, w) SELECT 'a', 1 UNION ALL SELECT 'b', 2", 2),
            ("INSERT INTO t SELECT NULL, 'a', 1", 1),
            ("INSERT INTO t (id, v) SELECT NULL, 'a' WHERE true ON CONFLICT DO NOTHING", 1),
            ("WITH replace (a) AS (VALUES (1), (2)) INSERT INTO t (w) SELECT a FROM replace", 2),
            ("INSERT INTO t (w) WITH n AS (SELECT 1 AS a) SELECT a FROM n", 1),
            ("INSERT INTO t (v) VALUES ('a') UNION SELECT 'b' ORDER BY 1 LIMIT 2", 2),
            ("INSERT OR IGNORE INTO t (v) VALUES ('a')", 1),
            ("INSERT OR REPLACE INTO t (\"v\") VALUES ('INTO (x)') -- VALUES", 1),
            ("REPLACE INTO `t` ([id], 'v') /* SELECT */ VALUES (NULL, ')')", 1),
            ("INSERT INTO t (rowid, v) VALUES (NULL, 'a');", 1),
            ("INSERT INTO t (ID, V) VALUES (nullif(1, 1), 'a' -- , 3\n)", 1),
            ("insert into T(v) values(1)", 1),
        ])
    func atOnce(sql: String, rows: Int) throws { try insertAtOnce(sql, [Statement(sql)], rows: rows) }

    @Test(
        "keys: a parameter that is NULL is a missing key",
        arguments: [
            Statement("INSERT INTO t (v, id) VALUES (?, ?), (?, ?)", .positional([.text([65]), .null, .text([66]), .null])),
            Statement("INSERT INTO t (v, id) VALUES (?2, ?1), (?2, ?1)", .positional([.null, .text([65])])),
            Statement(
                "INSERT INTO t (id, v) VALUES (:id, :v), ($id, 'x')",
                .named([.init(name: ":v", value: .null), .init(name: ":id", value: .null), .init(name: "$id", value: .null)])),
            Statement("INSERT INTO t (id, v) SELECT ?, 'x' UNION ALL SELECT ?, 'y'", .positional([.null, .null])),
        ])
    func parameters(statement: Statement) throws { try insertAtOnce(statement.sql, [statement], rows: 2) }

    @Test("keys: AUTOINCREMENT is the same")
    func autoincrement() throws {
        try insertAtOnce("auto", [Statement("INSERT INTO auto (v) VALUES ('a'), ('b')")], rows: 2, table: "auto")
    }

    @Test("keys: one that is given stays, whatever stands beside it")
    func given() throws {
        let store = try StoreHarness("made-up-given").store(schema: Self.schema)
        defer { store.close() }
        let insert = "INSERT INTO t (id, v) VALUES (?, 'a')"
        _ = try store.transact([Statement(insert, .positional([.integer(5)]))])
        _ = try store.transact([Statement(insert, .positional([.null]))])
        _ = try store.transact([Statement(insert, .positional([.text(Array("7".utf8))]))])
        try store.run("INSERT INTO t VALUES (-3, 'b', 1), (+8, 'c', 2), ('9', 'd', 3), (NULL, 'e', 4), (4 + 6, 'f', 5)")
        try store.run("INSERT INTO t (id, v) SELECT 11, 'g'", "INSERT INTO t (oid, w) VALUES (12, 1)")
        #expect(try store.text("SELECT id FROM t WHERE id < 1000 ORDER BY id") == ["-3", "5", "7", "8", "9", "10", "11", "12"])
        #expect(try store.text("SELECT count(*) FROM t") == ["10"])
        try store.expectSound()
    }

    @Test(
        "keys: statements that give their keys run as they are",
        arguments: [
            Statement("INSERT INTO t (id, v) VALUES (1, 'a'), (-2, 'b'), ('3', 'c')"),
            Statement("INSERT INTO t VALUES (?2, ?1, ?3)", .positional([.null, .integer(1), .null])),
            Statement("INSERT INTO t (v, id) VALUES (?, ?), (?, ?)", .positional([.null, .integer(1), .null, .integer(2)])),
            Statement(
                "INSERT INTO t (id) VALUES (:id)", .named([.init(name: ":id", value: .integer(1))])),
        ])
    func asTheyAre(statement: Statement) throws {
        let store = try StoreHarness("made-up-as-is-\(statement.sql)").store(schema: Self.schema)
        defer { store.close() }
        _ = try store.transact([statement])
        let compiled = try store.connection.userStatement(statement.sql)
        #expect(compiled.keylessInsert?.compiled == nil && compiled.keylessInsert?.needsKeys(statement.parameters) != true)
        #expect(try store.text("SELECT max(id) < 4 FROM t") == ["1"])
    }

    @Test("keys: last_insert_rowid names the row in later statements of the transaction")
    func lastInsert() throws {
        let store = try StoreHarness("made-up-last").store(schema: Self.schema)
        defer { store.close() }
        try store.run(
            "INSERT INTO t (v) VALUES ('parent')", "SAVEPOINT s", "INSERT INTO t (v, w) VALUES ('child', last_insert_rowid())",
            "UPDATE t SET v = 'last' WHERE id = last_insert_rowid()", "RELEASE s")
        #expect(try store.text("SELECT c.v FROM t AS c JOIN t AS p ON c.w = p.id WHERE p.v = 'parent'") == ["last"])
        try store.expectSound()
    }

    @Test("keys: they grow in the order of the rows that a query gives")
    func order() throws {
        let store = try StoreHarness("made-up-order").store(schema: Self.schema)
        defer { store.close() }
        try store.run("INSERT INTO source VALUES ('a', 2), ('b', 3), ('c', 1)", "INSERT INTO t (v) SELECT id FROM source ORDER BY n")
        #expect(try store.text("SELECT v FROM t ORDER BY id") == ["c", "a", "b"])
    }

    @Test("keys: what is rolled back or fails leaves nothing, and what follows works")
    func rollbacks() throws {
        let store = try StoreHarness("made-up-rollbacks").store(schema: Self.schema)
        defer { store.close() }
        #expect(throws: StoreError.self) { try store.run("INSERT INTO t (v) VALUES ('a')", "INSERT INTO t (id) VALUES (NULL), (1), (1)") }
        #expect(try store.text("SELECT count(*) FROM t") == ["0"])
        try store.run(
            "SAVEPOINT s", "INSERT INTO t (v) VALUES ('a')", "ROLLBACK TO s", "INSERT INTO t (v) VALUES ('b')",
            "INSERT OR IGNORE INTO t (id, v) VALUES (1, 'c'), (1, 'd'), (NULL, 'e')")
        #expect(try store.text("SELECT v FROM t ORDER BY v") == ["b", "c", "e"])
        try store.expectSound()
    }

    @Test("keys: transactions that are committed together have keys of their own")
    func together() throws {
        let store = try StoreHarness("made-up-together").store(schema: Self.schema)
        defer { store.close() }
        var left = 5
        let results = store.transactTogether {
            left -= 1
            // The third fails, and is taken back alone.
            return left < 0
                ? nil
                : SharedTransaction([Statement(left == 2 ? "INSERT INTO t (id) VALUES (NULL), (1), (1)" : "INSERT INTO t (v) VALUES ('a')")]
                )
        }
        #expect(results.map { (try? $0.get()) != nil } == [true, true, false, true, true])
        #expect(try store.text("SELECT count(*) FROM t") == ["4"])
        try store.expectSound()
    }

    @Test("keys: one that a peer's row has is not taken, and each opening has keys of its own")
    func taken() throws {
        let harness = StoreHarness("made-up-taken")
        let (store, peer) = (try harness.store(1, schema: Self.schema), try harness.store(2, schema: Self.schema))
        defer { store.close() }
        defer { peer.close() }
        try store.run("INSERT INTO t (v) VALUES ('a')")
        store.take(try peer.run("INSERT INTO t (id, v) VALUES (\(try #require(store.text("SELECT id + 1 FROM t").first)), 'b')").chunks)
        try store.run("INSERT INTO t (v) VALUES ('c')")
        #expect(try store.text("SELECT v FROM t ORDER BY v") == ["a", "b", "c"])
        // Counting has gone on elsewhere.
        #expect(try store.text("SELECT abs(a.id - c.id) > 1000 FROM t AS a, t AS c WHERE a.v = 'a' AND c.v = 'c'") == ["1"])
    }

    @Test("keys: tables with keys of their own, and those that are adopted")
    func adopted() throws {
        let harness = StoreHarness("made-up-adopted")
        let store = try harness.store()
        defer { store.close() }
        try store.connection.execute("CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, v TEXT)")
        try store.connection.execute("INSERT INTO t (v) VALUES ('a'), ('b')")
        _ = try store.applySchema([SchemaFile(path: "schema.sql", text: "CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, v TEXT)")])
        try store.run("INSERT INTO t (v) VALUES ('c')")
        #expect(try store.text("SELECT v FROM t WHERE id <= 2 ORDER BY id") == ["a", "b"])
        #expect(try store.text("SELECT id > 4294967296 FROM t WHERE v = 'c'") == ["1"])
    }

    @Test("keys: local_keys keeps the numbering of SQLite")
    func localKeys() throws {
        var options = StoreOptions()
        options.simulated = true
        options.localKeys = ["T"]
        let store = try Store(.memory(name: "made-up-local"), options: options)
        defer { store.close() }
        _ = try store.applySchema([SchemaFile(path: "schema.sql", text: Self.schema)])
        try store.run("INSERT INTO t (v) VALUES ('a')", "INSERT INTO t SELECT NULL, 'b', 1", "INSERT INTO auto (v) VALUES ('c')")
        #expect(try store.text("SELECT id FROM t ORDER BY id") == ["1", "2"])
        #expect(try store.text("SELECT id > 2 FROM auto") == ["1"])
    }

    @Test("keys: many rows in one statement")
    func many() throws {
        let store = try StoreHarness("made-up-many").store(schema: Self.schema)
        defer { store.close() }
        let rows = Array(repeating: "('a')", count: 5_000).joined(separator: ",")
        try store.run("INSERT INTO t (v) VALUES \(rows)", "INSERT INTO t (v) SELECT v FROM t")
        #expect(try store.text("SELECT count(*), max(id) - min(id) FROM t") == ["10000|9999"])
        try store.expectSound()
    }
}
