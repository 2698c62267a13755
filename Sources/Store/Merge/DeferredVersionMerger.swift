import PatinaCore

/// Merges deferred versions from the `MergeBacklog` after the schema has changed or a table was resumed.
struct DeferredVersionMerger<Owner: TransactionOwner> {
    private let backlog: MergeBacklog
    private let owner: Owner
    private var replica: ReplicaState { backlog.replica }

    init(_ backlog: MergeBacklog, _ owner: Owner) {
        self.backlog = backlog
        self.owner = owner
    }

    /// The most versions in one step.
    private static var retriedVersions: Int { 32 }

    /// The most bytes in one step, unless a single version is larger.
    private static var retriedBytes: Int64 { 4 << 20 }

    /// Retries the next few versions, oldest first.
    func retry(after last: DeferredPosition) throws(StoreError) -> [LedgerChange] {
        let statement = try replica.connection.statement(
            """
            SELECT w.site, w.version, w.bytes, coalesce(
                (SELECT c.timestamp FROM __patina_chunks AS c WHERE c.site = w.site AND c.version = w.version LIMIT 1), 0) AS written
            FROM __patina_waiting AS w WHERE (written, w.site, w.version) > (?1, ?2, ?3)
            ORDER BY written, w.site, w.version LIMIT \(Self.retriedVersions)
            """
        )
        try statement.bind(1, last.written)
        try statement.bind(2, last.site)
        try statement.bind(3, last.version)
        var versions: [DeferredPosition] = []
        var bytes: Int64 = 0
        while try statement.step() {
            bytes += statement.integer(2)
            if bytes > Self.retriedBytes || replica.crashGuard.policy.isIsolating, !versions.isEmpty { break }
            let place = DeferredPosition(written: statement.integer(3), site: Int(statement.integer(0)), version: statement.unsigned(1))
            // A migration has a step of its own, so that its failure defers nothing else.
            let version = ActorVersion(replica.sites.actors[place.site], place.version)
            let isMigration = replica.shared.isActive ? try IncomingDeclarations.begin(version, [], replica) : false
            if !isMigration || versions.isEmpty { versions.append(place) }
            if isMigration { break }
        }
        statement.reset()
        guard let end = versions.last else {
            // A merged version may be what the failed ones needed. Another pass follows only after a merge or a failed step, so this
            // terminates.
            let isAgain = replica.schemaWork.hasPassedOver || replica.schemaWork.hasFailed && replica.schemaWork.hasMerged
            replica.schemaWork.retried = isAgain ? .start : nil
            (replica.schemaWork.hasFailed, replica.schemaWork.hasMerged, replica.schemaWork.hasPassedOver) = (false, false, false)
            return []
        }
        replica.schemaWork.retried = end
        var batch = ApplyBatch(backlog, usesSavepoints: true)
        do throws(StoreError) {
            return try batch.write(owner) { batch throws(StoreError) in
                replica.context.stopCapturing()
                try batch.prepareSchema(for: [], deferred: versions)
                for place in versions { try batch.retry(site: place.site, version: place.version) }
                try batch.mergeWaitingUpdates()
                try batch.writeRanges()
                replica.context.setCapturing(true)
                if !batch.completed.isEmpty { replica.schemaWork.hasMerged = true }
                return batch.changes
            }
        } catch {
            // With tombstone collection, only the order distinguishes the incarnations of a row, so no version may overtake the failed
            // ones.
            if !replica.options.forgetsDeletions {
                replica.schemaWork.hasPassedOver = true
            } else if replica.schemaWork.retried == end {
                replica.schemaWork.retried = last
            }
            throw error
        }
    }

    /// The deferred versions, all or those of one control table, in the order of their timestamps.
    func places(of table: ControlTable? = nil) throws(StoreError) -> [DeferredPosition] {
        let statement = try replica.connection.prepareUncached(
            """
            SELECT min(c.timestamp) AS written, w.site, w.version FROM __patina_waiting AS w
            JOIN __patina_chunks AS c ON c.site = w.site AND c.version = w.version
            \(table != nil ? "WHERE substr(c.body, 1, length(?1)) = ?1" : "")
            GROUP BY w.site, w.version ORDER BY written, w.site, w.version
            """)
        if let table { try statement.bind(1, blob: table.heading) }
        var places: [DeferredPosition] = []
        while try statement.step() {
            places.append(DeferredPosition(written: statement.integer(0), site: Int(statement.integer(1)), version: statement.unsigned(2)))
        }
        return places
    }

