import PatinaCore
import Synchronization

/// Passes the changes of a store's commits to subscribers on another thread.
///
/// The changes and a read snapshot can be taken at the same point. A query result that is updated with the changes then equals the query's
/// result in that snapshot.
public final class CommitFeed: Sendable {
    fileprivate struct State {
        /// The recorded tables by name, in ascending order: those with subscribers, and those of the watches.
        var tables: [String] = []
        var subscribed: [String] = []
        var watches: [TableWatch] = []
        /// Counts commits and invalidations.
        var commits = 0
        /// Whether the change history has a client, and whether it has had one since `takeHistoryUse`.
        var historyReaders = (now: false, lately: false)
        var isCommitting = false
        var isSignalHeld = false
        var pending: [CommittedChanges] = []
        var pendingBytes = 0
        /// Callbacks that wait for the current commit to end.
        var waiting: [@Sendable ([CommittedChanges]) -> Void] = []
    }

    /// The default limit on the size of unconsumed changes. Beyond it, only the tables are reported, and subscribers must read them again
    /// in full.
    public static let pendingBytes = 64 << 20

    private let limit: Int
    private let state = Mutex(State())
    private let count = Atomic<Int>(0)
    /// The revision that the open transaction records rows for. It is -1 without a transaction, and -2 while it is being read.
    private let writing = Atomic<Int>(-1)
    private let published: @Sendable () -> Void

    /// - Parameter published: called on the committing thread after each commit that changed a subscribed table. It must be fast.
    public init(pendingBytes: Int = CommitFeed.pendingBytes, published: @escaping @Sendable () -> Void = {}) {
        limit = pendingBytes
        self.published = published
    }

    /// Creates a feed with the default limit.
    public convenience init(published: @escaping @Sendable () -> Void = {}) {
        self.init(pendingBytes: Self.pendingBytes, published: published)
    }

    /// Increases whenever `tables` changes.
    var revision: Int { count.load(ordering: .acquiring) }
    var tables: [String] { state.withLock { $0.tables } }

    /// Replaces the set of subscribed tables. No commit is missed after it returns: one that is already in progress names a new table in
    /// `CommittedChanges.incomplete`.
    public func follow(_ tables: [String]) {
        state.withLock { state in
            guard tables !== state.subscribed else { return }
            state.subscribed = tables
            updateTables(&state)
        }
    }

    private func updateTables(_ state: inout State) {
        let sorted = BytewiseSet(state.subscribed + state.watches.flatMap(\.recordedTables)).sorted()
        guard sorted !== state.tables else { return }
        state.tables = sorted
        count.add(1, ordering: .sequentiallyConsistent)
    }

    /// Calls `body` with the changes of all commits since the last call, while no commit is in progress. That is either immediately, or on
    /// the committing thread after the current commit. A snapshot that `body` opens contains exactly these commits. The writer is blocked
    /// meanwhile, so `body` must be fast.
    public func betweenCommits(_ body: @escaping @Sendable ([CommittedChanges]) -> Void) {
        state.withLock { state in
            if state.isCommitting { state.waiting.append(body) } else { body(state.take()) }
        }
    }

    /// Returns changes that could not be processed. The next `betweenCommits` delivers them again, before newer ones.
    public func giveBack(_ changes: [CommittedChanges]) {
        state.withLock { state in for change in changes + state.take() { state.append(change, limit: limit) } }
        if !changes.isEmpty { published() }
    }

    /// Reports that any row of a table that is not in the database may have changed.
    package func invalidate(_ table: String) {
        notifyWatches { $0.contains(table) }
        let isNew = state.withLock { state in
            guard state.subscribed.containsBytewise(table), state.pending.last?.incomplete.containsBytewise(table) != true else {
                return false
            }
            var changes = CommittedChanges()
            changes.incomplete = [table]
            state.append(changes, limit: limit)
            return true
        }
        if isNew { published() }
    }

    /// False while a transaction is open that began before the last `follow`, and so lacks the rows of newly subscribed tables.
    public var isSettled: Bool {
        let writing = writing.load(ordering: .sequentiallyConsistent)
        return writing == -1 || writing == revision
    }

    /// Whether an unconsumed commit has changed the schema.
    package var hasNewSchema: Bool { state.withLock { $0.pending.contains(where: \.changesSchema) } }

    // MARK: Watches

