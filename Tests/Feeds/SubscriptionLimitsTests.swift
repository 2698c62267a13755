import PatinaFeeds
import PatinaProtocol
import PatinaStore
import RandomQueries
import Testing

// What clients receive besides the result: refusals with their reasons, limits, and the handling of slow or disconnected clients.

@Suite struct SubscriptionLimitsTests {
    /// Unchecked: a test has one thread.
    private final class Time: @unchecked Sendable {
        var now = Instant.zero
    }

    /// A client that takes nothing while it is slow.
    ///
    /// Unchecked: a test has one thread.
    private final class SlowClient: SubscriptionSink, @unchecked Sendable {
        var result = ReplayedResult()
        var isSlow = false
        var parts = 0
        var id: SubscriptionID?
        var end: SubscriptionEnd?

        func open(_ id: SubscriptionID, hash: UInt64) { self.id = id }
        func refuse(_ refusal: SubscriptionRefusal) { end = .failed(refusal.description) }
        func end(_ reason: SubscriptionEnd) { end = reason }
        func send(_ part: SubscriptionPart, resume: @escaping @Sendable () -> Void) -> RowSinkState {
            result.take(part)
            parts += 1
            return isSlow ? .full : .ready
        }
    }

    private final class Node {
        let feed = CommitFeed()
        let store: Store
        let subscriptions: Subscriptions
        let time: Time

        init(_ name: String, limits: SubscriptionLimits = SubscriptionLimits()) throws {
            let time = Time()
            self.time = time
            var options = StoreOptions()
            options.simulated = true
            options.feed = feed
            store = try Store(.memory(name: "following-\(name)"), options: options)
            let schema = """
                CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, v TEXT NOT NULL DEFAULT '', n INTEGER);
                CREATE TABLE k (name TEXT PRIMARY KEY NOT NULL, v)
                """
            _ = try store.applySchema([SchemaFile(path: "schema.sql", text: schema)])
            subscriptions = try Subscriptions(
                store.readers(), feed: feed, log: nil, boot: "", limits: limits, random: Random(seed: 1), now: { time.now },
                resumed: { _ in })
        }

        deinit {
            subscriptions.close()
            store.close()
        }

        func follow(_ query: String) -> ReplayingClient {
            let client = ReplayingClient()
            _ = subscriptions.subscribe(SubscriptionRequest(.query(Statement(query))), client)
            subscriptions.turn()
            return client
        }

        func write(_ statements: String...) throws {
            _ = try store.transact(statements.map { Statement($0) })
            time.now = time.now + .seconds(1)
            subscriptions.turn()
        }
    }

    @Test(arguments: [
        ("SELECT id, random() FROM t", "not deterministic"), ("SELECT id FROM t WHERE v < datetime('now')", "the time"),
        ("SELECT id, CURRENT_TIMESTAMP FROM t", "the time"), ("SELECT rowid FROM k", "is not its key"),
        ("SELECT 1", "at least 1 table"), ("SELECT name FROM sqlite_schema", "replicated tables"),
        ("SELECT * FROM __patina_meta", "replicated tables"), ("DELETE FROM t", "only a SELECT"), ("SELECT * FROM nope", "no such table"),
        ("SELECT id FROM t; SELECT id FROM t", "more than one"), ("PRAGMA table_info(t)", "only a SELECT"),
    ])
    func refusalsSayWhy(query: String, reason: String) throws {
        let node = try Node("refusal-\(query.utf8.reduce(0) { $0 &* 31 &+ Int($1) })")
        try node.write("INSERT INTO t (id) VALUES (1)")
        let client = node.follow(query)
        let refusal = try #require(client.refusal)
        #expect("\(refusal)".contains(reason))
        // Others are not disturbed.
        let next = node.follow("SELECT id FROM t")
        try node.write("INSERT INTO t (id) VALUES (2)")
        #expect(next.result.rows.count == 2)
    }

    @Test(arguments: ["SELECT id FROM t WHERE json_extract(v, '$.a') > 0", "SELECT id, json_extract(v, '$.a') FROM t"])
    func aRowOnWhichAQueryFailsEndsThatQueryAlone(query: String) throws {
        let node = try Node("failing-\(query.utf8.count)")
        let failing = node.follow(query)
        let other = node.follow("SELECT id, v FROM t")
        try node.write("INSERT INTO t (id, v) VALUES (1, '{')")
        #expect(failing.end != nil && other.end == nil)
        try node.write("INSERT INTO t (id, v) VALUES (2, '')")
        #expect(other.result.rows.count == 2 && other.result.faults.isEmpty)
    }

    @Test func aQueryWithoutEndIsRefused() throws {
        var limits = SubscriptionLimits()
        limits.work = 3_000_000
        let node = try Node("work", limits: limits)
        let query = "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT count(*) FROM c LEFT JOIN t"
        let refusal = try #require(node.follow(query).refusal)
        #expect("\(refusal)".contains("too much work"))
    }

