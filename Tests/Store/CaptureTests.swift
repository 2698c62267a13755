import CSQLite
import PatinaProtocol
import Testing

@testable import PatinaStore

/// Local statements become exactly the cells that they changed: the traps of SQLite's preupdate hook, one by one. Each test writes at one
/// store, merges the chunks at another, and looks at rows and clocks.
@Suite("Capture")
struct CaptureTests {
    /// Runs the statements at a store, merges what they made at a second one, and expects both to be equal.
    private func replicate(_ name: String, schema: String, _ transactions: [[String]]) throws -> Store {
        let harness = StoreHarness("capture-\(name)")
        let (writer, reader) = (try harness.store(1, schema: schema), try harness.store(2, schema: schema))
        defer { reader.close() }
        for transaction in transactions { reader.take(try writer.transact(transaction.map { Statement($0) }).chunks) }
        #expect(try writer.clockedCells() == reader.clockedCells())
        #expect(try writer.contentFingerprint() == reader.contentFingerprint())
        try writer.expectSound()
        try reader.expectSound()
        return writer
    }

    private func cells(_ store: Store) throws -> [String] {
        try store.clockedCells().map {
            "\($0.key) \($0.column) cv\($0.columnVersion) v\($0.version) cl\($0.causalLength) seq\($0.sequence)"
        }
    }

    @Test("capture: REPLACE deletes its victim and inserts, also when two rows conflict")
    func replaceVictims() throws {
        let store = try replicate(
            "replace", schema: "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v)",
            [["INSERT INTO t VALUES ('a', 1), ('b', 2)"], ["UPDATE OR REPLACE t SET id = 'b' WHERE id = 'a'"]])
        defer { store.close() }
        #expect(try store.text("SELECT * FROM t") == ["b|1"])
        // b: deleted (causal length 2), then taken over by the row that was a (3).
        #expect(try cells(store) == ["010b0161 -1 cv2 v2 cl2 seq1", "010b0162 -1 cv3 v2 cl3 seq2", "010b0162 v cv2 v2 cl3 seq3"])
    }

    @Test("capture: an UPSERT is one update, DO NOTHING and no-op updates are nothing")
    func upsert() throws {
        let harness = StoreHarness("capture-upsert")
        let store = try harness.store(schema: "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v, w)")
        defer { store.close() }
        try store.run("INSERT INTO t VALUES ('a', 1, 'x')")
        let upsert = try store.run("INSERT INTO t VALUES ('a', 2, 'y') ON CONFLICT DO UPDATE SET v = excluded.v")
        #expect(upsert.version == 2)
        #expect(try cells(store) == ["010b0161 v cv2 v2 cl1 seq0", "010b0161 w cv1 v1 cl1 seq1"])
        for sql in ["INSERT OR IGNORE INTO t VALUES ('a', 3, 'z')", "UPDATE t SET v = 2, w = 'x'", "DELETE FROM t WHERE id = 'none'"] {
            let outcome = try store.run(sql)
            #expect(outcome.version == nil && outcome.chunks.isEmpty)
        }
        #expect(store.ledger.head(of: store.actor) == 2)
        // The type is part of the value.
        #expect(try store.run("UPDATE t SET v = 2.0").version == 3)
    }

    @Test("capture: an UPDATE is seen in the columns that it names, however it names them", arguments: ["", " WITHOUT ROWID"])
    func namedColumns(suffix: String) throws {
        let store = try replicate(
            "named\(suffix.count)", schema: "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v, w DEFAULT 4, Größe)\(suffix)",
            [
                ["INSERT INTO t VALUES ('a', 1, 2, 3), ('b', 4, 5, 6)"], ["UPDATE T SET V = 10 WHERE ID = 'a'"],
                ["UPDATE t SET (w, \"Größe\") = (SELECT 11, 12) WHERE id = 'a'"],
                ["UPDATE t AS x SET w = y.v FROM t AS y WHERE y.id = 'b' AND x.id = 'a'"],
                ["INSERT INTO t VALUES ('b', 0, 0, 0) ON CONFLICT DO UPDATE SET [v] = 13, w = excluded.w"],
                ["UPDATE t SET w = w, id = id", "UPDATE t SET id = 'c', v = 14 WHERE id = 'b'"],
            ])
        defer { store.close() }
        #expect(try store.text("SELECT * FROM t ORDER BY id") == ["a|10|4|12", "c|14|0|6"])
    }

