import CSQLite
import PatinaProtocol
import Testing

@testable import PatinaSQLite
@testable import PatinaStore

/// The answers themselves are compared with those of a newer SQLite in `scripts/e2e/newer_sql.py`.
@Suite("Newer SQL")
struct NewerSQLTests {
    private static let schema = "CREATE TABLE t (id TEXT PRIMARY KEY NOT NULL, v); CREATE INDEX t_v ON t (v)"

    private func rewritten(_ sql: String, isSchema: Bool = false, version: Int32 = 3_040_001) throws -> String? {
        try SQLRewriter(Array(sql.utf8), isSchema: isSchema, version: version).map { String(decoding: $0.text, as: UTF8.self) }
    }

    @Test(
        "newer SQL: what needs no change stays as it is",
        arguments: [
            "SELECT iif(a, b, c), nullif(a, b), json_extract(v, '$.a'), v ->> 'a', json_valid(v, 8)", "INSERT INTO if (a, b) VALUES (1, 2)",
            "WITH iif (a, b) AS (SELECT 1, 2) SELECT 'if(1, 2)' -- if(1, 2)", "SELECT date(a, '+1 month', ?)", "SELECT if(1, (2",
            "SELECT * FROM json_each('[1]')",
        ])
    func unchanged(sql: String) throws { #expect(try rewritten(sql) == nil) }

    @Test("newer SQL: each SQLite is asked for what it has")
    func versions() throws {
        let sql = "SELECT timediff(a, b), date(a, '+1 month', 'floor'), json_valid(a, 8) FROM json_each(a)"
        #expect(try rewritten(sql) != nil)
        #expect(try rewritten(sql, version: 3_046_001) == nil)
    }

    @Test("newer SQL: no SQLite stores a call that makes the schema malformed to an older one", arguments: [3_046_001, 3_053_004])
    func portableSchema(version: Int32) throws {
        #expect(try rewritten("CHECK (json_valid(a, 8))", isSchema: true, version: version) == "CHECK (patina_json_valid(a, 8))")
        #expect(try rewritten("a AS (iif(b, c))", isSchema: true, version: version) == "a AS ((CASE WHEN (b) THEN ( c) END))")
        #expect(try rewritten("SELECT iif(b, c)", version: version)?.contains("CASE WHEN (b) THEN ( c) END") == true)
    }

    @Test("newer SQL: a connection gets the functions when it needs one, and JSON without JSONB goes straight to SQLite's own")
    func costs() throws {
        let store = try StoreHarness("newer-costs").store(schema: Self.schema)
        defer { store.close() }
        try store.run("INSERT INTO t VALUES ('a', json_object('b', 1) ->> 'b')")
        #expect(!store.connection.hasBackportedFunctions)
        #expect(try store.text("SELECT unistr('\\0041') FROM t") == ["A"])
        #expect(store.connection.hasBackportedFunctions == (sqlite3_libversion_number() < 3_050_000))
        #expect(JSONBReaders.areDirect == JSONBReaders.areNeeded)
    }

    @Test("newer SQL: a date function behind the ON of a join is a call")
    func joined() throws {
        let store = try StoreHarness("newer-joined").store(schema: Self.schema)
        defer { store.close() }
        let sql = "SELECT count(*) FROM (SELECT 1) JOIN (SELECT 2) ON datetime('2024-01-31', '+1 month', 'floor', 'subsec') < '2024-03'"
        #expect(try store.run(sql).results[0].rows?.rows == [[.integer(1)]])
    }

    @Test("statistics: those of a table that was small leave the store's ways as they are when it has grown")
    func statistics() throws {
        let harness = StoreHarness("newer-statistics")
        let (store, peer) = (try harness.store(1, schema: Self.schema), try harness.store(2, schema: Self.schema))
        defer { for one in [store, peer] { one.close() } }
        let first = try peer.run("INSERT INTO t VALUES ('a', 1)")
        store.take(first.chunks)
        try store.clocks.flushOverlay()
        #expect(try store.run("ANALYZE").version == nil)
        #expect(try store.text("SELECT DISTINCT tbl, stat FROM sqlite_stat1") == ["t|1000 1"])
        store.take(try peer.run("INSERT INTO t SELECT value, value FROM generate_series(1, 500)").chunks)
        try store.replica.reloadCatalog()
        #expect(!store.connection.hasForeignTriggersOrStatistics)
        store.take(try peer.run("UPDATE t SET v = v + 1").chunks)
        var (statement, seen) = (sqlite3_next_stmt(store.connection.handle, nil), 0)
        while let found = statement {
            let sql = String(cString: sqlite3_sql(found))
            if sql.contains("\"t\"") {
                seen += 1
                // A list of values counts as a scan, too.
                #expect(sqlite3_stmt_status(found, SQLITE_STMTSTATUS_FULLSCAN_STEP, 0) < 500, "\(sql)")
                #expect(sqlite3_stmt_status(found, SQLITE_STMTSTATUS_AUTOINDEX, 0) == 0, "\(sql)")
            }
            statement = sqlite3_next_stmt(store.connection.handle, found)
        }
        #expect(seen > 0)
        try store.expectSound()
        // As another program leaves them.
        try store.connection.execute("ANALYZE")
        #expect(try store.connection.hasForeignStatistics())
    }

    @Test("statistics: ANALYZE between writes and savepoints leaves the transaction's version whole")
    func analyzedBetween() throws {
        let harness = StoreHarness("newer-between")
        let (store, peer) = (try harness.store(1, schema: Self.schema), try harness.store(2, schema: Self.schema))
        defer { for one in [store, peer] { one.close() } }
        let outcome = try store.run(
            "INSERT INTO t VALUES ('a', 1)", "SAVEPOINT s", "INSERT INTO t VALUES ('b', 2)", "ANALYZE", "ROLLBACK TO s", "ANALYZE t",
            "INSERT INTO t VALUES ('c', 3.0)")
        peer.take(outcome.chunks)
        for one in [store, peer] {
            #expect(try one.text("SELECT * FROM t ORDER BY id") == ["a|1", "c|3.0"])
            try one.expectSound()
        }
        #expect(try peer.text("SELECT name FROM sqlite_schema WHERE name LIKE 'sqlite_stat%'") == [])
    }

    @Test("compatibility: a transaction knows which version it becomes, and uses none up by asking")
    func nextVersion() throws {
        let store = try StoreHarness("newer-next").store(schema: Self.schema)
        defer { store.close() }
        #expect(try store.run("SELECT crsql_next_db_version()").version == nil)
        for key in ["a", "b"] {
            let version = try #require(try store.run("INSERT INTO t VALUES ('\(key)', crsql_next_db_version())").version)
            #expect(try store.text("SELECT v FROM t WHERE id = '\(key)'") == ["\(version)"])
        }
        #expect(try store.text("SELECT v FROM t ORDER BY id") == ["1", "2"])
    }

    @Test("compatibility: the clocks of a table, joined with its keys and the actors, are its changes")
    func clockTable() throws {
        let harness = StoreHarness("newer-clocks")
        let (store, peer) = (try harness.store(1, schema: Self.schema), try harness.store(2, schema: Self.schema))
        defer { for one in [store, peer] { one.close() } }
        store.take(try peer.run("INSERT INTO t VALUES ('a', 1), ('b', 2)").chunks)
        try store.run("UPDATE t SET v = 5 WHERE id = 'a'", "INSERT INTO t VALUES ('c', 3)")
        try store.run("DELETE FROM t WHERE id = 'c'")
        let reader = try store.makeReader()
        defer { reader.close() }
        let cursor = try reader.prepare(
            Statement(
                """
                SELECT string_agg(line, ', ') FROM (SELECT concat_ws(' ', id, col_name, col_version, db_version, c.site_id,
                    s.site_id = crsql_site_id()) AS line FROM t__crsql_clock AS c JOIN t__crsql_pks ON __crsql_key = key
                    JOIN crsql_site_id AS s ON ordinal = c.site_id ORDER BY id)
                """))
        #expect(try cursor.next() == [.text(Array("a v 2 1 0 1, b v 1 1 1 0, c -1 2 2 0 1".utf8))])
        cursor.finish()
    }
}
