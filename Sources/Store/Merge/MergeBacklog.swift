import PatinaCore

/// The versions that have arrived but cannot be merged yet, and the limits on them.
///
/// A *partial* version lacks some of its chunks. A *deferred* version needs a table or column that the schema lacks, a table that is
/// paused, or cells that its sender had dropped. The chunks of both kinds are stored in `__patina_chunks` and entered in the ledger, so
/// sync does not fetch them again and peers can read them from this node unchanged.
final class MergeBacklog {
    let replica: ReplicaState
    /// The totals of the deferred versions, equal to what is on disk.
    var deferred = DeferredTotals()
    /// Why the versions are deferred, as far as they were examined since the start or the last schema change.
    var deferralReasons = DeferralReasons()
    /// The size of all stored chunks.
    var buffered = BufferedBytes()
    var courtesy = MergeCourtesy()
    /// Nil only while the store is being opened.
    var follower: (any DeclarationFollower)?
    /// A group has ever stopped waiting for deferred versions because of their age.
    var hasWaivedOverdue = false
    /// The last deferred version that fitted the schema, but changed a row whose tombstone has expired.
    var outdated: (actor: ActorID, version: UInt64)?
    /// Nil unless `StoreOptions.updatesAwaitInserts`.
    let waitingUpdates: WaitingUpdates?
    private var lacked = MissingCellTimeouts()

    private var connection: Connection { replica.connection }
    private var catalog: Catalog { replica.catalog }

    init(_ replica: ReplicaState) {
        self.replica = replica
        waitingUpdates = replica.options.updatesAwaitInserts ? WaitingUpdates(replica) : nil
    }

    func reload() throws(StoreError) {
        deferred = try SchemaBookkeeping.readDeferredTotals(connection)
        buffered = BufferedBytes()
    }

    // MARK: Deferred versions

    /// The writer of `outdated`, while that version is still deferred.
    var outdatedWriter: ActorID? { outdated.flatMap { replica.ledger.isComplete($0.actor, $0.version) ? nil : $0.actor } }

    /// So many versions wait for declarations of the shared schema that further ones are refused.
    var isFullForSharedSchema: Bool {
        guard replica.shared.isActive, deferred.versions > 0, replica.pauses.active.isEmpty else { return false }
        return replica.schemaWork.hasRefused || deferred.versions >= replica.options.limits.waitingVersions
            || deferred.bytes + replica.options.limits.chunkBytes > replica.options.limits.waitingBytes
    }

    /// The sequence numbers that a chunk accounts for; nil means its whole range. A chunk that may lack cells which this node needs
    /// accounts only for the cells that it has, so that sync still requests the others. A chunk that accounts for nothing is refused.
    func claimed(by changeset: Changeset, of id: ChunkID) throws(MergeFailure) -> IntervalSet? {
        guard let first = wanted(changeset, of: id).first else { return nil }
        var claimed = IntervalSet()
        for row in changeset.rows {
            // In a table with columns, such a sentinel stands in for a dropped cell (`Table.current`).
            let isStandIn =
                row.causalLength == 1 && !(catalog.table(onWire: changeset.tables[row.table].name)?.columns.isEmpty ?? true)
            if let sentinel = row.sentinel, !isStandIn { claimed.insert(sentinel.sequence...sentinel.sequence) }
            for cell in row.cells { claimed.insert(cell.sequence...cell.sequence) }
        }
        claimed = claimed.intersection(IntervalSet(id.sequences))
        guard claimed.isEmpty else { return claimed }
        let name = first.column.isEmpty ? "table \(first.table)" : "column \(first.table).\(first.column)"
        throw .deferred("the peer has dropped \(name), whose cells this node needs", .incomplete)
    }

