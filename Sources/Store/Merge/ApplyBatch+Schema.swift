import PatinaCore

/// Puts declarations into force inside the transaction of a merge.
protocol DeclarationFollower {
    /// False while the tables must stay as they are.
    var mayChangeTables: Bool { get }

    /// - Parameter written: the ids of the tables whose rows come with the declarations, so that they cannot be rebuilt later.
    func follow(_ declarations: SchemaDeclarations, tables: BytewiseSet, written: BytewiseSet) throws(StoreError)
}

/// What a batch does to the shared schema.
struct BatchSchemaChanges {
    /// The versions whose declarations are in force, and which therefore have to be merged in this transaction.
    var expected: [ActorVersion] = []
    /// The ids of the tables that they change, and of those that they write.
    var tables = BytewiseSet()
    var written = BytewiseSet()
    /// The batch also has the rows of other versions.
    var hasOtherRows = false
    /// `MergeBacklog.isFullForSharedSchema` before the batch.
    var wasBacklogFull = false
    /// The declarations before the batch; nil as long as it has not met any.
    var original: SchemaDeclarations?
    /// The batch changes declarations.
    var hasNewRecords = false
    /// One of its versions has both declarations and rows, or drops or converts data.
    var hasMigration = false
    /// The migrations that stay deferred even if the tables of their rows exist. Never iterated.
    var postponed: [ActorVersion: DeferralReason] = [:]
    /// Why the previous attempt failed. This one then changes no table.
    var failure: StoreError?
}

/// Applies a version's DDL in the commit that merges it, so that readers see all of a transaction or none
/// (`Sources/Store/schema-rules.md`).
extension ApplyBatch {
    /// Runs a merge in a transaction. If its schema changes fail, it runs again without them, and migrations are deferred.
    mutating func write<Result>(
        _ owner: some TransactionOwner, _ body: (inout ApplyBatch) throws(StoreError) -> Result
    ) throws(StoreError) -> Result {
        guard replica.shared.isActive else { return try owner.write(changesMemory: true) { () throws(StoreError) in try body(&self) } }
        let work = replica.schemaWork
        do throws(StoreError) {
            return try owner.write(changesMemory: true) { () throws(StoreError) in
                let revision = replica.schemaRevision
                let result = try body(&self)
                try finishSchemaChanges(hasChangedTables: revision != replica.schemaRevision)
                return result
            }
        } catch {
            replica.shared.unseen = nil
            guard schema.original != nil else { throw error }
            // Changes that were rolled back must not restart the pass over the deferred versions, which would then never end.
            replica.schemaWork = work
            replica.noticeSchemaRecords()
            guard suggestedRetry == .withoutSchemaChanges, !error.isFatal, schema.failure == nil else { throw error }
            self = ApplyBatch(backlog, usesSavepoints: true, source: groupSource)
            schema.failure = error
            return try write(owner, body)
        }
    }

    /// Must precede a batch's merges, once. The declarations of all its versions are put into force together, because each may need those
    /// of the others.
    ///
    /// - Parameter deferred: the deferred versions that the batch will retry.
    mutating func prepareSchema(for chunks: [Chunk], deferred: [DeferredPosition] = []) throws(StoreError) {
        guard replica.shared.isActive else { return }
        schema.wasBacklogFull = backlog.isFullForSharedSchema
        var versions = deferred.map { (name: ActorVersion(replica.sites.actors[$0.site], $0.version), pieces: [Chunk]()) }
        if chunks.contains(where: { !$0.id.isComplete || ChunkHeader.beginsWithRecords($0.body) }) {
            let arrived = VersionGroup(chunks: chunks, empties: []).chunksByVersion.map {
                (ActorVersion($0[0].id.actor, $0[0].id.version), $0)
            }
            let names = Set(arrived.map(\.0))
            versions = versions.filter { !names.contains($0.name) } + arrived
        }
        var incoming: [IncomingDeclarations] = []
        for (version, pieces) in versions where try IncomingDeclarations.begin(version, pieces, replica) {
            if let complete = try IncomingDeclarations(version, pieces, replica) {
                incoming.append(complete)
            } else if !pieces.isEmpty, backlog.deferred.versions > 0, let site = replica.sites.ordinal(of: version.actor) {
                // Chunks that came before the records were deferred or refused for tables that the version creates itself.
                try backlog.removeDeferred(site, version.version...version.version)
                if replica.schemaWork.hasRefused { replica.schemaWork.schemaChanged() }
            }
        }
        let discards = if let changed = try prepareSchema(incoming) { changed } else { try replica.discards() }
        let own = Set(schema.expected)
        schema.hasOtherRows =
            versions.contains { $0.pieces.isEmpty && !own.contains($0.name) }
            || chunks.contains { ControlTable.changed(by: $0.body) == nil && !own.contains(ActorVersion($0.id.actor, $0.id.version)) }
        try UnseenWrites(replica: replica).note(chunks, among: discards)
    }

