import PatinaCore
import PatinaStore

/// Keeps the results of queries up to date and tells clients how they change.
///
/// Runs in turns: each looks at one state of the database, at which every result equals its query's. One thread at a time; a simulation
/// calls `turn`, an agent has a thread that calls its parts.
public final class Subscriptions {
    /// A client, for `resume` and `leave`.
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
    /// What those have cost that are gone.
    var formerCost = Duration.zero
    /// Set by tests alone.
    public var mutant: EvaluationMutant? { didSet { evaluator.mutant = mutant } }
    /// Where queries run that take long; nil: all run here, as in a simulation.
    let longRuns: (any LongRuns)?
    var nextLongRun: UInt64 = 1
    /// The subscription with which the next turn begins, when the last one had no time for it.
    var nextInTurn: Int64?
    /// The tables that queries are compared with are those of the schema before.
    var hasOldSchema = false
    /// Has what `countedBytes` of all subscriptions are together.
    let room: ResultRoom
    var endings: [(query: String, reason: String)] = []
    /// What a followed query found: pages of the database are damaged.
    public internal(set) var damage: StoreError?
    /// Of the rows that clients are being sent.
    let snapshots = ResultSnapshot.Account()
    /// In the order in which they began.
    var all: [Subscription] = []
    /// By bytes, as `plans`: texts that Swift calls equal may spell a letter in two ways, which are two for SQLite.
    private var byIdentity: [[UInt8]: Subscription] = [:]
    private var byID: [SubscriptionID: Subscription] = [:]
    var plans: [[UInt8]: QueryPlan] = [:]
    var planIndex = PlanIndex()
    /// Clients of queries that have not run yet.
    var starting: [Start] = []
    var owners: [ClientNumber: Subscription] = [:]
    var tables: [TableClient] = []
    var tableIDs: [String: SubscriptionID] = [:]
    var changeClients: [ChangeClient] = []
    /// Clients of queries whose tokens may not follow everything, and the version of the schema for which all of them were admitted.
    var restricted: [(number: ClientNumber, rights: Rights)] = []
    var admittedSchema: Int64?

    static let withoutTables = "at least 1 table is required in FROM / JOIN clause: a query without never changes"

    /// - Parameters:
    ///   - readers: of the store that has `feed` as an option.
    ///   - log: where changes are kept, a database of its own; nil: nowhere that outlasts this object.
    ///   - boot: names the run of the operating system; see `SubscriptionLog`.
    ///   - now: a clock that never goes back.
    ///   - worked: how long the calling thread has worked, by which queries are judged; nil: by `now`.
    ///   - longRuns: runs queries that take long; nil: they run here, and have a bound of steps in place of one of time.
    ///   - resumed: called from any thread when a client that had enough wants more; `resume` is to be called then.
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
        room = ResultRoom(limit: limits.resultBytes)
        evaluator = try Evaluator(try readers.makeEvaluation())
        self.log = try SubscriptionLog(log, boot: boot)
        for saved in try self.log.saved() { restore(saved) }
    }

    /// Ends all streams, so that clients go on after a restart, and closes the log.
    public func close() {
        for subscription in all { for client in subscription.clients { client.sink.end(.interrupted) } }
        for start in starting { start.client.sink.refuse(.unavailable("the node is on its way down")) }
        for client in tables { client.end(.interrupted) }
        tables = []
        for client in changeClients { client.end(.interrupted) }
        changeClients = []
        forgetAll()
        log.close()
        evaluator.connection.close()
    }

    /// Ends as a process does that is killed: nobody is told, and the log stays as it is.
    public func abandon() {
        forgetAll()
        log.abandon()
        evaluator.connection.close()
    }

    /// Plans and subscriptions hold each other, and plans the statements that would keep the connection open.
    private func forgetAll() {
        for subscription in all { stopLongRun(of: subscription) }
        for plan in planIndex.all { (plan.subscriptions, plan.routed, plan.statements) = ([], [:], PlanStatements()) }
        (plans, planIndex) = ([:], PlanIndex())
        (byIdentity, byID) = ([:], [:])
        (all, starting, owners) = ([], [], [:])
    }

    // MARK: Clients

    /// Adds a client. What it gets begins with the next turn where its query is new, else at once.
    ///
    /// - Returns: nil when the client was refused.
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
            // What nobody listened to may be behind.
            if subscription.isCurrent {
                begin(client, of: subscription, request)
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

    /// A client can take more.
    public func resume(_ number: ClientNumber) {
        guard let subscription = owners[number], let client = subscription.clients.first(where: { $0.number == number }) else {
            resumeTable(number)
            return resumeChanges(number)
        }
        client.isBusy = false
        send(to: client, of: subscription)
    }

    /// A client is gone.
    public func leave(_ number: ClientNumber) {
        starting.removeAll { $0.client.number == number }
        tables.removeAll { $0.number == number }
        changeClients.removeAll { $0.number == number }
        restricted.removeAll { $0.number == number }
        guard let subscription = owners.removeValue(forKey: number) else { return }
        subscription.clients.removeAll { $0.number == number }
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
            throw .overloaded("\(limits.queries) different queries are followed already: try again later")
        }
        do throws(StoreError) {
            let plan = try plan(for: query)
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

    /// Equal for queries that are the same, however their parameters are given.
    private static func identity(of query: EvaluationConnection.Query) -> String {
        var identity = query.expanded
        if !query.parameters.isEmpty, QueryText.hasCrowdedParameter(query.text) { identity += "\u{0}\(query.text)" }
        // What SQLite writes of these does not tell all of them apart.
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
        byID[subscription.id] = subscription
        subscription.plan.add(subscription)
        subscription.touched = .everything
        count(subscription)
    }

    /// Forgets a subscription; its clients were told.
    func remove(_ subscription: Subscription) {
        for client in subscription.clients { owners[client.number] = nil }
        subscription.clients = []
        stopLongRun(of: subscription)
        if !subscription.isRemoved { formerCost += subscription.cost.total }
        subscription.isRemoved = true
        count(subscription)
        all.removeAll { $0 === subscription }
        byIdentity[Array(subscription.identity.utf8)] = nil
        byID[subscription.id] = nil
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
            let subscription = Subscription(
                saved.id, number: saved.number, identity: Self.identity(of: query), hash: TextHash.hash(Array(query.expanded.utf8)),
                parameters: query.parameters, plan: try plan(for: query))
            add(subscription)
            // Its result stays in the log until somebody comes back.
            subscription.isStored = true
            subscription.idleSince = now()
        } catch {
            // The schema is another one now, mostly: its clients have to begin anew.
            try? log.delete(saved.number)
        }
    }
}
