import PatinaFeeds
import PatinaStore
import RandomQueries
import Testing

/// A client that resumes with a query and a change id never continues in the history of another subscription.
@Suite struct EpochTests {
    enum Loss: CaseIterable {
        case reload, restartWithOtherColumns, droppedTableAfterUpgrade, upgradeThenReload, expiry, failure, powerLoss, deletedLog
    }

    private static let query = "SELECT * FROM t WHERE abs(n) >= 0"
    private static let schema = "CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, n INTEGER)"
    private static let wider = "CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY, n INTEGER, s TEXT)"

    private func lose(_ loss: Loss, at node: RestartingNode) throws {
        if loss != .reload, loss != .failure { node.stop(cleanly: loss != .powerLoss) }
        switch loss {
        case .reload: try node.apply(Self.wider)
        case .restartWithOtherColumns:
            try node.apply(Self.wider)
            try node.start()
        case .droppedTableAfterUpgrade:
            try node.downgradeLog()
            try node.apply("DROP TABLE IF EXISTS t")
            try node.start()
            try node.apply(Self.schema)
        case .upgradeThenReload:
            try node.downgradeLog()
            try node.start()
            try node.apply(Self.wider)
        case .expiry:
            try node.start()
            node.turn(after: .seconds(700))
        case .failure:
            try node.write("INSERT INTO t VALUES (9, -9223372036854775808)")
            try node.write("DELETE FROM t WHERE id = 9")
        case .powerLoss: try node.start(boot: "second")
        case .deletedLog:
            try node.deleteLog()
            try node.start()
            try node.subscriptions.noteEarlierRuns()
        }
    }

    private func resume(from change: UInt64, at node: RestartingNode) -> ReplayingClient {
        node.subscribe(SubscriptionRequest(.query(Statement(Self.query)), from: change, skipsRows: true))
    }

    @Test("epochs: a position in a lost subscription is refused, also after a restart", arguments: Loss.allCases)
    func lostSubscription(loss: Loss) throws {
        let node = try RestartingNode(Self.schema)
        let first = node.subscribe(Self.query)
        try node.write("INSERT INTO t VALUES (1, 1)")
        #expect(first.result.lastChange == 1)
        try lose(loss, at: node)
        let second = node.subscribe(Self.query)
        let epoch = second.result.lastChange
        #expect(second.id != first.id && epoch < 1 << 53)
        for id in 2...3 { try node.write("INSERT INTO t (id, n) VALUES (\(id), 1)") }
        for _ in 0..<2 {
            for stale in [0, 1, epoch + 3] {
                let client = resume(from: stale, at: node)
                #expect(client.refusal?.code == .notFound && client.id == nil && client.events.isEmpty)
            }
            #expect(resume(from: epoch + 1, at: node).events.map(\.id) == [epoch + 2])
            let fromStart = node.subscribe(SubscriptionRequest(.id(try #require(second.id)), from: 0, skipsRows: true))
            #expect(fromStart.events.map(\.id) == [epoch + 1, epoch + 2])
            node.stop()
            try node.start()
            node.resume(second)
            #expect(try node.isCorrect(second, for: Self.query))
        }
    }

    @Test("epochs: the second and the third subscription of a query differ too")
    func successors() throws {
        let node = try RestartingNode(Self.schema)
        #expect(node.subscribe(Self.query).result.lastChange == 0)
        try lose(.expiry, at: node)
        let second = node.subscribe(Self.query)
        try lose(.expiry, at: node)
        #expect(node.subscribe(Self.query).refusal == nil)
        #expect(resume(from: second.result.lastChange, at: node).refusal?.code == .notFound)
    }

    @Test("epochs: a query's first subscription starts at 0 until the record of past queries is full")
    func firstSubscriptions() throws {
        var limits = SubscriptionLimits()
        limits.pastQueries = 2
        let node = try RestartingNode(Self.schema, limits: limits)
        var startsAtZero: [Bool] = []
        for number in 1...4 {
            startsAtZero.append(node.subscribe("SELECT id + \(number) FROM t").result.lastChange == 0)
            try lose(.expiry, at: node)
            try node.subscriptions.noteEarlierRuns()
        }
        #expect(startsAtZero == [true, true, false, false])
        #expect(node.subscribe("SELECT id + 1 FROM t").result.lastChange > 0)
    }
}
