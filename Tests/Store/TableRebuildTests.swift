import PatinaProtocol
import Testing

@testable import PatinaStore

/// After a schema change a table is what it would be at a node that joins later.
@Suite("Table rebuilds")
struct TableRebuildTests {
    private func apply(_ store: Store, _ text: String, destructive: Bool = false) throws -> SchemaReport {
        try store.applySchema([SchemaFile(path: "s.sql", text: text)], allowDestructive: destructive)
    }

    /// Writes one row under the first schema, applies the others, and compares with a new store. Returns whether the last one rebuilt.
    @discardableResult
    private func migrate(_ schemas: [String]) throws -> Bool {
        let harness = StoreHarness("rebuild-\(schemas.joined().utf8.reduce(UInt64(0)) { $0 &* 31 &+ UInt64($1) })")
        let (store, late) = (try harness.store(1, schema: schemas[0]), try harness.store(2, schema: schemas[schemas.count - 1]))
        defer { for each in [store, late] { each.close() } }
        try store.run("INSERT INTO t (id, v) VALUES (1, '5')")
        let root = "SELECT rootpage FROM sqlite_schema WHERE name = 't'"
        var before: [String] = []
        for schema in schemas.dropFirst() {
            before = try store.text(root)
            #expect(try !apply(store, schema).isEmpty)
        }
        let isRebuilt = try store.text(root) != before
        try store.finishUpkeep()
        try store.expectSound()
        late.take(try store.serve([.versions(store.actor, 1...1)]).chunks)
        for query in ["SELECT * FROM t NOT INDEXED", "SELECT sql FROM sqlite_schema WHERE name = 'i'"] {
            #expect(try store.rows(query) == late.rows(query))
        }
        store.take(try late.run("DELETE FROM t").chunks)
        #expect(try store.text("SELECT count(*) FROM t") == ["0"])
        return isRebuilt
    }

    private func table(_ columns: String, index: String? = nil) -> String {
        "CREATE TABLE t (id INTEGER PRIMARY KEY, \(columns));" + (index.map { "CREATE INDEX i ON t \($0)" } ?? "")
    }

    @Test(
        "rebuilds: indexes and stored columns follow what they are derived from (before, after, index)",
        arguments: [
            ("v, g TEXT AS (v)", "v, g INTEGER AS (v)", "(g)"),
            ("v, g AS (v + 1), UNIQUE (id, g)", "v, g AS (v + 2), UNIQUE (id, g)", "(v)"),
            ("v", "v, done DEFAULT '5'", "(v) WHERE v <> \"done\""), ("v", "v, true DEFAULT 0", "(v) WHERE true"),
            ("v, g AS (true) STORED", "v, g AS (true) STORED, true DEFAULT 0", "(g)"),
            ("v, a AS (v * 10), b AS (a + 1) STORED", "v, a AS (v * 100), b AS (a + 1) STORED", "(b)"),
            ("v TEXT, b AS (v = '5 ') STORED", "v TEXT COLLATE RTRIM, b AS (v = '5 ') STORED", "(b)"),
            ("v, a TEXT AS (v), b AS (typeof(a)) STORED", "v, a REAL AS (v), b AS (typeof(a)) STORED", "(v)"),
            ("v, stored DEFAULT 1, virtual, g AS (stored)", "v, stored DEFAULT 1, virtual, g AS (virtual)", "(g)"),
            ("v, g AS (1)", "v", "(v) WHERE \"g\" = 1"),
        ])
    func derivedData(before: String, after: String, index: String) throws {
        #expect(try migrate([table(before, index: index), table(after, index: index)]))
    }

    @Test("rebuilds: an index is replaced when a string in it becomes the name of a new column")
    func stringBecomesName() throws {
        try migrate([table("v", index: "(v) WHERE v <> 'done'"), table("v, done DEFAULT '5'", index: "(v) WHERE v <> \"done\"")])
    }

