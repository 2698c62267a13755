import CSQLite
import Foundation
import PatinaProtocol
import Testing

@testable import PatinaStore

/// Goal: indexes and stored columns that other code computed are rebuilt, and a row that cannot be indexed never stops the store.
@Suite("Derived data")
final class DerivedDataTests {
    private let folder: DatabaseFolder

    init() throws { folder = try DatabaseFolder() }

    private func open(_ schema: String, _ name: String = "db") throws -> Store {
        let store = try folder.open(name)
        _ = try store.applySchema([SchemaFile(path: "s", text: schema)])
        return store
    }

    /// Plays a SQLite whose `abs` always answers 7, even where ours raises an error.
    private func replaceFunction(of connection: Connection) {
        let flags = SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS
        sqlite3_create_function_v2(connection.handle, "abs", 1, flags, nil, { call, _, _ in sqlite3_result_int(call, 7) }, nil, nil, nil)
    }

    /// Runs statements in a store with that other SQLite. The stamp says so unless `keepsStamp`.
    @discardableResult
    private func writeWithOtherSQLite(_ schema: String, _ statement: String, keepsStamp: Bool = false) throws -> [Chunk] {
        let store = try open(schema)
        defer { store.close() }
        replaceFunction(of: store.connection)
        let chunks = try store.run(statement).chunks
        if !keepsStamp { try store.write { () throws(StoreError) in try DerivedStamp.remove(store.connection) } }
        return chunks
    }

    private static let indexed = "CREATE TABLE t (id INTEGER PRIMARY KEY, v); CREATE INDEX i ON t (abs(v))"
    /// SQLite 3.53 finds an entry by itself when only the value of an expression differs. It cannot find one that is missing.
    private static let partial = "CREATE TABLE t (id INTEGER PRIMARY KEY, v); CREATE INDEX i ON t (v) WHERE abs(v) < 5"
    private static let overflow = "-9223372036854775807 - 1"

    /// Each has a table `t` and a condition that uses its derived data.
    private static let shapes: [(schema: String, condition: String)] = [
        (indexed, "abs(v) = 1"),
        ("CREATE TABLE t (id INTEGER PRIMARY KEY, v); CREATE INDEX i ON t (v DESC, id) WHERE abs(v) < 5", "abs(v) < 5 AND v = -1"),
        ("CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v, g AS (abs(v))) WITHOUT ROWID; CREATE INDEX i ON t (g)", "g = 1"),
        ("CREATE TABLE t (id TEXT NOT NULL, v, g AS (abs(v)), UNIQUE (v, id), UNIQUE (g DESC, id), PRIMARY KEY (id))", "g = 1"),
        ("CREATE TABLE t (id INTEGER PRIMARY KEY, w, v, g AS (abs(v)) STORED); CREATE INDEX i ON t (g)", "g = 1"),
    ]

    @Test("derived data: what another SQLite computed is rebuilt at opening, without a new version", arguments: shapes)
    func rebuilt(schema: String, condition: String) throws {
        try writeWithOtherSQLite(schema, "INSERT INTO t (id, v) VALUES (1, -1), (2, -9)")
        let store = try open(schema)
        #expect(try store.text("SELECT id FROM t WHERE \(condition)") == ["1"])
        #expect(store.ledger.head(of: store.actor) == 1 && store.derivedDataProblems.isEmpty && store.hasDerivedDataEvents)
        try store.expectSound()
        store.close()
        let again = try open(schema)
        #expect(!again.hasDerivedDataEvents, "the next opening rebuilds nothing")
    }

    @Test("derived data: a row that raises an error is reported, and deleting it brings everything back", arguments: shapes)
    func failingRow(schema: String, condition: String) throws {
        try writeWithOtherSQLite(schema, "INSERT INTO t (id, v) VALUES (1, -1), (2, \(Self.overflow))")
        try open(schema).close()
        let store = try open(schema)
        // A virtual column fails by itself, and in its index.
        #expect(store.derivedDataProblems.count == (schema.contains("g AS") && !schema.contains("STORED") ? 2 : 1))
        #expect(store.takeDerivedDataEvents().contains { $0.contains("\"id\" = ") && $0.contains("2") && $0.contains("integer overflow") })
        #expect(try store.text("SELECT id FROM t WHERE id = 1 AND \(condition)") == ["1"])
        try store.run("DELETE FROM t WHERE id = 2")
        _ = try store.applySchema([SchemaFile(path: "s", text: schema)])
        #expect(store.derivedDataProblems.isEmpty)
        let indexes = "SELECT count(*), count(sql) FROM sqlite_schema WHERE type = 'index' AND tbl_name = 't'"
        #expect(try store.text(indexes) == open(schema, "fresh").text(indexes))
        #expect(try store.text("SELECT id FROM t WHERE \(condition)") == ["1"])
        try store.expectSound()
    }

