import PatinaProtocol
import PatinaStore

/// The check `ledger-matches-store`: at the end of a run, a node's in-memory ledger equals that of its store.
///
/// A node with a store operation in progress is skipped, because the two may legitimately differ until the reply arrives.
enum LedgerComparison {
    static func difference(_ node: borrowing Node, _ store: Store) -> String? {
        node.status.storeOperations == 0 ? difference(node.ledger, store.ledger) : nil
    }

    static func difference(_ copy: VersionLedger, _ original: VersionLedger) -> String? {
        guard copy.fingerprint != original.fingerprint else { return nil }
        for actor in copy.actors {
            let (believed, stored) = (copy[actor]?.complete ?? IntervalSet(), original[actor]?.complete ?? IntervalSet())
            if believed != stored { return "its ledger lists versions \(believed) of \(actor), but its store has \(stored)" }
        }
        return "its store has versions that its ledger lacks"
    }
}
