import PatinaCore

/// Decides which changes of absent rows wait for the row's insert, and when they stop waiting (`Sources/Store/merge-rules.md`, "Updates
/// before their inserts").
///
/// A waiting change is a held row. Its version is complete, and the version's other rows are visible.
final class WaitingUpdates {
    /// Beyond these limits, a version that would have to wait is refused.
    static let limit = 262_144
    private static let byteLimit = 256 << 20
    /// The number of reviews without missing versions after which an insert counts as lost. Sync notices a new version in less time.
    private static let patience: UInt64 = 5
    /// The number of waiting changes that may be examined for each review.
    private static let reviewedChanges = 512
    private static let tooLargeLimit = 64

    /// What the arrival of a change says about its row's insert.
    enum Source {
        /// Nothing: it came on its own.
        case alone
        /// It came with everything else that its server had, so with what is left of the insert.
        case group
        /// It has been waiting. `nothingIsMissing` means that a catch-up has just closed the last gap.
        case retry(nothingIsMissing: Bool)
    }

    private let replica: ReplicaState
    var pending = PendingRows()
    /// The rows with waiting changes that a merge has written.
    var arrived: [(table: String, key: [UInt8])] = []
    /// For each writer, a range around the versions that may have arrived without cells which a waiting change has overwritten. Nothing
    /// says which rows or tables those cells were in.
    private(set) var reduced = VersionSets()
    /// The value of `calmReviews` when each row began to wait. It may have rows that wait no longer. Nil until it is needed.
    private var since: [UInt64: UInt64]?
    /// The last versions that were refused because of the limits.
    private var tooLarge: [ActorVersion] = []
    private var calmReviews: UInt64 = 0
    private var reviewsUntilPass = 0
    private var hadDeferredVersions = false

    init(_ replica: ReplicaState) { self.replica = replica }

    /// Whether a change must wait instead of creating its row.
    func mustWait(_ row: RowChange, in table: Table, from source: Source, of version: ActorVersion, written: HybridTimestamp)
        throws(StoreError) -> Bool
    {
        guard row.sentinel == nil, (1..<max(table.columns.count, 1)).contains(row.cells.count), !ControlTable.includes(table.name) else {
            return false
        }
        let hash = PendingRows.hash(row.key, in: table)
        let pendingWrite = try pending.firstWrite(of: row, hash: hash, replica)
        switch source {
        case .retry(let nothingIsMissing):
            let waited = calmReviews - (try loadedTimes()[hash] ?? 0)
            return pendingWrite != nil || pending.isIncomplete || !nothingIsMissing && waited < Self.patience
        case .alone where !resemblesInsert(row): break
        case .group where pending.isIncomplete && !resemblesInsert(row): break
        case .alone, .group: guard let pendingWrite, pendingWrite < written else { return false }
        }
        // Finding that out again would take as long as the first time.
        if tooLarge.contains(version), pendingWrite != nil || pending.isIncomplete { throw overflow(in: table) }
        let others = try loadedTimes()[hash] == nil ? [] : HeldRows(clocks: replica.clocks).readWaiting(table.wireID, key: row.key)
        var columns = Set(row.cells.map(\.column))
        for other in others where other.change.causalLength == row.causalLength {
            columns.formUnion(other.table.columns.compactMap { table.wireColumnNumbers[$0] })
        }
        // Updates may have overwritten all of the insert.
        guard columns.count < table.columns.count else { return false }
        // The application's tables cannot use up the room of the built-in ones.
        let factor = BuiltInTableNames.all.contains(table.name) ? 2 : 1
        guard replica.catalog.held.waiting < factor * Self.limit, replica.catalog.held.waitingBytes < factor * Self.byteLimit else {
            tooLarge = tooLarge.suffix(Self.tooLargeLimit) + [version]
            throw overflow(in: table)
        }
        if others.isEmpty { since?[hash] = calmReviews }
        return true
    }

    private func overflow(in table: Table) -> StoreError {
        .tooLarge(message: "table \(table.name): too many updates would wait for their rows' inserts")
    }

