import PatinaProtocol
import Testing

@testable import PatinaStore

/// Rows that are there when a definition comes that does not take them.
@Suite("Rows that a new schema does not take")
struct UnfittingRowsTests {
    private struct Change {
        var before: String
        var after: String
        /// What it does not take.
        var value: String
        var reason: String
        /// What the refusal begins with.
        var refusal = "t.sql:1: the row of table 't' with \"id\" = 'bad' does not fit its new definition (malformed JSON): "
    }

    private static let table = "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, doc TEXT, n INTEGER)"
    private static let changes = [
        Change(
            before: table, after: table + ";\nCREATE INDEX kinds ON t (json_extract(doc, '$.kind'))", value: "no JSON",
            reason: "malformed JSON"),
        Change(
            before: table + " WITHOUT ROWID", after: table + " WITHOUT ROWID;\nCREATE INDEX kinds ON t (json_extract(doc, '$.kind'))",
            value: "no JSON", reason: "malformed JSON"),
        Change(
            before: table + " STRICT", after: table.replacing("doc TEXT", with: "doc INT") + " STRICT", value: "no number",
            reason: "cannot store TEXT value in INT column t.doc",
            // Refused for its type alone, before any row is read.
            refusal: "t.sql:1: won't change column"),
        Change(
            before: table, after: table.replacing("n INTEGER", with: "n INTEGER, kind AS (json_extract(doc, '$.kind')) STORED"),
            value: "no JSON", reason: "malformed JSON"),
    ]

    private func files(_ text: String) -> [SchemaFile] { [SchemaFile(path: "t.sql", text: text)] }

    @Test("unfitting rows: one that a new definition refuses is named, and nothing changes", arguments: changes.indices)
    func named(index: Int) throws {
        let change = Self.changes[index]
        let store = try StoreHarness("unfitting-\(index)").store(schema: change.before)
        defer { store.close() }
        try store.run("INSERT INTO t VALUES ('good', '7', 1), ('bad', '\(change.value)', 2)")
        let before = try store.text("SELECT sql FROM sqlite_schema ORDER BY name")
        do {
            _ = try store.applySchema(files(change.after))
            Issue.record("the schema was applied")
        } catch {
            #expect("\(error)".hasPrefix(change.refusal) && "\(error)".contains("--allow-destructive"), "\(error)")
        }
        #expect(try store.text("SELECT sql FROM sqlite_schema ORDER BY name") == before)
        try store.run("UPDATE t SET n = 3 WHERE id = 'bad'")
        try store.expectSound()
    }

    @Test("unfitting rows: where that is allowed defaults are shown, and nodes end equal in any order", arguments: changes.indices)
    func held(index: Int) throws {
        let change = Self.changes[index]
        let harness = StoreHarness("unfitting-held-\(index)")
        let (late, early) = (try harness.store(1, schema: change.before), try harness.store(2, schema: change.after))
        defer {
            late.close()
            early.close()
        }
        early.take(try late.run("INSERT INTO t (id, doc, n) VALUES ('good', '7', 1), ('bad', '\(change.value)', 2)").chunks)
        _ = try late.applySchema(files(change.after), allowDestructive: true)
        try late.finishUpkeep()
        let rows = try late.text("SELECT id, quote(doc), n FROM t ORDER BY id")
        #expect(rows.first == "bad|NULL|2")
        #expect(try early.text("SELECT id, quote(doc), n FROM t ORDER BY id") == rows)
        #expect(try late.text("SELECT reason FROM __patina_unapplied") == [change.reason])
        #expect(try late.contentFingerprint() == early.contentFingerprint())
        // What was written is still there for a peer that accepts it.
        _ = try late.applySchema(files(change.before), allowDestructive: true)
        try late.finishUpkeep()
        #expect(try late.text("SELECT doc FROM t WHERE id = 'bad'") == [change.value])
        try late.expectSound()
        try early.expectSound()
    }

    @Test("unfitting rows: what is no row's fault is an error of its own line, for new tables and for those that are there")
    func takenName() throws {
        let store = try StoreHarness("unfitting-name").store(schema: "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, doc TEXT)")
        defer { store.close() }
        try store.run("INSERT INTO t VALUES ('a', 'b')")
        try store.connection.execute("CREATE TABLE other (v)")
        try store.connection.execute("CREATE INDEX taken ON other (v)")
        for table in ["t", "fresh"] {
            let schema = files("CREATE TABLE \(table) (id TEXT NOT NULL PRIMARY KEY, doc TEXT);\nCREATE INDEX taken ON \(table) (doc)")
            let error = #expect(throws: StoreError.self) { try store.applySchema(schema) }
            #expect("\(try #require(error))" == "t.sql:2: index taken already exists")
        }
    }

    @Test("unfitting rows: those of a table that was not replicated are their owner's to change")
    func adopted() throws {
        let harness = StoreHarness("unfitting-adopted")
        let store = try harness.store()
        defer { store.close() }
        try store.connection.execute("CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, doc TEXT)")
        try store.connection.execute("INSERT INTO t VALUES ('a', '{}'), ('b', '{')")
        let schema = files("CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, doc TEXT); CREATE INDEX i ON t (json_extract(doc, '$.kind'))")
        for allowed in [false, true] {
            do {
                _ = try store.applySchema(schema, allowDestructive: allowed)
                Issue.record("the schema was applied")
            } catch {
                #expect("\(error)".contains("with \"id\" = 'b' does not fit its new definition (malformed JSON): change the row first"))
                #expect(!"\(error)".contains("--allow-destructive"))
            }
        }
        try store.connection.execute("UPDATE t SET doc = '[]' WHERE id = 'b'")
        #expect(try store.applySchema(schema).adoptedTables == ["t"])
    }
}
