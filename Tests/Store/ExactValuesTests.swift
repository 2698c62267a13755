import PatinaProtocol
import Testing

@testable import PatinaStore

/// Whole numbers that a REAL cannot hold, in columns whose old values SQLite's hook shows as REAL: those that a record has in the place
/// of a column that is declared REAL.
@Suite("Exact keys")
struct ExactValuesTests {
    /// 2^53 and 2^53 + 1 are the same as REAL.
    private static let (number, neighbour) = ("9007199254740992", "9007199254740993")

    @Test(
        "exact keys: rows are updated, moved, replaced and deleted under the keys that they have",
        arguments: [
            "CREATE TABLE t (v REAL, id INTEGER PRIMARY KEY) WITHOUT ROWID",
            "CREATE TABLE t (v REAL, id BIGINT NOT NULL, part TEXT NOT NULL DEFAULT 'x', PRIMARY KEY (id, part)) WITHOUT ROWID",
            "CREATE TABLE t (g AS (1), v REAL, id BIGINT NOT NULL PRIMARY KEY)",
        ])
    func keys(schema: String) throws {
        let harness = StoreHarness("exact-keys-\(schema.count)")
        let (writer, reader) = (try harness.store(1, schema: schema), try harness.store(2, schema: schema))
        defer {
            writer.close()
            reader.close()
        }
        let (number, neighbour) = (Self.number, Self.neighbour)
        let steps: [(sql: String, rows: [String])] = [
            ("INSERT INTO t (id, v) VALUES (\(number), 0.5), (\(neighbour), 1.5)", ["\(number)|0.5", "\(neighbour)|1.5"]),
            ("UPDATE t SET v = 2.5 WHERE id = \(neighbour)", ["\(number)|0.5", "\(neighbour)|2.5"]),
            ("DELETE FROM t WHERE id = \(number)", ["\(neighbour)|2.5"]),
            ("UPDATE t SET id = id - 1", ["\(number)|2.5"]),
            ("INSERT INTO t (id, v) VALUES (\(neighbour), 3.5)", ["\(number)|2.5", "\(neighbour)|3.5"]),
            ("UPDATE OR REPLACE t SET id = \(number) WHERE id = \(neighbour)", ["\(number)|3.5"]),
            ("REPLACE INTO t (id, v) VALUES (\(number), 4.5), (\(neighbour), 5.5)", ["\(number)|4.5", "\(neighbour)|5.5"]),
            ("REPLACE INTO t (id, v) VALUES (\(neighbour), 6.5)", ["\(number)|4.5", "\(neighbour)|6.5"]),
            ("INSERT INTO t (id, v) VALUES (\(neighbour), 0) ON CONFLICT DO UPDATE SET v = 7.5", ["\(number)|4.5", "\(neighbour)|7.5"]),
            ("DELETE FROM t", []),
        ]
        for (sql, rows) in steps {
            reader.take(try writer.run(sql).chunks)
            #expect(try writer.text("SELECT id, v FROM t ORDER BY id") == rows)
            #expect(try reader.text("SELECT id, v FROM t ORDER BY id") == rows, "after \(sql)")
        }
        #expect(try writer.clockedCells() == reader.clockedCells())
        try writer.expectSound()
        try reader.expectSound()
    }

    @Test("exact keys: the REAL that SQLite takes for the least integer is refused as a key", arguments: ["INT", "NUMERIC", ""])
    func leastKey(type: String) throws {
        let store = try StoreHarness("least-key-\(type)").store(1, schema: "CREATE TABLE t (k \(type) NOT NULL PRIMARY KEY, v)")
        defer { store.close() }
        _ = try store.run("INSERT INTO t VALUES (\(Int64.min), 1), (-1e19, 2)")
        for sql in ["REPLACE INTO t VALUES (\(Int64.min) - 1, 3)", "UPDATE t SET k = k - 1 WHERE v = 1"] {
            let error = #expect(throws: (any Error).self) { try store.run(sql) }
            #expect("\(try #require(error))".contains("write the integer"))
        }
        #expect(try store.text("SELECT v FROM t ORDER BY v") == ["1", "2"])
    }

    @Test("exact keys: a changed value arrives although the hook shows the old one as it would be as REAL")
    func values() throws {
        let harness = StoreHarness("exact-values")
        let schema = "CREATE TABLE t (id INTEGER PRIMARY KEY, g AS (1), r REAL, plain, s REAL, number INTEGER)"
        let (writer, reader) = (try harness.store(1, schema: schema), try harness.store(2, schema: schema))
        defer {
            writer.close()
            reader.close()
        }
        for sql in [
            "INSERT INTO t (id, r, number, plain) VALUES (1, 0, \(Self.neighbour), 2.0)",
            "UPDATE t SET number = \(Self.number), plain = 2", "UPDATE t SET number = \(Self.neighbour), plain = 2.0",
            // Seeds 1017372 and 1067224 of the random cases: as a REAL the greatest integer is 2^63, which is none.
            "UPDATE t SET number = \(Int64.max), plain = \(Int64.max)", "UPDATE t SET number = number + 1, plain = plain + 1",
            "UPDATE t SET number = \(Int64.min), plain = \(Int64.min)", "UPDATE t SET number = number - 1, plain = plain - 1",
        ] {
            reader.take(try writer.run(sql).chunks)
            #expect(try reader.rows("SELECT number, plain FROM t") == writer.rows("SELECT number, plain FROM t"), "after \(sql)")
        }
        // What surely stayed as it was is not sent.
        #expect(try writer.run("UPDATE t SET number = 5").version == 8)
        #expect(try writer.run("UPDATE t SET number = 5").version == nil)
    }

    @Test("exact keys: the function that returns them is not for users")
    func refusedFunction() throws {
        let store = try StoreHarness("exact-function").store(schema: "CREATE TABLE t (v REAL, id INTEGER PRIMARY KEY) WITHOUT ROWID")
        defer { store.close() }
        #expect(throws: StoreError.self) { try store.run("INSERT INTO t SELECT 0, \(ExactValues.function)(1, 1, 5)") }
    }
}
