// Goal: an index on an expression or a virtual column does not change the result of a join.
// Method: joins that search such an index, with several unmatched rows or with a constant for the indexed column.

import PatinaSQLite
import Testing

@testable import PatinaStore

@Suite struct IndexedJoinTests {
    private static let schema = """
        CREATE TABLE a (id INTEGER PRIMARY KEY, n);
        CREATE TABLE b (id INTEGER PRIMARY KEY, n, doubled AS (n + n));
        CREATE INDEX by_expression ON b (n * 2);
        CREATE INDEX by_column ON b (doubled);
        """

    @Test("outer joins: each unmatched row has its own indexed value", arguments: ["RIGHT", "FULL"], ["b.n * 2", "b.doubled"])
    func unmatchedRows(join: String, indexed: String) throws {
        let store = try StoreHarness("indexed-join-\(join.count)-\(indexed.count)").store(1, schema: Self.schema)
        for sql in ["INSERT INTO a VALUES (1, 2)", "INSERT INTO b VALUES (1, 1), (2, 2), (3, 3)"] { _ = try store.run(sql) }
        #expect(try store.text("SELECT \(indexed) FROM a \(join) JOIN b ON a.n = \(indexed) ORDER BY b.id") == ["2", "4", "6"])
    }

    @Test("joins: an indexed expression of a column that equals a constant finds its rows, also after SQLite has recompiled the join")
    func constantColumn() throws {
        let connection = try Connection.scratch()
        try connection.execute("CREATE TABLE t (id INT PRIMARY KEY, s TEXT)")
        try connection.execute("CREATE INDEX by_length ON t (length(s))")
        try connection.execute("INSERT INTO t VALUES (1, 'a'), (2, 'ab'), (3, 'cd')")
        let sql = "SELECT sum(b.id) FROM t b CROSS JOIN t a ON length(a.s) = length(b.s) WHERE a.s = 'ab'"
        let (first, recompiled) = (try connection.prepareUncached(sql), try connection.prepareUncached(sql))
        #expect(try first.step() && first.integer(0) == 5)
        #expect(try !first.step())
        try connection.execute("ALTER TABLE t ADD COLUMN other")
        #expect(try recompiled.step() && recompiled.integer(0) == 5)
    }
}
