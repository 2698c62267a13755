import PatinaProtocol
import RandomQueries
import Testing

@testable import PatinaFeeds
@testable import PatinaStore

/// A store with subscriptions, on one thread. "Another thread" is a list of runs that the test executes when it chooses.
final class SubscriptionNode {
    /// Unchecked: a test has one thread.
    final class Time: @unchecked Sendable {
        var now = Instant.zero
        /// The time that passes on each reading of the clock.
        var pace = Duration.zero
        /// The time passes without the thread's having a processor.
        var isStarved = false
        var worked = Instant.zero

        func look() -> Instant {
            now = now + pace
            if !isStarved { worked = worked + pace }
            return now
        }
    }

    /// Unchecked: a test has one thread.
    final class Later: LongRuns, @unchecked Sendable {
        var runs: [LongRun] = []
        var cancelled: [UInt64] = []

        func begin(_ run: LongRun) { runs.append(run) }
        func cancel(_ number: UInt64) {
            cancelled.append(number)
            runs.removeAll { $0.number == number }
        }
    }

    let feed = CommitFeed()
    let store: Store
    let subscriptions: Subscriptions
    let time = Time()
    let later = Later()
    /// Any other repair by an audit fails the test.
    var expectedRepairs = 0

    init(_ schema: String, usesThreads: Bool = false, limits: SubscriptionLimits = SubscriptionLimits()) throws {
        var options = StoreOptions()
        options.simulated = true
        options.feed = feed
        store = try Store(.memory(name: StoreLocation.uniqueName("failing-queries")), options: options)
        _ = try store.applySchema([SchemaFile(path: "schema.sql", text: schema)])
        subscriptions = try Subscriptions(
            store.readers(), feed: feed, log: nil, boot: "", limits: limits, random: Random(seed: 1), now: { [time] in time.look() },
            worked: { [time] in time.worked }, longRuns: usesThreads ? later : nil, resumed: { _ in })
    }

    deinit {
        #expect(subscriptions.work.repairs == expectedRepairs)
        subscriptions.close()
        store.close()
    }

    func follow(_ query: String) -> ReplayingClient {
        let client = ReplayingClient()
        _ = subscriptions.subscribe(SubscriptionRequest(.query(Statement(query))), client)
        subscriptions.turn()
        return client
    }

    /// Without a turn.
    func write(_ statements: String...) throws { _ = try store.transact(statements.map { Statement($0) }) }

    func turn() {
        time.now = time.now + .seconds(700)
        subscriptions.turn()
    }

    /// Executes the work that was left to other threads, and notifies the clients.
    func runLong() throws {
        let runs = later.runs
        later.runs = []
        for run in runs { subscriptions.finish(run.number, run.perform(on: try store.readers()) { false }, took: .seconds(1)) }
        subscriptions.turn()
    }
}
