import PatinaCore
import PatinaStore

/// Keeps the results of subscribed queries up to date and sends the changes to clients.
///
/// It works in turns. Each turn reads one snapshot of the database and brings the results in line with it. One thread at a time may use it:
/// the simulator calls `turn`, and the agent's subscription thread calls the parts of a turn.
public final class Subscriptions {
    /// Identifies a client for `resume` and `leave`.
    public typealias ClientNumber = UInt64
    typealias Start = (subscription: Subscription, client: SubscriptionClient, request: SubscriptionRequest)

    let feed: CommitFeed
    let evaluator: Evaluator
    let log: SubscriptionLog
    let limits: SubscriptionLimits
    let now: @Sendable () -> Instant
    var clock: WorkClock
    let resumed: @Sendable (ClientNumber) -> Void
    var random: Random
    private var nextNumber: Int64 = 1
    var nextClient: ClientNumber = 1
    public internal(set) var work = SubscriptionWork()
    /// The total cost of removed subscriptions.
    var previousCost = Duration.zero
    /// Set only by tests.
    public var mutant: EvaluationMutant? { didSet { evaluator.mutant = mutant } }
    /// A mutant: every id of a subscription covers all its changes.
    package var trustsPositions = false
    /// Whether an earlier process has served the database.
    var hasRunBefore = false
    /// Runs slow queries. If nil, as in the simulator, all queries run on the calling thread.
    let longRuns: (any LongRuns)?
    var nextLongRun: UInt64 = 1
    /// The subscription at which the next turn starts, if the last one ran out of time.
    var nextInTurn: Int64?
    /// The evaluator's temporary tables still belong to the previous schema.
    var hasOldSchema = false
    /// True if the last turn could not read the database, and left its commits to the next one.
    var isPostponed = false
    /// Holds the sum of all subscriptions' `countedBytes`.
    let budget: ResultBudget
    var endings: [(query: String, reason: String)] = []
    var auditSchedule: AuditSchedule
    var longAudit: LongAudit?
    /// The queries whose results an audit found to be wrong, until `takeRepairs`.
    var repairs: [String] = []
    /// Database corruption that a subscribed query has found.
    public internal(set) var damage: StoreError?
    /// The memory of the snapshots that clients are receiving.
    let snapshots = ResultSnapshot.Account()
    /// All subscriptions, oldest first.
    var all: [Subscription] = []
    /// Keyed by bytes, like `plans`. Swift treats Unicode-equivalent strings as equal, but SQLite does not.
    private var byIdentity: [[UInt8]: Subscription] = [:]
    private var byID: [SubscriptionID: Subscription] = [:]
    var plans: [[UInt8]: QueryPlan] = [:]
    var planIndex = PlanIndex()
    /// The clients that are waiting for their query's first run.
    var starting: [Start] = []
    var owners: [ClientNumber: Subscription] = [:]
    var tables: [TableClient] = []
    /// The sinks that were refused because their table does not exist. They belong to the agent, which bounds their number.
    var awaitedTables: [(table: String, sink: any AwaitingTableSink)] = []
    var tableIDs: BytewiseDictionary<SubscriptionID> = [:]
    var changeClients: [ChangeClient] = [] { didSet { feed.noteHistoryReaders(!changeClients.isEmpty) } }
    /// The clients with restricted tokens, and the schema version at which all of them were last checked.
    var restricted: [(number: ClientNumber, rights: Rights)] = []
    var admittedSchema: Int64?

    static let withoutTables = "at least 1 table is required in FROM / JOIN clause: a query without a table never changes"

    /// - Parameters:
    ///   - readers: the readers of the store that has `feed` as an option.
    ///   - log: the location of the subscription log. Nil keeps it in memory.
    ///   - boot: the operating system's boot id; see `SubscriptionLog`.
    ///   - now: a monotonic clock.
    ///   - worked: the calling thread's CPU time, for measuring queries. Nil uses `now`.
    ///   - longRuns: runs slow queries. If nil, they run here, limited by VM steps instead of time.
    ///   - resumed: called from any thread when a full client can take more. The caller must then call `resume`.
    public init(
        _ readers: ReaderSource, feed: CommitFeed, log: StoreLocation?, boot: String, limits: SubscriptionLimits = SubscriptionLimits(),
        random: Random, now: @escaping @Sendable () -> Instant, worked: (@Sendable () -> Instant)? = nil, longRuns: (any LongRuns)? = nil,
        resumed: @escaping @Sendable (ClientNumber) -> Void
    ) throws(StoreError) {
        self.feed = feed
        self.limits = limits
        self.random = random
        self.now = now
        clock = WorkClock(now: now, worked: worked)
        self.resumed = resumed
        self.longRuns = longRuns
        auditSchedule = AuditSchedule(firstRound: now() + limits.auditInterval)
        budget = ResultBudget(limit: limits.resultBytes)
        evaluator = try Evaluator(try readers.makeEvaluation())
        self.log = try SubscriptionLog(log, boot: boot)
        for saved in try self.log.saved() { restore(saved) }
    }

