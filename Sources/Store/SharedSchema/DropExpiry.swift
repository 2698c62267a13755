import PatinaCore

/// Finds the dropped tables and columns whose retention has expired.
struct DropExpiry {
    let replica: ReplicaState
    let declarations: SchemaDeclarations

    /// The most tables that one step purges.
    private static let stepTables = 8

    private var retention: Int64 { replica.options.sharedSchema.dropRetention.nanoseconds / 1_000_000 }
    /// What was dropped before this time has expired. Nothing has while the clock is in doubt.
    private var limit: Int64 {
        replica.trustedTime(for: replica.options.sharedSchema.dropRetention).map { $0 / 1_000_000 - retention } ?? .min
    }

    /// The ids of the next tables to purge. A node that may not run DDL purges nothing, because it may have missed a revert.
    func tables() throws(StoreError) -> [String] {
        guard replica.shared.refusal == nil else { return [] }
        let limit = min(limit, replica.shared.purgeHorizon - retention)
        let awaited = try awaitedSubjects()
        let expired = declarations.expiredTables(droppedBefore: limit).filter { !awaited.contains(Discard.Subject(table: $0, column: "")) }
        return Array(expired.prefix(Self.stepTables))
    }

    /// What has unseen writes stays revertible until an operator has dealt with them.
    private func awaitedSubjects() throws(StoreError) -> Set<Discard.Subject> {
        Set(try UnseenWrites(replica: replica).groups().open.map(\.discard.subject))
    }

    /// The archives that no revert can use any longer.
    func archives(besides jobs: [ColumnRestorer.Job]) throws(StoreError) -> [ColumnArchive.Entry] {
        let awaited = try awaitedSubjects()
        return try ColumnArchive(replica.connection).entries().filter { entry in
            guard let id = replica.catalog.table(withID: entry.table)?.wireID else { return !replica.catalog.lost.contains(entry.table) }
            guard !jobs.contains(where: { $0.table === id && $0.source === entry.column }) else { return false }
            guard !awaited.contains(Discard.Subject(table: id, column: entry.column)) else { return false }
            return declarations.removedColumns(ofTable: id).first { $0.column.id === entry.column }?.removedAt ?? entry.archivedAt < limit
        }
    }

    /// Deletes the oldest entries of the history or of the discards, if there are too many.
    func historyPruning() throws(StoreError) -> [ClusterRecordChange] {
        let discards = try ClusterRecordTable.usage(of: .schemaSeen, replica.connection)
        if replica.shared.refusal == nil, discards.count > DiscardRecord.countLimit || discards.bytes > DiscardRecord.byteLimit,
            case let pruning = DiscardRecord.pruning(try replica.records(of: .schemaSeen)), !pruning.isEmpty
        {
            return pruning
        }
        let usage = try ClusterRecordTable.usage(of: .schemaHistory, replica.connection)
        guard replica.shared.refusal == nil, usage.count > SchemaHistory.entryLimit || usage.bytes > SchemaHistory.byteLimit else {
            return []
        }
        return try SchemaDescriber(replica: replica).history().pruning
    }
}