    /// Counts a chunk that is about to be buffered, if its version is or becomes deferred. It refuses the chunk when a limit is exceeded.
    func countDeferred(_ chunk: Chunk, site: Int, reason: DeferralReason?) throws(MergeFailure) {
        do throws(StoreError) {
            let known = deferred.versions > 0 ? try SchemaBookkeeping.waitingBytes(connection, site: site, version: chunk.id.version) : nil
            guard reason != nil || known != nil else { return }
            // A later chunk may belong to the migration that the others wait for, while its first chunk is held in a catch-up group.
            let mayUseReserve = chunk.id.sequences.lowerBound > 0 && isFullForSharedSchema
            let fits =
                deferred.bytes + chunk.body.count <= replica.options.limits.waitingBytes
                && (known != nil || deferred.versions / (mayUseReserve ? 2 : 1) < replica.options.limits.waitingVersions)
            if let reason { deferralReasons.note(reason) }
            // Without a reason, the version was deferred but now fits the schema. Its remaining chunks fall under the limit for partial
            // versions.
            guard fits || reason == nil else {
                replica.schemaWork.hasRefused = true
                throw .statementRefused(message: "\(reason?.description ?? ""); \(deferred.versions) versions wait already", sql: "")
            }
            try SchemaBookkeeping.setDeferred(
                connection, site: site, version: chunk.id.version, bytes: (known ?? 0) + chunk.body.count)
            deferred.bytes += chunk.body.count
            if known == nil { deferred.versions += 1 }
        } catch {
            if case .statementRefused(let message, _) = error { throw .deferred(message, .deferralLimit) }
            throw .store(error)
        }
    }

    /// Removes versions that have become complete or empty from the deferred ones.
    func removeDeferred(_ site: Int, _ versions: ClosedRange<UInt64>) throws(StoreError) {
        guard deferred.versions > 0 else { return }
        let gone = try SchemaBookkeeping.deleteDeferred(connection, site: site, versions)
        deferred = DeferredTotals(versions: deferred.versions - gone.versions, bytes: deferred.bytes - gone.bytes)
    }

    /// Records the names that a merged version lacks, so that it is served as thin. A name that is unknown here counts as dropped from now
    /// on, because the schema that lacks it is the newer one. A name that the shared schema has removed is not recorded.
    func noteLost(_ names: Set<DroppedName>, site: Int, version: UInt64) throws(StoreError) {
        guard !names.isEmpty else { return }
        for name in names.sorted() {
            if catalog.removed.contains(name) || catalog.removed.contains(DroppedName(table: name.table)) { continue }
            // Under a shared schema, the name's declaration may be on its way.
            let isDropped = !catalog.has(name) && (!replica.shared.isActive || catalog.dropped.contains(name))
            let id = try SchemaBookkeeping.noteDropped(connection, name, active: isDropped)
            if isDropped, catalog.dropped.insert(name).inserted { replica.schemaWork.schemaChanged() }
            let table = isDropped ? 0 : SchemaBookkeeping.lackingFromOthers
            try SchemaBookkeeping.addThin(connection, dropped: id, site: site, version...version, table: table)
        }
    }

    /// The tables and columns that a chunk may lack, and whose cells this node still waits for.
    func wanted(_ changeset: Changeset, of id: ChunkID) -> [DroppedName] {
        if changeset.omitted.isEmpty { return [] }
        let now = replica.options.wallClock()
        let names = changeset.omittedNames.filter { catalog.has($0) && lacked.isWanted($0, for: id, now: now) }
        // Versions that were deferred for these cells can now be merged.
        if lacked.takeTimeout() { replica.schemaWork.retried = .start }
        return names
    }

    /// Whether the chunk has cells that another peer had dropped, and without which its version is accepted after a timeout.
    func suppliesMissingCells(_ chunk: Chunk) -> Bool {
        guard !lacked.isEmpty, let changeset = try? ChangesetCodec.decode(chunk.body) else { return false }
        return changeset.rows.contains { row in
            let table = changeset.tables[row.table]
            return lacked.hasStarted(DroppedName(table: table.name), for: chunk.id)
                || row.cells.contains { lacked.hasStarted(DroppedName(table: table.name, column: table.columns[$0.column]), for: chunk.id) }
        }
    }

