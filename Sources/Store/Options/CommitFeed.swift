import Synchronization

/// Where a store tells what its commits change, for whoever follows tables on another thread.
///
/// The changes and a reader's snapshot of the database can be had as of one moment: then a result that is brought up to date with the
/// changes equals the result that a query has in the snapshot.
public final class CommitFeed: Sendable {
    fileprivate struct State {
        /// By name, in ascending order.
        var tables: [String] = []
        var isCommitting = false
        var pending: [CommittedChanges] = []
        var pendingBytes = 0
        /// What waits for the end of a commit.
        var waiting: [@Sendable ([CommittedChanges]) -> Void] = []
    }

    /// Bytes of changes that nobody has taken yet, unless another bound is given. Beyond them only the tables are told, whose readers then
    /// look at all of their rows.
    public static let pendingBytes = 64 << 20

    private let limit: Int
    private let state = Mutex(State())
    private let count = Atomic<Int>(0)
    /// The revision that the open transaction notes rows by; -1 without one, -2 while that is being found out.
    private let writing = Atomic<Int>(-1)
    private let published: @Sendable () -> Void

    /// - Parameter published: called by the committing thread after each commit that changed a followed table. Must be short.
    public init(pendingBytes: Int = CommitFeed.pendingBytes, published: @escaping @Sendable () -> Void = {}) {
        limit = pendingBytes
        self.published = published
    }

    /// As above, with the usual bound.
    public convenience init(published: @escaping @Sendable () -> Void = {}) {
        self.init(pendingBytes: Self.pendingBytes, published: published)
    }

    /// Moves whenever `tables` changes.
    var revision: Int { count.load(ordering: .acquiring) }
    var tables: [String] { state.withLock { $0.tables } }

    /// Names the tables whose rows are wanted, in place of those that were. From its return on no commit is missed: of those that are on
    /// their way already, `CommittedChanges.incomplete` names the table.
    public func follow(_ tables: [String]) {
        state.withLock { state in
            let sorted = Set(tables).sorted()
            guard sorted != state.tables else { return }
            state.tables = sorted
            count.add(1, ordering: .sequentiallyConsistent)
        }
    }

    /// Calls `body` with the changes of all commits since the last call, at a moment when no commit is on its way: at once, or on the
    /// committing thread when the present commit is made. A snapshot that `body` opens has these commits and no others. Writers wait
    /// meanwhile, so it must be short.
    public func betweenCommits(_ body: @escaping @Sendable ([CommittedChanges]) -> Void) {
        state.withLock { state in
            if state.isCommitting { state.waiting.append(body) } else { body(state.take()) }
        }
    }

    /// Takes back changes that nobody could look at. The next call of `betweenCommits` gives them again, before those that came later.
    public func giveBack(_ changes: [CommittedChanges]) {
        state.withLock { state in for change in changes + state.take() { state.append(change, limit: limit) } }
        if !changes.isEmpty { published() }
    }

    /// False while a transaction is open that began before the last call of `follow`, and lacks rows of tables that are new there.
    public var isSettled: Bool {
        let writing = writing.load(ordering: .sequentiallyConsistent)
        return writing == -1 || writing == revision
    }

    /// Whether a commit that nobody has taken yet has changed the schema.
    package var hasNewSchema: Bool { state.withLock { $0.pending.contains(where: \.changesSchema) } }

    // MARK: The store's side

    /// The revision by which the transaction that begins notes rows.
    func beginWriting() -> Int {
        writing.store(-2, ordering: .sequentiallyConsistent)
        let revision = count.load(ordering: .sequentiallyConsistent)
        writing.store(revision, ordering: .sequentiallyConsistent)
        return revision
    }

    func endWriting() { writing.store(-1, ordering: .sequentiallyConsistent) }

    func willCommit() { state.withLock { $0.isCommitting = true } }

    /// - Parameter changes: nil when the commit failed.
    func didCommit(_ changes: CommittedChanges?) {
        let isNews = state.withLock { state in
            state.isCommitting = false
            let isNews = changes.map { !$0.isEmpty } ?? false
            if let changes, isNews { state.append(changes, limit: limit) }
            if !state.waiting.isEmpty {
                let (first, others) = (state.waiting.removeFirst(), state.waiting)
                state.waiting = []
                first(state.take())
                for body in others { body([]) }
            }
            return isNews
        }
        if isNews { published() }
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
        // Too much to keep: which tables changed is all that is left.
        var rest = CommittedChanges()
        for old in pending + [changes] {
            rest.incomplete += old.incomplete + old.entries.map { old.tables[$0.table].name }
            if old.changesSchema { rest.changesSchema = true }
        }
        rest.incomplete = Set(rest.incomplete).sorted()
        (pending, pendingBytes) = ([rest], 0)
    }
}