    /// An insert under an older schema lacks columns too, and must not wait. Without a sentinel, it has a cell that was never updated. So
    /// has the first update of a column that was added later, which matters only if it overtakes an insert that the store has not seen.
    private func resemblesInsert(_ row: RowChange) -> Bool { row.causalLength == 1 && row.cells.contains { $0.columnVersion == 1 } }

    /// Call when a merge writes a row, while any change waits.
    func rowArrived(_ key: [UInt8], in table: Table) throws(StoreError) {
        if try loadedTimes()[PendingRows.hash(key, in: table)] != nil { arrived.append((table.wireID, key)) }
    }

    /// Call when the store opens. It does not remember how its versions arrived.
    func noteOpening() {
        guard replica.catalog.held.waiting > 0 else { return }
        reduced = replica.ledger.completeVersions
        reduced[replica.actor] = nil
    }

    /// Call when a group is merged.
    func noteOmissions(of group: VersionGroup) {
        guard replica.catalog.held.waiting > 0 else { return }
        func note(_ versions: ClosedRange<UInt64>, of actor: ActorID) {
            let known = reduced[actor]
            reduced[actor] = IntervalSet(min(versions.lowerBound, known?.min ?? .max)...max(versions.upperBound, known?.max ?? 0))
        }
        for chunk in group.chunks where chunk.ties == .reduced { note(chunk.id.versions, of: chunk.id.actor) }
        for empty in group.empties { note(empty.versions, of: empty.actor) }
    }

    /// Takes the engine's report, about once a second while changes wait. Returns true if they should be retried.
    func review(_ expected: ExpectedVersions) -> Bool {
        let waiting = replica.catalog.held.waiting
        if expected != .unseen { calmReviews += 1 }
        reviewsUntilPass -= 1
        guard waiting > 0, reviewsUntilPass <= 0 else { return false }
        reviewsUntilPass = waiting / Self.reviewedChanges
        if expected == .nothing { pending.prune(keepsUnstored: false, replica) }
        return true
    }

    /// Frees what is outdated. Call it outside transactions.
    func tidy(hasDeferredVersions: Bool) {
        if !reduced.isEmpty, replica.catalog.held.waiting == 0 { reduced = VersionSets() }
        if let count = since?.count, count > 2 * replica.catalog.held.waiting + Self.reviewedChanges { since = nil }
        if hadDeferredVersions, !hasDeferredVersions { pending.prune(keepsUnstored: true, replica) }
        hadDeferredVersions = hasDeferredVersions
    }

    private func loadedTimes() throws(StoreError) -> [UInt64: UInt64] {
        if let since { return since }
        var times: [UInt64: UInt64] = [:]
        try HeldRows(clocks: replica.clocks).forEachWaitingKey { name, key in
            if let table = replica.catalog.table(onWire: name) { times[PendingRows.hash(key, in: table)] = calmReviews }
        }
        since = times
        return times
    }
}

extension ApplyBatch {
    /// The most waiting changes that the end of a catch-up retries in its own transaction.
    private static let retriedWithCatchUp = 1_024

    /// Merges the waiting changes of the rows that the open transaction has created or deleted.
    ///
    /// - Parameter omitsCells: the batch is a catch-up without some overwritten cells, which may be all that an awaited insert wrote.
    func mergeWaitingUpdates(omitsCells: Bool = false) throws(StoreError) {
        guard replica.catalog.held.waiting > 0, let updates = backlog.waitingUpdates else { return }
        let rows = HeldRows(clocks: replica.clocks)
        var batch = ApplyBatch(backlog, usesSavepoints: true)
        if omitsCells, replica.catalog.held.waiting <= Self.retriedWithCatchUp,
            replica.ledger.scattered.allSatisfy({ replica.ledger[$0].map { $0.gaps.isEmpty && $0.unfinished.isEmpty } ?? true })
        {
            for kept in try rows.readWaiting() { try batch.retry(kept, nothingIsMissing: true) }
        }
        while !updates.arrived.isEmpty {
            let arrived = updates.arrived
            updates.arrived = []
            for (table, key) in arrived { for kept in try rows.readWaiting(table, key: key) { try batch.retry(kept) } }
        }
    }
}
