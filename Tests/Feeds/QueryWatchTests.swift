import PatinaProtocol
import Synchronization
import Testing

@testable import PatinaFeeds
@testable import PatinaStore

/// A template learns of every change after its snapshot, and rests in proportion to its cost.
@Suite struct QueryWatchTests {
    private final class Watcher {
        private final class Count: Sendable { let value = Atomic(0) }

        let node: SubscriptionNode
        let watch: QueryWatch
        private let count = Count()

        init() throws {
            node = try SubscriptionNode(
                "CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY); CREATE TABLE u (id INTEGER NOT NULL PRIMARY KEY)")
            try node.store.connection.execute("CREATE VIEW v AS SELECT id FROM t")
            watch = QueryWatch(node.feed) { [count] in count.value.add(1, ordering: .relaxed) }
        }

        /// The reports since the last call.
        func reports() -> Int { count.value.exchange(0, ordering: .relaxed) }

        /// Returns whether the watch is complete.
        @discardableResult
        func render(_ sql: String, meanwhile: String? = nil) throws -> Bool {
            let reader = try node.store.makeReader()
            defer { reader.close() }
            watch.begin()
            if let meanwhile { try node.write(meanwhile) }
            watch.note(sql, try reader.relations())
            return watch.end()
        }
    }

    @Test("watches: one report for each snapshot, of its own tables only", arguments: ["SELECT * FROM T", "SELECT count(*) FROM [v]"])
    func reports(sql: String) throws {
        let watcher = try Watcher()
        for round in 0..<3 {
            #expect(try watcher.render(sql))
            try watcher.node.write("INSERT INTO u VALUES (\(round))")
            #expect(watcher.reports() == 0)
            try watcher.node.write("INSERT INTO t VALUES (1)")
            try watcher.node.write("DELETE FROM t")
            #expect(watcher.reports() == 1)
            #expect(watcher.node.feed.tables.isEmpty, "a resting template costs the writer nothing")
        }
    }

    @Test("watches: a commit between the snapshot and the first query of a table is reported")
    func lateTable() throws {
        let watcher = try Watcher()
        try watcher.render("SELECT * FROM t", meanwhile: "INSERT INTO t VALUES (1)")
        #expect(watcher.reports() == 1)
        try watcher.render("SELECT * FROM t", meanwhile: "INSERT INTO u VALUES (1)")
        #expect(watcher.reports() == 0)
    }

    @Test(
        "watches: the time and the node's state are not reported",
        arguments: ["SELECT unixepoch()", "SELECT CURRENT_TIMESTAMP", "SELECT * FROM sqlite_schema", "SELECT * FROM __patina_meta"])
    func incomplete(sql: String) throws {
        let watcher = try Watcher()
        #expect(try !watcher.render(sql))
        #expect(try watcher.render("SELECT id AS time FROM t"))
    }

    @Test("render schedule: slow renderings that are retried without a rest delay the next change by at most 5 seconds")
    func boundedRest() {
        var (schedule, now) = (RenderSchedule(), Instant.zero)
        for _ in 0..<10 {
            schedule.begin(now: now)
            now = now + .seconds(60)
            schedule.finish(now: now, changedOutput: false, poll: nil)
        }
        schedule.noteChange()
        #expect(schedule.due == now + .seconds(5))
    }

    @Test("render schedule: a rare change renders at once, and endless useless ones take a small share of the time")
    func schedule() throws {
        var (schedule, now, busy) = (RenderSchedule(), Instant.zero, Duration.zero)
        while now < Instant.zero + .seconds(100) {
            now = max(now, try #require(schedule.due))
            schedule.begin(now: now)
            schedule.noteChange()
            (now, busy) = (now + .milliseconds(4), busy + .milliseconds(4))
            schedule.finish(now: now, changedOutput: false, poll: nil)
        }
        #expect(busy < .seconds(5))
        now = now + .seconds(2)
        schedule.begin(now: now)
        schedule.finish(now: now + .milliseconds(4), changedOutput: false, poll: nil)
        #expect(schedule.due == nil)
        schedule.noteChange()
        #expect(try #require(schedule.due) <= now)
    }
}
