import PatinaProtocol
import RandomQueries
import Testing

@testable import PatinaFeeds
@testable import PatinaStore

/// Goal: subscriptions stay within their memory budget, however clients come and go. Method: a budget for one result of 8,000 rows.
@Suite struct ResultMemoryTests {
    private let node: SubscriptionNode
    private let all = SubscriptionRequest(.query(Statement("SELECT id FROM big")))

    init() throws {
        var limits = SubscriptionLimits()
        limits.resultBytes = 2 << 20
        node = try SubscriptionNode(
            "CREATE TABLE big (id INTEGER PRIMARY KEY); CREATE TABLE t (id INTEGER PRIMARY KEY, g AS (1), r REAL, plain)",
            usesThreads: true,
            limits: limits)
        try fill(1...8_000)
    }

    private func fill(_ keys: ClosedRange<Int>) throws {
        let series = "WITH RECURSIVE c(x) AS (SELECT \(keys.lowerBound) UNION ALL SELECT x + 1 FROM c WHERE x < \(keys.upperBound))"
        try node.write("\(series) INSERT INTO big SELECT x FROM c")
    }

    /// A client comes and goes, and then so much time passes that its result leaves the memory.
    private func listen(_ request: SubscriptionRequest, _ client: ReplayingClient, meanwhile: () throws -> Void = {}) throws {
        let number = try #require(node.subscriptions.subscribe(request, client))
        node.subscriptions.turn()
        try meanwhile()
        node.subscriptions.leave(number)
        node.time.now = node.time.now + .seconds(400)
        node.subscriptions.turn()
    }

    @Test("subscriptions: a result without clients is reloaded only when it fits in memory, and nothing is missed")
    func storedResults() throws {
        let (first, refused) = (ReplayingClient(), ReplayingClient())
        try listen(all, first)
        let again = SubscriptionRequest(.id(try #require(first.id)), from: 0, skipsRows: true)
        try listen(SubscriptionRequest(.query(Statement("SELECT -id FROM big"))), ReplayingClient()) {
            try node.write("DELETE FROM big WHERE id = 1")
            _ = node.subscriptions.subscribe(again, refused)
            node.subscriptions.turn()
            #expect(refused.refusal.map { if case .overloaded = $0 { true } else { false } } == true)
            #expect(node.subscriptions.spareBytes > 0)
        }
        try listen(again, first)
        #expect(first.refusal == nil && first.events.map(\.kind) == [.delete])
    }

    @Test("subscriptions: a stored result that runs long counts once, and no turn is due while its client waits")
    func storedAndLong() throws {
        try fill(8_001...11_000)
        try listen(all, ReplayingClient())
        node.time.pace = .milliseconds(50)
        let client = node.follow("SELECT id FROM big")
        try #require(node.later.runs.count == 1)
        #expect(node.subscriptions.nextTurn == nil)
        try node.runLong()
        #expect(client.refusal == nil && client.result.rows.count == 11_000)
    }

    @Test("subscriptions: when results exceed the budget the largest ends, and what was sent is not kept")
    func growth() throws {
        let (large, small) = (node.follow("SELECT id FROM big"), node.follow("SELECT id FROM big WHERE id > 12000"))
        for first in stride(from: 8_001, to: 13_000, by: 500) {
            try fill(first...first + 499)
            node.turn()
        }
        #expect("\(try #require(large.end))".contains("ask for fewer rows"))
        #expect(small.end == nil && small.result.rows.count == 1_000)
        #expect(node.subscriptions.all.map(\.newest.count) == [0])
    }

    @Test("subscriptions: who comes back gets all of a difference, also one that is longer than the history")
    func longDifference() throws {
        try fill(8_001...11_000)
        let client = ReplayingClient()
        try listen(all, client)
        try node.write("DELETE FROM big")
        try listen(SubscriptionRequest(.id(try #require(client.id)), from: 0, skipsRows: true), client)
        #expect(client.end == nil && client.events.count == 11_000)
    }

    @Test("subscriptions: nothing stays of one that is refused, or that is left before it has a result")
    func nothingStays() throws {
        #expect(node.follow("SELECT 1").refusal != nil)
        node.time.pace = .milliseconds(50)
        try listen(all, ReplayingClient()) { #expect(node.later.runs.count == 1) }
        #expect(node.subscriptions.all.isEmpty && node.subscriptions.plans.isEmpty)
    }

    @Test("subscriptions: an integer that becomes a REAL is a change, although the hook shows the old value as that REAL")
    func misreadValue() throws {
        try node.write("INSERT INTO t (id, plain) VALUES (1, 2)")
        let client = node.follow("SELECT typeof(plain) FROM t")
        try node.write("UPDATE t SET plain = 2.0")
        node.turn()
        #expect(client.events.map(\.kind) == [.update])
    }
}
