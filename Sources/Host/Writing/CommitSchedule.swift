import PatinaProtocol

/// Decides which local transactions share one turn of the writer, and when they are synced (`docs/internals/runtime.md`).
///
/// It is a pure state machine, which an agent's writer and the simulator both run. A transaction is *unsynced* from its end until the next
/// sync, and nobody may learn of it during that time.
package struct CommitSchedule: Sendable {
    package struct Limits: Hashable, Sendable {
        /// The most transactions in a turn. Merges wait for all of them.
        package var transactions = 64
        /// No transaction joins an older turn, and no unsynced one waits for a client beyond this age.
        package var duration = Duration.milliseconds(20)
        /// How long unsynced transactions wait for a client's next request, unless a sync takes longer.
        package var clientWait = Duration.milliseconds(1)

        package init() {}
    }

    package enum Event: Sendable {
        /// A transaction gets the writer.
        case began
        /// A lease is about to run statements.
        case requested(isSingleRowWrite: Bool)
        /// A lease is about to answer its client.
        case executed(revealsUnsynced: Bool)
        /// The lease's client has sent nothing.
        case waited
        /// A lease has ended. Another may follow only if this one can survive a rollback by SQLite.
        case ended(isRestorable: Bool)
        case synced(took: Duration)
    }

    package enum Action: Sendable {
        case proceed
        /// Commit and sync the unsynced transactions first.
        case sync
    }

    private let limits: Limits
    private let end: Instant
    private var transactions = 0
    private var isClosed = false
    private var lastActivity: Instant
    package private(set) var hasUnsynced = false
    /// How long the last sync took.
    package private(set) var syncTime: Duration

    package init(_ limits: Limits = Limits(), syncTime: Duration = .zero, now: Instant) {
        (self.limits, self.syncTime, end, lastActivity) = (limits, syncTime, now + limits.duration, now)
    }

    /// Whether another transaction may begin in this turn.
    package func admits(at now: Instant) -> Bool { !isClosed && transactions < limits.transactions && now < end }

    /// When `waited` is due. Waiting longer than a sync takes would cost more than it can save.
    package var deadline: Instant? { hasUnsynced ? min(lastActivity + max(limits.clientWait, syncTime), end) : nil }

    @discardableResult
    package mutating func handle(_ event: Event, now: Instant) -> Action {
        var needsSync = false
        switch event {
        case .began: (transactions, lastActivity) = (transactions + 1, now)
        case .requested(let isSingleRowWrite): needsSync = !isSingleRowWrite || now >= end
        case .executed(let revealsUnsynced): (needsSync, lastActivity) = (revealsUnsynced, now)
        case .waited: needsSync = deadline.map { now >= $0 } ?? false
        case .ended(let isRestorable):
            (hasUnsynced, isClosed) = (true, !isRestorable)
            needsSync = !admits(at: now)
        case .synced(let duration): (hasUnsynced, syncTime) = (false, duration)
        }
        return needsSync && hasUnsynced ? .sync : .proceed
    }
}
