import CSQLite
import PatinaCore

/// A replicated SQLite database: the one connection that writes it.
///
/// Local transactions are captured while they run and become versions; versions of other actors are merged row by row; what is
/// known of every actor's versions changes in the same transactions. `docs/internals/store.md` has its parts, `docs/internals/merging.md`
/// the model.
///
/// Not sendable: one thread owns it. `interrupter` alone may be used from other threads.
public final class Store {
    /// Our own identity: the actor of the versions that `transact` makes.
    public let actor: ActorID
    /// How often this database was opened, this time included. Durable before the initializer returns.
    public let generation: UInt64
    /// What is known of every actor's versions: what is on disk, and what is postponed (`UnwrittenRanges`).
    @exclusivity(unchecked) public internal(set) var ledger = VersionLedger()
    /// The error after which the store is of no more use, once one has occurred.
    public internal(set) var failure: StoreError?

    let location: StoreLocation
    let options: StoreOptions
    let connection: Connection
    let context: CaptureContext
    /// Where keys come from that a statement leaves out.
    let keySource: KeySource
    let sites: SiteTable
    let overlay = ClockOverlay()
    /// Nil in simulations, where nobody asks.
    let tally: WriteTally?
    /// Moves when a change of the schema is committed.
    private let schemaEpoch = SchemaEpoch()
    private(set) var hasNewSchema = false
    /// ANALYZE has run since the last commit.
    var hasNewStatistics = false
    /// Index of our own actor in `sites`.
    private(set) var ownSite: Int
    @exclusivity(unchecked) var catalog: Catalog
    @exclusivity(unchecked) var clock: HybridClock
    /// The changes that are kept for programs that follow them all.
    var history: ChangeHistory
    /// What waits for the schema, equal to what is on disk.
    var waiting = WaitingTotals()
    /// What those versions need, as far as they were looked at since the start or the last change of the schema.
    var waitingReasons = WaitingReasons()
    var separatePieces = SeparatePieces()
    @exclusivity(unchecked) var pauses = PauseState()
    /// Bytes of all chunks that are buffered.
    var buffered = BufferedBytes()
    /// The persisted members, in ascending order of actor; nil while they are not known.
    private var savedMembers: [MemberRecord]?
    @exclusivity(unchecked) var unwritten = UnwrittenRanges()
    @exclusivity(unchecked) var numbers: VersionNumbers
    @exclusivity(unchecked) var files: FileGuard
    /// What `upkeep` has to do.
    var upkeepState = UpkeepState()
    /// Set by the simulator alone.
    @exclusivity(unchecked) package var chaos = Chaos()
    /// Where the passes of `maintain` stand.
    var maintenance = MaintenanceCursor()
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
    public var courtesy = MergeCourtesy()
    @exclusivity(unchecked) var crashGuard = CrashGuard()
    private var isCommitting = false
    /// A transaction was taken back, and what it changed in memory could not be read again: that comes before the next one.
    private var isMemoryStale = false
    /// Other connections can read beside this one.
    private var isShared: Bool
    private(set) var isClosed = false
    var lacked = LackedNames()
    var copies = StoreCopies()
    var derived = DerivedState()
    let indexAlarm: IndexAlarm
    /// Values that waited for a schema to take them, and that the transaction at hand has overwritten.
    var forgottenHeld = HeldTotals()
    lazy var visibleSchemas = VisibleSchemas(for: .transaction, byteLimit: options.scale.visibleSchemaBytes)
    let logsWrites: Bool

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
            try DatabaseFiles.takeOverLog(of: path)
            try KeptFiles.prepareBeginning(of: path)
        }
        let connection = try Connection(
            location, readOnly: false, userStatementLimit: options.scale.writerStatements, joinsLogWrites: options.joinsLogWrites)
        let context = CaptureContext(
            connection: connection.handle, limits: options.limits, largestTransaction: options.largestTransaction)
        let isEmpty: Bool
        var fileLock: FileLock?
        do throws(StoreError) {
            if case .file = location { fileLock = try FileLock(connection) }
            connection.makesGuards = options.guardsTables
            let begun = try Self.attachPages(connection, options)
            let reservation = options.reservesVersions ? try Self.openReservation(location) : nil
            let mended = try LogDamage.mend(location, reservation)
            defer { mended?.1.close() }
            damagedLog = mended?.0.description
            if case .file(let path) = location { keptFiles = KeptFiles.all(of: path) } else { keptFiles = [] }
            var existing: ExistingDatabase?
            if case .file(let path) = location, !options.simulated { existing = try ExistingDatabase(connection, path: path, options) }
            try Self.configure(connection, location, options)
            try existing?.prepare()
            notes = existing?.notes ?? []
            AllowedSQL.dropModules(of: connection)
            try context.install()
            try QueryFunctions.install(on: connection)
            // Connects the savepoint table. Were it connected by the first transaction, one that is interrupted just then would fail
            // with an error of the table's constructor in place of the interruption. Nobody interrupts a simulated node.
            if options.pages == nil { _ = try connection.prepareUncached(SavepointModule.enlist) }
            context.watchLog()
            let identity = if let begun { begun } else { try Self.openIdentity(connection, options, reservation) }
            sites = identity.sites
            ownSite = identity.site
            actor = sites.actors[ownSite]
            generation = identity.plan.generation
            history = ChangeHistory(generation: identity.plan.generation)
            life = MemberLife(
                startedAt: UInt64(clamping: options.wallClock() / 1_000_000), floor: identity.plan.floor,
                homeFloor: identity.homes.last?.floor ?? 0, head: identity.plan.head, homes: identity.homes)
            former = identity.former
            if mended == nil, let loss = identity.loss { notes.append(loss) }
            numbers = VersionNumbers(
                actor: actor, generation: generation, floor: identity.plan.floor, reserved: identity.reserved, reservation: reservation)
            keySource = try KeySource(connection, context, actor: actor, generation: generation, wall: options.wallClock())
            isEmpty = identity.isEmpty
            catalog = try Self.openCatalog(connection, options, isEmpty: isEmpty)
            options.giveRetentions(to: catalog)
            try ExactValues.watch(catalog.tables, connection, isFresh: true)
            let pages: PageWatch? = if case .file = location, !options.simulated { PageWatch(reservation?.readWitness()) } else { nil }
            files = try FileGuard(connection, lock: lock, fileLock: fileLock, pages: pages)
        } catch {
            fileLock?.release()
            // Where there was no room, moving the log would use up what is kept for another try.
            connection.leaveLog()
            connection.close()
            throw error
        }
        self.location = location
        self.options = options
        indexAlarm = IndexAlarm(location, options)
        logsWrites = options.writeLog != nil
        tally = options.simulated ? nil : WriteTally()
        if case .memory = location { isShared = options.sharesMemory } else { isShared = true }
        self.connection = connection
        self.context = context
        context.recorder = options.feed.map { ChangeRecorder($0) }
        clock = HybridClock()
        context.schemaChanged(catalog)
        tally?.follow(catalog)
        showNextVersion()
        if !options.tombstoneRules.isEmpty { maintenance.openedAt = options.wallClock() }
        if isEmpty { savedMembers = [] }
        guard !isEmpty || logsWrites else {
            upkeepState = .nothing
            return
        }
        do throws(StoreError) {
            try settleTriggers()
            try dropOldParts()
            try reloadLedger()
            try clocks.refresh(fromStart: true)
            try foldClocksOfFormerIdentity()
            try restoreClock()
            try reissueFormerVersions()
            try history.reload(connection)
            renumberedTables = try adoptNewRowNumbers()
            try restoreGuards()
            try openDerivedData()
            try openPauses()
            try openWriteLog()
            problems += try triggersOfOthers()
            notes += try UnsentRows.send(self)
        } catch {
            close()
            throw error
        }
    }

    deinit { close() }

    static func openReservation(_ location: StoreLocation) throws(StoreError) -> ReservationFile? {
        switch location {
        case .file(let path): try ReservationFile(database: path, vfs: nil)
        case .virtual(let vfs, let path): try ReservationFile(database: path, vfs: vfs)
        case .memory, .immutable: nil
        }
    }

    /// Closes the connection. Everything that was acknowledged is in the database. May be called twice.
    public func close() {
        guard !isClosed else { return }
        // SQLite moves the log when it closes the database.
        if files.isWatching { lookAfterFile(hasFailed: false) }
        if failure == nil { try? closeCatchUpRecord() }
        if failure == nil { try? writePostponedRanges() }
        isClosed = true
        copies = StoreCopies()
        moveLogAtEnd()
        if failure == nil { numbers.release(heard: ledger.head(of: actor)) }
        numbers.reservation?.close()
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
            location: location, options: options, epoch: schemaEpoch, notes: unwritten.notes, activity: tally?.activity, alarm: indexAlarm)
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
    public func perform(_ operation: StoreOperation) -> StoreResult {
        if !crashGuard.isSplitting { courtesy.begin() }
        if crashGuard.splitsBatches, case .apply(let chunks, let empties) = operation { return applyIsolated(chunks, empties) }
        do throws(StoreError) {
            try checkUsable()
            switch operation {
            case .apply(let chunks, let empties):
                return try retryingAfterIndexRepair { () throws(StoreError) in
                    try concernsPauses(chunks) ? applyBesidePauses(chunks, empties) : apply(chunks, empties)
                }
            case .read(let request):
                if let task = request.copy { return .copied(try carryOut(task)) }
                if case .repair(let table, let present, let row)? = request.audit {
                    return .audited(try repair(table, present: present, row))
                }
                // What is served is what the database knows.
                try writePostponedRanges()
                return try VersionReader(clocks: clocks, limits: options.limits).read(request)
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
        if failure == nil { crashGuard.failed(with: error) }
        failure = failure ?? error
    }

    /// Runs `body` in a write transaction that holds the write lock from the start. When anything fails, everything is taken back;
    /// what `body` may have changed in memory is read again if `changesMemory` says so.
    func write<Result>(changesMemory: Bool = false, _ body: () throws(StoreError) -> Result) throws(StoreError) -> Result {
        let changes = overlay.changes
        defer { crashGuard.endTransaction() }
        do throws(StoreError) {
            try beginWriting()
            let result = try body()
            crashGuard.willCommit()
            context.phase = .own
            isCommitting = true
            try commitWriting()
            isCommitting = false
            return result
        } catch {
            context.phase = .own
            if isCommitting { numbers.burn() }
            isCommitting = false
            connection.rollBack()
            context.buffer.clear()
            context.recorder?.end()
            context.setCapturing(true)
            unwritten.doubtOwnRanges()
            note(error)
            if failure == nil, !isMemoryStale {
                isMemoryStale = true
                try restoreClocks(changes: changes)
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
        tally?.clear()
        files.willWrite(connection, numbers.reservation)
        try noticeOtherWriters()
        if let recorder = context.recorder { try beginRecording(recorder) }
    }

    func commitWriting() throws(StoreError) {
        try commitTold()
        tally?.commit(sites)
        if hasNewSchema || hasNewStatistics {
            (hasNewSchema, hasNewStatistics) = (false, false)
            schemaEpoch.advance()
        }
        files.hasCommitted(connection, numbers.reservation)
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
        try sites.reload(connection)
        try reloadLedger()
        if try connection.integer("PRAGMA schema_version") != catalog.schemaVersion { try reloadCatalog() }
        catalog.dropped = try SchemaBookkeeping.readDropped(connection)
        try catalog.readHeld(connection)
        try clocks.refresh(fromStart: true)
    }

    /// All pages were replaced, by those of a database with our actor and generation.
    func reloadAfterInstallation() throws(StoreError) {
        context.recorder?.hasForeignChanges = true
        dropTakenCopy()
        beginCatchingUp()
        unwritten.postponed = PostponedRanges()
        unwritten.notes.forget()
        try files.acceptAll(connection)
        try history.reload(connection)
        try sites.reload(connection)
        guard let site = sites.ordinal(of: actor) else {
            throw .corrupt(message: "\(connection.name): the database's own actor is not among its sites")
        }
        ownSite = site
        try reloadCatalog()
        tally?.follow(catalog, areReplaced: true)
        try reloadMemory()
        // Versions of the snapshot's actor whose clocks it had not folded.
        try foldClocksOfFormerIdentity()
        try openDerivedData()
        try openWriteLog()
    }

    func reloadCatalog() throws(StoreError) {
        catalog.dropStatements()
        connection.dropStatements()
        visibleSchemas.forget()
        catalog = try Catalog.load(from: connection)
        options.giveRetentions(to: catalog)
        clocks.noteTombstones()
        if isPausing { markPausedTables() }
        try ExactValues.watch(catalog.tables, connection, isFresh: false)
        try settleTriggers()
        // Now, should the pages have been replaced under the readers; and again after a commit.
        schemaEpoch.advance()
        hasNewSchema = true
        context.recorder?.isReshaped = true
        context.schemaChanged(catalog)
        tally?.follow(catalog)
    }

    func reloadLedger() throws(StoreError) {
        ledger = try unwritten.reload(connection, sites, ownSite: ownSite)
        waiting = try SchemaBookkeeping.readWaitingTotals(connection)
        buffered = BufferedBytes()
    }

    /// Timestamps never fall behind our own last transaction, even when the system's clock was set back while we were away.
    private func restoreClock() throws(StoreError) {
        guard let last = try Bookkeeping.readNewestTimestamp(connection, site: ownSite) else { return }
        clock.observe(last, wall: last.unixNanoseconds)
    }
}
