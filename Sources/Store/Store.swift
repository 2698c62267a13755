import CSQLite
import PatinaCore

/// A replicated SQLite database, and the only connection that writes to it.
///
/// Local transactions are captured and become versions. Remote versions are merged row by row. The version ledger is updated in the same
/// transactions. `Store` provides the API and owns the transactions; components that do not know it do the work
/// (`docs/internals/storage.md`). `docs/internals/merging.md` describes the model.
///
/// It is not `Sendable`: one thread owns it. Only `interrupter` may be used from other threads.
public final class Store: TransactionOwner {
    /// This node's identity, the actor of the versions that `transact` creates.
    public let actor: ActorID
    /// How often this database was opened, including this time. It is durable before the initializer returns.
    public let generation: UInt64
    /// The version vector with gaps: which versions of each actor the database has, including those in `PostponedRanges`.
    public var ledger: VersionLedger { replica.ledger }
    /// The fatal error that has made the store unusable, if any.
    public internal(set) var failure: StoreError?

    let location: StoreLocation
    let options: StoreOptions
    let connection: Connection
    let context: CaptureContext
    let replica: ReplicaState
    let backlog: MergeBacklog
    let statementRunner: StatementRunner
    let localVersions: LocalVersionWriter
    let derived: DerivedDataUpdater
    var keyLists = KeyListCollector()
    var tombstones = TombstoneCollector()
    var statistics = StatisticsCollector()
    /// Generates the keys that an INSERT omits.
    let keySource: KeySource
    /// The durable log for clients of the change stream.
    var history: ChangeHistory
    /// The persisted members, in ascending order of actor; nil while they are not known.
    private var savedMembers: [MemberRecord]?
    @exclusivity(unchecked) var files: FileGuard
    /// Set only by the simulator.
    package var chaos: Chaos {
        get { localVersions.chaos }
        set { localVersions.chaos = newValue }
    }
    var catchUp = CatchUpRecord()
    /// Describes WAL damage that was repaired on opening. The latest writes are lost, as after a power loss.
    public let damagedLog: String?
    /// Saved files beside the database that may contain data that it lacks.
    public let keptFiles: [KeptFile]
    /// Problems that were found on opening, and that need an operator's attention.
    public private(set) var problems: [String] = []
    /// Identifies this process run, and distinguishes it from a clone's.
    public let life: MemberLife
    /// The identity that the database gave up in a clone resolution, if any.
    public let former: FormerIdentity?
    /// The tables whose rowids a VACUUM or a dump and restore had changed. They were repaired on opening, without any loss.
    public private(set) var renumberedTables: [String] = []
    /// Messages for the operator about the opening, such as the import of an existing database.
    public private(set) var notes: [String]
    /// Lets long merges yield to local transactions that are waiting.
    public var courtesy: MergeCourtesy {
        get { backlog.courtesy }
        set { backlog.courtesy = newValue }
    }
    private var isCommitting = false
    /// Reloading the in-memory state failed after a rollback, so it must be done before the next transaction.
    private var isMemoryStale = false
    /// Other connections can open the database.
    private var isShared: Bool
    private(set) var isClosed = false
    var snapshots = SnapshotTransfers()
    let indexAlarm: IndexAlarm
    let logsWrites: Bool

    var catalog: Catalog { replica.catalog }
    var clocks: ClockTables { replica.clocks }

    /// Opens a database. A new or plain SQLite database gets Patina's tables. A Corrosion database is imported with its history, and the
    /// original is kept as `PATH.corrosion`.
    ///
    /// - Throws: `StoreError.corrupt` when the file is damaged, truncated or not a database; `StoreError.sqlite` when it cannot be opened
    ///   or written; `StoreError.busy` when another store has it open.
    public convenience init(_ location: StoreLocation, options: StoreOptions) throws(StoreError) {
        try self.init(location, options: options) { _ in }
    }

