import CSQLite
import PatinaCore

/// Merges or buffers a batch of remote chunks inside the open transaction, and updates the ledger in memory as it goes. If the transaction
/// fails, the store reloads that state.
struct ApplyBatch {
    /// How a new batch can succeed where this one had to be rolled back.
    enum Retry {
        /// A version failed after some of its rows may have been written. Savepoints undo that version and keep the others.
        case withSavepoints
        /// A version that is not applied may have overwritten others of the group, so only the chunks that depend on none are safe.
        case withIndependentChunks
        /// The declarations of a version could not be put into force.
        case withoutSchemaChanges
    }

    let replica: ReplicaState
    let backlog: MergeBacklog
    let usesSavepoints: Bool
    /// How the versions with ties and the deferred versions have arrived, and how the current version has.
    let groupSource: WaitingUpdates.Source
    var source = WaitingUpdates.Source.alone
    var changes: [LedgerChange] = []
    private(set) var refused: [RefusedChunk] = []
    /// The versions that were deferred instead of merged, and those of their chunks that lack the cells of a dropped column.
    private(set) var deferred = VersionSets()
    private(set) var thin: [ChunkID] = []
    /// Set when the batch aborts its transaction. Nil after any other error, such as a failure of the storage.
    var suggestedRetry: Retry?
    /// The versions that became complete, by site.
    private(set) var completed: [(site: Int, versions: IntervalSet)] = []
    /// Each of them has a row in `__patina_versions`.
    private(set) var allHaveRows = true
    var schema = BatchSchemaChanges()

    init(_ backlog: MergeBacklog, usesSavepoints: Bool, source: WaitingUpdates.Source = .alone) {
        (replica, groupSource) = (backlog.replica, source)
        self.backlog = backlog
        self.usesSavepoints = usesSavepoints
    }

    /// Records how to retry, and returns the error to throw so that the transaction is rolled back.
    ///
    /// Callers decide by `suggestedRetry`, never by the error. The error has the reason for those that do not retry, such as the
    /// installation of a snapshot.
    private mutating func abort(_ reason: String, retry: Retry) -> StoreError {
        suggestedRetry = retry
        return .statementRefused(message: reason, sql: "")
    }

    /// The fast path for a version whose chunks all arrive together: it merges them without buffering. Returns false, without any change,
    /// when the chunks must be applied one by one.
    mutating func applyTogether(_ pieces: ArraySlice<Chunk>) throws(StoreError) -> Bool {
        guard !usesSavepoints, schema.postponed.isEmpty, let last = pieces.last,
            last.id.version <= replica.numbers.accepted(of: last.id.actor),
            last.id.lastSequence < CellRun.counterLimit, isUnknown(last.id), Self.areWhole(pieces, like: last.id),
            replica.crashGuard.admit(GuardedWork(last.id.actor, version: last.id.version))
        else { return false }
        source = pieces.contains(where: \.comesWithInserts) ? groupSource : .alone
        let isLarge = Self.isLarge(pieces: pieces.count, bytes: pieces.reduce(0) { $0 + $1.body.count })
        let inserted = isLarge ? nil : InsertedRows(pieces, catalog: replica.catalog)
        let updated =
            isLarge || inserted != nil || replica.connection.hasForeignTriggersOrStatistics
            ? nil : UpdatedRows(pieces, catalog: replica.catalog)
        guard inserted != nil || updated != nil || pieces.count > 1 else { return false }
        do throws(MergeFailure) {
            if isLarge {
                let site = try inStore { () throws(StoreError) in try replica.sites.makeOrdinal(of: last.id.actor, replica.connection) }
                if try mergeChunkByChunk(VersionPieces(pieces, buffered: [], site: site, backlog), like: last, hadPartial: false) {
                    return true
                }
            }
            var assembled = AssembledVersion()
            // The chunks are decoded only if no fast path fits.
            if inserted == nil, updated == nil, !assemble(pieces, &assembled) { return false }
            let site = try inStore { () throws(StoreError) in try replica.sites.makeOrdinal(of: last.id.actor, replica.connection) }
            if let inserted {
                try mergeInserted(inserted, pieces, last, site)
            } else if let updated {
                var merger = merger(for: last.timestamp, site: site, version: last.id.version)
                try UpdateMerger.merge(updated, updated.rows.indices, with: &merger)
                try recordMerged(merger, last, site, rows: updated.rows.count)
            } else {
                try mergeAssembled(&assembled, last, site, hadPartial: false)
            }
            return true
        } catch {
            switch error {
            case .store(let error): throw error
            case .unknown(let reason): throw abort(reason.description, retry: .withSavepoints)
            case .refused(let reason), .constraint(let reason, _), .deferred(let reason, _):
                // Rows were already written, so the batch starts over with savepoints, chunk by chunk.
                throw abort(reason, retry: .withSavepoints)
            }
        }
    }

