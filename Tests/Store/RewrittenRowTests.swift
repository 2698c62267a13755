// Goal: a revert never reports success while it leaves rewritten values under the old definition, or leaves values out in silence.
// Method: as in `MigrationTests`.

import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct RewrittenRowTests {
    private typealias Cluster = MigrationTests.Cluster

    private static let rename = "ALTER TABLE users RENAME cents TO euros"

    @Test(
        "reverts: a change whose transaction rewrote the table's rows is refused on every host, unless it is forced",
        arguments: [
            [rename, "UPDATE users SET euros = euros / 100"], ["UPDATE users SET cents = cents / 100", rename],
            [rename, "DELETE FROM users WHERE id = 1"], [rename, "UPDATE users SET id = id + 10"],
            ["CREATE TABLE old (a)", "ALTER TABLE old RENAME TO new", "UPDATE users SET cents = 0", rename],
        ].enumerated().map { ($0, $1) })
    func refused(number: Int, statements: [String]) throws {
        let cluster = try Cluster("rewritten-\(number)")
        _ = try cluster.a.transact(statements.map { Statement($0) })
        try cluster.converge()
        let rows = try cluster.a.text("SELECT * FROM users")
        for store in [cluster.a, cluster.b] {
            let error = #expect(throws: StoreError.self) { try store.revertLastChange() }
            #expect(error?.description.contains("also updated or deleted rows of table users") == true)
        }
        _ = try cluster.b.revertSchemaChange(try #require(cluster.b.schemaHistory().entries.last).id, acceptsGaps: true)
        try cluster.converge()
        #expect(try cluster.a.text("SELECT id, name, cents FROM users") == rows)
    }

    @Test(
        "reverts: inserts, writes to new columns and other tables, and writes that were rolled back are no obstacle",
        arguments: [
            ["INSERT INTO users VALUES (9, 'new', 0)"], ["ALTER TABLE users ADD copy", "UPDATE users SET copy = name"],
            ["DELETE FROM other"], ["SAVEPOINT s", "UPDATE users SET cents = 0", "ROLLBACK TO s"],
        ].enumerated().map { ($0, $1) })
    func accepted(number: Int, statements: [String]) throws {
        let cluster = try Cluster("not-rewritten-\(number)")
        try cluster.a.run("CREATE TABLE other (id INTEGER PRIMARY KEY)", "INSERT INTO other VALUES (1)")
        _ = try cluster.a.transact((statements + [Self.rename]).map { Statement($0) })
        try cluster.converge()
        _ = try cluster.b.revertLastChange()
        #expect(try cluster.b.text("SELECT cents FROM users WHERE id < 4") == ["100", "200", "300"])
    }

    @Test("column reverts: the notice counts the value of a row whose key has changed since the drop")
    func changedKey() throws {
        let a = try Cluster("changed-key").a
        try a.run("ALTER TABLE users DROP name")
        try a.run("UPDATE users SET id = 7 WHERE id = 2")
        let notices = try a.revertLastChange().results[0].notices
        #expect(notices.contains { $0.hasPrefix("1 archived values") && $0.contains("another key") })
        #expect(try a.text("SELECT ifnull(name, '-') FROM users") == ["user 1", "user 3", "-"])
    }

    @Test("type changes: a row counts once against the limit of a transaction", arguments: [600, 1_100])
    func countsOnce(rows: Int) throws {
        let a = try StoreHarness("counts-once-\(rows)").shared(1) { $0.largestTransaction = 1_000 }
        try a.run("CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER)")
        for half in [0, rows / 2] { try a.fill("t", rows / 2, with: "i + \(half), 1") }
        let staged = ReservedNames.conversionColumn
        func convert() throws {
            try a.run(
                "ALTER TABLE t ADD \(staged) TEXT", "UPDATE t SET \(staged) = n || '!'", "ALTER TABLE t ALTER n TYPE TEXT",
                "UPDATE t SET n = \(staged)", "ALTER TABLE t DROP \(staged)")
        }
        guard rows < 1_000 else {
            #expect(#expect(throws: StoreError.self) { try convert() }?.description.contains("a type change cannot be split") == true)
            return
        }
        try convert()
        #expect(try a.text("SELECT DISTINCT n FROM t") == ["1!"])
        #expect(throws: StoreError.self) { try a.run("UPDATE t SET n = 2", "UPDATE t SET n = 3") }
    }
}
