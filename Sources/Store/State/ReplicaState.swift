import CSQLite
import PatinaCore

/// What the writing connection keeps in memory about its database: the catalog, the version ledger, the clocks and the identity.
///
/// Components that work inside a transaction read and update this state. It never begins or ends a transaction. `Store` does, and reloads
/// the state from the database after a rollback.
final class ReplicaState {
    let options: StoreOptions
    let connection: Connection
    let context: CaptureContext
    let sites: SiteTable
    let overlay = ClockOverlay()
    /// Nil in simulations, which collect no table statistics.
    let tally: WriteTally?
    let actor: ActorID
    /// The index of `actor` in `sites`.
    @exclusivity(unchecked) var ownSite: Int
    @exclusivity(unchecked) var catalog: Catalog
    @exclusivity(unchecked) var ledger = VersionLedger()
    @exclusivity(unchecked) var unwritten = UnwrittenRanges()
    @exclusivity(unchecked) var clock = HybridClock()
    @exclusivity(unchecked) var numbers: VersionNumbers
    @exclusivity(unchecked) var pauses = PauseState()
    @exclusivity(unchecked) var crashGuard = CrashGuard()
    /// Valid for the current schema and pauses only.
    var separatePieces = SeparatePieces()
    lazy var visibleSchemas = VisibleSchemas(for: .transaction, byteLimit: options.scale.visibleSchemaBytes)
    /// The background work that is due.
    var schemaWork = SchemaWorkState()
    /// Advances when a schema change is committed, so that readers drop their compiled statements.
    let schemaEpoch = SchemaEpoch()
    /// The schema has changed since the last commit.
    var hasNewSchema = false
    /// Grows with everything that may change the cluster records: their own versions, deferred versions, repairs and snapshots.
    var clusterRecordRevision: UInt64 = 0
    /// Grows with every reload of the catalog, and with `noteNewDeclarations`.
    private(set) var schemaRevision: UInt64 = 0
    /// This actor's versions that the database had lost, and that this process has fetched from peers.
    var refetchedVersions = IntervalSet()
    let shared: SharedSchemaState
    /// Nil unless the engine has called `Store.watchClock`. The wall clock is then always trusted.
    var clockWatch: (doubt: ClockDoubt, steadyClock: () -> Int64)?

    init(
        _ connection: Connection, _ context: CaptureContext, sites: SiteTable, ownSite: Int, catalog: Catalog, numbers: VersionNumbers,
        options: StoreOptions
    ) {
        self.options = options
        self.connection = connection
        self.context = context
        self.sites = sites
        self.ownSite = ownSite
        self.catalog = catalog
        self.numbers = numbers
        actor = sites.actors[ownSite]
        shared = SharedSchemaState(isActive: options.sharedSchema.isEnabled || catalog.isShared)
        tally = options.simulated ? nil : WriteTally()
    }

    /// The current row clocks and tombstones.
    var clocks: ClockTables { ClockTables(sites: sites, overlay: overlay, connection: connection, catalog: catalog) }

    var rangeTarget: UnwrittenRanges.Target {
        UnwrittenRanges.Target(ledger: ledger, sites: sites, ownSite: ownSite, connection: connection)
    }

    /// Runs a transaction that writes ledger ranges and changes nothing else in memory. If it fails, the ranges count as unwritten again.
    func writeRanges(_ owner: some TransactionOwner, _ body: () throws(StoreError) -> Void) throws(StoreError) {
        let progress = unwritten.progress
        do throws(StoreError) {
            try owner.write(changesMemory: false, body)
        } catch {
            unwritten.progress = progress
            throw error
        }
    }

    // MARK: Reloading

    func reloadLedger() throws(StoreError) { ledger = try unwritten.reload(connection, sites, ownSite: ownSite) }

    /// - Parameter changed: the ids of the only tables that were changed, if the caller knows them.
    func reloadCatalog(changed: Set<Int64>? = nil) throws(StoreError) {
        let previous = catalog
        catalog.dropStatements()
        connection.dropStatements()
        visibleSchemas.forget()
        catalog = try Catalog.load(from: connection, after: previous, changed: changed)
        options.configure(catalog)
        clocks.noteTombstones()
        if pauses.isPausing { markPausedTables() }
        try ExactValues.watch(catalog.tables, connection, isFresh: false)
        try settleTriggers()
        // The epoch advances now in case the pages were replaced under the readers, and again after the commit.
        schemaEpoch.advance()
        schemaRevision += 1
        hasNewSchema = true
        context.recorder?.isReshaped = true
        if let recorder = context.recorder, previous.isShared {
            // A name that passes to another table changes all of its rows at once.
            let altered = previous.tables.filter { changed?.contains($0.id) != false }
            recorder.noteIncomplete(tables: BytewiseSet(altered.filter { catalog.table(named: $0.name)?.id != $0.id }.map(\.name)))
        }
        context.recorder?.noteRedefinedTables(in: catalog)
        context.schemaChanged(catalog)
        tally?.setCatalog(catalog)
    }

