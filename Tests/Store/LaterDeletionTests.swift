import CSQLite
import PatinaProtocol
import Testing

@testable import PatinaStore

/// Rows that were deleted, forgotten, reinserted and deleted again, at a node that receives all of that in any order.
@Suite("Deletions after forgotten ones")
struct LaterDeletionTests {
    private static let hour: Int64 = 3_600_000_000_000

    private func store(_ harness: StoreHarness, _ number: Int) throws -> Store {
        var options = StoreOptions()
        options.simulated = true
        options.identity = harness.actor(number)
        options.tombstoneRetention = .seconds(10 * 3_600)
        let clock = harness.clock
        options.wallClock = { clock.nanoseconds }
        let store = try Store(.memory(name: "\(harness.name)-\(number)"), options: options)
        _ = try store.applySchema([SchemaFile(path: "s", text: "CREATE TABLE t (id TEXT NOT NULL PRIMARY KEY, v)")])
        return store
    }

    @Test("tombstones: a row that was deleted last stays deleted, in whatever order its inserts and deletions arrive", arguments: 1...3)
    func order(lives: Int) throws {
        let harness = StoreHarness("later-deletion-\(lives)")
        harness.clock.nanoseconds = 1_000 * Self.hour
        let writer = try store(harness, 1)
        defer { writer.close() }
        var versions: [[Chunk]] = []
        for life in 0..<lives {
            versions.append(try writer.run("INSERT INTO t VALUES ('a', \(life))").chunks)
            versions.append(try writer.run("DELETE FROM t").chunks)
        }
        harness.clock.nanoseconds += 11 * Self.hour
        while try writer.maintain(.clocks) {}
        while try writer.maintain(.tombstones) {}
        #expect(try writer.connection.integer("SELECT count(*) FROM t__patina_tombstone") == 0)
        versions.append(try writer.run("INSERT INTO t VALUES ('a', 'anew')").chunks)
        harness.clock.nanoseconds += Self.hour
        versions.append(try writer.run("DELETE FROM t").chunks)
        // What happened before the row was forgotten comes first, or last at who was away.
        let (old, new) = (versions.dropLast(2), versions.suffix(2))
        let orders = [old + new, old + new.reversed(), new + old, new.reversed() + old]
        for (number, order) in orders.enumerated() {
            let reader = try store(harness, 2 + number)
            defer { reader.close() }
            for chunks in order { reader.take(chunks) }
            #expect(try reader.text("SELECT v FROM t") == [], "order \(order.map { $0[0].id.version })")
            try reader.expectSound()
        }
    }

    @Test("tombstones: an old change does not resurrect a row that was reinserted and deleted since", arguments: [true, false])
    func formerLife(hasForgotten: Bool) throws {
        let harness = StoreHarness("later-deletion-former-\(hasForgotten)")
        harness.clock.nanoseconds = 1_000 * Self.hour
        let (writer, reader, away) = (try store(harness, 1), try store(harness, 2), try store(harness, 3))
        defer { for store in [writer, reader, away] { store.close() } }
        func run(_ statement: String, _ others: Store...) throws {
            let chunks = try writer.run(statement).chunks
            for store in others { store.take(chunks) }
        }
        func forget(_ store: Store) throws {
            while try store.maintain(.clocks) {}
            while try store.maintain(.tombstones) {}
        }
        for statement in ["INSERT INTO t VALUES ('a', 1)", "DELETE FROM t", "INSERT INTO t VALUES ('a', 2)"] {
            try run(statement, reader, away)
        }
        try run("DELETE FROM t", reader)
        harness.clock.nanoseconds += 11 * Self.hour
        try forget(writer)
        if hasForgotten { try forget(reader) }
        try run("INSERT INTO t VALUES ('a', 3)", reader)
        harness.clock.nanoseconds += Self.hour
        try run("DELETE FROM t", reader)
        let late = try away.run("UPDATE t SET v = 4").chunks
        for store in [writer, reader] {
            guard case .applied(_, let refused) = store.perform(.apply(chunks: late, empties: [])) else {
                Issue.record("not applied")
                return
            }
            #expect(refused.map(\.reason).first?.contains("restore that node from a backup") == true, "\(refused)")
            #expect(try store.text("SELECT v FROM t") == [])
            try store.expectSound()
        }
    }

    @Test("tombstones: what is known of forgotten ones outlives a transaction that was taken back")
    func takenBack() throws {
        let harness = StoreHarness("later-deletion-taken-back")
        harness.clock.nanoseconds = 1_000 * Self.hour
        let anchor = try MemoryAnchor(name: "\(harness.name)-1")
        defer { anchor.close() }
        var writer = try store(harness, 1)
        let away = try store(harness, 2)
        defer { for store in [writer, away] { store.close() } }
        away.take(try writer.run("INSERT INTO t VALUES ('a', 1)").chunks)
        let late = try away.run("UPDATE t SET v = 2").chunks
        try writer.run("DELETE FROM t")
        harness.clock.nanoseconds += 11 * Self.hour
        while try writer.maintain(.clocks) {}
        // As a full disk would end it.
        sqlite3_commit_hook(writer.connection.handle, { _ in 1 }, nil)
        #expect(throws: StoreError.self) { while try writer.maintain(.tombstones) {} }
        sqlite3_commit_hook(writer.connection.handle, nil, nil)
        while try writer.maintain(.tombstones) {}
        #expect(try writer.connection.integer("SELECT count(*) FROM t__patina_tombstone") == 0)
        writer.close()
        writer = try store(harness, 1)
        guard case .applied(_, let refused) = writer.perform(.apply(chunks: late, empties: [])) else {
            Issue.record("not applied")
            return
        }
        #expect(refused.count == 1)
        #expect(try writer.text("SELECT v FROM t") == [])
    }

    @Test("tombstones: that two nodes delete the same row says nothing of others")
    func deletedTwice() throws {
        let harness = StoreHarness("later-deletion-twice")
        harness.clock.nanoseconds = 1_000 * Self.hour
        let (first, second, reader) = (try store(harness, 1), try store(harness, 2), try store(harness, 3))
        defer { for store in [first, second, reader] { store.close() } }
        let inserted = try first.run("INSERT INTO t VALUES ('a', 1)").chunks
        for store in [second, reader] { store.take(inserted) }
        let deleted = try first.run("DELETE FROM t").chunks
        harness.clock.nanoseconds += 1_000_000_000
        reader.take(deleted)
        reader.take(try second.run("DELETE FROM t").chunks)
        second.take(deleted)
        let other = try first.run("INSERT INTO t VALUES ('b', 1)").chunks
        second.take(other)
        // Nothing is refused, though the change comes before the row.
        reader.take(try second.run("UPDATE t SET v = 2").chunks)
        reader.take(other)
        #expect(try reader.text("SELECT id, v FROM t") == ["b|2"])
        try reader.expectSound()
    }
}
