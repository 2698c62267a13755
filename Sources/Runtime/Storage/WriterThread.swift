import PatinaAccess
import PatinaHost
import PatinaIO
import PatinaProtocol
import PatinaStore

/// The thread that owns the `Store` and is the database's only writer. All other threads submit jobs through its queue.
final class WriterThread: Sendable {
    struct State: Sendable {
        var queue: WriterQueue
        var phase = Phase.running
        var isEnding: Bool { phase != .running }
        var isBusy = false
        /// The client whose job is running; nil for the agent's own work.
        var holder: String?
        /// The running transaction is part of a group commit, so others wait for it.
        var isShared = false
        /// The jobs that were cancelled during the current turn, which must not be retried.
        var cancelled: [JobID] = []
        /// The number of group commits, and of the local transactions in them.
        var commits: UInt64 = 0
        var committedTransactions: UInt64 = 0
        /// Nil until `beginMaintenance`.
        var maintenance: Maintenance?
        /// The last part of a checkpoint is left to the writer.
        var isCheckpointUnfinished = false
        /// The throttling delay per page written. It is usually zero.
        var pagePause = Duration.zero
        var maintenanceSteps: UInt64 = 0
        var longestMaintenanceStep = Duration.zero
        var backlog = StoreBacklog.empty
        var missingTables: [String] = []
        /// Unlike `backlog`, it is set before the node learns of a version with a waiting update.
        var hasWaitingUpdates = true
        /// The reads that the `HiddenRowMonitor` has not seen yet.
        var newReads: [HiddenRowMonitor.Read] = []
        /// `Store.derivedDataProblems`
        var derivedDataProblems: [String] = []
        /// Set while the thread waits for a client's next request instead of the event loop.
        var loan: Loan?
        /// The job that it read from that client.
        var asked: JobID?
        /// Passes the results of a commit to the node, which broadcasts them.
        var broadcast: (@Sendable ([Result<TransactionOutcome, StoreError>]) -> Void)?
        /// `CommitSchedule.syncTime` after the last turn of leases.
        var syncTime = Duration.zero
        /// Since when tables are held for a migration that may have committed.
        var finalHoldSince: Instant?
    }

    enum Phase: Sendable {
        case running
        /// No more local transactions are accepted; those that wait still run.
        case draining
        /// The thread closes the store after the current job.
        case stopping
    }

    /// The writer, and the state that was read when the store was opened.
    struct Opened: Sendable {
        var writer: WriterThread
        var database: OpenedDatabase
        /// Opens connections for the reader pool.
        var readers: ReaderSource
        /// The checkpoint thread's connection; nil if the database has no WAL.
        var checkpointer: Handover<Checkpointer>?
        /// `Store.damagedLog`
        var damagedLog: String?
        /// `Store.keptFiles`
        var keptFiles: [KeptFile]
        /// `Store.problems`
        var problems: [String]
        /// `Store.notes`
        var notes: [String]
    }

    /// The interval between checks that the database files still exist: while idle, and while writing.
    private static let checkInterval: Duration = .seconds(1)
    private static let busyCheckInterval: Duration = .milliseconds(100)

    let state: Monitor<State>
    let recordObservers = ClusterRecordObservers()
    let schemas = SchemaPublisher()
    let schemaWatch: SchemaWatch
    let migrations = MigrationLink()
    let bounds: WriterLimits
    private let maintenance: MaintenanceConfiguration
    let gate: InterruptGate
    let feed: CommitFeed?
    private let fatal: OneShot<StoreError>
    /// All local transactions that were accepted have run.
    private let drained = OneShot<Void>()
    /// The store is closed.
    private let closed = OneShot<Void>()

    private init(
        _ interrupter: Interrupter, bounds: WriterLimits, maintenance: MaintenanceConfiguration, watchdog: Watchdog,
        fatal: OneShot<StoreError>, schemaWatch: SchemaWatch, feed: CommitFeed?
    ) {
        let state = Monitor(State(queue: WriterQueue(bounds: bounds)))
        self.state = state
        self.bounds = bounds
        self.maintenance = maintenance
        gate = InterruptGate(interrupter, watchdog: watchdog) { state.withLock { $0.isShared || !$0.queue.isEmpty } }
        (self.fatal, self.schemaWatch, self.feed) = (fatal, schemaWatch, feed)
    }

