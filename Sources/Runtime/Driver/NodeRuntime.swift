import PatinaAccess
import PatinaFeeds
import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaStore
import Synchronization

/// A node of the cluster with its database: opened, connected and running.
///
/// Any task may use it. It must be shut down: what is released without `shutdown()` keeps its threads until the process ends.
public final class NodeRuntime: Sendable {
    /// How long the steps of a shutdown may take; together 5 seconds, without a recording.
    private enum Patience {
        static let commits = Duration.milliseconds(1_500)
        static let farewell = Duration.milliseconds(700)
        static let transport = Duration.milliseconds(1_000)
        static let readers = Duration.milliseconds(500)
        static let subscriptions = Duration.milliseconds(500)
        static let checkpoint = Duration.milliseconds(300)
        static let recording = Duration.milliseconds(300)
        static let store = Duration.milliseconds(1_000)
    }

    /// The identity of the database.
    public let actor: ActorID
    /// How often the database was opened, this time included.
    public let generation: UInt64
    /// The address that other nodes reach this one at.
    public var gossipAddress: Address { driver.address.withLock { $0 } ?? transport.localAddress }
    private let configuration: RuntimeConfiguration
    let logger: Logger
    let driver: NodeDriver
    private let transport: any Transport
    let writer: WriterThread
    let readers: ReaderPool
    let subscriptions: SubscriptionThread
    let census: TableCensus
    let refusedWrites = Mutex<[NodeMetrics.Refusal: UInt64]>([:])
    /// Nil for a database that has no log.
    private let checkpoints: CheckpointThread?
    /// Nil when nothing is recorded.
    private let recorder: EventRecorder?
    private let watchdog: Watchdog
    let healthMonitor: SharedHealthMonitor
    private let fatal: OneShot<StoreError>
    private let isEnding = Mutex(false)
    private let ended = OneShot<Void>()
    /// The loop, when the runtime has one of its own.
    private let ownLoop: EventLoop?

