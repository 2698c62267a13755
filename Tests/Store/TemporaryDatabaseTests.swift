import Testing

@testable import PatinaStore

@Suite struct TemporaryDatabaseTests {
    @Test("schema: ordinary tables leave the temporary database closed, which would cost every transaction")
    func staysClosed() throws {
        let store = try StoreHarness("temporary-database").store(1, schema: "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v)")
        defer { store.close() }
        try store.run("INSERT INTO t VALUES ('a', 1)")
        #expect(try store.connection.integer("SELECT count(*) FROM pragma_database_list") == 1)
    }
}
