import PatinaCore

/// Turns the changes that a local transaction has captured into a version: it writes the row clocks and the key list, and builds the chunks
/// for broadcast. It works inside the open transaction, right before the commit.
final class LocalVersionWriter {
    let replica: ReplicaState
    private let connection: Connection
    private let context: CaptureContext
    /// Set only by the simulator.
    @exclusivity(unchecked) var chaos = Chaos()
    /// The held values that the current transaction has overwritten.
    private var forgottenHeld = HeldTotals()

    init(_ replica: ReplicaState) {
        self.replica = replica
        connection = replica.connection
        context = replica.context
    }

    /// Turns the captured changes into a version with clocks, a key list and chunks. The caller commits.
    ///
    /// - Parameter areNew: false for rows that were written at an unknown earlier time, and so must not count as the latest writes.
    func flush(_ results: [StatementResult], areNew: Bool = true) throws(StoreError) -> TransactionOutcome {
        try context.watcher?.transactionEnds()
        let wall = replica.options.wallClock()
        let timestamp = replica.clock.tick(wall: wall)
        var outcome = TransactionOutcome(results: results, version: nil, timestamp: timestamp, chunks: [])
        forgottenHeld = HeldTotals()
        if !context.buffer.isEmpty {
            let next = try replica.nextVersion()
            replica.tally?.enter(site: replica.ownSite, timestamp)
            context.setCapturing(false)
            let chunkBytes = replica.options.limits.chunkBytes / (chaos.point(.chunksSmall) ? 16 : 1)
            let stamp = areNew && replica.catalog.hasStampedTables ? WriteStamp(replica.clock, wall: wall) : nil
            // A transaction this large would fill the overlay by itself, so its clocks go straight to their tables.
            if context.buffer.events.count > overlayLimit / 4 {
                try flushInParts(next, stamp, chunkBytes: chunkBytes, &outcome)
            } else {
                try flushAtOnce(next, stamp, chunkBytes: chunkBytes, &outcome)
            }
            context.setCapturing(true)
            if !replica.pauses.active.isEmpty { PauseMark.add(to: &outcome.chunks, of: replica.pauses.active) }
        }
        context.isFlushed = true
        return outcome
    }

    private func flushAtOnce(
        _ next: UInt64, _ stamp: WriteStamp?, chunkBytes: Int, _ outcome: inout TransactionOutcome
    ) throws(StoreError) {
        let clocks = replica.clocks
        var folder = TransactionFolder(
            context.buffer, tables: replica.catalog.tables, clocks: clocks, site: replica.ownSite, version: next,
            marksInsertions: replica.options.forgetsDeletions || replica.catalog.isShared,
            marksUnclearInserts: replica.options.updatesAwaitInserts)
        let folded = try folder.fold(stamp: stamp)
        try date(&outcome, after: folded.replacedVersions)
        if chaos.point(.foldedEarly) { try clocks.flushOverlay() } else { try flushOverlayIfNeeded(rows: folded.rows.count) }
        let writer = TransactionWriter(
            buffer: context.buffer, folded: folded, tables: replica.catalog.tables, clocks: clocks, chunkBytes: chunkBytes, logsClocks: true
        )
        guard let written = try writer.writeClocks(replica.tally) else { return }
        try forgetHeld(overwrittenBy: folded)
        let keys: [UInt8]
        if folded.rows.count > KeyPages.rowLimit {
            var pages = KeyPageWriter(connection, site: replica.ownSite, version: next)
            try writer.listKeys(in: &pages)
            keys = pages.finish()
        } else {
            keys = writer.listKeys()
        }
        try insertVersion(next, lastSequence: written.lastSequence, keys: keys, clocks: written.clocks, &outcome)
        outcome.chunks = writer.makeChunks(actor: replica.actor, timestamp: outcome.timestamp, lastSequence: written.lastSequence)
        // The overlay is updated last, when only the commit can still fail.
        try take(written.clocks, of: Bookkeeping.versionID(replica.ownSite, next))
    }

    /// With a tombstone retention, peers ignore a deletion that is dated long before its row (`TombstoneWindow`). The hybrid clock is left
    /// alone, also after a restart, so that one host's fast clock does not spread to every host that deletes one of its rows.
    private func date(_ outcome: inout TransactionOutcome, after versions: [Int64]) throws(StoreError) {
        for id in versions {
            guard let written = try Bookkeeping.readTimestamp(connection, id: id), written > outcome.timestamp else { continue }
            outcome.timestamp = written.postdated
        }
    }

    private func insertVersion(
        _ next: UInt64, lastSequence: UInt64, keys: [UInt8], clocks: [UInt8]?, _ outcome: inout TransactionOutcome
    ) throws(StoreError) {
        try Bookkeeping.insertVersion(
            connection, site: replica.ownSite, version: next, timestamp: outcome.timestamp, lastSequence: lastSequence, keys: keys,
            clocks: clocks)
        if replica.unwritten.ownVersions >= UnwrittenRanges.ownVersionLimit { try replica.unwritten.writeOwn(replica.rangeTarget) }
        outcome.version = next
    }

