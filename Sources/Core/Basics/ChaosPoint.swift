/// A place in the code where the simulator can inject behaviour that is legal but rare: something that a peer, the network or the store
/// could cause at any time.
///
/// Chaos points are modelled on FoundationDB's BUGGIFY (Zhou et al., 2021). To add one, add a case with a name and a summary here, and call
/// `Chaos.point` in the code.
@usableFromInline
package enum ChaosPoint: UInt8, Hashable, Sendable, CaseIterable {
    // SWIM.
    case probeSkipped, probeImpatient, answerWithheld, helperBusy, updatesHeldBack, gossipLate, exchangeSkipped, listSplit, suspicionLate
    // Broadcast.
    case pushSkipped, messageSplit, announcementLate, cacheShort, missingFull, graftUnanswered
    // The apply queue.
    case intakeFull, batchOfOne, batchLate
    // The version ledger.
    case digestLate, needsForgotten
    // Sync.
    case roundSkipped, serverBusy, sessionAbandoned, requestSmall, answerCut, stateSplit
    // The store.
    case chunksSmall, foldedEarly

    /// The name in scenarios and reports: the component, then the behaviour.
    package var name: String {
        switch self {
        case .probeSkipped: "swim.probe-skipped"
        case .probeImpatient: "swim.probe-impatient"
        case .answerWithheld: "swim.answer-withheld"
        case .helperBusy: "swim.helper-busy"
        case .updatesHeldBack: "swim.news-held-back"
        case .gossipLate: "swim.gossip-late"
        case .exchangeSkipped: "swim.exchange-skipped"
        case .listSplit: "swim.list-split"
        case .suspicionLate: "swim.suspicion-late"
        case .pushSkipped: "broadcast.push-skipped"
        case .messageSplit: "broadcast.message-split"
        case .announcementLate: "broadcast.announcement-late"
        case .cacheShort: "broadcast.cache-short"
        case .missingFull: "broadcast.missing-full"
        case .graftUnanswered: "broadcast.graft-unanswered"
        case .intakeFull: "driver.queue-full"
        case .batchOfOne: "driver.batch-of-one"
        case .batchLate: "driver.batch-late"
        case .digestLate: "ledger.digest-late"
        case .needsForgotten: "ledger.needs-forgotten"
        case .roundSkipped: "sync.round-skipped"
        case .serverBusy: "sync.server-busy"
        case .sessionAbandoned: "sync.session-abandoned"
        case .requestSmall: "sync.request-small"
        case .answerCut: "sync.answer-cut"
        case .stateSplit: "sync.state-split"
        case .chunksSmall: "store.chunks-small"
        case .foldedEarly: "store.folded-early"
        }
    }

    /// Describes the injected behaviour.
    package var summary: String {
        switch self {
        case .probeSkipped: "a probe period passes without a probe"
        case .probeImpatient: "a probe times out after 1 ms and falls back to indirect probes and a reliable ping"
        case .answerWithheld: "a ping is not acknowledged, as if the acknowledgement were lost"
        case .helperBusy: "a member that is asked for an indirect probe sends a negative acknowledgement immediately"
        case .updatesHeldBack: "a packet carries none of the pending gossip updates"
        case .gossipLate: "a gossip round is delayed by one period"
        case .exchangeSkipped: "a scheduled member list comparison is skipped"
        case .listSplit: "a member list is split into messages of 1 KiB"
        case .suspicionLate: "a suspicion lasts 500 ms longer than necessary"
        case .pushSkipped: "one recipient of a pushed chunk is skipped"
        case .messageSplit: "each chunk is sent in a message of its own"
        case .announcementLate: "announcements are delayed by one interval"
        case .cacheShort: "the graft cache evicts its oldest chunk, as if it were full"
        case .missingFull: "an announced chunk is left to sync, as if the list of missing chunks were full"
        case .graftUnanswered: "a graft is not answered, as if the chunks had left the cache"
        case .intakeFull: "a chunk is dropped, as if the apply queue were full"
        case .batchOfOne: "the store gets a batch of a single chunk"
        case .batchLate: "the next batch for the store is delayed until the node's next event"
        case .digestLate: "peers and sync learn the ledger's new digest one event late"
        case .needsForgotten: "a session requests the missing versions of only one actor"
        case .roundSkipped: "a sync round passes without a session"
        case .serverBusy: "a session is refused, as if the server were at its limit"
        case .sessionAbandoned: "a client resets its session midway"
        case .requestSmall: "a request asks for a single range of versions"
        case .answerCut: "a response ends after one chunk, and the rest has to be requested again"
        case .stateSplit: "a server's state is sent in frames of 64 bytes"
        case .chunksSmall: "a transaction is split into chunks of a sixteenth of the usual size"
        case .foldedEarly: "the clocks buffered in memory are flushed to their tables immediately"
        }
    }

    /// True if the point only splits work differently and loses nothing, so the cluster makes progress however often it fires.
    package var onlyDivides: Bool {
        switch self {
        case .listSplit, .messageSplit, .batchOfOne, .requestSmall, .answerCut, .stateSplit, .chunksSmall, .foldedEarly: true
        default: false
        }
    }

    package init?(name: String) {
        guard let point = Self.allCases.first(where: { $0.name == name }) else { return nil }
        self = point
    }

    @inlinable
    var bit: UInt64 { 1 << UInt64(rawValue) }
}

/// Which chaos points are enabled, and how often they fire. The type is `package`, so that only the simulator can enable points: no
/// configuration file and no user of the library can.
@usableFromInline
package struct ChaosConfiguration: Hashable, Sendable {
    /// One bit for each point.
    @usableFromInline package private(set) var points: UInt64 = 0
    /// The probability, in parts per million, that an enabled point fires each time it is reached.
    @usableFromInline package var fire: UInt32 = 0
    /// One bit for each enabled point that fires with a probability of at least `oftenFire`.
    package private(set) var often: UInt64 = 0

    static let oftenFire: UInt32 = 500_000

    package init() {}

    package init(points: [ChaosPoint], fire: UInt32, often: [ChaosPoint] = []) {
        self.points = points.reduce(0) { $0 | $1.bit }
        self.often = often.reduce(0) { $0 | $1.bit } & self.points
        self.fire = fire
    }

    /// Creates a configuration from an event log. Points that this build does not have are ignored.
    package init(bits: UInt64, fire: UInt32, often: UInt64 = 0) {
        points = ChaosPoint.allCases.reduce(0) { $0 | bits & $1.bit }
        self.often = often & points
        self.fire = fire
    }

    @inlinable @inline(__always)
    package var isOn: Bool { points != 0 && fire > 0 }
}
