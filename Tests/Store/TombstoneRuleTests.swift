import PatinaProtocol
import Testing

@testable import PatinaStore

/// Goal: each table forgets by its own rule, with the safety of `docs/internals/merging.md`, and all else merges as if nothing were ever
/// forgotten. Method: several stores in memory, and a wall clock that the test sets.
@Suite("Rules for tombstones")
struct TombstoneRuleTests {
    private static let schema = """
        CREATE TABLE short (id TEXT NOT NULL PRIMARY KEY, v);
        CREATE TABLE long (a TEXT NOT NULL, b INTEGER NOT NULL, v, PRIMARY KEY (a, b)) WITHOUT ROWID;
        CREATE TABLE kept (id TEXT NOT NULL PRIMARY KEY, v);
        """
    private static let usual = [rule("Short", hours: 10, "id LIKE 'tmp-%' -- not the others"), rule("long", hours: 100)]

    private static func rule(_ table: String, hours: Int, _ filter: String? = nil) -> TombstoneRule {
        TombstoneRule(table: table, retention: .seconds(hours * 3_600), filter: filter)
    }

    private final class Cluster {
        let harness = StoreHarness(StoreLocation.uniqueName("rules"))
        private(set) var stores: [Store] = []

        init(_ count: Int, _ rules: [TombstoneRule] = usual, _ change: (inout StoreOptions) -> Void = { _ in }) throws {
            wait(hours: 1_000)
            for number in 1...count {
                var options = StoreOptions()
                options.simulated = true
                options.identity = harness.actor(number)
                options.tombstoneRules = rules
                options.wallClock = { [clock = harness.clock] in clock.nanoseconds }
                change(&options)
                stores.append(try Store(.memory(name: "\(harness.name)-\(number)"), options: options))
                _ = try stores[number - 1].applySchema([SchemaFile(path: "s", text: schema)])
            }
        }

        deinit { for store in stores { store.close() } }

        subscript(index: Int) -> Store { stores[index] }

        func wait(hours: Int64) { harness.clock.nanoseconds += hours * 3_600_000_000_000 }

        /// At one store, and all others hear of it.
        func write(_ index: Int, _ statements: String...) throws {
            let chunks = try stores[index].transact(statements.map { Statement($0) }).chunks
            for other in stores.indices where other != index { stores[other].take(chunks) }
        }
    }

    /// The tombstones of `short`, `long` and `kept` after a pass.
    @discardableResult
    private func collect(_ store: Store) throws -> [Int64] {
        while try store.maintain(.clocks) {}
        while try store.maintain(.tombstones) {}
        return try tombstones(store)
    }

    private func tombstones(_ store: Store) throws -> [Int64] {
        try ["short", "long", "kept"].map { try store.connection.integer("SELECT count(*) FROM \($0)__patina_tombstone") }
    }

    private func refusals(_ store: Store, _ chunks: [Chunk]) -> [String] {
        guard case .applied(_, let refused) = store.perform(.apply(chunks: chunks, empties: [])) else { return ["failed"] }
        return refused.map(\.reason)
    }

    private func insertAndDelete(_ cluster: Cluster) throws {
        try cluster.write(
            0, "INSERT INTO short VALUES ('tmp-1', 1), ('tmp-2', 1), ('other', 1)", "INSERT INTO long VALUES ('x', 1, 1)",
            "INSERT INTO kept VALUES ('tmp-1', 1)")
        try cluster.write(0, "DELETE FROM short", "DELETE FROM long", "DELETE FROM kept")
    }

    @Test(
        "tombstone rules: each table forgets after its own time, and only the keys of its filter (with a retention for all)",
        arguments: [false, true])
    func ownTimes(hasGeneral: Bool) throws {
        let cluster = try Cluster(2) { $0.tombstoneRetention = hasGeneral ? .seconds(50 * 3_600) : nil }
        try insertAndDelete(cluster)
        let kept: Int64 = hasGeneral ? 0 : 1
        for (hours, expected) in [(9, [3, 1, 1]), (2, [1, 1, 1]), (80, [1, 1, kept]), (10_000, [1, 0, kept])] as [(Int64, [Int64])] {
            cluster.wait(hours: hours)
            for store in cluster.stores {
                #expect(try collect(store) == expected)
                try store.expectSound()
            }
        }
    }

