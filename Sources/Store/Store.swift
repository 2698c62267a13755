import CSQLite
import PatinaCore

/// A replicated SQLite database: the one connection that writes it.
///
/// Local transactions are captured while they run and become versions; versions of other actors are merged row by row; what is
/// known of every actor's versions changes in the same transactions. `docs/internals/store.md` has its parts, `docs/internals/merging.md`
/// the model.
///
/// Not sendable: one thread owns it. `interrupter` alone may be used from other threads.
public final class Store: TransactionOwner {
    /// Our own identity: the actor of the versions that `transact` makes.
    public let actor: ActorID
    /// How often this database was opened, this time included. Durable before the initializer returns.
    public let generation: UInt64
    /// What is known of every actor's versions: what is on disk, and what is postponed (`UnwrittenRanges`).
    public var ledger: VersionLedger { replica.ledger }
    /// The error after which the store is of no more use, once one has occurred.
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
    /// Where keys come from that a statement leaves out.
    let keySource: KeySource
    /// The changes that are kept for programs that follow them all.
    var history: ChangeHistory
    /// The persisted members, in ascending order of actor; nil while they are not known.
    private var savedMembers: [MemberRecord]?
    @exclusivity(unchecked) var files: FileGuard
    /// Set by the simulator alone.
    package var chaos: Chaos {
        get { localVersions.chaos }
        set { localVersions.chaos = newValue }
    }
    var catchUp = CatchUpRecord()
    /// What was wrong with the write-ahead log when it was opened, and mended: what had been written last is lost, as after a power loss.
    public let damagedLog: String?
    /// What lies beside the database and may hold what it lacks.
    public let keptFiles: [KeptFile]
    /// What an operator should see to, as long as this store is open: found when it was opened.
    public private(set) var problems: [String] = []
    /// What tells this opening from another one of a copy.
    public let life: MemberLife
    /// Whose copy the database was, if it has given up that identity.
    public let former: FormerIdentity?
    /// Tables whose rows somebody had numbered anew, by VACUUM or a dump and restore, when the database was opened. Nothing is lost by it.
    public private(set) var renumberedTables: [String] = []
    /// What the owner should know of a database that was there before it became one of ours.
    public private(set) var notes: [String]
    /// Whoever runs other transactions on this store can have long merges give way to them.
    public var courtesy: MergeCourtesy {
        get { backlog.courtesy }
        set { backlog.courtesy = newValue }
    }
    private var isCommitting = false
    /// A transaction was taken back, and what it changed in memory could not be read again: that comes before the next one.
    private var isMemoryStale = false
    /// Other connections can read beside this one.
    private var isShared: Bool
    private(set) var isClosed = false
    var copies = StoreCopies()
    let indexAlarm: IndexAlarm
    let logsWrites: Bool

    var catalog: Catalog { replica.catalog }
    var clocks: ClockTables { replica.clocks }

