import PatinaCore

/// Versions that wait for the schema. Their chunks are buffered like those of versions in part, so that the ledger knows that they are
/// here: sync does not bring them again, and others can have them from us, byte for byte. What they wait for is a table or column that
/// we do not have yet, or the cells of one that the peer which they came from has dropped and we have not.
extension Store {
    /// Versions that wait for the schema, for cells that a peer had dropped, or for a paused table.
    public var waitingVersions: Int { waiting.versions }
    /// Bytes of their chunks.
    public var waitingBytes: Int { waiting.bytes }
    /// What they need: `unknown table t, unknown column u.c`; nil when nobody has looked yet.
    public var waitingReason: String? { waitingReasons.text }

    /// The sequence numbers that a chunk accounts for; nil: all of its range. A chunk that may lack cells which we want accounts for those
    /// that it has, so that the others are still asked for. Refuses a chunk that accounts for nothing.
    func claimed(by changeset: Changeset, of id: ChunkID) throws(MergeFailure) -> IntervalSet? {
        guard let first = wanted(changeset, of: id).first else { return nil }
        var claimed = IntervalSet()
        for row in changeset.rows {
            // In a table with columns such a sentinel stands for a cell that was dropped (`Table.current`).
            let isStandIn =
                row.causalLength == 1 && !(catalog.table(named: changeset.tables[row.table].name)?.columns.isEmpty ?? true)
            if let sentinel = row.sentinel, !isStandIn { claimed.insert(sentinel.sequence...sentinel.sequence) }
            for cell in row.cells { claimed.insert(cell.sequence...cell.sequence) }
        }
        claimed = claimed.intersection(IntervalSet(id.sequences))
        guard claimed.isEmpty else { return claimed }
        let name = first.column.isEmpty ? "table \(first.table)" : "column \(first.table).\(first.column)"
        throw .deferred("the peer has dropped \(name), of which cells are wanted here", .incomplete)
    }

    /// Counts a chunk that is about to be buffered, if its version waits, or begins to. Refuses it over the bounds.
    func countWaiting(_ chunk: Chunk, site: Int, reason: String?) throws(MergeFailure) {
        do throws(StoreError) {
            let known = waiting.versions > 0 ? try SchemaBookkeeping.waitingBytes(connection, site: site, version: chunk.id.version) : nil
            guard reason != nil || known != nil else { return }
            let fits =
                waiting.bytes + chunk.body.count <= options.limits.waitingBytes
                && (known != nil || waiting.versions < options.limits.waitingVersions)
            if let reason { waitingReasons.note(reason) }
            // Without a reason the version has waited and can be merged now: its rest has the bounds of any version in part.
            guard fits || reason == nil else {
                upkeepState.hasRefused = true
                throw .statementRefused(message: "\(reason ?? ""); \(waiting.versions) versions wait already", sql: "")
            }
            try SchemaBookkeeping.setWaiting(
                connection, site: site, version: chunk.id.version, bytes: (known ?? 0) + chunk.body.count)
            waiting.bytes += chunk.body.count
            if known == nil { waiting.versions += 1 }
        } catch {
            if case .statementRefused(let message, _) = error { throw .deferred(message, .noRoomToWait) }
            throw .store(error)
        }
    }

    /// The versions are complete, or empty.
    func stopWaiting(_ site: Int, _ versions: ClosedRange<UInt64>) throws(StoreError) {
        guard waiting.versions > 0 else { return }
        let gone = try SchemaBookkeeping.deleteWaiting(connection, site: site, versions)
        waiting = WaitingTotals(versions: waiting.versions - gone.versions, bytes: waiting.bytes - gone.bytes)
    }