    /// Merges the given versions in one transaction. Those that cannot be merged stay deferred.
    func merge(_ places: [DeferredPosition]) throws(StoreError) -> [LedgerChange] {
        guard !places.isEmpty else { return [] }
        if replica.crashGuard.policy.splitsGroups, places.count > 1 { return try mergeIsolated(places) }
        backlog.waitingUpdates?.pending.invalidate()
        var batch = ApplyBatch(backlog, usesSavepoints: true, source: .group)
        return try batch.write(owner) { batch throws(StoreError) in
            replica.context.stopCapturing()
            try batch.prepareSchema(for: [], deferred: places)
            for place in places { try batch.retry(site: place.site, version: place.version) }
            try batch.mergeWaitingUpdates()
            try batch.writeRanges()
            replica.context.setCapturing(true)
            return batch.changes
        }
    }

    /// Like `merge`, with a transaction for each version. After a failure, the remaining versions stay deferred.
    private func mergeIsolated(_ places: [DeferredPosition]) throws(StoreError) -> [LedgerChange] {
        var changes: [LedgerChange] = []
        for place in places {
            do throws(StoreError) { changes += try merge([place]) } catch {
                // The node has to learn what was committed.
                if changes.isEmpty { throw error } else { break }
            }
        }
        return changes
    }
}

extension ApplyBatch {
    /// Merges a large version chunk by chunk, if it is complete and now fits the schema.
    private mutating func retrySeparately(site: Int, actor: ActorID, version: UInt64) throws(StoreError) -> Bool {
        let buffered = try Bookkeeping.readBuffered(replica.connection, site: site, actor: actor, version...version, withBodies: false)
        let isLarge = Self.isLarge(pieces: buffered.count, bytes: buffered.reduce(0) { $0 + $1.bytes })
        guard isLarge, buffered.allSatisfy({ $0.claimed == nil }), let last = buffered.last?.chunk else { return false }
        var received = IntervalSet()
        for piece in buffered { received.insert(piece.chunk.id.sequences) }
        guard received.contains(0...last.id.lastSequence) else { return false }
        do throws(MergeFailure) {
            let pieces = VersionPieces([], buffered: buffered.map(\.chunk.id), site: site, backlog)
            return try mergeChunkByChunk(pieces, like: last, hadPartial: true)
        } catch {
            if case .store(let error) = error { throw error }
            return false
        }
    }

    enum RetryOutcome {
        case merged
        /// It needs a table, a column or cells that are not here, or its table is paused.
        case waits
        /// It fits the schema, and the merge refuses it.
        case refused
    }

    /// Merges a deferred version if it now fits the schema. Otherwise it updates the sequence numbers that its chunks account for.
    @discardableResult
    mutating func retry(site: Int, version: UInt64) throws(StoreError) -> RetryOutcome {
        let actor = replica.sites.actors[site]
        guard replica.crashGuard.admit(GuardedWork(actor, version: version)) else { return .refused }
        if let reason = schema.postponed[ActorVersion(actor, version)] {
            backlog.deferralReasons.note(reason)
            return schema.failure?.isPassing == false ? .refused : .waits
        }
        source = groupSource
        if try retrySeparately(site: site, actor: actor, version: version) { return .merged }
        let pieces = try Bookkeeping.readBuffered(replica.connection, site: site, actor: actor, version...version, withBodies: true)
        guard let last = pieces.last?.chunk else { return .waits }
        do throws(MergeFailure) {
            var assembled = AssembledVersion()
            var received = IntervalSet()
            var unknown: DeferralReason?
            for piece in pieces {
                let changeset = try Self.decode(piece.chunk)
                var claimed = piece.claimed
                if claimed != nil, backlog.wanted(changeset, of: piece.chunk.id).isEmpty {
                    // The cells that the chunk lacks are no longer needed here.
                    claimed = nil
                    try inStore { () throws(StoreError) in try Bookkeeping.bufferChunk(replica.connection, site: site, piece.chunk) }
                    replica.ledger.apply(.buffered(piece.chunk.id))
                    changes.append(.buffered(piece.chunk.id))
                }
                for range in claimed?.ranges ?? [piece.chunk.id.sequences] { received.insert(range) }
                unknown =
                    try assembled.addKnown(changeset, of: piece.chunk.id, catalog: replica.catalog, isWhole: claimed == nil) ?? unknown
            }
            if let unknown { backlog.deferralReasons.note(unknown) }
            guard unknown == nil, received.contains(0...last.id.lastSequence) else { return .waits }
            try mergeAssembled(&assembled, last, site, hadPartial: true)
            return .merged
        } catch {
            // The version stays deferred. A failing constraint may be gone after the next schema change.
            if case .store(let error) = error { throw error }
            if case .constraint(_, .forgottenDeletion) = error { backlog.outdated = (actor, version) }
            // The version may also update a row whose insertion is deferred later in the order.
            replica.schemaWork.hasFailed = true
            return .refused
        }
    }
}