    /// Call this before opening a snapshot. The watch then reports the first later change of a table that is passed to `note`.
    package func arm(_ watch: TableWatch) {
        state.withLock { state in
            if !state.watches.contains(where: { $0 === watch }) { state.watches.append(watch) }
            watch.arm(commits: state.commits)
            updateTables(&state)
        }
    }

    /// Notes that the snapshot's reader depends on these tables.
    package func note(_ tables: [String], readBy watch: TableWatch) {
        let isDue = state.withLock { state in
            guard watch.add(tables) else { return false }
            updateTables(&state)
            // The new tables were not recorded, so any commit since the snapshot may have changed them.
            return (state.isCommitting || state.commits != watch.commits) && watch.trigger()
        }
        if isDue { watch.changed() }
    }

    /// Stops watching the tables that only earlier snapshots have read.
    package func narrow(_ watch: TableWatch) {
        state.withLock { state in
            watch.narrow()
            updateTables(&state)
        }
    }

    package func remove(_ watch: TableWatch) {
        state.withLock { state in
            state.watches.removeAll { $0 === watch }
            updateTables(&state)
        }
    }

    /// - Parameter isAffected: whether a change concerns any of these tables.
    private func notifyWatches(_ isAffected: (BytewiseSet) -> Bool) {
        let due = state.withLock { state in
            state.commits += 1
            let affected = state.watches.filter { $0.isRecorded && isAffected($0.tables) }
            let due = affected.filter { $0.take() }
            if due.count < affected.count { updateTables(&state) }
            return due
        }
        for watch in due { watch.changed() }
    }

    /// The change history does not expire while it has clients.
    package func noteHistoryReaders(_ hasReaders: Bool) {
        state.withLock { $0.historyReaders = (hasReaders, hasReaders || $0.historyReaders.lately) }
    }

    // MARK: The store's side

    /// Whether the change history has had a client since the last call.
    func takeHistoryUse() -> Bool {
        state.withLock { state in
            defer { state.historyReaders.lately = state.historyReaders.now }
            return state.historyReaders.lately
        }
    }

    /// Returns the revision that the starting transaction records rows for.
    func beginWriting() -> Int {
        writing.store(-2, ordering: .sequentiallyConsistent)
        let revision = count.load(ordering: .sequentiallyConsistent)
        writing.store(revision, ordering: .sequentiallyConsistent)
        return revision
    }

    func endWriting() { writing.store(-1, ordering: .sequentiallyConsistent) }

    /// Postpones `published` until `releaseSignal`, so that the committing thread can wake a more urgent one first.
    package func holdSignal() { state.withLock { $0.isSignalHeld = true } }

    package func releaseSignal() {
        let isDue = state.withLock { state in
            defer { state.isSignalHeld = false }
            return state.isSignalHeld && !state.pending.isEmpty
        }
        if isDue { published() }
    }

    func willCommit() { state.withLock { $0.isCommitting = true } }

    /// - Parameter changes: nil when the commit failed.
    func didCommit(_ changes: CommittedChanges?) {
        if let changes {
            var names: [String]?
            notifyWatches { tables in
                let changed = names ?? changes.changedTables
                names = changed
                return changes.changesSchema || !tables.isDisjoint(with: changed)
            }
        }
        let hasChanges = state.withLock { state in
            state.isCommitting = false
            let hasChanges = changes.map { !$0.isEmpty } ?? false
            if let changes, hasChanges { state.append(changes, limit: limit) }
            if !state.waiting.isEmpty {
                let (first, others) = (state.waiting.removeFirst(), state.waiting)
                state.waiting = []
                first(state.take())
                for body in others { body([]) }
            }
            return hasChanges && !state.isSignalHeld
        }
        if hasChanges { published() }
    }
}

extension CommitFeed.State {
    fileprivate mutating func take() -> [CommittedChanges] {
        defer { (pending, pendingBytes) = ([], 0) }
        return pending
    }

    fileprivate mutating func append(_ changes: CommittedChanges, limit: Int) {
        pendingBytes += changes.size
        guard pendingBytes > limit else { return pending.append(changes) }
        // Over the limit, only the names of the changed tables are kept.
        var rest = CommittedChanges()
        for old in pending + [changes] {
            rest.incomplete += old.incomplete + old.entries.map { old.tables[$0.table].name }
            if old.changesSchema { rest.changesSchema = true }
        }
        rest.incomplete = BytewiseSet(rest.incomplete).sorted()
        (pending, pendingBytes) = ([rest], 0)
    }
}
