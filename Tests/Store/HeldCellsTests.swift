// Goal: what a peer wrote is never lost, changed or in the way of anything else, whatever the local table thinks of it.
// Method: stores with different schemas exchange chunks by hand; a third one that gets everything from the second sees what that one kept.

import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct HeldCellsTests {
    private func apply(_ store: Store, _ text: String, destructive: Bool = false) throws {
        _ = try store.applySchema([SchemaFile(path: "s", text: text)], allowDestructive: destructive)
        try store.finishUpkeep()
    }

    /// Everything that the store has, for an empty peer.
    private func everything(_ store: Store) throws -> [Chunk] {
        try store.ledger.actors.flatMap { try store.serve([.versions($0, 1...1_000)]).chunks }
    }

    private static let keys: [(type: String, values: [Value])] = [
        (
            "UUID",
            [.text("0a1b2c3d-0000-4000-8000-000000000000"), .text("1e234567-89ab-4cde-8f01-234567890abc"), .text("12345678-1234-1234")]
        ),
        ("DATE", [.text("2024-01-02"), .integer(20_240_102)]), ("TIMESTAMP", [.text("2024-01-02 03:04:05")]),
        ("GUID", [.text("7f"), .text("7e"), .text(".")]),
        ("STRING", [.text("10 Downing Street"), .text("-"), .text("1e5"), .text("0x10")]),
        ("BIGINT", [.real(9_223_372_036_854_775_808), .text("7 up"), .real(1.5), .integer(.min)]),
        ("DECIMAL(20, 0)", [.real(18_446_744_073_709_551_616), .text("12,5"), .integer(0)]),
        ("NUMERIC", [.text(""), .text("+"), .blob([1])]), ("REAL", [.real(7), .real(0.5), .text("7 up")]),
        ("TEXT", [.text("7"), .text("0")]), ("", [.integer(7), .text("7"), .blob([7])]),
    ]

    @Test("held: keys of every declared type arrive as their writer stored them, and so do updates and deletions", arguments: keys)
    func keysOfEveryType(type: String, values: [Value]) throws {
        for (suffix, key) in [("", "k"), (" WITHOUT ROWID", "k"), ("", "k, n"), (" WITHOUT ROWID", "n, k")] {
            let harness = StoreHarness("held-keys-\(type)\(suffix)\(key)")
            let schema = "CREATE TABLE t (k \(type) NOT NULL, n INTEGER NOT NULL DEFAULT 0, v TEXT, PRIMARY KEY (\(key)))\(suffix)"
            let (writer, other, third) = (
                try harness.store(1, schema: schema), try harness.store(2, schema: schema), try harness.store(3, schema: schema)
            )
            defer { for store in [writer, other, third] { store.close() } }
            for value in values + [.text("plain")] {
                other.take(try writer.transact([Statement("INSERT INTO t VALUES (?, 1, 'x')", .positional([value]))]).chunks)
            }
            other.take(try writer.run("INSERT INTO t SELECT k, 2, 'y' FROM t WHERE \(key.contains("n") ? "true" : "false")").chunks)
            #expect(try other.contentFingerprint() == writer.contentFingerprint())
            other.take(try writer.run("UPDATE t SET v = 'new'").chunks)
            #expect(try other.contentFingerprint() == writer.contentFingerprint())
            third.take(try everything(other))
            #expect(try third.contentFingerprint() == writer.contentFingerprint())
            #expect(other.heldValues == 0 && third.heldValues == 0)
            for store in [writer, other, third] { try store.expectSound() }
            other.take(try writer.run("DELETE FROM t").chunks)
            #expect(try other.text("SELECT * FROM t") == [])
            try other.expectSound()
        }
    }

    @Test("held: a CHECK holds for who writes, and not for what others have written")
    func checks() throws {
        let harness = StoreHarness("held-checks")
        let schema = "CREATE TABLE t (id INTEGER PRIMARY KEY, cash DEFAULT 0, credit DEFAULT 0, CHECK (cash + credit >= 0))"
        let (first, second) = (try harness.store(1, schema: schema), try harness.store(2, schema: schema))
        defer { first.close() }
        defer { second.close() }
        second.take(try first.run("INSERT INTO t VALUES (1, 50, 50)").chunks)
        let cash = try first.run("UPDATE t SET cash = -40").chunks
        let credit = try second.run("UPDATE t SET credit = -40").chunks
        first.take(credit)
        second.take(cash)
        for store in [first, second] {
            #expect(try store.text("SELECT * FROM t") == ["1|-40|-40"])
            #expect(throws: StoreError.self) { try store.run("UPDATE t SET cash = -41") }
            try store.run("UPDATE t SET cash = 100")
            #expect(throws: StoreError.self) { try store.run("INSERT INTO t VALUES (2, -1, 0)") }
            try store.expectSound()
        }
    }

    @Test("held: CHECKs stay disabled when SQLite recompiles the statements")
    func checksAfterExpiry() throws {
        let harness = StoreHarness("held-expiry")
        let (writer, other) = (
            try harness.store(1, schema: "CREATE TABLE t (id INTEGER PRIMARY KEY, v)"),
            try harness.store(2, schema: "CREATE TABLE t (id INTEGER PRIMARY KEY, v CHECK (v < 10))")
        )
        defer { writer.close() }
        defer { other.close() }
        for number in 1...4 {
            other.take(try writer.run("INSERT INTO t VALUES (\(number), 100)").chunks)
            other.take(try writer.run("UPDATE t SET v = \(100 + number) WHERE id = \(number)").chunks)
            // Whatever changes a schema, the temporary one too, expires statements.
            try other.connection.execute("CREATE TEMP TABLE expiry_\(number) (x)")
        }
        #expect(try other.text("SELECT * FROM t") == ["1|101", "2|102", "3|103", "4|104"])
        #expect(other.heldValues == 0)
        try other.expectSound()
    }

    @Test("held: what one column refuses waits by itself, is passed on, and is shown as soon as it can be")
    func refusedValues() throws {
        let harness = StoreHarness("held-refused")
        let plain = "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, doc, n, s)"
        let picky = """
            CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, doc TEXT NOT NULL ON CONFLICT IGNORE DEFAULT '{}', n INT NOT NULL DEFAULT 7,
                s TEXT, kind ANY AS (json_extract(doc, '$.k')) STORED) STRICT;
            CREATE INDEX i ON t (json_extract(s, '$.x'))
            """
        let (writer, other, third) = (
            try harness.store(1, schema: plain), try harness.store(2, schema: picky), try harness.store(3, schema: plain)
        )
        defer { for store in [writer, other, third] { store.close() } }
        other.take(
            try writer.run(
                "INSERT INTO t VALUES ('good', '{\"k\":1}', 1, NULL), ('bad doc', 'none', 2, '{}'), ('null', NULL, NULL, '{}')",
                "INSERT INTO t VALUES ('type', '{}', 'many', 'no json'), ('last', '{\"k\":2}', 3, NULL)"
            ).chunks)
        #expect(
            try other.text("SELECT id, doc, n, s, kind FROM t ORDER BY id") == [
                "bad doc|{}|2|{}|NULL", "good|{\"k\":1}|1|NULL|1", "last|{\"k\":2}|3|NULL|2", "null|{}|7|{}|NULL", "type|{}|7|NULL|NULL",
            ])
        #expect(other.heldValues == 5)
        #expect(
            try other.text("SELECT key, column_name, reason, version FROM __patina_unapplied ORDER BY key, column_name") == [
                "bad doc|doc|malformed JSON|1", "null|doc|NOT NULL constraint failed: t.doc|1", "null|n|NOT NULL constraint failed: t.n|1",
                "type|n|cannot store TEXT value in INT column t.n|1", "type|s|malformed JSON|1",
            ])
        third.take(try everything(other))
        #expect(try third.contentFingerprint() == writer.contentFingerprint())
        // A later value from any writer replaces it.
        other.take(try writer.run("UPDATE t SET doc = '{\"k\":3}' WHERE id = 'bad doc'").chunks)
        #expect(try other.text("SELECT doc, kind FROM t WHERE id = 'bad doc'") == ["{\"k\":3}|3"])
        writer.take(try other.run("UPDATE t SET s = '{}' WHERE id = 'type'").chunks)
        #expect(try writer.text("SELECT * FROM t WHERE id = 'type'") == ["type|{}|many|{}"])
        for store in [writer, other, third] { try store.expectSound() }
    }

    @Test("held: a row that cannot exist here waits alone; the rest of its version merges, and peers get all of it")
    func impossibleRows() throws {
        let harness = StoreHarness("held-rows")
        let (text, number) = (
            "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v, w)", "CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, v, w)"
        )
        let (writer, other, third) = (
            try harness.store(1, schema: text, chunkBytes: 60),
            try harness.store(2, schema: number + "; CREATE TABLE u (id INTEGER PRIMARY KEY, v)"),
            try harness.store(3, schema: text)
        )
        defer { for store in [writer, other, third] { store.close() } }
        _ = try writer.applySchema([SchemaFile(path: "s", text: "CREATE TABLE u (id INTEGER PRIMARY KEY, v)")])
        for sql in [
            "INSERT INTO t VALUES ('one', 1, 1), ('007', 2, 2)", "UPDATE t SET v = 3 WHERE id = 'one'", "INSERT INTO t VALUES ('x', 4, 4)",
            "DELETE FROM t WHERE id = 'x'",
        ] {
            other.take(
                try writer.transact([Statement("INSERT INTO u (v) VALUES (1)"), Statement(sql), Statement("UPDATE u SET v = v + 1")]).chunks
            )
        }
        #expect(try other.text("SELECT * FROM t") == [])
        #expect(try other.text("SELECT * FROM u") == writer.text("SELECT * FROM u"))
        #expect(other.heldValues > 0 && other.failure == nil)
        #expect(other.ledger[writer.actor]?.contiguous == 4)
        try other.expectSound()
        _ = try third.applySchema([SchemaFile(path: "s", text: "CREATE TABLE u (id INTEGER PRIMARY KEY, v)")])
        third.take(try everything(other))
        #expect(try third.contentFingerprint() == writer.contentFingerprint())
        #expect(try third.text("SELECT * FROM t ORDER BY id") == ["007|2|2", "one|3|1"])
        try third.expectSound()
    }

    @Test("held: the held values of a column are dropped with it, and block nothing", arguments: [false, true])
    func droppedColumn(isFromEarlierVersion: Bool) throws {
        let harness = StoreHarness("held-dropped-\(isFromEarlierVersion)")
        func table(_ columns: String) -> String { "CREATE TABLE t (id INTEGER PRIMARY KEY, a\(columns))" }
        let (writer, other) = (try harness.store(1, schema: table(", b TEXT, c")), try harness.store(2, schema: table(", b TEXT, c")))
        defer { for store in [writer, other] { store.close() } }
        other.take(try writer.run("INSERT INTO t VALUES (1, 1, '007', NULL), (2, 2, '7', NULL)").chunks)
        // A conversion is held of b, and a NULL of c waits.
        try apply(other, table(", b INTEGER, c NOT NULL DEFAULT 5"), destructive: true)
        #expect(other.heldValues == 2)
        #expect(try other.text("SELECT * FROM t") == ["1|1|7|5", "2|2|7|5"])
        let held = try other.rows("SELECT * FROM __patina_held")
        #expect(held.count == 4)
        _ = try other.applySchema([SchemaFile(path: "s", text: table(""))], allowDestructive: true)
        #expect(try other.text("SELECT count(*) FROM __patina_held") == ["0"])
        #expect(other.heldValues == 0)
        if isFromEarlierVersion {
            let insert = try other.connection.prepareUncached("INSERT INTO __patina_held VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)")
            for row in held {
                for (index, value) in row.enumerated() { try insert.bind(Int32(index + 1), value) }
                try insert.run()
            }
            try other.replica.reloadCatalog()
            #expect(other.heldValues == 2)
        }
        other.take(try writer.run("UPDATE t SET a = 3, b = '08'").chunks)
        #expect(try other.text("SELECT * FROM t") == ["1|3", "2|3"])
        other.replica.schemaWork.schemaChanged()
        try other.finishUpkeep()
        #expect(other.heldValues == 0)
        // One of the old name is another column.
        try apply(other, table(", b INTEGER NOT NULL DEFAULT 1"))
        other.take(try writer.run("UPDATE t SET b = '09' WHERE id = 1").chunks)
        #expect(try other.text("SELECT * FROM t") == ["1|3|9", "2|3|1"])
        for store in [writer, other] { try store.expectSound() }
    }

    @Test("held: what waits is not counted any more once its cell is written again, or its row deleted, by whomever")
    func overwritten() throws {
        let harness = StoreHarness("held-overwritten")
        let writer = try harness.store(1, schema: "CREATE TABLE t (id INTEGER PRIMARY KEY, a, b)")
        let other = try harness.store(2, schema: "CREATE TABLE t (id INTEGER PRIMARY KEY, a NOT NULL DEFAULT 'd', b NOT NULL DEFAULT 'e')")
        defer { for store in [writer, other] { store.close() } }
        other.take(try writer.run("INSERT INTO t VALUES (1, NULL, NULL), (2, NULL, 1), (3, NULL, 1), (4, NULL, 1), (5, NULL, 1)").chunks)
        var waiting = 6
        for (sql, count) in [
            ("UPDATE t SET a = 'x' WHERE id = 1", 1), ("DELETE FROM t WHERE id = 2", 1), ("UPDATE t SET id = 30 WHERE id = 3", 1),
            ("REPLACE INTO t VALUES (4, 'y', 'z')", 1), ("UPDATE t SET b = 'only' WHERE id = 5", 0),
        ] {
            try other.run(sql)
            waiting -= count
            #expect(other.heldValues == waiting, "\(sql)")
            try other.expectSound()
        }
        // What fails has forgotten nothing.
        #expect(throws: StoreError.self) { try other.run("DELETE FROM t", "INSERT INTO t VALUES (1, NULL, 1)") }
        #expect(other.heldValues == waiting && waiting == 2)
        other.take(try writer.run("DELETE FROM t WHERE id = 5").chunks)
        #expect(other.heldValues == 1)
        try other.run("DELETE FROM t")
        #expect(other.heldValues == 0)
        try other.expectSound()
    }

    @Test("held: rows that wait for a table go with it, and do not show up in the next one of its name")
    func droppedTable() throws {
        let harness = StoreHarness("held-dropped-table")
        let text = "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v)"
        let (writer, other) = (
            try harness.store(1, schema: text), try harness.store(2, schema: "CREATE TABLE T (id INTEGER NOT NULL PRIMARY KEY, v)")
        )
        defer { for store in [writer, other] { store.close() } }
        other.take(try writer.run("INSERT INTO t VALUES ('x', 1)").chunks)
        #expect(other.heldValues == 1)
        for schema in ["DROP TABLE IF EXISTS t", text] {
            _ = try other.applySchema([SchemaFile(path: "s", text: schema)], allowDestructive: true)
        }
        try other.finishUpkeep()
        #expect(try other.text("SELECT * FROM t") == [])
        #expect(other.heldValues == 0)
        other.take(try writer.run("INSERT INTO t VALUES ('y', 2)").chunks)
        #expect(try other.text("SELECT * FROM t") == ["y|2"])
        try other.expectSound()
    }

    @Test("held: statements for some of a table's columns are bounded, however many sets of columns there are")
    func columnSets() throws {
        let harness = StoreHarness("held-sets")
        let schema = "CREATE TABLE t (id INTEGER PRIMARY KEY, \((0..<12).map { "c\($0) DEFAULT 0" }.joined(separator: ", ")))"
        let (writer, other) = (try harness.store(1, schema: schema), try harness.store(2, schema: schema))
        defer { for store in [writer, other] { store.close() } }
        other.take(try writer.run("INSERT INTO t (id) VALUES (1)").chunks)
        for set in 1...150 {
            let columns = (0..<12).filter { set >> $0 & 1 == 1 }
            other.take(try writer.run("UPDATE t SET \(columns.map { "c\($0) = \(set)" }.joined(separator: ", "))").chunks)
            if set % 50 != 0 { continue }
            #expect(try other.text("SELECT * FROM t") == writer.text("SELECT * FROM t"))
        }
        let kept = try #require(other.catalog.tables.first).statements.partialCount
        #expect(kept > 0 && kept <= 2 * PartialStatements.limit)
    }
}
