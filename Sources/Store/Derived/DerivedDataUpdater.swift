import CSQLite
import PatinaCore

/// The problems with derived data that the store has found since it was opened, and its repair attempts.
struct DerivedState {
    /// Rebuilds of all indexes per `repairPeriod`. Each reads the whole database, and a rebuild that did not help will not help again.
    static let repairLimit = 3
    static let repairPeriod: Int64 = 60_000_000_000
    /// Log messages that wait to be taken.
    static let eventLimit = 100

    var suspended: [StoredIndex] = []
    /// Tables whose generated columns, converted values or unwritten cells could not all be recomputed.
    var staleTables: [String] = []
    /// Some `UnwrittenCells` had to wait for `UnsentRows`, so the next start has to rebuild again.
    var isIncomplete = false
    var events: [String] = []
    var isRebuilding = false
    /// The start of the current period in nanoseconds of the wall clock, and the repairs in it.
    var repairs: (since: Int64, count: Int) = (0, 0)

    mutating func record(_ event: String) {
        if events.count < Self.eventLimit, !events.contains(event) { events.append(event) }
    }
}

/// Rebuilds `DerivedData` when the SQLite or Patina version has changed, and repairs corrupt indexes. `docs/internals/storage.md`
/// describes the behaviour.
final class DerivedDataUpdater {
    private let replica: ReplicaState
    private let generation: UInt64
    private var state = DerivedState()

    private var connection: Connection { replica.connection }
    private var catalog: Catalog { replica.catalog }

    init(_ replica: ReplicaState, generation: UInt64) {
        self.replica = replica
        self.generation = generation
    }

    /// Descriptions of the indexes and columns that could not be rebuilt.
    var problems: [String] {
        let fix = "The agent's log names the cause: fix it, then run `patina reload`"
        return declaredSuspended.map {
            "the index \($0.name) of table \($0.table) cannot be rebuilt and is suspended, so queries may be slower. \(fix)"
        }
            + state.staleTables.map {
                "the generated, converted or default values in columns of table \($0) cannot all be recomputed. \(fix)"
            }
    }

    var isRebuilding: Bool { state.isRebuilding }
    var hasEvents: Bool { !state.events.isEmpty }

    func takeEvents() -> [String] {
        defer { state.events = [] }
        return state.events
    }

    /// Rebuilds the derived data unless the stamp says that this code computed it. A simulation runs with one SQLite and has no stamp.
    func open(_ owner: some TransactionOwner) throws(StoreError) {
        guard !replica.options.simulated else { return }
        if try !DerivedStamp.isCurrent(connection, replica.actor, generation: generation) {
            if try !RebuildJournal(connection).progress().isEmpty { try changeDerivedData(owner) {} }
            let (indexes, tables) = (try DerivedData(connection).indexes, try derivedTables())
            try rebuild(indexes, suspendsOnExhaustion: true, owner)
            (state.staleTables, state.isIncomplete) = (tables, false)
            if tables.isEmpty { try stamp(owner) }
            if !indexes.isEmpty || !tables.isEmpty {
                state.record(
                    "another SQLite or Patina version may have written this database: rebuilt its derived data with SQLite "
                        + "\(SQLiteLibrary.version) (indexes: \(indexes.count), tables: \(tables.count))")
            }
        }
        try retryDerivedData(owner)
    }

