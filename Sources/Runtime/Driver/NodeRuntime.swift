import PatinaAccess
import PatinaFeeds
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore
import PatinaTracing
import Synchronization

/// A running cluster node with its database: the entry point of this module. It owns the writer, the readers, the subscriptions, the
/// transport and the `NodeDriver`.
///
/// Any task may use it. Call `shutdown()` before releasing it, or its threads run until the process exits.
public final class NodeRuntime: Sendable {
    /// The timeouts of the shutdown steps.
    private enum ShutdownTimeout {
        /// What the handover leaves of the shutdown period for the steps after it.
        static let afterHandover = Duration.milliseconds(1_500)
        static let commits = Duration.milliseconds(1_500)
        /// The shortest handover, in which peers only confirm what they have.
        static let question = Duration.milliseconds(300)
        /// A handover that takes longer is logged.
        static let quietHandover = Duration.seconds(1)
        static let gracefulLeave = Duration.milliseconds(700)
        static let transport = Duration.milliseconds(1_000)
        static let readers = Duration.milliseconds(500)
        static let subscriptions = Duration.milliseconds(500)
        static let absentVersions = Duration.milliseconds(300)
        static let checkpoint = Duration.milliseconds(300)
        static let recording = Duration.milliseconds(300)
        static let store = Duration.milliseconds(1_000)
    }

    /// The identity of the database.
    public let actor: ActorID
    /// How many times the database has been opened, including this time.
    public let generation: UInt64
    package let past: DatabasePast
    /// The advertised address.
    public var gossipAddress: Address { driver.address.withLock { $0 } ?? transport.localAddress }
    package var tracer: Tracer? { configuration.tracer }
    private let configuration: RuntimeConfiguration
    let logger: Logger
    let driver: NodeDriver
    let transport: any Transport
    let writer: WriterThread
    let readers: ReaderPool
    let subscriptions: SubscriptionThread
    let census: TableCensus
    let refusedWrites = Mutex<[NodeMetrics.Refusal: UInt64]>([:])
    /// Nil for a database without a WAL.
    private let checkpoints: CheckpointThread?
    /// Nil when nothing is recorded.
    private let recorder: EventRecorder?
    private let watchdog: Watchdog
    let healthMonitor: SharedHealthMonitor
    private let fatal: OneShot<StoreError>
    private let isEnding = Mutex(false)
    /// When the shutdown period began, if that was before `shutdown()`.
    private let stoppingSince = Mutex<Instant?>(nil)
    private let ended = OneShot<Void>()
    /// The event loop, if the runtime started its own.
    private let ownLoop: EventLoop?

    private init(
        configuration: RuntimeConfiguration, opened: WriterThread.Opened, readers: ReaderPool, subscriptions: SubscriptionThread,
        watchdog: Watchdog,
        fatal: OneShot<StoreError>, driver: NodeDriver, transport: any Transport, checkpoints: CheckpointThread?,
        recorder: EventRecorder?, ownLoop: EventLoop?, logger: Logger
    ) {
        (actor, generation, past) = (opened.database.actor, opened.database.generation, opened.database.past)
        self.configuration = configuration
        self.logger = logger
        self.driver = driver
        self.transport = transport
        writer = opened.writer
        census = TableCensus(opened.readers, wallClock: configuration.store.wallClock)
        self.checkpoints = checkpoints
        self.readers = readers
        self.subscriptions = subscriptions
        self.recorder = recorder
        self.watchdog = watchdog
        self.fatal = fatal
        self.ownLoop = ownLoop
        healthMonitor = SharedHealthMonitor(configuration, watchdog: watchdog, logger: logger)
        startHealthSampling()
        keepReviewingQuarantine()
    }

    // MARK: Start

