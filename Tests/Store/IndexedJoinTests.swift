// Goal: an index on an expression or a virtual column does not change the result of an outer join.
// Method: joins that search such an index, and that have several unmatched rows.

import Testing

@testable import PatinaStore

@Suite struct IndexedJoinTests {
    private static let schema = """
        CREATE TABLE a (id INTEGER PRIMARY KEY, n);
        CREATE TABLE b (id INTEGER PRIMARY KEY, n, doubled AS (n + n));
        CREATE INDEX by_expression ON b (n * 2);
        CREATE INDEX by_column ON b (doubled);
        """

    @Test("outer joins: each unmatched row has its own value of what is indexed", arguments: ["RIGHT", "FULL"], ["b.n * 2", "b.doubled"])
    func unmatchedRows(join: String, indexed: String) throws {
        let store = try StoreHarness("indexed-join-\(join)-\(indexed.count)").store(1, schema: Self.schema)
        for sql in ["INSERT INTO a VALUES (1, 2)", "INSERT INTO b VALUES (1, 1), (2, 2), (3, 3)"] { _ = try store.run(sql) }
        #expect(try store.text("SELECT \(indexed) FROM a \(join) JOIN b ON a.n = \(indexed) ORDER BY b.id") == ["2", "4", "6"])
    }
}