    /// Remembers what a version that has just been merged lacks, so that it is not served as if it were whole. What we had not heard of
    /// before is taken as dropped from now on: the schema that has lost it is the newer one.
    func noteLost(_ names: Set<DroppedName>, site: Int, version: UInt64) throws(StoreError) {
        guard !names.isEmpty else { return }
        for name in names.sorted() {
            let id = try SchemaBookkeeping.noteDropped(connection, name, active: !catalog.has(name))
            if !catalog.has(name), catalog.dropped.insert(name).inserted { upkeepState.schemaChanged() }
            let table = catalog.has(name) ? SchemaBookkeeping.lackingFromOthers : 0
            try SchemaBookkeeping.addThin(connection, dropped: id, site: site, version...version, table: table)
        }
    }
}

extension ApplyBatch {
    /// Merges a version of many pieces one by one, if all are here and the schema fits them by now.
    private mutating func retrySeparately(site: Int, actor: ActorID, version: UInt64) throws(StoreError) -> Bool {
        let buffered = try Bookkeeping.readBuffered(store.connection, site: site, actor: actor, version...version, withBodies: false)
        let isLarge = Self.isLarge(pieces: buffered.count, bytes: buffered.reduce(0) { $0 + $1.bytes })
        guard isLarge, buffered.allSatisfy({ $0.claimed == nil }), let last = buffered.last?.chunk else { return false }
        var received = IntervalSet()
        for piece in buffered { received.insert(piece.chunk.id.sequences) }
        guard received.contains(0...last.id.lastSequence) else { return false }
        do throws(MergeFailure) {
            let pieces = VersionPieces([], buffered: buffered.map(\.chunk.id), site: site, store)
            return try finish(pieces, like: last, hadPartial: true)
        } catch {
            if case .store(let error) = error { throw error }
            return false
        }
    }

    /// Merges a version that waits, if the schema fits it by now. Otherwise what its chunks account for may have grown.
    mutating func retry(site: Int, version: UInt64) throws(StoreError) {
        let actor = store.sites.actors[site]
        guard store.crashGuard.admit(GuardedWork(actor, version: version)) else { return }
        if try retrySeparately(site: site, actor: actor, version: version) { return }
        let pieces = try Bookkeeping.readBuffered(store.connection, site: site, actor: actor, version...version, withBodies: true)
        guard let last = pieces.last?.chunk else { return }
        do throws(MergeFailure) {
            var assembled = AssembledVersion()
            var received = IntervalSet()
            var unknown: String?
            for piece in pieces {
                let changeset = try Self.decode(piece.chunk)
                var claimed = piece.claimed
                if claimed != nil, store.wanted(changeset, of: piece.chunk.id).isEmpty {
                    // What the chunk lacks is not wanted here any more.
                    claimed = nil
                    try inStore { () throws(StoreError) in try Bookkeeping.bufferChunk(store.connection, site: site, piece.chunk) }
                    store.ledger.apply(.buffered(piece.chunk.id))
                    changes.append(.buffered(piece.chunk.id))
                }
                for range in claimed?.ranges ?? [piece.chunk.id.sequences] { received.insert(range) }
                unknown =
                    try assembled.addKnown(changeset, of: piece.chunk.id, catalog: store.catalog, isWhole: claimed == nil) ?? unknown
            }
            if let unknown { store.waitingReasons.note(unknown) }
            guard unknown == nil, received.contains(0...last.id.lastSequence) else { return }
            try finish(&assembled, last, site, hadPartial: true)
        } catch {
            // It goes on waiting; a constraint that fails may hold once the schema changes again.
            if case .store(let error) = error { throw error }
            // Or it is a change of a row whose insertion waits as well, behind it.
            store.upkeepState.hasFailed = true
        }
    }
}

/// What versions wait for, each thing once.
struct WaitingReasons: Hashable {
    /// More than clusters have tables. Of more the last ones are told, so that none is left out for good.
    static let limit = 256

    private var reasons: [String] = []
    private(set) var text: String?

    mutating func note(_ reason: String) {
        guard !reasons.contains(reason), !reason.hasPrefix(PauseState.reason) else { return }
        if reasons.count == Self.limit { reasons.removeFirst() }
        reasons.append(reason)
        text = reasons.joined(separator: ", ")
    }
}