    /// Retries suspended indexes, and takes those that still fail out of the schema so that the rest of it can be applied.
    func omittingSuspendedIndexes(from script: SchemaScript, _ owner: some TransactionOwner) throws(StoreError) -> SchemaScript {
        guard !state.suspended.isEmpty || !state.staleTables.isEmpty else { return script }
        try retryDerivedData(owner)
        var script = script
        for index in state.suspended {
            guard let place = script.tables.firstIndex(where: { folded($0.shape.name) === folded(index.table) }) else { continue }
            let shape = script.tables[place].shape
            let old = IndexShape(name: index.name, isUnique: false, origin: .created, collations: [], sql: index.definition)
            if let same = shape.indexes.firstIndex(where: { $0.meaning(in: shape) === old.meaning(in: shape) }) {
                script.tables[place].shape.indexes.remove(at: same)
            } else if index.name.hasPrefix(StoredIndex.constraintPrefix), shape.indexes.contains(where: { $0.origin == .unique }) {
                // The declaration would bring the constraint back, so the table stays as it is.
                script.tables.remove(at: place)
                state.record("the declaration of table \(index.table) is not applied while its index \(index.name) is suspended")
            } else {
                try changeDerivedData(owner) { () throws(StoreError) in try SuspendedIndexes(connection: connection).forget(index) }
            }
        }
        state.suspended = try SuspendedIndexes(connection: connection).all()
        return script
    }

    /// Whether the index or table of some work still has the same definition.
    func isDefined(_ work: GuardedWork) throws(StoreError) -> Bool {
        if declaredSuspended.contains(where: { $0.work == work }) { return true }
        for table in state.staleTables where try connection.shape(of: table)?.derivedWork == work { return true }
        return try StoredIndex.all(connection).contains { $0.work == work }
    }

    /// The tables whose rows have derived data.
    private func derivedTables() throws(StoreError) -> [String] {
        var names = try DerivedData(connection).tables
        let (known, listing) = (BytewiseSet(names.map(folded)), try SchemaListing(connection))
        for table in catalog.tables where !known.contains(folded(table.name)) {
            if let shape = try listing.shape(of: table.name), UnwrittenCells(of: table, shape) != nil { names.append(shape.name) }
        }
        return names
    }

    private var declaredSuspended: [StoredIndex] { state.suspended.filter { currentDefinition(of: $0) != nil } }

    /// The shared schema may have changed since an index was suspended. Nil if no table declares it any more.
    private func currentDefinition(of index: StoredIndex) -> String? {
        for table in catalog.tables.compactMap(\.declaration) {
            guard let declared = table.physicalIndexes.first(where: { table.physicalName(of: $0) === index.name }) else { continue }
            return table.physicalText(of: declared)
        }
        return catalog.table(named: index.table)?.declaration == nil ? index.definition : nil
    }

    // MARK: Corrupt indexes

    /// Rebuilds all indexes, because SQLite does not say which one is corrupt. Call this outside of a transaction.
    func repairIndexes(_ owner: some TransactionOwner) throws(StoreError) {
        let now = replica.options.wallClock()
        if !(0..<DerivedState.repairPeriod).contains(now &- state.repairs.since) { state.repairs = (now, 0) }
        guard state.repairs.count < DerivedState.repairLimit else {
            return state.record(
                "an index is still corrupt after \(DerivedState.repairLimit) rebuilds in a minute: run `patina debug db check`")
        }
        state.repairs.count += 1
        do throws(StoreError) {
            try rebuild(try StoredIndex.all(connection), suspendsOnExhaustion: false, owner)
            state.record("an index did not match its table: rebuilt all indexes")
            try retryDerivedData(owner)
        } catch {
            state.record("an index does not match its table, and the indexes cannot be rebuilt: \(error)")
            throw error
        }
    }

    // MARK: Steps

    /// Rebuilds each index in a transaction of its own, and suspends those that cannot be rebuilt.
    private func rebuild(_ indexes: [StoredIndex], suspendsOnExhaustion: Bool, _ owner: some TransactionOwner) throws(StoreError) {
        var rest = indexes[...]
        while let index = rest.popFirst() {
            do throws(StoreError) {
                try changeDerivedData(owner, as: index.work) { () throws(StoreError) in
                    try connection.prepareIfPossible("REINDEX main.\(quoted(index.name))")?.run()
                }
            } catch {
                guard error.isRefusedValue || (suspendsOnExhaustion && error.isOutOfResources) else { throw error }
                guard index.isDerived || index.name.hasPrefix(StoredIndex.constraintPrefix) else {
                    throw .corrupt(
                        message: "\(connection.name): the rows of table \(index.table) do not fit its index \(index.name): \(error)")
                }
                guard index.origin == .unique else {
                    try changeDerivedData(owner) { () throws(StoreError) in try SuspendedIndexes(connection: connection).suspend(index) }
                    continue
                }
                var converted: [StoredIndex] = []
                try changeDerivedData(owner) { () throws(StoreError) in converted = try connection.convertUniqueConstraints(of: index.table)
                }
                rest = ArraySlice(converted + rest.filter { $0.table !== index.table || $0.origin == .created })
            }
        }
    }