    /// - Parameter guardWork: called when the database is locked, and before its rows are read. It may only set up the quarantine.
    package init(_ location: StoreLocation, options: StoreOptions, guardWork: (Store) -> Void) throws(StoreError) {
        let location = location.resolved
        var lock: DatabaseLock?
        // Held until the connection is closed, also when opening fails.
        defer { withExtendedLifetime(lock) {} }
        if case .file(let path) = location {
            lock = try DatabaseLock(path: path)
            try DatabaseFiles.removeForeignWAL(of: path)
            try KeptFiles.prepareBeginning(of: path)
        }
        let connection = try Connection(
            location, readOnly: false, userStatementLimit: options.scale.writerStatements, coalescesWALWrites: options.coalescesWALWrites,
            hasLookaside: options.scale.hasLookaside)
        let context = CaptureContext(
            connection: connection.handle, limits: options.limits, largestTransaction: options.largestTransaction)
        let isEmpty: Bool
        var fileLock: FileLock?
        do throws(StoreError) {
            if case .file = location { fileLock = try FileLock(connection) }
            connection.makesGuards = options.guardsTables
            let opener = DatabaseOpener(connection: connection, options: options)
            let begun = try opener.attachPages()
            let reservation = options.reservesVersions ? try ReservationFile.open(beside: location) : nil
            let repaired = try LogDamage.repair(location, reservation)
            defer { repaired?.1.close() }
            damagedLog = repaired?.0.description
            if case .file(let path) = location { keptFiles = KeptFiles.all(of: path) } else { keptFiles = [] }
            var existing: ExistingDatabase?
            if case .file(let path) = location, !options.simulated { existing = try ExistingDatabase(connection, path: path, options) }
            try opener.configure(for: location)
            try existing?.prepare()
            notes = existing?.notes ?? []
            AllowedSQL.dropModules(of: connection)
            try context.install()
            try QueryFunctions.install(on: connection)
            if !options.simulated || options.sharedSchema.isEnabled { try HostedFunctions.install(on: connection) }
            // Connect the savepoint table now. If the first transaction did so and were interrupted, it would fail with a constructor error
            // instead of the interruption. Simulated nodes are never interrupted.
            if options.pages == nil { _ = try connection.prepareUncached(SavepointModule.enlist) }
            context.watchLog()
            let identity = if let begun { begun } else { try opener.openIdentity(reservation) }
            actor = identity.sites.actors[identity.site]
            generation = identity.plan.generation
            history = ChangeHistory(
                generation: generation, random: VersionPlan.scatter(actor: actor, generation: generation, wall: options.wallClock()),
                timeout: options.historySeconds)
            life = MemberLife(
                startedAt: UInt64(clamping: options.wallClock() / 1_000_000), floor: identity.plan.floor,
                homeFloor: identity.homes.last?.floor ?? 0, head: identity.plan.head, homes: identity.homes)
            former = identity.former
            if repaired == nil, let loss = identity.loss { notes.append(loss) }
            let numbers = VersionNumbers(
                actor: actor, generation: generation, floor: identity.plan.floor, reserved: identity.reserved, reservation: reservation)
            keySource = try KeySource(connection, context, actor: actor, generation: generation, wall: options.wallClock())
            isEmpty = identity.isEmpty
            let catalog = try opener.openCatalog(isEmpty: isEmpty)
            options.configure(catalog)
            try ExactValues.watch(catalog.tables, connection, isFresh: true)
            let pages: PageWatch? = if case .file = location, !options.simulated { PageWatch(reservation?.readWitness()) } else { nil }
            files = try FileGuard(connection, lock: lock, fileLock: fileLock, pages: pages)
            replica = ReplicaState(
                connection, context, sites: identity.sites, ownSite: identity.site, catalog: catalog, numbers: numbers, options: options)
        } catch {
            fileLock?.release()
            // On a full disk, a checkpoint would use up the space that another attempt needs.
            connection.disableCheckpointOnClose()
            connection.close()
            throw error
        }
        self.location = location
        self.options = options
        indexAlarm = IndexAlarm(location, options)
        logsWrites = options.writeLog != nil
        backlog = MergeBacklog(replica)
        statementRunner = StatementRunner(replica, indexAlarm)
        localVersions = LocalVersionWriter(replica)
        derived = DerivedDataUpdater(replica, generation: generation)
        if case .memory = location { isShared = options.sharesMemory } else { isShared = true }
        self.connection = connection
        self.context = context
        backlog.follower = SharedSchemaFollower(store: self)
        context.recorder = options.feed.map { ChangeRecorder($0) }
        context.schemaChanged(catalog)
        replica.tally?.setCatalog(catalog)
        replica.showNextVersion()
        if !options.tombstoneRules.isEmpty { tombstones.openedAt = options.wallClock() }
        if isEmpty { savedMembers = [] }
        guardWork(self)
        guard !isEmpty || logsWrites else {
            replica.schemaWork = .nothing
            return
        }
        do throws(StoreError) {
            try replica.settleTriggers()
            try backlog.dropOldParts(self)
            try reloadLedger()
            backlog.waitingUpdates?.noteOpening()
            try clocks.refresh(fromStart: true)
            try flushClocksOfFormerIdentity()
            try replica.restoreClock()
            try reissuePreviousVersions()
            try history.reload(connection, now: wallSeconds)
            renumberedTables = try RowRenumbering(clocks: clocks).run(self, context)
            try SchemaEditor(replica).restoreGuards(self)
            try derived.open(self)
            notes += try SpellingIndexRepair(replica).run(self)
            try openPauses()
            replica.noticeSchemaRecords()
            try openWriteLog()
            problems += try SchemaEditor(replica).foreignTriggerWarnings()
            notes += try UnsentRows.send(with: localVersions, self)
        } catch {
            close()
            throw error
        }
    }

