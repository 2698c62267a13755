import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore

/// Background work of the writer: maintenance between transactions, the last part of checkpoints, and throttling.
extension WriterThread {
    /// The receivers of maintenance results.
    struct Maintenance: Sendable {
        var checkpoints: CheckpointThread
        /// Passes the result of `Store.upkeep` to the node.
        var changed: @Sendable (StoreUpkeep) -> Void
        var logger: Logger
    }

    // MARK: On the writer thread

    /// Runs the next maintenance step, if one is due. Returns the end of the throttling delay that the step causes, if any.
    func maintain(_ plan: inout MaintenancePlan, _ store: Store) -> Instant? {
        guard store.failure == nil, let step = plan.next(now: .now) else { return nil }
        let (changed, pages) = (state.withLock { $0.maintenance }?.changed, store.logPages)
        var hasMore = false
        let isDone = measured("maintenance (\(step.purpose))") { () throws(StoreError) in
            switch step {
            case .schemaWork:
                let done = try store.upkeep()
                hasMore = done.hasMore
                noteWaitingUpdates(store)
                if !done.update.isEmpty || !done.written.isEmpty { changed?(done) }
            case .task(let task): hasMore = try store.maintain(task)
            case .statistics: hasMore = try store.collectStatistics()
            }
        }
        if isDone { plan.done(step, hasMore: hasMore, now: .now) } else { plan.failed(step, now: .now) }
        // An online rebuild writes as fast as a client can.
        return step == .schemaWork && store.isSchemaShared ? pause(pages: store.logPages - pages) : nil
    }

    /// A step that blocks the writer for longer than this is logged.
    private static let stepBound = Duration.milliseconds(100)

    /// False when the step failed.
    @discardableResult
    func measured(_ what: String, _ step: () throws(StoreError) -> Void) -> Bool {
        let began = Instant.now
        var problem: StoreError?
        do throws(StoreError) { try step() } catch { problem = error }
        let took = Instant.now - began
        let logger = state.withLock { state in
            state.maintenanceSteps += 1
            state.longestMaintenanceStep = max(state.longestMaintenanceStep, took)
            return state.maintenance?.logger
        }
        if let problem { logger?.error("\(what) failed and will be retried", metadata: ["reason": "\(problem)"]) }
        if took > Self.stepBound { logger?.warning("\(what) blocked the writer for a long time", metadata: ["took": "\(took)"]) }
        return problem == nil
    }

    /// The longest throttling delay for one transaction.
    private static let pauseBound = Duration.milliseconds(50)

    /// The end of the throttling delay after `pages` pages were written; nil if there is none. See `WALThrottle`.
    func pause(pages: Int) -> Instant? {
        let each = state.withLock { $0.pagePause }
        return each > .zero && pages > 0 ? .now + min(each * pages, Self.pauseBound) : nil
    }

    // MARK: From any thread

    /// Starts maintenance, which runs when the writer is idle or a step is overdue. Called once.
    func beginMaintenance(_ checkpoints: CheckpointThread, logger: Logger, changed: @escaping @Sendable (StoreUpkeep) -> Void) {
        updateState { $0.maintenance = Maintenance(checkpoints: checkpoints, changed: changed, logger: logger) }
    }

    /// Asks the writer to checkpoint the few remaining pages.
    func finishCheckpoint() { updateState { $0.isCheckpointUnfinished = true } }

    /// Sets the throttling delay per page written.
    func pace(_ pause: Duration) { state.withLock { $0.pagePause = pause } }

    /// The number of maintenance steps so far, and the duration of the longest.
    var maintenanceSteps: (count: UInt64, longest: Duration) { state.withLock { ($0.maintenanceSteps, $0.longestMaintenanceStep) } }
}

extension MaintenancePlan.Step {
    /// A description of the step, for the log.
    fileprivate var purpose: String {
        switch self {
        case .schemaWork: "after a schema change or a snapshot"
        case .task(.clocks): "flushing clocks"
        case .task(.tombstones): "removing old tombstones"
        case .task(.keyLists): "removing key lists"
        case .task(.vacuum): "releasing free pages"
        case .task(.ledger): "persisting known versions"
        case .statistics: "collecting statistics"
        }
    }
}
