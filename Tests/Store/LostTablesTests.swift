import PatinaProtocol
import Testing

@testable import PatinaStore

/// Goal: a table that another program drops or renames is there again with the next start or reload, and takes no other one along.
@Suite("Lost tables")
struct LostTablesTests {
    private static let schema = [
        SchemaFile(
            path: "s",
            text: """
                CREATE TABLE t (id INTEGER PRIMARY KEY, v); CREATE INDEX by_v ON t (v);
                CREATE TABLE r (id TEXT NOT NULL PRIMARY KEY, v) WITHOUT ROWID
                """)
    ]

    @Test(
        "lost tables: what another program does to a table is repaired with the schema (statement, agent running)",
        arguments: ["DROP TABLE t", "ALTER TABLE t RENAME TO x", "DROP TABLE r", "ALTER TABLE r RENAME TO x"], [true, false])
    func lost(statement: String, isRunning: Bool) throws {
        let files = try DatabaseFolder()
        var store = try files.open()
        defer { store.close() }
        _ = try store.applySchema(Self.schema)
        try store.run("INSERT INTO t VALUES (1, 'here')", "INSERT INTO r VALUES ('a', 'here')")
        let peer = try StoreHarness("lost-tables-\(statement)-\(isRunning)").store(2, schema: Self.schema[0].text)
        defer { peer.close() }

        if !isRunning { store.close() }
        #expect(try Plain(files.path).run(statement) == "")
        if !isRunning { store = try files.open() }
        // Comes while the table is away.
        store.take(try peer.run("INSERT INTO t VALUES (2, 'there')", "INSERT INTO r VALUES ('b', 'there')").chunks)

        let report = try store.applySchema(Self.schema)
        #expect(report.notes.count == 1 && report.notes[0].contains("another program had"), "\(report.notes)")
        _ = try store.finishUpkeep()
        let (isDropped, name) = (statement.hasPrefix("DROP"), statement.contains(" t") ? "t" : "r")
        for table in ["t", "r"] {
            let expected = isDropped && table == name ? ["there"] : ["here", "there"]
            #expect(try store.text("SELECT v FROM \(table) ORDER BY v") == expected, "\(table)")
        }
        #expect(try store.text("SELECT name FROM sqlite_schema WHERE name IN ('by_v', 'x')") == ["by_v"])
        try store.run("INSERT INTO t VALUES (3, 'later')", "INSERT INTO r VALUES ('c', 'later')", "UPDATE r SET v = 'new'")
        try store.expectSound()
        #expect(try Plain(files.path).run("DELETE FROM \(name)").contains("this_table_is_replicated"))
        let again = try store.applySchema(Self.schema)
        #expect(again.isEmpty && again.notes.isEmpty)
    }

    @Test("lost tables: a trigger that another program created on a replicated table is reported at the next start")
    func triggers() throws {
        let files = try DatabaseFolder()
        try files.makeStore().close()
        for made in [
            "CREATE TABLE own (n)", "CREATE TRIGGER mine AFTER INSERT ON own BEGIN DELETE FROM own; END",
            "CREATE TRIGGER count AFTER INSERT ON t BEGIN INSERT INTO own VALUES (1); END",
        ] { #expect(try Plain(files.path).run(made) == "") }
        let store = try files.open()
        defer { store.close() }
        #expect(store.problems.count == 1 && store.problems[0].contains("has the trigger count"), "\(store.problems)")
    }

    @Test("lost tables: of versions that list rows of one nothing is said, however many they are (rows)", arguments: [1, 3_000])
    func unanswered(rows: Int) throws {
        let files = try DatabaseFolder()
        let store = try files.open()
        defer { store.close() }
        _ = try store.applySchema(Self.schema)
        try store.run("INSERT INTO t WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < \(rows)) SELECT x, x FROM c")
        let version = store.ledger.head(of: store.actor)
        #expect(try !store.serve([.versions(store.actor, version...version)]).chunks.isEmpty)
        #expect(try Plain(files.path).run("ALTER TABLE t RENAME TO x") == "")
        try store.run("INSERT INTO r VALUES ('a', 1)")
        let answer = try store.serve([.versions(store.actor, version...version)])
        #expect(answer.chunks.isEmpty && answer.empties.isEmpty)
        _ = try store.applySchema(Self.schema)
        #expect(try !store.serve([.versions(store.actor, version...version)]).chunks.isEmpty)
    }

    @Test("lost tables: a view in the place of a renamed one is named, and the table comes back once the view is gone")
    func view() throws {
        let files = try DatabaseFolder()
        let store = try files.open()
        defer { store.close() }
        _ = try store.applySchema(Self.schema)
        try store.run("INSERT INTO t VALUES (1, 'here')")
        for statement in ["ALTER TABLE t RENAME TO t_data", "CREATE VIEW t AS SELECT * FROM t_data"] {
            #expect(try Plain(files.path).run(statement) == "")
        }
        do {
            _ = try store.applySchema(Self.schema)
            Issue.record("the view is in the way")
        } catch { #expect("\(error)".contains("drop the view"), "\(error)") }
        #expect(try Plain(files.path).run("DROP VIEW t") == "")
        _ = try store.applySchema(Self.schema)
        #expect(try store.text("SELECT v FROM t") == ["here"])
    }
}