    /// Ends all streams so that clients can resume after a restart, and closes the log.
    public func close() {
        for subscription in all { for client in subscription.clients { client.sink.end(.interrupted) } }
        for start in starting { start.client.sink.refuse(.unavailable("the node is shutting down")) }
        for client in tables { client.end(.interrupted) }
        tables = []
        for client in changeClients { client.end(.interrupted) }
        changeClients = []
        forgetAll()
        log.close()
        evaluator.connection.close()
    }

    /// Stops like a killed process: clients are not notified, and the log is not marked as closed.
    public func abandon() {
        forgetAll()
        log.abandon()
        evaluator.connection.close()
    }

    /// Breaks the reference cycles between plans and subscriptions, and frees the statements that would keep the connection open.
    private func forgetAll() {
        for subscription in all { stopLongRun(of: subscription) }
        for plan in planIndex.all { (plan.subscriptions, plan.routed, plan.statements) = ([], [:], PlanStatements()) }
        (plans, planIndex) = ([:], PlanIndex())
        (byIdentity, byID) = ([:], [:])
        (all, starting, owners) = ([], [], [:])
    }

    // MARK: Clients

    /// Adds a client. Its stream starts at once if the result is current, and otherwise in the next turn.
    ///
    /// - Returns: nil if the client was refused.
    public func subscribe(_ request: SubscriptionRequest, _ sink: any SubscriptionSink) -> ClientNumber? {
        do throws(SubscriptionRefusal) {
            var request = request
            let subscription: Subscription
            switch request.target {
            case .id(let id):
                if let known = byID[id] {
                    subscription = known
                } else {
                    guard let query = request.otherwise else { throw SubscriptionRefusal.unknown(id) }
                    request = SubscriptionRequest(.query(query))
                    subscription = try find(query, isResuming: false)
                }
            case .query(let statement): subscription = try find(statement, isResuming: request.from != nil)
            }
            let client = SubscriptionClient(number: nextClient, sink: sink, next: 0)
            nextClient += 1
            owners[client.number] = subscription
            // A result that had no clients may be stale.
            if subscription.isCurrent {
                guard begin(client, of: subscription, request) else { return nil }
            } else {
                starting.append((subscription, client, request))
                subscription.idleSince = nil
            }
            return client.number
        } catch {
            sink.refuse(error)
            return nil
        }
    }

    /// Resumes sending to a client whose sink was full.
    public func resume(_ number: ClientNumber) {
        guard let subscription = owners[number], let client = subscription.clients.first(where: { $0.number == number }) else {
            resumeTable(number)
            return resumeChanges(number)
        }
        client.isBusy = false
        send(to: client, of: subscription)
    }

    /// Removes a client.
    public func leave(_ number: ClientNumber) {
        starting.removeAll { $0.client.number == number }
        tables.removeAll { $0.number == number }
        changeClients.removeAll { $0.number == number }
        restricted.removeAll { $0.number == number }
        guard let subscription = owners.removeValue(forKey: number) else { return }
        if let index = subscription.clients.firstIndex(where: { $0.number == number }) {
            noteDeparture(of: subscription.clients.remove(at: index), from: subscription)
        }
        if subscription.clients.isEmpty {
            subscription.snapshot = nil
            subscription.newest = []
            guard !starting.contains(where: { $0.subscription === subscription }) else { return }
            subscription.idleSince = now()
            stopLongRun(of: subscription)
        }
    }

    func subscription(_ id: SubscriptionID) -> Subscription? { byID[id] }

