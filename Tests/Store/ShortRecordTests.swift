import PatinaProtocol
import Synchronization
import Testing

@testable import PatinaStore

/// A record that was stored before a column was added lacks that column. Peers and feeds must get what the table shows for it.
@Suite("Short records")
struct ShortRecordTests {
    private static let keys = [
        "id TEXT NOT NULL PRIMARY KEY, v@)", "id TEXT NOT NULL PRIMARY KEY, v@) WITHOUT ROWID", "id INTEGER PRIMARY KEY, v@)",
        "v, id INTEGER NOT NULL@, PRIMARY KEY (id)) WITHOUT ROWID",
    ]
    private static let added = ", empty, state TEXT DEFAULT 'new', size REAL NOT NULL DEFAULT 2, data BLOB DEFAULT x'01'"

    private func schema(_ form: String, _ columns: String) -> [SchemaFile] {
        let text = ["t", "archive"].map { "CREATE TABLE \($0) (\(form.replacing("@", with: columns));" }.joined()
        return [SchemaFile(path: "s.sql", text: text)]
    }

    /// Two stores in which rows 1 and 2 of `t` are short records, and row 3 has a stored NULL in `state`.
    private func stores(_ name: String, _ form: String, feed: CommitFeed? = nil) throws -> (writer: Store, peer: Store) {
        let harness = StoreHarness("short-\(name)-\(form)")
        var options = StoreOptions()
        (options.simulated, options.identity, options.localKeys, options.feed) = (true, harness.actor(1), ["t", "archive"], feed)
        let (writer, peer) = (try Store(.memory(name: harness.name), options: options), try harness.store(2))
        for store in [writer, peer] { _ = try store.applySchema(schema(form, "")) }
        peer.take(try writer.run("INSERT INTO t (id, v) VALUES (1, 'a'), (2, 'b')").chunks)
        let root = try writer.text("SELECT rootpage FROM sqlite_schema WHERE name = 't'")
        for store in [writer, peer] { _ = try store.applySchema(schema(form, Self.added)) }
        #expect(try writer.text("SELECT rootpage FROM sqlite_schema WHERE name = 't'") == root)
        peer.take(try writer.run("INSERT INTO t (id, v, state) VALUES (3, 'c', NULL)").chunks)
        return (writer, peer)
    }

    @Test(
        "short records: a peer gets what the table shows (key, statement)", arguments: keys,
        [
            "INSERT INTO archive SELECT * FROM t", "REPLACE INTO archive SELECT * FROM t", "INSERT OR IGNORE INTO archive SELECT * FROM t",
            "INSERT INTO archive SELECT * FROM t RETURNING id",
            "INSERT INTO archive SELECT * FROM t WHERE true ON CONFLICT DO UPDATE SET state = excluded.state",
        ])
    func copied(form: String, statement: String) throws {
        let (writer, peer) = try stores(statement, form)
        defer { for store in [writer, peer] { store.close() } }
        peer.take(try writer.run(statement).chunks)
        let query = "SELECT id, empty, state, size, data FROM archive ORDER BY id"
        #expect(try peer.text(query) == ["1|NULL|new|2.0|x1", "2|NULL|new|2.0|x1", "3|NULL|NULL|2.0|x1"])
        // The copies are short records too, although each of their columns has a clock.
        #expect(try writer.run("UPDATE archive SET state = state WHERE id = 3").version == nil)
        peer.take(try writer.run("UPDATE archive SET state = NULL, size = 2 WHERE id = 1").chunks)
        peer.take(try writer.run("UPDATE archive SET id = 4, state = NULL WHERE id = 2").chunks)
        peer.take(try writer.run("UPDATE archive SET state = 'new' WHERE id = 3").chunks)
        #expect(try peer.text(query) == ["1|NULL|NULL|2.0|x1", "3|NULL|new|2.0|x1", "4|NULL|NULL|2.0|x1"])
        #expect(try writer.clockedCells() == peer.clockedCells())
    }

    @Test("short records: rows that a trigger of another program copies reach the peer (key)", arguments: keys)
    func copiedByTrigger(form: String) throws {
        let (writer, peer) = try stores("trigger", form)
        defer { for store in [writer, peer] { store.close() } }
        try writer.connection.execute("CREATE TABLE local (v)")
        try writer.connection.execute("CREATE TRIGGER copies AFTER INSERT ON local BEGIN INSERT INTO archive SELECT * FROM t; END")
        try writer.replica.reloadCatalog()
        peer.take(try writer.run("INSERT INTO local VALUES (1)").chunks)
        #expect(try peer.text("SELECT state FROM archive ORDER BY id") == ["new", "new", "NULL"])
    }

    @Test("short records: feeds get what the table shows before and after a change (key)", arguments: keys)
    func followed(form: String) throws {
        let feed = CommitFeed()
        let (writer, peer) = try stores("feed", form, feed: feed)
        defer { for store in [writer, peer] { store.close() } }
        feed.follow(["archive"])
        try writer.run("INSERT INTO archive SELECT * FROM t", "UPDATE archive SET state = NULL WHERE id = 1", "DELETE FROM archive")
        let taken = Mutex<CommittedChanges?>(nil)
        feed.betweenCommits { all in taken.withLock { $0 = all.last } }
        let changes = try #require(taken.withLock { $0 })
        let states = changes.rows().map { row in [row.before, row.after].map { $0.map { text(of: $0[3]) } ?? "-" }.joined(separator: ">") }
        #expect(states == ["->new", "->new", "->NULL", "new>NULL", "NULL>-", "new>-", "NULL>-"])
    }

    @Test("short records: NULL over the default in an adopted table is sent")
    func adopted() throws {
        let harness = StoreHarness("short-adopted")
        let table = "CREATE TABLE t (id INTEGER PRIMARY KEY, state TEXT DEFAULT 'new')"
        let (writer, peer) = (try harness.store(1), try harness.store(2, schema: table))
        defer { for store in [writer, peer] { store.close() } }
        for sql in ["CREATE TABLE t (id INTEGER PRIMARY KEY)", "INSERT INTO t VALUES (1)", "ALTER TABLE t ADD state TEXT DEFAULT 'new'"] {
            try writer.connection.execute(sql)
        }
        peer.take(try #require(try writer.applySchema([SchemaFile(path: "s.sql", text: table)]).adoption).chunks)
        #expect(try peer.text("SELECT state FROM t") == ["new"])
        peer.take(try writer.run("UPDATE t SET state = NULL").chunks)
        #expect(try peer.text("SELECT state FROM t") == ["NULL"])
    }
}