    @Test("capture: generated columns shift nothing (rowid table, WITHOUT ROWID table)", arguments: ["", " WITHOUT ROWID"])
    func generatedColumns(suffix: String) throws {
        let schema = """
            CREATE TABLE t (n INTEGER, g AS (n || '!') VIRTUAL, id TEXT NOT NULL, r REAL, s AS (n + 1) STORED, d, k INT NOT NULL,
                PRIMARY KEY (k, id))\(suffix)
            """
        let store = try replicate(
            "generated\(suffix.count)", schema: schema,
            [
                ["INSERT INTO t (n, id, r, d, k) VALUES (1, 'x', 5, 'dd', 9)"], ["UPDATE t SET d = 'ee', r = 7"], ["UPDATE t SET n = 3"],
                ["UPDATE t SET k = 10, d = 5"], ["UPDATE t SET r = 0.5"], ["UPDATE t SET d = d"],
            ])
        defer { store.close() }
        #expect(try store.text("SELECT n, g, id, r, s, d, k FROM t") == ["3|3!|x|0.5|4|5|10"])
        #expect(store.ledger.head(of: store.actor) == 5)
        #expect(try store.rows("SELECT r FROM t") == [[.real(0.5)]])
    }

    @Test("capture: a REAL column that stands where the record has the key leaves the key an integer", arguments: ["", " WITHOUT ROWID"])
    func realBeforeKey(suffix: String) throws {
        let store = try replicate(
            "real-key\(suffix.count)", schema: "CREATE TABLE t (r REAL, n, id INTEGER NOT NULL, m, PRIMARY KEY (id))\(suffix)",
            [
                ["INSERT INTO t VALUES (0.5, 3, 7, 5), (1.5, 4, 8, 6)"], ["UPDATE t SET n = 4, m = 5"],
                ["UPDATE t SET id = 9 WHERE id = 8"],
                ["DELETE FROM t WHERE id = 7"],
            ])
        defer { store.close() }
        #expect(try store.text("SELECT * FROM t") == ["1.5|4|9|5"])
    }

    @Test("capture: a whole number in a REAL column is a REAL")
    func realAffinity() throws {
        let store = try replicate(
            "real", schema: "CREATE TABLE t (id REAL NOT NULL PRIMARY KEY, r REAL)", [["INSERT INTO t VALUES (2, 3)"]])
        defer { store.close() }
        let outcome = try store.run("UPDATE t SET r = 4")
        let change = try ChangesetCodec.decode(outcome.chunks[0].body)
        #expect(change.rows[0].cells[0].value == .real(4))
        #expect(change.rows[0].key == PackedKey.encode([.real(2)]))
    }

    @Test("capture: a column added with a DEFAULT shows no change until it is written")
    func addedColumn() throws {
        let harness = StoreHarness("capture-added")
        let before = "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v)"
        let after = "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v, n INTEGER NOT NULL DEFAULT 77, o DEFAULT 'x')"
        let (writer, other) = (try harness.store(1, schema: before), try harness.store(2, schema: before))
        defer { writer.close() }
        defer { other.close() }
        other.take(try writer.run("INSERT INTO t VALUES ('a', 1), ('b', 1), ('c', 1)").chunks)
        for store in [writer, other] {
            let report = try store.applySchema([SchemaFile(path: "schema.sql", text: after)])
            #expect(report.addedColumns == ["t.n", "t.o"])
        }
        #expect(writer.ledger.head(of: writer.actor) == 1)
        func written(_ sql: String) throws -> [String] {
            let outcome = try writer.run(sql)
            other.take(outcome.chunks)
            guard let chunk = outcome.chunks.first else { return [] }
            let changes = try ChangesetCodec.decode(chunk.body)
            return changes.rows.flatMap { row in row.cells.map { changes.tables[row.table].columns[$0.column] } }.sorted()
        }
        #expect(try written("UPDATE t SET v = 2") == ["v", "v", "v"])
        #expect(try written("UPDATE t SET n = 77 WHERE id = 'a'") == [])
        #expect(try written("UPDATE t SET n = 78 WHERE id = 'a'") == ["n"])
        #expect(try written("UPDATE t SET o = NULL WHERE id = 'b'") == ["o"])
        #expect(try written("UPDATE t SET o = NULL WHERE id = 'b'") == [])
        #expect(try written("UPDATE t SET o = 'x' WHERE id = 'b'") == ["o"])
        #expect(try written("UPDATE t SET id = 'd' WHERE id = 'c'") == ["v"])
        #expect(try writer.text("SELECT * FROM t ORDER BY id") == ["a|2|78|x", "b|2|77|x", "d|2|77|x"])
        #expect(try writer.contentFingerprint() == other.contentFingerprint())
        #expect(try writer.clockedCells() == other.clockedCells())
        try writer.expectSound()
    }