    /// The overlay's size in bytes at which it is flushed, regardless of the number of clocks.
    private static var overlayByteLimit: Int { 8 << 20 }

    private func take(_ log: [UInt8]?, of id: Int64) throws(StoreError) {
        guard let log else { return replica.overlay.took(id, logBytes: nil) }
        do { try ClockLog.replay(log, of: id, into: replica.overlay) } catch {
            throw .corrupt(message: "a clock log that was just written cannot be read: \(error.reason)")
        }
    }

    /// Brings memory up to date after the commit.
    func committed(_ outcome: TransactionOutcome) {
        if outcome.isRepeated { return }
        context.buffer.clear()
        guard let version = outcome.version else { return }
        replica.catalog.held.subtract(forgottenHeld)
        forgottenHeld = HeldTotals()
        replica.ledger.apply(.completed(replica.actor, versions: version...version))
        replica.unwritten.ownVersions += 1
    }

    /// Writes a large transaction part by part: each part's clocks and chunks are finished before the next part is read. Memory use thus
    /// stays close to the size of the capture buffer.
    private func flushInParts(
        _ next: UInt64, _ stamp: WriteStamp?, chunkBytes: Int, _ outcome: inout TransactionOutcome
    ) throws(StoreError) {
        let (buffer, clocks) = (context.buffer, replica.clocks)
        try clocks.flushOverlay()
        var keys = KeyPageWriter(connection, site: replica.ownSite, version: next)
        var cutter = ChunkCutter(
            actor: replica.actor, version: next, timestamp: outcome.timestamp, lastSequence: CellRun.counterLimit - 1, from: 0,
            chunkBytes: chunkBytes)
        var (sequence, last): (UInt64, UInt64?) = (0, nil)
        for part in buffer.parts(of: KeyPages.pageRows) {
            var folder = TransactionFolder(
                buffer, part, from: sequence, tables: replica.catalog.tables, clocks: clocks, site: replica.ownSite, version: next,
                marksInsertions: replica.options.forgetsDeletions || replica.catalog.isShared,
                marksUnclearInserts: replica.options.updatesAwaitInserts)
            let folded = try folder.fold(stamp: stamp)
            try date(&outcome, after: folded.replacedVersions)
            sequence = folded.nextSequence
            let writer = TransactionWriter(
                buffer: buffer, folded: folded, tables: replica.catalog.tables, clocks: clocks, chunkBytes: chunkBytes, logsClocks: false)
            guard let written = try writer.writeClocks(replica.tally) else { continue }
            last = written.lastSequence
            try forgetHeld(overwrittenBy: folded)
            try writer.listKeys(in: &keys)
            writer.addRows(to: &cutter)
        }
        guard let last else { return }
        cutter.finish(at: last)
        try insertVersion(next, lastSequence: last, keys: keys.finish(), clocks: nil, &outcome)
        outcome.chunks = cutter.chunks(endingAt: last)
        for index in outcome.chunks.indices { outcome.chunks[index].timestamp = outcome.timestamp }
        try take(nil, of: Bookkeeping.versionID(replica.ownSite, next))
    }

    /// Deletes the held values that the transaction has overwritten, or whose rows it has deleted. `committed` updates the totals.
    private func forgetHeld(overwrittenBy folded: FoldedTransaction) throws(StoreError) {
        // Converted values are not counted and have no effect once overwritten, so maintenance can remove them.
        guard replica.catalog.held.values > 0 else { return }
        let cells = HeldCells(clocks: replica.clocks)
        for row in folded.rows {
            let table = replica.catalog.tables[row.table]
            guard table.mayHaveHeld else { continue }
            let key = Array(context.buffer.bytes[row.key])
            // A deletion or an insertion overwrites all cells of the row.
            if row.freshSequence != nil || row.sentinel.map(folded.wrote) ?? false {
                forgottenHeld.add(try cells.remove(from: table.id, key: key))
                continue
            }
            for cell in row.cells where folded.wrote(cell.clock) {
                forgottenHeld.add(try cells.remove(cell.clock.column, from: table, key: key))
            }
        }
    }

    /// The most clocks that the overlay may hold.
    private var overlayLimit: Int { replica.options.scale.unfoldedClocks }

    /// The rows that a local transaction flushes while a pass is in progress. This is more than a small transaction adds.
    static var incrementalFlushRows: Int { 64 }

    /// Flushes the overlay before a transaction adds its clocks: not at all, by one step, or completely if it would overflow.
    private func flushOverlayIfNeeded(rows: Int) throws(StoreError) {
        if replica.overlay.weight + rows > overlayLimit || replica.overlay.bytes.count > Self.overlayByteLimit {
            try replica.clocks.flushOverlay()
        } else if replica.overlay.pass != nil || replica.overlay.weight > overlayLimit / 2
            || replica.overlay.bytes.count > Self.overlayByteLimit / 2
        {
            _ = try replica.clocks.flushStep(max(Self.incrementalFlushRows, 2 * rows))
        }
    }
}
