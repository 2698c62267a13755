import Foundation
import PatinaProtocol
import Testing

@testable import PatinaStore

/// Programs that work on the database of a running agent, which is killed then: what it acknowledged is there.
@Suite("Other programs")
struct OtherProgramsTests {
    private static let work = [
        "PRAGMA wal_checkpoint", "PRAGMA wal_checkpoint(FULL)", "PRAGMA wal_checkpoint(RESTART)", "PRAGMA wal_checkpoint(TRUNCATE)",
        "VACUUM",
        "ANALYZE", "REINDEX",
    ]

    private func expect(_ rows: Int, _ files: DatabaseFolder, _ what: String) throws {
        let killed = try files.killed()
        let again = try killed.open()
        defer { again.close() }
        #expect(again.damagedLog == nil, "\(what)")
        #expect(try again.text("SELECT count(*) FROM t") == ["\(rows)"], "\(what)")
        try again.expectSound()
    }

    @Test(
        "other programs: the WAL continues after a checkpoint, another process checkpoints the rest, and the agent is killed",
        arguments: work)
    func rest(of work: String) throws {
        let files = try DatabaseFolder()
        let store = try files.makeStore()
        defer { store.close() }
        for number in 1...40 { try store.run("INSERT INTO t VALUES (\(number), randomblob(3000))") }
        let checkpointer = try store.makeCheckpointer()
        defer { checkpointer.close() }
        // A reader of the newest rows lets everything be checkpointed, and keeps the WAL from restarting.
        let reader = try Plain(files.path)
        _ = reader.run("BEGIN")
        #expect(reader.run("SELECT count(*) FROM t") == "40\n")
        #expect(try checkpointer.run().waitingPages == 0)
        for number in 1...40 { try store.run("UPDATE t SET v = randomblob(3000) WHERE id = \(number)") }
        _ = reader.run("COMMIT")
        let foreign = try Plain(files.path)
        _ = foreign.run(work)
        _ = foreign.run("PRAGMA wal_checkpoint(TRUNCATE)")
        for number in 41...45 { try store.run("INSERT INTO t VALUES (\(number), 'acknowledged')") }
        try expect(45, files, work)
    }

    @Test(
        "other programs: an old copy that is put back through SQLite ends the store before a version is given out twice",
        arguments: [true, false])
    func restored(isIdle: Bool) throws {
        let files = try DatabaseFolder()
        let store = try files.makeStore()
        for number in 1...40 { try store.run("INSERT INTO t VALUES (\(number), 'early')") }
        let (running, copy) = (try Plain(files.path), try Plain(files.path + "-copy"))
        #expect(running.copy(over: copy))
        // Writes of others that take nothing away are none of our business.
        #expect(running.run("ANALYZE") == "")
        for number in 41...60 { try store.run("INSERT INTO t VALUES (\(number), 'late')") }
        store.lookAfterFile()
        let last = store.ledger.head(of: store.actor)
        #expect(store.failure == nil)
        #expect(copy.copy(over: running))
        if isIdle {
            store.lookAfterFile()
        } else {
            #expect(throws: StoreError.self) { try store.run("INSERT INTO t VALUES (100, 'after')") }
        }
        #expect(store.failure?.description.contains("rolled back to an earlier state") == true, "\(String(describing: store.failure))")
        store.close()
        let again = try files.open()
        defer { again.close() }
        #expect(try again.text("SELECT count(*) FROM t") == ["40"])
        try again.run("INSERT INTO t VALUES (100, 'after')")
        #expect(again.ledger.head(of: again.actor) > last, "no number is given out twice")
    }

    @Test("other programs: whatever they do, in whatever order, no row is lost when the agent is killed", arguments: 1...4)
    func any(seed: UInt64) throws {
        var random = Random(seed: seed)
        let files = try DatabaseFolder()
        let store = try files.makeStore()
        defer { store.close() }
        let checkpointer = try store.makeCheckpointer()
        defer { checkpointer.close() }
        let (foreign, reader) = (try Plain(files.path), try Plain(files.path))
        var (rows, isReading) = (0, false)
        var done: [String] = []
        for _ in 0..<60 {
            switch random.below(7) {
            case 0, 1:
                let count = random.below(12) + 1
                for _ in 0..<count {
                    rows += 1
                    try store.run("INSERT INTO t VALUES (\(rows), randomblob(2000))")
                }
                done.append("\(count) rows")
            case 2:
                try store.run("UPDATE t SET v = randomblob(2000) WHERE id % 5 = \(random.below(5))")
                done.append("update")
            case 3:
                done.append("moved: \(try checkpointer.run())")
            case 4:
                _ = reader.run(isReading ? "COMMIT" : "BEGIN")
                if !isReading { _ = reader.run("SELECT count(*) FROM t") }
                isReading.toggle()
                done.append("reading: \(isReading)")
            case 5:
                store.lookAfterFile()
                done.append("looked")
            default:
                let work = Self.work[random.below(Self.work.count)]
                _ = foreign.run(work)
                done.append(work)
            }
            #expect(store.failure == nil, "\(done)")
            if random.below(4) == 0 { try expect(rows, files, "\(done)") }
        }
    }

    @Test("other programs: a copy that lacks a version which waits for a schema is an earlier one, too")
    func restoredWithoutWaiting() throws {
        let files = try DatabaseFolder()
        let store = try files.makeStore()
        defer { store.close() }
        let schema = "CREATE TABLE t (id INTEGER PRIMARY KEY, v); CREATE TABLE later (id INTEGER PRIMARY KEY, v)"
        let peer = try StoreHarness("restored-waiting").store(2, schema: schema)
        defer { peer.close() }
        // The copy knows the peer.
        store.take(try peer.run("INSERT INTO t VALUES (1, 1)").chunks)
        try store.run("INSERT INTO t VALUES (2, 2)")
        let (running, copy) = (try Plain(files.path), try Plain(files.path + "-copy"))
        #expect(running.copy(over: copy))
        store.take(try peer.run("INSERT INTO later VALUES (1, 1)").chunks)
        #expect(store.waitingVersions == 1)
        store.lookAfterFile()
        #expect(store.failure == nil)
        #expect(copy.copy(over: running))
        store.lookAfterFile()
        #expect(store.failure?.description.contains("rolled back to an earlier state") == true, "\(String(describing: store.failure))")
    }
}
