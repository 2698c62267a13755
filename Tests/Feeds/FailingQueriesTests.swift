import Foundation
import PatinaProtocol
import RandomQueries
import Synchronization
import Testing

@testable import PatinaFeeds
@testable import PatinaStore

// Goal: a slow or failing query affects no other. Method: queries that fail or take long run beside others, on one thread.

/// What a run on another thread has found.
private final class Answer: Sendable {
    let result = Mutex<LongRunResult?>(nil)
}

/// Unchecked: a test has one thread.
private final class TableClient: TableSink, @unchecked Sendable {
    var keys: [ChangedKey] = []
    var end: SubscriptionEnd?
    var isOpen = false

    func open(_ id: SubscriptionID) { isOpen = true }
    func refuse(_ refusal: SubscriptionRefusal) { end = .failed(refusal.description) }
    func end(_ reason: SubscriptionEnd) { end = reason }
    func send(_ changes: [ChangedKey], resume: @escaping @Sendable () -> Void) -> RowSinkState {
        keys += changes
        return .ready
    }
}

@Suite struct FailingQueriesTests {
    private static let schema = """
        CREATE TABLE docs (id INTEGER PRIMARY KEY NOT NULL, data TEXT, n INTEGER);
        CREATE TABLE other (id INTEGER PRIMARY KEY NOT NULL)
        """

    /// A query, a row that it fails on, and what SQLite says then.
    private static let failures = [
        ("SELECT id FROM docs WHERE data ->> '$.kind' = 'web'", "(1, 'plain text', 0)", "malformed JSON"),
        ("SELECT id, json_extract(data, '$.x') FROM docs", "(1, '{', 0)", "malformed JSON"),
        ("SELECT id, abs(n) FROM docs", "(1, NULL, -9223372036854775808)", "integer overflow"),
        ("SELECT sum(n) FROM docs", "(1, NULL, 9223372036854775807)", "integer overflow"),
        ("SELECT id FROM docs WHERE length(zeroblob(n)) > 5", "(1, NULL, 900000000)", "too big"),
        ("SELECT d.id FROM other o JOIN docs d ON d.data -> '$.o' = o.id", "(1, 'x', 0)", "malformed JSON"),
    ]