    /// Opens the database, applies the schema, binds the socket and starts the node.
    ///
    /// - Throws: `StoreError` for the database and the schema, `QUICError` for the socket and its certificates, and `RuntimeError`
    ///   otherwise. Nothing is left open then. If valid schema files cannot be applied to a database that already has replicated tables,
    ///   the node starts with those tables and reports a health problem.
    public static func start(_ configuration: RuntimeConfiguration, logger: Logger) async throws -> NodeRuntime {
        var quic = configuration.quic
        quic.limits = configuration.limits
        return try await start(configuration, logger: logger) { [quic] loop, listener, logger in
            try await QUICEndpoint.bind(quic, on: loop, listener: listener, logger: logger)
        }
    }

    static func start(_ configuration: RuntimeConfiguration, logger: Logger, binding: TransportBinding) async throws -> NodeRuntime {
        guard configuration.readers.connections >= 2 else {
            throw RuntimeError.configuration("a runtime needs at least 2 readers, not \(configuration.readers.connections)")
        }
        let entries = try configuration.bootstrap.map { text throws(RuntimeError) in try BootstrapEntry(text) }
        let recorder = try configuration.recording.map { recording throws(RuntimeError) in try EventRecorder(recording, logger: logger) }
        let watchdog = Watchdog(logger: logger)
        let fatal = OneShot<StoreError>()
        watchdog.start()
        let subscriptions = SubscriptionThread(pendingBytes: configuration.pendingChangeBytes, fatal: fatal)
        var storeOptions = configuration.host.storeOptions
        (storeOptions.leavesCheckpoints, storeOptions.feed) = (true, subscriptions.feed)
        let opened: WriterThread.Opened
        do {
            opened = try await WriterThread.open(
                configuration.location, options: storeOptions, bounds: configuration.writer,
                maintenance: configuration.maintenance, watchdog: watchdog, fatal: fatal, imageExit: configuration.imageExit
            ) { store in configuration.quarantine.map(store.guardWork) }
        } catch {
            watchdog.stop()
            await recorder?.discard(atMost: ShutdownTimeout.recording)
            throw error
        }
        let readers = ReaderPool(source: opened.readers, bounds: configuration.readers, watchdog: watchdog, fatal: fatal, logger: logger)
        var ownLoop: EventLoop?
        do {
            let loop = try configuration.loop ?? EventLoop.start(named: "patina-node")
            if configuration.loop == nil { ownLoop = loop }
            if let quarantine = configuration.quarantine {
                _ = try await opened.writer.request(lane: .control, timeout: nil) { (store: Store) throws(StoreError) in
                    store.review(quarantine)
                }
            }
            let cluster = try await opened.writer.cluster(configured: configuration.cluster, logger: logger)
            let schema = try await opened.writer.applySchemaAtStart(configuration, logger: logger)
            let (applied, schemaFailure) = (schema.report, schema.failure)
            let (driver, database) = (NodeDriver(configuration, loop: loop, logger: logger), opened.database)
            if let willStart = configuration.willStart {
                await withCheckedContinuation { done in startThread(named: "patina-host") { done.resume(returning: willStart(database)) } }
            }
            try await driver.observeClusterRecords(in: opened.writer)
            try await driver.observeRevocations(in: opened.writer)
            driver.serveMigrations(of: opened.writer)
            let transport = try await binding(loop, { [weak driver] in driver?.arrived($0) }, logger)
            let address = configuration.advertisedAddress(
                bound: transport.localAddress, members: database.members.filter { $0.actor != database.actor }.map(\.address),
                isCertified: { transport.identity?.names($0) == true }, logger: logger)
            let lostPeers = database.mayReplaceLostOne ? configuration.lostPeers(database.actor) : []
            let called = lostPeers.filter { !$0.isEphemeral }.map { BootstrapEntry.address($0.address) }.filter { !entries.contains($0) }
            let resolver = BootstrapResolver(entries: entries + called, own: address, isIPv4Only: transport.localAddress.ipv4 != nil)
            let node = configuration.host.node(
                for: database, network: configuration.network(of: cluster), address: address, bootstrap: resolver.literal,
                seed: configuration.seed ?? .random(in: 0 ... .max))
            var start = NodeDriver.Start(
                node: node, database: database, transport: transport, writer: opened.writer, readers: readers, resolver: resolver,
                recorder: recorder, keptFiles: opened.keptFiles, storeProblems: opened.problems,
                dictionaries: DictionaryFiles(configuration.compression) { logger.warning("\($0)") }, hasAppliedFiles: !schema.isPostponed)
            start.hasLostPeers = !lostPeers.isEmpty
            start.node.attributes = start.node.attributes.with(keyIDs: transport.memberKeys)
            do { try await start.loadDenials(configuration) } catch {
                _ = try? await loop.submit { transport.shutdown() }.wait(atMost: ShutdownTimeout.transport)
                throw error
            }
            try await loop.submit { [start, adoption = applied.adoption] in
                driver.start(start, in: cluster)
                if let adoption { driver.adopted(adoption) }
            }
            subscriptions.start(
                opened.readers, path: configuration.subscriptionsFile, hasRunBefore: database.generation > 1,
                limits: configuration.subscriptions, logger: logger)
            for note in opened.problems + opened.notes + applied.notes { logger.warning("\(note)") }
            if let damage = opened.damagedLog { logger.warning("repaired the database at startup", metadata: ["reason": "\(damage)"]) }
            for file in opened.keptFiles { logger.warning("\(file.description)") }
            let walReset = ForcedWALReset(
                warningBytes: configuration.maintenance.logWarningBytes, writer: opened.writer,
                readers: readers, subscriptions: subscriptions)
            let checkpoints = opened.startCheckpoints(configuration, walReset, logger: logger, fatal: fatal, driver: driver)
            logger.info(
                "node is running",
                metadata: [
                    "actor": "\(database.actor)", "address": "\(address)", "generation": "\(database.generation)",
                    "sqlite": SQLiteLibrary.version,
                ])
            return NodeRuntime(
                configuration: configuration, opened: opened, readers: readers, subscriptions: subscriptions, watchdog: watchdog,
                fatal: fatal, driver: driver,
                transport: transport, checkpoints: checkpoints, recorder: recorder, ownLoop: ownLoop,
                logger: logger
            ).noting(schemaFailure).reporting()
        } catch {
            await ownLoop?.stop()
            _ = await readers.close(atMost: ShutdownTimeout.readers)
            _ = await opened.writer.close(atMost: ShutdownTimeout.store)
            watchdog.stop()
            await recorder?.discard(atMost: ShutdownTimeout.recording)
            throw error
        }
    }

