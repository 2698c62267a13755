import PatinaProtocol

/// The copies that a store has in hand.
struct StoreCopies {
    var taken: CopySpool?
    /// Only where the writer gives copies itself, as in a simulation.
    var source: CopySource?
}

/// Taking a copy of another node's database (`docs/copies.md`).
///
/// A copy is rows and clocks, not pages: they go into the tables that are here, under the numbers that are given out here, in a
/// transaction like any other. So schema, identity and all that is local stay without being carried over, and nothing of the giver's runs.
extension Store {
    /// Bound of the page cache while a copy is installed: what it writes is hardly read again.
    private static let installingCacheKiB: Int64 = 48 << 10

    /// Throws only when the storage is broken.
    func carryOut(_ task: CopyTask) throws(StoreError) -> CopyResult {
        do throws(StoreError) {
            switch task {
            case .assess:
                try checkFitForCopy()
                return .facts(CopyFacts(shape: catalog.copyShape, room: CopySpool.room(beside: location)))
            case .write(let offset, let bytes):
                let spool = offset == 0 ? try CopySpool(beside: location) : copies.taken
                copies.taken = nil
                guard let spool, spool.count == offset else { throw .noCopy("bytes before byte \(offset) of the copy were not written") }
                try spool.append(bytes)
                copies.taken = spool
            case .install:
                guard let spool = copies.taken else { throw .noCopy("not all of the copy could be written") }
                copies.taken = nil
                return .installed(try install(copy: spool))
            case .dropTaken: copies.taken = nil
            case .estimate, .make, .read, .dropMade:
                try refreshStaleMemory()
                let source = copies.source ?? CopySource(location, options)
                copies.source = source
                return source.perform(task, writer: clocks)
            }
            return .done
        } catch {
            if error.isFatal { throw error }
            return .refused(error.description)
        }
    }

    /// Throws where replacing the rows would lose something, or do something else besides.
    private func checkFitForCopy() throws(StoreError) {
        try clocks.checkPlainForCopy()
        guard !isPausing else { throw .noCopy("a table is paused") }
        let listing = try SchemaListing(connection)
        for table in catalog.tables {
            guard let shape = try listing.shape(of: table.name), shape.replicatedColumns.count == table.columns.count,
                shape.triggers.isEmpty
            else { throw .noCopy("another program has added a column or a trigger to table \(table.name)") }
            // Should the giver lack such a deletion, nothing here could tell it any more.
            guard try CollectedTombstones(of: table, connection).length == 0 else {
                throw .noCopy("deletions of table \(table.name) were forgotten here")
            }
        }
    }

    /// Returns what the ledger has gained. When anything fails, no row has changed.
    private func install(copy spool: CopySpool) throws(StoreError) -> [LedgerChange] {
        var start = CopySpool.Place()
        let (kind, block) = try spool.block(at: &start)
        guard kind == .head else { throw .damagedCopy("it has no head") }
        let head: CopyHead
        do throws(MalformedInput) { head = try CopyHead(block: block) } catch { throw .damagedCopy(error.reason) }
        if head.tables.contains(where: { $0.name == PauseSwitches.table }) { try makePauseTable() }
        try writePostponedRanges()
        let cache = try connection.integer("PRAGMA cache_size")
        if cache < -Self.installingCacheKiB { try connection.execute("PRAGMA cache_size = -\(Self.installingCacheKiB)") }
        defer { try? connection.execute("PRAGMA cache_size = \(cache)") }
        let before = ledger
        try write(changesMemory: true) { () throws(StoreError) in
            try checkFitForCopy()
            guard head.shape == catalog.copyShape else { throw .noCopy("the copy has other tables or columns") }
            context.setCapturing(false)
            var installer = try CopyInstaller(head, spool, from: start, into: self)
            let given = try installer.versionsToTake()
            let kept = try readVersions(notAmong: given)
            try forgetRows(for: given)
            try connection.spillingTogether { () throws(StoreError) in try installer.run() }
            try reloadLedger()
            try merge(kept: kept.chunks, kept.empties)
            guard ledger.covers(before) else { throw .noCopy("versions that the copy lacks could not be kept") }
            context.recorder?.hasForeignChanges = true
            context.setCapturing(true)
        }
        maintenance = MaintenanceCursor()
        // The node has to be told whatever happens now, and every merge looks again.
        if catalog.hasPauses { try? readPauses() }
        return ledger.actors.flatMap { actor in
            (ledger[actor]?.complete ?? IntervalSet()).subtracting(before[actor]?.complete ?? IntervalSet()).ranges.map {
                LedgerChange.completed(actor, versions: $0)
            }
        }
    }

