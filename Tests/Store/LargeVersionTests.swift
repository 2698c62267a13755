// Goal: merging a transaction of very many rows costs as much as its rows, in time and in memory, and makes what any other merge makes.
// Method: pieces of large versions come in random order; clocks, rows and what is served on are compared. Work is counted, not timed.

import CSQLite
import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct LargeVersionTests {
    private static let schema = """
        CREATE TABLE t (id INTEGER PRIMARY KEY, v, w); CREATE TABLE u (id TEXT NOT NULL PRIMARY KEY, v) WITHOUT ROWID;
        CREATE TABLE k (id UUID NOT NULL PRIMARY KEY, v)
        """
    private static let numbers = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1200)"

    /// What one transaction each does, one after the other.
    private static let transactions: [[String]] = [
        ["INSERT INTO t \(numbers) SELECT i, 'text ' || i, i FROM n"],
        ["UPDATE t SET v = 'new ' || id WHERE id % 3 > 0"],
        ["INSERT INTO u \(numbers) SELECT 'key ' || i, i FROM n", "INSERT INTO k \(numbers) SELECT i || '-a', i FROM n"],
        // Rows that are written alternately with others, in parts that lie far from each other.
        [
            "UPDATE u SET v = 'first'", "UPDATE t SET w = 'between'", "UPDATE u SET v = 'second' WHERE id < 'key 2'",
            "UPDATE t SET v = 'last'",
        ],
        ["DELETE FROM t WHERE id % 2 = 0", "UPDATE k SET v = zeroblob(3000) WHERE v % 400 = 0"],
        ["INSERT OR REPLACE INTO t \(numbers) SELECT i, 'again', NULL FROM n", "DELETE FROM u"],
        ["UPDATE t SET id = id + 10000"],
    ]

    @Test("large versions: pieces in any order make the same rows, clocks and lists, which are served on whole", arguments: [0, 1])
    func pieces(seed: UInt64) throws {
        var random = Random(seed: seed)
        let harness = StoreHarness("large-pieces-\(seed)")
        let (writer, other, third) = (
            try harness.store(1, schema: Self.schema, chunkBytes: 500), try harness.store(2, schema: Self.schema, chunkBytes: 700),
            try harness.store(3, schema: Self.schema)
        )
        defer { for store in [writer, other, third] { store.close() } }
        for transaction in Self.transactions {
            var chunks = try writer.transact(transaction.map { Statement($0) }).chunks
            try #require(chunks.count > ApplyBatch.separatePieces)
            if seed > 0 { random.shuffle(&chunks) }
            // All at once, or in parts that have to be buffered.
            let size = seed == 1 ? 7 : chunks.count
            for start in stride(from: 0, to: chunks.count, by: size) { other.take(Array(chunks[start..<min(start + size, chunks.count)])) }
            #expect(try other.contentFingerprint() == writer.contentFingerprint())
        }
        #expect(try other.clockedCells() == writer.clockedCells())
        #expect(try other.text("SELECT count(*) FROM __patina_chunks") == ["0"])
        try other.expectSound()
        var wants: [ReadRequest.Want] = [.versions(writer.actor, 1...100)]
        while !wants.isEmpty {
            let answer = try other.serve(wants, byteLimit: 30_000)
            third.take(answer.chunks, answer.empties)
            wants = answer.remaining
        }
        #expect(try third.contentFingerprint() == writer.contentFingerprint())
        try third.expectSound()
    }

    @Test("large versions: a merge yields to a waiting writer, shows nothing of itself, and still finishes", arguments: [1, 2])
    func givesWay(parts: Int) throws {
        let harness = StoreHarness("large-courtesy-\(parts)")
        let (writer, other) = (
            try harness.store(1, schema: Self.schema, chunkBytes: 10_000), try harness.store(2, schema: Self.schema)
        )
        defer { for store in [writer, other] { store.close() } }
        // 2.4 MB, which come at once or in two parts.
        let chunks = try writer.run("INSERT INTO t \(Self.numbers) SELECT i, hex(zeroblob(1000)), i FROM n").chunks
        let first = parts == 1 ? [] : Array(chunks[..<(chunks.count / 2)])
        other.take(first)
        let operation = StoreOperation.apply(chunks: Array(chunks[first.count...]), empties: [])
        other.courtesy.isAwaited = { true }
        var result = other.perform(operation)
        var written = 0
        while other.courtesy.hasGivenWay, written < 10 {
            written += 1
            #expect(try other.text("SELECT count(*) FROM t") == ["0"])
            try other.run("INSERT INTO u VALUES ('\(written)', 0)")
            result = other.perform(operation)
        }
        // Once for each time that its timeout doubled.
        #expect((2...5).contains(written))
        guard case .applied = result else {
            Issue.record("the merge did not end: \(result)")
            return
        }
        #expect(try other.text("SELECT count(*), sum(w) FROM t") == ["1200|720600"])
        #expect(try other.text("SELECT count(*) FROM u") == ["\(written)"])
        try other.expectSound()
        // The next one is as patient as the first was.
        let update = try writer.run("UPDATE t SET v = v || 'x'").chunks
        _ = other.perform(.apply(chunks: update, empties: []))
        #expect(other.courtesy.hasGivenWay)
        other.courtesy.isAwaited = nil
        other.take(update)
        #expect(try other.text("SELECT count(*) FROM t WHERE v LIKE '%x'") == ["1200"])
    }

    @Test("large versions: a piece that the table does not take as it is holds up no other")
    func refusedRows() throws {
        let harness = StoreHarness("large-refused")
        let (writer, other) = (
            try harness.store(1, schema: Self.schema, chunkBytes: 1_000),
            try harness.store(2, schema: "CREATE TABLE t (id INTEGER PRIMARY KEY, v, w NOT NULL DEFAULT 5)")
        )
        defer { writer.close() }
        defer { other.close() }
        let chunks = try writer.run("INSERT INTO t \(Self.numbers) SELECT i, 'text', iif(i % 400 = 0, NULL, i) FROM n").chunks
        other.take(Array(chunks.dropLast()))
        other.take([try #require(chunks.last)])
        #expect(try other.text("SELECT count(*), sum(w = 5) FROM t") == ["1200|4"])
        #expect(try other.text("SELECT key FROM __patina_unapplied ORDER BY key") == ["1200", "400", "800"])
        try other.expectSound()
    }

    @Test("large versions: rows that are put together are moved a few times, not once for each piece")
    func room() throws {
        let store = try StoreHarness("large-room").store(schema: Self.schema)
        defer { store.close() }
        var (assembled, moves) = (AssembledVersion(), 0)
        for piece in 0..<200 as Range<UInt64> {
            let rows = (0..<50 as Range<UInt64>).map { row in
                RowChange(
                    table: 0, key: PackedKey.encode([.integer(Int64(piece * 50 + row))]), causalLength: 1, sentinel: nil,
                    cells: [CellChange(column: 0, columnVersion: 1, sequence: piece * 50 + row, value: .null)])
            }
            let id = try #require(ChunkID(actor: store.actor, version: 1, sequences: (piece * 50)...(piece * 50 + 49), lastSequence: 9_999))
            let before = assembled.rows.withUnsafeBufferPointer { $0.baseAddress }
            try assembled.add(
                Changeset(tables: [Changeset.Table(name: "t", columns: ["v"])], rows: rows), of: id, catalog: store.catalog, isWhole: true)
            if assembled.rows.withUnsafeBufferPointer({ $0.baseAddress }) != before { moves += 1 }
        }
        #expect(assembled.rows.count == 10_000)
        #expect(moves < 20)
    }

    @Test("large versions: a few pieces of many bytes are merged one by one, and need no more memory than the cache has")
    func fewButLarge() throws {
        let files = try DatabaseFolder()
        var options = StoreOptions()
        options.cacheKiB = 1_024
        let reader = try Store(.file(files.path), options: options)
        defer { reader.close() }
        _ = try reader.applySchema([SchemaFile(path: "s", text: Self.schema)])
        let writer = try StoreHarness("large-bytes").store(2, schema: Self.schema)
        defer { writer.close() }
        for (number, statement) in [
            "INSERT INTO t \(Self.numbers) SELECT i, zeroblob(1000000), zeroblob(i) FROM n WHERE i <= 4",
            "UPDATE t SET v = zeroblob(999999)",
        ].enumerated() {
            let chunks = try writer.run(statement).chunks
            #expect((2..<ApplyBatch.separatePieces).contains(chunks.count))
            reader.take(Array(chunks.dropLast()))
            // Asked between two pieces: nothing is read of those that are put together.
            var pieces = 0
            reader.courtesy.isAwaited = {
                pieces += 1
                return false
            }
            reader.take(chunks.suffix(1))
            reader.courtesy.isAwaited = nil
            #expect(pieces >= chunks.count - 1, "transaction \(number)")
            #expect(try reader.contentFingerprint() == writer.contentFingerprint())
            var (spilled, most): (Int32, Int32) = (0, 0)
            sqlite3_db_status(reader.connection.handle, SQLITE_DBSTATUS_CACHE_SPILL, &spilled, &most, 1)
            #expect(spilled > 0, "transaction \(number)")
        }
        try reader.expectSound()
    }
}
