// Goal: wherever generated columns stand, and whatever the key is, what is written arrives, and only what changed is sent.
// Method: the same statements on tables of many forms; a second store merges the chunks, and a feed reports rows as they are.

import PatinaProtocol
import Synchronization
import Testing

@testable import PatinaStore

@Suite struct VirtualColumnsTests {
    /// All have `id`, `n` and `m`.
    private static let tables = [
        "CREATE TABLE t (label TEXT AS (n || '!'), id INTEGER PRIMARY KEY, n TEXT, m INTEGER)",
        "CREATE TABLE t (g AS (1), id INTEGER PRIMARY KEY, n REAL, m INTEGER)",
        "CREATE TABLE t (g AS (1), h AS (2), id INTEGER PRIMARY KEY, m INTEGER, s AS (m + 1) STORED, n REAL, k)",
        "CREATE TABLE t (g AS (n), m TEXT, h AS (m), id INTEGER PRIMARY KEY, n BLOB)",
        "CREATE TABLE t (n, g AS (1), s AS (n) STORED, m, id INTEGER PRIMARY KEY)",
        "CREATE TABLE t (s AS (n) STORED, id INTEGER PRIMARY KEY, g AS (m), n, m)",
        "CREATE TABLE t (g ANY AS (n), id INTEGER PRIMARY KEY, n ANY, m ANY) STRICT",
        "CREATE TABLE t (g AS (1), id INTEGER PRIMARY KEY, n TEXT NOT NULL DEFAULT 'none', m TEXT NOT NULL DEFAULT CURRENT_TIMESTAMP)",
        "CREATE TABLE t (g AS (1), id INTEGER PRIMARY KEY AUTOINCREMENT, m TEXT NOT NULL DEFAULT CURRENT_TIMESTAMP, n TEXT)",
        "CREATE TABLE t (g AS (n), id INTEGER NOT NULL PRIMARY KEY, n, m) WITHOUT ROWID",
        "CREATE TABLE t (g AS (n), m REAL, id INTEGER NOT NULL, s AS (m) STORED, n, p DEFAULT 'p', PRIMARY KEY (p, id)) WITHOUT ROWID",
        "CREATE TABLE t (g AS (n), id BIGINT NOT NULL PRIMARY KEY, n, m REAL)",
        "CREATE TABLE t (g AS (n), n REAL, id INTEGER NOT NULL, m, part NOT NULL DEFAULT 'p', PRIMARY KEY (id, part))",
    ]
    private static let steps = [
        "INSERT INTO t (id, n, m) VALUES (1, '1.5', 10), (2, 'b', 20), (3, x'01', 30)", "UPDATE t SET n = 'c' WHERE id = 2",
        "UPDATE t SET m = m + 1", "UPDATE t SET n = 7, m = 8 WHERE id = 1", "UPDATE t SET id = id + 10 WHERE id < 3",
        "REPLACE INTO t (id, n, m) VALUES (3, 'd', 1), (4, 'e', 2)", "INSERT OR REPLACE INTO t (id, n, m) VALUES (4, NULL, NULL)",
        "INSERT INTO t (id, n, m) VALUES (4, 'f', 3), (5, 'g', 4) ON CONFLICT DO UPDATE SET n = excluded.n || '+'",
        "UPDATE OR REPLACE t SET id = 5 WHERE id = 3", "UPDATE t SET n = 77", "UPDATE t SET n = -0.0 WHERE id > 10",
        "INSERT INTO t (id) VALUES (20)", "INSERT INTO t (id, n, m) SELECT id + 100, n, m FROM t", "DELETE FROM t WHERE id = 12",
        "DELETE FROM t",
    ]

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