    private init(
        configuration: RuntimeConfiguration, opened: WriterThread.Opened, readers: ReaderPool, subscriptions: SubscriptionThread,
        watchdog: Watchdog,
        fatal: OneShot<StoreError>, driver: NodeDriver, transport: any Transport, checkpoints: CheckpointThread?,
        recorder: EventRecorder?, ownLoop: EventLoop?, logger: Logger
    ) {
        actor = opened.actor
        generation = opened.generation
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
    /// - Throws: `StoreError` for the database and the schema, `QUICError` for the socket and its certificates,
    ///   `RuntimeError` for the rest. Nothing is left open then. If valid schema files cannot be applied to a database that already has
    ///   replicated tables, the node starts with those tables and reports the failure among its problems.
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
        let subscriptions = SubscriptionThread(pendingBytes: configuration.unfollowedBytes, fatal: fatal)
        var storeOptions = configuration.store
        storeOptions.limits = configuration.limits
        storeOptions.leavesCheckpoints = true
        storeOptions.awaitsCatchUp = true
        storeOptions.feed = subscriptions.feed
        let opened: WriterThread.Opened
        do {
            opened = try await WriterThread.open(
                configuration.location, options: storeOptions, bounds: configuration.writer,
                maintenance: configuration.maintenance, watchdog: watchdog, fatal: fatal)
        } catch {
            watchdog.stop()
            await recorder?.discard(atMost: Patience.recording)
            throw error
        }
        let readers = ReaderPool(source: opened.readers, bounds: configuration.readers, watchdog: watchdog, fatal: fatal, logger: logger)
        var ownLoop: EventLoop?
        do {
            let loop = try configuration.loop ?? EventLoop.start(named: "patina-node")
            if configuration.loop == nil { ownLoop = loop }
            if let quarantine = configuration.quarantine { try await opened.writer.guardMerges(by: quarantine) }
            let cluster = try await opened.writer.cluster(configured: configuration.cluster, logger: logger)
            let (applied, schemaFailure) = try await opened.writer.applySchemaAtStart(configuration, logger: logger)
            let driver = NodeDriver(configuration, loop: loop, logger: logger)
            let transport = try await binding(loop, { [weak driver] in driver?.arrived($0) }, logger)
            let address = configuration.advertisedAddress(
                bound: transport.localAddress, members: opened.members.filter { $0.actor != opened.actor }.map(\.address),
                isCertified: { transport.identity?.names($0) == true }, logger: logger)
            let resolver = BootstrapResolver(entries: entries, own: address, isIPv4Only: transport.localAddress.ipv4 != nil)
            let start = NodeDriver.Start(
                node: configuration.node(opened, in: cluster, address: address, bootstrap: resolver.literal), ledger: opened.ledger,
                members: opened.members, transport: transport, writer: opened.writer, readers: readers, resolver: resolver,
                recorder: recorder, absentVersions: opened.absentVersions, keptFiles: opened.keptFiles, storeProblems: opened.problems,
                dictionaries: DictionaryFiles(configuration.compression) { logger.warning("\($0)") })
            try await loop.submit { [adoption = applied.adoption] in
                driver.start(start, in: cluster)
                if let adoption { driver.adopted(adoption) }
            }
            subscriptions.start(opened.readers, path: configuration.subscriptionsFile, limits: configuration.subscriptions, logger: logger)
            for note in opened.problems + opened.notes + applied.notes { logger.warning("\(note)") }
            if let damage = opened.damagedLog { logger.warning("the database was mended", metadata: ["reason": "\(damage)"]) }
            for file in opened.keptFiles { logger.warning("\(file.description)") }
            let relief = LogRelief(
                warningBytes: configuration.maintenance.logWarningBytes, writer: opened.writer,
                readers: readers, subscriptions: subscriptions)
            let checkpoints = opened.startCheckpoints(configuration, relief, logger: logger, fatal: fatal, driver: driver)
            logger.info(
                "node is running",
                metadata: [
                    "actor": "\(opened.actor)", "address": "\(address)", "generation": "\(opened.generation)",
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
            _ = await readers.close(atMost: Patience.readers)
            _ = await opened.writer.close(atMost: Patience.store)
            watchdog.stop()
            await recorder?.discard(atMost: Patience.recording)
            throw error
        }
    }

    // MARK: Data

    /// Runs the statements as one transaction and returns once it is committed here; the cluster hears of it afterwards.
    /// Cancelling the task interrupts a transaction that is not committed yet.
    ///
    /// - Parameter timeout: how long each statement, and making a version of the changes, may take; nil: as long as they need.
    /// - Throws: `.busy` when too many wait already, `.interrupted` after the timeout, `.closed` after `shutdown()`, or
    ///   what the database says. Nothing was changed then.
    public func transact(_ statements: [Statement], timeout: Duration?) async throws(StoreError) -> TransactionOutcome {
        try await transact(statements, by: nil, timeout: timeout)
    }

    func transact(_ statements: [Statement], by bearer: Bearer?, timeout: Duration?) async throws(StoreError) -> TransactionOutcome {
        let id = JobID.next()
        let result: Result<TransactionOutcome, StoreError> = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                transact(id, statements, by: bearer, timeout: timeout) { continuation.resume(returning: $0) }
                // The handler below may have run before the transaction was there to be found.
                if Task.isCancelled { writer.cancel(id) }
            }
        } onCancel: {
            writer.cancel(id)
        }
        return try result.get()
    }

    /// As above, for whoever has nothing to wait with: `answer` is called once, on the writer's thread after the commit, or at once when
    /// the transaction is refused. The next transaction waits until it returns.
    ///
    /// - Parameter key: of a transaction that may come again, and is run once only.
    /// - Returns: what interrupts a transaction that is not committed yet.
    func transact(
        _ statements: [Statement], key: RequestKey? = nil, by bearer: Bearer? = nil, timeout: Duration?,
        answer: @escaping @Sendable (Result<TransactionOutcome, StoreError>) -> Void
    ) -> @Sendable () -> Void {
        let id = JobID.next()
        transact(id, statements, key: key, by: bearer, timeout: timeout) { [self] result in
            // What the end of the node took back is worth another try elsewhere.
            if case .failure(.interrupted) = result, isEnding.withLock({ $0 }) { answer(.failure(.closed)) } else { answer(result) }
        }
        return { [writer] in writer.cancel(id) }
    }

