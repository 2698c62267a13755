import PatinaProtocol
import PatinaStore

/// What the writer thread is asked to do.
struct WriterJob: Sendable {
    enum Work: Sendable {
        /// Does what it likes with the store, a commit included.
        case alone(@Sendable (Store) -> Void)
        /// Local transactions that wait together share a commit; each has an answer of its own, once it is made.
        case transaction([Statement], key: RequestKey? = nil, answer: @Sendable (Result<TransactionOutcome, StoreError>) -> Void)
    }

    let id: JobID
    /// How long it may run, or for a transaction each of its statements; nil: as long as it needs.
    let timeout: Duration?
    let work: Work
    /// Called instead when the job will not run.
    let abandon: @Sendable (StoreError) -> Void
    /// Of a transaction; nil: it may do everything.
    var bearer: Bearer?

    var isTransaction: Bool {
        switch work {
        case .alone: false
        case .transaction: true
        }
    }
}

/// Three lanes before one writer: commands of the operator, then local transactions, whose callers wait, then merges.
///
/// A value without threads, so that its order and bounds can be tested one call at a time.
struct WriterQueue: Sendable {
    enum Lane: Sendable, CaseIterable { case control, local, operation }

    private let bounds: WriterBounds
    private var control = Queue<WriterJob>()
    private var local = Queue<WriterJob>()
    private var operations = Queue<WriterJob>()
    /// An operation that has given way: the first of its lane.
    private var returned: WriterJob?
    private var streak = 0

    init(bounds: WriterBounds) { self.bounds = bounds }

    var isEmpty: Bool { !hasCallers && !hasOperations }
    /// Somebody waits for an answer.
    var hasCallers: Bool { !control.isEmpty || !local.isEmpty }
    private var hasOperations: Bool { returned != nil || !operations.isEmpty }
    /// Local transactions that wait.
    var localCount: Int { local.count }

    /// False when the lane is full.
    mutating func append(_ job: WriterJob, to lane: Lane) -> Bool {
        switch lane {
        case .control:
            control.append(job)
        case .local:
            guard local.count < bounds.local else { return false }
            local.append(job)
        case .operation:
            guard operations.count < bounds.operations else { return false }
            operations.append(job)
        }
        return true
    }

    /// Takes an operation back that has run, and has given way before it was done.
    mutating func putBack(_ operation: WriterJob) { returned = operation }

    mutating func next() -> WriterJob? {
        if let job = control.popFirst() { return job }
        if streak >= bounds.localStreak || local.isEmpty, let job = returned ?? operations.popFirst() {
            returned = nil
            streak = 0
            return job
        }
        guard let job = local.popFirst() else { return nil }
        streak = hasOperations ? streak + 1 : 0
        return job
    }

    /// The next local transaction, if it is what comes next but for merges: for a group that has begun, which counts as much in a
    /// streak as it has transactions.
    mutating func nextOfGroup() -> WriterJob? {
        guard control.isEmpty, let next = local.first, next.isTransaction else { return nil }
        local.popFirst()
        streak = hasOperations ? streak + 1 : 0
        return next
    }

    /// Takes a waiting local transaction out; nil when it does not wait (any more).
    mutating func removeLocal(_ id: JobID) -> WriterJob? {
        guard let index = local.firstIndex(where: { $0.id == id }) else { return nil }
        return local.remove(at: index)
    }

    mutating func removeAll(in lane: Lane) -> [WriterJob] {
        switch lane {
        case .control:
            defer { control.removeAll() }
            return Array(control)
        case .local:
            defer { local.removeAll() }
            return Array(local)
        case .operation:
            defer { (returned, operations) = (nil, Queue()) }
            return [returned].compactMap(\.self) + operations
        }
    }
}
