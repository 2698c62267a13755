// Goal: commits beside a held snapshot find their place in the log's file, and the zeros that are put there cost no commit.
// Method: a real database, whose files are opened as a crash would leave them.

import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct LogHeadroomTests {
    @Test("headroom: it is made for a log that grows, once, and commits between the appends outlive a crash")
    func growing() throws {
        let folder = try DatabaseFolder()
        let store = try folder.makeStore()
        let headroom = try #require(LogHeadroom(database: folder.path) { _ in true })
        var size: Int64 { CopyFile.size(folder.path + "-wal") ?? 0 }
        var used: Int64 { LogIndex(store.connection)?.bytes ?? 0 }
        let before = size
        for _ in 0..<2 { headroom.keep(ahead: used) }
        #expect(size == before)

        try store.run("INSERT INTO t VALUES (0, 'first')")
        var appends = 0
        // The first of them make the file longer themselves.
        headroom.keep(ahead: used) {
            appends += 1
            if appends <= 9 { #expect(throws: Never.self) { try store.run("INSERT INTO t VALUES (\(appends), zeroblob(30000))") } }
        }
        let grown = size
        #expect(grown >= before + LogHeadroom.stepBytes)
        try store.run("INSERT INTO t VALUES (10, 'last')")
        headroom.keep(ahead: used)
        #expect(size == grown)

        let left = try folder.killed()
        let opened = try left.open()
        #expect(try opened.connection.integer("SELECT count(*) FROM t") == 11)
        withExtendedLifetime(left) {}
    }

    @Test("headroom: making a copy keeps it, where commits sync and the file system gains by it", arguments: [true, false])
    func whileCopying(commitsSync: Bool) throws {
        let folder = try DatabaseFolder()
        let store = try folder.makeStore()
        try store.run("WITH s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < 900) INSERT INTO t SELECT i, zeroblob(999) FROM s")
        var options = store.options
        options.synchronous = commitsSync ? .full : .normal
        let source = CopySource(store.location, options)
        var size: Int64 { CopyFile.size(folder.path + "-wal") ?? 0 }
        _ = source.perform(.make(isFirst: true))
        try store.run("INSERT INTO t VALUES (0, 'meanwhile')")
        let before = size
        guard case .made(_, false, _) = source.perform(.make(isFirst: false)) else { throw StoreError.closed }
        let isKept = commitsSync && LogHeadroom(database: folder.path) != nil
        #expect(size == before + (isKept ? LogHeadroom.stepBytes : 0))
    }
}
