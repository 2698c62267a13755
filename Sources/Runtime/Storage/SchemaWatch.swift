import PatinaHost
import PatinaIO
import PatinaProtocol
import PatinaStore
import Synchronization

/// Publishes a `SchemaSummary` to other threads, and holds back the responses to DDL until the change is in force on this node.
final class SchemaWatch: Sendable {
    typealias Answer = @Sendable (Result<TransactionOutcome, StoreError>) -> Void

    /// A committed transaction whose tables are still being rebuilt. The limits on open requests bound their number.
    private struct Waiter: Sendable {
        let id: JobID
        var outcome: TransactionOutcome
        let deadline: Instant?
        let answer: Answer

        /// The transaction has committed whatever happens to the rebuild, so the client gets a notice and no error.
        func finish(notices: [String]) {
            var outcome = outcome
            if let last = outcome.results.indices.last { outcome.results[last].notices += notices }
            answer(.success(outcome))
        }
    }

    private struct State: Sendable {
        var summary: SchemaSummary?
        var waiters: [Waiter] = []
        var changed: (@Sendable (SchemaSummary) -> Void)?
    }

    private static let stillRunning =
        "the change is committed, and this node is still applying it: `patina schema status` shows the progress"

    private let state = Mutex(State())
    /// Only the writer's thread uses it.
    private let reader: Mutex<SchemaSummaryReader>

    /// - Parameter isEnabled: the configuration selects the shared schema.
    init(isEnabled: Bool) { reader = Mutex(SchemaSummaryReader(isEnabled: isEnabled)) }

    /// Nil until the writer's first turn.
    var summary: SchemaSummary? { state.withLock { $0.summary } }
    var hasWaiters: Bool { state.withLock { !$0.waiters.isEmpty } }

    /// Calls `changed` on the writer's thread after each change of the summary.
    func observe(_ changed: @escaping @Sendable (SchemaSummary) -> Void) { state.withLock { $0.changed = changed } }

    /// Calls `answer` once the transaction's schema changes are in force here, have failed, or have taken longer than `timeout`. Call it on
    /// the writer's thread, right after the commit.
    func hold(_ result: Result<TransactionOutcome, StoreError>, of id: JobID, timeout: Duration?, answer: @escaping Answer) {
        guard case .success(let outcome) = result, !outcome.pendingTables.isEmpty else { return answer(result) }
        state.withLock { $0.waiters.append(Waiter(id: id, outcome: outcome, deadline: timeout.map { .now + $0 }, answer: answer)) }
    }

    /// Ends the wait of one transaction, or of all. The rebuild continues.
    func release(_ id: JobID? = nil) { release { id == nil || $0.id == id } }

    private func release(where isDue: (Waiter) -> Bool) {
        for waiter in take(where: isDue) { waiter.finish(notices: [Self.stillRunning]) }
    }

    private func take(where isDue: (Waiter) -> Bool) -> [Waiter] {
        state.withLock { state in
            let due = state.waiters.filter(isDue)
            state.waiters.removeAll(where: isDue)
            return due
        }
    }

    /// Reads the store, on the writer's thread. Returns false if that failed.
    @discardableResult
    func refresh(_ store: Store) -> Bool {
        let now = Instant.now
        defer { release { $0.deadline.map { $0 <= now } ?? false } }
        var reading = reader.withLock { $0 }
        guard let summary = try? reading.read(store) else { return false }
        reader.withLock { [reading] in $0 = reading }
        let changed = state.withLock { state in
            defer { state.summary = summary }
            return state.summary == summary ? nil : state.changed
        }
        changed?(summary)
        func pending(of waiter: Waiter) -> [SharedSchemaStatus.PendingTable] {
            summary.pending.filter { waiter.outcome.pendingTables.contains($0.id) }
        }
        for waiter in take(where: { pending(of: $0).allSatisfy { $0.failure != nil } }) {
            waiter.finish(
                notices: pending(of: waiter).map {
                    "the change is committed, but this node failed to apply it to \($0.name) and will retry: \($0.failure ?? "")"
                })
        }
        return true
    }
}

/// Decides when the writer refreshes its `SchemaWatch`. It runs between the writer's turns.
struct SchemaWatchSchedule {
    /// A refresh takes time in proportion to the number of tables. The pause after it is this many times as long, within `pauses`.
    private static let pauseFactor = 10
    private static let pauses = Duration.milliseconds(20)...Duration.seconds(2)

    private var revision: UInt64 = 0
    /// The summary is out of date, or may become so without a new revision.
    private var isDue = true
    private var wasChanging = false
    private var next = Instant.zero

    mutating func update(_ watch: SchemaWatch, with store: Store) {
        let current = store.schemaRevision &+ store.clusterRecordRevision
        guard isDue || current != revision else { return }
        isDue = true
        let began = Instant.now
        // The writer may now sleep for a second, which a client should not wait for.
        guard began >= next || (!store.needsUpkeep && (wasChanging || watch.hasWaiters)) else { return }
        let isRead = watch.refresh(store)
        let (summary, now) = (watch.summary, Instant.now)
        (revision, wasChanging) = (current, isRead && summary?.isChanging == true)
        isDue = !isRead || summary?.pending.isEmpty == false
        next = now + min(max((now - began) * Self.pauseFactor, Self.pauses.lowerBound), Self.pauses.upperBound)
    }
}
