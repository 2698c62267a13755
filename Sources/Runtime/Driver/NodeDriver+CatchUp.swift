import PatinaIO
import PatinaProtocol
import PatinaStore

/// Reports to the store whether the node has caught up, which tombstone collection depends on.
extension NodeDriver {
    /// Tells a store with a tombstone retention whether the node has caught up, and learns from it whether the node was offline too long.
    func reportProgressToStore() {
        guard configuration.store.forgetsDeletions, let hasFullHistory = running?.node.hasFullHistory,
            let audit = running?.node.auditStatus
        else { return }
        // A node without peers has missed nothing.
        let isAudited = !expectsOthers && isAlone || audit.passes > 0 && audit.left == 0 && audit.unresolved.isEmpty
        running?.writer.noteProgress(hasFullHistory: hasFullHistory, isAudited: isAudited) { [self] absence in
            loop.execute { self.monitor?.note(longAbsence: absence) }
        }
    }
}

extension WriterThread {
    /// Runs in order with the node's store tasks. `completion` gets `Store.longAbsence` even if the write fails; the next report retries.
    fileprivate func noteProgress(hasFullHistory: Bool, isAudited: Bool, completion: @escaping @Sendable (Duration?) -> Void) {
        let ignore: @Sendable (StoreError?) -> Void = { _ in }
        write(ignore) { store throws(StoreError) in
            defer { completion(store.longAbsence) }
            try store.noteProgress(hasFullHistory: hasFullHistory, isAudited: isAudited)
        }
    }
}