    /// True when no chunk of this version is stored.
    private func isUnknown(_ id: ChunkID) -> Bool {
        guard let entry = replica.ledger[id.actor] else { return true }
        return !entry.isComplete(id.version) && (entry.partials.isEmpty || entry.partials[id.version] == nil)
    }

    private static func areWhole(_ pieces: ArraySlice<Chunk>, like id: ChunkID) -> Bool {
        if pieces.count == 1 { return id.isComplete }
        var received = IntervalSet()
        for piece in pieces { received.insert(piece.id.sequences) }
        return pieces.allSatisfy { $0.id.lastSequence == id.lastSequence } && received.contains(0...id.lastSequence)
    }

    /// Decodes and combines the chunks of a version. Returns false when they need the general path.
    private func assemble(_ pieces: ArraySlice<Chunk>, _ assembled: inout AssembledVersion) -> Bool {
        do throws(MergeFailure) {
            for piece in pieces {
                let changeset = try Self.decode(piece)
                guard try backlog.claimed(by: changeset, of: piece.id) == nil else { return false }
                try assembled.add(changeset, of: piece.id, catalog: replica.catalog, isWhole: true)
            }
            return true
        } catch {
            return false
        }
    }

    mutating func apply(_ chunk: Chunk) throws(StoreError) {
        // An earlier chunk of this batch may have covered it.
        if replica.ledger.contains(chunk.id) { return }
        guard replica.crashGuard.admit(GuardedWork(chunk.id.actor, version: chunk.id.version)) else {
            return refused.append(CrashGuard.refusal(of: chunk.id))
        }
        source = chunk.comesWithInserts ? groupSource : .alone
        do throws(MergeFailure) {
            try merge(chunk)
        } catch {
            switch error {
            case .unknown(let reason): refused.append(RefusedChunk(id: chunk.id, reason: reason.description))
            case .refused(let reason): refused.append(RefusedChunk(id: chunk.id, reason: reason))
            case .deferred(let reason, let cause): refused.append(RefusedChunk(id: chunk.id, reason: reason, cause: cause))
            case .constraint(let reason, let cause):
                guard usesSavepoints else { throw abort(reason, retry: .withSavepoints) }
                refused.append(RefusedChunk(id: chunk.id, reason: reason, cause: cause))
            case .store(let error): throw error
            }
        }
    }

    /// Retries the refused chunks. An update may have been refused only because its row's insertion came later in the batch.
    mutating func applyRefusedAgain(_ chunks: [Chunk]) throws(StoreError) {
        guard !refused.isEmpty, !completed.isEmpty else { return }
        let late = Set(refused.map(\.id))
        refused = []
        for chunk in chunks where late.contains(chunk.id) { try apply(chunk) }
    }

    /// Throws, which rolls the transaction back, when the group must not be committed without the versions that are not applied.
    mutating func checkWhole(_ group: VersionGroup, without excluded: [RefusedChunk]) throws(StoreError) {
        // The versions that could not be deferred may need the group's migration, so it cannot wait for them.
        if schema.wasBacklogFull, advancesMigration(with: group.chunks) { return }
        guard !group.isWhole(in: replica.ledger, despite: refused + excluded, thin: thin) else { return }
        throw abort("a version that is not applied may have overwritten other versions of the group", retry: .withIndependentChunks)
    }

    mutating func apply(_ empty: EmptyVersions) throws(StoreError) {
        let entry = replica.ledger[empty.actor]
        guard !(entry?.incomplete(in: empty.versions).isEmpty ?? false), replica.crashGuard.admit(.merges) else { return }
        let site = try replica.sites.makeOrdinal(of: empty.actor, replica.connection)
        let hasPartials = entry?.partials.keys.contains { empty.versions.contains($0) } ?? false
        if hasPartials {
            try Bookkeeping.deleteChunks(replica.connection, site: site, empty.versions)
            try backlog.removeDeferred(site, empty.versions)
        }
        complete(empty.actor, site, empty.versions, hasRow: false)
    }

    /// Writes the ledger ranges of this batch, and the postponed ones.
    func writeRanges() throws(StoreError) {
        try replica.unwritten.write(PostponedRanges.union(replica.unwritten.postponed.sites, completed), replica.rangeTarget)
    }