    @Test("virtual columns: each statement does the same at a peer, and a feed reports the rows as they are", arguments: tables.indices)
    func everyForm(number: Int) throws {
        // STRICT and ANY take everything; so do the others.
        let schema = Self.tables[number]
        let harness = StoreHarness("virtual-\(number)")
        let feed = CommitFeed()
        feed.follow(["t"])
        let (writer, reader) = (try store(harness, 1, schema, feed: feed), try store(harness, 2, schema))
        defer { for store in [writer, reader] { store.close() } }
        feed.betweenCommits { _ in }
        let names = try writer.text("SELECT name FROM pragma_table_xinfo('t') WHERE hidden = 0").joined(separator: ", ")
        var known: [[Value]: [Value]] = [:]
        for sql in Self.steps {
            let outcome = try writer.run(sql)
            #expect(outcome.version != nil, "\(sql)")
            reader.take(outcome.chunks)
            let rows = try writer.rows("SELECT * FROM t ORDER BY id")
            #expect(try reader.rows("SELECT * FROM t ORDER BY id") == rows, "\(sql)")
            let told = Mutex<[CommittedChanges]>([])
            feed.betweenCommits { changes in told.withLock { $0 = changes } }
            for changes in told.withLock({ $0 }) {
                for row in changes.rows() {
                    let key = changes.tables[row.table].key
                    if let before = row.before { #expect(known.removeValue(forKey: key.map { before[$0] }) != nil, "\(sql)") }
                    if let after = row.after { known[key.map { after[$0] }] = after }
                }
            }
            #expect(try Set(known.values) == Set(writer.rows("SELECT \(names) FROM t")), "\(sql)")
        }
        #expect(try writer.clockedCells() == reader.clockedCells())
        for store in [writer, reader] { try store.expectSound() }
    }

    @Test("virtual columns: an update sends what it changes, and nothing when it changes nothing", arguments: tables.indices)
    func onlyChanges(number: Int) throws {
        let harness = StoreHarness("virtual-changes-\(number)")
        let writer = try store(harness, 1, Self.tables[number])
        defer { writer.close() }
        try writer.run("INSERT INTO t (id, n, m) VALUES (1, 0.5, 10), (2, 0.5, 10)")
        for (sql, column) in [("UPDATE t SET n = 'x', m = m WHERE id = 1", "n"), ("UPDATE t SET n = n, m = 'y' WHERE id = 1", "m")] {
            let chunk = try #require(try writer.run(sql).chunks.first)
            let changes = try ChangesetCodec.decode(chunk.body)
            #expect(changes.tables.map(\.columns) == [[column]] && changes.rows.map(\.cells.count) == [1], "\(sql)")
            #expect(try writer.run(sql).version == nil)
        }
    }

    @Test("virtual columns: a non-deterministic default does not replace a NULL that could not be sent")
    func madeUpDefault() throws {
        let harness = StoreHarness("virtual-default")
        let schema = "CREATE TABLE t (g AS (1), id INTEGER PRIMARY KEY, n TEXT NOT NULL DEFAULT (hex(randomblob(8))), m)"
        let (writer, reader) = (try store(harness, 1, schema), try store(harness, 2, schema))
        defer { for store in [writer, reader] { store.close() } }
        reader.take(try writer.run("INSERT INTO t (id) VALUES (1), (2)").chunks)
        #expect(try reader.text("SELECT n FROM t") == writer.text("SELECT n FROM t"))
        // A SQLite that lets the store capture the default takes the statement; the others refuse it. The nodes agree either way.
        do { reader.take(try writer.run("INSERT OR REPLACE INTO t (id, n) VALUES (1, NULL)").chunks) } catch {
            #expect("\(error)".contains("omit the column"))
        }
        #expect(try reader.text("SELECT n FROM t") == writer.text("SELECT n FROM t"))
    }

    @Test("virtual columns: rows that an earlier version kept to itself are sent when the database is opened, once")
    func unsentRows() throws {
        let harness = StoreHarness("virtual-unsent")
        let anchor = try MemoryAnchor(name: "virtual-unsent-1")
        defer { anchor.close() }
        let schema = """
            CREATE TABLE t (label AS (n || '!'), id INTEGER PRIMARY KEY, n TEXT, m);
            CREATE TABLE k (g AS (1), id INTEGER PRIMARY KEY)
            """
        var writer = try harness.store(1, schema: schema)
        let peer = try harness.store(2, schema: schema)
        defer { peer.close() }
        peer.take(try writer.run("INSERT INTO t VALUES (1, 'a', 1), (2, 'b', 2), (3, 'c', 3)").chunks)
        writer.take(try peer.run("UPDATE t SET m = 22 WHERE id = 2").chunks)
        // As the build did: rows without clocks, new values under old ones, a clock without its row.
        writer.context.setCapturing(false)
        for sql in [
            "WITH n(i) AS (SELECT 9 UNION ALL SELECT i + 1 FROM n WHERE i < 2000) INSERT INTO t SELECT i, zeroblob(999), 0 FROM n",
            "INSERT INTO k VALUES (7)", "UPDATE t SET n = 'new' WHERE id = 2", "DELETE FROM t WHERE id = 3",
            "DELETE FROM __patina_meta WHERE key LIKE 'keyed-%'",
        ] { try writer.connection.execute(sql) }
        writer.close()
        writer = try harness.store(1)
        defer { writer.close() }
        #expect(writer.notes.count == 2)
        let head = writer.ledger.head(of: writer.actor)
        var wants: [ReadRequest.Want] = [.versions(writer.actor, 2...head)]
        while !wants.isEmpty {
            let answer = try writer.serve(wants, byteLimit: 1 << 20)
            peer.take(answer.chunks, answer.empties)
            wants = answer.remaining
        }
        #expect(try peer.text("SELECT id, n, m FROM t WHERE id < 9") == ["1|a|1", "2|new|22"])
        #expect(try peer.contentFingerprint() == writer.contentFingerprint())
        #expect(try peer.text("SELECT id FROM k") == ["7"])
        for store in [writer, peer] { try store.expectSound() }
        writer.close()
        writer = try harness.store(1)
        #expect(writer.notes == [] && writer.ledger.head(of: writer.actor) == head)
    }

    @Test("virtual columns: a key that holds NULL, as an earlier version wrote it, does not wait for ever")
    func keysOfNobody() throws {
        let harness = StoreHarness("virtual-null")
        let store = try harness.store(1, schema: "CREATE TABLE t (g AS (1), id INTEGER PRIMARY KEY, n)")
        defer { store.close() }
        let change = RowChange(
            table: 0, key: PackedKey.encode([.null]), causalLength: 1, sentinel: nil,
            cells: [CellChange(column: 0, columnVersion: 1, sequence: 0, value: .integer(1))])
        let body = ChangesetCodec.encode(Changeset(tables: [Changeset.Table(name: "t", columns: ["n"])], rows: [change]))
        let id = try #require(ChunkID(actor: harness.actor(2), version: 1, sequences: 0...0, lastSequence: 0))
        store.take([Chunk(id: id, timestamp: HybridTimestamp(ntp64: 1), body: body)])
        #expect(store.heldValues == 1)
        _ = try store.applySchema([SchemaFile(path: "s", text: "CREATE TABLE u (id INTEGER PRIMARY KEY)")])
        try store.finishUpkeep()
        #expect(store.heldValues == 0)
        try store.expectSound()
    }
}
