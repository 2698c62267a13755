import PatinaProtocol
import Testing

@testable import PatinaStore

/// Goal: versions that change cells are merged from the bytes of their chunks, with the same outcome as when they are decoded.
/// Method: two stores of one identity get the same versions; one of them with a field behind the rows that only the decoder skips.
@Suite("Updated rows")
struct UpdatedRowsTests {
    private static let schemas = [
        "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, n INTEGER, a, b, c)",
        "CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, n INTEGER, a, b, c)",
        "CREATE TABLE t (id NOT NULL, k INTEGER NOT NULL DEFAULT 3, n INTEGER, a, b, c, PRIMARY KEY (k, id)) WITHOUT ROWID",
    ]
    private static let values = ["NULL", "-7", "2.5", "''", "'text ' || n", "x'00FF'", "n"]

    private func insert(_ numbers: Range<Int>, _ schema: Int) -> [Statement] {
        numbers.map { Statement("INSERT OR IGNORE INTO t (id, n) VALUES (\(schema == 0 ? "'key \($0)'" : "\($0 - 5)"), \($0))") }
    }

    private func disguised(_ chunks: [Chunk]) -> [Chunk] {
        chunks.map { Chunk(id: $0.id, timestamp: $0.timestamp, body: $0.body + [99, 0]) }
    }

    private func change(_ random: inout Random, _ schema: Int) -> [Statement] {
        let first = Int(random.next() % 40)
        let rows = first..<first + [1, 3, 9, 40][Int(random.next() % 4)]
        let wanted = "WHERE n >= \(rows.lowerBound) AND n < \(rows.upperBound)"
        let kind = Int(random.next() % 12)
        if kind == 0 { return [Statement("DELETE FROM t WHERE n = \(first)")] }
        if kind == 1 { return insert(rows, schema) }
        let columns = [["a"], ["b"], ["c"], ["c", "a"], ["a", "b", "c"]][kind % 5]
        let assignments = columns.map { "\($0) = \(Self.values[Int(random.next() % UInt64(Self.values.count))])" }
        return [Statement("UPDATE t SET \(assignments.joined(separator: ", ")) \(wanted)")]
    }

    @Test("updated rows: win, lose, tie, and meet absent rows and unfolded clocks as decoded ones do", arguments: schemas.indices)
    func sameOutcome(schema: Int) throws {
        let (harness, text) = (StoreHarness("updated-\(schema)"), Self.schemas[schema])
        // Versions of the second one have so many pieces that they are merged one by one. Its columns have another order.
        let writers = [
            try harness.store(1, schema: text), try harness.store(2, schema: text.replacing("a, b, c", with: "c, a, b"), chunkBytes: 64),
        ]
        let direct = try harness.store(3, schema: text)
        let decoding = try harness.store(4, schema: text, identity: harness.actor(3))
        defer { for store in writers + [direct, decoding] { store.close() } }
        let inserted = try writers[0].transact(insert(0..<40, schema)).chunks
        for store in [writers[1], direct, decoding] { store.take(inserted) }
        var random = Random(seed: UInt64(schema))
        var (late, plain): ([[Chunk]], Int) = ([], 0)
        for _ in 0..<60 {
            let statements = change(&random, schema)
            let who = Int(random.next() % 5)
            guard who < 4 else {
                for store in [direct, decoding] { _ = try store.transact(statements) }
                continue
            }
            late.append(try writers[who % 2].transact(statements).chunks)
            guard late.count > 2 else { continue }
            let chunks = late.remove(at: Int(random.next() % 3))
            if UpdatedRows(chunks[...], catalog: direct.catalog) != nil { plain += 1 }
            #expect(UpdatedRows(disguised(chunks)[...], catalog: decoding.catalog) == nil)
            direct.take(chunks)
            decoding.take(disguised(chunks))
            #expect(try direct.contentFingerprint() == decoding.contentFingerprint())
        }
        #expect(plain > 15)
        #expect(try direct.clockedCells() == decoding.clockedCells())
        let lists = "SELECT id, keys FROM __patina_versions UNION ALL SELECT first, keys FROM __patina_key_pages"
        #expect(try direct.rows(lists) == decoding.rows(lists))
        try direct.expectSound()
    }

    @Test("updated rows: a cell that the row lacks is added, and a value that the table refuses is held")
    func narrowAndStrict() throws {
        let harness = StoreHarness("updated-strict")
        let strict = "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, a, b NOT NULL DEFAULT 0, c)"
        let narrow = try harness.store(1, schema: "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, c)")
        let wide = try harness.store(2, schema: "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, a, b, c)")
        let (direct, decoding) = (try harness.store(3, schema: strict), try harness.store(4, schema: strict))
        defer { for store in [narrow, wide, direct, decoding] { store.close() } }
        var versions = [try narrow.run("INSERT INTO t VALUES ('1', 1), ('2', 2), ('3', 3), ('4', 4), ('5', 5)").chunks]
        wide.take(versions[0])
        for change in ["b = c", "a = -c", "b = nullif(c + 1, 3)", "b = 9"] {
            versions.append(try wide.run("UPDATE t SET \(change)").chunks)
        }
        for (index, chunks) in versions.enumerated() {
            #expect(index == 0 || UpdatedRows(chunks[...], catalog: direct.catalog)?.rows.count == 5)
            direct.take(chunks)
            decoding.take(disguised(chunks))
            #expect(try direct.clockedCells() == decoding.clockedCells())
            #expect(direct.heldValues == (index == 3 ? 1 : 0))
            try direct.expectSound()
        }
    }

    @Test("updated rows: a version with a row in pieces goes the ordinary way")
    func pieces() throws {
        let store = try StoreHarness("updated-pieces").store(1, schema: Self.schemas[0])
        defer { store.close() }
        _ = try store.transact(insert(0..<20, 0))
        for rows in [2, 20] {
            let chunks = try store.run("UPDATE t SET a = \(rows) WHERE n < \(rows)", "UPDATE t SET b = \(rows) WHERE n = 0").chunks
            #expect(UpdatedRows(chunks[...], catalog: store.catalog) == nil)
        }
    }

    @Test("updated rows: of damaged bytes nothing is taken that the decoder refuses or reads otherwise")
    func damaged() throws {
        let store = try StoreHarness("updated-damaged").store(1, schema: Self.schemas[0])
        defer { store.close() }
        _ = try store.transact(insert(0..<3, 0))
        let changes = ["c = 1.5, a = 'x' WHERE n = 0", "b = -3 WHERE n = 1", "a = x'01', b = 2, c = 3 WHERE n = 2"]
        let chunk = try #require(try store.transact(changes.map { Statement("UPDATE t SET \($0)") }).chunks.first)
        var bodies = chunk.body.indices.map { Array(chunk.body[..<$0]) }
        for index in chunk.body.indices {
            for change: UInt8 in [1, 2, 4, 0x08, 0x80, 0xFF] {
                bodies.append(chunk.body)
                bodies[bodies.count - 1][index] ^= change
            }
        }
        var taken = 0
        for body in bodies {
            guard let updated = UpdatedRows([Chunk(id: chunk.id, timestamp: chunk.timestamp, body: body)], catalog: store.catalog) else {
                continue
            }
            taken += 1
            var assembled = AssembledVersion()
            try assembled.add(try ChangesetCodec.decode(body), of: chunk.id, catalog: store.catalog, isWhole: true)
            #expect(try updated.rows.map { try updated.decoded($0).change } == assembled.rows.map(\.change))
        }
        #expect(taken > 20 && taken < bodies.count / 2)
    }
}