    /// Versions of the local actor are never postponed, because they determine its next version number.
    var isPostponable: Bool { !completed.isEmpty && completed.allSatisfy { $0.site != replica.ownSite } }

    mutating func complete(_ actor: ActorID, _ site: Int, _ versions: ClosedRange<UInt64>, hasRow: Bool) {
        if !hasRow { allHaveRows = false }
        if site == replica.ownSite { replica.refetchedVersions.insert(versions) }
        backlog.buffered.isExact = false
        if replica.catalog.isSearchDue { (replica.schemaWork.mayHaveCleanup, replica.catalog.isSearchDue) = (true, false) }
        replica.context.recorder?.endVersion(actor, versions.upperBound)
        replica.ledger.apply(.completed(actor, versions: versions))
        changes.append(.completed(actor, versions: versions))
        if let index = completed.firstIndex(where: { $0.site == site }) {
            completed[index].versions.insert(versions)
        } else {
            completed.append((site, IntervalSet(versions)))
        }
    }

    // MARK: One chunk

    private mutating func merge(_ chunk: Chunk) throws(MergeFailure) {
        let id = chunk.id
        let limit = replica.numbers.accepted(of: id.actor)
        guard id.version <= limit else { throw .refused("version \(id.version) is over the limit of \(limit)") }
        guard id.lastSequence < CellRun.counterLimit else { throw .refused("sequence number \(id.lastSequence) is over the limit") }
        let partial = replica.ledger[id.actor]?.partials[id.version]
        if let partial, partial.lastSequence != id.lastSequence {
            throw .refused("other chunks say that the version ends at sequence number \(partial.lastSequence)")
        }
        let postponement = schema.postponed.isEmpty ? nil : schema.postponed[ActorVersion(id.actor, id.version)]
        if !id.isComplete, postponement == nil, try mergeInsertedPiece(chunk, partial?.received ?? IntervalSet()) { return }
        let changeset = try Self.decode(chunk)
        let claimed = try backlog.claimed(by: changeset, of: id)
        var received = partial?.received ?? IntervalSet()
        for range in claimed?.ranges ?? [id.sequences] { received.insert(range) }
        var assembled = AssembledVersion()
        var unknown = try assembled.addKnown(changeset, of: id, catalog: replica.catalog, isWhole: claimed == nil) ?? postponement
        let site = try inStore { () throws(StoreError) in try replica.sites.makeOrdinal(of: id.actor, replica.connection) }
        if unknown == nil, received.contains(0...id.lastSequence), partial != nil, !(id.isComplete && claimed == nil) {
            if claimed == nil, try mergeLargeBuffered(chunk, site) { return }
            let buffered = try inStore { () throws(StoreError) in
                try Bookkeeping.readBuffered(replica.connection, site: site, actor: id.actor, id.version...id.version, withBodies: true)
            }
            for piece in buffered where unknown == nil {
                unknown = try assembled.addKnown(
                    try Self.decode(piece.chunk), of: piece.chunk.id, catalog: replica.catalog, isWhole: piece.claimed == nil)
            }
        }
        if let unknown {
            let isPartial = received.contains(0...id.lastSequence) ? false : try mayDeclare(unknown, chunk)
            try buffer(chunk, claimed, site, waitsFor: isPartial ? nil : unknown)
            return
        }
        guard received.contains(0...id.lastSequence) else {
            let isSeparate = claimed == nil && PieceRows(changeset, of: id, replica.catalog) != nil
            replica.separatePieces.note(id, site: site, replica.catalog, isSeparate: isSeparate)
            try buffer(chunk, claimed, site, waitsFor: claimed == nil ? nil : .schemaMismatch("cells that the peer has dropped"))
            return
        }
        try mergeAssembled(&assembled, chunk, site, hadPartial: partial != nil)
    }

    /// Whether the chunk's own version may declare what it lacks. A migration in transit is then partial like any large version, and the
    /// smaller limit on deferred versions does not apply.
    private func mayDeclare(_ lack: DeferralReason, _ chunk: Chunk) throws(MergeFailure) -> Bool {
        if case .pausedTable = lack { return false }
        let version = ActorVersion(chunk.id.actor, chunk.id.version)
        return try inStore { () throws(StoreError) in try IncomingDeclarations.begin(version, [chunk], replica) }
    }