    /// Recomputes stale tables and creates suspended indexes, as far as the rows allow it now.
    func retryDerivedData(_ owner: some TransactionOwner) throws(StoreError) {
        if !state.staleTables.isEmpty {
            // DDL may have renamed them.
            if catalog.isShared { state.staleTables = try derivedTables() }
            for table in state.staleTables {
                guard let cause = try recompute(table, owner) else {
                    state.staleTables.removeAll { $0 === table }
                    continue
                }
                state.record("the generated, converted or default values in columns of table \(table) cannot all be recomputed: \(cause)")
            }
            if state.staleTables.isEmpty { try stamp(owner) }
        }
        let suspended = SuspendedIndexes(connection: connection)
        var remaining: [StoredIndex] = []
        for index in try suspended.all() {
            let definition = currentDefinition(of: index)
            do throws(StoreError) {
                try changeDerivedData(owner, as: definition == nil ? nil : index.work) { () throws(StoreError) in
                    if let definition { try connection.prepareIfPossible(definition)?.run() }
                    try suspended.forget(index)
                }
            } catch {
                guard error.isRefusedValue || error.isOutOfResources else { throw error }
                remaining.append(index)
                var cause = error.description
                if !error.isQuarantined {
                    cause = try replica.guarding(index.work) { () throws(StoreError) in try index.firstFailure(connection) } ?? cause
                }
                state.record("the index \(index.name) of table \(index.table) is suspended: \(cause)")
            }
        }
        state.suspended = remaining
    }

    /// Returns why some rows keep their old values; nil when all were recomputed. The table's indexes must be current.
    private func recompute(_ table: String, _ owner: some TransactionOwner) throws(StoreError) -> String? {
        guard let shape = try connection.shape(of: table) else { return nil }
        // Triggers of other programs must not fire, because the rows do not really change.
        _ = patina_sqlite3_db_config_flag(connection.handle, SQLITE_DBCONFIG_ENABLE_TRIGGER, 0)
        defer {
            _ = patina_sqlite3_db_config_flag(connection.handle, SQLITE_DBCONFIG_ENABLE_TRIGGER, 1)
            try? replica.settleTriggers()
        }
        do throws(StoreError) {
            let (generated, unwritten) = (try recomputeGeneratedColumns(shape, owner), try writeUnwrittenCells(shape, owner))
            // A row that its table now rejects would show defaults instead of its values.
            if let cause = generated ?? unwritten { return cause }
        } catch {
            guard error.isOutOfResources || error.isCorruptIndex || error.isQuarantined else { throw error }
            return error.description
        }
        return try convertAgain(shape, owner)
    }

    /// Describes the first row that fails.
    private func recomputeGeneratedColumns(_ shape: TableShape, _ owner: some TransactionOwner) throws(StoreError) -> String? {
        guard shape.columns.contains(where: { $0.kind != .ordinary }), let column = shape.replicatedColumns.first ?? shape.keyColumns.first
        else { return nil }
        let (table, stored) = (shape.name, shape.columns.filter { $0.kind == .storedGenerated }.map(\.name))
        // Any UPDATE recomputes all generated columns of its row, but maintains only the indexes that depend on what it sets.
        let update = "UPDATE OR ABORT \(quoted(table)) SET \(quoted(column.name)) = \(quoted(column.name))"
        var cause: String?
        try changeDerivedData(owner, as: shape.derivedWork) { () throws(StoreError) in
            let before = try connection.digests(of: stored, in: table)
            cause = try connection.runForEachRow(update, of: shape, stopsAtFailure: false)
            for (place, after) in try connection.digests(of: stored, in: table).enumerated() where after != before[place] {
                state.record(
                    "the generated column \(stored[place]) of table \(table) has other values with SQLite \(SQLiteLibrary.version): "
                        + "compare its expression with docs/reference/compatibility.md")
            }
        }
        guard !stored.isEmpty else { return cause }
        try rebuild(try DerivedData(connection).indexes.filter { $0.table === table }, suspendsOnExhaustion: true, owner)
        return cause
    }

