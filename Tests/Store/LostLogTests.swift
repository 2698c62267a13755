import Foundation
import PatinaProtocol
import Testing

@testable import PatinaStore

/// WALs that are deleted, moved, truncated or overwritten under a store, and what is left beside a database.
@Suite("Lost log")
struct LostLogTests {
    enum Harm: CaseIterable {
        case deletedLog, deletedIndex, movedLog, replacedLog, emptied, cut, cutAndGoneOn, overwritten
    }

    private func harm(_ kind: Harm, _ files: DatabaseFolder, _ store: Store, old: Data) throws {
        let log = URL(filePath: files.path + "-wal")
        switch kind {
        case .deletedLog: try FileManager.default.removeItem(at: log)
        case .deletedIndex: try FileManager.default.removeItem(atPath: files.path + "-shm")
        case .movedLog: try FileManager.default.moveItem(at: log, to: URL(filePath: files.path + "-elsewhere"))
        case .replacedLog:
            try FileManager.default.removeItem(at: log)
            try old.write(to: log)
        case .emptied: #expect(truncate(log.path, 0) == 0)
        case .cut: #expect(truncate(log.path, 60_000) == 0)
        case .cutAndGoneOn:
            store.lookAfterFile()
            #expect(truncate(log.path, 60_000) == 0)
            try store.run("INSERT INTO t VALUES (1000, 'behind the hole')", "DELETE FROM t WHERE id = 1")
        case .overwritten:
            let file = try FileHandle(forWritingTo: log)
            try file.write(contentsOf: Data(repeating: 7, count: old.count))
            try file.close()
        }
    }

    @Test("lost log: all that was acknowledged is there after the next start", arguments: Harm.allCases, [false, true])
    func everything(_ kind: Harm, isRead: Bool) throws {
        let files = try DatabaseFolder()
        let store = try files.makeStore()
        for row in 1...20 { try store.run("INSERT INTO t VALUES (\(row), randomblob(3000))") }
        let old = try Data(contentsOf: URL(filePath: files.path + "-wal"))
        let checkpointer = try store.makeCheckpointer()
        // Nothing that is written now is checkpointed while a reader is open.
        let reader = try Plain(files.path)
        if isRead {
            _ = reader.run("BEGIN")
            #expect(reader.run("SELECT count(*) FROM t") == "20\n")
        }
        _ = try checkpointer.run()
        for row in 21...60 { try store.run("INSERT INTO t VALUES (\(row), randomblob(3000))") }
        store.lookAfterFile()
        #expect(store.failure == nil)
        try harm(kind, files, store, old: old)
        if kind != .cutAndGoneOn { try store.run("INSERT INTO t VALUES (1000, 'late')", "DELETE FROM t WHERE id = 1") }
        let rows = try store.rows("SELECT id, v FROM t ORDER BY id")
        store.lookAfterFile()
        let problem = try #require(store.failure?.description)
        #expect(problem.contains("start the agent again"), "\(problem)")
        #expect(throws: StoreError.self) { try store.run("INSERT INTO t VALUES (1001, 'refused')") }
        checkpointer.close()
        store.close()
        let again = try files.open()
        defer { again.close() }
        #expect(again.actor == store.actor)
        #expect(rows.count == 60)
        #expect(try again.rows("SELECT id, v FROM t ORDER BY id") == rows)
        try again.expectSound()
    }

    @Test("lost log: a log that is wholly in the database may be cut")
    func unneeded() throws {
        let files = try DatabaseFolder()
        let store = try files.makeStore()
        defer { store.close() }
        for row in 1...20 { try store.run("INSERT INTO t VALUES (\(row), randomblob(3000))") }
        let checkpointer = try store.makeCheckpointer()
        defer { checkpointer.close() }
        #expect(try checkpointer.run().waitingPages == 0)
        #expect(truncate(files.path + "-wal", 0) == 0)
        store.lookAfterFile()
        try store.run("INSERT INTO t VALUES (21, 'goes on')")
        store.lookAfterFile()
        #expect(store.failure == nil)
        let again = try files.killed().open()
        defer { again.close() }
        #expect(try again.text("SELECT count(*) FROM t") == ["21"])
    }

    @Test("lost log: where a copy of a lost database lies, no empty one begins", arguments: [false, true])
    func savedCopy(isEmptied: Bool) throws {
        let files = try DatabaseFolder()
        let store = try files.makeStore()
        try store.run("INSERT INTO t VALUES (1, 'kept')")
        try FileManager.default.removeItem(atPath: files.path)
        if isEmptied { _ = FileManager.default.createFile(atPath: files.path, contents: nil) }
        store.lookAfterFile()
        store.close()
        let saved = "\(files.path).saved-\(store.generation)"
        for _ in 0..<2 {
            let error = #expect(throws: StoreError.self) { try files.open() }
            #expect(error?.description.contains(saved) == true, "\(String(describing: error))")
        }
        // As it says.
        _ = rename(saved, files.path)
        let again = try files.open()
        defer { again.close() }
        #expect(again.actor == store.actor)
        #expect(try again.text("SELECT v FROM t") == ["kept"])
        #expect(again.keptFiles.allSatisfy { $0.path.contains("-wal.saved-") }, "\(again.keptFiles)")
    }

