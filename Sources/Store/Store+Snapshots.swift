import PatinaCore

/// The snapshots that a store is receiving or sending.
struct SnapshotTransfers {
    var incoming: IncomingSnapshot?
    /// Why the last incoming snapshot was abandoned. Tasks that were already queued get this error.
    var refusal: StoreError?
    /// Set only when the writer produces snapshots itself, as in a simulation.
    var source: SnapshotExporter?
}

/// Snapshot transfer (`docs/internals/anti-entropy.md`).
///
/// A snapshot consists of rows and clocks rather than pages. They are written into the local tables, with local ids, in ordinary
/// transactions. The local schema and identity therefore stay, and no SQL from the sender is executed.
extension Store {
    /// Performs a task of a snapshot transfer. It throws only fatal storage errors.
    func carryOut(_ task: SnapshotTask) throws(StoreError) -> SnapshotResult {
        do throws(StoreError) {
            switch task {
            case .assess:
                try SnapshotTransaction(backlog, self).checkInstallable()
                return .facts(try SnapshotShapes(replica: replica).estimate(beside: location))
            case .write(let offset, let bytes):
                do throws(StoreError) { try take(bytes, at: offset) } catch {
                    dropIncomingSnapshot(because: error)
                    throw error
                }
            case .install:
                defer { dropIncomingSnapshot() }
                guard let copy = snapshots.incoming else {
                    throw snapshots.refusal ?? .snapshotRefused("the snapshot could not be written completely")
                }
                return .installed(try install(copy))
            case .dropTaken: dropIncomingSnapshot()
            case .estimate, .make, .read, .dropMade:
                try refreshStaleMemory()
                let source = snapshots.source ?? SnapshotExporter(location, options)
                snapshots.source = source
                return source.perform(task, writer: clocks)
            }
            return .done
        } catch {
            if error.isFatal { throw error }
            return .refused(error.description)
        }
    }

    private func take(_ bytes: [UInt8], at offset: UInt64) throws(StoreError) {
        if offset == 0 {
            dropIncomingSnapshot()
            snapshots.incoming = IncomingSnapshot(beside: location)
        }
        guard let copy = snapshots.incoming, copy.count == offset else {
            throw snapshots.refusal ?? .snapshotRefused("the snapshot's bytes before offset \(offset) were not written")
        }
        try copy.append(bytes, to: SnapshotTransaction(backlog, self)) { (head) throws(StoreError) in
            try SnapshotSchema(replica: replica).conform(to: head, self)
            guard !options.builtIn.isEmpty || head.declarations != nil else { return }
            try createBuiltInTables(head.tables.map(\.name))
            // A schema file may define a built-in table differently, which the shape of the request did not show.
            try catalog.checkTables(of: head, options.builtIn)
        }
    }

    func dropIncomingSnapshot(because refusal: StoreError? = nil) {
        if snapshots.incoming?.prefix != nil { replica.schemaWork.mayHaveCleanup = true }
        // Migrations are deferred while the tables must stay as they are.
        if isTakingSharedSnapshot, backlog.deferred.versions > 0 { replica.schemaWork.schemaChanged() }
        (snapshots.incoming, snapshots.refusal) = (nil, refusal)
    }

    /// Installs a complete snapshot, and returns the versions that the ledger has gained. After an error, no row has changed.
    private func install(_ copy: IncomingSnapshot) throws(StoreError) -> [LedgerChange] {
        guard let head = copy.head else { throw .damagedSnapshot("it has no manifest") }
        try writePostponedRanges()
        let (before, transaction) = (ledger, SnapshotTransaction(backlog, self))
        func run() throws(StoreError) {
            try transaction.writeSnapshot(head) { () throws(StoreError) in
                try transaction.replaceRows(by: copy, head)
                guard ledger.covers(before) else { throw .snapshotRefused("the versions that the snapshot lacks could not be kept") }
                context.recorder?.hasForeignChanges = true
            }
        }
        if canBoundMemory, !copy.staged.isEmpty {
            // Building the indexes reads and sorts whole tables.
            try connection.execute("PRAGMA mmap_size = 0")
            defer { try? connection.execute("PRAGMA mmap_size = \(Connection.mappedBytes)") }
            try sparingMemory(orFails: true, run)
        } else {
            try run()
        }
        (keyLists, tombstones) = (KeyListCollector(), TombstoneCollector(openedAt: tombstones.openedAt))
        catchUp.begin(options)
        replica.clusterRecordRevision += 1
        replica.noticeSchemaRecords()
        // The rows may include those of a migration.
        if replica.shared.isActive { replica.countMigration() }
        // The changes must be returned even if this fails. The next merge reads the pauses again.
        if catalog.hasPauses { try? replica.readPauses() }
        return ledger.actors.flatMap { actor in
            (ledger[actor]?.complete ?? IntervalSet()).subtracting(before[actor]?.complete ?? IntervalSet()).ranges.map {
                LedgerChange.completed(actor, versions: $0)
            }
        }
    }
}