    /// Describes the first row that fails.
    private func writeUnwrittenCells(_ shape: TableShape, _ owner: some TransactionOwner) throws(StoreError) -> String? {
        guard let table = catalog.table(named: shape.name), UnwrittenCells(of: table, shape) != nil else { return nil }
        // Until those rows are sent, their clocks do not show which cells were written.
        guard try !UnsentRows.mayExist(in: table, connection) else {
            state.isIncomplete = true
            return nil
        }
        var result: (events: [String], failure: String?) = ([], nil)
        try changeDerivedData(owner, as: shape.derivedWork) { () throws(StoreError) in
            // Beginning the transaction may have reloaded the catalog.
            let hasIndex = try DerivedData(connection).indexes.contains { $0.table === shape.name }
            guard let table = catalog.table(named: shape.name), let cells = UnwrittenCells(of: table, shape, hasDerivedIndex: hasIndex)
            else { return }
            result = try cells.write(replica.clocks)
        }
        for event in result.events { state.record(event) }
        return result.failure
    }

    /// Converts the held originals again, as a host that joins now would. Returns the cause of a failure.
    private func convertAgain(_ shape: TableShape, _ owner: some TransactionOwner) throws(StoreError) -> String? {
        guard catalog.table(named: shape.name)?.mayHaveHeld == true else { return nil }
        do throws(StoreError) {
            try changeDerivedData(owner) { () throws(StoreError) in
                guard let table = catalog.table(named: shape.name) else { return }
                try HeldValueRetrier(replica: replica).reapplyHeld(table: table, columns: table.columns.map(\.name))
            }
            return nil
        } catch {
            guard !error.isFatal else { throw error }
            return error.description
        }
    }

    private func stamp(_ owner: some TransactionOwner) throws(StoreError) {
        guard !state.isIncomplete else { return }
        do throws(StoreError) {
            try owner.write(changesMemory: false) { () throws(StoreError) in
                try DerivedStamp.write(connection, replica.actor, generation: generation)
            }
        } catch {
            // Without the stamp, the next start rebuilds again.
            guard error.isOutOfResources else { throw error }
        }
    }

    /// Runs a transaction that creates no version, in bounded memory.
    private func changeDerivedData(_ owner: some TransactionOwner, as work: GuardedWork? = nil, _ body: () throws(StoreError) -> Void)
        throws(StoreError)
    {
        state.isRebuilding = true
        defer { state.isRebuilding = false }
        func run() throws(StoreError) {
            try owner.write(changesMemory: true) { () throws(StoreError) in
                replica.context.setCapturing(false)
                // Shadow tables and sorted runs have derived data too, and triggers do not report its changes.
                if try RebuildJournal(connection).cancelAll() { replica.schemaWork.mayHaveCleanup = true }
                try body()
                if try connection.integer("PRAGMA schema_version") != catalog.schemaVersion { try replica.reloadCatalog() }
                // Subscriptions may have results that came from stale data.
                replica.context.recorder?.hasForeignChanges = true
                replica.context.setCapturing(true)
            }
        }
        try replica.guarding(work) { () throws(StoreError) in try owner.withBoundedMemory(run) }
    }
}

extension StoreError {
    fileprivate var isOutOfResources: Bool { isOutOfSpace || isOutOfMemory }
    fileprivate var isQuarantined: Bool { detail?.kind == .notPossibleNow }
}
