// Goal: queries that differ in a value in their text hear of their rows, and a turn does not look at the others.
// Method: such queries are subscribed to while rows change, and the index is consulted.

import PatinaProtocol
import RandomQueries
import Testing

@testable import PatinaFeeds
@testable import PatinaStore

@Suite struct PlanIndexTests {
    private static let schema = """
        CREATE TABLE items (id INTEGER PRIMARY KEY NOT NULL, kind INTEGER, name TEXT COLLATE NOCASE);
        CREATE TABLE other (id INTEGER PRIMARY KEY NOT NULL)
        """

    @Test("plan index: a row is heard of where it comes and where it goes, and nowhere else")
    func moves() throws {
        let node = try SubscriptionNode(Self.schema)
        let filters = ["kind = 1", "kind = 2", "kind = 3", "kind = 1 AND id > 0", "kind = '2'", "name = 'WEB'", "kind > 1"]
        let clients = filters.map { node.follow("SELECT id FROM items WHERE \($0)") }
        try node.write("INSERT INTO items VALUES (1, 1, 'web')")
        node.turn()
        try node.write("UPDATE items SET kind = 2")
        node.turn()
        let (came, cameAndWent): ([SubscriptionChange.Kind], [SubscriptionChange.Kind]) = ([.insert], [.insert, .delete])
        #expect(clients.map { $0.events.map(\.kind) } == [cameAndWent, came, [], cameAndWent, came, came, came])
    }

    @Test("plan index: more rows than are looked at one by one concern all values")
    func manyRows() throws {
        let node = try SubscriptionNode(Self.schema)
        let clients = (0..<2).map { node.follow("SELECT id FROM items WHERE kind = \($0)") }
        var changed = CommittedChanges()
        changed.incomplete = ["items"]
        #expect(node.subscriptions.planIndex.plans(concernedBy: ChangedRows([changed])) { _ in nil }.count == 2)
        let rows = "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n WHERE x <= \(ChangedRows.rowLimit)) SELECT x FROM n"
        try node.write("INSERT INTO items SELECT x, x = 7, '' FROM (\(rows))")
        node.turn()
        #expect(clients.map(\.events.count) == [ChangedRows.rowLimit, 1])
    }

    @Test("plan index: only the plans of the values that rows have are looked at, and those without a value, in their order")
    func concerned() throws {
        let node = try SubscriptionNode(Self.schema)
        let queries = (0..<10).map { "SELECT id FROM items WHERE kind \($0 == 5 ? ">" : "=") \($0)" }
        for query in queries { _ = node.follow(query) }
        try node.write("INSERT INTO items VALUES (1, 7, ''), (2, 3, '')")
        let taken = Taken()
        node.feed.betweenCommits { taken.commits = $0 }
        let plans = node.subscriptions.planIndex.plans(concernedBy: ChangedRows(taken.commits)) { _ in [.number(7), .number(3)] }
        #expect(plans.map(\.text) == [queries[3], queries[5], queries[7]])
    }

    @Test("plan index: a plan that is forgotten takes its table along, and leaves the others of its value")
    func forgotten() throws {
        let node = try SubscriptionNode(Self.schema)
        for query in ["SELECT id FROM other WHERE id = 1", "SELECT id FROM items WHERE kind = 1"] { _ = node.follow(query) }
        let stays = node.follow("SELECT id  FROM items WHERE kind = 1")
        for subscription in node.subscriptions.all.prefix(2) { node.subscriptions.remove(subscription) }
        #expect(node.subscriptions.planIndex.tables { _ in true } == ["items"])
        try node.write("INSERT INTO items VALUES (1, 1, '')")
        node.turn()
        #expect(stays.events.count == 1)
    }

    /// Unchecked: a test has one thread.
    private final class Taken: @unchecked Sendable { var commits: [CommittedChanges] = [] }
}
