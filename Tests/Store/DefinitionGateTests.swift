// Goal: no statement notices that a large table lags behind its declaration, and the others continue during its rebuild.
// Method: a store merges a peer's DDL, and its rebuild does not advance until the test lets it.

import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct DefinitionGateTests {
    private static let unaffected = [
        "SELECT count(*) FROM users", "SELECT * FROM other WHERE note = 'users'", "DELETE FROM users WHERE id = 1",
        "SELECT *, note AS users FROM other",
    ]

    private func guarded(_ name: String) throws -> MigrationTests.Cluster {
        let cluster = try MigrationTests.Cluster("gate-\(name)", rows: 60)
        try cluster.a.run("CREATE TABLE other (id INTEGER PRIMARY KEY, note)")
        try cluster.converge()
        try cluster.b.migrations.guardDefinitions()
        return cluster
    }

    private func error(of sql: String, in store: Store) -> StoreError? {
        do throws(StoreError) { _ = try store.transact([Statement(sql)]) } catch { return error }
        return nil
    }

    @Test(
        "definitions: a statement waits if it needs the rebuild, and only then",
        arguments: [
            (
                "ALTER TABLE users DROP name",
                [
                    "SELECT * FROM users", "SELECT u.* FROM 'users' u", "SELECT name__dropped FROM users",
                    "INSERT INTO users VALUES (70, 1)",
                    "INSERT INTO other SELECT * FROM main.users", "SELECT name FROM pragma_table_info('users')",
                    "DELETE FROM users RETURNING *", "SELECT 1 FROM users NATURAL JOIN other", "SELECT * FROM other, (users)",
                ], ["INSERT INTO users (id, cents) VALUES (70, 1)", "UPDATE users SET cents = cents * 2"]
            ),
            (
                "ALTER TABLE users ALTER cents TYPE TEXT", ["DELETE FROM users WHERE cents < 500", "SELECT max(\"CENTS\") FROM users"],
                ["UPDATE users SET name = 'x'"]
            ),
            (
                "CREATE UNIQUE INDEX i ON users (name)",
                ["INSERT INTO users (name) VALUES ('user 2')", "UPDATE OR FAIL users SET name = 'x'"],
                ["SELECT * FROM users", "UPDATE users SET cents = 1", "INSERT INTO other (note) SELECT name FROM users"]
            ),
            ("ALTER TABLE users ALTER name SET NOT NULL", ["INSERT INTO users (id) VALUES (70)"], ["SELECT * FROM users"]),
            (
                "ALTER TABLE users ADD twice AS (2 * id) STORED", ["SELECT twice FROM users"],
                ["INSERT INTO users (id, name) VALUES (70, 'x')"]
            ),
            ("CREATE INDEX i ON users (name)", [], ["SELECT * FROM users", "INSERT INTO users VALUES (70, 'x', 1)"]),
        ] as [(String, [String], [String])])
    func waits(change: String, waiting: [String], running: [String]) throws {
        let cluster = try guarded("\(change.utf8.count)-\(waiting.count)")
        let b = cluster.b
        b.take(try cluster.a.run(change).chunks)
        // The commit has published the gap, so that no reader can see the one without the other.
        for sql in waiting { #expect(b.migrations.gate.current.refusal(of: Statement(sql)) == .rebuildPending, "\(sql)") }
        for sql in waiting { #expect(error(of: sql, in: b) == .rebuildPending, "\(sql)") }
        for sql in running + Self.unaffected { #expect(error(of: sql, in: b) == nil, "\(sql)") }
        #expect(try b.sharedSchemaStatus().pending.count == 1)
        if !waiting.isEmpty { #expect(try b.schemaInCreationOrder().table(named: "users") == b.declaredSchema().table(named: "users")) }
        try b.finishUpkeep()
        try b.migrations.guardDefinitions()
        #expect(b.migrations.gate.current.isEmpty)
    }

    @Test("definitions: a migration rebuilds the table instead of waiting")
    func migration() throws {
        let cluster = try guarded("migration")
        let b = cluster.b
        b.take(try cluster.a.run("ALTER TABLE users ALTER cents TYPE TEXT").chunks)
        _ = try b.transact(
            ["CREATE TABLE kinds (kind)", "INSERT INTO kinds SELECT DISTINCT typeof(cents) FROM users"].map { Statement($0) })
        #expect(try b.text("SELECT kind FROM kinds") == ["text"])
    }

    @Test("definitions: a statement is refused at once if the rebuild has failed")
    func failure() throws {
        let cluster = try guarded("failure")
        let folder = try DatabaseFolder()
        let full = try cluster.harness.shared(4, at: .file(folder.path)) { $0.sharedSchema.rebuildReserve = 1 << 60 }
        try cluster.harness.converge(cluster.a, full)
        full.take(try cluster.a.run("ALTER TABLE users DROP name").chunks)
        try full.finishUpkeep()
        try full.migrations.guardDefinitions()
        #expect(error(of: "SELECT * FROM users", in: full) == .rebuildFailed)
        #expect(error(of: "UPDATE users SET cents = 1", in: full) == nil)
    }
}
