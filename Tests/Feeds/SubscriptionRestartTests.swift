import PatinaFeeds
import PatinaProtocol
import PatinaStore
import RandomQueries
import Testing

/// Clients that cannot resubscribe, such as a browser's `EventSource`: they resume where they were, or start over.
@Suite struct SubscriptionRestartTests {
    private static let query = Statement("SELECT id, v FROM t")

    /// Subscribes to `query`, makes changes, and reconnects after one of them.
    private func comeBack(
        behind change: UInt64, changes: Int, isForgotten: Bool = false, otherwise: Statement? = query, history: UInt64 = 10_000
    ) throws -> ReplayingClient {
        let feed = CommitFeed()
        var options = StoreOptions()
        options.simulated = true
        options.feed = feed
        let store = try Store(.memory(name: StoreLocation.uniqueName("beginning-anew")), options: options)
        defer { store.close() }
        _ = try store.applySchema([SchemaFile(path: "schema.sql", text: "CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL, v)")])
        var limits = SubscriptionLimits()
        limits.history = history
        let subscriptions = try Subscriptions(
            store.readers(), feed: feed, log: nil, boot: "", limits: limits, random: Random(seed: 1), now: { .zero }, resumed: { _ in })
        defer { subscriptions.close() }
        let first = ReplayingClient()
        _ = subscriptions.subscribe(SubscriptionRequest(.query(Self.query)), first)
        subscriptions.turn()
        for change in 0..<changes {
            _ = try store.transact([Statement("INSERT INTO t VALUES (\(change % 3), \(change)) ON CONFLICT DO UPDATE SET v = excluded.v")])
            subscriptions.turn()
        }
        let id = isForgotten ? SubscriptionID("00000000-0000-4000-8000-000000000001") : first.id
        let late = ReplayingClient()
        _ = subscriptions.subscribe(SubscriptionRequest(.id(try #require(id)), from: change, otherwise: otherwise), late)
        subscriptions.turn()
        return late
    }

    @Test("restart: only when the subscription or the changes are forgotten")
    func forgotten() throws {
        let known = try comeBack(behind: 2, changes: 3)
        #expect(known.events.count == 1 && known.result.columns == [])
        let upToDate = try comeBack(behind: 3, changes: 3)
        #expect(upToDate.refusal == nil && upToDate.events.isEmpty && upToDate.result.columns == [])
        for anew in [
            try comeBack(behind: 2, changes: 3, isForgotten: true), try comeBack(behind: 9, changes: 3),
            try comeBack(behind: 1, changes: 40, history: 4),
        ] {
            #expect(anew.refusal == nil && anew.end == .interrupted, "the node ends, and nothing before")
            #expect(anew.result.columns == ["id", "v"] && anew.result.rows.count == 3 && anew.result.faults.isEmpty)
        }
    }

    @Test("restart: a client that can resubscribe is asked to")
    func refused() throws {
        let unknown = try comeBack(behind: 2, changes: 3, isForgotten: true, otherwise: nil)
        #expect("\(try #require(unknown.refusal))".contains("could not find"))
        #expect("\(try #require(try comeBack(behind: 9, changes: 3, otherwise: nil).end))".contains("does not exist yet"))
        #expect("\(try #require(try comeBack(behind: 1, changes: 40, otherwise: nil, history: 4).end))".contains("deleted older changes"))
    }
}
