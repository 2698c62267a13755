import PatinaFeeds
import PatinaStore
import RandomQueries
import Testing

/// A client that resumes never gets rows with other columns than it was told.
@Suite struct StoredColumnsTests {
    private static let all = "SELECT * FROM s"
    private static let named = "SELECT id, port * 2, count(*) FROM s GROUP BY id"
    private static let changedColumns = [
        "zone INTEGER DEFAULT 0, port INTEGER, weight INTEGER", "port INTEGER, weight INTEGER, zone INTEGER",
        "weight INTEGER, port INTEGER", "port INTEGER, zone INTEGER", "port INTEGER",
    ]

    private static func schema(_ columns: String = "port INTEGER, weight INTEGER") -> String {
        "CREATE TABLE s (id INTEGER NOT NULL PRIMARY KEY, \(columns))"
    }

    /// A stopped node with subscriptions to `all` and `named`.
    private func stoppedNode(isOfEarlierRelease: Bool, cleanly: Bool = true) throws -> (RestartingNode, ReplayingClient, ReplayingClient) {
        let node = try RestartingNode(Self.schema())
        let (all, named) = (node.subscribe(Self.all), node.subscribe(Self.named))
        try node.write("INSERT INTO s VALUES (1, 8080, 5)")
        node.stop(cleanly: cleanly)
        if isOfEarlierRelease { try node.downgradeLog() }
        return (node, all, named)
    }

    @Test("restart: a subscription whose columns changed ends, and others continue", arguments: changedColumns, [false, true])
    func changed(columns: String, isOfEarlierRelease: Bool) throws {
        for cleanly in [true, false] {
            let (node, all, named) = try stoppedNode(isOfEarlierRelease: isOfEarlierRelease, cleanly: cleanly)
            try node.apply(Self.schema(columns))
            try node.start()
            try node.write("UPDATE s SET port = 8081")
            for client in [all, named] { node.resume(client) }
            #expect(all.refusal == .unknown(try #require(all.id)))
            #expect(try node.isCorrect(named, for: Self.named))
        }
    }

    @Test("restart: a change to another table ends no subscription")
    func otherTable() throws {
        let (node, all, _) = try stoppedNode(isOfEarlierRelease: false)
        try node.apply(Self.schema() + "; CREATE TABLE other (id INTEGER NOT NULL PRIMARY KEY)")
        try node.start()
        node.resume(all)
        try node.write("UPDATE s SET port = 8081")
        #expect(try node.isCorrect(all, for: Self.all))
    }

    @Test("upgrade: a subscription without stored columns continues, and has them from then on")
    func upgrade() throws {
        let (node, all, _) = try stoppedNode(isOfEarlierRelease: true)
        try node.start()
        node.resume(all)
        try node.write("UPDATE s SET port = 8081")
        #expect(try node.isCorrect(all, for: Self.all))
        node.stop()
        try node.apply(Self.schema("weight INTEGER, port INTEGER"))
        node.forgetCommits()
        try node.start()
        node.resume(all)
        #expect(all.refusal?.code == .notFound)
    }

    @Test("upgrade: the stored rows reveal a column that an earlier process added")
    func addedEarlier() throws {
        let (node, all, _) = try stoppedNode(isOfEarlierRelease: true)
        try node.apply(Self.schema(Self.changedColumns[0]))
        node.forgetCommits()
        try node.start()
        node.resume(all)
        #expect(all.refusal?.code == .notFound)
    }

    @Test("restart: a column that is named after a parameter keeps its name")
    func parameter() throws {
        let node = try RestartingNode(Self.schema())
        let client = node.subscribe("SELECT id, port + :offset FROM s")
        node.stop()
        try node.start()
        #expect(node.subscribe(SubscriptionRequest(.id(try #require(client.id)))).result.columns == ["id", "port + :offset"])
    }
}
