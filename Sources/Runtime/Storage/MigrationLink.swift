import PatinaIO
import PatinaProtocol
import PatinaStore
import Synchronization

/// Connects the writer to the controller of the migration lease, which asks the members on the node's loop.
///
/// A job that takes the lease first is parked meanwhile. At the later stages, the writer waits in the middle of its transaction.
final class MigrationLink: Sendable {
    private struct State: Sendable {
        /// The stage of the last claim, and its decision.
        var stage: MigrationClaim.Stage?
        var decision: Result<MigrationClaim.Grant, StoreError>?
        /// The running job uses the lease, so the members must hear how it ends.
        var isUsed = false
        var listener: (claimed: @Sendable (MigrationClaim) -> Void, ended: @Sendable (UInt64) -> Void)?
    }

    /// The controller decides much sooner, unless the node has stopped.
    private static let timeout = Duration.seconds(8)

    private let state = Monitor(State())
    /// A claim has been made, and has not ended. This spares the writer a lock in each turn.
    private let isActive = Atomic(false)

    /// Both closures are called on the writer's thread. `ended` gets this node's last version.
    func connect(claimed: @escaping @Sendable (MigrationClaim) -> Void, ended: @escaping @Sendable (UInt64) -> Void) {
        state.withLock { $0.listener = (claimed, ended) }
    }

    /// The running job has the lease.
    var isUsed: Bool { isActive.load(ordering: .relaxed) && state.withLock { $0.isUsed } }

    /// The same, and other hosts hold their writes for it.
    var holdsMembers: Bool { isUsed && state.withLock { (try? $0.decision?.get())?.holding.isEmpty == false } }

    var isDecided: Bool { state.withLock { $0.decision != nil } }

    func decide(_ decision: Result<MigrationClaim.Grant, StoreError>, at stage: MigrationClaim.Stage) {
        state.withLockSignalling { if $0.stage == stage { $0.decision = decision } }
    }

    /// The store's `MigrationClaim.Broker`.
    func take(_ claim: MigrationClaim) throws(StoreError) -> MigrationClaim.Grant {
        isActive.store(true, ordering: .relaxed)
        let (known, claimed) = state.withLock {
            state -> (Result<MigrationClaim.Grant, StoreError>?, (@Sendable (MigrationClaim) -> Void)?) in
            guard claim.stage == .first, state.stage == .first else {
                (state.stage, state.decision, state.isUsed) = (claim.stage, nil, claim.stage != .first)
                return (nil, state.listener?.claimed)
            }
            let decision = state.decision
            if case .success = decision { state.isUsed = true }
            if case .failure = decision { (state.stage, state.decision) = (nil, nil) }
            return (decision, nil)
        }
        claimed?(claim)
        guard claim.stage != .first else { return try (known ?? .failure(.leasePending)).get() }
        let deadline = Instant.now + Self.timeout
        let decision = state.waitWithDeadline { state in state.decision.map { .done($0) } ?? .waiting(until: deadline) }
        return try (decision ?? .failure(.migrationTimedOut)).get()
    }

    /// Ends the lease once a job has used it, or if no job waits for it any more. Call it between the writer's turns.
    func endIfDone(in store: Store, isAwaited: () -> Bool) {
        guard isActive.load(ordering: .relaxed), isUsed || !isAwaited() else { return }
        isActive.store(false, ordering: .relaxed)
        let ended = state.withLock { state in
            (state.stage, state.decision, state.isUsed) = (nil, nil, false)
            return state.listener?.ended
        }
        ended?(store.ledger.head(of: store.actor))
    }
}
