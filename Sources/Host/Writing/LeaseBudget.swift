import PatinaProtocol
import PatinaStore

/// Accounts for the time that a lease keeps other jobs waiting.
package struct LeaseBudget {
    /// How often an idle lease checks whether other jobs wait.
    package static let checkInterval = Duration.milliseconds(10)
    /// A transaction whose client is silent for this long is rolled back even if nothing waits, because it prevents WAL checkpoints.
    package static let idleLimit = Duration.seconds(300)
    package static let idleError = StoreError.timedOut("the transaction was rolled back, because it was idle for \(idleLimit)")
    /// How long administration and housekeeping wait in total for an idle client, unless `contention` is longer.
    package static let housekeepingWait = Duration.seconds(30)

    /// The same limit as `idleLimit` while other hosts hold their writes. It ends before those fail.
    private static let migrationIdleLimit = Duration.seconds(30)

    /// The transaction has the migration lease, and there are other hosts.
    package var holdsOtherHosts = false
    private let contention: Duration
    private let wholeTurn: Duration?
    private var now: Instant
    private var lastRequest: Instant
    /// While other jobs waited: the time spent waiting for the client, and in total.
    private var idle = Duration.zero
    private var total = Duration.zero
    /// The part of `idle` during which writes or merges waited.
    private var urgentIdle = Duration.zero

    package init(contention: Duration, turn: Duration?, now: Instant) {
        self.contention = contention
        wholeTurn = turn
        self.now = now
        lastRequest = now
    }

    /// How long the next statement may run while other jobs wait; nil for no limit.
    package var turn: Duration? { wholeTurn.map { max($0 - total, .zero) } }

    /// - Parameters:
    ///   - isUrgent: the waiting jobs include a write or a merge.
    ///   - clientWait: the part of the time that the session spent waiting for its client; nil for all of it.
    package mutating func waited(until end: Instant, isWanted: Bool, isUrgent: Bool = true, clientWait: Duration? = nil, hasRequest: Bool) {
        let clientWait = clientWait ?? end - now
        if isWanted { (total, idle) = (total + (end - now), idle + clientWait) }
        if isWanted, isUrgent { urgentIdle += clientWait }
        now = end
        if hasRequest { lastRequest = end }
        // A data migration may send a statement for each row, and cannot be split. Only its single pauses are limited.
        if hasRequest, holdsOtherHosts { (idle, urgentIdle) = (.zero, .zero) }
    }

    package mutating func ran(until end: Instant, isWanted: Bool) {
        if isWanted { total += end - now }
        (now, lastRequest) = (end, end)
    }

    /// Why the lease must end; nil while it may continue.
    package var excess: StoreError? {
        if urgentIdle > contention {
            return .timedOut(
                "the transaction was rolled back, because other writes waited \(contention) in total for its client "
                    + "(api.pg.lease_timeout); do slow work before its first write, or send its statements together")
        }
        if case let limit = max(contention, Self.housekeepingWait), idle > limit {
            return .timedOut(
                "the transaction was rolled back, because the agent's own work waited \(limit) for it while it was idle; retry it, or "
                    + "raise api.pg.lease_timeout")
        }
        if let wholeTurn, total > wholeTurn { return .exceeded(turn: wholeTurn) }
        if holdsOtherHosts, now - lastRequest > Self.migrationIdleLimit {
            return .timedOut("the migration was rolled back, because it was idle for \(Self.migrationIdleLimit) while other hosts waited")
        }
        return now - lastRequest > Self.idleLimit ? Self.idleError : nil
    }
}

extension StoreError {
    package static func exceeded(turn: Duration) -> StoreError {
        .timedOut(
            "the transaction took more than \(turn) while other writes were waiting (perf.sql_tx_timeout); split it into "
                + "smaller transactions")
    }
}
