// Goal: rows that are staged while a snapshot arrives are invisible, become the table's in the end, and leave nothing else behind.
// Method: all but the last byte of a snapshot is delivered; then something happens to the receiver. SQLite's own check verifies pages and
// indexes.

import CSQLite
import PatinaProtocol
import Synchronization
import Testing

@testable import PatinaStore

@Suite struct StagedSnapshotTests {
    private static let usual = "CREATE TABLE t (k TEXT NOT NULL PRIMARY KEY, v); CREATE INDEX t_v ON t (v);"

    /// With gaps among the rowids.
    private func fill(_ sender: Store, rowBytes: Int = 200) throws -> [UInt8] {
        try sender.run(
            """
            WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < 300)
            INSERT INTO t (k, v) SELECT i * 7 % 307, i || hex(zeroblob(\(rowBytes / 2))) FROM s
            """, "DELETE FROM t WHERE k % 10 = 0")
        return try sender.makeCopy()
    }

    private func staged(in store: Store) throws -> Int64 {
        try store.connection.integer("SELECT count(*) FROM sqlite_schema WHERE type = 'table' AND name GLOB '\(Table.stagedPrefix)*'")
    }

    /// The receiver has a row of its own, and all of the snapshot but its last byte.
    private func almost(_ name: String, schema: String = usual) throws -> (sender: Store, receiver: Store, copy: [UInt8]) {
        let harness = StoreHarness("staged-\(name)")
        let (sender, receiver) = (try harness.store(1, schema: schema), try harness.store(2, schema: schema))
        let copy = try fill(sender)
        for start in stride(from: 0, to: copy.count - 1, by: 999) {
            #expect(receiver.ask(.write(offset: UInt64(start), Array(copy.dropLast()[start...].prefix(999)))) == .done)
        }
        sender.take(try receiver.run("INSERT INTO t (k, v) VALUES (0, 'mine')").chunks)
        try receiver.finishUpkeep()
        #expect(try staged(in: receiver) == 2)
        #expect(try receiver.text("SELECT v FROM t") == ["mine"])
        return (sender, receiver, copy)
    }

    private func expectClean(_ store: Store, rows: Int, sourceLocation: SourceLocation = #_sourceLocation) throws {
        try store.finishUpkeep()
        #expect(try staged(in: store) == 0, sourceLocation: sourceLocation)
        #expect(try store.text("PRAGMA integrity_check") == ["ok"], sourceLocation: sourceLocation)
        #expect(try store.text("SELECT count(*) FROM t") == ["\(rows)"], sourceLocation: sourceLocation)
        try store.expectSound(sourceLocation: sourceLocation)
    }

    private static let schemas = [
        usual,
        "CREATE TABLE t (k INTEGER PRIMARY KEY AUTOINCREMENT, v TEXT CHECK (t.v <> ''))",
        "CREATE TABLE t (k INTEGER NOT NULL PRIMARY KEY DESC, v ANY) STRICT",
        "CREATE TABLE t (n AS (length(v)), v, s AS (k || '!') STORED, k INTEGER PRIMARY KEY); CREATE INDEX i ON t (n, s) WHERE t.n > 0",
        "CREATE TABLE t (v COLLATE NOCASE, k TEXT NOT NULL, UNIQUE (v, k), PRIMARY KEY (k DESC)) WITHOUT ROWID",
        "CREATE TABLE [T] ( -- all of them\n k REAL NOT NULL\n, v REFERENCES t (k)\n, CONSTRAINT one PRIMARY KEY (k) ON CONFLICT IGNORE\n)",
    ]

    @Test("staged snapshot: tables of every form get their rows, and keep their definitions", arguments: schemas.indices)
    func forms(number: Int) throws {
        let (sender, receiver, copy) = try almost("form-\(number)", schema: Self.schemas[number])
        #expect(receiver.refusal(of: copy, from: copy.count - 1) == nil)
        #expect(try staged(in: receiver) == 0)
        try expectClean(receiver, rows: 272)
        #expect(try receiver.clockedCells() == sender.clockedCells())
        for query in [
            "SELECT * FROM t ORDER BY k", "SELECT name, sql FROM sqlite_schema ORDER BY name",
            "SELECT seq FROM sqlite_sequence WHERE name = 't'",
        ] { #expect(try receiver.text(query) == sender.text(query)) }
    }

    @Test("staged snapshot: the spelling index lists the received rows")
    func spellingIndex() throws {
        let (_, receiver, copy) = try almost("spelling", schema: Self.usual.replacing("k TEXT", with: "k DATE"))
        #expect(receiver.refusal(of: copy, from: copy.count - 1) == nil)
        try expectClean(receiver, rows: 272)
        let index = try #require(receiver.text("SELECT name FROM sqlite_schema WHERE name GLOB '\(CanonicalSpelling.indexPrefix)*'").first)
        let search = CanonicalSpelling.date.search(column: "k")
        #expect(try receiver.text("SELECT count(*) FROM t INDEXED BY \"\(index)\" WHERE \(search)") == ["272"])
    }

    @Test("staged snapshot: a new index, a new beginning, or a VACUUM on the way do it no harm", arguments: 0..<3)
    func harmless(event: Int) throws {
        let (sender, receiver, copy) = try almost("harmless-\(event)")
        if event == 0 { _ = try receiver.applySchema([SchemaFile(path: "s", text: Self.usual + "CREATE INDEX more ON t (length(v))")]) }
        if event == 2 { try receiver.connection.execute("VACUUM") }
        #expect(receiver.refusal(of: copy, from: event == 1 ? 0 : copy.count - 1) == nil)
        try expectClean(receiver, rows: 272)
        #expect(try receiver.clockedCells() == sender.clockedCells())
    }

    @Test(
        "staged snapshot: one that is abandoned, truncated, corrupted, or whose table has changed leaves the rows as they were",
        arguments: 0..<5)
    func refused(event: Int) throws {
        let (sender, receiver, copy) = try almost("refused-\(event)")
        switch event {
        case 0: #expect(receiver.ask(.dropTaken) == .done)
        // This shows only after the pages were exchanged.
        case 1: #expect(receiver.refusal(of: copy.dropLast(), from: copy.count - 1)?.hasPrefix("the snapshot is damaged") == true)
        case 2:
            try receiver.connection.execute("UPDATE __patina_cleanup SET cursor = cursor - 1")
            #expect(receiver.refusal(of: copy, from: copy.count - 1) == "the database was rolled back during the snapshot transfer")
        case 3:
            try receiver.connection.execute(
                "UPDATE \(try #require(receiver.snapshots.incoming?.staged.first).description.name) SET k = 'twice'")
            #expect(receiver.refusal(of: copy, from: copy.count - 1)?.contains("UNIQUE") == true)
        default:
            _ = try receiver.applySchema([SchemaFile(path: "s", text: Self.usual.replacing(", v)", with: ", v, w AS (v || k))"))])
            #expect(
                receiver.ask(.write(offset: UInt64(copy.count - 1), [])) == .refused("table t was altered during the snapshot transfer"))
        }
        try expectClean(receiver, rows: 1)
        try receiver.learn(from: sender)
        try expectClean(receiver, rows: 272)
    }