    private func transact(
        _ id: JobID, _ statements: [Statement], key: RequestKey? = nil, by bearer: Bearer?, timeout: Duration?,
        answer: @escaping @Sendable (Result<TransactionOutcome, StoreError>) -> Void
    ) {
        writer.transact(id, statements, key: key, by: bearer, timeout: timeout) { [self, driver] result in
            if case .failure(let error) = result { refusedWrites.withLock { $0[NodeMetrics.Refusal(error), default: 0] += 1 } }
            answer(result)
            // Here, so that the cluster hears of the commits in their order. The loop is woken by a `CommitCall`.
            switch result {
            case .success(let outcome):
                if !outcome.chunks.isEmpty { driver.loop.leave { driver.transactionCommitted(outcome.chunks) } }
            case .failure(let error):
                if error.isOutOfSpace || error.isLocked { driver.loop.execute { driver.writeFailed("\(error)") } }
            }
        }
    }

    /// Starts a query; the columns are known when this returns, the rows follow at the pace of the consumer.
    ///
    /// - Parameter timeout: how long it may wait for a connection, how long SQLite may take for the first row, and for each that follows;
    ///   nil: as long as it needs.
    /// - Throws: `.busy` when too many wait already, `.closed` after `shutdown()`, or what preparing the statement gave.
    public func stream(_ statement: Statement, timeout: Duration?) async throws(StoreError) -> QueryStream {
        try await readers.stream(statement, timeout: timeout)
    }

    /// As above, in the form that doors know.
    public func query(_ statement: Statement, timeout: Duration?) async throws(StoreError) -> RowBatches {
        RowBatches(try await stream(statement, timeout: timeout))
    }

    /// Brings the database to the schema of `files`.
    ///
    /// - Parameter allowDestructive: also drops columns and tables and changes columns; what they held is lost on this node.
    /// - Throws: `.schema` with file and line for what is not possible; nothing has changed then.
    public func reloadSchema(_ files: [SchemaFile], allowDestructive: Bool = false) async throws(StoreError) -> SchemaReport {
        let driver = driver
        return try await writer.request(lane: .control, timeout: nil) { (store: Store) throws(StoreError) in
            let report = try self.applySchema(files, allowDestructive: allowDestructive, to: store)
            if let adoption = report.adoption { driver.loop.execute { driver.adopted(adoption) } }
            return report
        }
    }

    /// Digest of all replicated rows: equal on nodes whose tables are equal. Reads everything, on the writer's thread.
    public func contentFingerprint() async throws(StoreError) -> Fingerprint {
        try await writer.request(lane: .control, timeout: nil) { (store: Store) throws(StoreError) in try store.contentFingerprint() }
    }

    // MARK: Cluster

    /// Every member that is remembered, this node included, in ascending order of actor. Empty after `shutdown()`.
    public func members() async -> [Member] { await ask { $0.members } ?? [] }

    /// A snapshot of the node; nil after `shutdown()`.
    public func status() async -> TelemetrySnapshot? {
        guard let seen = await ask({ ($0.status(), $0.sampleHealth()) }), var status = seen.0, let look = seen.1 else { return nil }
        (status.problems, status.freeBytes) = healthMonitor.take(look)
        status.healthProblems = healthMonitor.watch.withLock { $0.healthProblems }
        return status
    }

    /// Takes a new generation and joins the cluster again.
    public func rejoin() async { await ask { $0.rejoin() } }

    /// Tells other nodes a new address of this one, if there is one.
    ///
    /// - Parameter external: as `RuntimeConfiguration.advertised`. Nil: one that this machine has; the present one, while it has that.
    /// - Returns: the new address; nil when it is the old one.
    public func advertise(_ external: Address?) async -> Address? {
        await ask { $0.configured(external) } ?? nil
    }

    /// Compares all rows with those of other members, now; the status tells what comes of it.
    public func beginAudit() async { await ask { $0.send(.audit) } }

    /// Closes every connection to other nodes. They are made anew when they are wanted, which is at once.
    public func closeConnections() async { await ask { $0.closeConnections() } }

    /// Returns after a round trip through the node's loop.
    package func ping() async { await ask { _ in } }

    @discardableResult
    func ask<Answer: Sendable>(_ question: @escaping @Sendable (NodeDriver) -> Answer) async -> Answer? {
        let driver = driver
        // Fails only when the loop has ended, and the node with it.
        return try? await driver.loop.submit { question(driver) }
    }

    // MARK: End

    /// Waits until the storage breaks (disk full, I/O error, corruption) and tells how; nil when the runtime was shut down, or
    /// the task cancelled, first. A process should end then: what it would answer is no longer worth anything.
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

