import PatinaFeeds
import PatinaProtocol
import PatinaSimScenario
import PatinaStore

/// A simulated client that subscribes to a query on one node, and resumes its subscription when the node restarts.
///
/// `Sendable` is unchecked because a simulation runs on one thread.
final class SimulatedSubscriber: SubscriptionSink, @unchecked Sendable {
    let subscriber: Subscriber
    private(set) var result = ReplayedResult()
    /// The ID with which it resumes.
    private(set) var id: SubscriptionID?
    /// Nil without an agent's defaults.
    var mirror: SimulatedMirror?
    var number: Subscriptions.ClientNumber?
    /// The number of active faults that disconnect it, and that slow it down.
    var awayBy = 0
    var slowBy = 0
    /// It does not connect before this time.
    var returnsAt = Instant.zero
    /// True while the subscriber applies backpressure, so that it may lack events.
    private(set) var isBehind = false
    private(set) var refusal: SubscriptionRefusal?
    /// The acknowledgement times of writes that reached its node but not yet the client, and its last change ID before them.
    var awaited: [Instant] = []
    var lastTimedChange: UInt64 = 0
    /// The same for the writes that arrived while it could not take events, or only after it had left.
    var delayed: [Instant] = []

    init(_ subscriber: Subscriber) { self.subscriber = subscriber }

    /// Resumes after the last change, or starts a new subscription if it has seen none.
    var request: SubscriptionRequest {
        guard let id, result.lastChange > 0 else { return SubscriptionRequest(.query(subscriber.query)) }
        var request = SubscriptionRequest(.id(id), from: result.lastChange)
        // The others behave like Corrosion's clients.
        request.renewsID = subscriber.node % 2 == 0
        return request
    }

    /// Called when the stream breaks. The next stream resumes from the last change.
    func disconnected() {
        number = nil
        isBehind = false
    }

    func open(_ id: SubscriptionID, hash: UInt64) { self.id = id }

    func refuse(_ refusal: SubscriptionRefusal) {
        number = nil
        // Like real clients, start over if the subscription is unknown.
        if refusal.code == .notFound, id != nil { id = nil } else { self.refusal = refusal }
    }

    /// Forgets a refusal that a failing disk explains, so that the client tries again.
    func retryAfterStorageFailure() {
        if refusal?.code == .overloaded || refusal?.code == .storageFailed { refusal = nil }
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

/// The subscription state of one simulated process.
final class HostSubscriptions {
    let feed: CommitFeed
    let subscriptions: Subscriptions
    let reader: StoreReader
    /// One for each client, with an agent's defaults.
    var templates: [SimulatedTemplate] = []
    /// True if an update is scheduled.
    var isScheduled = false

    init(_ store: Store, feed: CommitFeed, log: StoreLocation, boot: String, random: Random, clock: VirtualClock) throws(StoreError) {
        self.feed = feed
        reader = try store.makeReader()
        // Runs are short, so results are audited more often than in an agent.
        var limits = SubscriptionLimits()
        limits.auditInterval = .seconds(1)
        subscriptions = try Subscriptions(
            store.readers(), feed: feed, log: log, boot: boot, limits: limits, random: random, now: { clock.now }, resumed: { _ in })
    }

    /// Discards the state without a clean shutdown, as a crash does.
    func abandon() {
        subscriptions.abandon()
        reader.close()
    }
}