    @Test(
        "subscriptions: one that fails on a row ends with the reason, and nothing else does",
        arguments: failures.indices, [false, true])
    func rowThatCannotBeJudged(number: Int, usesThreads: Bool) throws {
        let (query, row, reason) = Self.failures[number]
        let node = try SubscriptionNode(Self.schema, usesThreads: usesThreads)
        try node.write("INSERT INTO docs VALUES (9, '{}', 9)", "INSERT INTO other VALUES (1)")
        let (failing, all, other, table) = (
            node.follow(query), node.follow("SELECT id FROM docs"), node.follow("SELECT id FROM other"), TableClient()
        )
        _ = node.subscriptions.subscribeToTable("docs", table)
        node.turn()
        try node.write("INSERT INTO docs VALUES \(row)")
        node.turn()
        try node.runLong()
        try node.write("INSERT INTO other VALUES (2)")
        node.turn()
        let end = try #require(failing.end, "it follows rows that it cannot judge")
        #expect("\(end)".contains(reason) && "\(end)".contains("subscribe again"))
        #expect(all.end == nil && all.result.rows.count == 2)
        #expect(other.end == nil && other.result.rows.count == 2)
        #expect(table.end == nil && table.keys.count == 1)
        #expect(node.subscriptions.takeEndings().map(\.query) == [query])
        // Who was away goes on where it was.
        let late = ReplayingClient()
        _ = node.subscriptions.subscribe(SubscriptionRequest(.id(try #require(all.id)), from: 1), late)
        #expect(late.refusal == nil && late.end == nil)
    }

    @Test("subscriptions: a row that cannot be evaluated and is deleted again ends nothing")
    func rowThatIsGone() throws {
        let node = try SubscriptionNode(Self.schema)
        let client = node.follow("SELECT id FROM docs WHERE data ->> '$.kind' = 'web'")
        try node.write("INSERT INTO docs VALUES (1, 'plain text', 0)")
        try node.write("UPDATE docs SET data = '{\"kind\":\"web\"}'")
        node.turn()
        #expect(client.end == nil)
        #expect(client.result.rows.count == 1, "\(String(describing: client.refusal))")
    }

    @Test("subscriptions: one that takes long is run elsewhere, and others hear of their changes meanwhile")
    func longQuery() throws {
        let node = try SubscriptionNode(Self.schema, usesThreads: true)
        try node.write("INSERT INTO docs VALUES (1, NULL, 1), (2, NULL, 2)")
        let quick = node.follow("SELECT id FROM docs")
        // From here on a look at the clock takes a while, and only long queries look often.
        node.time.pace = .milliseconds(5)
        let long = node.follow(
            "SELECT count(*) FROM docs, (WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < 9999) SELECT x FROM c)")
        #expect(node.later.runs.count == 1)
        #expect(long.id == nil)
        try node.write("INSERT INTO docs VALUES (3, NULL, 3)")
        node.turn()
        #expect(quick.result.rows.count == 3)
        #expect(long.id == nil && long.refusal == nil)
        // It sees the third row, and the change that added that row makes it run once more with nothing to deliver.
        try node.runLong()
        #expect(long.result.rows.count == 1)
        node.turn()
        try node.runLong()
        #expect(long.events.isEmpty)
        try node.write("DELETE FROM docs WHERE id = 3")
        node.turn()
        #expect(quick.result.rows.count == 2)
        try node.runLong()
        #expect(long.events.count == 1)
        #expect(long.end == nil && long.result.faults.isEmpty)
    }

    @Test("subscriptions: a quick one is not taken for a long one when the machine stalls", arguments: [false, true])
    func stalls(isStarved: Bool) throws {
        let node = try SubscriptionNode(Self.schema, usesThreads: true)
        let quick = node.follow("SELECT id FROM docs")
        (node.time.pace, node.time.isStarved) = (.milliseconds(200), isStarved)
        for id in 1...4 {
            try node.write("INSERT INTO docs VALUES (\(id), NULL, 0)")
            node.time.now = node.time.now + .seconds(60)
            node.subscriptions.turn()
        }
        // Where that time is its own work, it is sent away.
        #expect(node.later.runs.isEmpty == isStarved)
        #expect((quick.result.rows.count == 4) == isStarved)
    }

    @Test("subscriptions: a long run ends with its last client")
    func leaving() throws {
        let node = try SubscriptionNode(Self.schema, usesThreads: true)
        try node.write("INSERT INTO docs VALUES (1, NULL, 1)")
        node.time.pace = .milliseconds(5)
        let query =
            "SELECT count(*) FROM docs, (WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < 9999) SELECT x FROM c)"
        let number = try #require(node.subscriptions.subscribe(SubscriptionRequest(.query(Statement(query))), ReplayingClient()))
        node.subscriptions.turn()
        let run = try #require(node.later.runs.first)
        node.subscriptions.leave(number)
        #expect(node.later.cancelled == [run.number])
        // Its result still arrives, and has no recipient.
        node.subscriptions.finish(run.number, run.perform(on: try node.store.readers()) { false }, took: .seconds(1))
        node.subscriptions.turn()
        #expect(node.later.runs.isEmpty)
    }

    @Test("subscriptions: a long run that takes too long is refused, and so is one whose result is too large")
    func bounds() throws {
        var limits = SubscriptionLimits()
        limits.resultBytes = 2 << 20
        let node = try SubscriptionNode(Self.schema, usesThreads: true, limits: limits)
        try node.write("INSERT INTO docs VALUES (1, NULL, 1)")
        let rows = "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < 99999) SELECT x, id FROM c, docs"
        #expect("\(try #require(node.follow(rows).refusal))".contains("ask for fewer rows"))
        node.time.pace = .milliseconds(5)
        let client = node.follow(rows)
        let run = try #require(node.later.runs.first)
        node.later.runs = []
        node.subscriptions.finish(run.number, run.perform(on: try node.store.readers()) { true }, took: .seconds(60))
        #expect("\(try #require(client.refusal))".contains("too much work"))
    }

    /// Two queries that find so many rows each, and 4 MiB for both.
    private func twoLongRuns(rows: Int) throws -> (SubscriptionNode, [ReplayingClient], [LongRun]) {
        var limits = SubscriptionLimits()
        limits.resultBytes = 4 << 20
        let node = try SubscriptionNode(Self.schema, usesThreads: true, limits: limits)
        try node.write("INSERT INTO docs VALUES (1, NULL, 1)")
        node.time.pace = .milliseconds(5)
        let clients = (0..<2).map { number in
            node.follow(
                "WITH RECURSIVE c(x) AS (SELECT \(number) UNION ALL SELECT x + 1 FROM c WHERE x < \(rows)) SELECT x, id FROM c, docs")
        }
        try #require(node.later.runs.count == 2)
        return (node, clients, node.later.runs)
    }

    @Test("subscriptions: what several long runs find at a time counts together")
    func boundOfLongRuns() throws {
        let (node, clients, runs) = try twoLongRuns(rows: 22_000)
        let results = try runs.map { $0.perform(on: try node.store.readers()) { false } }
        for (run, result) in zip(runs, results) { node.subscriptions.finish(run.number, result, took: .seconds(1)) }
        node.subscriptions.turn()
        #expect(clients[0].result.rows.count == 22_001)
        // While it looked for them, and not only when they became a result.
        #expect("\(try #require(clients[1].refusal))".contains("too much memory"))
        // What was refused takes nothing any more, and was refused for now alone: the other had not been a result yet.
        #expect(clients[1].refusal.map { if case .overloaded = $0 { true } else { false } } == true)
        _ = node.follow("SELECT count(*) + \(2) FROM docs")
        #expect(node.follow("SELECT id FROM docs").refusal == nil)
    }

    @Test("subscriptions: of two long runs that are too large, the one with more rows is refused and the other is retried")
    func runsThatNeedTheSameRoom() throws {
        let (node, clients, runs) = try twoLongRuns(rows: 99_999)
        // The second one runs while the first is under way, and finds more.
        var isAlone = true
        let readers = try node.store.readers()
        let (second, done) = (Answer(), DispatchSemaphore(value: 0))
        let first = runs[0].perform(on: readers) {
            guard isAlone, node.subscriptions.spareBytes < 3 << 20 else { return false }
            isAlone = false
            Thread.detachNewThread { [run = runs[1]] in
                let result = run.perform(on: readers) { false }
                second.result.withLock { $0 = result }
                done.signal()
            }
            done.wait()
            return false
        }
        node.subscriptions.finish(runs[1].number, try #require(second.result.withLock { $0 }), took: .seconds(1))
        node.subscriptions.finish(runs[0].number, first, took: .seconds(1))
        node.subscriptions.turn()
        #expect("\(try #require(clients[1].refusal))".contains("ask for fewer rows"))
        #expect(clients[0].refusal.map { if case .overloaded = $0 { true } else { false } } == true)
    }

    @Test("table updates: an older transaction that commits in the middle of the first turn does not end the stream")
    func commitWithinFirstTurn() throws {
        let node = try SubscriptionNode(Self.schema)
        let table = TableClient()
        var next: SharedTransaction? = SharedTransaction(
            [Statement("INSERT INTO other VALUES (1)")],
            didEnd: {
                _ = node.subscriptions.subscribeToTable("docs", table)
                node.subscriptions.prepareTurn()
            })
        _ = node.store.transactTogether { next.take() }
        try node.subscriptions.openSnapshot()
        node.subscriptions.take([])
        node.turn()
        #expect(table.isOpen)
        try node.write("INSERT INTO docs (id) VALUES (1)")
        node.turn()
        #expect(table.end == nil)
        #expect(table.keys.count == 1)
    }

    @Test("table updates: no stream opens on one that was dropped before the first turn")
    func droppedBeforeFirstTurn() throws {
        let node = try SubscriptionNode(Self.schema)
        let table = TableClient()
        #expect(node.subscriptions.subscribeToTable("docs", table) != nil)
        let drop = SchemaFile(path: "schema.sql", text: "DROP TABLE IF EXISTS docs")
        _ = try node.store.applySchema([drop], allowDestructive: true)
        #expect(node.feed.hasNewSchema)
        node.turn()
        #expect(!table.isOpen && table.end != nil && !node.feed.hasNewSchema)
    }

    @Test("table updates: a schema file that changes values ends the stream (column)", arguments: ["n TEXT", "n INTEGER DEFAULT 1"])
    func redefinedColumn(column: String) throws {
        let node = try SubscriptionNode(Self.schema)
        try node.write("INSERT INTO docs VALUES (1, 'a', 1)")
        let (table, other) = (TableClient(), TableClient())
        _ = node.subscriptions.subscribeToTable("docs", table)
        _ = node.subscriptions.subscribeToTable("other", other)
        node.turn()
        let file = SchemaFile(path: "s", text: Self.schema.replacing("n INTEGER", with: column))
        _ = try node.store.applySchema([file], allowDestructive: true)
        node.turn()
        #expect(table.end != nil && other.end == nil)
    }

    @Test("table updates: an unchanged row is not reported")
    func idleWrites() throws {
        let node = try SubscriptionNode(Self.schema)
        try node.write("INSERT INTO docs VALUES (1, 'a', 1), (2, 'b', 2)")
        let table = TableClient()
        _ = node.subscriptions.subscribeToTable("docs", table)
        node.turn()
        try node.write("UPDATE docs SET data = 'a' WHERE id = 1", "REPLACE INTO docs VALUES (2, 'b', 2)")
        node.turn()
        #expect(table.keys.isEmpty)
        try node.write("UPDATE docs SET data = 'x' WHERE id = 1", "DELETE FROM docs WHERE id = 2", "INSERT INTO docs (id) VALUES (3)")
        node.turn()
        #expect(table.keys.map(\.isDeleted) == [false, true, false])
        // Rows that are older than a column have its default, where SQLite's hook shows NULL.
        _ = try node.store.applySchema([
            SchemaFile(path: "s", text: Self.schema.replacing("n INTEGER", with: "n INTEGER, state TEXT DEFAULT 'new'"))
        ])
        node.turn()
        try node.write("UPDATE docs SET state = NULL WHERE id = 1")
        node.turn()
        #expect(table.keys.count == 4)
    }

    @Test("subscriptions: a function that runs long ends within its call when the query's time is over")
    func longFunction() throws {
        let node = try SubscriptionNode(Self.schema, usesThreads: true)
        try node.write("INSERT INTO docs VALUES (1, NULL, 1)")
        node.time.pace = .milliseconds(5)
        let text = "replace(hex(zeroblob(200000)), '0', 'ü')"
        let client = node.follow("SELECT id, length(trim(\(text), 'áàâäãåéèêëíìîïóòôöõúùûü')) FROM docs")
        #expect(node.later.runs.count == 1, "it kept the thread of all others until it was done")
        try node.runLong()
        #expect(client.result.rows.count == 1, "\(String(describing: client.refusal))")
    }

    @Test("subscriptions: to find out what a change touches, all have the time of one turn together")
    func timeOfATurn() throws {
        let node = try SubscriptionNode(Self.schema, usesThreads: true)
        try node.write(
            "INSERT INTO docs WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < 400) SELECT x, NULL, x FROM c")
        let clients = (1...200).map { node.follow("SELECT d.id FROM docs d, other o WHERE d.n = o.id + \($0)000") }
        try node.write("INSERT INTO other VALUES (1)")
        node.time.pace = .milliseconds(1)
        let began = node.time.now
        node.subscriptions.turn()
        let took = node.time.now - began
        #expect(took < .milliseconds(1_200), "\(took)")
        node.time.pace = .zero
        try node.write("INSERT INTO other VALUES (-900)")
        node.turn()
        try node.runLong()
        #expect(clients[0].result.rows.count == 1 && clients[1].result.rows.count == 0)
        #expect(clients.allSatisfy { $0.end == nil && $0.result.faults.isEmpty })
    }

    @Test("subscriptions: in a STRICT table ANY converts nothing, neither in conditions nor in keys")
    func strictTables() throws {
        let node = try SubscriptionNode(
            """
            CREATE TABLE s (id INTEGER PRIMARY KEY NOT NULL, v ANY) STRICT;
            CREATE TABLE k (id ANY PRIMARY KEY NOT NULL, v TEXT, g ANY AS (id) VIRTUAL) STRICT
            """)
        let (texts, keys, generated) = (
            node.follow("SELECT id, v FROM s WHERE v > ''"), node.follow("SELECT id, v FROM k"), node.follow("SELECT v FROM k WHERE g > ''")
        )
        try node.write("INSERT INTO s VALUES (1, '5')", "INSERT INTO k (id, v) VALUES ('5', 'a'), (5, 'b'), ('05', 'c')")
        node.turn()
        #expect(texts.result.rows.count == 1)
        #expect(generated.result.rows.count == 2)
        try node.write("UPDATE k SET v = 'd' WHERE id = '05'")
        node.turn()
        #expect(keys.result.rows.count == 3 && keys.events.count == 4)
        #expect(keys.result.faults.isEmpty && generated.result.rows.count == 2)
    }

    @Test("subscriptions: constraints of generated columns are the table's alone")
    func generatedColumns() throws {
        let node = try SubscriptionNode(
            """
            CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, n INTEGER DEFAULT 1,
                g INTEGER CHECK (g > 0) AS (n + 1) NOT NULL, h TEXT GENERATED ALWAYS AS (coalesce(n, 'as')) STORED NOT NULL)
            """)
        let client = node.follow("SELECT id, g FROM t WHERE h <> '3'")
        #expect(client.refusal == nil)
        try node.write("INSERT INTO t (id, n) VALUES (1, 1), (2, 2), (3, 3)")
        node.turn()
        #expect(client.end == nil && client.result.rows.count == 2)
    }

    @Test(
        "subscriptions: an aggregate in a sub-query that is the outer query's makes one row of all",
        arguments: ["SELECT (SELECT max(id)) FROM other", "SELECT (SELECT group_concat(other.id) FROM docs) FROM other"])
    func outerAggregates(query: String) throws {
        let node = try SubscriptionNode(Self.schema)
        try node.write("INSERT INTO docs VALUES (1, NULL, 1)")
        let client = node.follow(query)
        for id in 1...3 {
            try node.write("INSERT INTO other VALUES (\(id))")
            node.turn()
        }
        #expect(client.result.rows.count == 1, "\(String(describing: client.refusal))")
        #expect(client.end == nil && client.result.faults.isEmpty)
    }
}
