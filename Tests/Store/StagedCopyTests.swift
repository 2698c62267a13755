// Goal: rows that are written while a copy still comes are seen by nobody, become the table's in the end, and leave nothing behind else.
// Method: a copy is given up to its last byte; then something happens to the taker. SQLite's own check looks at pages and indexes.

import CSQLite
import PatinaProtocol
import Synchronization
import Testing

@testable import PatinaStore

@Suite struct StagedCopyTests {
    private static let usual = "CREATE TABLE t (k TEXT NOT NULL PRIMARY KEY, v); CREATE INDEX t_v ON t (v);"

    /// With gaps among the rowids.
    private func fill(_ giver: Store, rowBytes: Int = 200) throws -> [UInt8] {
        try giver.run(
            """
            WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < 300)
            INSERT INTO t (k, v) SELECT i * 7 % 307, i || hex(zeroblob(\(rowBytes / 2))) FROM s
            """, "DELETE FROM t WHERE k % 10 = 0")
        return try giver.makeCopy()
    }

    private func staged(in store: Store) throws -> Int64 {
        try store.connection.integer("SELECT count(*) FROM sqlite_schema WHERE type = 'table' AND name GLOB '\(Table.stagedPrefix)*'")
    }

    /// The taker has a row of its own, and all of the copy but its last byte.
    private func almost(_ name: String, schema: String = usual) throws -> (giver: Store, taker: Store, copy: [UInt8]) {
        let harness = StoreHarness("staged-\(name)")
        let (giver, taker) = (try harness.store(1, schema: schema), try harness.store(2, schema: schema))
        let copy = try fill(giver)
        for start in stride(from: 0, to: copy.count - 1, by: 999) {
            #expect(taker.ask(.write(offset: UInt64(start), Array(copy.dropLast()[start...].prefix(999)))) == .done)
        }
        giver.take(try taker.run("INSERT INTO t (k, v) VALUES (0, 'mine')").chunks)
        try taker.finishUpkeep()
        #expect(try staged(in: taker) == 2)
        #expect(try taker.text("SELECT v FROM t") == ["mine"])
        return (giver, taker, copy)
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

    @Test("staged copy: tables of every form get their rows, and keep their definitions", arguments: schemas.indices)
    func forms(number: Int) throws {
        let (giver, taker, copy) = try almost("form-\(number)", schema: Self.schemas[number])
        #expect(taker.refusal(of: copy, from: copy.count - 1) == nil)
        #expect(try staged(in: taker) == 0)
        try expectClean(taker, rows: 272)
        #expect(try taker.clockedCells() == giver.clockedCells())
        for query in [
            "SELECT * FROM t ORDER BY k", "SELECT name, sql FROM sqlite_schema ORDER BY name",
            "SELECT seq FROM sqlite_sequence WHERE name = 't'",
        ] { #expect(try taker.text(query) == giver.text(query)) }
    }

    @Test("staged copy: a new index, a new beginning, or a VACUUM on the way do it no harm", arguments: 0..<3)
    func harmless(event: Int) throws {
        let (giver, taker, copy) = try almost("harmless-\(event)")
        if event == 0 { _ = try taker.applySchema([SchemaFile(path: "s", text: Self.usual + "CREATE INDEX more ON t (length(v))")]) }
        if event == 2 { try taker.connection.execute("VACUUM") }
        #expect(taker.refusal(of: copy, from: event == 1 ? 0 : copy.count - 1) == nil)
        try expectClean(taker, rows: 272)
        #expect(try taker.clockedCells() == giver.clockedCells())
    }

    @Test("staged copy: one that is given up, cut short, spoilt, or whose table has changed leaves the rows as they were", arguments: 0..<5)
    func refused(event: Int) throws {
        let (giver, taker, copy) = try almost("refused-\(event)")
        switch event {
        case 0: #expect(taker.ask(.dropTaken) == .done)
        // This shows only after the pages were exchanged.
        case 1: #expect(taker.refusal(of: copy.dropLast(), from: copy.count - 1)?.hasPrefix("the snapshot is damaged") == true)
        case 2:
            try taker.connection.execute("UPDATE __patina_cleanup SET cursor = cursor - 1")
            #expect(taker.refusal(of: copy, from: copy.count - 1) == "the database was rolled back during the snapshot transfer")
        case 3:
            try taker.connection.execute("UPDATE \(try #require(taker.snapshots.incoming?.staged.first).description.name) SET k = 'twice'")
            #expect(taker.refusal(of: copy, from: copy.count - 1)?.contains("UNIQUE") == true)
        default:
            _ = try taker.applySchema([SchemaFile(path: "s", text: Self.usual.replacing(", v)", with: ", v, w AS (v || k))"))])
            #expect(taker.ask(.write(offset: UInt64(copy.count - 1), [])) == .refused("table t was altered during the snapshot transfer"))
        }
        try expectClean(taker, rows: 1)
        try taker.learn(from: giver)
        try expectClean(taker, rows: 272)
    }

    @Test("staged copy: a table whose key would be sorted otherwise without its UNIQUE waits for the end")
    func withoutTwin() throws {
        let folder = try DatabaseFolder()
        let (giver, taker) = (try folder.open("giver"), try folder.open())
        let schema = "CREATE TABLE t (k TEXT NOT NULL UNIQUE, v, PRIMARY KEY (k DESC)) WITHOUT ROWID"
        for store in [giver, taker] { _ = try store.applySchema([SchemaFile(path: "s", text: schema)]) }
        let copy = try fill(giver, rowBytes: 10_000)
        #expect(taker.ask(.write(offset: 0, copy.dropLast())) == .done)
        #expect(try staged(in: taker) == 0)
        #expect(taker.refusal(of: copy, from: copy.count - 1) == nil)
        try expectClean(taker, rows: 271)
    }

    @Test("staged copy: rows that come while another program has the lock join those that came before")
    func locked() throws {
        let folder = try DatabaseFolder()
        let (giver, taker) = (try folder.open("giver"), try folder.open())
        for store in [giver, taker] { _ = try store.applySchema([SchemaFile(path: "s", text: Self.usual)]) }
        let (copy, first) = (try fill(giver, rowBytes: 12_000), 2_600_000)
        #expect(taker.ask(.write(offset: 0, Array(copy[..<first]))) == .done)
        #expect(try staged(in: taker) == 2)
        let other = try Connection(.file(folder.path), readOnly: false, userStatementLimit: 0)
        sqlite3_busy_timeout(taker.connection.handle, 0)
        try other.execute("BEGIN IMMEDIATE")
        #expect(taker.ask(.write(offset: UInt64(first), Array(copy[first...].dropLast()))) == .done)
        other.close()
        #expect(taker.refusal(of: copy, from: copy.count - 1) == nil)
        try expectClean(taker, rows: 271)
    }

    @Test("staged copy: who follows a table hears of the write behind a copy that was taken back")
    func followed() throws {
        let (folder, feed) = (try DatabaseFolder(), CommitFeed())
        var options = StoreOptions()
        options.feed = feed
        let (giver, taker) = (try folder.open("giver"), try Store(.file(folder.path), options: options))
        for store in [giver, taker] { _ = try store.applySchema([SchemaFile(path: "s", text: Self.usual)]) }
        feed.follow(["t"])
        #expect(taker.refusal(of: try fill(giver, rowBytes: 10_000).dropLast()) != nil)
        try taker.run("INSERT INTO t VALUES (0, 'mine')")
        let rows = Mutex(0)
        feed.betweenCommits { commits in rows.withLock { $0 = commits.flatMap { $0.rows() }.count } }
        #expect(rows.withLock { $0 } == 1)
    }

    @Test("staged copy: what a crash leaves of it is cleared away, and a reader sees the old rows or the new ones")
    func files() throws {
        let folder = try DatabaseFolder()
        let (giver, taker) = (try folder.open("giver"), try folder.open())
        for store in [giver, taker] { _ = try store.applySchema([SchemaFile(path: "s", text: Self.usual)]) }
        let copy = try fill(giver, rowBytes: 10_000)
        try taker.run("INSERT INTO t VALUES (0, 'mine')")
        #expect(taker.ask(.write(offset: 0, copy.dropLast())) == .done)
        #expect(try staged(in: taker) == 2)
        let (early, reader, query) = (try folder.killed(), try taker.makeReader(), Statement("SELECT k FROM t ORDER BY v DESC"))
        let before = try reader.prepare(query)
        #expect(try before.next() == [.text("0")])
        #expect(taker.refusal(of: copy, from: copy.count - 1) == nil)
        #expect(try before.next() == nil)
        let after = try reader.prepare(query)
        #expect(try [after.next(), after.next()] == [[.text("0")], [.text("79")]])
        for (left, rows) in [(early, 1), (try folder.killed(), 272)] {
            try withExtendedLifetime(left) { try expectClean(left.open(), rows: rows) }
        }
    }
}