    /// What is left of the complete versions that a copy lacks, as a peer would be sent it. What has overwritten the rest of them is among
    /// them, or in the copy.
    ///
    /// - Parameter given: by site.
    private func readVersions(notAmong given: [IntervalSet]) throws(StoreError) -> (chunks: [Chunk], empties: [EmptyVersions]) {
        var wants: [ReadRequest.Want] = []
        for (site, actor) in sites.actors.enumerated() {
            wants += (ledger[actor]?.complete.subtracting(given[site]).ranges ?? []).map { .versions(actor, $0) }
        }
        var (chunks, empties, bytes): ([Chunk], [EmptyVersions], Int) = ([], [], 0)
        let reader = VersionReader(clocks: clocks, limits: options.limits)
        while !wants.isEmpty {
            let answer = try reader.answer(ReadRequest(wants: wants, byteLimit: options.limits.syncRequestBytes))
            guard case .read(let more, let gone, let remaining) = answer else { preconditionFailure("a read is answered by what was read") }
            chunks += more
            empties += gone
            wants = remaining
            bytes += more.reduce(0) { $0 + $1.body.count + MemoryLayout<Chunk>.size }
            guard bytes <= options.limits.heldBytes else {
                throw .noCopy("this node has more than \(options.limits.heldBytes) bytes of versions that the copy lacks")
            }
        }
        // They are served newest first. Where deletions were forgotten, a change is refused before the insertion of its row.
        chunks.sort { (one: Chunk, other: Chunk) -> Bool in
            if one.timestamp != other.timestamp { return one.timestamp < other.timestamp }
            if one.id.actor != other.id.actor { return one.id.actor < other.id.actor }
            if one.id.version != other.id.version { return one.id.version < other.id.version }
            return one.id.sequences.lowerBound < other.id.sequences.lowerBound
        }
        return (chunks, empties)
    }

    /// Takes away what complete versions have left, and notes those of the copy in their place. Parts of other versions stay.
    private func forgetRows(for given: [IntervalSet]) throws(StoreError) {
        let names = catalog.tables.flatMap { [$0.name, $0.clockTable, $0.tombstoneTable] }
        for name in names + ["__patina_versions", "__patina_key_pages", "__patina_ledger"] {
            try connection.execute("DELETE FROM \(quoted(name))")
        }
        for (site, versions) in given.enumerated() {
            let hasParts = ledger[sites.actors[site]]?.partials.isEmpty == false
            for range in versions.ranges {
                try Bookkeeping.writeRange(connection, site: site, range)
                guard hasParts else { continue }
                try Bookkeeping.deleteChunks(connection, site: site, range)
                try stopWaiting(site, range)
            }
        }
        // Readers let go of the clocks that were not folded when they see this move.
        let folded = Bookkeeping.versionID(ownSite, max(ledger.head(of: actor), given[ownSite].max ?? 0))
        try Bookkeeping.writeMeta(connection, "folded", folded)
        overlay.restart(at: folded)
    }

    private func merge(kept chunks: [Chunk], _ empties: [EmptyVersions]) throws(StoreError) {
        var batch = ApplyBatch(store: self, usesSavepoints: false)
        var rest = chunks[...]
        while let chunk = rest.first {
            let pieces = rest.prefix { $0.id.actor == chunk.id.actor && $0.id.version == chunk.id.version }
            rest = rest.dropFirst(pieces.count)
            if try batch.applyTogether(pieces) { continue }
            for piece in pieces { try batch.apply(piece) }
        }
        for empty in empties { try batch.apply(empty) }
        try batch.applyRefusedAgain(chunks)
        if let refused = batch.refused.first { throw .noCopy("version \(refused.id) does not go with the copy: \(refused.reason)") }
        try batch.writeRanges()
    }
}
