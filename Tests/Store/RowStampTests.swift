import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite("Row stamps")
struct RowStampTests {
    private static let table = "CREATE TABLE t (node TEXT NOT NULL, id TEXT NOT NULL, port INTEGER, status TEXT, PRIMARY KEY (id, node))"
    private static let now: Int64 = 1_800_000_000_000
    private static let hour: Int64 = 3_600_000

    private func stamp(_ id: String, at time: Int64, in table: String = "t") -> Statement {
        let key: [Statement.NamedValue] = [.init(name: "node", value: .text("x")), .init(name: "id", value: .text(id))]
        return RowStamp(table: table, key: key, stamp: RowStamp.stamp(milliseconds: time, tieBreaker: 7)).statement
    }

    /// - Parameter row: the port and the status, or nil for a deletion.
    private func write(_ row: String?, _ id: String = "a", to store: Store, at time: Int64) throws -> [Chunk] {
        let sql =
            row.map { "INSERT INTO t VALUES ('x', '\(id)', \($0)) ON CONFLICT DO UPDATE SET (port, status) = (\($0))" }
            ?? "DELETE FROM t WHERE id = '\(id)'"
        return try store.transact([Statement(sql), stamp(id, at: time)]).chunks
    }

    private func expect(_ rows: [String], _ id: String = "a", in stores: [Store], sourceLocation: SourceLocation = #_sourceLocation) throws
    {
        for store in stores {
            let found = try store.text("SELECT port, status FROM t WHERE id = '\(id)'")
            #expect(found == rows, "row \(id)", sourceLocation: sourceLocation)
            #expect(try store.clockedCells() == stores[0].clockedCells(), sourceLocation: sourceLocation)
            try store.expectSound(sourceLocation: sourceLocation)
        }
    }

    @Test(
        "row stamps: the later of concurrent writes decides the whole row (table kind, size of the overlay, retention)",
        arguments: [("", 16_384, false), (" WITHOUT ROWID", 16_384, true), ("", 2, true)])
    func conflicts(kind: String, unfolded: Int, collects: Bool) throws {
        let cases: [(shared: [String?], earlier: [String?], later: String?, rows: [String])] = [
            (["1, 'passing'"], ["1, 'warning'"], "1, 'critical'", ["1|critical"]),
            (["1, 'passing'"], ["1, 'critical'", "1, 'passing'"], "1, 'critical'", ["1|critical"]),
            (["1, 'passing'"], ["6000, 'warning'"], "5999, 'passing'", ["5999|passing"]),
            (["1, 'passing'"], [nil], "2, 'passing'", ["2|passing"]),
            (["1, 'passing'"], [nil, "2, 'passing'"], nil, []),
            ([], ["6000, 'warning'"], "5999, 'critical'", ["5999|critical"]),
            // The later write changes nothing at its own node.
            (["1, 'passing'"], ["2, 'warning'"], "1, 'passing'", ["1|passing"]),
            ([], ["1, 'passing'"], nil, []),
            (["1, 'passing'", nil], ["2, 'passing'"], nil, []),
        ]
        let harness = StoreHarness("stamp-conflicts-\(kind.count)-\(unfolded)")
        let stores = try (1...3).map {
            try harness.store($0, schema: Self.table + kind, unfolded: unfolded, retention: collects ? .seconds(3_600) : nil)
        }
        defer { for store in stores { store.close() } }
        var time = Self.now
        for (number, each) in cases.enumerated() {
            func next(_ row: String?, at node: Int) throws -> [Chunk] {
                time += 1
                harness.clock.nanoseconds = time * 1_000_000
                return try write(row, "\(number)", to: stores[node], at: time)
            }
            let shared = try each.shared.flatMap { try next($0, at: 0) }
            for store in stores { store.take(shared) }
            let earlier = try each.earlier.flatMap { try next($0, at: 1) }
            let later = try next(each.later, at: 0)
            for chunks in [later, earlier] { for store in stores { store.take(chunks) } }
            try expect(each.rows, "\(number)", in: stores)
        }
        // Sync reads the rows from their clocks, and does not use the chunks of the transactions.
        let joiner = try harness.store(4, schema: Self.table + kind, retention: collects ? .seconds(3_600) : nil)
        defer { joiner.close() }
        for node in 0...1 {
            let served = try stores[0].serve([.versions(harness.actor(node + 1), 1...100)])
            joiner.take(served.chunks, served.empties)
        }
        #expect(try joiner.clockedCells() == stores[0].clockedCells())
    }

    @Test("row stamps: after a clock was set back, a write beats what its node has seen, and concurrent rows are not mixed")
    func clockSetBack() throws {
        let harness = StoreHarness("stamp-clock")
        let stores = try (1...2).map { try harness.store($0, schema: Self.table) }
        defer { for store in stores { store.close() } }
        stores[1].take(try write("9, 'z'", to: stores[0], at: Self.now + Self.hour))
        stores[0].take(try write(nil, to: stores[1], at: Self.now))
        try expect([], in: stores)
        stores[1].take(try write("1, 'a'", to: stores[0], at: -1))
        try expect(["1|a"], in: stores)
        let earlier = try write("9, 'a'", to: stores[0], at: Self.now + 1)
        stores[0].take(try write("2, 'b'", to: stores[1], at: Self.now + 2))
        stores[1].take(earlier)
        try expect(["2|b"], in: stores)
        stores[1].take(try write("3, 'c'", to: stores[0], at: .max))
        stores[0].take(try write("4, 'd'", to: stores[1], at: .max))
        try expect(["4|d"], in: stores)
    }

    @Test("row stamps: plain SQL still changes, deletes and inserts the row, also after its tombstone was collected")
    func plainWrites() throws {
        let harness = StoreHarness("stamp-plain")
        harness.clock.nanoseconds = Self.now * 1_000_000
        let stores = try (1...2).map { try harness.store($0, schema: Self.table, retention: .seconds(3_600)) }
        defer { for store in stores { store.close() } }
        func run(_ sql: String, gives rows: [String]) throws {
            stores[0].take(try stores[1].run(sql).chunks)
            try expect(rows, in: stores)
        }
        stores[1].take(try write("9, 'z'", to: stores[0], at: Self.now))
        try run("UPDATE t SET port = 1", gives: ["1|z"])
        try run("DELETE FROM t", gives: [])
        try run("INSERT INTO t VALUES ('x', 'a', 2, 'b')", gives: ["2|b"])
        stores[1].take(try write(nil, to: stores[0], at: Self.now + 1))
        harness.clock.nanoseconds += 2 * Self.hour * 1_000_000
        while try stores[1].maintain(.clocks) {}
        while try stores[1].maintain(.tombstones) {}
        #expect(try stores[1].clockedCells().isEmpty)
        try run("INSERT INTO t VALUES ('x', 'a', 3, 'c')", gives: ["3|c"])
    }

    @Test("row stamps: a stamp keeps the columns that its transaction did not write, and is undone by a rollback")
    func otherColumns() throws {
        let harness = StoreHarness("stamp-columns")
        let stores = try (1...2).map { try harness.store($0, schema: Self.table) }
        defer { for store in stores { store.close() } }
        stores[1].take(try stores[0].run("INSERT INTO t VALUES ('x', 'a', 1, 'kept')").chunks)
        let undone = [Statement("SAVEPOINT s"), stamp("a", at: Self.now), stamp("b", at: Self.now), Statement("ROLLBACK TO s")]
        #expect(try stores[0].transact(undone).version == nil)
        stores[1].take(try stores[0].transact([Statement("UPDATE t SET port = 2"), stamp("a", at: Self.now)]).chunks)
        try expect(["2|kept"], in: stores)
        let error = #expect(throws: StoreError.self) { try stores[0].transact([stamp("a", at: 1, in: "absent")]) }
        #expect(error?.code == .noSuchTable)
    }

    @Test("row stamps: a client that sends the same text and parameters gets a syntax error")
    func copiedByClient() throws {
        let store = try StoreHarness("stamp-client").store(schema: Self.table)
        defer { store.close() }
        let original = stamp("a", at: Self.now)
        guard case .named(var values) = original.parameters, case .blob(let bytes) = values[0].value else { throw StoreError.closed }
        values[0].value = .blob(bytes.map { $0 })
        let copy = Statement(original.sql, .named(values))
        #expect(copy == original)
        let error = #expect(throws: StoreError.self) { try store.transact([copy]) }
        #expect(error?.code == .syntaxError)
        #expect(try store.clockedCells().isEmpty)
    }
}