    /// Finishes the transactions that were accepted, says goodbye to the cluster, and closes everything; at most 5 seconds.
    /// Queries are ended at once. A second call waits for the first.
    public func shutdown() async {
        let isFirst = isEnding.withLock { isEnding in
            defer { isEnding = true }
            return !isEnding
        }
        // In a task of its own: the caller's being cancelled must not cut it short.
        if isFirst { await Task { await end() }.value }
        _ = await ended.wait()
    }

    private func end() async {
        // Queries first: they hold connections, and their consumers are going away. Their rows are nobody's commits.
        async let queriesEnded = readers.close(atMost: Patience.readers)
        async let censusEnded = census.close(atMost: Patience.readers)
        await writer.drain(atMost: Patience.commits)
        if await !subscriptions.close(atMost: Patience.subscriptions) { logger.warning("the subscriptions did not end in time") }
        // The loop has the events of all commits by now, so the farewell goes out after the last broadcast.
        let driver = driver
        _ = try? await driver.loop.submit { driver.deliver(.commanded(.leave)) }
        if await driver.left.wait(atMost: Patience.farewell) == nil { logger.warning("the cluster could not be told goodbye") }
        let transport = transport
        let transportClosed = try? await driver.loop.submit { transport.shutdown() }
        let isTransportClosed = await transportClosed?.wait(atMost: Patience.transport) != nil
        if !isTransportClosed { logger.warning("the transport did not close in time") }
        _ = try? await driver.loop.submit { driver.stop() }
        if let recorder, await !recorder.close(atMost: Patience.recording) { logger.warning("the recording did not end in time") }
        // The writer last: the last connection to close empties the write-ahead log.
        if await !queriesEnded { logger.warning("a query did not end in time") }
        if await !censusEnded { logger.warning("counting rows did not end in time") }
        if let checkpoints, await !checkpoints.close(atMost: Patience.checkpoint) { logger.warning("a checkpoint did not end in time") }
        if await !writer.close(atMost: Patience.store) { logger.warning("the database did not close in time") }
        watchdog.stop()
        ended.complete(())
        // A storage thread that is late hands its result to a loop that is gone, which drops it. A transport that is late needs its loop,
        // which then stays until the process ends.
        if isTransportClosed { await ownLoop?.stop() }
    }
}

extension WriterThread.Opened {
    /// Starts the thread that moves the log, and lets the writer do what nobody waits for, now that there is somebody to tell.
    fileprivate func startCheckpoints(
        _ configuration: RuntimeConfiguration, _ relief: LogRelief, logger: Logger, fatal: OneShot<StoreError>, driver: NodeDriver
    ) -> CheckpointThread? {
        guard let checkpointer else { return nil }
        let checkpoints = CheckpointThread(
            checkpointer, warningBytes: configuration.maintenance.logWarningBytes, relief: relief, logger: logger, fatal: fatal,
            pace: { [writer] in writer.pace($0) }, finish: { [writer] in writer.finishCheckpoint() })
        writer.beginMaintenance(checkpoints, logger: logger) { update in
            driver.loop.execute { driver.storeUpdated(update) }
        }
        return checkpoints
    }
}

extension RuntimeConfiguration {
    /// The file of the log of subscriptions.
    var subscriptionsFile: String? {
        guard case .file(let path) = location else { return nil }
        guard let subscriptionsPath else { return path + "-subscriptions" }
        try? Files.makeDirectory(subscriptionsPath)
        return subscriptionsPath + "/subscriptions.db"
    }

    fileprivate func node(_ opened: WriterThread.Opened, in cluster: UInt16, address: Address, bootstrap: [Address]) -> NodeConfiguration {
        var system = SystemRandomNumberGenerator()
        var configuration = NodeConfiguration(
            actor: opened.actor, address: address, generation: opened.generation, cluster: network(of: cluster), bootstrap: bootstrap,
            membership: membership, broadcast: broadcast, sync: sync, limits: limits, seed: seed ?? system.next())
        let compressed: MemberFeatures = [.compression, .packedDigits, .sessionDictionaries]
        let features: MemberFeatures = [.pauses, compressed, .conditions, sync.copyBytes > 0 ? .copies : []]
        configuration.attributes = attributes.with(opened.life, former: opened.former).with(features: features)
        return configuration
    }
}