    /// The fast path for a chunk that only inserts rows, which can be buffered without decoding. Returns false when it needs the general
    /// path.
    private mutating func mergeInsertedPiece(_ chunk: Chunk, _ known: IntervalSet) throws(MergeFailure) -> Bool {
        guard let inserted = InsertedRows([chunk], catalog: replica.catalog) else { return false }
        var received = known
        received.insert(chunk.id.sequences)
        let site = try inStore { () throws(StoreError) in try replica.sites.makeOrdinal(of: chunk.id.actor, replica.connection) }
        if received.contains(0...chunk.id.lastSequence) { return try mergeLargeBuffered(chunk, site) }
        replica.separatePieces.note(chunk.id, site: site, replica.catalog, isSeparate: inserted.areInOrder)
        try buffer(chunk, nil, site, waitsFor: nil)
        return true
    }

    /// Merges a large version whose other chunks are buffered, one chunk at a time, if that is possible.
    private mutating func mergeLargeBuffered(_ chunk: Chunk, _ site: Int) throws(MergeFailure) -> Bool {
        let buffered = try inStore { () throws(StoreError) in
            try Bookkeeping.readBuffered(
                replica.connection, site: site, actor: chunk.id.actor, chunk.id.version...chunk.id.version, withBodies: false)
        }
        let bytes = buffered.reduce(chunk.body.count) { $0 + $1.bytes }
        guard Self.isLarge(pieces: buffered.count, bytes: bytes), buffered.allSatisfy({ $0.claimed == nil }) else { return false }
        let pieces = VersionPieces([chunk], buffered: buffered.map(\.chunk.id), site: site, backlog)
        return try mergeChunkByChunk(pieces, like: chunk, hadPartial: true)
    }

    /// Merges a fully assembled version.
    mutating func mergeAssembled(_ assembled: inout AssembledVersion, _ chunk: Chunk, _ site: Int, hadPartial: Bool) throws(MergeFailure) {
        let version = chunk.id.version
        var hasRow = false
        try withSavepoint { (batch: inout ApplyBatch) throws(MergeFailure) in
            hasRow = try batch.writeRows(&assembled, chunk, site, hadPartial: hadPartial)
        }
        try inStore { () throws(StoreError) in
            if hadPartial { try backlog.removeDeferred(site, version...version) }
            try backlog.noteLost(assembled.lost, site: site, version: version)
        }
        complete(chunk.id.actor, site, version...version, hasRow: hasRow)
        replica.clock.observe(chunk.timestamp, wall: replica.options.wallClock())
    }

    /// Merges a version of inserted rows without decoding it, unless one of the rows already exists.
    private mutating func mergeInserted(_ inserted: InsertedRows, _ pieces: ArraySlice<Chunk>, _ last: Chunk, _ site: Int)
        throws(MergeFailure)
    {
        var merger = merger(for: last.timestamp, site: site, version: last.id.version)
        let done = try merger.insert(inserted, inserted.rows.indices)
        if done < inserted.rows.count {
            var assembled = AssembledVersion()
            guard assemble(pieces, &assembled) else { throw .refused("the chunks of a version do not fit each other") }
            // If a key occurs twice, the positions differ, so all rows are merged. Merging an inserted row again changes nothing.
            let rest = assembled.rows.count == inserted.rows.count ? assembled.rows[done...] : assembled.rows[...]
            for row in rest { try merger.merge(row.change, into: row.table, key: row.key, existence: row.existence) }
        }
        try recordMerged(merger, last, site, rows: inserted.rows.count)
    }

    /// Completes a version whose rows have all been merged.
    private mutating func recordMerged(_ merger: RowMerger, _ last: Chunk, _ site: Int, rows: Int) throws(MergeFailure) {
        if !merger.keys.isEmpty { try writeVersion(merger, last, site, rows: rows) }
        complete(last.id.actor, site, last.id.version...last.id.version, hasRow: !merger.keys.isEmpty)
        replica.clock.observe(last.timestamp, wall: replica.options.wallClock())
    }

    /// Writes the row of a merged version, and its key pages if it is large.
    private func writeVersion(_ merger: RowMerger, _ chunk: Chunk, _ site: Int, rows: Int) throws(MergeFailure) {
        try inStore { () throws(StoreError) in
            var stored = StoredVersion(
                actor: chunk.id.actor, site: site, version: chunk.id.version, timestamp: chunk.timestamp,
                lastSequence: chunk.id.lastSequence, keys: merger.keys.finish())
            if rows > KeyPages.rowLimit { stored.keys = try KeyPages.write(stored, clocks: replica.clocks) }
            try Bookkeeping.insertVersion(
                replica.connection, site: site, version: stored.version, timestamp: stored.timestamp, lastSequence: stored.lastSequence,
                keys: stored.keys)
        }
    }

