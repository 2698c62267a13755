// Goal: an index on an expression or a virtual column does not change the result of an outer join.
// Method: joins that search such an index, and that have several unmatched rows.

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

    @Test(
        "outer joins: each unmatched row has its own indexed value", arguments: ["RIGHT", "FULL", "right -- all of b\nouter"],
        ["b.n * 2", "b.doubled"])
    func unmatchedRows(join: String, indexed: String) throws {
        let store = try StoreHarness("indexed-join-\(join.count)-\(indexed.count)").store(1, schema: Self.schema)
        for sql in ["INSERT INTO a VALUES (1, 2)", "INSERT INTO b VALUES (1, 1), (2, 2), (3, 3)"] { _ = try store.run(sql) }
        #expect(try store.text("SELECT \(indexed) FROM a \(join) JOIN b ON a.n = \(indexed) ORDER BY b.id") == ["2", "4", "6"])
    }

    @Test("outer joins: the result stays right when SQLite recompiles one, and other statements still read values from indexes")
    func recompiled() throws {
        let connection = try Connection.scratch()
        let rows = "INSERT INTO a VALUES (1, 2); INSERT INTO b VALUES (1, 1), (2, 2), (3, 3)"
        for sql in (Self.schema + rows).split(separator: ";") { try connection.execute(String(sql)) }
        let join = try connection.prepareUncached("SELECT sum(b.doubled) FROM a RIGHT JOIN b ON a.n = b.doubled")
        let program = try connection.prepareUncached("EXPLAIN SELECT n * 2 FROM b ORDER BY n * 2")
        var opcodes: [String] = []
        while try program.step() { opcodes.append(program.text(1)) }
        #expect(opcodes.contains("Column") && !opcodes.contains("Multiply"))
        try connection.execute("ALTER TABLE a ADD COLUMN other")
        #expect(try join.step() && join.integer(0) == 12)
    }
}