    /// Merges the deferred versions whose declarations are in force, unless the batch has done so already.
    mutating func mergeExpectedVersions() throws(StoreError) {
        for version in schema.expected where !replica.ledger.isComplete(version.actor, version.version) && usesSavepoints {
            if let site = replica.sites.ordinal(of: version.actor) { try retry(site: site, version: version.version) }
        }
    }

    /// Returns the discards as they will be after the merge, if it changes them.
    private mutating func prepareSchema(_ offered: [IncomingDeclarations]) throws(StoreError) -> Discards? {
        var incoming = offered.filter { version in
            (version.hasRows || !version.records.isEmpty)
                && !replica.crashGuard.isQuarantined(GuardedWork(version.version.actor, version: version.version.version))
        }
        guard !incoming.isEmpty, let follower = backlog.follower else { return nil }
        let original = try replica.declarations()
        schema.original = original
        let mayChangeTables = schema.failure == nil && follower.mayChangeTables
        var (declarations, records) = (original, [ClusterRecord]())
        // One version may need the records of another, so leaving one out can affect the rest.
        while true {
            (declarations, records) = (original, try winners(among: incoming.flatMap(\.records)))
            _ = declarations.update(records)
            let canMigrate = mayChangeTables && declarations.isShared
            func mustWait(_ version: IncomingDeclarations) -> Bool {
                // The reconciler cannot take over while the tables must stay as they are.
                version.hasRows ? !(canMigrate && version.fits(declarations, replica)) : version.hasDDL && !follower.mayChangeTables
            }
            guard let place = incoming.firstIndex(where: mustWait) else { break }
            let version = incoming.remove(at: place).version
            guard !canMigrate else { continue }
            replica.shared.mergeFailure = schema.failure ?? replica.shared.mergeFailure
            let reason = schema.failure.map { $0.isPassing || $0.detail != nil ? ": \($0)" : "" }.map { "failed and will be retried\($0)" }
            let awaited = follower.mayChangeTables ? "the rest of the shared schema" : "a snapshot transfer"
            schema.postponed[version] = .schemaMismatch("a migration that " + (reason ?? "waits for \(awaited)"))
        }
        guard !incoming.isEmpty else { return nil }
        for version in incoming { _ = replica.crashGuard.admit(GuardedWork(version.version.actor, version: version.version.version)) }
        // Creating that table would change the schema.
        let hasReviewed = try replica.connection.hasTable(UnseenWrites.table)
        let discards = try reviewDiscards(records, of: incoming, declarations, changesTables: mayChangeTables)
        schema.hasNewRecords = !records.isEmpty
        schema.hasMigration = incoming.contains(where: \.isMigration)
        guard mayChangeTables, declarations.isShared else { return discards }
        // Without DDL, the rows are merged like any others, and subscribers get them one by one.
        if !incoming.contains(where: \.hasDDL), hasReviewed, replica.pendingTables(declarations).isEmpty { return discards }
        schema.expected = incoming.map(\.version)
        schema.written.formUnion(incoming.flatMap(\.tables).map { folded($0.name) })
        try changingSchema { batch throws(StoreError) in try batch.follow(declarations, with: follower) }
        return discards
    }

    /// The records that the merge will store. It takes the later of two concurrent changes, which `finishSchemaChanges` corrects if the
    /// other one wins.
    private func winners(among records: [ClusterRecord]) throws(StoreError) -> [ClusterRecord] {
        let hasTable = replica.catalog.table(named: ClusterRecord.table) != nil
        var (winners, places) = ([ClusterRecord](), BytewiseDictionary<Int>())
        for record in records {
            let name = record.kind.name + " " + record.key
            var rival = places[name].map { winners[$0].value }
            if rival == nil, hasTable { rival = try ClusterRecordTable.value(of: record, replica.connection) }
            guard rival?.lexicographicallyPrecedes(record.value) ?? true else { continue }
            if let place = places[name] {
                winners[place] = record
            } else {
                places[name] = winners.count
                winners.append(record)
            }
        }
        return winners
    }