    // MARK: Start

    /// Opens the store on a new thread.
    /// - Parameter fatal: completed on a fatal storage error.
    static func open(
        _ location: StoreLocation, options: StoreOptions, bounds: WriterLimits,
        maintenance: MaintenanceConfiguration, watchdog: Watchdog, fatal: OneShot<StoreError>, imageExit: ImageExit? = nil,
        guardWork: @escaping @Sendable (Store) -> Void = { _ in }
    ) async throws(StoreError) -> Opened {
        let result: Result<Opened, StoreError> = await withCheckedContinuation { continuation in
            startThread(named: "patina-writer") {
                let store: Store
                let opened: Opened
                do throws(StoreError) {
                    if let imageExit {
                        var quiet = options
                        quiet.feed = nil
                        let old = try Store(location, options: quiet, guardWork: guardWork)
                        defer { old.close() }
                        try old.leaveImage(imageExit)
                    }
                    store = try Store(location, options: options, guardWork: guardWork)
                    do throws(StoreError) {
                        try store.watchClock(against: bootTime)
                        let writer = WriterThread(
                            store.interrupter, bounds: bounds, maintenance: maintenance, watchdog: watchdog, fatal: fatal,
                            schemaWatch: SchemaWatch(isEnabled: options.sharedSchema.isEnabled), feed: options.feed)
                        opened = try writer.describe(store)
                    } catch {
                        store.close()
                        throw error
                    }
                } catch {
                    continuation.resume(returning: .failure(error))
                    return
                }
                continuation.resume(returning: .success(opened))
                SocketHandoff.serving { opened.writer.run(store, $0) }
            }
        }
        return try result.get()
    }

    private func describe(_ store: Store) throws(StoreError) -> Opened {
        try? store.migrations.guardDefinitions()
        var opened = Opened(
            writer: self, database: try OpenedDatabase(store), readers: try store.readers(), damagedLog: store.damagedLog,
            keptFiles: store.keptFiles, problems: store.problems, notes: store.notes)
        if store.leavesCheckpoints { opened.checkpointer = Handover(try store.makeCheckpointer()) }
        return opened
    }

    // MARK: The thread

    private func run(_ store: Store, _ handoff: SocketHandoff) {
        // With statistics, a defective SQLite chooses more of the plans that give wrong results.
        var plan = MaintenancePlan(maintenance, collectsStatistics: (try? SQLiteDefect.present())?.isEmpty == true, now: .now)
        var log = LogGrowth()
        var pausedUntil: Instant?
        var nextCheck = Instant.zero
        var (waiting, hidden) = (DeferredVersionMonitor(), HiddenRowMonitor())
        store.migrations.broker = { [migrations] claim throws(StoreError) in try migrations.take(claim) }
        var (derived, schema) = (DerivedDataMonitor(), SchemaWatchSchedule())
        while true {
            // Return a borrowed socket first, so that its client's next request does not wait for these checks.
            let isCheckDue = Instant.now >= nextCheck
            if isCheckDue || store.isPausing { handoff.giveBack() }
            migrations.endIfDone(in: store) { state.withLock { $0.queue.hasMigration } }
            recordObservers.publish(store)
            // After a failed read, the next turn tries again.
            try? store.migrations.guardDefinitions()
            schemas.publish(store)
            waiting.update(with: store, for: self)
            hidden.update(with: store, for: self)
            derived.update(with: store, for: self)
            schema.update(schemaWatch, with: store)
            if store.failure == nil, store.needsUpkeep { plan.needsUpkeep(isAwaited: store.isSchemaShared) }
            if isCheckDue { nextCheck = checkFiles(store) }
            switch nextTurn(plan, notBefore: pausedUntil, nextCheck, handoff) {
            case .job(let job):
                // A write to deleted files must not be acknowledged.
                if Instant.now >= nextCheck - Self.checkInterval + Self.busyCheckInterval { nextCheck = checkFiles(store) }
                let (before, wasHolding) = (store.logPages, store.migrations.isHoldingTables)
                let wasFinal = wasHolding && store.migrations.isHoldFinal
                run(job, store)
                if wasHolding || store.migrations.isHoldingTables { noteHold(of: store, wasFinal: wasFinal) }
                finishJob()
                pausedUntil = pause(pages: store.logPages - before)
            case .finishCheckpoint:
                measured("a checkpoint") { () throws(StoreError) in _ = try store.finishCheckpoint() }
                state.withLock { $0.maintenance }?.checkpoints.finished()
            case .maintenance: pausedUntil = maintain(&plan, store) ?? pausedUntil
            case .stop:
                store.close()
                recordObservers.finish()
                schemaWatch.release()
                closed.complete(())
                return
            }
            if let failure = store.failure { fatal.complete(failure) }
            if log.needsCheckpoint(pages: store.logPages) { state.withLock { $0.maintenance }?.checkpoints.want() }
        }
    }

