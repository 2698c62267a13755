import CSQLite
import PatinaCore

/// How a store merges after earlier merges have crashed the process.
package struct MergePolicy: Hashable, Sendable {
    /// The work that is skipped. `GuardedWork.merges` stands for all work.
    package var quarantined: Set<GuardedWork> = []
    /// Versions are merged in a transaction each, so that a crash has one possible cause.
    package var isIsolating = false
    /// This also applies to versions that readers should see only together.
    package var splitsGroups = false
    package var takesSnapshots = true

    package init() {}
}

/// Records what the writer is merging, so that a crash can be attributed to it, and refuses quarantined work. It is inactive until
/// `Store.guardMerges`.
struct CrashGuard {
    var note: UnsafeMutablePointer<UInt64>?
    var recordFatalError: () -> Void = {}
    var policy = MergePolicy()
    /// A batch is being merged version by version.
    var isSplitting = false
    /// The changes that such a batch has committed and not yet reported to the node.
    var unreported: [LedgerChange] = []
    /// What the open transaction has done: one unit of work, or `merges` for several.
    private var blamed: GuardedWork?
    /// Schema work that is running, which may take several transactions.
    var schemaWork: GuardedWork? { didSet { suspend() } }
    /// The work for the schema files that were last given to the store.
    var schemaFiles: GuardedWork?

    /// Whether the next batch has to go through `IsolatedMerger`.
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

    /// Stops blaming the last merge, because the transaction continues with work other than a merge.
    func suspend() {
        guard let note else { return }
        if let schemaWork { schemaWork.write(to: note, policy.isIsolating ? .isolated : []) } else { note[0] = 0 }
    }

    /// Attributes the commit to all work of the transaction.
    func willCommit() {
        if let note, let blamed { blamed.write(to: note, policy.isIsolating ? .isolated : []) }
    }

    mutating func endTransaction() {
        blamed = nil
        suspend()
    }

    /// Handles a fatal error. A row can cause a corruption error, for example with a stale index, but not an I/O error.
    func failed(with error: StoreError) {
        // Schema work reads whole tables, so a damaged page is the likelier cause there.
        guard let note, note[0] != 0, blamed != nil else { return }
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