    private func find(_ statement: Statement, isResuming: Bool) throws(SubscriptionRefusal) -> Subscription {
        let query: EvaluationConnection.Query
        do throws(StoreError) {
            query = try evaluator.connection.examine(statement)
        } catch {
            throw SubscriptionRefusal(error)
        }
        let identity = Self.identity(of: query)
        if let known = byIdentity[Array(identity.utf8)] { return known }
        if isResuming { throw .nothingToResume }
        guard all.count < limits.queries else {
            throw .overloaded("the limit of \(limits.queries) subscribed queries is reached: try again later")
        }
        do throws(StoreError) {
            var plan = try self.plan(for: query)
            if plan.tables.isEmpty {
                // Another program may have created a view, which only the next commit announces.
                forgetIfUnused(plan)
                try evaluator.reloadViews()
                plan = try self.plan(for: query)
            }
            guard !plan.tables.isEmpty else {
                forgetIfUnused(plan)
                throw .statementRefused(message: Self.withoutTables, sql: "")
            }
            let subscription = Subscription(
                SubscriptionID(.random(using: &random)), number: nextNumber, identity: identity,
                hash: TextHash.hash(Array(query.expanded.utf8)), parameters: query.parameters, plan: plan)
            nextNumber += 1
            add(subscription)
            return subscription
        } catch {
            throw SubscriptionRefusal(error)
        }
    }

    /// A key that is equal for equivalent queries, however their parameters are passed.
    private static func identity(of query: EvaluationConnection.Query) -> String {
        var identity = query.expanded
        if !query.parameters.isEmpty, QueryText.hasCrowdedParameter(query.text) { identity += "\u{0}\(query.text)" }
        // SQLite's expanded text does not distinguish all such values.
        for (number, value) in query.parameters.enumerated() {
            switch value {
            case .real(let real): identity += "\u{0}\(number):\(real.bitPattern)"
            case .text(let text) where text.contains(0): identity += "\u{0}\(number):\(hexadecimalString(text))"
            case .null, .integer, .text, .blob: break
            }
        }
        return identity
    }

    func plan(for query: EvaluationConnection.Query) throws(StoreError) -> QueryPlan {
        if let known = plans[Array(query.text.utf8)] { return known }
        let plan = try evaluator.plan(query)
        plans[Array(query.text.utf8)] = plan
        planIndex.add(plan)
        return plan
    }

    private func add(_ subscription: Subscription) {
        all.append(subscription)
        byIdentity[Array(subscription.identity.utf8)] = subscription
        for id in subscription.ids.all { byID[id] = subscription }
        subscription.plan.add(subscription)
        subscription.touched = .everything
        count(subscription)
    }

    /// Removes a subscription whose clients have been notified.
    func remove(_ subscription: Subscription) {
        for client in subscription.clients { owners[client.number] = nil }
        subscription.clients = []
        stopLongRun(of: subscription)
        if !subscription.isRemoved { previousCost += subscription.cost.total }
        subscription.isRemoved = true
        count(subscription)
        all.removeAll { $0 === subscription }
        byIdentity[Array(subscription.identity.utf8)] = nil
        for id in subscription.ids.all { byID[id] = nil }
        subscription.plan.remove(subscription)
        forgetIfUnused(subscription.plan)
        try? log.delete(subscription.number)
    }

    private func forgetIfUnused(_ plan: QueryPlan) {
        guard plan.subscriptions.isEmpty else { return }
        plans[Array(plan.text.utf8)] = nil
        planIndex.remove(plan)
    }

    private func restore(_ saved: SubscriptionLog.Saved) {
        nextNumber = max(nextNumber, saved.number + 1)
        do throws(StoreError) {
            let query = try evaluator.connection.examine(saved.query)
            let header = try header(of: saved, query)
            let ids = SubscriptionIDs(SubscriptionID(.random(using: &random)), after: try log.formerIDs(of: saved.id))
            let subscription = Subscription(
                saved.id, number: saved.number, identity: Self.identity(of: query), hash: TextHash.hash(Array(query.expanded.utf8)),
                parameters: query.parameters, plan: try plan(for: query, keeping: header.columns))
            (subscription.epoch, subscription.ids) = (header.epoch, ids)
            add(subscription)
            // The result stays in the log until a client returns.
            subscription.resultState = .stored
            subscription.idleSince = now()
        } catch {
            // Usually the schema has changed. Its clients must subscribe again.
            // Without a header, the query may be missing from the record of past queries.
            if saved.header == nil { try? log.forgetPastQueries() }
            try? log.delete(saved.number)
        }
    }
}
