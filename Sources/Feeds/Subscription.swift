import PatinaCore
import PatinaStore

/// A query that is followed, for all clients that asked for the same.
final class Subscription {
    let id: SubscriptionID
    /// In the log.
    let number: Int64
    /// The query's text with its parameters written out, and more where that does not tell two apart.
    let identity: String
    let hash: UInt64
    let parameters: [Value]
    /// Made anew when the schema changes.
    var plan: QueryPlan
    var result = QueryResult()
    /// Memory that counts for it.
    var countedBytes = 0
    var isRemoved = false
    /// The id of the last change; 0 before the first.
    var lastChange: UInt64 = 0
    /// The last change that the log has the whole result of.
    var savedChange: UInt64 = 0
    /// How long the query took when it ran first.
    var time = Duration.zero
    var cost = RecentCost()
    /// Who listens, in the order in which they came.
    var clients: [SubscriptionClient] = []
    /// When the last client went; nil while there is one, also one that waits for its first rows.
    var idleSince: Instant?
    /// The newest changes in their order, as long as somebody has not got them.
    var newest: [SubscriptionChanges] = []
    /// The rows that clients are being sent.
    var snapshot: ResultSnapshot?
    /// What has to be looked at.
    var touched = Touched.nothing
    /// The result is in the log alone, and may be behind.
    var isStored = false
    /// Memory that it takes when it is read from there; 0 where that is not known, as after a start.
    var storedBytes = 0
    var hasRun = false
    /// A query that takes long does not run again before.
    var restsUntil = Instant.zero
    /// A whole run on another thread.
    var longRun = LongRunState.none
    /// The last whole run took too long for the thread that all queries share.
    var isLong = false
    /// To find out what changed rows touch failed, or took too long: they touch everything.
    var isHardToTouch = false
    /// How often it kept the thread that all share much longer than it may: within one call of a function SQLite hears nobody.
    var overruns = 0
    /// Until then it runs elsewhere, always whole.
    var awayUntil = Instant.zero
    /// Runs in a row that failed for want of something that others have.
    var failures = 0

    enum LongRunState {
        case none
        case underWay(UInt64)
        case arrived([FoundRow], ResultRoom.Share, took: Duration)
    }

    enum Touched {
        case nothing
        /// Partitions, by the keys of the first table.
        case partitions([[UInt8]])
        case everything
    }

    init(_ id: SubscriptionID, number: Int64, identity: String, hash: UInt64, parameters: [Value], plan: QueryPlan) {
        self.id = id
        self.number = number
        self.identity = identity
        self.hash = hash
        self.parameters = parameters
        self.plan = plan
    }

    /// Its result is kept up to date.
    var isFollowed: Bool { hasRun && !isStored }
    var isTouched: Bool { if case .nothing = touched { false } else { true } }
    /// A client can begin with what is there.
    var isCurrent: Bool { if case .none = longRun { isFollowed && !isTouched } else { false } }
    var isRunningLong: Bool { if case .underWay = longRun { true } else { false } }
    var hasArrived: Bool { if case .arrived = longRun { true } else { false } }
    /// When it may be brought up to date. Only runs for all rows need a rest, and those that failed.
    var due: Instant {
        if case .partitions = touched, plan.partitionTable != nil, failures == 0 { .zero } else { restsUntil }
    }
    /// Its result has to be brought up to date once it has rested. What takes long does not run for nobody.
    var isWaiting: Bool { if case .none = longRun { isFollowed && isTouched && !(isLong && clients.isEmpty) } else { false } }

    var query: Statement { Statement(plan.text, .positional(parameters)) }

    func touch(_ partition: [UInt8]) {
        switch touched {
        case .nothing: touched = .partitions([partition])
        case .partitions(var known):
            touched = .nothing
            known.append(partition)
            touched = .partitions(known)
        case .everything: break
        }
    }

    /// All rows as of the last change, made once for clients that come at the same time.
    func rows(_ account: ResultSnapshot.Account) -> ResultSnapshot {
        if let snapshot, snapshot.lastChange == lastChange { return snapshot }
        let made = ResultSnapshot(result.rows, lastChange: lastChange, bytes: result.bytes, account)
        snapshot = made
        return made
    }
}

/// A result as of one change. A client that takes its rows slowly keeps them although the result has moved on.
final class ResultSnapshot {
    /// What all snapshots take together.
    final class Account { var bytes = 0 }

    let rows: [SubscriptionRow]
    /// The last change in the rows.
    let lastChange: UInt64
    private let bytes: Int
    private let account: Account

    init(_ rows: [SubscriptionRow], lastChange: UInt64, bytes: Int, _ account: Account) {
        (self.rows, self.lastChange, self.bytes, self.account) = (rows, lastChange, bytes, account)
        account.bytes += bytes
    }

    deinit { account.bytes -= bytes }
}

/// One listener: a place in the changes of a subscription, and no queue.
final class SubscriptionClient {
    let number: UInt64
    let sink: any SubscriptionSink
    /// The next change to send.
    var next: UInt64
    /// What comes before the changes.
    var opening: Opening?
    /// The sink asked for a rest.
    var isBusy = false
    /// When it did so last.
    var busySince = Instant.zero

    struct Opening {
        var columns: [String]?
        var snapshot: ResultSnapshot
        /// Rows that were sent.
        var sent = 0
        var time: Duration
    }

    init(number: UInt64, sink: any SubscriptionSink, next: UInt64) {
        self.number = number
        self.sink = sink
        self.next = next
    }
}
