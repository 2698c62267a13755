import PatinaProtocol
import PatinaStore

/// A client's transaction that needs the migration lease.
///
/// An agent's writer waits for the later stages of the lease inside the transaction. A simulated store cannot wait, so the transaction is
/// rolled back, and runs again at the moment at which a stage is granted.
final class PendingMigration {
    /// What the transaction has asked for, if it did not get it.
    var claim: MigrationClaim?
    /// The last stage that was granted, while the transaction runs again.
    var grant: (claim: MigrationClaim, lease: MigrationClaim.Grant)?
    /// Continues the transaction that is waiting: with the decision, or with nil to try again.
    var resume: ((Result<MigrationClaim.Grant, StoreError>?) -> Void)?

    /// The store's `MigrationClaim.Broker`.
    func take(_ wanted: MigrationClaim) throws(StoreError) -> MigrationClaim.Grant {
        if let (granted, lease) = grant {
            if wanted.stage != .commit || granted.stage == .commit && wanted.tables.allSatisfy(granted.tables.containsBytewise) {
                return lease
            }
        }
        claim = wanted
        throw .leasePending
    }
}
