import PatinaCore

/// The copies that a store has in hand.
struct StoreCopies {
    var taken: TakenCopy?
    /// Why the last one was dropped: tasks that were on their way by then are told.
    var refusal: StoreError?
    /// Only where the writer gives copies itself, as in a simulation.
    var source: CopySource?
}

/// Taking a copy of another node's database (`docs/internals/snapshot-transfer.md`).
///
/// A copy is rows and clocks, not pages: they go into the tables that are here, under the numbers that are given out here, in
/// transactions like any other. So schema, identity and all that is local stay without being carried over, and nothing of the giver's runs.
extension Store {
    /// Bound of the page cache, and of a sort, while a copy is written: that is hardly read again.
    private static let copyCacheKiB: Int64 = 16 << 10

    /// Throws only when the storage is broken.
    func carryOut(_ task: CopyTask) throws(StoreError) -> CopyResult {
        do throws(StoreError) {
            switch task {
            case .assess:
                try checkFitForCopy()
                return .facts(CopyFacts(shape: catalog.copyShape, room: SpoolBytes.room(beside: location)))
            case .write(let offset, let bytes):
                do throws(StoreError) { try take(bytes, at: offset) } catch {
                    dropTakenCopy(because: error)
                    throw error
                }
            case .install:
                defer { dropTakenCopy() }
                guard let copy = copies.taken else { throw copies.refusal ?? .noCopy("not all of the copy could be written") }
                return .installed(try install(copy))
            case .dropTaken: dropTakenCopy()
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

    private func take(_ bytes: [UInt8], at offset: UInt64) throws(StoreError) {
        if offset == 0 {
            dropTakenCopy()
            copies.taken = TakenCopy(beside: location)
        }
        guard let copy = copies.taken, copy.count == offset else {
            throw copies.refusal ?? .noCopy("bytes before byte \(offset) of the copy were not written")
        }
        try copy.append(bytes, to: self)
    }

    func dropTakenCopy(because refusal: StoreError? = nil) {
        if copies.taken?.prefix != nil { upkeepState.mayHaveCleanup = true }
        (copies.taken, copies.refusal) = (nil, refusal)
    }

    /// Runs a transaction that writes a copy, or a part of it, in memory that does not grow with that.
    func writeCopy<Result>(_ head: CopyHead, _ body: () throws(StoreError) -> Result) throws(StoreError) -> Result {
        if head.tables.contains(where: { $0.name == PauseSwitches.table }) { try makePauseTable() }
        let cache = try connection.integer("PRAGMA cache_size")
        if cache < -Self.copyCacheKiB { try connection.execute("PRAGMA cache_size = -\(Self.copyCacheKiB)") }
        defer { try? connection.execute("PRAGMA cache_size = \(cache)") }
        return try write(changesMemory: true) { () throws(StoreError) in
            guard crashGuard.admit(.snapshot) else { throw .noCopy("installing snapshots is quarantined") }
            context.setCapturing(false)
            defer { context.setCapturing(true) }
            return try body()
        }
    }

    /// Throws where replacing the rows would lose something, or do something else besides.
    private func checkFitForCopy() throws(StoreError) {
        try clocks.checkPlainForCopy()
        guard crashGuard.policy.takesSnapshots else { throw .noCopy("replicated rows have crashed this agent") }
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
    private func install(_ copy: TakenCopy) throws(StoreError) -> [LedgerChange] {
        guard let head = copy.head else { throw .damagedCopy("it has no head") }
        try writePostponedRanges()
        let before = ledger
        func run() throws(StoreError) {
            try writeCopy(head) { () throws(StoreError) in
                try replaceRows(by: copy, head)
                guard ledger.covers(before) else { throw .noCopy("versions that the copy lacks could not be kept") }
                context.recorder?.hasForeignChanges = true
            }
        }
        if canSpare, !copy.staged.isEmpty {
            // Indexes are made by reading and sorting whole tables.
            try connection.execute("PRAGMA mmap_size = 0")
            defer { try? connection.execute("PRAGMA mmap_size = \(Connection.mappedBytes)") }
            try sparingMemory(orFails: true, run)
        } else {
            try run()
        }
        maintenance = MaintenanceCursor()
        beginCatchingUp()
        // The node has to be told whatever happens now, and every merge looks again.
        if catalog.hasPauses { try? readPauses() }
        return ledger.actors.flatMap { actor in
            (ledger[actor]?.complete ?? IntervalSet()).subtracting(before[actor]?.complete ?? IntervalSet()).ranges.map {
                LedgerChange.completed(actor, versions: $0)
            }
        }
    }

    private func replaceRows(by copy: TakenCopy, _ head: CopyHead) throws(StoreError) {
        try checkFitForCopy()
        guard head.shape == catalog.copyShape else { throw .noCopy("the copy has other tables or columns") }
        var installer = try CopyInstaller(head, copy.spool, into: self)
        let given = try installer.versionsToTake()
        let kept = try readVersions(notAmong: given)
        try forgetRows(for: given)
        if !copy.staged.isEmpty {
            for table in copy.staged { try table.checkFit(catalog, connection) }
            try connection.spillingTogether { () throws(StoreError) in try StagedTable.handOver(copy.staged, connection) }
            try reloadCatalog()
            installer = try CopyInstaller(head, copy.spool, sites: installer.sites, into: self)
        }
        try connection.spillingTogether { () throws(StoreError) in try installer.run() }
        try reloadLedger()
        try merge(kept: kept.chunks, kept.empties)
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
