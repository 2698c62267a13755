import PatinaClient
import PatinaCore
import PatinaIO
import PatinaRhai
import PatinaSQLite

/// Subscribes to the queries of a template and reruns them for each rendering, so that the output is never older than the change that
/// triggered it.
final class WatchingDatabase: TemplateDatabase {
    /// The maximum number of subscriptions per template.
    static let limit = 1_000

    private let client: AgentClient
    private let plain: PlainDatabase
    /// Signalled when a result changes.
    private let wakeup: TemplateSignal
    private var watches: [Statement: QueryWatch] = [:]
    private var used: Set<Statement> = []
    /// Read before the first new subscription of a rendering, and after each.
    private var knownViews: BytewiseSet?
    /// The statements stay in memory with their watches, so they count against the budget of the rendering that runs them.
    private var statementCharges: [MemoryCharge] = []
    /// Why some queries of the last rendering could not be subscribed to.
    private(set) var subscriptionWarnings: [String] = []

    init(_ client: AgentClient, _ wakeup: TemplateSignal) {
        var client = client
        // Agents restart; a template waits for them as long as it takes.
        client.reconnect.attempts = .max
        // Report an unreachable agent immediately, because the template retries by itself.
        client.retries = 0
        self.client = client
        plain = PlainDatabase(client)
        self.wakeup = wakeup
    }

    deinit { for watch in watches.values { watch.stop() } }

    func beginRendering() {
        used = []
        knownViews = nil
        subscriptionWarnings = []
    }

    /// Unsubscribes from the queries that the last rendering did not run.
    func endRendering() {
        statementCharges = []
        for (statement, watch) in watches where !used.contains(statement) {
            watch.stop()
            watches[statement] = nil
        }
    }

    func rows(of statement: Statement, within budget: ScriptBudget) throws(TemplateError) -> QueryRows {
        if used.insert(statement).inserted { statementCharges.append(MemoryCharge(budget, bytes: statement.allocatedBytes)) }
        if watches[statement]?.hasEnded ?? true {
            guard watches[statement] != nil || watches.count < Self.limit else {
                throw TemplateError(
                    "the template runs more than \(Self.limit) different queries; join them, or fetch all rows with one query")
            }
            // From here on no change is missed.
            if let warning = try watch(statement, within: budget) {
                // Some valid queries cannot be subscribed to. For an invalid one, running it gives the better error message.
                let rows = try plain.rows(of: statement, within: budget)
                subscriptionWarnings.append("\(warning) (\(statement.sql))")
                return rows
            }
        }
        return try plain.rows(of: statement, within: budget)
    }

    /// Subscribes to the rows of a query and to their order. Returns a warning if the agent refuses either.
    private func watch(_ statement: Statement, within budget: ScriptBudget) throws(TemplateError) -> String? {
        let order = QueryOrder(statement)
        let derived = order.statements(views: try views(within: budget))
        let warning = try watch(statement, through: derived, within: budget)
        // A view that was created in between was taken for a table. Unless that is ruled out, the next rendering subscribes again.
        var isSuitable = false
        defer { if !isSuitable { watches.removeValue(forKey: statement)?.stop() } }
        knownViews = nil
        isSuitable = order.statements(views: try views(within: budget)) == derived
        if !isSuitable { wakeup.ring() }
        return warning
    }

    /// Subscribes to the first derived statement that the agent accepts, or else to the query itself.
    private func watch(_ statement: Statement, through choices: [Statement], within budget: ScriptBudget) throws(TemplateError) -> String? {
        var orderRefusal: TemplateError?
        for derived in choices {
            orderRefusal = try subscribe(to: derived, for: statement, within: budget)
            if orderRefusal == nil { return nil }
        }
        if let refusal = try subscribe(to: statement, for: statement, within: budget) {
            return "cannot subscribe to this query, so its changes do not trigger a rendering: \(refusal.description)"
        }
        return orderRefusal.map { "cannot subscribe to this query's order, so a new order does not trigger a rendering: \($0.description)" }
    }

    /// Returns the agent's refusal. A temporary failure is thrown.
    private func subscribe(
        to watched: Statement, for statement: Statement, within budget: ScriptBudget
    ) throws(TemplateError) -> TemplateError? {
        let watch = QueryWatch(client, watched, wakeup)
        watches[statement] = watch
        do throws(TemplateError) {
            try watch.begin(within: budget.remainingTime)
            return nil
        } catch {
            guard !error.isTemporary, budget.allows(wait: .zero) else { throw error }
            return error
        }
    }

    /// The case-folded names of the database's views. Nil if the agent refuses to list them.
    private func views(within budget: ScriptBudget) throws(TemplateError) -> BytewiseSet? {
        if let knownViews { return knownViews }
        do throws(TemplateError) {
            let listed = try plain.rows(of: Statement("SELECT name FROM sqlite_schema WHERE type = 'view'"), within: budget)
            knownViews = BytewiseSet(listed.rows.joined().map { folded(SQLiteValue($0).text) })
        } catch {
            guard !error.isTemporary, budget.allows(wait: .zero) else { throw error }
        }
        return knownViews
    }
}