    @Test("tombstone rules: what is late is refused where deletions were forgotten, and merges as always elsewhere")
    func late() throws {
        let cluster = try Cluster(3)
        // The third store is cut off, and writes the same keys as the first, and some more.
        let away = try [
            "INSERT INTO short VALUES ('tmp-1', 9)", "INSERT INTO short VALUES ('other', 9), ('new', 9)",
            "INSERT INTO kept VALUES ('tmp-1', 9), ('new', 9)",
        ].map { try cluster[2].run($0).chunks }
        let history = try [
            cluster[0].run("INSERT INTO short VALUES ('tmp-1', 1), ('other', 1)", "INSERT INTO kept VALUES ('tmp-1', 1)"),
            cluster[0].run("DELETE FROM short", "DELETE FROM kept"),
        ].flatMap(\.chunks)
        cluster[1].take(history)
        cluster.wait(hours: 11)
        // Long after the deletion, of which it does not know: without a rule that loses all the same.
        let change = try cluster[2].run("UPDATE short SET v = 10 WHERE id = 'other'", "UPDATE kept SET v = 10 WHERE id = 'tmp-1'").chunks
        #expect(try collect(cluster[0]) == [1, 0, 1])
        #expect(refusals(cluster[0], away[0]).first?.contains("table short: a change that is more than half") == true)
        for store in cluster.stores.prefix(2) {
            store.take(away[1] + away[2] + change)
            #expect(try store.text("SELECT id FROM short UNION ALL SELECT id FROM kept") == ["new", "new"])
            try store.expectSound()
        }
    }

    @Test("tombstone rules: a store that was cut off for less than the retention loses no new row")
    func cutOff() throws {
        let cluster = try Cluster(2)
        try insertAndDelete(cluster)
        cluster.wait(hours: 3)
        let away = try cluster[1].run("INSERT INTO short VALUES ('tmp-9', 1)", "INSERT INTO kept VALUES ('with it', 1)").chunks
        cluster.wait(hours: 8)
        #expect(try collect(cluster[0]) == [1, 1, 1])
        #expect(refusals(cluster[0], away) == [])
        #expect(try cluster[0].text("SELECT id FROM short UNION ALL SELECT id FROM kept") == ["tmp-9", "with it"])
    }

    @Test("tombstone rules: a new rule forgets nothing for one retention, in which hosts without it are heard as always")
    func rollOut() throws {
        let (cluster, plain) = (try Cluster(1), try Cluster(2, []))
        try insertAndDelete(cluster)
        cluster.wait(hours: 101)
        // As after a start with the rules, where there were none.
        cluster[0].tombstones.openedAt = cluster.harness.clock.nanoseconds
        #expect(try collect(cluster[0]) == [3, 1, 1])
        // Nothing is left of the insertion when sync brings the row.
        _ = try plain[1].run("INSERT INTO short VALUES ('tmp-9', 1)")
        #expect(try refusals(cluster[0], plain[1].run("UPDATE short SET v = 2").chunks) == [])
        // The next start does not restart the retention period.
        cluster.wait(hours: 11)
        cluster[0].tombstones.openedAt = cluster.harness.clock.nanoseconds
        // The insertion is missing: the first pass takes the store for one that catches up, the second sees that the gap stays.
        #expect(try collect(cluster[0]) == [3, 1, 1])
        #expect(try collect(cluster[0]) == [1, 1, 1])
    }

