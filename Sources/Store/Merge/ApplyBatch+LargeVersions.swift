import PatinaCore

/// Merges large versions chunk by chunk, in bounded memory.
extension ApplyBatch {
    /// A version with fewer chunks is assembled in memory, which is simpler and reads each chunk only once.
    static let separatePieces = 12
    /// So is only a version of at most this size, because assembling holds several copies of it.
    static let assembledBytes = 1 << 20

    /// Whether a version should be merged chunk by chunk, if possible.
    static func isLarge(pieces: Int, bytes: Int) -> Bool { pieces >= separatePieces || bytes > assembledBytes }

    /// Merges a complete version chunk by chunk, with only one chunk in memory. Returns false, without any change, when the chunks must be
    /// assembled first.
    /// - Parameter last: any of the chunks, for the version's metadata.
    mutating func mergeChunkByChunk(_ pieces: VersionPieces, like last: Chunk, hadPartial: Bool) throws(MergeFailure) -> Bool {
        guard try pieces.areSeparate(for: replica.catalog) else { return false }
        let (site, version) = (pieces.site, last.id.version)
        var hasRow = false
        try withSavepoint { (batch: inout ApplyBatch) throws(MergeFailure) in
            let replica = batch.replica
            var merger = batch.merger(for: last.timestamp, site: site, version: version)
            var keys = KeyPageWriter(replica.connection, site: site, version: version)
            try pieces.read { (chunk) throws(MergeFailure) in try Self.merge(chunk, &merger, &keys, replica.catalog) }
            hasRow = !keys.isEmpty
            try batch.inStore { () throws(StoreError) in
                if hadPartial { try Bookkeeping.deleteChunks(replica.connection, site: site, version...version) }
                guard hasRow else { return }
                try Bookkeeping.insertVersion(
                    replica.connection, site: site, version: version, timestamp: last.timestamp, lastSequence: last.id.lastSequence,
                    keys: keys.finish())
            }
        }
        if hadPartial { try inStore { () throws(StoreError) in try backlog.removeDeferred(site, version...version) } }
        replica.separatePieces.forget(version, site: site)
        complete(last.id.actor, site, version...version, hasRow: hasRow)
        replica.clock.observe(last.timestamp, wall: replica.options.wallClock())
        return true
    }

    private static func merge(
        _ chunk: Chunk, _ merger: inout RowMerger, _ keys: inout KeyPageWriter, _ catalog: Catalog
    ) throws(MergeFailure) {
        let inserted = InsertedRows([chunk], catalog: catalog)
        if inserted == nil, !merger.clocks.connection.hasForeignTriggersOrStatistics, let updated = UpdatedRows([chunk], catalog: catalog) {
            for start in stride(from: 0, to: updated.rows.count, by: KeyPages.pageRows) {
                try UpdateMerger.merge(updated, start..<min(updated.rows.count, start + KeyPages.pageRows), with: &merger)
                do { try keys.add(merger.takeKeys(), first: updated.sequences(of: start).lowerBound) } catch { throw .store(error) }
            }
            return
        }
        // The chunk is decoded only if the fast path does not fit.
        var decoded: PieceRows?
        let count: Int
        if let inserted {
            count = inserted.rows.count
        } else {
            decoded = PieceRows(chunk, catalog)
            count = decoded?.rows.count ?? 0
        }
        var start = 0
        while start < count {
            let end = min(count, start + KeyPages.pageRows)
            var done = start
            if let inserted { done += try merger.insert(inserted, start..<end) }
            if done < end, decoded == nil { decoded = PieceRows(chunk, catalog) }
            for index in done..<end {
                guard let row = decoded?.rows[index] else { throw .refused("a piece of a version changed while it was merged") }
                try merger.merge(row.change, into: row.table, key: row.key)
            }
            let list = merger.takeKeys()
            let first = inserted?.rows[start].sequence ?? decoded?.rows[start].first ?? 0
            do { try keys.add(list, first: first) } catch { throw .store(error) }
            start = end
        }
    }
}
