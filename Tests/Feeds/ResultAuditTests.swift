import PatinaProtocol
import RandomQueries
import Testing

@testable import PatinaFeeds
@testable import PatinaStore

/// Audits find, repair and report the changes that incremental evaluation missed, at a bounded cost.
@Suite struct ResultAuditTests {
    private static let schema = "CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, n INTEGER)"
    private static let query = "SELECT n FROM t WHERE n > 0"

    /// Commits without telling the subscriptions, like another program that writes to the file.
    private func writeUnnoticed(_ statement: String, at node: SubscriptionNode) throws {
        try node.write(statement)
        node.feed.betweenCommits { _ in }
    }

    /// Runs the turns that are due in the next `duration`, as the subscription thread would.
    private func idle(_ node: SubscriptionNode, for duration: Duration) {
        let end = node.time.now + duration
        while let next = node.subscriptions.nextTurn, next <= end {
            node.time.now = max(node.time.now, next)
            node.subscriptions.turn()
        }
        node.time.now = end
    }

    @Test(
        "audits: a missed change is sent, counted and reported without any further commit",
        arguments: ["INSERT INTO t VALUES (3, 1)", "UPDATE t SET n = 2 WHERE id = 1", "DELETE FROM t WHERE id = 1"],
        [query, "SELECT sum(n) FROM t", "SELECT n FROM t LIMIT 5"])
    func repairs(write: String, query: String) throws {
        let node = try SubscriptionNode(Self.schema)
        node.expectedRepairs = 1
        try node.write("INSERT INTO t VALUES (1, 1), (2, 1)")
        let client = node.follow(query)
        try writeUnnoticed(write, at: node)
        idle(node, for: .seconds(29))
        #expect(client.events.isEmpty)
        idle(node, for: .seconds(2))
        #expect(client.events.count == 1 && client.result.faults.isEmpty)
        #expect(node.subscriptions.takeRepairs() == [query])
        idle(node, for: .seconds(90))
        #expect(node.subscriptions.work.audits == 4 && client.events.count == 1 && node.subscriptions.takeRepairs().isEmpty)
    }

    @Test("audits: a fault of the evaluation is repaired")
    func faultyEvaluation() throws {
        let node = try SubscriptionNode(Self.schema)
        node.expectedRepairs = 1
        node.subscriptions.mutant = .forgetsPreviousRows
        try node.write("INSERT INTO t VALUES (1, 1)")
        let client = node.follow(Self.query)
        try node.write("DELETE FROM t")
        node.subscriptions.turn()
        #expect(client.result.rows.count == 1)
        idle(node, for: .seconds(31))
        #expect(client.result.rows.isEmpty)
    }

    @Test("audits: 1,000 subscriptions are all visited, with at most 1 % of the time")
    func rate() throws {
        let node = try SubscriptionNode(Self.schema)
        try node.write("INSERT INTO t WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < 5000) SELECT x, x FROM c")
        for number in 1...1_000 {
            let query = Statement("SELECT id FROM t WHERE n = ?", .positional([.integer(Int64(number))]))
            _ = node.subscriptions.subscribe(SubscriptionRequest(.query(query)), ReplayingClient())
        }
        node.subscriptions.turn()
        let cost = Subscriptions.step * node.subscriptions.evaluator.work
        try #require(cost * 1_000 > .milliseconds(300), "a round must take longer than the interval")
        idle(node, for: .seconds(30 + 30))
        #expect(cost * node.subscriptions.work.audits <= .milliseconds(300))
        node.expectedRepairs = 1_000
        try writeUnnoticed("DELETE FROM t", at: node)
        idle(node, for: .seconds(60))
    }

    @Test("audits: nothing runs for a subscription without clients")
    func withoutClients() throws {
        let node = try SubscriptionNode(Self.schema)
        let number = try #require(node.subscriptions.subscribe(SubscriptionRequest(.query(Statement(Self.query))), ReplayingClient()))
        idle(node, for: .seconds(20))
        node.subscriptions.leave(number)
        idle(node, for: .seconds(100))
        #expect(node.subscriptions.work.audits == 0)
    }

    /// A node that has begun the audit of `query` on another thread.
    private func nodeInLongAudit(after write: String? = nil) throws -> (SubscriptionNode, ReplayingClient) {
        let node = try SubscriptionNode(Self.schema, usesThreads: true)
        try node.write("INSERT INTO t WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < 1000) SELECT x, x FROM c")
        let client = node.follow(Self.query)
        if let write { try writeUnnoticed(write, at: node) }
        node.time.pace = .milliseconds(5)
        node.turn()
        node.time.pace = .zero
        try #require(node.later.runs.count == 1 && node.subscriptions.nextTurn == nil)
        return (node, client)
    }

    @Test("audits: a slow query stays up to date during its audit, and changes meanwhile are no difference", arguments: [false, true])
    func longAudit(missesChange: Bool) throws {
        let (node, client) = try nodeInLongAudit(after: missesChange ? "DELETE FROM t WHERE id = 9" : nil)
        node.expectedRepairs = missesChange ? 1 : 0
        let run = node.later.runs.removeFirst()
        try node.write("UPDATE t SET n = 7 WHERE id = 1")
        let result = run.perform(on: try node.store.readers()) { false }
        try node.write("UPDATE t SET n = 7 WHERE id = 2")
        node.subscriptions.turn()
        #expect(client.events.count == 2)
        try node.write("DELETE FROM t WHERE id = 3")
        node.subscriptions.finish(run.number, result, took: .seconds(1))
        #expect(node.subscriptions.needsTurn)
        idle(node, for: .seconds(99))
        #expect(node.subscriptions.work.audits == 1 && client.result.rows.count == (missesChange ? 998 : 999))
        idle(node, for: .seconds(2))
        #expect(node.subscriptions.work.audits == 2)
    }

    @Test("audits: a long audit is cancelled by a schema change, and one that fails ends nothing", arguments: [false, true])
    func longAuditEnds(fails: Bool) throws {
        let (node, client) = try nodeInLongAudit()
        let run = node.later.runs.removeFirst()
        if fails {
            node.subscriptions.finish(run.number, run.perform(on: try node.store.readers()) { true }, took: .seconds(1))
        } else {
            _ = try node.store.applySchema([SchemaFile(path: "schema.sql", text: Self.schema + "; CREATE INDEX t_n ON t (n)")])
        }
        node.subscriptions.turn()
        #expect(node.later.cancelled == (fails ? [] : [run.number]))
        idle(node, for: .seconds(101))
        #expect(client.end == nil && node.subscriptions.work.audits > 0)
    }
}
