// Goal: names and schema text are equal only if their bytes are, as in SQLite.
// Method: two spellings of "é", which Swift's `==` does not distinguish. Results are therefore compared as `Value`s or as hexadecimal.

import PatinaProtocol
import Synchronization
import Testing

@testable import PatinaStore

private let (composed, decomposed) = ("\u{E9}", "e\u{301}")

@Suite struct EquivalentTextTests {
    /// Two tables, each with two columns and two indexes, whose names are equivalent.
    private static let twins = [composed, decomposed].flatMap { table in
        let columns = [composed, decomposed].map { "\($0) TEXT DEFAULT '\($0)'" }.joined(separator: ", ")
        let indexes = [composed, decomposed].map { "CREATE INDEX i\(table)\($0) ON \(table) (\($0))" }
        return ["CREATE TABLE \(table) (id INTEGER NOT NULL PRIMARY KEY, \(columns))"] + indexes
    }

    private func store(_ harness: StoreHarness, _ number: Int, _ schema: String, feed: CommitFeed? = nil) throws -> Store {
        var options = StoreOptions()
        options.simulated = true
        options.identity = harness.actor(number)
        options.wallClock = { 1_700_000_000_000_000_000 }
        options.feed = feed
        let store = try Store(.memory(name: "\(harness.name)-\(number)"), options: options)
        _ = try store.applySchema([SchemaFile(path: "schema.sql", text: schema)])
        return store
    }