    @Test("capture: INTEGER PRIMARY KEY changes move the row, other rowids must not change")
    func rowidChanges() throws {
        let store = try replicate(
            "rowid", schema: "CREATE TABLE i (id INTEGER PRIMARY KEY, v); CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v)",
            [
                ["INSERT INTO i VALUES (1, 'a'), (2, 'b')", "INSERT INTO t VALUES ('x', 1)"], ["UPDATE i SET id = id + 10 WHERE id = 2"],
                ["UPDATE i SET rowid = 5 WHERE id = 1"],
            ])
        defer { store.close() }
        #expect(try store.text("SELECT * FROM i ORDER BY id") == ["5|a", "12|b"])
        #expect(throws: StoreError.statementRefused(message: "the rowid of a row of t was changed", sql: "")) {
            try store.run("UPDATE t SET rowid = 99")
        }
        #expect(try store.text("SELECT rowid FROM t") == ["1"])
    }

    @Test("capture: savepoints, failing statements and OR FAIL leave exactly what they leave in the rows")
    func savepoints() throws {
        let harness = StoreHarness("capture-savepoints")
        let schema = "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v CHECK (v < 100))"
        let (store, other) = (try harness.store(1, schema: schema), try harness.store(2, schema: schema))
        defer { store.close() }
        defer { other.close() }
        let nested = try store.run(
            "INSERT INTO t VALUES ('a', 1)", "SAVEPOINT one", "INSERT INTO t VALUES ('b', 1)", "SAVEPOINT two", "UPDATE t SET v = 9",
            "ROLLBACK TO two", "INSERT INTO t VALUES ('c', 1)", "RELEASE two", "ROLLBACK TO one", "ROLLBACK TO one",
            "INSERT INTO t VALUES ('d', 1)",
            "RELEASE one")
        other.take(nested.chunks)
        #expect(try other.text("SELECT id FROM t ORDER BY id") == ["a", "d"])
        // Everything was rolled back: no version.
        #expect(try store.run("SAVEPOINT s", "DELETE FROM t", "ROLLBACK TO s", "RELEASE s").version == nil)
        // A statement that fails in the middle undoes its own rows; the transaction fails with it.
        #expect(throws: StoreError.self) { try store.run("INSERT INTO t VALUES ('e', 1), ('f', 2), ('a', 3)") }
        #expect(throws: StoreError.self) { try store.run("INSERT INTO t VALUES ('e', 1)", "UPDATE t SET v = v + 99") }
        // The version number of a failed transaction is used by the next one, and by that one only.
        let next = try store.run("INSERT INTO t VALUES ('g', 1)")
        #expect(next.version == 2)
        other.take(next.chunks)
        #expect(try store.clockedCells() == other.clockedCells())
        #expect(try store.contentFingerprint() == other.contentFingerprint())
        try store.expectSound()
    }

    @Test("capture: OR FAIL keeps the rows before the failure, in rows and clocks")
    func orFail() throws {
        let harness = StoreHarness("capture-fail")
        let store = try harness.store(schema: "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v)")
        defer { store.close() }
        try store.run("INSERT INTO t VALUES ('m', 0)")
        // Our transaction as a whole fails with the statement; nothing of it may remain in the buffer of the next one.
        #expect(throws: StoreError.self) { try store.run("INSERT OR FAIL INTO t VALUES ('a', 1), ('m', 2), ('z', 3)") }
        #expect(throws: StoreError.self) { try store.run("INSERT OR ROLLBACK INTO t VALUES ('a', 1), ('m', 2)") }
        let outcome = try store.run("INSERT INTO t VALUES ('b', 1)")
        #expect(try ChangesetCodec.decode(outcome.chunks[0].body).rows.count == 1)
        #expect(try store.text("SELECT id FROM t ORDER BY id") == ["b", "m"])
        try store.expectSound()
    }

    @Test("capture: statements over many rows (INSERT SELECT, UPDATE FROM, DELETE without WHERE)")
    func bulk() throws {
        let store = try replicate(
            "bulk", schema: "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v); CREATE TABLE u (id TEXT NOT NULL PRIMARY KEY, v)",
            [
                ["INSERT INTO t VALUES ('a', 1), ('b', 2), ('c', 3)"], ["INSERT INTO u SELECT * FROM t"],
                ["UPDATE t SET v = u.v * 10 FROM u WHERE u.id = t.id"], ["DELETE FROM u"], ["INSERT INTO u SELECT * FROM t WHERE v > 10"],
            ])
        defer { store.close() }
        #expect(try store.text("SELECT * FROM u ORDER BY id") == ["b|20", "c|30"])
    }

    @Test("capture: key columns of every type, composite keys in another order than declared")
    func keys() throws {
        let store = try replicate(
            "keys", schema: "CREATE TABLE t (a NOT NULL, b BLOB NOT NULL, v, c TEXT NOT NULL, PRIMARY KEY (c, a, b))",
            [
                ["INSERT INTO t VALUES (1.5, x'00ff', 'v', 'k'), (-1, x'', 'w', ''), ('text', x'01', NULL, 'z')"],
                ["UPDATE t SET v = 'new' WHERE a = -1"], ["DELETE FROM t WHERE c = 'z'"], ["UPDATE t SET a = 2 WHERE a = 1.5"],
            ])
        defer { store.close() }
        #expect(try store.text("SELECT count(*) FROM t") == ["2"])
    }

    @Test("capture: a value over the limit is refused")
    func valueLimit() throws {
        var options = StoreOptions()
        options.identity = StoreHarness("").actor(1)
        options.simulated = true
        options.limits.valueBytes = 1_000
        let store = try Store(.memory(name: "capture-limit"), options: options)
        defer { store.close() }
        _ = try store.applySchema([SchemaFile(path: "s", text: "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v)")])
        try store.run("INSERT INTO t VALUES ('a', zeroblob(1000))")
        #expect(throws: StoreError.tooLarge(message: "a value of column v is over the limit of 1000 bytes")) {
            try store.run("INSERT INTO t VALUES ('b', zeroblob(1100))")
        }
        #expect(throws: StoreError.tooLarge(message: "a key of table t is over the limit of 62 bytes")) {
            _ = try store.transact([
                Statement("INSERT INTO t VALUES (?, 1)", .positional([.text(String(repeating: "k", count: 100))]))
            ])
        }
    }

    @Test("capture: a commit that bypasses the flush becomes a rollback")
    func unflushedCommit() throws {
        let harness = StoreHarness("capture-unflushed")
        let store = try harness.store(schema: "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v)")
        defer { store.close() }
        store.context.phase = .user
        let insert = try store.connection.prepareUncached("INSERT INTO t VALUES ('a', 1)")
        #expect(throws: StoreError.self) { try insert.run() }
        store.context.phase = .own
        store.context.buffer.clear()
        #expect(try store.text("SELECT count(*) FROM t") == ["0"])
    }

    @Test("capture: REPLACE of the same key is a deletion and an insertion (rowid, WITHOUT ROWID, key-only tables)")
    func replaceSameKey() throws {
        let store = try replicate(
            "replace-same",
            schema: """
                CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v);
                CREATE TABLE w (x NOT NULL, y INTEGER NOT NULL, v, PRIMARY KEY (y, x)) WITHOUT ROWID;
                CREATE TABLE k (x TEXT NOT NULL, y NOT NULL, PRIMARY KEY (x, y))
                """,
            [
                ["INSERT INTO t VALUES ('a', 1)", "INSERT INTO w VALUES ('x', 1, 1)", "INSERT INTO k VALUES ('k', 1)"],
                ["REPLACE INTO t VALUES ('a', 2)", "REPLACE INTO w VALUES ('x', 1, 2)", "REPLACE INTO k VALUES ('k', 1)"],
                ["UPDATE w SET v = 3 WHERE x = 'x'", "UPDATE w SET x = 'z'", "DELETE FROM k", "DELETE FROM w WHERE y = 1"],
            ])
        defer { store.close() }
        #expect(try store.text("SELECT * FROM t") == ["a|2"])
        let lengths = try store.clockedCells().map { "\($0.table) \($0.column) cl\($0.causalLength)" }
        #expect(lengths == ["k -1 cl4", "t -1 cl3", "t v cl3", "w -1 cl4", "w -1 cl2"])
    }

    @Test("capture: what triggers and views of other programs write is captured like any other write")
    func triggers() throws {
        let harness = StoreHarness("capture-triggers")
        let schema = "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v); CREATE TABLE log (id INTEGER PRIMARY KEY, what)"
        let (store, other) = (try harness.store(1, schema: schema), try harness.store(2, schema: schema))
        defer { store.close() }
        defer { other.close() }
        // Schema files have no triggers; an operator created them by hand.
        for sql in [
            "CREATE TRIGGER after_insert AFTER INSERT ON t BEGIN INSERT INTO log (what) VALUES ('insert ' || new.id); END",
            "CREATE TRIGGER after_delete AFTER DELETE ON t BEGIN DELETE FROM log WHERE what = 'insert ' || old.id; END",
            "CREATE VIEW v AS SELECT id FROM t",
            "CREATE TRIGGER instead INSTEAD OF INSERT ON v BEGIN INSERT INTO t VALUES (new.id, 'by view'); END",
            "CREATE TABLE plain (x)", "CREATE TRIGGER copy AFTER UPDATE ON t BEGIN INSERT INTO plain VALUES (new.v); END",
        ] { try store.connection.execute(sql) }
        // As after any change of the schema by others.
        try store.replica.reloadCatalog()
        for statements in [["INSERT INTO t VALUES ('a', 1)"], ["INSERT INTO v VALUES ('b')"], ["UPDATE t SET v = 2"], ["DELETE FROM t"]] {
            other.take(try store.transact(statements.map { Statement($0) }).chunks)
            #expect(try store.text("SELECT * FROM log ORDER BY id") == other.text("SELECT * FROM log ORDER BY id"))
            #expect(try store.contentFingerprint() == other.contentFingerprint())
            #expect(try store.clockedCells() == other.clockedCells())
        }
        #expect(try store.text("SELECT * FROM plain") == ["2", "2"])
        #expect(try store.text("SELECT count(*) FROM log") == ["0"])
        try store.expectSound()
    }

    @Test("capture: statements that are compiled once keep the buffer exact under savepoints, time after time")
    func cachedSavepoints() throws {
        let harness = StoreHarness("capture-cached")
        let schema = "CREATE TABLE t (id INTEGER PRIMARY KEY, v)"
        let (store, other) = (try harness.store(1, schema: schema), try harness.store(2, schema: schema))
        defer { store.close() }
        defer { other.close() }
        let insert = "INSERT INTO t VALUES (?, ?)"
        for round in 0..<5 {
            let number = Value.integer(Int64(round * 2))
            let outcome = try store.transact([
                Statement(insert, .positional([number, .null])), Statement("SAVEPOINT s"),
                Statement("UPDATE t SET v = 'lost'"), Statement("ROLLBACK TO s"), Statement("UPDATE t SET v = 'kept'"),
                Statement("RELEASE s"), Statement("SAVEPOINT s"),
                Statement(insert, .positional([.integer(Int64(round * 2 + 1)), .null])), Statement("ROLLBACK TO s"),
                Statement("RELEASE s"),
            ])
            other.take(outcome.chunks)
            #expect(try store.clockedCells() == other.clockedCells())
        }
        #expect(try store.text("SELECT DISTINCT v, count(*) FROM t") == ["kept|5"])
        #expect(try store.contentFingerprint() == other.contentFingerprint())
        try store.expectSound()
    }

    @Test("capture: a write through a blob handle cannot be committed")
    func blobHandle() throws {
        let harness = StoreHarness("capture-blob")
        let store = try harness.store(schema: "CREATE TABLE t (id INTEGER PRIMARY KEY, v)")
        defer { store.close() }
        try store.run("INSERT INTO t VALUES (1, zeroblob(10))")
        var blob: OpaquePointer?
        try store.connection.execute("BEGIN IMMEDIATE")
        store.context.beginTransaction()
        store.context.phase = .user
        #expect(sqlite3_blob_open(store.connection.handle, "main", "t", "v", 1, 1, &blob) == SQLITE_OK)
        #expect(sqlite3_blob_write(blob, "x", 1, 0) == SQLITE_OK)
        sqlite3_blob_close(blob)
        store.context.phase = .own
        #expect(
            store.context.buffer.violation == .statementRefused(message: "a row of t was written through a blob handle", sql: ""))
        store.connection.rollBack()
        store.context.buffer.clear()
        #expect(try store.text("SELECT hex(v) FROM t") == ["00000000000000000000"])
        try store.expectSound()
    }

    @Test("capture: VACUUM and schema changes by our own connection leave rows and clocks together, and make no version")
    func vacuum() throws {
        let harness = StoreHarness("capture-vacuum")
        let store = try harness.store(
            schema: "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v); CREATE TABLE k (x TEXT NOT NULL PRIMARY KEY)")
        defer { store.close() }
        try store.run("INSERT INTO t VALUES ('a', 1), ('b', 2), ('c', 3)", "INSERT INTO k VALUES ('a'), ('b')")
        try store.run("DELETE FROM t WHERE id = 'a'", "DELETE FROM k WHERE x = 'a'")
        try store.connection.execute("VACUUM")
        #expect(store.context.buffer.isEmpty)
        try store.expectSound()
        #expect(try store.run("UPDATE t SET v = 9").version == 3)
        try store.expectSound()
    }

    @Test("capture: tables that are not replicated are written like in any database")
    func plainTables() throws {
        let harness = StoreHarness("capture-plain")
        let store = try harness.store(schema: "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v)")
        defer { store.close() }
        try store.connection.execute("CREATE TABLE plain (x)")
        let outcome = try store.run("INSERT INTO plain VALUES (1), (2)", "DELETE FROM plain WHERE x = 1")
        #expect(outcome.version == nil && outcome.chunks.isEmpty)
        #expect(outcome.results.map(\.rowsAffected) == [2, 1])
        #expect(try store.text("SELECT * FROM plain") == ["2"])
    }

    @Test("capture: a key that SQLite takes for equal to one of another type is refused, or becomes it by the column's type")
    func equalKeys() throws {
        let schema = """
            CREATE TABLE u (id NOT NULL PRIMARY KEY, v); CREATE TABLE w (a, b ANY NOT NULL, PRIMARY KEY (b, a)) WITHOUT ROWID;
            CREATE TABLE n (id NUMERIC NOT NULL PRIMARY KEY, v); CREATE TABLE i (id INT NOT NULL PRIMARY KEY, v);
            CREATE TABLE r (id REAL NOT NULL PRIMARY KEY, v); CREATE TABLE x (id TEXT NOT NULL PRIMARY KEY, v)
            """
        let harness = StoreHarness("capture-equal-keys")
        let (store, other) = (try harness.store(1, schema: schema), try harness.store(2, schema: schema))
        defer { store.close() }
        defer { other.close() }
        other.take(try store.run("INSERT INTO u VALUES (1, 'one'), (1.5, 'half'), (1e300, 'large'), ('1', 'text'), (x'31', 'blob')").chunks)
        for sql in [
            "INSERT INTO u VALUES (2.0, 1)", "INSERT INTO u VALUES (-0.0, 1)", "INSERT OR REPLACE INTO u VALUES (1.0, 1)",
            "UPDATE u SET id = 3.0 WHERE id = 1", "INSERT INTO w VALUES (1, 7.0)", "INSERT INTO w VALUES (2.0, 'x')",
        ] {
            // ANY without STRICT is NUMERIC.
            let isRefused = !sql.contains("7.0")
            guard isRefused else {
                other.take(try store.run(sql).chunks)
                continue
            }
            #expect(throws: StoreError.self, "\(sql)") { try store.run(sql) }
        }
        // A column's type converts both to one value before any bytes are compared.
        for table in ["n", "i", "r", "x"] {
            other.take(try store.run("INSERT INTO \(table) VALUES (1, 'first')").chunks)
            let text = table == "x" ? "'1'" : "1.0"
            other.take(try store.run("INSERT INTO \(table) VALUES (\(text), 'again') ON CONFLICT DO UPDATE SET v = 'again'").chunks)
            #expect(try other.text("SELECT v FROM \(table)") == ["again"])
        }
        #expect(try store.text("SELECT count(*), sum(typeof(id) = 'integer') FROM u") == ["5|1"])
        #expect(try other.clockedCells() == store.clockedCells())
        for store in [store, other] { try store.expectSound() }
    }
}
