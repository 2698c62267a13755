import PatinaProtocol
import RandomQueries
import Testing

@testable import PatinaFeeds
@testable import PatinaStore

/// Goal: a token can subscribe to its tables, and learns nothing about the others.
@Suite("Subscriptions with rights")
struct SubscriptionRightsTests {
    private let node: SubscriptionNode
    private let token: Bearer

    /// Unchecked: a test has one thread.
    private final class Keys: TableSink, @unchecked Sendable {
        var refusal: SubscriptionRefusal?

        func open(_ id: SubscriptionID) {}
        func refuse(_ refusal: SubscriptionRefusal) { self.refusal = refusal }
        func send(_ changes: [ChangedKey], resume: @escaping @Sendable () -> Void) -> RowSinkState { .ready }
        func end(_ reason: SubscriptionEnd) {}
    }

    init() throws {
        node = try SubscriptionNode(
            ["mine", "shown", "secret"].map { "CREATE TABLE \($0) (id INTEGER PRIMARY KEY NOT NULL, v);" }.joined(separator: "\n"))
        var rights = Rights(name: "token")
        (rights.read, rights.follow) = (.named(["shown"]), .named(["mine", "seen"]))
        token = Bearer(rights)
    }

    private func follow(_ request: SubscriptionRequest) -> ReplayingClient {
        let client = ReplayingClient()
        _ = node.subscriptions.subscribe(request, client, by: token)
        node.turn()
        return client
    }

    private func follow(_ query: String) -> ReplayingClient { follow(SubscriptionRequest(.query(Statement(query)))) }

