import PatinaProtocol
import PatinaStore

/// The checker `ledger-matches-store`.
///
/// Verified at the end of a run: what a node believes to have is what its store has, unless an operation is under way. Not
/// verified: the same in between, when answers of the store are on their way.
enum LedgerCopy {
    static func difference(_ node: borrowing Node, _ store: Store) -> String? {
        node.status.storeOperations == 0 ? difference(node.ledger, store.ledger) : nil
    }

    static func difference(_ copy: VersionLedger, _ original: VersionLedger) -> String? {
        guard copy.fingerprint != original.fingerprint else { return nil }
        for actor in copy.actors {
            let (believed, stored) = (copy[actor]?.complete ?? IntervalSet(), original[actor]?.complete ?? IntervalSet())
            if believed != stored { return "it believes in versions \(believed) of \(actor), its store has \(stored)" }
        }
        return "its store knows what it does not"
    }
}