    /// Writes to both twins, and checks the rows after `exchange` has passed the writes to the reader.
    private func checkTwins(_ writer: Store, _ reader: Store, exchange: ([Chunk]) throws -> Void) throws {
        let inserts = try writer.run(
            "INSERT INTO \(composed) VALUES (1, 'a', 'b')", "INSERT INTO \(decomposed) VALUES (1, 'c', 'd')",
            "INSERT INTO \(decomposed) (id) VALUES (2)")
        let updates = try writer.run(
            "UPDATE \(composed) SET \(decomposed) = 'e'", "UPDATE \(decomposed) SET \(composed) = 'f' WHERE id = 1")
        try exchange(inserts.chunks + updates.chunks)
        for store in [writer, reader] {
            #expect(try store.rows("SELECT * FROM \(composed)") == [[.integer(1), .text("a"), .text("e")]])
            #expect(
                try store.rows("SELECT * FROM \(decomposed) ORDER BY id")
                    == [[.integer(1), .text("f"), .text("d")], [.integer(2), .text(composed), .text(decomposed)]])
            #expect(try store.text("SELECT count(*) FROM sqlite_schema WHERE type = 'index' AND name GLOB 'i*'") == ["4"])
            try store.expectSound()
        }
        #expect(try writer.contentFingerprint() == reader.contentFingerprint())
    }

    @Test("equivalent text: tables, columns and indexes of schema files are created, replicated and followed separately")
    func filesWithTwins() throws {
        let (harness, feed) = (StoreHarness("equivalent-files"), CommitFeed())
        feed.follow([composed, decomposed])
        let schema = Self.twins.joined(separator: ";")
        let (writer, reader) = (try store(harness, 1, schema), try store(harness, 2, schema, feed: feed))
        defer { for store in [writer, reader] { store.close() } }
        try checkTwins(writer, reader) { reader.take($0) }
        let commits = Mutex<[CommittedChanges]>([])
        feed.betweenCommits { taken in commits.withLock { $0 = taken } }
        let tables = commits.withLock { $0 }.flatMap { commit in commit.rows().map { commit.tables[$0.table].name } }
        #expect(BytewiseSet(tables) == [composed, decomposed])
        #expect(try writer.applySchema([SchemaFile(path: "schema.sql", text: schema)]) == SchemaReport())
    }

    @Test("equivalent text: tables, columns and indexes of a shared schema are created, replicated and dropped separately")
    func sharedTwins() throws {
        let harness = StoreHarness("equivalent-shared")
        let (writer, reader) = (try harness.shared(1), try harness.shared(2))
        for statement in Self.twins { try writer.run(statement) }
        try checkTwins(writer, reader) { _ in try harness.converge(writer, reader) }
        try writer.run("DROP TABLE \(composed)", "ALTER TABLE \(decomposed) DROP COLUMN \(composed)")
        try harness.converge(writer, reader)
        #expect(try reader.rows("SELECT \(decomposed) FROM \(decomposed) ORDER BY id") == [[.text("d")], [.text(decomposed)]])
        #expect(throws: StoreError.self) { try reader.rows("SELECT * FROM \(composed)") }
    }

    @Test(
        "equivalent text: a reload applies a change of spelling, and gives the schema of a new node (definition)",
        arguments: [
            "v TEXT DEFAULT '§')", "v TEXT CHECK (v <> '§'))", "v TEXT, g AS (v || '§'))", "§ TEXT)",
            "v TEXT, CONSTRAINT § CHECK (v <> ''))",
            "v TEXT); CREATE INDEX i ON t (v) WHERE v = '§'", "v TEXT); CREATE INDEX § ON t (v)",
        ].enumerated().map { ($0.offset, $0.element) })
    func reload(number: Int, definition: String) throws {
        func schema(_ spelling: String) -> String { "CREATE TABLE t (id INTEGER PRIMARY KEY, " + definition.replacing("§", with: spelling) }
        let harness = StoreHarness("equivalent-reload-\(number)")
        let (old, new) = (try store(harness, 1, schema(decomposed)), try store(harness, 2, schema(composed)))
        defer { for store in [old, new] { store.close() } }
        let report = try old.applySchema([SchemaFile(path: "schema.sql", text: schema(composed))], allowDestructive: true)
        try old.finishUpkeep()
        #expect(report != SchemaReport())
        for (spelling, count) in [(decomposed, "0"), (composed, "1")] {
            #expect(try old.text("SELECT count(*) FROM sqlite_schema WHERE tbl_name = 't' AND instr(sql, '\(spelling)')") == [count])
        }
        #expect(try old.schemaHash() == new.schemaHash())
    }

    @Test("equivalent text: DDL that changes only a spelling reaches every node")
    func respelling() throws {
        let harness = StoreHarness("equivalent-ddl")
        let (writer, reader) = (try harness.shared(1), try harness.shared(2))
        try writer.run("CREATE TABLE \(decomposed) (id INTEGER PRIMARY KEY, \(decomposed) TEXT DEFAULT '\(decomposed)')")
        try harness.converge(writer, reader)
        try writer.run("ALTER TABLE \(decomposed) ALTER COLUMN \(decomposed) SET DEFAULT '\(composed)'")
        try writer.run("ALTER TABLE \(decomposed) RENAME COLUMN \(decomposed) TO \(composed)")
        try writer.run("ALTER TABLE \(decomposed) RENAME TO \(composed)")
        try harness.converge(writer, reader)
        try reader.run("INSERT INTO \(composed) (id) VALUES (1)")
        try harness.converge(writer, reader)
        #expect(try writer.rows("SELECT \(composed) FROM \(composed)") == [[.text(composed)]])
    }

    @Test("equivalent text: the difference between two declared schemas has a change of spelling")
    func difference() {
        let schemas = [decomposed, composed].map {
            DeclaredSchema(describing: ["CREATE TABLE t (id INTEGER PRIMARY KEY, v DEFAULT '\($0)')"])
        }
        #expect(schemas[0] != schemas[1])
        #expect(SchemaDiff(from: schemas[0], to: schemas[1], drops: false).statements.count == 1)
    }

    @Test("equivalent text: a generated key goes to the key column, not to a column that differs in the case of a non-ASCII letter")
    func generatedKey() throws {
        let store = try store(StoreHarness("equivalent-key"), 1, "CREATE TABLE t (\u{E9} INTEGER PRIMARY KEY, \u{C9} INTEGER)")
        defer { store.close() }
        try store.run("INSERT INTO t (\u{C9}) VALUES (NULL)")
        #expect(try store.text("SELECT \u{E9} > 1, \u{C9} IS NULL FROM t") == ["1|1"])
    }
}