    // MARK: Partial versions

    /// Refuses a chunk that would exceed `StoreOptions.partialBytes`; sync requests it again later. The limit exists because the rest of a
    /// version never arrives if its writer died before sending it.
    func checkPartialLimit(for chunk: Chunk, site: Int) throws(MergeFailure) {
        let (count, limit) = (chunk.body.count, replica.options.partialBytes)
        guard buffered.bytes + count > limit else { return }
        do throws(StoreError) {
            if !buffered.isExact { buffered = BufferedBytes(bytes: try countBuffered(), isExact: true) }
            guard buffered.bytes + count > limit else { return }
            // Versions that have started may finish, which frees space. They get twice the limit, and the largest one has no limit.
            if replica.ledger[chunk.id.actor]?.partials[chunk.id.version] != nil {
                if buffered.bytes + count <= 2 * limit { return }
                if try countBuffered(site: site, version: chunk.id.version) >= buffered.bytes / 2 { return }
            }
        } catch {
            throw .store(error)
        }
        throw .refused("\(buffered.bytes >> 20) MiB of incomplete versions are buffered already; sync will request this one again later")
    }

    private func countBuffered() throws(StoreError) -> Int {
        Int(try connection.integer("SELECT coalesce(sum(length(body)), 0) FROM __patina_chunks"))
    }

    private func countBuffered(site: Int, version: UInt64) throws(StoreError) -> Int {
        let sum = try connection.statement("SELECT coalesce(sum(length(body)), 0) FROM __patina_chunks WHERE site = ?1 AND version = ?2")
        try sum.bind(1, site)
        try sum.bind(2, version)
        defer { sum.reset() }
        return try sum.step() ? Int(sum.integer(0)) : 0
    }

    /// Deletes the oldest partial versions while they use more than half of the limit. It must run before the ledger is read, so that sync
    /// requests those versions in full.
    func dropOldParts(_ owner: some TransactionOwner) throws(StoreError) {
        var excess = try countBuffered() - replica.options.partialBytes / 2
        guard excess > 0 else { return }
        var parts: [(site: Int, version: UInt64)] = []
        let oldest = try connection.prepareUncached(
            """
            SELECT site, version, sum(length(body)) FROM __patina_chunks AS c
            WHERE site <> \(replica.ownSite)
            AND NOT EXISTS (SELECT 1 FROM __patina_waiting AS w WHERE w.site = c.site AND w.version = c.version)
            GROUP BY site, version ORDER BY max(timestamp), site, version
            """)
        while excess > 0, try oldest.step() {
            parts.append((Int(oldest.integer(0)), oldest.unsigned(1)))
            excess -= Int(oldest.integer(2))
        }
        oldest.reset()
        guard !parts.isEmpty else { return }
        try owner.write(changesMemory: false) { () throws(StoreError) in
            for part in parts { try Bookkeeping.deleteChunks(connection, site: part.site, part.version...part.version) }
        }
    }
}

/// The distinct reasons why versions are deferred, for the status.
struct DeferralReasons: Hashable {
    /// This exceeds any realistic number of tables. Beyond it the newest reasons are kept, so that none is hidden permanently.
    static let limit = 256

    private var reasons: [DeferralReason] = []
    private(set) var text: String?

    var missingTables: [String] { reasons.compactMap { if case .missingTable(let name) = $0 { name } else { nil } } }

    mutating func note(_ reason: DeferralReason) {
        if case .pausedTable = reason { return }
        guard !reasons.contains(reason) else { return }
        if reasons.count == Self.limit { reasons.removeFirst() }
        reasons.append(reason)
        text = reasons.map(\.description).joined(separator: ", ")
    }
}

/// An upper bound on the size of the buffered chunks. The exact size is recomputed only when the limit seems to be reached.
struct BufferedBytes {
    var bytes = Int.max / 2
    var isExact = false
}
