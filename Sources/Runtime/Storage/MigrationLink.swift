import PatinaIO
import PatinaProtocol
import PatinaStore

/// Lets the writer wait for the migration lease in the middle of a transaction. The node's loop, which needs no store for it, asks the
/// members meanwhile.
final class MigrationLink: Sendable {
    private struct State: Sendable {
        var decision: Result<MigrationClaim.Grant, StoreError>?
        /// The running transaction has asked for the lease, so the members must hear how it ends.
        var hasClaimed = false
        var listener: (claimed: @Sendable (MigrationClaim) -> Void, ended: @Sendable (UInt64) -> Void)?
    }

    /// The controller decides much sooner, unless the node has stopped.
    private static let timeout = Duration.seconds(8)

    private let state = Monitor(State())

    /// Both closures are called on the writer's thread. `ended` gets this node's last version.
    func connect(claimed: @escaping @Sendable (MigrationClaim) -> Void, ended: @escaping @Sendable (UInt64) -> Void) {
        state.withLock { $0.listener = (claimed, ended) }
    }

    func decide(_ decision: Result<MigrationClaim.Grant, StoreError>) { state.withLockSignalling { $0.decision = decision } }

    /// The store's `MigrationClaim.Broker`.
    func take(_ claim: MigrationClaim, after duration: Duration) throws(StoreError) -> MigrationClaim.Grant {
        var claim = claim
        claim.duration = duration
        let claimed = state.withLock { state in
            (state.decision, state.hasClaimed) = (nil, true)
            return state.listener?.claimed
        }
        claimed?(claim)
        let deadline = Instant.now + Self.timeout
        let decision = state.waitWithDeadline { state in state.decision.map { .done($0) } ?? .waiting(until: deadline) }
        return try (decision ?? .failure(.migrationTimedOut)).get()
    }

    /// Called after each of the writer's jobs that may have changed the schema.
    func jobEnded(in store: Store) {
        let ended = state.withLock { state in
            defer { state.hasClaimed = false }
            return state.hasClaimed ? state.listener?.ended : nil
        }
        ended?(store.ledger.head(of: store.actor))
    }
}