    deinit { close() }

    /// Closes the connection. Every acknowledged transaction is in the database. It may be called twice.
    public func close() {
        guard !isClosed else { return }
        // Closing checkpoints the WAL, which must not write into a replaced or overwritten file.
        if files.isWatching { checkFiles(hasFailed: false) }
        if failure == nil { try? catchUp.close(replica, self) }
        if failure == nil { try? writePostponedRanges() }
        isClosed = true
        snapshots = SnapshotTransfers()
        checkpointBeforeClose()
        if failure == nil { replica.numbers.release(heard: ledger.head(of: actor)) }
        replica.numbers.reservation?.close()
        context.phase = .own
        connection.rollBack()
        catalog.dropStatements()
        files.close(connection)
    }

    public var interrupter: Interrupter { connection.interrupter }

    /// The persisted members, in ascending order of actor.
    public func members() throws(StoreError) -> [MemberRecord] {
        try checkUsable()
        // No other connection can have written them.
        if !isShared, let savedMembers { return savedMembers }
        return try Bookkeeping.readMembers(connection)
    }

    /// Opens a connection that reads committed data.
    public func makeReader() throws(StoreError) -> StoreReader { try readers().make() }

    /// A factory for reading connections that can be used later and on other threads.
    public func readers() throws(StoreError) -> ReaderSource {
        try checkUsable()
        try shareMemory()
        return ReaderSource(
            location: location, options: options, epoch: replica.schemaEpoch, notes: replica.unwritten.notes,
            activity: replica.tally?.activity, alarm: indexAlarm, definitions: replica.shared.gate)
    }

    /// Ends this connection's exclusive use of an in-memory database.
    private func shareMemory() throws(StoreError) {
        guard !isShared else { return }
        try options.pages?.handOver(connection)
        try connection.execute("PRAGMA locking_mode = NORMAL")
        // SQLite releases the exclusive lock at the end of the next read.
        _ = try connection.integer("SELECT count(*) FROM __patina_meta")
        isShared = true
    }