    /// Checks the database files. Returns the time of the next check.
    private func checkFiles(_ store: Store) -> Instant {
        store.lookAfterFile()
        if let failure = store.failure { fatal.complete(failure) }
        return .now + Self.checkInterval
    }

    private func run(_ job: WriterJob, _ store: Store) {
        switch job.work {
        case _ where !job.isPlanned(for: schemas.revision(of: store)):
            job.abandon(.outdatedPlan)
        case .lease(let lease):
            if isReady(job, lease, store) { runLeases(from: lease, store) }
        case .alone(let run):
            guard job.migration == .none || hasLease(job, as: job.migration, store) else { break }
            gate.allow(job.timeout)
            run(store)
        case .transaction(let statements, let key, let answer):
            runTogether(job, shared(job, statements, key), answer, store)
        }
        gate.leave()
    }

    func enter(_ job: WriterJob) { gate.enter(job.id, turn: job.isTransaction ? bounds.turn : nil) }

    private func finishJob() {
        let isDrained = state.withLock { state in
            (state.isBusy, state.isShared, state.holder) = (false, false, nil)
            if !state.cancelled.isEmpty { state.cancelled = [] }
            return state.phase != .running && state.queue.localCount == 0
        }
        if isDrained { drained.complete(()) }
    }

    // MARK: Requests, from any thread

    /// Local transactions that wait.
    var waitingTransactions: Int { state.withLock { $0.queue.localCount + $0.queue.delayedCount } }

    /// Commits of local transactions so far, and how many transactions were in them.
    var sharedCommits: (commits: UInt64, transactions: UInt64) { state.withLock { ($0.commits, $0.committedTransactions) } }

    /// Queues a local transaction. Transactions that wait together share a commit.
    ///
    /// - Parameters:
    ///   - id: the argument for `cancel`.
    ///   - timeout: the limit for each statement, and for encoding the changes as a version. The commit has no limit.
    ///   - answer: called once, on the writer thread in commit order, or immediately if the transaction is refused.
    func transact(
        _ id: JobID, _ statements: [Statement], _ kind: WriteKind = .application, key: RequestKey? = nil, by bearer: Bearer? = nil,
        if conditions: WriteConditions? = nil, timeout: Duration?, span: CommitSpan? = nil,
        answer: @escaping @Sendable (Result<TransactionOutcome, StoreError>) -> Void
    ) {
        if let timeout, timeout <= .zero { return answer(.failure(.interrupted)) }
        if case .migration = kind, let refusal = bearer?.rights.migrationRefusal { return answer(.failure(refusal)) }
        let work = WriterJob.Work.transaction(statements, key: key) { [fatal] result in
            if case .failure(let error) = result, error.isFatal { fatal.complete(error) }
            answer(result)
        }
        var job = WriterJob(id: id, timeout: timeout, work: work, abandon: { answer(.failure($0)) }, bearer: bearer)
        (job.conditions, job.span, job.kind) = (conditions, span, kind)
        submit(job, to: .local)
    }

    /// Runs `body` on the writer thread and returns its result.
    func request<Value: Sendable>(
        lane: WriterQueue.Lane, kind: WriteKind = .application, timeout: Duration?,
        _ body: @escaping @Sendable (Store) throws(StoreError) -> Value
    ) async throws(StoreError) -> Value {
        try await request(
            lane: lane, kind: kind, timeout: timeout,
            work: { [fatal] give in
                .alone { store in
                    do throws(StoreError) {
                        give(.success(try body(store)))
                    } catch {
                        if error.isFatal { fatal.complete(error) }
                        give(.failure(error))
                    }
                }
            })
    }