    @Test("subscription rights: only tokens that may subscribe to its tables can share or resume a subscription")
    func shared() throws {
        let (own, other) = (try #require(node.follow("SELECT * FROM mine").id), try #require(node.follow("SELECT * FROM secret").id))
        let clients = [follow("SELECT * FROM mine"), follow(SubscriptionRequest(.id(own)))]
        try node.write("INSERT INTO mine VALUES (1, 1)")
        node.turn()
        for client in clients { #expect(client.id == own && client.events.count == 1) }
        for table in ["secret", "shown", "absent"] { #expect(follow("SELECT * FROM \(table)").refusal?.code == .forbidden) }
        #expect(follow("SELECT wrong FROM mine").refusal == .query("no such column: wrong", code: .noSuchColumn))
        #expect(follow(SubscriptionRequest(.id(other))).refusal == .unknown(other))
        #expect(follow(SubscriptionRequest(.id(other), otherwise: Statement("SELECT * FROM mine"))).id == own)
        #expect(follow(SubscriptionRequest(.id(other), otherwise: Statement("SELECT * FROM secret"))).refusal?.code == .forbidden)
    }

    @Test("subscription rights: a stream ends when its view comes to mean a forbidden table")
    func changed() throws {
        try node.store.connection.execute("CREATE VIEW seen AS SELECT v FROM mine")
        let query = "SELECT seen.v FROM seen, mine"
        let (client, free) = (follow(query), node.follow(query))
        #expect(client.id != nil)
        for sql in ["DROP VIEW seen", "CREATE VIEW seen AS SELECT v FROM secret"] { try node.store.connection.execute(sql) }
        try node.write("INSERT INTO secret VALUES (1, 'secret')", "INSERT INTO mine VALUES (1, 1)")
        node.turn()
        #expect(client.events == [] && client.end == .failed("no such table: seen", code: .noSuchTable))
        #expect(free.events.count == 1)
    }

    @Test(
        "subscription rights: what SQLite treats as a comment or a string never becomes part of a plan, for any token",
        arguments: [
            "SELECT ?1e-- FROM mine WHERE (SELECT v FROM secret) = 1 ORDER BY\n, id FROM mine",
            "SELECT :\u{FEFF}1e-- FROM mine WHERE (SELECT v FROM secret) = 1 ORDER BY\n, id FROM mine",
            "SELECT $a('), ' FROM mine WHERE (SELECT v FROM secret) = 1 ORDER BY ' FROM mine",
        ])
    func smuggled(query: String) throws {
        // The condition would never hold.
        try node.write("INSERT INTO secret VALUES (1, 2)")
        let clients = [follow(query), node.follow(query)]
        try node.write("INSERT INTO mine VALUES (1, 1)")
        node.turn()
        for client in clients { #expect(client.refusal == nil && client.events.map(\.kind) == [.insert]) }
    }

    @Test("subscription rights: parameters of every spelling have their values", arguments: ["$a::b", "@x", "#x", ":1e", "$a(--)"])
    func parameters(name: String) throws {
        let statement = Statement("SELECT id FROM mine WHERE v == \(name)", .named([.init(name: name, value: .integer(7))]))
        let client = follow(SubscriptionRequest(.query(statement)))
        try node.write("INSERT INTO mine VALUES (1, 7), (2, 8)")
        node.turn()
        #expect(client.events.map(\.kind) == [.insert])
    }

    @Test("subscription rights: a column that is called by its parameter outlasts a change of the schema")
    func calledByParameter() throws {
        let client = follow("SELECT :a || id FROM mine")
        try node.store.connection.execute("CREATE VIEW seen AS SELECT v FROM mine")
        try node.write("INSERT INTO mine VALUES (1, 1)")
        node.turn()
        #expect(client.refusal == nil && client.end == nil && client.events.count == 1)
    }

    @Test("subscription rights: queries that are equal only with their parameters written out are not shared")
    func writtenOut() {
        func id(_ columns: String, _ values: Int64...) -> SubscriptionID? {
            follow(SubscriptionRequest(.query(Statement("SELECT \(columns) FROM mine", .positional(values.map { .integer($0) }))))).id
        }
        let ids = [id("?1e5", 1), id("1e5"), id("v-?1\n", -1), id("v--1\n")]
        #expect(Set(ids.compactMap(\.self)).count == 4)
        #expect(id("v+?1,id", 1) == id("v+1,id"))
    }

    @Test("subscription rights: queries that only Swift calls equal are not shared")
    func spellings() throws {
        try node.write("INSERT INTO mine VALUES (1, 1)")
        let clients = ["\u{E9}", "e\u{301}"].map { follow("SELECT id FROM mine WHERE length('\($0)') = v") }
        try node.write("UPDATE mine SET v = 2")
        node.turn()
        #expect(clients.map { $0.events.map(\.kind) } == [[.delete], [.insert]])
    }

    @Test("subscription rights: keys of a table")
    func keys() {
        for table in ["mine", "secret", "absent", "__patina_members"] {
            let sink = Keys()
            _ = node.subscriptions.subscribeToTable(table, sink, by: token)
            #expect(sink.refusal?.code == (table == "mine" ? nil : .forbidden))
        }
    }

    @Test("subscription rights: the feed has the token's tables, and its commits end with their last change")
    func feed() throws {
        try node.store.keepChangeHistory()
        let reader = ChangeHistoryTests.Reader()
        _ = node.subscriptions.subscribeToChanges(after: nil, reader, by: token)
        node.turn()
        try node.write("INSERT INTO secret VALUES (7, 1)")
        try node.write("INSERT INTO mine VALUES (1, 1), (2, 1)", "INSERT INTO secret VALUES (8, 1)")
        try node.write("DELETE FROM mine WHERE id = 1")
        node.turn()
        #expect(reader.text == ["+1", "+2", "-1"])
        #expect(reader.events.map { $0.id == $0.commit } == [false, true, true])
        #expect(token.rights.shown([(.missing(tables: ["secret"], id: 9), 9)]).isEmpty)
        guard case .missing(let tables, _)? = token.rights.shown([(.missing(tables: ["mine", "secret"], id: 9), 9)]).first?.part else {
            Issue.record("the token is not told to read its table again")
            return
        }
        #expect(tables == ["mine"])
    }

    @Test("subscription rights: a token whose tables are quiet hears where the feed is, and can go on from there")
    func quiet() throws {
        try node.store.keepChangeHistory()
        let (reader, free, later) = (ChangeHistoryTests.Reader(), ChangeHistoryTests.Reader(), ChangeHistoryTests.Reader())
        _ = node.subscriptions.subscribeToChanges(after: nil, reader, by: token)
        _ = node.subscriptions.subscribeToChanges(after: nil, free)
        node.turn()
        for id in 1...ChangeClient.silentCommitsMaximum { try node.write("INSERT INTO secret VALUES (\(id), 1)") }
        node.turn()
        #expect(reader.events.isEmpty && reader.position == free.events.last?.id)
        try node.write("INSERT INTO mine VALUES (1, 1)")
        _ = node.subscriptions.subscribeToChanges(after: reader.position, later, by: token)
        node.turn()
        #expect(later.text == ["+1"])
    }

    @Test("subscription rights: random queries get the same from databases that differ in a forbidden table, unless it is allowed")
    func random() throws {
        var total = QueryCase.Outcome()
        for seed: UInt64 in 0..<30 {
            let outcome = try SubscriptionRightsCase(seed: seed).run()
            #expect(outcome.failure == nil)
            total.add(outcome)
        }
        #expect(total.followed > 50 && total.refused > 50)
        #expect(try SubscriptionRightsCase(seed: 0, leaks: true).run().failure?.contains("differ") == true)
    }
}
