// Goal: tables and columns that two nodes create under one temporary name stay apart, unless they also get the same final name.
// Method: stores migrate without contact, and then exchange their versions.

import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct TemporaryNameTests {
    private func stores(_ name: String, rows: Int = 3) throws -> (StoreHarness, Store, Store) {
        let harness = StoreHarness("temporary-\(name)-\(rows)")
        let (a, b) = (try harness.shared(1), try harness.shared(2))
        try a.run("CREATE TABLE users (id INTEGER PRIMARY KEY, name TEXT)", "CREATE TABLE orders (id INTEGER PRIMARY KEY, total INTEGER)")
        try a.fill("users", rows, with: "i, 'user ' || i")
        try a.fill("orders", rows, with: "i, 10 * i")
        try harness.converge(a, b)
        return (harness, a, b)
    }

    private func replace(_ table: String, columns: String) -> [Statement] {
        [
            "CREATE TABLE tmp (\(columns))", "INSERT INTO tmp SELECT * FROM \(table)", "DROP TABLE \(table)",
            "ALTER TABLE tmp RENAME TO \(table)",
        ].map { Statement($0) }
    }

    @Test("temporary names: unrelated tables both survive, also when they are replaced again", arguments: [3, 60], ["PRIMARY KEY", ""])
    func tables(rows: Int, key: String) throws {
        let (harness, a, b) = try stores("tables-\(key.count)", rows: rows)
        let expected = try a.text("SELECT * FROM users") + a.text("SELECT * FROM orders")
        for _ in 0..<2 {
            let index = Statement("CREATE INDEX by_total ON orders (total)")
            _ = try a.transact(replace("orders", columns: "id INTEGER \(key), total INTEGER") + [index])
            a.take(try b.transact(replace("users", columns: "id INTEGER \(key), name TEXT UNIQUE")).chunks)
            try harness.converge(a, b)
            #expect(try a.text("SELECT * FROM users ORDER BY id") + a.text("SELECT * FROM orders ORDER BY id") == expected)
            #expect(try a.sharedSchemaStatus().lost.isEmpty && a.sharedSchemaStatus().unseen.isEmpty)
            let indexes = "SELECT name FROM sqlite_schema WHERE type = 'index' AND tbl_name IN ('users', 'orders') ORDER BY 1"
            #expect(try a.text(indexes) == b.text(indexes))
        }
    }

    @Test("temporary names: unrelated columns both survive, with what depends on them", arguments: [3, 60])
    func columns(rows: Int) throws {
        let (harness, a, b) = try stores("columns", rows: rows)
        for (store, name, factor) in [(a, "twice", 2), (b, "thrice", 3)] {
            try store.run(
                "ALTER TABLE orders ADD scratch INTEGER", "UPDATE orders SET scratch = \(factor) * total",
                "ALTER TABLE orders ADD next_\(name) AS (scratch + 1)", "CREATE INDEX by_\(name) ON orders (scratch)",
                "ALTER TABLE orders RENAME scratch TO \(name)")
        }
        try harness.converge(a, b)
        #expect(
            try a.text("SELECT twice, next_twice, thrice, next_thrice FROM orders INDEXED BY by_thrice WHERE id = 1") == ["20|21|30|31"])
        #expect(try a.sharedSchemaStatus().lost.isEmpty)
        try a.run(
            "ALTER TABLE orders ADD scratch INTEGER", "UPDATE orders SET scratch = -twice", "ALTER TABLE orders DROP twice CASCADE",
            "ALTER TABLE orders RENAME scratch TO twice")
        try harness.converge(a, b)
        #expect(try b.text("SELECT twice FROM orders WHERE id = 1") == ["-20"])
    }

    @Test("temporary names: the same migration on both sides gives one table")
    func sameMigration() throws {
        let (harness, a, b) = try stores("same")
        for store in [a, b] { _ = try store.transact(replace("users", columns: "id INTEGER PRIMARY KEY, name TEXT")) }
        try harness.converge(a, b)
        #expect(try a.declaredSchema().visibleTables.count == 2 && a.text("SELECT count(*) FROM users") == ["3"])
        #expect(try a.schemaHistory().divergentRenames.isEmpty)
    }

    @Test("temporary names: another node's table that keeps the name loses nothing")
    func keptName() throws {
        let (harness, a, b) = try stores("kept")
        let create = "CREATE TABLE tmp (id INTEGER PRIMARY KEY, v, w)"
        try a.run(create, "INSERT INTO tmp VALUES (1, 2, 3)", "ALTER TABLE tmp DROP w", "ALTER TABLE tmp RENAME TO other")
        try b.run(create, "INSERT INTO tmp VALUES (1, 4, 5)")
        try harness.converge(a, b)
        #expect(try a.text("SELECT * FROM other, tmp") == ["1|2|1|4|5"])
    }

    @Test("temporary names: foreign keys, deferred checks and reverts follow the table")
    func references() throws {
        let (harness, a, b) = try stores("references")
        try a.run("CREATE TABLE notes (user INTEGER REFERENCES users)")
        let dangling = replace("orders", columns: "id INTEGER PRIMARY KEY, total REFERENCES users DEFERRABLE INITIALLY DEFERRED")
        #expect(throws: StoreError.self) { try a.transact(dangling) }
        _ = try a.transact(replace("users", columns: "id INTEGER PRIMARY KEY, name TEXT"))
        try harness.converge(a, b)
        for store in [a, b] {
            try store.run("INSERT INTO notes VALUES (1)")
            #expect(throws: StoreError.self) { try store.run("INSERT INTO notes VALUES (9)") }
        }
        for entry in try b.schemaHistory().entries.suffix(3).reversed() { _ = try b.revertSchemaChange(entry.id) }
        try harness.converge(a, b)
        #expect(try a.declaredSchema().table(named: "users")?.id.hasPrefix("users@") == true && a.sharedSchemaStatus().lost.isEmpty)
    }

    @Test("temporary names: a migration that is refused at its commit leaves nothing behind")
    func refused() throws {
        let (harness, a, b) = try stores("refused")
        let statements = replace("users", columns: "id INTEGER PRIMARY KEY, name TEXT UNIQUE")
        a.migrations.broker = { claim throws(StoreError) in
            guard claim.stage != .commit else { throw .interrupted }
            return MigrationClaim.Grant(notices: [], peers: [], holding: [])
        }
        a.migrations.terms = .declared
        #expect(throws: StoreError.self) { try a.transact(statements) }
        try harness.converge(a, b)
        a.migrations.broker = nil
        _ = try a.transact(statements)
        try harness.converge(a, b)
        #expect(try b.text("SELECT count(*) FROM users") == ["3"])
    }
}
