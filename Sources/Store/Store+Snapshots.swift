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
    /// Throws only when the storage is broken.
    func carryOut(_ task: SnapshotTask) throws(StoreError) -> SnapshotResult {
        do throws(StoreError) {
            switch task {
            case .assess:
                try SnapshotTransaction(backlog, self).checkFitForCopy()
                return .facts(SnapshotEstimate(shape: catalog.copyShape, room: SpoolBytes.room(beside: location)))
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
        try copy.append(bytes, to: SnapshotTransaction(backlog, self))
    }

    func dropTakenCopy(because refusal: StoreError? = nil) {
        if copies.taken?.prefix != nil { replica.upkeepState.mayHaveCleanup = true }
        (copies.taken, copies.refusal) = (nil, refusal)
    }

    /// Returns what the ledger has gained. When anything fails, no row has changed.
    private func install(_ copy: TakenCopy) throws(StoreError) -> [LedgerChange] {
        guard let head = copy.head else { throw .damagedCopy("it has no head") }
        try writePostponedRanges()
        let (before, transaction) = (ledger, SnapshotTransaction(backlog, self))
        func run() throws(StoreError) {
            try transaction.writeCopy(head) { () throws(StoreError) in
                try transaction.replaceRows(by: copy, head)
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
        (keyLists, tombstones) = (KeyListCollector(), TombstoneCollector())
        catchUp.begin(options)
        // The node has to be told whatever happens now, and every merge looks again.
        if catalog.hasPauses { try? replica.readPauses() }
        return ledger.actors.flatMap { actor in
            (ledger[actor]?.complete ?? IntervalSet()).subtracting(before[actor]?.complete ?? IntervalSet()).ranges.map {
                LedgerChange.completed(actor, versions: $0)
            }
        }
    }
}