    /// Opens a database, and makes it one of ours when it is new or a plain SQLite database. One of Corrosion is taken over with its
    /// history, and kept beside it as `PATH.corrosion`.
    ///
    /// Throws `StoreError.corrupt` when the file is damaged, cut short or not a database, and `StoreError.sqlite` when it cannot be
    /// opened or written; `StoreError.busy` when another store has the file open.
    public init(_ location: StoreLocation, options: StoreOptions) throws(StoreError) {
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
            location, readOnly: false, userStatementLimit: options.scale.writerStatements, coalescesWALWrites: options.coalescesWALWrites)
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
            let mended = try LogDamage.mend(location, reservation)
            defer { mended?.1.close() }
            damagedLog = mended?.0.description
            if case .file(let path) = location { keptFiles = KeptFiles.all(of: path) } else { keptFiles = [] }
            var existing: ExistingDatabase?
            if case .file(let path) = location, !options.simulated { existing = try ExistingDatabase(connection, path: path, options) }
            try opener.configure(for: location)
            try existing?.prepare()
            notes = existing?.notes ?? []
            AllowedSQL.dropModules(of: connection)
            try context.install()
            try QueryFunctions.install(on: connection)
            // Connects the savepoint table. Were it connected by the first transaction, one that is interrupted just then would fail
            // with an error of the table's constructor in place of the interruption. Nobody interrupts a simulated node.
            if options.pages == nil { _ = try connection.prepareUncached(SavepointModule.enlist) }
            context.watchLog()
            let identity = if let begun { begun } else { try opener.openIdentity(reservation) }
            actor = identity.sites.actors[identity.site]
            generation = identity.plan.generation
            history = ChangeHistory(generation: identity.plan.generation)
            life = MemberLife(
                startedAt: UInt64(clamping: options.wallClock() / 1_000_000), floor: identity.plan.floor,
                homeFloor: identity.homes.last?.floor ?? 0, head: identity.plan.head, homes: identity.homes)
            former = identity.former
            if mended == nil, let loss = identity.loss { notes.append(loss) }
            let numbers = VersionNumbers(
                actor: actor, generation: generation, floor: identity.plan.floor, reserved: identity.reserved, reservation: reservation)
            keySource = try KeySource(connection, context, actor: actor, generation: generation, wall: options.wallClock())
            isEmpty = identity.isEmpty
            let catalog = try opener.openCatalog(isEmpty: isEmpty)
            options.giveRetentions(to: catalog)
            try ExactValues.watch(catalog.tables, connection, isFresh: true)
            let pages: PageWatch? = if case .file = location, !options.simulated { PageWatch(reservation?.readWitness()) } else { nil }
            files = try FileGuard(connection, lock: lock, fileLock: fileLock, pages: pages)
            replica = ReplicaState(
                connection, context, sites: identity.sites, ownSite: identity.site, catalog: catalog, numbers: numbers, options: options)
        } catch {
            fileLock?.release()
            // Where there was no room, moving the log would use up what is kept for another try.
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
        context.recorder = options.feed.map { ChangeRecorder($0) }
        context.schemaChanged(catalog)
        replica.tally?.follow(catalog)
        replica.showNextVersion()
        if !options.tombstoneRules.isEmpty { tombstones.openedAt = options.wallClock() }
        if isEmpty { savedMembers = [] }
        guard !isEmpty || logsWrites else {
            replica.upkeepState = .nothing
            return
        }
        do throws(StoreError) {
            try replica.settleTriggers()
            try backlog.dropOldParts(self)
            try reloadLedger()
            try clocks.refresh(fromStart: true)
            try foldClocksOfFormerIdentity()
            try replica.restoreClock()
            try reissueFormerVersions()
            try history.reload(connection)
            renumberedTables = try RowRenumbering(clocks: clocks).run(self, context)
            try SchemaEditor(replica).restoreGuards(self)
            try derived.open(self)
            try openPauses()
            try openWriteLog()
            problems += try SchemaEditor(replica).triggersOfOthers()
            notes += try UnsentRows.send(with: localVersions, self)
        } catch {
            close()
            throw error
        }
    }

    deinit { close() }

    /// Closes the connection. Everything that was acknowledged is in the database. May be called twice.
    public func close() {
        guard !isClosed else { return }
        // SQLite moves the log when it closes the database.
        if files.isWatching { lookAfterFile(hasFailed: false) }
        if failure == nil { try? catchUp.close(replica, self) }
        if failure == nil { try? writePostponedRanges() }
        isClosed = true
        copies = StoreCopies()
        moveLogAtEnd()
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
        // Nobody else can have written them.
        if !isShared, let savedMembers { return savedMembers }
        return try Bookkeeping.readMembers(connection)
    }

    /// A connection that reads committed data, beside this one.
    public func makeReader() throws(StoreError) -> StoreReader { try readers().make() }

    /// What makes such connections, for whoever wants them later and on other threads.
    public func readers() throws(StoreError) -> ReaderSource {
        try checkUsable()
        try shareMemory()
        return ReaderSource(
            location: location, options: options, epoch: replica.schemaEpoch, notes: replica.unwritten.notes,
            activity: replica.tally?.activity, alarm: indexAlarm)
    }

    /// Lets others at a database in memory that was this connection's alone.
    private func shareMemory() throws(StoreError) {
        guard !isShared else { return }
        try options.pages?.handOver(connection)
        try connection.execute("PRAGMA locking_mode = NORMAL")
        // The lock goes with the end of the next look at the file.
        _ = try connection.integer("SELECT count(*) FROM __patina_meta")
        isShared = true
    }

    /// Does what a node asks for. Never throws: what fails is in the result, and in `failure` when it is for good.
    public func perform(_ operation: StoreOperation) -> StoreResult { StoreResult(execute(StoreTask(operation))) }

    /// The form of `perform` that the simulator and the runtime use.
    package func execute(_ task: StoreTask) -> StoreReply {
        if !replica.crashGuard.isSplitting { courtesy.begin() }
        if replica.crashGuard.splitsBatches, case .apply(let chunks, let empties) = task { return applyIsolated(chunks, empties) }
        do throws(StoreError) {
            try checkUsable()
            switch task {
            case .apply(let chunks, let empties):
                return try retryingAfterIndexRepair { () throws(StoreError) in
                    try concernsPauses(chunks) ? applyBesidePauses(chunks, empties) : apply(chunks, empties)
                }
            case .read(let request):
                // What is served is what the database knows.
                try writePostponedRanges()
                return try VersionReader(clocks: clocks, limits: options.limits).read(request)
            case .audit(.repair(let table, let present, let row)):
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

    /// Lets queries see what the node knows of its members, in `__patina_members`.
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
        // A file that somebody has overwritten looks damaged.
        if files.isWatching, !connection.isInTransaction { lookAfterFile(hasFailed: true) }
        if failure == nil { replica.crashGuard.failed(with: error) }
        failure = failure ?? error
    }

    /// Runs `body` in a write transaction that holds the write lock from the start. When anything fails, everything is taken back;
    /// what `body` may have changed in memory is read again if `changesMemory` says so.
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
            context.phase = .own
            if isCommitting { replica.numbers.burn() }
            isCommitting = false
            connection.rollBack()
            context.buffer.clear()
            context.recorder?.end()
            context.setCapturing(true)
            replica.unwritten.doubtOwnRanges()
            note(error)
            if failure == nil, !isMemoryStale {
                isMemoryStale = true
                try replica.restoreClocks(changes: changes)
                if changesMemory { try reloadMemory() }
                isMemoryStale = false
            }
            if error.isCorruptIndex { repairIndexes() }
            throw error
        }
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
        try commitTold()
        replica.tally?.commit(replica.sites)
        if replica.hasNewSchema || statementRunner.hasNewStatistics {
            (replica.hasNewSchema, statementRunner.hasNewStatistics) = (false, false)
            replica.schemaEpoch.advance()
        }
        files.hasCommitted(connection, replica.numbers.reservation)
        moveLongLog()
    }

    // MARK: What is kept in memory, read again

    func refreshStaleMemory() throws(StoreError) {
        guard isMemoryStale else { return }
        try reloadMemory()
        isMemoryStale = false
    }

    func reloadMemory() throws(StoreError) {
        savedMembers = nil
        try replica.sites.reload(connection)
        try reloadLedger()
        if try connection.integer("PRAGMA schema_version") != catalog.schemaVersion { try replica.reloadCatalog() }
        catalog.dropped = try SchemaBookkeeping.readDropped(connection)
        try catalog.readHeld(connection)
        try clocks.refresh(fromStart: true)
    }

    /// All pages were replaced, by those of a database with our actor and generation.
    func reloadAfterInstallation() throws(StoreError) {
        context.recorder?.hasForeignChanges = true
        dropTakenCopy()
        catchUp.begin(options)
        replica.unwritten.postponed = PostponedRanges()
        replica.unwritten.notes.forget()
        try files.acceptAll(connection)
        try history.reload(connection)
        try replica.sites.reload(connection)
        guard let site = replica.sites.ordinal(of: actor) else {
            throw .corrupt(message: "\(connection.name): the database's own actor is not among its sites")
        }
        replica.ownSite = site
        try replica.reloadCatalog()
        replica.tally?.follow(catalog, areReplaced: true)
        try reloadMemory()
        // Versions of the snapshot's actor whose clocks it had not folded.
        try foldClocksOfFormerIdentity()
        try derived.open(self)
        try openWriteLog()
    }

    func reloadLedger() throws(StoreError) {
        try replica.reloadLedger()
        try backlog.reload()
    }
}
