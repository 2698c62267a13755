// Goal: pages that SQLite writes to the log before a transaction ends do no harm, whatever becomes of the transaction.
// Method: caches of a few pages, in files beside another program, and on a simulated disk that is full at times.

import CSQLite
import PatinaProtocol
import PatinaSimDisk
import Testing

@testable import PatinaSQLite
@testable import PatinaStore

@Suite("Spilled pages")
struct SpilledPagesTests {
    private static let numbers = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 400)"

    /// A connection like the writing one, with a cache of ten pages and a table of some hundred.
    private func open(_ location: StoreLocation, coalescesWALWrites: Bool) throws -> Connection {
        let connection = try Connection(location, readOnly: false, userStatementLimit: 0, coalescesWALWrites: coalescesWALWrites)
        for setting in ["journal_mode = WAL", "wal_autocheckpoint = 0", "temp_store = MEMORY", "cache_size = 10", "cache_spill = ON"] {
            try connection.execute("PRAGMA \(setting)")
        }
        try connection.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, n, filling)")
        try connection.execute("INSERT INTO t \(Self.numbers) SELECT i, 0, zeroblob(900) FROM n")
        try connection.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        return connection
    }

    private func spilledPages(_ connection: Connection) -> Int32 {
        var (spilled, most): (Int32, Int32) = (0, 0)
        sqlite3_db_status(connection.handle, SQLITE_DBSTATUS_CACHE_SPILL, &spilled, &most, 1)
        return spilled
    }

    @Test(
        "spilled pages: what another program commits after a transaction was taken back stays as it is",
        arguments: ["VACUUM", "UPDATE t SET n = 5"])
    func takenBack(statement: String) throws {
        let files = try DatabaseFolder()
        let connection = try open(.file(files.path), coalescesWALWrites: true)
        defer { connection.close() }
        let other = try Plain(files.path)
        try connection.execute("BEGIN IMMEDIATE")
        try connection.execute("UPDATE t SET n = 1")
        #expect(spilledPages(connection) > 15)
        try connection.execute("ROLLBACK")
        #expect(other.run(statement) == "")
        let sum: Int64 = statement == "VACUUM" ? 0 : 5 * 400
        #expect(try connection.integer("SELECT sum(n) FROM t") == sum)
        #expect(other.run("PRAGMA integrity_check") == "ok\n")
        #expect(other.run("SELECT sum(n) FROM t") == "\(sum)\n")
    }

    @Test("spilled pages: where the disk was full for a while, a transaction is committed whole or not at all")
    func fullDisk() throws {
        let disk = SimulatedDisk(random: Random(seed: 1)) { 1_780_000_000_000_000_000 }
        let front = try #require(WALWriterVFS(below: disk.vfsName))
        defer { withExtendedLifetime(front) {} }
        let connection = try open(.virtual(vfs: front.name, path: "db"), coalescesWALWrites: false)
        defer { connection.close() }
        try connection.execute("BEGIN IMMEDIATE")
        try connection.execute("UPDATE t SET n = 1 WHERE id <= 200")
        #expect(spilledPages(connection) > 15)
        // Reading needs no free space.
        disk.faults.capacity = 0
        #expect(try connection.integer("SELECT sum(n) FROM t") == 200)
        disk.faults.capacity = nil
        try connection.execute("COMMIT")
        #expect(try connection.integer("SELECT sum(n) FROM t") == 200)
        // Writing does, and whatever failed is not committed in part.
        try connection.execute("BEGIN IMMEDIATE")
        try connection.execute("UPDATE t SET n = 2 WHERE id <= 200")
        disk.faults.capacity = 0
        #expect(throws: StoreError.self) { try connection.execute("UPDATE t SET n = 3 WHERE id > 200") }
        disk.faults.capacity = nil
        _ = try? connection.execute("COMMIT")
        connection.rollBack()
        disk.endProcess()
        let again = try Connection(disk.location("db"), readOnly: false, userStatementLimit: 0)
        defer { again.close() }
        #expect(try again.integer("SELECT sum(n) FROM t") == 200)
        #expect(try again.integer("SELECT count(*) FROM pragma_integrity_check WHERE integrity_check = 'ok'") == 1)
    }

    @Test("spilled pages: a merge that finds the disk full reports it, and succeeds once there is space")
    func fullDiskInMerge() throws {
        let disk = SimulatedDisk(random: Random(seed: 1)) { 1_780_000_000_000_000_000 }
        var options = StoreOptions()
        options.simulated = true
        options.identity = StoreHarness("").actor(2)
        let store = try Store(disk.location("db"), options: options)
        defer { store.close() }
        let old = "CREATE TABLE t (id INTEGER PRIMARY KEY, v)"
        let new = "\(old); CREATE TABLE u (id INTEGER PRIMARY KEY, v)"
        let writer = try StoreHarness("spilled-full").store(1, schema: new)
        defer { writer.close() }
        _ = try store.applySchema([SchemaFile(path: "s", text: old)])
        store.take(try writer.run("INSERT INTO u \(Self.numbers) SELECT i, zeroblob(500) FROM n").chunks)
        _ = try store.applySchema([SchemaFile(path: "s", text: new)])
        for setting in ["cache_size = 10", "cache_spill = ON", "wal_checkpoint(TRUNCATE)"] {
            try store.connection.execute("PRAGMA \(setting)")
        }
        disk.faults.capacity = 0
        do {
            _ = try store.upkeep()
            Issue.record("there was room")
        } catch { #expect(error.isOutOfSpace, "\(error)") }
        disk.faults.capacity = nil
        try store.finishUpkeep()
        #expect(try store.text("SELECT count(*) FROM u") == ["400"])
        try store.expectSound()
    }
}