    /// Buffers a chunk until the rest of its version arrives or the schema fits it.
    private mutating func buffer(_ chunk: Chunk, _ claimed: IntervalSet?, _ site: Int, waitsFor reason: DeferralReason?)
        throws(MergeFailure)
    {
        try backlog.countDeferred(chunk, site: site, reason: reason)
        if backlog.deferred.versions > 0 { backlog.waitingUpdates?.pending.noteBuffered(ActorVersion(chunk.id.actor, chunk.id.version)) }
        if reason == nil { try backlog.checkPartialLimit(for: chunk, site: site) }
        if reason != nil { deferred.insert(IntervalSet(chunk.id.versions), of: chunk.id.actor) }
        if claimed != nil { thin.append(chunk.id) }
        backlog.buffered.bytes += chunk.body.count
        let kept = try claimed.map { (claimed) throws(MergeFailure) in try joined(chunk, claimed, site) }
        try inStore { () throws(StoreError) in
            try Bookkeeping.bufferChunk(replica.connection, site: site, kept?.chunk ?? chunk, claimed: kept?.claimed)
        }
        for change in chunk.id.changes(claiming: claimed) {
            replica.ledger.apply(change)
            changes.append(change)
        }
    }

    /// Merges the rows of a version and deletes its buffered chunks. Returns true when the version got a row in `__patina_versions`.
    private func writeRows(_ version: inout AssembledVersion, _ chunk: Chunk, _ site: Int, hadPartial: Bool) throws(MergeFailure) -> Bool {
        version.sortForMerge()
        var merger = merger(for: chunk.timestamp, site: site, version: chunk.id.version)
        for row in version.rows { try merger.merge(row.change, into: row.table, key: row.key, existence: row.existence) }
        if hadPartial {
            try inStore { () throws(StoreError) in
                try Bookkeeping.deleteChunks(replica.connection, site: site, chunk.id.version...chunk.id.version)
            }
        }
        // A version that lost every cell has nothing to serve, and is recorded as complete and empty.
        let hasRow = !merger.keys.isEmpty || !version.lost.isEmpty
        if hasRow { try writeVersion(merger, chunk, site, rows: version.rows.count) }
        return hasRow
    }

    /// Creates the `RowMerger` for a version.
    func merger(for timestamp: HybridTimestamp, site: Int, version: UInt64) -> RowMerger {
        var merger = RowMerger(catalog: replica.catalog, clocks: replica.clocks, site: site, version: version)
        merger.reversesTies = replica.options.reversesTies
        merger.waits = backlog.waitingUpdates.map { ($0, source, timestamp) }
        merger.tally = replica.tally
        merger.tally?.enter(site: site, timestamp)
        if replica.options.forgetsDeletions {
            merger.times = TombstoneWindow.Times(wall: replica.options.wallClock(), written: timestamp.unixNanoseconds)
        }
        return merger
    }

    mutating func withSavepoint(_ body: (inout ApplyBatch) throws(MergeFailure) -> Void) throws(MergeFailure) {
        guard usesSavepoints else { return try body(&self) }
        let changes = replica.overlay.changes
        let mark = replica.context.recorder?.mark
        let (waiting, counted) = (backlog.deferred, replica.tally?.mark)
        try inStore { () throws(StoreError) in try replica.connection.statement("SAVEPOINT one_version").run() }
        do throws(MergeFailure) {
            try body(&self)
        } catch {
            // SQLite rolls back the whole transaction when the disk fills up while it spills pages.
            guard replica.connection.isInTransaction else { throw error }
            try inStore { () throws(StoreError) in
                try replica.connection.statement("ROLLBACK TO one_version").run()
                try replica.connection.statement("RELEASE one_version").run()
                if let mark { replica.context.recorder?.rollBack(to: mark) }
                backlog.deferred = waiting
                if let counted { replica.tally?.rollBack(to: counted) }
                try replica.restoreClocks(changes: changes)
                try replica.catalog.readHeld(replica.connection)
            }
            throw error
        }
        try inStore { () throws(StoreError) in try replica.connection.statement("RELEASE one_version").run() }
    }

    static func decode(_ chunk: Chunk) throws(MergeFailure) -> Changeset {
        do { return try ChangesetCodec.decode(chunk.body) } catch { throw .refused(error.reason) }
    }

    func inStore<Result>(_ body: () throws(StoreError) -> Result) throws(MergeFailure) -> Result {
        do { return try body() } catch { throw .store(error) }
    }
}