    @Test("derived data: an opening by a build that ignores the stamp makes the next one rebuild")
    func earlierBuild() throws {
        try writeWithOtherSQLite(Self.indexed, "INSERT INTO t VALUES (1, -1)", keepsStamp: true)
        try Connection.beside(.file(folder.path)).execute("UPDATE __patina_meta SET value = value + 1 WHERE key = 'generation'")
        #expect(try open(Self.indexed).text("SELECT id FROM t WHERE abs(v) = 1") == ["1"])
    }

    @Test("derived data: a unique index of an existing database that no longer holds is suspended")
    func uniqueViolation() throws {
        let plain = try Connection.beside(.file(folder.path))
        for sql in ["CREATE TABLE own (v)", "CREATE INDEX u ON own (abs(v))", "INSERT INTO own VALUES (1), (-1)"] { try plain.execute(sql) }
        try plain.editSchema { () throws(StoreError) in
            try plain.execute("UPDATE sqlite_schema SET sql = 'CREATE UNIQUE INDEX u ON own (abs(v))' WHERE name = 'u'")
        }
        plain.close()
        let store = try folder.open()
        #expect(store.derivedDataProblems.count == 1 && store.takeDerivedDataEvents().contains { $0.contains("UNIQUE") })
        #expect(try store.text("SELECT count(*) FROM own WHERE abs(v) = 1") == ["2"])
    }

    @Test("derived data: a suspended index is forgotten when the schema no longer declares it")
    func undeclared() throws {
        try writeWithOtherSQLite(Self.indexed, "INSERT INTO t VALUES (2, \(Self.overflow))")
        #expect(try open(Self.indexed).derivedDataProblems.count == 1)
        #expect(try open("CREATE TABLE t (id INTEGER PRIMARY KEY, v)").derivedDataProblems.isEmpty)
        #expect(try folder.open().derivedDataProblems.isEmpty)
    }

    @Test("derived data: under a shared schema, a reload retries a suspended index, also after its table was renamed")
    func sharedSchema() throws {
        let harness = StoreHarness("derived-shared")
        let first = try harness.shared(1, at: .file(folder.path))
        try first.run("CREATE TABLE t (id INTEGER PRIMARY KEY, v)", "CREATE INDEX i ON t (abs(v))")
        replaceFunction(of: first.connection)
        try first.run("INSERT INTO t VALUES (2, \(Self.overflow))")
        try first.write { () throws(StoreError) in try DerivedStamp.remove(first.connection) }
        first.close()
        let store = try harness.shared(1, at: .file(folder.path))
        try store.run("ALTER TABLE t RENAME TO u")
        _ = try store.applySchema([])
        #expect(store.derivedDataProblems.count == 1)
        try store.run("DELETE FROM u")
        _ = try store.applySchema([])
        #expect(try store.text("SELECT tbl_name FROM sqlite_schema WHERE name = 'i'") == ["u"] && store.derivedDataProblems.isEmpty)
    }

    @Test("derived data: a corrupt index is rebuilt and the write retried", arguments: ["alone", "together", "merge"])
    func corrupt(way: String) throws {
        let inserted = try writeWithOtherSQLite(Self.partial, "INSERT INTO t VALUES (1, -1), (2, -2)", keepsStamp: true)
        #expect(try DatabaseCheck.run(path: folder.path).violations.contains { $0.contains("missing from index i") })
        let store = try open(Self.partial)
        let deletion = "DELETE FROM t WHERE id = 1"
        switch way {
        case "alone": try store.run(deletion)
        case "together":
            var waiting = ["INSERT INTO t VALUES (3, 3)", deletion][...]
            let results = store.transactTogether { waiting.popFirst().map { SharedTransaction([Statement($0)]) } }
            #expect(try results.map { try $0.get().version } == [2, 3])
        default:
            let peer = try open(Self.partial, "peer")
            peer.take(inserted)
            store.take(try peer.run(deletion).chunks)
        }
        #expect(store.failure == nil)
        #expect(try store.text("SELECT id FROM t INDEXED BY i WHERE abs(v) < 5 AND v < 0") == ["2"])
        try store.expectSound()
    }