    @Test("lost log: the log of a database that is gone is kept, and named at each start")
    func logAlone() throws {
        let files = try DatabaseFolder()
        let store = try files.makeStore()
        defer { store.close() }
        try store.run("INSERT INTO t VALUES (1, 'only in the log')")
        let killed = try files.killed()
        let log = try Data(contentsOf: URL(filePath: killed.path + "-wal"))
        try FileManager.default.removeItem(atPath: killed.path)
        for _ in 0..<2 {
            let again = try killed.open()
            #expect(again.keptFiles.map(\.path) == [killed.path + "-wal.saved-1"])
            again.close()
        }
        #expect(try Data(contentsOf: URL(filePath: killed.path + "-wal.saved-1")) == log)
    }

    // MARK: Rights

    @Test("rights: new files are for owner and group, and those that were there keep theirs", arguments: [nil, 0o600, 0o644])
    func rights(given: Int?) throws {
        let files = try DatabaseFolder()
        if let given {
            #expect(FileManager.default.createFile(atPath: files.path, contents: nil, attributes: [.posixPermissions: given]))
        }
        let store = try files.makeStore()
        try store.run("INSERT INTO t VALUES (1, 1)")
        let (expected, companion) = (given ?? 0o640, (given ?? 0o640) & 0o640)
        for name in ["db", "db-wal", "db-shm"] { #expect(try files.rights(name) == expected, "\(name)") }
        for name in ["db.lock", "db.reservation"] { #expect(try files.rights(name) == companion, "\(name)") }
        _ = try Backup.write(.file(files.path), to: files.directory + "/backup")
        #expect(try files.rights("backup") == companion)
        try FileManager.default.removeItem(atPath: files.path)
        store.lookAfterFile()
        store.close()
        #expect(try files.rights("db.saved-1") == expected)
        // An earlier release made the files beside it accessible to all users.
        #expect(
            FileManager.default.createFile(atPath: files.directory + "/backup.lock", contents: nil, attributes: [.posixPermissions: 0o666]))
        try files.open("backup").close()
        #expect(try files.rights("backup.lock") == companion)
        _ = try Backup.restore(files.directory + "/backup", to: files.directory + "/restored", as: .fresh)
        #expect(try files.rights("restored") == companion)
    }

    // MARK: What is written before a transaction ends

    @Test("log: a transaction that is larger than the memory is whole after a crash of the process")
    func spilled() throws {
        let files = try DatabaseFolder()
        let store = try files.makeStore()
        defer { store.close() }
        let connection = store.connection
        try connection.sparingMemory { () throws(StoreError) in
            try connection.execute("PRAGMA cache_size = 20")
            try connection.execute("BEGIN")
            try connection.execute("CREATE TABLE plain (id INTEGER PRIMARY KEY, v)")
            for row in 1...300 { try connection.execute("INSERT INTO plain VALUES (\(row), hex(randomblob(1000)))") }
            try connection.execute("UPDATE plain SET v = id || v")
            try connection.execute("COMMIT")
        }
        let killed = try files.killed()
        let plain = try Plain(killed.path)
        #expect(plain.run("SELECT count(*), sum(v LIKE id || '%') FROM plain") == "300|300\n")
        #expect(plain.run("PRAGMA integrity_check") == "ok\n")
    }

    @Test("schema work: a step over large rows ends after some megabytes, and deleting writes no zeros")
    func largeRows() throws {
        let files = try DatabaseFolder()
        let store = try files.makeStore()
        defer { store.close() }
        #expect(try store.connection.integer("PRAGMA secure_delete") == 2)
        for row in 1...24 { try store.run("INSERT INTO t VALUES (\(row), randomblob(1000000))") }
        let schema = "DROP TABLE IF EXISTS t; CREATE TABLE other (id INTEGER PRIMARY KEY, v)"
        _ = try store.applySchema([SchemaFile(path: "s", text: schema)], allowDestructive: true)
        var (free, most) = (try store.connection.integer("PRAGMA freelist_count"), Int64(0))
        while try store.upkeep().hasMore {
            let now = try store.connection.integer("PRAGMA freelist_count")
            (free, most) = (now, max(most, now - free))
        }
        #expect(free > 24 * 240)
        #expect((1...2 * 1_024 + 64).contains(most), "\(most) pages in one step")
    }

    @Test("lost log: one that is deleted after a kill is reported, one that another program moved is not (runs that ended well before it)")
    func told() throws {
        for runs in 0...2 {
            let files = try DatabaseFolder()
            for run in 0..<runs {
                let store = try files.makeStore()
                for number in 0..<20 { try store.run("INSERT INTO t VALUES (\(run * 100 + number), 'kept')") }
                store.close()
            }
            let store = try files.makeStore()
            defer { store.close() }
            #expect(store.notes == [], "after a clean end")
            for number in 1_000..<1_020 { try store.run("INSERT INTO t VALUES (\(number), 'last')") }
            let (deleted, moved) = (try files.killed(), try files.killed())
            #expect(unlink(deleted.path + "-wal") == 0)
            let after = try deleted.open()
            defer { after.close() }
            #expect(after.notes.count == 1 && after.notes[0].contains("write-ahead log was deleted"), "\(runs): \(after.notes)")
            // The last connection checkpoints the WAL.
            #expect(try Plain(moved.path).run("SELECT 1 FROM t WHERE v = 1") == "")
            let whole = try moved.open()
            defer { whole.close() }
            #expect(whole.notes == [], "\(runs)")
            #expect(try whole.text("SELECT count(*) FROM t") == ["\(runs * 20 + 20)"])
        }
    }
}
