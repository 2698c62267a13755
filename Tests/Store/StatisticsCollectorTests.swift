import PatinaProtocol
import Testing

@testable import PatinaSQLite
@testable import PatinaStore

@Suite struct StatisticsCollectorTests {
    private func withStore(_ name: String, _ body: (Store) throws -> Void) throws {
        let schema = """
            CREATE TABLE big (id TEXT PRIMARY KEY NOT NULL, state, gone, owner, flag) WITHOUT ROWID;
            CREATE INDEX by_state ON big (state); CREATE INDEX by_gone ON big (gone); CREATE INDEX by_owner ON big (owner, state);
            CREATE TABLE plain (id INTEGER PRIMARY KEY NOT NULL, v)
            """
        let store = try StoreHarness(name).store(schema: schema) { $0.simulated = false }
        defer { store.close() }
        try store.run("INSERT INTO plain VALUES (0, 0)")
        try body(store)
        try store.expectSound()
    }

    private func fill(_ store: Store, _ range: ClosedRange<Int>) throws {
        try store.run(
            "INSERT INTO big SELECT value, 'done', iif(value % 20, NULL, value), 1, 0 "
                + "FROM generate_series(\(range.lowerBound), \(range.upperBound))")
    }

    /// Returns the number of steps that had a table.
    @discardableResult
    private func pass(_ store: Store) throws -> Int {
        var steps = 0
        while try store.collectStatistics() { steps += 1 }
        return steps
    }

    @Test("statistics: all tables get them once one is large, and no index looks as costly as a scan")
    func collected() throws {
        try withStore("statistics-collected") { store in
            try fill(store, 1...999)
            try pass(store)
            #expect(try !store.connection.hasStatistics())
            try fill(store, 1_000...2_000)
            for _ in 0..<2 { try pass(store) }
            let found = try store.text("SELECT coalesce(idx, tbl), stat FROM sqlite_stat1 ORDER BY 1")
            #expect(found == ["big|2000 1", "by_gone|2000 20", "by_owner|2000 200 200", "by_state|2000 200", "plain|1000"])
            #expect(try !store.connection.hasForeignStatistics())
            let common = ["state", "gone", "owner"].map { store.replica.tally?.activity.commonValues.value(ofColumn: $0, in: "big") }
            #expect(common == [.text("done"), .null, nil])
        }
    }

    @Test("statistics: a table is analyzed after enough changes, and readers reload only if an estimate has changed much")
    func refreshed() throws {
        try withStore("statistics-refreshed") { store in
            try fill(store, 1...2_100)
            for _ in 0..<2 { try pass(store) }
            let (version, catalog) = (try store.connection.integer("PRAGMA schema_version"), store.catalog)
            try fill(store, 2_101...2_599)
            #expect(try pass(store) == 0)
            try fill(store, 2_600...2_600)
            #expect(try pass(store) == 1)
            // A sample estimates the number of rows from the shape of an index, so this must leave the indexes as they are.
            try store.run("UPDATE big SET flag = 1")
            let settled = try store.connection.integer("PRAGMA schema_version")
            #expect(try pass(store) == 1)
            #expect(try store.connection.integer("PRAGMA schema_version") == settled)
            try fill(store, 2_601...6_000)
            try pass(store)
            #expect(try store.connection.integer("PRAGMA schema_version") > version)
            try store.reloadMemory()
            #expect(store.catalog === catalog)
        }
    }

    @Test("statistics: a large table without an index is not counted, and loses the statistics of its small past")
    func uncounted() throws {
        try withStore("statistics-uncounted") { store in
            try store.run("ANALYZE", "INSERT INTO plain SELECT value, 0 FROM generate_series(1, 10000)")
            #expect(try store.text("SELECT stat FROM sqlite_stat1 WHERE tbl = 'plain'") == ["1000"])
            try pass(store)
            #expect(try store.text("SELECT stat FROM sqlite_stat1 WHERE tbl = 'plain'") == [])
        }
    }
}