    @Test("derived data: an index entry without a row does not fail the transactions that share the commit")
    func entryWithoutRow() throws {
        let schema = "CREATE TABLE t (id INTEGER PRIMARY KEY, v, w); CREATE INDEX i ON t (v) WHERE abs(v) > 5"
        try writeWithOtherSQLite(schema, "INSERT INTO t VALUES (1, 1, 0), (2, 9, 0)", keepsStamp: true)
        let store = try open(schema)
        try store.run("DELETE FROM t WHERE id = 1")
        var waiting = ["INSERT INTO t VALUES (3, 3, 0)", "UPDATE t INDEXED BY i SET w = w + 1 WHERE abs(v) > 5 AND v > 0"][...]
        let results = store.transactTogether { waiting.popFirst().map { SharedTransaction([Statement($0)]) } }
        #expect(try results.map { try $0.get().version } == [3, 4])
        #expect(store.takeDerivedDataEvents().contains { $0.contains("rebuilt all indexes") })
        #expect(try store.text("SELECT w FROM t ORDER BY id") == ["1", "0"])
        try store.expectSound()
    }

    @Test("derived data: an index that no rebuild fixes fails the write, a bounded number of rebuilds later")
    func hopeless() throws {
        let store = try open(Self.partial)
        // Only a DELETE expects rows to be in the index.
        let unstable: @convention(c) (OpaquePointer?, Int32, UnsafeMutablePointer<OpaquePointer?>?) -> Void = { call, _, _ in
            let database = sqlite3_context_db_handle(call)
            let statements = sequence(first: sqlite3_next_stmt(database, nil)) { $0.map { sqlite3_next_stmt(database, $0) } }
            let deletes = statements.contains { sqlite3_stmt_busy($0) != 0 && String(cString: sqlite3_sql($0)).hasPrefix("DELETE") }
            sqlite3_result_int(call, deletes ? 0 : 7)
        }
        sqlite3_create_function_v2(
            store.connection.handle, "abs", 1, SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS, nil, unstable, nil, nil, nil)
        try store.run("INSERT INTO t VALUES (1, 1)")
        for _ in 0..<3 { #expect(throws: StoreError.self) { try store.run("DELETE FROM t WHERE id = 1") } }
        #expect(store.failure == nil && store.takeDerivedDataEvents().contains { $0.contains("still corrupt") })
        try store.run("INSERT INTO t VALUES (2, 2)")
    }

    @Test("derived data: db check names the index and the row, and restore and install accept such a backup")
    func checkedAndRestored() throws {
        try writeWithOtherSQLite(Self.indexed, "INSERT INTO t VALUES (1, -1), (2, \(Self.overflow))", keepsStamp: true)
        #expect(try DatabaseCheck.run(path: folder.path).violations.contains { $0.contains("index i") && $0.contains("\"id\" = 2") })
        let backup = folder.directory + "/backup"
        _ = try Backup.write(.file(folder.path), to: backup)
        _ = try Backup.restore(backup, to: folder.path, as: .ofDatabase)
        #expect(try open(Self.indexed).derivedDataProblems.count == 1)
        #expect(try DatabaseCheck.run(path: folder.path).violations.count == 1)

        let source = try SnapshotSource(of: .file(backup), temporaryFile: folder.directory + "/source")
        let sink = try SnapshotSink(byteCount: source.byteCount, fingerprint: source.fingerprint, file: folder.directory + "/sink")
        while let piece = try source.next(atMost: 1 << 20) { try sink.append(piece) }
        let empty = try folder.open("empty")
        try empty.install(sink)
        #expect(empty.derivedDataProblems.count == 1)
    }
}
