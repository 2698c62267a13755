import Testing

@testable import PatinaStore

/// Everything that a node lacks is reported, so that an operator finds one table whatever else is missing.
@Suite("Reasons of waiting")
struct WaitingReasonsTests {
    @Test("deferred versions: every table that is lacked is named, once, and none that has come")
    func reasons() throws {
        let harness = StoreHarness("waiting-reasons")
        let (first, second) = ("CREATE TABLE t (id INTEGER PRIMARY KEY);", "CREATE TABLE u (id INTEGER PRIMARY KEY);")
        let writer = try harness.store(1, schema: first + second)
        let reader = try harness.store(2, schema: "CREATE TABLE own (id INTEGER PRIMARY KEY)")
        defer { writer.close() }
        defer { reader.close() }
        reader.take(
            try (1...3).flatMap {
                try writer.run("INSERT INTO t VALUES (\($0))").chunks + writer.run("INSERT INTO u VALUES (\($0))").chunks
            })
        #expect(reader.waitingReason == "unknown table t, unknown table u")
        _ = try reader.applySchema([SchemaFile(path: "s", text: first)])
        _ = try reader.finishUpkeep()
        #expect(reader.waitingReason == "unknown table u")
        #expect(reader.waitingVersions == 3)
    }

    @Test("deferred versions: however much is lacked, none is left out for good")
    func many() {
        var reasons = DeferralReasons()
        for number in 0..<17 { reasons.note(.missingTable("\(number)")) }
        #expect(reasons.missingTables == (0..<17).map { "\($0)" })
        for number in 0...DeferralReasons.limit { reasons.note(.missingTable("\(number)")) }
        #expect(reasons.missingTables == (1...DeferralReasons.limit).map { "\($0)" })
    }
}
