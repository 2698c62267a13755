// Goal: subscriptions keep tables apart whose names differ only in Unicode normalisation.

import PatinaFeeds
import PatinaProtocol
import PatinaStore
import RandomQueries
import Testing

@Suite struct EquivalentTablesTests {
    private static let names = ["\u{E9}", "e\u{301}"]

    @Test("equivalent tables: each subscription follows its own table")
    func ownTable() throws {
        let node = try SubscriptionNode(Self.names.map { "CREATE TABLE \($0) (id INTEGER NOT NULL PRIMARY KEY, n INTEGER);" }.joined())
        let (one, other) = (Self.names[0], Self.names[1])
        let queries = Self.names.map { "SELECT * FROM \($0) WHERE n = 1" } + ["SELECT * FROM \(one) AS a JOIN \(other) AS b ON a.n = b.n"]
        let clients = queries.map(node.follow)
        let reader = try node.store.makeReader()
        defer { reader.close() }
        let transactions = [
            ["INSERT INTO \(one) VALUES (1, 1)"], ["INSERT INTO \(other) VALUES (2, 1)"],
            ["INSERT INTO \(one) VALUES (3, 1)", "INSERT INTO \(other) VALUES (4, 1)"], ["UPDATE \(other) SET n = 2"],
            ["DELETE FROM \(one)"],
        ]
        for statements in transactions {
            _ = try node.store.transact(statements.map { Statement($0) })
            node.subscriptions.turn()
            for (query, client) in zip(queries, clients) {
                #expect(try client.result.bag == ReplayedResult.bag(of: Statement(query), reader), "\(query) after \(statements)")
            }
        }
    }
}
