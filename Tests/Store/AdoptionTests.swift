import Foundation
import PatinaProtocol
import Testing

@testable import PatinaStore

/// Databases that were there before Patina, made by other programs.
@Suite("Adoption")
final class AdoptionTests {
    private let directory: URL
    private static let schema = """
        CREATE TABLE t (k TEXT PRIMARY KEY NOT NULL, v BLOB);
        CREATE TABLE other (a INTEGER NOT NULL, b TEXT NOT NULL, v, PRIMARY KEY (a, b));
        """

    init() throws {
        directory = FileManager.default.temporaryDirectory.appendingPathComponent("patina-adoption-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
    }

    deinit { try? FileManager.default.removeItem(at: directory) }

    private func path(_ name: String = "state.db") -> String { directory.appendingPathComponent(name).path }

    /// A database as another program leaves it.
    private func make(_ statements: String..., name: String = "state.db") throws {
        let connection = try Connection(.file(path(name)), readOnly: false, userStatementLimit: 0)
        defer { connection.close() }
        for statement in statements { try connection.execute(statement) }
    }

    private func open(_ name: String = "state.db", identity: Int = 1) throws -> Store {
        var options = StoreOptions()
        options.identity = ActorID(high: UInt64(identity) << 56 | 0x4000, low: 0x8000_0000_0000_0000)
        return try Store(.file(path(name)), options: options)
    }

    private func adopt(_ store: Store, _ schema: String = AdoptionTests.schema) throws -> SchemaReport {
        try store.applySchema([SchemaFile(path: "schema.sql", text: schema)])
    }

    /// Expects that the schema is refused, and that nothing has changed.
    private func refusal(_ schema: String = AdoptionTests.schema) throws -> String {
        let store = try open()
        defer { store.close() }
        let error = try #require(throws: StoreError.self) { try adopt(store, schema) }
        #expect(store.catalog.tables.isEmpty && store.ledger.actors.isEmpty)
        return error.description
    }

    @Test("adoption: a key may be as long as one that is written, and the refusal says how long that is")
    func longestKey() throws {
        try make(
            "CREATE TABLE t (k TEXT PRIMARY KEY NOT NULL, v BLOB)", "INSERT INTO t VALUES (replace(hex(zeroblob(491518)), '0', 'k'), 1)")
        let schema = "CREATE TABLE t (k TEXT PRIMARY KEY NOT NULL, v BLOB)"
        #expect(try refusal(schema).contains("has a key of 983036 bytes; at most 983035 can be replicated"))
        let plain = try Connection(.file(path()), readOnly: false, userStatementLimit: 0, definesGuard: true)
        try plain.execute("UPDATE t SET k = substr(k, 2)")
        plain.close()
        let store = try open()
        defer { store.close() }
        #expect(try adopt(store, schema).adoptedTables == ["t"])
        #expect(throws: StoreError.self) { try store.run("UPDATE t SET k = k || 'k'") }
        #expect(try store.run("UPDATE t SET v = 2").version == 2)
    }

    @Test("adoption: many rows become many versions, one table after another, and every one arrives")
    func manyVersions() throws {
        try make(
            "CREATE TABLE t (k TEXT PRIMARY KEY NOT NULL, v BLOB)",
            "CREATE TABLE other (a INTEGER NOT NULL, b TEXT NOT NULL, v, PRIMARY KEY (a, b))",
            "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 3000) "
                + "INSERT INTO t SELECT 'k' || i, zeroblob(3000) FROM n",
            "INSERT INTO other VALUES (1, 'x', 1.5), (1, 'y', NULL)")
        let store = try open()
        defer { store.close() }
        let report = try adopt(store)
        #expect(report.adoptedTables == ["other", "t"])
        let adoption = try #require(report.adoption)
        #expect(adoption.versions.lowerBound == 1 && adoption.versions.count >= 9)
        #expect(store.ledger.isComplete(store.actor, adoption.versions.upperBound))
        // What is kept for broadcasting is bounded, and a beginning.
        let kept = Set(adoption.chunks.map(\.id.version))
        #expect(kept == Set(1...UInt64(kept.count)) && kept.count < adoption.versions.count)
        #expect(adoption.chunks.reduce(0) { $0 + $1.body.count } <= Adoption.broadcastBytes)
        let other = try open("other.db", identity: 2)
        defer { other.close() }
        _ = try adopt(other)
        var wants: [ReadRequest.Want] = [.versions(store.actor, adoption.versions)]
        while !wants.isEmpty {
            let answer = try store.serve(wants, byteLimit: 1 << 20)
            other.take(answer.chunks, answer.empties)
            wants = answer.remaining
        }
        #expect(try other.contentFingerprint() == store.contentFingerprint())
        #expect(try store.run("INSERT INTO t VALUES ('next', NULL)").version == adoption.versions.upperBound + 1)
        try store.expectSound()
        try other.expectSound()
    }

    @Test("adoption: a value that no peer would get refuses the schema with table, key, size and the way to find such rows")
    func largeValue() throws {
        try make(
            "CREATE TABLE t (k TEXT PRIMARY KEY NOT NULL, v BLOB)", "INSERT INTO t VALUES ('a', 'x'), ('b', zeroblob(17000000)), ('c', 'y')"
        )
        let message = try refusal()
        #expect(message.hasPrefix("schema.sql:1: table 't' exists and has 17000000 bytes in column 'v' of the row ('b'); at most 15728640"))
        let query = try #require(message.split(separator: "replicated: ").last)
        let connection = try Connection(.file(path()), readOnly: false, userStatementLimit: 0)
        let found = try connection.prepareUncached(String(query))
        #expect(try found.step() && found.text(0) == "b" && !found.step())
        // The way out.
        try connection.execute("DELETE FROM t WHERE k = 'b'")
        connection.close()
        let store = try open()
        defer { store.close() }
        #expect(try adopt(store).adoption != nil)
    }

    @Test(
        "adoption: keys that cannot travel are refused",
        arguments: [
            ("INSERT INTO t VALUES (NULL, 1)", "has a row without a key"), ("INSERT INTO t VALUES (2.0, 1)", "has the key (2.0)"),
            ("INSERT INTO t VALUES (zeroblob(1000000), 1)", "has a key of 1000000 bytes"),
        ])
    func keys(insert: String, reason: String) throws {
        // Nor would SQLite let a NULL into the table as it is declared.
        try make(
            "CREATE TABLE t (k PRIMARY KEY, v)", insert, "PRAGMA writable_schema = ON",
            "UPDATE sqlite_schema SET sql = 'CREATE TABLE t (k NOT NULL PRIMARY KEY, v)' WHERE name = 't'")
        #expect(try refusal("CREATE TABLE t (k NOT NULL PRIMARY KEY, v)").contains(reason))
    }

    @Test("adoption: a database in UTF-16 is refused with the commands that convert it", arguments: ["UTF-16le", "UTF-16be"])
    func encoding(name: String) throws {
        try make("PRAGMA encoding = '\(name)'", "CREATE TABLE t (k TEXT PRIMARY KEY NOT NULL, v BLOB)", "INSERT INTO t VALUES ('ü', 1)")
        let error = try #require(throws: StoreError.self) { try open() }
        #expect(error.description.contains(name))
        let command = try #require(error.description.split(separator: "Convert it: ").last)
        try run(String(command))
        let store = try open()
        defer { store.close() }
        _ = try adopt(store)
        #expect(try store.text("SELECT * FROM t") == ["ü|1"])
    }

    private func run(_ command: String) throws {
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/bin/sh")
        process.arguments = ["-c", command]
        process.standardError = FileHandle.nullDevice
        try process.run()
        process.waitUntilExit()
    }

    @Test("adoption: free pages of a database that kept them are given back, and it gets smaller later on")
    func freePages() throws {
        try make(
            "CREATE TABLE t (k TEXT PRIMARY KEY NOT NULL, v BLOB)",
            "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2000) "
                + "INSERT INTO t SELECT 'k' || i, zeroblob(4000) FROM n",
            "DELETE FROM t WHERE k <> 'k7'")
        let store = try open()
        defer { store.close() }
        #expect(store.notes.isEmpty)
        #expect(try store.text("PRAGMA auto_vacuum") == ["2"])
        #expect(try store.connection.integer("PRAGMA page_count") < 100)
        _ = try adopt(store)
        #expect(try store.text("SELECT k FROM t") == ["k7"])
        try store.expectSound()
    }

    @Test("adoption: a database of Corrosion is taken over with its rows, and can be written")
    func corrosion() throws {
        try make(
            "CREATE TABLE t (k TEXT PRIMARY KEY NOT NULL, v BLOB)", "INSERT INTO t VALUES ('old', 1)",
            "CREATE TABLE crsql_site_id (site_id BLOB NOT NULL, ordinal INTEGER PRIMARY KEY)",
            "CREATE UNIQUE INDEX crsql_site_id_site_id ON crsql_site_id (site_id)",
            """
            CREATE TRIGGER crsql_site_id_delete_trig AFTER DELETE ON crsql_site_id WHEN OLD.ordinal != 0
            BEGIN VALUES (crsql_update_site_id(OLD.site_id, -1)); END
            """,
            "CREATE TABLE t__crsql_clock (key INTEGER NOT NULL, col_name TEXT NOT NULL, PRIMARY KEY (key, col_name)) WITHOUT ROWID",
            "CREATE INDEX corro_t__crsql_clock_site_id_dbv ON t__crsql_clock (key)",
            "CREATE TABLE t__crsql_pks (__crsql_key INTEGER PRIMARY KEY, k)", "CREATE TABLE __corro_state (key TEXT PRIMARY KEY, value)",
            """
            CREATE TRIGGER t__crsql_itrig AFTER INSERT ON t WHEN crsql_internal_sync_bit() = 0
            BEGIN VALUES (crsql_after_insert('t', NEW.k)); END
            """)
        // A schema that does not fit leaves everything as it is.
        #expect(try refusal("CREATE TABLE t (k TEXT PRIMARY KEY NOT NULL, v BLOB, w)").contains("differs"))
        let store = try open()
        defer { store.close() }
        #expect(try store.text("SELECT count(*) FROM sqlite_schema WHERE name LIKE '%crsql%'") != ["0"])
        let report = try adopt(store)
        #expect(report.notes.count == 1 && report.notes[0].contains("Corrosion"))
        #expect(try store.text("SELECT name FROM sqlite_schema WHERE name LIKE '%crsql%' OR name LIKE '%corro%'") == [])
        try store.run("INSERT INTO t VALUES ('new', 2)", "UPDATE t SET v = 3 WHERE k = 'old'")
        #expect(try store.text("SELECT * FROM t ORDER BY k") == ["new|2", "old|3"])
        try store.expectSound()
    }
}