    /// Makes sessions read the schema again after a change that the tables do not have yet.
    func noteNewDeclarations() { schemaRevision += 1 }

    /// Makes sessions plan the statements again that still wait for the writer.
    func countMigration() {
        shared.migrations += 1
        noteNewDeclarations()
    }

    /// Sessions learn it with the schema, so the revision changes.
    func noteExpressionSupport(_ support: MigrationSupport) {
        shared.expressionSupport = support
        schemaRevision += 1
    }

    /// Disables triggers on this connection, so that the guards cost nothing. All stay enabled while a table is rebuilt, or if
    /// another program has created triggers.
    func settleTriggers() throws(StoreError) {
        guard options.guardsTables || catalog.isShared else { return }
        let others = try connection.integer(
            "SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE type = 'trigger' AND instr(name, '\(Table.guardInfix)') = 0)")
        _ = patina_sqlite3_db_config_flag(connection.handle, SQLITE_DBCONFIG_ENABLE_TRIGGER, Int32(others))
        let logsChanges = "SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE type = 'trigger' AND instr(name, '\(Table.rebuildPrefix)') = 1)"
        if catalog.isShared {
            // Without recursion, the triggers of a rebuild would miss the rows that REPLACE deletes. It must not outlast them, because
            // another program's trigger that updates its own table would never end.
            let isRebuilding = others == 0 ? false : try connection.integer(logsChanges) != 0
            let recurses = isRebuilding || catalog.tables.contains(where: ExactValues.needsTriggers)
            if try recurses != (connection.integer("PRAGMA recursive_triggers") != 0) {
                try connection.execute("PRAGMA recursive_triggers = \(recurses ? "ON" : "OFF")")
            }
        }
        connection.hasForeignTriggersOrStatistics = try connection.hasForeignStatistics() || others != 0
    }

    /// Called after a rollback. It reloads the overlay if its change count differs from `changes`, and clears the cached summaries of
    /// collected tombstones.
    func restoreClocks(changes: Int) throws(StoreError) {
        for table in catalog.tables { table.collected = nil }
        if overlay.changes != changes { try clocks.refresh(fromStart: true) }
    }

    /// Advances the hybrid clock to the last local transaction, in case the system clock was set back while the store was closed.
    func restoreClock() throws(StoreError) {
        guard let last = try Bookkeeping.readNewestTimestamp(connection, site: ownSite) else { return }
        clock.observe(last, wall: last.unixNanoseconds)
    }

    // MARK: Local version numbers

    func nextVersion() throws(StoreError) -> UInt64 { try numbers.next(heard: ledger.head(of: actor), wall: options.wallClock()) }

    /// The version that the open transaction will get, without reserving it.
    func upcomingVersion() throws(StoreError) -> UInt64 { try numbers.upcoming(heard: ledger.head(of: actor), wall: options.wallClock()) }

    /// Lets SQL ask which version the current transaction will get.
    func showNextVersion() {
        connection.nextVersion = { [unowned self] () throws(StoreError) in try upcomingVersion() }
        // The schema may already have caused the other functions to be registered.
        if connection.hasBackportedFunctions { _ = NextVersionFunctions.install(on: connection) }
    }

    // MARK: Paused tables

    /// Reloads the pauses. It must not run inside a transaction, because a rollback would look like a resumption.
    func readPauses() throws(StoreError) {
        let active = try PauseSwitches.read(connection, catalog)
        guard active != pauses.active else { return }
        pauses.take(active, now: options.wallClock())
        markPausedTables()
    }

    /// Sets `Table.isPaused` from the pause state.
    func markPausedTables() {
        for table in catalog.tables where table.isPaused != pauses.holds(folded(table.wireID)) {
            table.isPaused.toggle()
            // Chunks that were known to fit would otherwise not be checked again.
            separatePieces = SeparatePieces()
        }
    }

    /// Runs a step of the general pass over deferred versions with resuming tables still paused, because that pass merges oldest first.
    func skippingResumedTables(_ step: () throws(StoreError) -> [LedgerChange]) throws(StoreError) -> [LedgerChange] {
        guard pauses.isResuming else { return try step() }
        pauses.skipsResumed = true
        markPausedTables()
        defer {
            pauses.skipsResumed = false
            markPausedTables()
        }
        return try step()
    }
}
