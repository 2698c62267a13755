import CSQLite
import Testing

@testable import PatinaStore

/// A change to many tables must not make SQLite read its schema again for each of them.
@Suite("Changes to many tables")
struct ManyTablesTests {
    private static func files(_ count: Int, _ definition: (Int) -> String) -> [SchemaFile] {
        [SchemaFile(path: "schema.sql", text: (0..<count).map(definition).joined(separator: ";\n"))]
    }

    /// Counts the statements of a change after which SQLite loads its whole schema.
    private func schemaLoads(tables: Int, _ change: (Int) -> String) throws -> Int {
        let store = try StoreHarness("many-tables-\(tables)-\(change(0))").store()
        defer { store.close() }
        _ = try store.applySchema(Self.files(tables) { "CREATE TABLE t\($0) (id TEXT NOT NULL PRIMARY KEY, a, b)" })
        try store.run("INSERT INTO t1 VALUES ('k', 1, 2)")
        let loads = UnsafeMutablePointer<Int>.allocate(capacity: 1)
        loads.initialize(to: 0)
        defer { loads.deallocate() }
        sqlite3_trace_v2(
            store.connection.handle, UInt32(SQLITE_TRACE_STMT),
            { _, loads, statement, _ in
                let sql = sqlite3_sql(OpaquePointer(statement)).map { String(cString: $0) } ?? ""
                if sql.hasPrefix("PRAGMA writable_schema = ON") || sql.hasPrefix("ALTER TABLE") {
                    loads?.assumingMemoryBound(to: Int.self).pointee += 1
                }
                return 0
            }, loads)
        _ = try store.applySchema(Self.files(tables, change), allowDestructive: true)
        sqlite3_trace_v2(store.connection.handle, 0, nil, nil)
        try store.finishUpkeep()
        try store.expectSound()
        return loads.pointee
    }

    @Test(
        "the number of schema loads does not depend on the number of tables",
        arguments: [
            "CREATE TABLE t# (id TEXT NOT NULL PRIMARY KEY, a, b, c)", "CREATE TABLE t# (id TEXT NOT NULL PRIMARY KEY, a, b CHECK (b > 0))",
            "CREATE TABLE t# (id TEXT NOT NULL PRIMARY KEY, a)", "DROP TABLE IF EXISTS t#",
        ])
    func loads(definition: String) throws {
        let counts = try [8, 16].map { try schemaLoads(tables: $0) { definition.replacing("#", with: "\($0)") } }
        #expect(counts[0] > 0 && counts[0] == counts[1])
    }
}