    @Test(
        "rebuilds: a column is appended in place only if old records read as its default (column, whether it rebuilds)",
        arguments: [
            ("TEXT", false), ("TEXT NOT NULL DEFAULT ''", false), ("INTEGER DEFAULT -1", false), ("BOOLEAN DEFAULT FALSE", false),
            ("REAL DEFAULT 0.0", false), ("REAL DEFAULT 0", false), ("DEFAULT 1.5", false), ("INTEGER DEFAULT 0x10", false),
            ("BLOB DEFAULT x'00'", false), ("TEXT DEFAULT 5", false), ("INTEGER DEFAULT '7'", false), ("TEXT DEFAULT word", false),
            ("INTEGER DEFAULT 0xFFFFFFFF", true), ("TEXT DEFAULT FALSE", true), ("DEFAULT 0.0", true), ("TEXT DEFAULT 0.00", true),
            ("TEXT DEFAULT 1e3", true), ("DEFAULT -0.0", true), ("INTEGER DEFAULT (1 + 1)", true), ("TEXT DEFAULT CURRENT_DATE", true),
        ])
    func appended(column: String, rebuilds: Bool) throws {
        #expect(try migrate([table("v"), table("v, n \(column)", index: "(n)")]) == rebuilds)
    }

    @Test(
        "rebuilds: old records keep their value when the default of an added column is rewritten (before, after)",
        arguments: [
            ("INTEGER NOT NULL DEFAULT 0", "INTEGER NOT NULL DEFAULT (unixepoch())"), ("INT DEFAULT 3600", "INT DEFAULT (60 * 60), later"),
            ("TEXT DEFAULT '0.0'", "TEXT DEFAULT 0.00 CHECK (n <> 1)"), ("TEXT NOT NULL DEFAULT ''", "TEXT NOT NULL DEFAULT (random())"),
            ("TEXT DEFAULT '1970-01-01'", "TEXT DEFAULT CURRENT_DATE"), ("INT DEFAULT 10 CHECK (n > 9)", "INT DEFAULT 5 CHECK (n > 9)"),
        ])
    func changedDefault(before: String, after: String) throws {
        #expect(try migrate([table("v"), table("v, n \(before)", index: "(n)"), table("v, n \(after)", index: "(n)")]))
    }

    @Test(
        "rebuilds: a table whose constraints name it can be rebuilt and dropped (constraints)",
        arguments: ["CHECK (t.v > 0)", ", CONSTRAINT a CHECK (main.t.v > 0) CHECK (\"T\".id > 0) ON CONFLICT FAIL", "REFERENCES t (id)"])
    func namesItself(constraints: String) throws {
        let schemas = ["", "NOT NULL DEFAULT 1"].map { table("v INT \($0) \(constraints)", index: "(v) WHERE t.v > 1") }
        #expect(try migrate(schemas))
        let store = try StoreHarness("rebuild-drop-\(constraints)").store(schema: schemas[0])
        defer { store.close() }
        #expect(try apply(store, "DROP TABLE IF EXISTS t", destructive: true).droppedTables == ["t"])
        try store.finishUpkeep()
        try store.expectSound()
    }

    @Test("rebuilds: the AUTOINCREMENT counter is kept (rows that remain)", arguments: [0, 2])
    func counter(remaining: Int) throws {
        let store = try StoreHarness("rebuild-counter-\(remaining)").store(
            schema: "CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, v)")
        defer { store.close() }
        try store.run("INSERT INTO t VALUES (1, 1), (2, 2), (3, 3)", "DELETE FROM t WHERE id > \(remaining)")
        _ = try apply(store, "CREATE TABLE T (id INTEGER PRIMARY KEY AUTOINCREMENT, v NOT NULL DEFAULT 0)")
        try store.finishUpkeep()
        #expect(try store.text("SELECT name, seq FROM sqlite_sequence WHERE name LIKE 't' OR name LIKE '%discarded%'") == ["T|3"])
    }

    @Test("rebuilds: a trigger of another program stays with the table, and does not fire when the old table is emptied")
    func foreignTrigger() throws {
        let store = try StoreHarness("rebuild-trigger").store(schema: table("v, w"))
        defer { store.close() }
        try store.run("INSERT INTO t (id) VALUES (1), (2), (3)")
        try store.connection.execute("CREATE TABLE log (id)")
        try store.connection.execute("CREATE TRIGGER logs AFTER DELETE ON t BEGIN INSERT INTO log VALUES (old.id); END")
        try store.replica.reloadCatalog()
        #expect(try apply(store, table("v COLLATE NOCASE, w")).notes == [])
        try store.finishUpkeep()
        try store.run("DELETE FROM t WHERE id = 2")
        #expect(try apply(store, table("v"), destructive: true).notes == ["the trigger logs was dropped, because table t lost columns"])
        try store.finishUpkeep()
        #expect(try store.text("SELECT id FROM log") == ["2"])
    }
}