    /// Performs an operation for the node. It never throws: an error is in the result, and also in `failure` if it is fatal.
    public func perform(_ operation: StoreOperation) -> StoreResult { StoreResult(execute(StoreTask(operation))) }

    /// The form of `perform` that the simulator and the runtime use.
    package func execute(_ task: StoreTask) -> StoreReply {
        if !replica.crashGuard.isSplitting { courtesy.begin() }
        if replica.crashGuard.splitsBatches, case .apply(let chunks, let empties) = task {
            return IsolatedMerger(store: self).apply(VersionGroup(received: chunks, empties))
        }
        do throws(StoreError) {
            try checkUsable()
            switch task {
            case .apply(let chunks, let empties):
                if chunks.isEmpty, let first = empties.first, first.discardsPieces { return try discardPieces(of: first.actor) }
                createBuiltInTables(for: chunks)
                let group = VersionGroup(received: chunks, empties)
                return try retryingAfterIndexRepair { () throws(StoreError) in
                    try concernsPauses(chunks) ? applyBesidePauses(group) : apply(group)
                }
            case .read(let request):
                // Reads are served from the database, so it must have all ranges.
                try writePostponedRanges()
                return try VersionReader(clocks: clocks, limits: options.limits).read(request)
            case .audit(.repair(let table, let present, let row)):
                replica.clusterRecordRevision += 1
                defer { if table == ClusterRecord.table { replica.noticeSchemaRecords() } }
                return .audit(try RowRepairer(replica: replica).repair(table, present: present, row, self))
            case .audit(let step):
                try writePostponedRanges()
                return .audit(try VersionReader(clocks: clocks, limits: options.limits).audit(step))
            case .snapshot(let step): return .snapshot(try carryOut(step))
            case .saveMembers(let members):
                try save(members)
                return .savedMembers
            }
        } catch {
            note(error)
            return .failed(reason: error.description)
        }
    }

    /// Writes the node's view of the membership to `__patina_members`.
    public func show(_ changes: MemberChanges) throws(StoreError) {
        try checkUsable()
        let now = options.wallClock() / 1_000_000
        try write { () throws(StoreError) in try MembersTable.write(changes, to: connection, now: now) }
    }

    private func save(_ members: [MemberRecord]) throws(StoreError) {
        let members = members.sorted { $0.actor < $1.actor }
        let written = savedMembers
        savedMembers = nil
        try write { () throws(StoreError) in try Bookkeeping.writeMembers(connection, members, over: written) }
        savedMembers = members
    }

    // MARK: Transactions

    func checkUsable() throws(StoreError) {
        if isClosed { throw .closed }
        if let failure { throw failure }
    }

    func note(_ error: StoreError) {
        guard error.isFatal, failure == nil else { return }
        // An overwritten file causes corruption errors.
        if files.isWatching, !connection.isInTransaction { checkFiles(hasFailed: true) }
        if failure == nil { replica.crashGuard.failed(with: error) }
        failure = failure ?? error
    }

    /// Runs `body` in a transaction that holds the write lock from the start. Any error rolls it back, and also reloads the in-memory state
    /// if `changesMemory` is set.
    func write<Result>(changesMemory: Bool = false, _ body: () throws(StoreError) -> Result) throws(StoreError) -> Result {
        let changes = replica.overlay.changes
        defer { replica.crashGuard.endTransaction() }
        do throws(StoreError) {
            try beginWriting()
            let result = try body()
            replica.crashGuard.willCommit()
            context.phase = .own
            isCommitting = true
            try commitWriting()
            isCommitting = false
            return result
        } catch {
            if isCommitting { replica.numbers.burn() }
            isCommitting = false
            try rollBackWriting(because: error, clockChanges: changes, changesMemory: changesMemory)
            throw error
        }
    }