    @Test("tombstone rules: installing a snapshot does not skip the grace period of a new rule")
    func snapshotDuringRollOut() throws {
        let (sender, receiver) = (try Cluster(1), try Cluster(1))
        try insertAndDelete(sender)
        for cluster in [sender, receiver] { cluster.wait(hours: 101) }
        receiver[0].tombstones.openedAt = receiver.harness.clock.nanoseconds
        #expect(try receiver[0].refusal(of: sender[0].makeCopy()) == nil)
        for _ in 1...2 { #expect(try collect(receiver[0]) == [3, 1, 1]) }
    }

    @Test("tombstone rules: only their tables pay for a mark of each insertion")
    func marks() throws {
        let cluster = try Cluster(2)
        let plain = try Cluster(1, [])
        for (table, isMarked) in [("kept", false), ("short", true)] {
            let sql = "INSERT INTO \(table) VALUES ('tmp-1', 1)"
            #expect(try (cluster[0].run(sql).chunks.map(\.body) != plain[0].run(sql).chunks.map(\.body)) == isMarked)
        }
    }

    @Test(
        "tombstone rules: stores that forget at different times show the rows of one that never does (seed)",
        arguments: 0..<4 as Range<UInt64>)
    func convergence(seed: UInt64) throws {
        let (cluster, witness) = (try Cluster(3), try Cluster(1, []))
        var random = Random(seed: seed)
        let query = "SELECT id, v FROM short UNION ALL SELECT a || b, v FROM long UNION ALL SELECT id, v FROM kept ORDER BY 1, 2"
        var forgotten: Int64 = 0
        for step in 0..<120 {
            let (id, number) = (["tmp-1", "tmp-2", "other"][random.below(3)], random.below(2))
            let sql = [
                "INSERT OR IGNORE INTO short VALUES ('\(id)', \(step))", "DELETE FROM short WHERE id = '\(id)'",
                "UPDATE short SET v = \(step) WHERE id = '\(id)'", "INSERT OR IGNORE INTO long VALUES ('x', \(number), \(step))",
                "DELETE FROM long WHERE b = \(number)", "INSERT OR IGNORE INTO kept VALUES ('\(id)', \(step))", "DELETE FROM kept",
            ][random.below(7)]
            try cluster.write(random.below(3), sql)
            try witness.write(0, sql)
            cluster.wait(hours: [1, 1, 6, 60][random.below(4)])
            let store = cluster[random.below(3)]
            while try store.maintain(.clocks) {}
            forgotten += try tombstones(store).reduce(0, +) - collect(store).reduce(0, +)
            for store in cluster.stores { #expect(try store.text(query) == witness[0].text(query), "step \(step): \(sql)") }
        }
        #expect(forgotten > 0)
        for store in cluster.stores { try store.expectSound() }
    }

    @Test("tombstone rules: a pass removes no more of a table than it may, also over several steps")
    func limit() throws {
        let most = Int64(MaintenanceStep.rows + 10)
        let cluster = try Cluster(1) { $0.tombstonesPerPass = Int(most) }
        try cluster.write(
            0, "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT \(most + 5)) INSERT INTO long SELECT 'x', i, 1 FROM n",
            "INSERT INTO short SELECT 'tmp-' || b, 1 FROM long")
        try cluster.write(0, "DELETE FROM short", "DELETE FROM long")
        cluster.wait(hours: 101)
        #expect(try collect(cluster[0]) == [5, 5, 0])
        #expect(try collect(cluster[0]) == [0, 0, 0])
    }

    @Test(
        "tombstone rules: a filter may ask for the clock, the time and other tables (filter)",
        arguments: [
            ("col_version = 2 AND col_name = -1 AND ts > 0 AND short__crsql_pks.id > 'p'", 1), ("\"db_version\" > 2", 3),
            ("id NOT IN (SELECT id FROM kept)", 1), ("id LIKE \"tmp-%\" AND date('now') > '2000'", 1), ("json_extract(id, '$.a') = 1", 3),
        ] as [(String, Int64)])
    func filters(filter: String, left: Int64) throws {
        let cluster = try Cluster(2, [Self.rule("short", hours: 10, filter)])
        try insertAndDelete(cluster)
        try cluster.write(0, "INSERT INTO kept VALUES ('other', 1)")
        cluster.wait(hours: 11)
        #expect(try collect(cluster[0])[0] == left)
        // One has forgotten and one has not: both accept the rows again.
        try cluster.write(0, "INSERT INTO short VALUES ('tmp-1', 2), ('other', 2)")
        for store in cluster.stores { #expect(try store.text("SELECT id, v FROM short ORDER BY id") == ["other|2", "tmp-1|2"]) }
    }

    @Test(
        "tombstone rules: one that cannot be applied is reported, and the others are applied (table, filter)",
        arguments: [
            ("short", "v = 1", "no such column: v"), ("short", "id LIKE", "syntax error"), ("nothing", "1", "there is no such table"),
            ("short", "(WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n)", "SQLite instructions"),
        ])
    func faults(table: String, filter: String, words: String) throws {
        let cluster = try Cluster(2, [Self.rule(table, hours: 10, filter), Self.rule("long", hours: 10)])
        try insertAndDelete(cluster)
        cluster.wait(hours: 11)
        let error = #expect(throws: StoreError.self) { try collect(cluster[0]) }
        #expect(error?.description.contains(words) == true, "\(error as Any)")
        #expect(try tombstones(cluster[0]) == [3, 0, 1])
        try cluster.write(0, "INSERT INTO short VALUES ('tmp-1', 2)")
        #expect(try cluster[1].text("SELECT v FROM short") == ["2"])
    }

    @Test("tombstone rules: a store that is catching up forgets nothing, and a gap that stays does not hold it up for ever")
    func catchingUp() throws {
        let cluster = try Cluster(2)
        let versions = try [
            "INSERT INTO short VALUES ('tmp-1', 1)", "INSERT INTO short VALUES ('tmp-2', 1)", "INSERT INTO short VALUES ('tmp-3', 1)",
            "DELETE FROM short WHERE id = 'tmp-3'",
        ].map { try cluster[0].run($0).chunks }
        cluster.wait(hours: 11)
        // Sync brings the newest first.
        for chunks in versions.dropFirst().reversed() {
            cluster[1].take(chunks)
            #expect(try collect(cluster[1])[0] == 1)
        }
        #expect(try cluster[1].text("SELECT id FROM short") == ["tmp-2"])
        #expect(try collect(cluster[1])[0] == 0)
    }

    @Test("tombstone rules: after a retention was raised, new rows are not taken for late ones")
    func raised() throws {
        let cluster = try Cluster(2)
        try insertAndDelete(cluster)
        cluster.wait(hours: 11)
        try collect(cluster[1])
        try #require(cluster[1].catalog.table(named: "short")).retention = TableRetention(duration: .seconds(1_000 * 3_600))
        try cluster.write(0, "INSERT INTO short VALUES ('tmp-9', 1)")
        #expect(try cluster[1].text("SELECT id FROM short") == ["tmp-9"])
    }
}