    @Test("staged snapshot: a table whose key would be sorted otherwise without its UNIQUE waits for the end")
    func withoutTwin() throws {
        let folder = try DatabaseFolder()
        let (sender, receiver) = (try folder.open("giver"), try folder.open())
        let schema = "CREATE TABLE t (k TEXT NOT NULL UNIQUE, v, PRIMARY KEY (k DESC)) WITHOUT ROWID"
        for store in [sender, receiver] { _ = try store.applySchema([SchemaFile(path: "s", text: schema)]) }
        let copy = try fill(sender, rowBytes: 10_000)
        #expect(receiver.ask(.write(offset: 0, copy.dropLast())) == .done)
        #expect(try staged(in: receiver) == 0)
        #expect(receiver.refusal(of: copy, from: copy.count - 1) == nil)
        try expectClean(receiver, rows: 271)
    }

    @Test("staged snapshot: rows that come while another program has the lock join those that came before")
    func locked() throws {
        let folder = try DatabaseFolder()
        let (sender, receiver) = (try folder.open("giver"), try folder.open())
        for store in [sender, receiver] { _ = try store.applySchema([SchemaFile(path: "s", text: Self.usual)]) }
        let (copy, first) = (try fill(sender, rowBytes: 12_000), 2_600_000)
        #expect(receiver.ask(.write(offset: 0, Array(copy[..<first]))) == .done)
        #expect(try staged(in: receiver) == 2)
        let other = try Connection(.file(folder.path), readOnly: false, userStatementLimit: 0)
        sqlite3_busy_timeout(receiver.connection.handle, 0)
        try other.execute("BEGIN IMMEDIATE")
        #expect(receiver.ask(.write(offset: UInt64(first), Array(copy[first...].dropLast()))) == .done)
        other.close()
        #expect(receiver.refusal(of: copy, from: copy.count - 1) == nil)
        try expectClean(receiver, rows: 271)
    }

    @Test("staged snapshot: a subscriber to a table gets the write after a snapshot that was rolled back")
    func followed() throws {
        let (folder, feed) = (try DatabaseFolder(), CommitFeed())
        var options = StoreOptions()
        options.feed = feed
        let (sender, receiver) = (try folder.open("giver"), try Store(.file(folder.path), options: options))
        for store in [sender, receiver] { _ = try store.applySchema([SchemaFile(path: "s", text: Self.usual)]) }
        feed.follow(["t"])
        #expect(receiver.refusal(of: try fill(sender, rowBytes: 10_000).dropLast()) != nil)
        try receiver.run("INSERT INTO t VALUES (0, 'mine')")
        let rows = Mutex(0)
        feed.betweenCommits { commits in rows.withLock { $0 = commits.flatMap { $0.rows() }.count } }
        #expect(rows.withLock { $0 } == 1)
    }

    @Test("staged snapshot: what a crash leaves of it is cleared away, and a reader sees the old rows or the new ones")
    func files() throws {
        let folder = try DatabaseFolder()
        let (sender, receiver) = (try folder.open("giver"), try folder.open())
        for store in [sender, receiver] { _ = try store.applySchema([SchemaFile(path: "s", text: Self.usual)]) }
        let copy = try fill(sender, rowBytes: 10_000)
        try receiver.run("INSERT INTO t VALUES (0, 'mine')")
        #expect(receiver.ask(.write(offset: 0, copy.dropLast())) == .done)
        #expect(try staged(in: receiver) == 2)
        let (early, reader, query) = (try folder.killed(), try receiver.makeReader(), Statement("SELECT k FROM t ORDER BY v DESC"))
        let before = try reader.prepare(query)
        #expect(try before.next() == [.text("0")])
        #expect(receiver.refusal(of: copy, from: copy.count - 1) == nil)
        #expect(try before.next() == nil)
        let after = try reader.prepare(query)
        #expect(try [after.next(), after.next()] == [[.text("0")], [.text("79")]])
        for (left, rows) in [(early, 1), (try folder.killed(), 272)] {
            try withExtendedLifetime(left) { try expectClean(left.open(), rows: rows) }
        }
    }
}