extension Statement {
    fileprivate var allocatedBytes: Int {
        switch parameters {
        case .none: sql.utf8.count
        case .positional(let values): values.reduce(sql.utf8.count) { $0 + $1.allocatedBytes }
        case .named(let values): values.reduce(sql.utf8.count) { $0 + $1.value.allocatedBytes }
        }
    }
}

/// Wakes a template's thread when a query result changes, a reload is requested or the worker must stop.
final class TemplateSignal: Sendable {
    struct State {
        var hasRung = false
        var isOver = false
        /// True if an operator requested a rendering.
        var isRequested = false
    }

    private let state = Monitor(State())

    func ring() { state.withLockSignalling { $0.hasRung = true } }

    /// Requests a rendering on behalf of an operator.
    func ask() {
        state.withLockSignalling {
            $0.hasRung = true
            $0.isRequested = true
        }
    }

    /// True if an operator has requested a rendering since the last call.
    func takeRequest() -> Bool {
        state.withLock { state in
            defer { state.isRequested = false }
            return state.isRequested
        }
    }

    func end() { state.withLockSignalling { $0.isOver = true } }
    var isOver: Bool { state.withLock { $0.isOver } }

    /// Waits for a signal until the deadline. Returns true if there was one.
    func wait(until deadline: Instant) -> Bool {
        state.waitWithDeadline { state -> Monitor<State>.Outcome<Bool> in
            guard state.hasRung || state.isOver else { return .waiting(until: deadline) }
            state.hasRung = false
            return .done(true)
        } ?? false
    }
}

/// The subscription to one query of a template.
private final class QueryWatch: Sendable {
    private enum State: Sendable {
        case starting
        case following
        /// The subscription is now possible. A new table may be a view, which needs another one, so the next rendering subscribes again.
        case outdated
        case ended(TemplateError)
    }

    /// How often a subscription is tried again if its table does not exist or the agent cannot store its log.
    private static let tablePollInterval = Duration.milliseconds(500)

    private let state = Monitor(State.starting)
    private let client: AgentClient
    private let statement: Statement
    private let wakeup: TemplateSignal
    private let task = Monitor<Task<Void, Never>?>(nil)

    init(_ client: AgentClient, _ statement: Statement, _ wakeup: TemplateSignal) {
        self.client = client
        self.statement = statement
        self.wakeup = wakeup
    }

    var hasEnded: Bool {
        state.withLock { state in
            switch state {
            case .starting, .following: false
            case .outdated, .ended: true
            }
        }
    }

    /// Blocks until the subscription is established. If the time runs out first, the watch ends.
    func begin(within time: Duration?) throws(TemplateError) {
        let task = Task { [self] in await follow() }
        self.task.withLock { $0 = task }
        let deadline = time.map { Instant.now + $0 }
        let result = state.waitWithDeadline { state -> Monitor<State>.Outcome<Result<Void, TemplateError>> in
            switch state {
            case .starting: .waiting(until: deadline)
            case .following, .outdated: .done(.success(()))
            case .ended(let fault): .done(.failure(fault))
            }
        }
        guard let result else {
            stop()
            state.withLock { $0 = .ended(.overBudget) }
            throw .overBudget
        }
        try result.get()
    }

    func stop() { task.withLock { $0?.cancel() } }

    private func follow() async {
        var wasMissing = false
        while await follow(wasMissing: wasMissing) {
            // The table may still be created, and its first rows are then a change like any other.
            wasMissing = true
            state.withLockSignalling { if case .starting = $0 { $0 = .following } }
            do { try await Task.sleep(for: Self.tablePollInterval) } catch { return }
        }
    }

    /// Returns true if the subscription should be tried again.
    private func follow(wasMissing: Bool) async -> Bool {
        var isReady = false
        do {
            for try await event in client.subscribe(statement.sql, statement.parameters, restart: true).withErrorCodes {
                switch event {
                case .begin(_, let reason): if reason != nil { wakeup.ring() }
                case .row: continue
                case .ready where wasMissing:
                    state.withLockSignalling { $0 = .outdated }
                    wakeup.ring()
                    return false
                case .ready:
                    isReady = true
                    state.withLockSignalling { if case .starting = $0 { $0 = .following } }
                case .insert, .update, .delete: wakeup.ring()
                }
            }
        } catch {
            if error.code == .noSuchTable, !isReady { return true }
            if error.code == .diskFull || error.code == .storageFailed, !isReady {
                // Queries still work, so the template polls meanwhile.
                wakeup.ring()
                return true
            }
            state.withLockSignalling { $0 = .ended(TemplateError(error.underlying, code: error.code)) }
            // A subscription that never began is reported by `begin`, and retried with a backoff.
            if error.underlying != .cancelled, isReady || wasMissing { wakeup.ring() }
        }
        return false
    }
}
