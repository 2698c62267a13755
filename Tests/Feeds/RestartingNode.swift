import Foundation
import PatinaProtocol
import RandomQueries
import Testing

@testable import PatinaFeeds
@testable import PatinaStore

/// A store whose subscriptions have a log file, so that they can stop and start.
final class RestartingNode {
    private let feed = CommitFeed()
    private let time = SubscriptionNode.Time()
    private let directory = FileManager.default.temporaryDirectory.appending(path: "patina-restarts-\(UUID())").path
    private let limits: SubscriptionLimits
    private let store: Store
    private var running: Subscriptions?
    private var starts: UInt64 = 0

    var subscriptions: Subscriptions {
        guard let running else { preconditionFailure("the subscriptions are stopped") }
        return running
    }

    init(_ schema: String, limits: SubscriptionLimits = SubscriptionLimits()) throws {
        self.limits = limits
        var options = StoreOptions()
        (options.simulated, options.feed) = (true, feed)
        store = try Store(.memory(name: StoreLocation.uniqueName("restarting")), options: options)
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        try apply(schema)
        try start()
    }

    deinit {
        running?.close()
        store.close()
        try? FileManager.default.removeItem(atPath: directory)
    }

    func start(boot: String = "first") throws {
        starts += 1
        running = try Subscriptions(
            store.readers(), feed: feed, log: .file(directory + "/log"), boot: boot, limits: limits, random: Random(seed: starts),
            now: { [time] in time.now }, resumed: { _ in })
    }

    func stop(cleanly: Bool = true) {
        if cleanly { running?.close() } else { running?.abandon() }
        running = nil
    }

    /// Makes the log of a stopped node look as release c1130ce5 wrote it.
    func downgradeLog() throws {
        let connection = try Connection.beside(.file(directory + "/log"))
        defer { connection.close() }
        for table in ["headers", "past_queries"] { try connection.execute("DROP TABLE \(table)") }
    }

    func deleteLog() throws { try FileManager.default.removeItem(atPath: directory + "/log") }

    /// Drops the pending commits, as the end of a process does.
    func forgetCommits() { feed.betweenCommits { _ in } }

    func apply(_ schema: String) throws {
        _ = try store.applySchema([SchemaFile(path: "schema.sql", text: schema)], allowDestructive: true)
        turn()
    }

    func write(_ statements: String...) throws {
        _ = try store.transact(statements.map { Statement($0) })
        turn()
    }

    func turn(after pause: Duration = .seconds(1)) {
        time.now = time.now + pause
        running?.turn()
        #expect(running?.takeRepairs() ?? [] == [])
    }

    @discardableResult
    func subscribe(_ request: SubscriptionRequest, _ client: ReplayingClient = ReplayingClient()) -> ReplayingClient {
        _ = subscriptions.subscribe(request, client)
        turn()
        return client
    }

    func subscribe(_ query: String) -> ReplayingClient { subscribe(SubscriptionRequest(.query(Statement(query)))) }

    /// Reconnects by id, as the client libraries do.
    func resume(_ client: ReplayingClient) {
        guard let id = client.id else { preconditionFailure("the client has no subscription") }
        client.reconnect()
        subscribe(SubscriptionRequest(.id(id), from: client.result.lastChange, skipsRows: true), client)
    }

    /// Whether the client's events are consistent and add up to the query's result.
    func isCorrect(_ client: ReplayingClient, for query: String) throws -> Bool {
        let reader = try store.makeReader()
        defer { reader.close() }
        let expected = try ReplayedResult.bag(of: Statement(query), reader)
        return client.refusal == nil && client.end == nil && client.result.faults.isEmpty && client.result.bag == expected
    }
}