    /// Queues the job that `work` creates, and waits for its result.
    private func request<Value: Sendable>(
        lane: WriterQueue.Lane, kind: WriteKind, timeout: Duration?,
        work: (@escaping @Sendable (Result<Value, StoreError>) -> Void) -> WriterJob.Work
    ) async throws(StoreError) -> Value {
        let id = JobID.next()
        let result: Result<Value, StoreError> = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                var job = WriterJob(
                    id: id, timeout: timeout, work: work { continuation.resume(returning: $0) },
                    abandon: { continuation.resume(returning: .failure($0)) })
                job.kind = kind
                submit(job, to: lane)
                // The cancellation handler may have run before the job was queued.
                if Task.isCancelled { cancel(id) }
            }
        } onCancel: {
            cancel(id)
        }
        return try result.get()
    }

    /// Makes the process exit with `error`, although the storage is sound.
    func end(because error: StoreError) { fatal.complete(error) }

    /// Requeues a store task that yielded. Returns false if the store is about to close.
    func putBack(_ job: WriterJob) -> Bool {
        state.withLock { state in
            guard state.phase != .stopping else { return false }
            state.queue.putBack(job)
            return true
        }
    }

    func submit(_ job: WriterJob, to lane: WriterQueue.Lane) {
        let reading = SocketHandoff.reading
        let refusal = state.withLockSignalling { state -> StoreError? in
            // The thread needs no wakeup for a request that it read itself.
            if let loan = state.loan.take() { if loan === reading { state.asked = job.id } else { loan.recall() } }
            switch (state.phase, lane) {
            case (.stopping, _), (.draining, .local):
                return .closed
            case (.running, _), (.draining, .control), (.draining, .operation):
                if lane == .local, let refusal = state.queue.gate.refusal(of: job) { return refusal }
                return state.queue.append(job, to: lane) ? nil : .busy(message: "too many transactions are waiting for the database")
            }
        }
        if let refusal { job.abandon(refusal) }
    }

    /// Delays, releases or refuses local transactions.
    func follow(_ view: HostView) {
        let gate = WriterQueue.Gate(view)
        guard state.withLock({ $0.queue.gate != gate }) else { return }
        var refused: [WriterJob] = []
        updateState { refused = $0.queue.setGate(gate) }
        for job in refused { job.abandon(gate.refusal(of: job) ?? .closed) }
    }

    /// Cancels a transaction. One whose statements have already finished still commits.
    func cancel(_ id: JobID) {
        let queued = state.withLock { state in
            let job = state.queue.removeLocal(id)
            if job == nil, state.isBusy { state.cancelled.append(id) }
            return job
        }
        if let job = queued {
            job.abandon(.interrupted)
        } else {
            gate.interrupt(id)
            schemaWatch.release(id)
        }
    }

    // MARK: Shutdown

    /// Stops accepting local transactions, and waits up to `duration` for the accepted ones. After that the running one is interrupted and
    /// queued ones are refused. Delayed ones are refused at once.
    func drain(atMost duration: Duration) async {
        let (isDrained, delayed) = state.withLock { state in
            if state.phase == .running { state.phase = .draining }
            return (state.queue.localCount == 0 && !state.isBusy, state.queue.removeDelayed())
        }
        for job in delayed { job.abandon(.closed) }
        if isDrained { drained.complete(()) }
        if await drained.wait(atMost: duration) != nil { return }
        let late = state.withLock { $0.queue.removeAll(in: .local) }
        for job in late { job.abandon(.closed) }
        gate.interruptAny()
    }

    /// Closes the store after the current job, which is interrupted after half of `duration`. Returns false if the store is still open
    /// after `duration`; it then closes later.
    func close(atMost duration: Duration) async -> Bool {
        let left = state.withLockBroadcasting { state in
            state.phase = .stopping
            state.loan.take()?.recall()
            return WriterQueue.Lane.allCases.flatMap { state.queue.removeAll(in: $0) }
        }
        for job in left { job.abandon(.closed) }
        if await closed.wait(atMost: duration / 2) != nil { return true }
        gate.interruptAny()
        return await closed.wait(atMost: duration / 2) != nil
    }
}