    /// - Parameter clockChanges: the overlay's count of changes when the transaction began.
    func rollBackWriting(because error: StoreError, clockChanges: Int, changesMemory: Bool) throws(StoreError) {
        context.phase = .own
        connection.rollBack()
        context.buffer.clear()
        context.recorder?.end()
        context.setCapturing(true)
        replica.unwritten.invalidateOwnRanges()
        note(error)
        let hadDDL = sharedSchema.forgetSchemaChanges()
        if failure == nil, !isMemoryStale {
            isMemoryStale = true
            try replica.restoreClocks(changes: clockChanges)
            if changesMemory || hadDDL { try reloadMemory() }
            isMemoryStale = false
        }
        if error.isCorruptIndex { repairIndexes() }
    }

    /// Begins a transaction that holds the write lock from the start.
    func beginWriting() throws(StoreError) {
        try refreshStaleMemory()
        try connection.beginWriting()
        replica.tally?.clear()
        files.willWrite(connection, replica.numbers.reservation)
        try noticeOtherWriters()
        if let recorder = context.recorder {
            try recorder.begin(catalog, connection, hasNewSchema: replica.hasNewSchema, keepsHistory: history.floor != nil)
        }
    }

    func commitWriting() throws(StoreError) {
        if replica.shared.isActive { try DefinitionGaps(replica: replica).publish(isCommitting: true) }
        if replica.hasNewSchema { replica.tally?.noteReload(migrations: replica.shared.migrations) }
        if context.recorder?.hasForeignChanges == true { replica.tally?.isIncomplete = true }
        replica.tally?.activity.willCommit(schemaRevision: replica.schemaRevision)
        try commitAndPublish()
        replica.tally?.commit(replica.sites)
        if replica.hasNewSchema || statementRunner.hasNewStatistics {
            (replica.hasNewSchema, statementRunner.hasNewStatistics) = (false, false)
            replica.schemaEpoch.advance()
            replica.shared.transaction = nil
        }
        files.hasCommitted(connection, replica.numbers.reservation)
        checkpointIfLong()
    }

    // MARK: Reloading the in-memory state

    func refreshStaleMemory() throws(StoreError) {
        guard isMemoryStale else { return }
        try reloadMemory()
        isMemoryStale = false
    }

    func reloadMemory() throws(StoreError) {
        savedMembers = nil
        try replica.sites.reload(connection)
        try reloadLedger()
        if try connection.integer("PRAGMA schema_version") != catalog.schemaVersion {
            // SQLite does not know that a rollback has undone direct edits of its schema table.
            if replica.shared.isActive { try connection.execute("PRAGMA writable_schema = RESET") }
            try replica.reloadCatalog()
        }
        catalog.dropped = try SchemaBookkeeping.readDropped(connection)
        try catalog.readHeld(connection)
        try clocks.refresh(fromStart: true)
    }

    /// Reloads everything after a backup has replaced all pages.
    func reloadAfterInstallation() throws(StoreError) {
        context.recorder?.hasForeignChanges = true
        replica.clusterRecordRevision += 1
        dropIncomingSnapshot()
        catchUp.begin(options)
        replica.unwritten.postponed = PostponedRanges()
        replica.unwritten.notes.forget()
        try files.acceptAll(connection)
        try history.reload(connection, now: wallSeconds)
        try replica.sites.reload(connection)
        guard let site = replica.sites.ordinal(of: actor) else {
            throw .corrupt(message: "\(connection.name): the database's own actor is not among its sites")
        }
        replica.ownSite = site
        try replica.reloadCatalog()
        replica.tally?.setCatalog(catalog, areReplaced: true)
        try reloadMemory()
        // The backup's actor may have versions with unflushed clocks.
        try flushClocksOfFormerIdentity()
        replica.noticeSchemaRecords()
        try derived.open(self)
        try openWriteLog()
    }

    func reloadLedger() throws(StoreError) {
        try replica.reloadLedger()
        try backlog.reload()
    }
}
