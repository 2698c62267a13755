import PatinaFeeds
import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// A client that follows a query at a simulated node. It outlives the node's processes.
///
/// Not checked for races: a simulation belongs to one thread.
final class FollowingClient: SubscriptionSink, @unchecked Sendable {
    let subscriber: Subscriber
    private(set) var result = ReplayedResult()
    /// What it comes back with.
    private(set) var id: SubscriptionID?
    var number: Subscriptions.ClientNumber?
    /// Faults that keep it away, and that make it slow.
    var awayBy = 0
    var slowBy = 0
    /// Has got everything that there was.
    private(set) var isBehind = false
    private(set) var refusal: String?
    /// When the writes were acknowledged that its node has and it was not told of yet, and the last change that it had before them.
    var awaited: [Instant] = []
    var lastTimedChange: UInt64 = 0

    init(_ subscriber: Subscriber) { self.subscriber = subscriber }

    /// Goes on behind the last change, or begins when it has seen none.
    var request: SubscriptionRequest {
        guard let id, result.lastChange > 0 else { return SubscriptionRequest(.query(subscriber.query)) }
        return SubscriptionRequest(.id(id), from: result.lastChange)
    }

    /// The stream is gone; the next one begins where it ended.
    func disconnected() {
        number = nil
        isBehind = false
    }

    func open(_ id: SubscriptionID, hash: UInt64) { self.id = id }

    func refuse(_ refusal: SubscriptionRefusal) {
        number = nil
        // As clients do: an unknown subscription is begun anew.
        if case .unknown = refusal, id != nil { id = nil } else { self.refusal = refusal.description }
    }

    func end(_ reason: SubscriptionEnd) {
        number = nil
        if case .failed = reason { id = nil }
    }

    func send(_ part: SubscriptionPart, resume: @escaping @Sendable () -> Void) -> RowSinkState {
        result.take(part)
        guard slowBy > 0 else { return .ready }
        isBehind = true
        return .full
    }

    func caughtUp() { isBehind = false }
}

/// The queries that are followed at one process.
final class FollowedQueries {
    let feed: CommitFeed
    let subscriptions: Subscriptions
    let reader: StoreReader
    /// A turn is on its way.
    var isScheduled = false

    init(_ store: Store, feed: CommitFeed, log: StoreLocation, boot: String, random: Random, clock: VirtualClock) throws(StoreError) {
        self.feed = feed
        reader = try store.makeReader()
        subscriptions = try Subscriptions(
            store.readers(), feed: feed, log: log, boot: boot, random: random, now: { clock.now }, resumed: { _ in })
    }

    /// The process ends without a word.
    func abandon() {
        subscriptions.abandon()
        reader.close()
    }
}