    /// Keeps the stored writes that the new drops and conversions had not seen, before any of them is discarded or overwritten.
    private func reviewDiscards(
        _ records: [ClusterRecord], of incoming: [IncomingDeclarations], _ declarations: SchemaDeclarations, changesTables: Bool
    ) throws(StoreError) -> Discards {
        // A clone reissues records that took effect long ago. Reviewing them again would take every write since then for an unseen one.
        let new = records.compactMap(DiscardRecord.decode)
        let discards = Discards(try replica.discardRecords() + new, declarations)
        var (subjects, known) = ([Discard.Subject](), Set<Discard.Subject>())
        for record in new where !record.isDismissal { subjects += record.discards.map(\.subject).filter { known.insert($0).inserted } }
        try UnseenWrites(replica: replica).review(subjects, among: discards, changesTables: changesTables)
        for entry in subjects.compactMap({ discards[$0] }) where !entry.discard.hasLocalValues {
            // A concurrent drop may have made the archive already.
            guard replica.catalog.has(DroppedName(table: entry.discard.subject.table, column: entry.discard.subject.column)) else {
                continue
            }
            var earlier = entry.seen
            // The rows of another migration in this batch would come too late for the archive.
            for version in incoming.filter({ !$0.hasRows || incoming.count == 1 }).map(\.version) {
                earlier.remove(version.version...version.version, of: version.actor)
            }
            if replica.ledger.hasApplied(earlier) { try replica.noteCompleteArchive(of: entry.discard.subject) }
        }
        return discards
    }

    private mutating func follow(_ declarations: SchemaDeclarations, with follower: any DeclarationFollower) throws(StoreError) {
        guard let original = schema.original else { return }
        let changed = declarations.schema.tables.filter { $0 != original.table(id: $0.id) }.map(\.id)
        schema.tables.formUnion(changed + declarations.removedTables.filter { !original.isRemoved(table: $0) } + schema.written.sorted())
        // A column that is added and dropped changes no table, but its cells have to be known as removed.
        schema.tables.formUnion(
            declarations.schema.tables.map(\.id).filter { declarations.removedColumns(ofTable: $0) != original.removedColumns(ofTable: $0) }
        )
        replica.context.recorder?.stopRecording()
        defer { replica.context.stopCapturing() }
        try follower.follow(declarations, tables: schema.tables, written: schema.written)
    }

    private mutating func changingSchema(_ body: (inout ApplyBatch) throws(StoreError) -> Void) throws(StoreError) {
        do throws(StoreError) { try body(&self) } catch {
            suggestedRetry = .withoutSchemaChanges
            throw error
        }
    }

    private mutating func finishSchemaChanges(hasChangedTables: Bool) throws(StoreError) {
        if hasChangedTables || !schema.expected.isEmpty { reportUnrecordedRows() }
        guard schema.original != nil, !completed.isEmpty || !schema.expected.isEmpty else { return }
        replica.clusterRecordRevision += 1
        replica.noticeSchemaRecords()
        if schema.hasMigration { replica.countMigration() }
        // A deferred migration may have lacked only these records.
        if backlog.deferred.versions > 0, schema.hasNewRecords { replica.schemaWork.schemaChanged() }
        guard !schema.expected.isEmpty, let follower = backlog.follower else { return }
        defer { replica.context.setCapturing(true) }
        try changingSchema { batch throws(StoreError) in
            guard batch.schema.expected.allSatisfy({ batch.replica.ledger.isComplete($0.actor, $0.version) }) else {
                throw StoreError(StoreErrorDetail(.notPossibleNow), "its rows cannot be merged")
            }
            try batch.follow(try batch.replica.declarations(), with: follower)
        }
        reportUnrecordedRows()
    }

    /// Subscribers cannot be told the rows of a commit that changes tables, so they read those tables again.
    private func reportUnrecordedRows() {
        guard let recorder = replica.context.recorder else { return }
        if schema.hasOtherRows { recorder.hasForeignChanges = true }
        recorder.noteIncomplete(tables: BytewiseSet(schema.written.sorted().compactMap { replica.catalog.table(onWire: $0)?.name }))
    }
}
