import Foundation
import PatinaProtocol
import Testing

@testable import PatinaStore

/// Database files that are written to without SQLite, or have two names, while a store is open.
@Suite("Overwritten file")
final class OverwrittenFileTests {
    private let directory: URL
    private static let schema = "CREATE TABLE i (id INTEGER PRIMARY KEY, v)"

    init() throws {
        directory = FileManager.default.temporaryDirectory.appendingPathComponent("patina-store-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
    }

    deinit { try? FileManager.default.removeItem(at: directory) }

    private func path(_ name: String = "db") -> String { directory.appendingPathComponent(name).path }

    private func open(_ name: String = "db") throws -> Store {
        var options = StoreOptions()
        options.cacheKiB = 2_048
        options.leavesCheckpoints = true
        return try Store(.file(path(name)), options: options)
    }

    private func makeStore() throws -> Store {
        let store = try open()
        _ = try store.applySchema([SchemaFile(path: "s", text: Self.schema)])
        store.lookAfterFile()
        return store
    }

    private func fill(_ store: Store, _ rows: ClosedRange<Int>) throws {
        for row in rows { try store.run("INSERT INTO i VALUES (\(row), hex(randomblob(1500)))") }
    }

    @Test("WAL index: finds the frames that hold a page as the WAL does, in its first region and after it")
    func framesOfPages() throws {
        let store = try makeStore()
        defer { store.close() }
        for row in 1...18 { try store.run("INSERT INTO i VALUES (\(row), zeroblob(1000000))") }
        let (index, log) = (try #require(WALIndex(store.connection)), try #require(store.connection.logFile))
        let pages = (0..<index.frames).compactMap { WALHeader.readPage(log, ofFrame: Int64($0), pageBytes: index.pageBytes) }
        try #require(pages.count > 4_200)
        let wanted = [1, pages[4_061], pages[4_062], pages[pages.count - 1]]
        let found = index.frames(in: 5..<index.frames, holding: wanted)
        #expect(found.map { Int($0.frame) } == pages.indices.filter { $0 >= 5 && wanted.contains(pages[$0]) })
        #expect(found.allSatisfy { pages[Int($0.frame)] == $0.page })
    }

    /// As `cp` does it: the file stays, its content goes.
    private func overwrite(with content: Data) throws {
        let file = try FileHandle(forWritingTo: URL(filePath: path()))
        try file.truncate(atOffset: 0)
        try file.write(contentsOf: content)
        try file.close()
    }

    enum Moment: CaseIterable { case idle, beforeTheLogBeginsAnew, beforeCheckpoint, beforeTheEnd }

    @Test("overwritten file: an old copy put over the file is noticed before anything is written into it", arguments: Moment.allCases)
    func oldCopy(moment: Moment) throws {
        let store = try makeStore()
        let checkpointer = try store.makeCheckpointer()
        try fill(store, 1...60)
        _ = try checkpointer.run()
        let old = try Data(contentsOf: URL(filePath: path()))
        try fill(store, 61...120)
        _ = try checkpointer.run()
        try store.run("UPDATE i SET v = 'new' WHERE id > 50")
        let isWhole = moment == .beforeTheLogBeginsAnew
        if isWhole { _ = try checkpointer.run() }
        store.lookAfterFile()
        #expect(store.failure == nil)
        try overwrite(with: old)
        switch moment {
        case .idle: break
        case .beforeTheLogBeginsAnew: try store.run("INSERT INTO i VALUES (1000, 'late')")
        case .beforeCheckpoint: #expect(try checkpointer.run() == .empty)
        case .beforeTheEnd: store.close()
        }
        store.lookAfterFile()
        #expect(store.failure?.description.contains("was overwritten while the agent had it open") == true)
        #expect(throws: StoreError.self) { try store.run("INSERT INTO i VALUES (1001, 'refused')") }
        checkpointer.close()
        store.close()
        #expect(try Data(contentsOf: URL(filePath: path())) == old)
        let again = try open()
        defer { again.close() }
        #expect(again.actor == store.actor)
        #expect(try again.rows("SELECT count(*) FROM i") == [[.integer(60)]])
        try again.expectSound()
    }

    @Test("overwritten file: what is in the log is saved when the file is cut off")
    func truncated() throws {
        let store = try makeStore()
        try fill(store, 1...20)
        #expect(truncate(path(), 0) == 0)
        store.lookAfterFile()
        let saved = "db.saved-\(store.generation)"
        #expect(store.failure?.description.contains("all of its data is saved in \(path(saved))") == true)
        store.close()
        let again = try open(saved)
        defer { again.close() }
        #expect(again.actor == store.actor)
        #expect(try again.rows("SELECT count(*) FROM i") == [[.integer(20)]])
        try again.expectSound()
    }

    @Test("overwritten file: checkpoints, VACUUM and other work of other programs are no reason for an alarm")
    func otherPrograms() throws {
        let store = try makeStore()
        defer { store.close() }
        let checkpointer = try store.makeCheckpointer()
        defer { checkpointer.close() }
        let foreign = try Plain(path())
        let work = [
            "PRAGMA wal_checkpoint", "VACUUM", "PRAGMA wal_checkpoint(TRUNCATE)", "REINDEX", "PRAGMA wal_checkpoint(RESTART)", "ANALYZE",
            "PRAGMA integrity_check",
        ]
        for round in 0..<70 {
            try fill(store, (round * 20 + 1)...(round * 20 + 20))
            if round % 3 == 0 { try store.run("DELETE FROM i WHERE id % 2 = 0") }
            if round % 4 == 1 { _ = try checkpointer.run() }
            if round % 5 == 2 { _ = try store.finishCheckpoint() }
            if round % 2 == 0 { store.lookAfterFile() }
            _ = foreign.run(work[round % work.count])
            if round % 3 == 1 { store.lookAfterFile() }
            #expect(store.failure == nil, "round \(round)")
        }
        try store.expectSound()
    }

    @Test("overwritten file: a hard link is refused while the database is open, and harmless otherwise")
    func hardLink() throws {
        let store = try makeStore()
        try fill(store, 1...3)
        try FileManager.default.linkItem(atPath: path(), toPath: path("link"))
        let error = #expect(throws: StoreError.self) { try open("link") }
        #expect(error?.description.contains("another agent has this database open through a hard link") == true)
        try fill(store, 4...6)
        store.lookAfterFile()
        #expect(store.failure == nil)
        store.close()
        let second = try open("link")
        defer { second.close() }
        #expect(try second.rows("SELECT count(*) FROM i") == [[.integer(6)]])
        try second.expectSound()
    }
}