    @Test func aSlowClientCostsNothingAndMissesNothing() throws {
        let node = try Node("slow")
        let client = SlowClient()
        let number = try #require(node.subscriptions.subscribe(SubscriptionRequest(.query(Statement("SELECT id, n FROM t"))), client))
        node.subscriptions.turn()
        client.isSlow = true
        for id in 1...50 { try node.write("INSERT INTO t (id, n) VALUES (\(id), 0)") }
        let parts = client.parts
        #expect(client.result.rows.count == 1)
        client.isSlow = false
        node.subscriptions.resume(number)
        #expect(client.result.rows.count == 50)
        #expect(client.result.faults.isEmpty)
        // From the log, many at once.
        #expect(client.parts - parts < 10)
    }

    @Test func whoIsTooFarBehindIsTold() throws {
        var limits = SubscriptionLimits()
        limits.history = 20
        let node = try Node("behind", limits: limits)
        let client = node.follow("SELECT id, n FROM t")
        let id = try #require(client.id)
        try node.write("INSERT INTO t (id, n) VALUES (1, 0)")
        for number in 1...100 { try node.write("UPDATE t SET n = \(number)") }
        #expect(client.result.lastChange == 101)
        let late = SlowClient()
        _ = node.subscriptions.subscribe(SubscriptionRequest(.id(id), from: 2), late)
        let end = try #require(late.end)
        #expect("\(end)".contains("already deleted older changes"))
        let recent = SlowClient()
        _ = node.subscriptions.subscribe(SubscriptionRequest(.id(id), from: 95), recent)
        #expect(recent.end == nil && recent.result.lastChange == 101)
    }

    @Test func whatNobodyListensToLeavesMemoryAndIsForgotten() throws {
        let node = try Node("idle")
        let client = ReplayingClient()
        let number = try #require(node.subscriptions.subscribe(SubscriptionRequest(.query(Statement("SELECT id FROM t"))), client))
        node.subscriptions.turn()
        try node.write("INSERT INTO t (id) VALUES (1)")
        node.subscriptions.leave(number)
        node.time.now = node.time.now + .seconds(60)
        node.subscriptions.turn()
        // The table has no subscribers any more.
        try node.write("INSERT INTO t (id) VALUES (2)")
        let id = try #require(client.id)
        _ = node.subscriptions.subscribe(SubscriptionRequest(.id(id), from: client.result.lastChange), client)
        node.subscriptions.turn()
        #expect(client.result.rows.count == 2)
        #expect(client.result.faults.isEmpty)
    }

    @Test(
        "subscriptions: table functions can be subscribed to like tables, with what they produce for each row",
        arguments: [
            ("SELECT t.id, j.value FROM t, json_each(t.v) AS j", 3, 2),
            ("SELECT j.value FROM t JOIN json_tree(t.v) AS j ON j.atom > 1", 2, 1),
            ("SELECT count(*), max(j.value) FROM t, json_each(t.v) AS j WHERE j.value > 0", 1, 1),
            ("SELECT id FROM t WHERE EXISTS (SELECT 1 FROM json_each(t.v) WHERE value = 3)", 1, 0),
        ])
    func tableFunctions(query: String, before: Int, after: Int) throws {
        let node = try Node("table-functions-\(before)-\(after)")
        try node.write("INSERT INTO t (id, v) VALUES (1, '[1, 2]'), (2, '[]')")
        let client = node.follow(query)
        #expect(client.refusal == nil)
        try node.write("UPDATE t SET v = '[3]' WHERE id = 2")
        #expect(client.result.rows.count == before)
        try node.write("DELETE FROM t WHERE id = 2")
        #expect(client.result.rows.count == after)
        #expect(client.end == nil && client.result.faults.isEmpty)
    }

    /// It once kept the query alive forever, without any client.
    @Test func whoWantsChangesOfTheFutureKeepsNoQueryAlive() throws {
        let node = try Node("future")
        let client = ReplayingClient()
        let number = try #require(node.subscriptions.subscribe(SubscriptionRequest(.query(Statement("SELECT id FROM t"))), client))
        node.subscriptions.turn()
        node.subscriptions.leave(number)
        let id = try #require(client.id)
        let early = SlowClient()
        _ = node.subscriptions.subscribe(SubscriptionRequest(.id(id), from: 99), early)
        #expect("\(try #require(early.end))".contains("does not exist yet"))
        node.time.now = node.time.now + .seconds(1_000)
        node.subscriptions.turn()
        let late = SlowClient()
        #expect(node.subscriptions.subscribe(SubscriptionRequest(.id(id)), late) == nil)
        #expect("\(try #require(late.end))".contains("could not find subscription"))
    }

    @Test func aDroppedColumnEndsTheQueriesThatShowIt() throws {
        let node = try Node("schema")
        let (all, some) = (node.follow("SELECT * FROM t"), node.follow("SELECT id FROM t"))
        // Their text is another one for SQLite.
        let dates = node.follow("SELECT id, datetime(v, 'subsec'), date(v, '+' || n || ' days') FROM t")
        let schema = """
            CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, v TEXT NOT NULL DEFAULT '', n INTEGER, more TEXT);
            CREATE TABLE k (name TEXT PRIMARY KEY NOT NULL, v)
            """
        _ = try node.store.applySchema([SchemaFile(path: "schema.sql", text: schema)])
        try node.write("INSERT INTO t (id, more) VALUES (1, 'x')")
        let end = try #require(all.end)
        #expect("\(end)".contains("other columns"))
        #expect(some.end == nil && some.result.rows.count == 1)
        #expect(dates.end == nil && dates.result.rows.count == 1)
    }
}
