import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite("Tables in which the latest write wins")
struct LatestWriteTests {
    private static let schema = """
        CREATE TABLE flags (id INTEGER NOT NULL PRIMARY KEY, rollout INTEGER NOT NULL DEFAULT 0, owner TEXT);
        CREATE TABLE plain (id INTEGER NOT NULL PRIMARY KEY, rollout INTEGER NOT NULL DEFAULT 0, owner TEXT)
        """
    private static let second: Int64 = 1_000_000_000

    private func store(_ harness: StoreHarness, _ number: Int, tables: [String] = ["FLAGS"], unfolded: Int = 16_384) throws -> Store {
        var options = StoreOptions()
        (options.simulated, options.identity, options.latestWriteWins) = (true, harness.actor(number), tables)
        options.unfoldedClocks = unfolded
        options.wallClock = { [clock = harness.clock] in clock.nanoseconds }
        let store = try Store(.memory(name: "\(harness.name)-\(number)"), options: options)
        _ = try store.applySchema([SchemaFile(path: "schema.sql", text: Self.schema)])
        return store
    }

    @Test("latest write: of two concurrent writes the later one wins, also on a node without the setting")
    func conflicts() throws {
        let upsert = "INSERT INTO flags VALUES (ID, 10, 'new') ON CONFLICT (id) DO UPDATE SET rollout = excluded.rollout"
        let cases: [(earlier: [String], later: String, row: [String])] = [
            (
                ["UPDATE flags SET rollout = 40 WHERE id = ID", "UPDATE flags SET rollout = 50 WHERE id = ID"],
                "UPDATE flags SET rollout = 0 WHERE id = ID", ["0|bot"]
            ),
            // The present value is written again, but a column that is not assigned is not.
            (["UPDATE flags SET rollout = 50, owner = 'a' WHERE id = ID"], "UPDATE flags SET rollout = 10 WHERE id = ID", ["10|a"]),
            (["UPDATE flags SET rollout = 50, owner = 'a' WHERE id = ID"], upsert, ["10|a"]),
            (["INSERT INTO flags VALUES (-ID, 50, 'z')"], "INSERT INTO flags VALUES (-ID, 1, 'a')", ["1|a", "10|bot"]),
            // Whether a row exists does not depend on time.
            (["DELETE FROM flags WHERE id = ID"], "UPDATE flags SET rollout = 0 WHERE id = ID", []),
            (["REPLACE INTO flags VALUES (ID, 50, 'a')"], "UPDATE flags SET rollout = 0 WHERE id = ID", ["50|a"]),
            (["REPLACE INTO flags VALUES (ID, 50, 'z')"], "REPLACE INTO flags VALUES (ID, 1, 'a')", ["1|a"]),
        ]
        let harness = StoreHarness("latest-conflicts")
        let stores = [try store(harness, 3), try store(harness, 2), try store(harness, 1, tables: [])]
        defer { for store in stores { store.close() } }
        for (id, each) in zip(1..., cases) {
            func write(_ sql: String, at node: Int) throws -> [Chunk] {
                harness.clock.nanoseconds += 1_000
                return try stores[node].run(sql.replacing("ID", with: "\(id)")).chunks
            }
            let first = try write("INSERT INTO flags VALUES (ID, 10, 'bot')", at: 0)
            for store in stores { store.take(first) }
            let chunks = try each.earlier.flatMap { try write($0, at: 0) } + write(each.later, at: 1)
            for store in stores {
                store.take(chunks)
                #expect(try store.text("SELECT rollout, owner FROM flags WHERE abs(id) = \(id) ORDER BY id") == each.row, "\(each)")
            }
        }
        for store in stores { try store.expectSound() }
    }

    @Test("latest write: other tables count changes as before, in small and in large transactions", arguments: [16_384, 8])
    func otherTables(unfolded: Int) throws {
        let harness = StoreHarness("latest-others-\(unfolded)")
        let store = try store(harness, 1, unfolded: unfolded)
        defer { store.close() }
        harness.clock.nanoseconds = 5 * Self.second + 7_000
        try store.run("INSERT INTO flags (id) VALUES (1), (2), (3)", "INSERT INTO plain (id) VALUES (1), (2), (3)")
        #expect(Set(try store.clockedCells().map { "\($0.table) \($0.columnVersion)" }) == ["flags 5120007", "plain 1"])
        #expect(try store.run("UPDATE plain SET rollout = 0").version == nil)
        #expect(try store.run("UPDATE flags SET rollout = 0").version != nil)
        try store.expectSound()
    }

    @Test("latest write: a write beats what its node has seen, and a corrected clock loses its lead")
    func skew() throws {
        let harness = StoreHarness("latest-skew")
        let (fast, slow) = (try store(harness, 2), try store(harness, 1))
        defer { fast.close() }
        defer { slow.close() }
        harness.clock.nanoseconds = 1_000 * Self.second
        let ahead = try fast.run("INSERT INTO flags VALUES (1, 50, 'z')").chunks
        harness.clock.nanoseconds = 10 * Self.second
        slow.take(ahead)
        let earlier = try fast.run("INSERT INTO flags VALUES (2, 50, 'z')").chunks
        harness.clock.nanoseconds += Self.second
        fast.take(try slow.run("UPDATE flags SET rollout = 0", "INSERT INTO flags VALUES (2, 0, 'z')").chunks)
        slow.take(earlier)
        for store in [fast, slow] { #expect(try store.text("SELECT rollout FROM flags") == ["0", "0"]) }
    }

    @Test("latest write: no clock yields a column version that peers would reject", arguments: [Int64.min, -1, 0, Int64.max])
    func limit(wall: Int64) {
        var clock = HybridClock()
        _ = clock.tick(wall: wall)
        #expect(WriteStamp(clock, wall: wall).columnVersion < CellRun.versionLimit / 2)
    }
}
