// Goal: a wall clock that is wrong for a while expires nothing early, and expiry resumes afterwards.
// Method: stores in memory with a manual wall clock and a manual steady clock.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol
@testable import PatinaStore

@Suite struct ClockDoubtTests {
    private static let schema = "CREATE TABLE t (id INTEGER PRIMARY KEY, v)"

    private final class Host {
        private let harness = StoreHarness(StoreLocation.uniqueName("clock-doubt"))
        private let steady = ManualClock()
        private let anchor: MemoryAnchor
        private(set) var store: Store

        /// The retention is 7 days.
        ///
        /// - Parameter days: how long the host has been running, which is long enough by default to trust its clock.
        init(runningFor days: Double = 100) throws {
            harness.clock.nanoseconds = 1_700_000_000_000_000_000
            var options = StoreOptions()
            (options.simulated, options.tombstoneRetention) = (true, .seconds(7 * 86_400))
            options.wallClock = { [clock = harness.clock] in clock.nanoseconds }
            anchor = try MemoryAnchor(name: harness.name)
            store = try Store(.memory(name: harness.name), options: options)
            _ = try store.applySchema([SchemaFile(path: "s", text: schema)])
            try store.watchClock { [steady] in steady.nanoseconds }
            try wait(days: days)
        }

        deinit { store.close() }

        func jump(days: Double) { harness.clock.nanoseconds += Int64(days * 86_400e9) }

        func wait(days: Double) throws {
            jump(days: days)
            steady.nanoseconds += Int64(days * 86_400e9)
            while try store.maintain(.vacuum) {}
        }

        func restart(clockMovedBy days: Double) throws {
            store.close()
            jump(days: days)
            steady.nanoseconds = 0
            store = try Store(store.location, options: store.options)
            try store.watchClock { [steady] in steady.nanoseconds }
        }

        func isRepeated(_ key: String) throws -> Bool {
            try store.transact([Statement("INSERT INTO t (v) VALUES (1)")], key: RequestKey(key)).isRepeated
        }

        /// Runs a pass, and returns whether a tombstone has been collected.
        func collects() throws -> Bool {
            for task in [MaintenanceTask.clocks, .tombstones] { while try store.maintain(task) {} }
            return try CollectedTombstones(of: #require(store.catalog.table(named: "t")), store.connection).length > 0
        }
    }

    @Test("clock doubt: a jump forward expires no key, and a day of running time does (over a restart)", arguments: [false, true])
    func keys(restarts: Bool) throws {
        let host = try Host()
        _ = try host.isRepeated("first")
        if restarts { try host.restart(clockMovedBy: 2) } else { host.jump(days: 2) }
        _ = try host.isRepeated("second")
        try host.wait(days: 0.6)
        try host.restart(clockMovedBy: 0)
        _ = try host.isRepeated("third")
        #expect(try host.isRepeated("first"))
        try host.wait(days: 0.6)
        _ = try host.isRepeated("fourth")
        #expect(try !host.isRepeated("first"))
    }

    @Test("clock doubt: a key that was dated by a slow clock survives the correction (over a restart)", arguments: [false, true])
    func slowClock(restarts: Bool) throws {
        let host = try Host()
        host.jump(days: -2)
        _ = try host.isRepeated("first")
        if restarts { try host.restart(clockMovedBy: 2) } else { host.jump(days: 2) }
        _ = try host.isRepeated("second")
        #expect(try host.isRepeated("first"))
    }

    @Test("clock doubt: a jump forward collects no tombstone, and a retention later it goes (over a restart)", arguments: [false, true])
    func tombstones(restarts: Bool) throws {
        let host = try Host()
        try host.store.run("INSERT INTO t VALUES (1, 1)")
        try host.store.run("DELETE FROM t")
        if restarts { try host.restart(clockMovedBy: 30) } else { host.jump(days: 30) }
        #expect(try !host.collects())
        try host.wait(days: 6)
        #expect(try !host.collects())
        host.jump(days: -30)
        try host.wait(days: 1.1)
        #expect(try host.collects())
    }

    @Test("clock doubt: a new database with a fast clock keeps the tombstones that it receives")
    func newDatabase() throws {
        let (peer, host) = (try Host(runningFor: 0), try Host(runningFor: 0))
        try host.restart(clockMovedBy: 0)
        peer.jump(days: -30)
        host.store.take(try peer.store.run("INSERT INTO t VALUES (1, 1)").chunks + peer.store.run("DELETE FROM t").chunks)
        #expect(try !host.collects())
        try host.wait(days: 7)
        #expect(try host.collects())
    }

    @Test("slow clock: a deletion and a reinsertion are dated after what they replace (rows)", arguments: [1, 5_000])
    func deletion(rows: Int) throws {
        let (peer, host) = (try Host(), try Host())
        host.jump(days: -30)
        let numbers = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < \(rows))"
        let insertion = try peer.store.run("\(numbers) INSERT INTO t SELECT i, i FROM n")
        host.store.take(insertion.chunks)
        let deletion = try host.store.run("DELETE FROM t")
        #expect(deletion.timestamp > insertion.timestamp && deletion.chunks.allSatisfy { $0.timestamp == deletion.timestamp })
        peer.store.take(deletion.chunks)
        #expect(try peer.store.text("SELECT count(*) FROM t") == ["0"])
        let again = try host.store.run("INSERT INTO t VALUES (1, 'again')")
        #expect(again.timestamp >= deletion.timestamp)
        peer.store.take(again.chunks)
        #expect(try peer.store.text("SELECT v FROM t") == ["again"])
        try host.restart(clockMovedBy: 0)
        #expect(try host.store.run("INSERT INTO t VALUES (0, 0)").timestamp < insertion.timestamp, "the hybrid clock is not dragged along")
        for each in [peer, host] { try each.store.expectSound() }
    }

    @Test("clock doubt: it lasts as long as the jump, the largest of many jumps counts, and damaged bytes do no harm")
    func duration() {
        let second: Int64 = 1_000_000_000
        var doubt = ClockDoubt(saved: [0], wall: 0, steady: 0)
        #expect(!doubt.applies(to: .seconds(1_000)))
        for size in (81...100).reversed() { doubt.observe(wall: doubt.wall + Int64(size) * second, steady: 0) }
        doubt.observe(wall: doubt.wall + 99 * second, steady: 99 * second)
        #expect(doubt.applies(to: .seconds(1_000)) && !doubt.applies(to: .seconds(99)))
        doubt.observe(wall: doubt.wall + second, steady: 100 * second)
        #expect(!doubt.applies(to: .seconds(1_000)) && doubt.save().count < 10)
        for byte in [UInt8(0x00), 0x7F, 0xFF] {
            var damaged = ClockDoubt(saved: Array(repeating: byte, count: 100), wall: .max, steady: 0)
            damaged.observe(wall: .min, steady: .max)
            _ = damaged.save()
        }
    }
}
