// Goal: a checkpoint counts no page as backfilled whose write failed, and does not disturb readers.
// Method: a shim on the database file counts the writes and fails one of them.

import CSQLite
import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct CheckpointWriteTests {
    private typealias Counter = FileShim<(writes: Int, refused: Int)>
    private static let rows =
        "WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < 100) SELECT i, zeroblob(3000) FROM s"

    /// The outcome is nil when it has failed.
    private func checkpoint(_ store: Store, refusing refused: Int = 0) throws -> (outcome: Checkpointer.Outcome?, writes: Int) {
        let file = try #require(store.connection.databaseFile)
        let front = Counter(before: file, (0, refused)) { methods in
            methods.xWrite = { file, bytes, size, offset in
                let front = Counter(of: file)
                front.state.writes += 1
                return front.state.writes == front.state.refused ? SQLITE_FULL : front.below.pointee.xWrite(file, bytes, size, offset)
            }
        }
        defer { front.remove(from: file) }
        return (try? store.checkpoint(), front.state.writes)
    }

    /// Without its log.
    private func rowsInFile(_ folder: DatabaseFolder) throws -> Int64 {
        let file = try Connection(.immutable(folder.path), readOnly: true, userStatementLimit: 0)
        defer { file.close() }
        return try file.integer("SELECT count(*) FROM t WHERE (SELECT * FROM pragma_integrity_check) = 'ok'")
    }

    @Test("checkpoint: whichever write fails, no frame counts as backfilled", arguments: [false, true])
    func failures(shrinks: Bool) throws {
        let folder = try DatabaseFolder()
        let store = try folder.makeStore()
        try store.run("INSERT INTO t \(Self.rows)")
        if shrinks {
            try store.run("DELETE FROM t WHERE id > 80")
            try store.connection.execute("PRAGMA incremental_vacuum")
        }
        var refused = 1
        while try checkpoint(store, refusing: refused).writes >= refused {
            #expect(WALIndex(store.connection)?.backfilled == 0)
            refused += 1
        }
        #expect(refused > 80)
        #expect(try rowsInFile(folder) == (shrinks ? 80 : 100))
    }

    @Test("checkpoint: one beside the writer moves a WAL of several regions, and distinguishes the next WAL from it")
    func besideWriter() throws {
        let folder = try DatabaseFolder()
        let store = try folder.makeStore()
        let checkpointer = try store.makeCheckpointer()
        try store.run("INSERT INTO t \(Self.rows.replacing("3000", with: "200000"))")
        let (outcome, log) = (try checkpointer.run(), checkpointer.log)
        #expect(outcome.logPages > 4_096 && outcome.waitingPages == 0)
        #expect(try rowsInFile(folder) == 100)
        try store.run("DELETE FROM t WHERE id = 1")
        #expect(checkpointer.log != log)
    }

    @Test("checkpoint: one that a reader cuts short is finished by the next")
    func heldBack() throws {
        let folder = try DatabaseFolder()
        let store = try folder.makeStore()
        try store.run("INSERT INTO t \(Self.rows)")
        let reader = try store.makeReader()
        let cursor = try reader.prepare(Statement("SELECT id FROM t"))
        _ = try cursor.next()
        try store.run("INSERT INTO t VALUES (101, zeroblob(9000))")
        let (outcome, writes) = try checkpoint(store)
        #expect(outcome?.waitingPages ?? 0 > 0 && writes >= 100)
        cursor.finish()
        #expect(try checkpoint(store).outcome?.waitingPages == 0)
        #expect(try rowsInFile(folder) == 101)
    }

    @Test("checkpoint: readers and the writer keep their snapshots when another process checkpoints (seed)", arguments: 1...3)
    func besideCheckpoints(seed: Int) throws {
        let files = try DatabaseFolder()
        let store = try files.makeStore()
        try store.run("INSERT INTO t VALUES (1, 0)")
        var random = Random(seed: UInt64(seed))
        let readers = try (0..<5).map { _ in try Plain(files.path) }
        let mover = try Plain(files.path)
        #expect(mover.run("SELECT count(*) FROM t") == "1\n")
        var seen = [Int?](repeating: nil, count: readers.count)
        for count in 1...150 {
            let place = random.below(readers.count)
            if let before = seen[place] {
                #expect(readers[place].run("SELECT count(*), max(id), (SELECT v FROM t WHERE id = 1) + 1 FROM t") == line(before))
                _ = readers[place].run("COMMIT")
                seen[place] = nil
            } else if count % 50 < 25 {
                _ = readers[place].run("BEGIN")
                #expect(readers[place].run("SELECT id FROM t ORDER BY id DESC LIMIT 1") == "\(count)\n")
                seen[place] = count
            }
            // Whatever is read then comes from the files.
            sqlite3_db_release_memory(store.connection.handle)
            let statements = ["INSERT INTO t SELECT max(id) + 1, zeroblob(900) FROM t", "UPDATE t SET v = v + 1 WHERE id = 1"]
            _ = try store.transact(statements.map { Statement($0) }) {
                if random.below(8) == 0 { _ = mover.run("PRAGMA wal_checkpoint") }
            }
            if random.below(8) == 0 { _ = mover.run("PRAGMA wal_checkpoint") }
        }
        #expect(mover.run("SELECT count(*), max(id), (SELECT v FROM t WHERE id = 1) + 1 FROM t") == line(151))
        try store.expectSound()
    }

    private func line(_ count: Int) -> String { "\(count)|\(count)|\(count)\n" }
}
