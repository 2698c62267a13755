import CSQLite
import PatinaCore

/// How a store merges after earlier merges have crashed the process.
package struct MergePolicy: Hashable, Sendable {
    /// Work that is not done. `GuardedWork.merges` stands for all of it.
    package var quarantined: Set<GuardedWork> = []
    /// Versions are merged in a transaction each, so that a crash has one possible cause.
    package var isIsolating = false
    /// This also applies to versions that readers should see only together.
    package var splitsGroups = false
    package var takesSnapshots = true

    package init() {}
}

/// Keeps the writing thread's note of what it merges, and refuses quarantined work. It does nothing until `Store.guardMerges`.
struct CrashGuard {
    var note: UnsafeMutablePointer<UInt64>?
    var recordFatalError: () -> Void = {}
    var policy = MergePolicy()
    /// A batch is being merged version by version.
    var isSplitting = false
    /// What such a batch has committed, as long as the node has not been told.
    var unreported: [LedgerChange] = []
    /// What the open transaction has done: one unit of work, or `merges` for several.
    private var blamed: GuardedWork?

    /// Whether the next batch has to go through `Store.applyIsolated`.
    var splitsBatches: Bool { (policy.isIsolating || !unreported.isEmpty) && !isSplitting }

    func isQuarantined(_ work: GuardedWork) -> Bool {
        !policy.quarantined.isEmpty && (policy.quarantined.contains(work) || policy.quarantined.contains(.merges))
    }

    /// Notes work that is about to begin in the open transaction. Returns false when it is quarantined and must be skipped.
    mutating func admit(_ work: GuardedWork) -> Bool {
        // The versions that are merged into a snapshot are a part of its installation.
        guard let note, blamed?.kind != .snapshot else { return true }
        guard !isQuarantined(work) else { return false }
        let isAlone = blamed == nil || blamed == work
        blamed = isAlone ? work : .merges
        work.write(to: note, isAlone && policy.isIsolating ? .isolated : [])
        return true
    }

    /// The transaction continues with something that is no merge.
    func suspend() { note?[0] = 0 }

    /// The commit belongs to all work of the transaction.
    func willCommit() {
        if let note, let blamed { blamed.write(to: note, policy.isIsolating ? .isolated : []) }
    }

    mutating func endTransaction() {
        blamed = nil
        suspend()
    }

    /// The store has failed for good. A row can cause a corruption error, as under a stale index; it cannot cause an I/O error.
    func failed(with error: StoreError) {
        guard let note, note[0] != 0 else { return }
        switch error {
        case .corrupt: recordFatalError()
        case .sqlite(let code, _, _) where code & 0xFF == 11: recordFatalError()
        default: break
        }
    }

    /// The refusal of a quarantined version. Its cause makes the node count a gap and stop asking for the version.
    static func refusal(of id: ChunkID) -> RefusedChunk {
        RefusedChunk(id: id, reason: "the version is in quarantine", cause: .quarantined)
    }
}

extension SQLiteLibrary {
    /// Differs between any two releases of SQLite.
    package static var sourceID: String { String(cString: sqlite3_sourceid()) }
}
