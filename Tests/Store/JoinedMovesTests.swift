// Goal: a checkpoint writes neighbours together, and counts no page as moved whose write has failed.
// Method: a front before the database's file counts the writes, and refuses one of them.

import CSQLite
import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct JoinedMovesTests {
    private typealias Counter = FileFront<(writes: Int, refused: Int)>
    private static let rows =
        "WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < 100) SELECT i, zeroblob(3000) FROM s"

    /// The outcome is nil when it has failed.
    private func checkpoint(_ store: Store, refusing refused: Int = 0) throws -> (outcome: Checkpointer.Outcome?, writes: Int) {
        let file = try #require(store.connection.databaseFile)
        let front = Counter(before: file, (0, refused)) { methods in
            methods.xShmLock = { file, number, count, action in
                Counter(of: file).steppingAside(file) { $0.pointee.xShmLock(file, number, count, action) }
            }
            methods.xWrite = { file, bytes, size, offset in
                let front = Counter(of: file)
                front.state.writes += 1
                return front.state.writes == front.state.refused ? SQLITE_FULL : front.below.pointee.xWrite(file, bytes, size, offset)
            }
        }
        defer { front.remove(from: file) }
        return (try? store.moveLog(), front.state.writes)
    }

    /// Without its log.
    private func rowsInFile(_ folder: DatabaseFolder) throws -> Int64 {
        let file = try Connection(.immutable(folder.path), readOnly: true, userStatementLimit: 0)
        defer { file.close() }
        return try file.integer("SELECT count(*) FROM t WHERE (SELECT * FROM pragma_integrity_check) = 'ok'")
    }

    @Test("checkpoint: whichever write fails, nothing counts as moved; a hundred pages take few writes", arguments: [false, true])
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
            #expect(LogIndex(store.connection)?.moved == 0)
            refused += 1
        }
        #expect((5...15).contains(refused))
        #expect(try rowsInFile(folder) == (shrinks ? 80 : 100))
    }

    @Test("checkpoint: one beside the writer moves a log of several regions, and tells the next log from it")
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

    @Test("checkpoint: the last page is not waited for when a commit has replaced it meanwhile")
    func overtaken() throws {
        let folder = try DatabaseFolder()
        let store = try folder.makeStore()
        try store.run("INSERT INTO t \(Self.rows)")
        let reader = try store.makeReader()
        let cursor = try reader.prepare(Statement("SELECT id FROM t"))
        _ = try cursor.next()
        let code = store.connection.joiningMoves {
            #expect((try? store.connection.execute("UPDATE t SET v = randomblob(3000) WHERE id = 100")) != nil)
            return sqlite3_wal_checkpoint_v2(store.connection.handle, nil, SQLITE_CHECKPOINT_PASSIVE, nil, nil)
        }
        #expect(code == SQLITE_OK)
        cursor.finish()
        _ = try store.moveLog()
        #expect(try rowsInFile(folder) == 100)
    }

    @Test("checkpoint: one that a reader cuts short writes each page at once")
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
}
