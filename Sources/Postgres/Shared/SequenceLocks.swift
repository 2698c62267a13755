import PatinaAccess
import PatinaPostgresCatalog
import Synchronization

/// Knows the sequences that an open transaction has restarted. Only the transaction that holds the writer can have any.
final class SequenceLocks: Sendable {
    private struct Holder {
        let lease: any SQLTransaction
        let sequences: SessionSequences
    }

    private let holder = Mutex<Holder?>(nil)

    func noteLease(_ lease: any SQLTransaction, of sequences: SessionSequences) {
        // A lease that has already expired must not replace its successor.
        holder.withLock { if lease.abortion == nil { $0 = Holder(lease: lease, sequences: sequences) } }
    }

    /// A lease ends after it has installed its counters and before the next write, so a statement on the writer never finds a lock.
    func isLocked(_ key: String, against sequences: SessionSequences) -> Bool {
        guard let holder = holder.withLock({ $0 }), holder.sequences !== sequences else { return false }
        return holder.sequences.hasChanged(key) && holder.lease.abortion == nil
    }
}