    // MARK: Data

    /// Runs the statements as one transaction and returns once it has committed locally. It is replicated afterwards. Cancelling the task
    /// interrupts a transaction that has not committed yet.
    ///
    /// - Parameter timeout: the limit for each statement, and for encoding the changes as a version; nil for no limit.
    /// - Throws: `.busy` if the queue is full, `.interrupted` after the timeout, `.closed` after `shutdown()`, or SQLite's error. Nothing
    ///   was changed then.
    public func transact(_ statements: [Statement], timeout: Duration?) async throws(StoreError) -> TransactionOutcome {
        try await transact(statements, .application, by: nil, timeout: timeout)
    }

    func transact(
        _ statements: [Statement], _ kind: WriteKind = .application, by bearer: Bearer?, timeout: Duration?, span: CommitSpan? = nil
    ) async throws(StoreError) -> TransactionOutcome {
        let id = JobID.next()
        let result: Result<TransactionOutcome, StoreError> = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                transact(id, statements, kind, by: bearer, timeout: timeout, span: span) { continuation.resume(returning: $0) }
                // The cancellation handler may have run before the transaction was queued.
                if Task.isCancelled { writer.cancel(id) }
            }
        } onCancel: {
            writer.cancel(id)
        }
        return try result.get()
    }

    /// The callback form of `transact`. `answer` is called once, on the writer's thread after the commit, or immediately if the transaction
    /// is refused. It blocks the next transaction until it returns.
    ///
    /// - Parameter key: an idempotency key. A transaction that is resent with the same key runs only once.
    /// - Returns: a function that interrupts the transaction if it has not committed yet.
    func transact(
        _ statements: [Statement], _ kind: WriteKind = .application, key: RequestKey? = nil, by bearer: Bearer? = nil,
        if conditions: WriteConditions? = nil, timeout: Duration?, span: CommitSpan? = nil,
        answer: @escaping @Sendable (Result<TransactionOutcome, StoreError>) -> Void
    ) -> @Sendable () -> Void {
        let id = JobID.next()
        transact(id, statements, kind, key: key, by: bearer, if: conditions, timeout: timeout, span: span) { [self] result in
            // A transaction that the shutdown rolled back is reported as `.closed`, so that the client retries on another node.
            if case .failure(.interrupted) = result, isEnding.withLock({ $0 }) { answer(.failure(.closed)) } else { answer(result) }
        }
        return { [writer] in writer.cancel(id) }
    }

    private func transact(
        _ id: JobID, _ statements: [Statement], _ kind: WriteKind, key: RequestKey? = nil, by bearer: Bearer?,
        if conditions: WriteConditions? = nil, timeout: Duration?, span: CommitSpan? = nil,
        answer: @escaping @Sendable (Result<TransactionOutcome, StoreError>) -> Void
    ) {
        let answer = span?.ending(before: answer) ?? answer
        writer.transact(id, statements, kind, key: key, by: bearer, if: conditions, timeout: timeout, span: span) { [self] result in
            if case .failure(let error) = result { transactionFailed(error) }
            writer.schemaWatch.hold(result, of: id, timeout: timeout, answer: answer)
        }
    }

    /// Counts a refused transaction, and reports a storage problem to the node.
    func transactionFailed(_ error: StoreError) {
        refusedWrites.withLock { $0[NodeMetrics.Refusal(error), default: 0] += 1 }
        if error.isOutOfSpace || error.isLocked { driver.loop.execute { [driver] in driver.writeFailed("\(error)") } }
    }

    /// Starts a query. The columns are known when this returns, and rows follow at the consumer's pace.
    ///
    /// - Parameter timeout: the limit for getting a connection, for the first row, and for each further row; nil for no limit.
    /// - Throws: `.busy` if the queue is full, `.closed` after `shutdown()`, or the error from preparing the statement.
    public func stream(_ statement: Statement, timeout: Duration?) async throws(StoreError) -> QueryStream {
        try await readers.stream(statement, timeout: timeout)
    }

    /// Like `stream`, in the form that listeners use.
    public func query(_ statement: Statement, timeout: Duration?) async throws(StoreError) -> RowBatches {
        RowBatches(try await stream(statement, timeout: timeout))
    }

    /// Migrates the database to the schema in `files`.
    ///
    /// - Parameter allowDestructive: also drops tables and columns and changes columns. Their data is lost on this node.
    /// - Throws: `.schema`, with the file and line, for an unsupported change. Nothing has changed then.
    public func reloadSchema(_ files: [SchemaFile], allowDestructive: Bool = false) async throws(StoreError) -> SchemaReport {
        let driver = driver
        return try await writer.request(lane: .control, timeout: nil) { (store: Store) throws(StoreError) in
            let report = try self.applySchema(files, allowDestructive: allowDestructive, to: store)
            if let adoption = report.adoption { driver.loop.execute { driver.adopted(adoption) } }
            return report
        }
    }

    /// A digest of all replicated rows, equal on nodes whose tables are equal. It scans the whole database on the writer's thread.
    public func contentFingerprint() async throws(StoreError) -> Fingerprint {
        try await writer.request(lane: .control, timeout: nil) { (store: Store) throws(StoreError) in try store.contentFingerprint() }
    }

    // MARK: Cluster

    /// Every known member including this node, ordered by actor ID. Empty after `shutdown()`.
    public func members() async -> [Member] { await ask { $0.members } ?? [] }

    /// The node's current status; nil after `shutdown()`.
    public func status() async -> TelemetrySnapshot? {
        guard let seen = await ask({ ($0.status(), $0.sampleHealth()) }), var status = seen.0, let sample = seen.1 else { return nil }
        (status.problems, status.freeBytes) = healthMonitor.take(sample)
        status.healthProblems = healthMonitor.monitor.withLock { $0.healthProblems }
        return status
    }

    /// Takes a new generation and joins the cluster again.
    public func rejoin() async { await ask { $0.rejoin() } }

    /// Applies a new external address, and announces the advertised address if it changes.
    ///
    /// - Parameter external: as `RuntimeConfiguration.advertised`. With nil, the current address is kept if this machine has it.
    /// - Returns: the new address; nil if it is unchanged.
    public func advertise(_ external: Address?) async -> Address? {
        await ask { $0.configured(external) } ?? nil
    }

    /// Starts comparing all rows with those of other members. The status shows the outcome.
    public func beginAudit() async { await ask { $0.send(.audit) } }

    /// Closes every connection to other nodes. New ones are opened on demand, which is almost immediately.
    public func closeConnections() async { await ask { $0.closeConnections() } }

    /// Returns after a round trip through the node's loop.
    package func ping() async { await ask { _ in } }

    @discardableResult
    func ask<Answer: Sendable>(_ question: @escaping @Sendable (NodeDriver) -> Answer) async -> Answer? {
        let driver = driver
        // Fails only if the loop, and with it the node, has stopped.
        return try? await driver.loop.submit { question(driver) }
    }

    // MARK: Shutdown

    /// Waits for a fatal storage error, such as an I/O error or corruption, after which the process should exit. A full disk is not fatal:
    /// writes fail and a health problem is reported. Returns nil if the runtime is shut down or the task is cancelled first.
    public func untilFatal() async -> StoreError? {
        if let failure = fatal.current { return failure }
        return await withTaskGroup(of: StoreError?.self) { group in
            group.addTask { await self.fatal.wait() }
            group.addTask {
                _ = await self.ended.wait()
                return nil
            }
            defer { group.cancelAll() }
            return await group.next() ?? nil
        }
    }

    /// Starts the shutdown period, for a caller that has other things to close before it calls `shutdown()`.
    package func expectShutdown() { stoppingSince.withLock { $0 = $0 ?? .now } }

    /// Finishes accepted transactions, hands this node's writes over to a peer, cancels queries, leaves the cluster gracefully and closes
    /// everything, within `RuntimeConfiguration.shutdownTimeout`. A second call waits for the first.
    public func shutdown() async {
        let isFirst = isEnding.withLock { isEnding in
            defer { isEnding = true }
            return !isEnding
        }
        // A separate task, so that cancelling the caller does not cut the shutdown short.
        if isFirst { await Task { await end() }.value }
        _ = await ended.wait()
    }

    /// After the shutdown: why the node's writes may not have reached a permanent member. Nil if they have.
    package var handoverProblem: String? { driver.handedOver.current.map(\.warning) ?? "shutdown: the handover did not finish" }

    private func handOver(timeout: Duration) async {
        let driver = driver
        _ = try? await driver.loop.submit { driver.handOver(timeout: timeout) }
        let quiet = min(timeout, ShutdownTimeout.quietHandover)
        if await driver.handedOver.wait(atMost: quiet) == nil, quiet < timeout {
            let seconds = (timeout - quiet).components.seconds
            logger.notice("shutdown: waiting up to \(seconds) s for this node's writes to reach a peer")
        }
        _ = await driver.handedOver.wait(atMost: timeout - quiet + ShutdownTimeout.question)
    }

    /// Otherwise the next process would count the numbers that a peer has just skipped as missing.
    private func keepAbsentVersions() async {
        guard let versions = await ask({ $0.running?.node.ledger.mayHaveGaps == true ? $0.running?.node.absentVersions : nil }) ?? nil
        else { return }
        let kept = OneShot<Void>()
        writer.keep(versions) { _ in kept.complete(()) }
        _ = await kept.wait(atMost: ShutdownTimeout.absentVersions)
    }

    private func end() async {
        let began = stoppingSince.withLock { $0 } ?? .now
        async let censusEnded = census.close(atMost: ShutdownTimeout.readers)
        await writer.drain(atMost: ShutdownTimeout.commits)
        if await !subscriptions.close(atMost: ShutdownTimeout.subscriptions) {
            logger.warning("shutdown: timed out closing the subscriptions")
        }
        // The loop has the events of all commits by now, so the handover covers every acknowledged write.
        let driver = driver
        // A failed database cannot serve its writes, so the handover only reports them.
        let remaining = configuration.shutdownTimeout - ShutdownTimeout.afterHandover - (Instant.now - began)
        await handOver(timeout: fatal.current == nil ? max(remaining, ShutdownTimeout.question) : ShutdownTimeout.question)
        // The readers have served peers' sync sessions until now.
        async let queriesEnded = readers.close(atMost: ShutdownTimeout.readers)
        _ = try? await driver.loop.submit { driver.leave() }
        if await driver.left.wait(atMost: ShutdownTimeout.gracefulLeave) == nil { logger.warning("shutdown: the graceful leave timed out") }
        let transport = transport
        let transportClosed = try? await driver.loop.submit { transport.shutdown() }
        let isTransportClosed = await transportClosed?.wait(atMost: ShutdownTimeout.transport) != nil
        if !isTransportClosed { logger.warning("shutdown: timed out closing the transport") }
        await keepAbsentVersions()
        _ = try? await driver.loop.submit { driver.stop() }
        if let recorder, await !recorder.close(atMost: ShutdownTimeout.recording) {
            logger.warning("shutdown: timed out closing the event log")
        }
        // The writer closes last, because the last connection to close checkpoints the WAL.
        if await !queriesEnded { logger.warning("shutdown: timed out waiting for a query") }
        if await !censusEnded { logger.warning("shutdown: timed out waiting for a row count") }
        if let checkpoints, await !checkpoints.close(atMost: ShutdownTimeout.checkpoint) {
            logger.warning("shutdown: timed out waiting for a checkpoint")
        }
        if await !writer.close(atMost: ShutdownTimeout.store) { logger.warning("shutdown: timed out closing the database") }
        watchdog.stop()
        ended.complete(())
        // A stopped loop drops the results of late storage threads. A late transport still needs the loop, which then runs until the
        // process exits.
        if isTransportClosed { await ownLoop?.stop() }
    }
}

extension WriterThread.Opened {
    /// Starts the checkpoint thread and the writer's background maintenance, now that a driver can receive their results.
    fileprivate func startCheckpoints(
        _ configuration: RuntimeConfiguration, _ walReset: ForcedWALReset, logger: Logger, fatal: OneShot<StoreError>, driver: NodeDriver
    ) -> CheckpointThread? {
        guard let checkpointer else { return nil }
        let checkpoints = CheckpointThread(
            checkpointer, warningBytes: configuration.maintenance.logWarningBytes, walReset: walReset, logger: logger, fatal: fatal,
            pace: { [writer] in writer.pace($0) }, finish: { [writer] in writer.finishCheckpoint() })
        writer.beginMaintenance(checkpoints, logger: logger) { done in
            driver.loop.execute { driver.upkeepStepped(done) }
        }
        return checkpoints
    }
}
