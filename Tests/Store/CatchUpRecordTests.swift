// Goal: a store keeps its tombstones while its node catches up, notices a long absence, and has no vote on rows from before it joined.
// Method: stores in memory with a manual clock; the test plays the engine and reopens the database.

import Testing

@testable import PatinaCore
@testable import PatinaProtocol
@testable import PatinaStore

@Suite struct CatchUpRecordTests {
    private static let schema = "CREATE TABLE t (id INTEGER PRIMARY KEY, v)"

    private final class Story {
        let harness = StoreHarness(StoreLocation.uniqueName("catch-up"))
        let writer: Store
        var store: Store
        private let anchor: MemoryAnchor

        /// The retention is 100 seconds.
        init(isByRule: Bool = false) throws {
            writer = try harness.store(1, schema: schema, retention: .seconds(100))
            var options = writer.options
            (options.identity, options.awaitsCatchUp) = (harness.actor(2), true)
            if isByRule {
                (options.tombstoneRetention, options.tombstoneRules) = (nil, [TombstoneRule(table: "t", retention: .seconds(100))])
            }
            anchor = try MemoryAnchor(name: harness.name)
            store = try Store(.memory(name: harness.name), options: options)
            _ = try store.applySchema([SchemaFile(path: "s", text: schema)])
        }

        deinit { for each in [writer, store] { each.close() } }

        func wait(_ seconds: Int64) { harness.clock.nanoseconds += seconds * 1_000_000_000 }

        func report(full: Bool = false, audited: Bool = false) throws { try store.noteProgress(hasFullHistory: full, isAudited: audited) }

        func restart(after seconds: Int64) throws {
            store.close()
            wait(seconds)
            store = try Store(store.location, options: store.options)
        }

        /// Runs a pass, and returns whether a deletion has been forgotten.
        func collect() throws -> Bool {
            for task in [MaintenanceTask.clocks, .tombstones] { while try store.maintain(task) {} }
            return try CollectedTombstones(of: #require(store.catalog.table(named: "t")), store.connection).length > 0
        }

        /// The store was level with its peers once, and now gets a deletion that is older than the retention.
        func receiveOldDeletion() throws {
            let chunks = try writer.run("INSERT INTO t VALUES (1, 1)").chunks + writer.run("DELETE FROM t").chunks
            try report(full: true)
            _ = try collect()
            wait(200)
            store.take(chunks)
        }
    }

    @Test("catch-up: an old tombstone stays until the node has a full history, also over a restart (by rule)", arguments: [false, true])
    func held(isByRule: Bool) throws {
        let story = try Story(isByRule: isByRule)
        try story.receiveOldDeletion()
        #expect(try !story.collect())
        try story.restart(after: 10)
        #expect(try !story.collect(), "before the first report")
        try story.report()
        #expect(try !story.collect())
        try story.report(full: true)
        #expect(try story.collect())
    }

    @Test("catch-up: a node that never gets a full history collects one retention after its last progress, however often it restarts")
    func expires() throws {
        let story = try Story()
        try story.receiveOldDeletion()
        for isOver in [false, false, true] {
            try story.restart(after: 40)
            try story.report()
            #expect(try story.collect() == isOver)
        }
    }

    @Test("catch-up: an absence of more than half of the retention is remembered until an audit clears it")
    func absence() throws {
        let story = try Story()
        try story.report()
        story.wait(1_000)
        for (seconds, absence) in [(49, nil), (51, .seconds(51)), (1, .seconds(51))] as [(Int64, Duration?)] {
            try story.restart(after: seconds)
            try story.report()
            #expect(story.store.longAbsence == absence)
        }
        try story.report(audited: true)
        try story.restart(after: 1)
        try story.report()
        #expect(story.store.longAbsence == nil)
    }

    @Test("catch-up: a node has no vote on a row that it lacks and that was written long before it joined (age)", arguments: [10, 200])
    func vote(age: Int64) throws {
        let story = try Story()
        try story.writer.run("INSERT INTO t VALUES (1, 1), (2, 2)")
        let table = AuditedTable(try #require(story.writer.catalog.table(named: "t")))
        let key = PackedKey.encode([.integer(1)])
        let row = try #require(try RowAuditor(clocks: story.writer.clocks).row(key, of: table, withOrigins: true))
        try story.writer.run("DELETE FROM t WHERE id = 1")
        story.wait(age)
        try story.report()
        story.store.take(try story.writer.serve([.versions(story.writer.actor, 1...1)]).chunks)

        var question = AuditQuestion(table: "t", shape: table.shape)
        question.keys = [AuditQuestion.Key(key: key, needs: row.marks)]
        let reader = try story.store.makeReader()
        defer { reader.close() }
        guard case .answer(let answer)? = reader.execute(.audit(.examine(question))).auditResult else { throw StoreError.closed }
        #expect(answer.uncertainRows.map(\.reason) == (age > 50 ? [.forgotten] : []))
        let absent = AuditedRow(key: key, causalLength: 0, cells: [], sentinel: nil)
        #expect(
            try RowRepairer(replica: story.store.replica).repair("t", present: absent.stamp, row, story.store)
                == (age > 50 ? .unproven(.forgotten) : .repaired(nil)))
    }
}
